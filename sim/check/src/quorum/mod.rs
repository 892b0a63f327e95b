//! Q1, Q3, Q4, Q5, Q6, Q7 and, for the metadata log, R11, D2 and D3: what the controllers' quorum may do. What takes a
//! majority is in [`crate::quorum::votes`].

pub(crate) mod electorate;
pub(crate) mod votes;

use core::hash::{Hash, Hasher};
use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::trace::{
    Appended, Flushed, HighWatermarkChanged, LogRecovered, MetadataApplied, QuorumRole, QuorumRoleChanged, ReplicaRole,
    Truncated, VoteRecovered, VoteStored,
};
use broker_core::types::{LeaderEpoch, NodeId, Offset};

use crate::contract::Contract;
use crate::deadline::{Excuses, Who};
use crate::history::{At, SimTime};
use crate::log::format;
use crate::log::storage::{self, Recovery};
use crate::model::Scene;
use crate::model::mirror::{Batch, Mirror, count_below, span};
use crate::model::witness::{Noted, Notes};
use crate::quorum::electorate::Electorate;
use crate::verdict::Check;

/// The metadata log's name for people.
pub(crate) const LABEL: &str = "__cluster_metadata/0";

/// By then the voters have elected whom they can.
const STEADY: Duration = Duration::from_secs(15);

/// What is known of the quorum.
#[derive(Default)]
pub(crate) struct Quorum {
    pub nodes: SortedMap<NodeId, Voter>,
    pub electorate: Electorate,
    leaders: SortedMap<LeaderEpoch, NodeId>,
    pub votes: SortedMap<(NodeId, LeaderEpoch), NodeId>,
    /// Since when elections have had no winner.
    undecided: Option<SimTime>,
    /// The chain behind each entry that any log ever had: logs that share an entry share all before it.
    chains: SortedMap<(LeaderEpoch, Offset), u64>,
    committed: Vec<Batch>,
    /// The digest of the applied state at each offset.
    digests: SortedMap<Offset, u64>,
    /// The digest of each metadata record that nodes state, by its offset.
    stated: SortedMap<Offset, u64>,
    pub notes: Notes,
}

/// One node's part in the quorum, voter or observer.
pub(crate) struct Voter {
    /// Its log.
    pub mirror: Mirror,
    /// Its part.
    pub role: QuorumRole,
    /// Since when it has that.
    pub since: SimTime,
    /// The epoch that it knows.
    pub epoch: LeaderEpoch,
    /// Since when it gets entries from the leader that it follows.
    pub hears_leader: Option<SimTime>,
    durable_epoch: LeaderEpoch,
    high_watermark: Offset,
}

impl Quorum {
    /// The quorum of a scenario's cluster.
    pub fn new(contract: &Contract) -> Quorum {
        Quorum {
            electorate: Electorate::new(contract),
            notes: Notes::about(LABEL),
            ..Quorum::default()
        }
    }

    /// The node that states a fact; a restarted one that does not speak of its log has none on its disk.
    pub fn speaker(&mut self, scene: &mut Scene<'_>) -> &mut Voter {
        let life = scene.nodes.life(scene.node);
        if self
            .nodes
            .get(&scene.node)
            .is_some_and(|voter| voter.mirror.life != life)
        {
            self.restarted(scene, Recovery::default());
        }
        self.nodes.entry(scene.node).or_insert_with(|| Voter::new(life))
    }

    /// A node's metadata log was recovered.
    pub fn recovered(&mut self, scene: &mut Scene<'_>, fact: &LogRecovered) {
        storage::check_found(scene, LABEL, &self.notes, fact);
        let found = match self.nodes.get_mut(&scene.node) {
            Some(voter) => Recovery::stated(scene, fact, &mut voter.mirror),
            None => Recovery::stated(scene, fact, &mut Mirror::default()),
        };
        self.restarted(scene, found);
    }

    fn restarted(&mut self, scene: &mut Scene<'_>, found: Recovery<'_>) {
        let voter = self.nodes.entry(scene.node).or_insert_with(|| Voter::new(0));
        if scene.nodes.has_new_disk_since(scene.node, voter.mirror.life) {
            voter.durable_epoch = LeaderEpoch::NONE;
        }
        storage::recovered(scene, LABEL, &mut self.notes, &mut voter.mirror, found);
        (voter.role, voter.since) = (QuorumRole::Unattached, scene.at.time);
        voter.hears_leader = None;
        voter.epoch = voter.durable_epoch;
        voter.high_watermark = Offset::ZERO;
    }

    /// A batch was appended. Q3.
    pub fn appended(&mut self, scene: &mut Scene<'_>, Appended { role, batch, .. }: &Appended) {
        let node = scene.name();
        self.speaker(scene);
        self.check_author(scene, *role, batch);
        let voter = self.speaker(scene);
        let end = voter.mirror.end();
        let last = voter.mirror.batches().last().map(|last| last.epoch);
        let contiguous = voter.mirror.append(batch);
        if voter.role == QuorumRole::Follower {
            voter.hears_leader.get_or_insert(scene.at.time);
        }
        let chain = crate::model::mirror::chain(voter.mirror.batches());
        let crc = voter.mirror.batches().last().map_or(0, |last| last.crc);
        if let Some(flaw) = format::flaw(batch, crc) {
            scene.violation(Check::D3, "a malformed batch was appended", &self.notes, || {
                format!("{node} appended {} to {LABEL}: {flaw}", span(batch))
            });
        }
        if !contiguous {
            scene.violation(
                Check::R2,
                "a batch was not appended at the log's end",
                &self.notes,
                || format!("{node} appended {} to {LABEL} whose log ended at {end}", span(batch)),
            );
        }
        if last.is_some_and(|last| last > batch.leader_epoch()) {
            scene.violation(Check::R9, "epochs decrease along a log", &self.notes, || {
                format!(
                    "{node} appended {} to {LABEL} after a batch of a later epoch",
                    span(batch)
                )
            });
        }
        let known = *self
            .chains
            .entry((batch.leader_epoch(), batch.base_offset()))
            .or_insert(chain);
        if known != chain {
            scene.violation(
                Check::Q3,
                "logs differ below an entry that they share",
                &self.notes,
                || {
                    format!(
                        "{node} appended {} to {LABEL} behind other entries, or with other content, than another node",
                        span(batch)
                    )
                },
            );
        }
    }

    /// A metadata log was cut. R11.
    pub fn truncated(&mut self, scene: &mut Scene<'_>, fact: &Truncated) {
        let (to, epoch, cause) = (fact.to, fact.leader_epoch, fact.cause);
        let node = scene.name();
        self.speaker(scene);
        let Some(voter) = self.nodes.get_mut(&scene.node) else {
            return;
        };
        let from = voter.mirror.end();
        let high_watermark = voter.high_watermark;
        let held = voter.mirror.common(&self.committed);
        voter.mirror.remember_uncut(to);
        let stay = voter.mirror.truncate(to);
        self.notes
            .add(scene.at, scene.node, Noted::Truncated { from, to, epoch, cause });
        // It may still follow a leader that is deposed. No commit counts on an observer, nor on a voter of an older epoch.
        let is_counted =
            voter.role != QuorumRole::Observer && self.committed.last().is_none_or(|last| last.epoch <= epoch);
        let shape = if voter.role == QuorumRole::Leader {
            "a quorum leader truncated its own log"
        } else if stay < held && is_counted || to < high_watermark {
            "committed metadata was truncated"
        } else if voter.mirror.end() != to {
            "a log was truncated to an offset where none of its batches ends"
        } else {
            return;
        };
        let committed = self.committed.last().map_or(Offset::ZERO, |batch| batch.next);
        scene.violation(Check::R11, shape, &self.notes, || {
            format!("{node} cut {LABEL} from {from} to {to} in epoch {epoch}; committed up to {committed}")
        });
    }

    /// Part of the metadata log is durable.
    pub fn flushed(&mut self, scene: &mut Scene<'_>, &Flushed { end, .. }: &Flushed) {
        let node = scene.name();
        let voter = self.speaker(scene);
        let written = voter.mirror.end();
        voter.mirror.flushed = end.min(written);
        if end > written {
            scene.violation(Check::R2, "a flushed end passed its log's end", &self.notes, || {
                format!("{node} flushed {LABEL} up to {end}, but its log ends at {written}")
            });
        }
    }

    /// A node's part changed. Q1, Q4.
    pub fn role_changed(&mut self, scene: &mut Scene<'_>, fact: &QuorumRoleChanged) {
        let &QuorumRoleChanged { role, epoch, leader } = fact;
        let node = scene.name();
        if role == QuorumRole::Candidate {
            self.check_disturbance(scene);
            self.check_undecided(scene);
        }
        let voter = self.speaker(scene);
        let before = voter.epoch;
        if (voter.role, voter.epoch) != (role, epoch) {
            voter.since = scene.at.time;
            voter.hears_leader = None;
        }
        voter.role = role;
        voter.epoch = epoch;
        if epoch < before {
            scene.violation(Check::Q6, "a node's quorum epoch decreased", &self.notes, || {
                format!("{node} became {role:?} in epoch {epoch} after epoch {before}")
            });
        }
        let leads = (role == QuorumRole::Leader).then_some(scene.node);
        let Some(leader) = leads.or(leader) else { return };
        let known = *self.leaders.entry(epoch).or_insert(leader);
        if known != leader {
            scene.violation(Check::Q1, "two quorum leaders in one epoch", &self.notes, || {
                let (known, leader) = (scene.nodes.named(known), scene.nodes.named(leader));
                format!("{known} and {leader} both were the quorum's leader in epoch {epoch}")
            });
        }
        if role != QuorumRole::Leader {
            return;
        }
        self.undecided = None;
        self.check_elected(scene, epoch);
        self.check_needed(scene, epoch);
        let mirror = &self.nodes[&scene.node].mirror;
        let (end, high_watermark) = (mirror.end(), self.nodes[&scene.node].high_watermark);
        self.notes.add(
            scene.at,
            scene.node,
            Noted::BecameLeader {
                epoch,
                end,
                high_watermark,
            },
        );
        if !mirror.shares(&self.committed, self.committed.len()) {
            let missing = self.committed[mirror.common(&self.committed)].base;
            scene.violation(
                Check::Q4,
                "a quorum leader lacks committed metadata",
                &self.notes,
                || format!("{node} leads the quorum in epoch {epoch} without the committed metadata offset {missing}"),
            );
            // It decides from now on.
            self.committed.truncate(mirror.common(&self.committed));
        }
    }

    /// L11: a leader whom a majority can hear stays, whoever else is down or cut off (KIP-996).
    fn check_needed(&self, scene: &mut Scene<'_>, epoch: LeaderEpoch) {
        let is_first = self.leaders.len() == 1;
        let steady = scene.undisturbed_for(Who::Servers, Excuses::ImpairmentExceptPartitions);
        let Some(steady) = steady.filter(|steady| *steady > STEADY && !is_first) else {
            return;
        };
        let node = scene.name();
        let shape = "the controller changes although nothing else does";
        scene.violation(Check::L11, shape, &self.notes, || {
            format!(
                "{node} was elected in epoch {epoch} of the quorum {} s after anything last happened to a node or the network",
                steady.as_secs()
            )
        });
    }

    /// L11: voters stand again and again. Each waits for a random time before it does, so that one soon wins (Raft 5.2).
    fn check_undecided(&mut self, scene: &mut Scene<'_>) {
        let since = *self.undecided.get_or_insert(scene.at.time);
        let lasts = Duration::from_nanos(scene.at.time.0 - since.0);
        let steady = scene.undisturbed_for(Who::Servers, Excuses::Impairment);
        if steady.is_none_or(|steady| steady.min(lasts) <= STEADY) {
            return;
        }
        self.undecided = Some(scene.at.time);
        let node = scene.name();
        let shape = "elections of the quorum have no winner";
        scene.violation(Check::L11, shape, &self.notes, || {
            let lasts = lasts.as_secs();
            format!("{node} asks for votes again, and nobody has won an election of the quorum for {lasts} s")
        });
    }

    /// Epoch and vote are durable. Q1, Q6.
    pub fn vote_stored(&mut self, scene: &mut Scene<'_>, &VoteStored { epoch, voted_for }: &VoteStored) {
        let node = scene.name();
        let voter = self.speaker(scene);
        let before = core::mem::replace(&mut voter.durable_epoch, epoch);
        if epoch < before {
            scene.violation(Check::Q6, "a durable epoch decreased", &self.notes, || {
                format!("{node} stored epoch {epoch} after epoch {before}")
            });
        }
        if let Some(candidate) = voted_for {
            self.vote(scene, epoch, candidate);
        }
    }

    /// A node has read its epoch and vote. Q1: it knows the vote that it had stored.
    pub fn vote_recovered(&self, scene: &mut Scene<'_>, &VoteRecovered { epoch, voted_for }: &VoteRecovered) {
        let stored = self
            .votes
            .get(&(scene.node, epoch))
            .filter(|stored| voted_for != Some(**stored));
        if let Some(candidate) = stored.filter(|_| !scene.nodes.has_new_disk_since(scene.node, 0)) {
            let (node, candidate) = (scene.name(), scene.nodes.named(*candidate));
            scene.violation(Check::Q1, "a voter has forgotten its vote", &self.notes, || {
                format!("{node} started in epoch {epoch} without its vote for {candidate}")
            });
        }
    }

    /// A node shuts down cleanly. L1: a leader has resigned, so that the others need not wait for its silence.
    pub fn check_shutdown(&self, scene: &mut Scene<'_>) {
        let leads =
            |voter: &Voter| voter.role == QuorumRole::Leader && voter.mirror.life == scene.nodes.life(scene.node);
        if self.nodes.get(&scene.node).is_some_and(leads) {
            let node = scene.name();
            scene.violation(
                Check::L1,
                "a quorum leader shut down cleanly without resigning",
                &self.notes,
                || format!("{node} has ended, and the voters were not notified"),
            );
        }
    }

    /// A voter decided for a candidate. Q1.
    pub fn vote(&mut self, scene: &mut Scene<'_>, epoch: LeaderEpoch, candidate: NodeId) {
        let node = scene.name();
        let first = *self.votes.entry((scene.node, epoch)).or_insert(candidate);
        if first != candidate {
            scene.violation(Check::Q1, "a voter voted twice in one epoch", &self.notes, || {
                let (first, candidate) = (scene.nodes.named(first), scene.nodes.named(candidate));
                format!("{node} voted for {first} and for {candidate} in epoch {epoch}")
            });
        }
    }

    /// A high watermark of the metadata log changed. Q7.
    pub fn high_watermark_changed(&mut self, scene: &mut Scene<'_>, fact: &HighWatermarkChanged) {
        let (role, epoch, from, to) = (fact.role, fact.leader_epoch, fact.from, fact.to);
        let node = scene.name();
        let voter = self.speaker(scene);
        let before = from.max(voter.high_watermark);
        voter.high_watermark = to;
        let end = voter.mirror.end();
        let last = count_below(voter.mirror.batches(), to)
            .checked_sub(1)
            .map(|last| voter.mirror.batches()[last].epoch);
        if to > end {
            scene.violation(Check::R2, "a high watermark passed its log's end", &self.notes, || {
                format!("{node}'s high watermark of {LABEL} rose to {to}, but its log ends at {end}")
            });
        }
        if role == ReplicaRole::Follower {
            return;
        }
        if to == before {
            return;
        }
        self.check_held(scene, to);
        let shape = if to < before {
            "the quorum leader's high watermark decreased"
        } else if last != Some(epoch) {
            "the quorum's high watermark moved without an entry of the leader's epoch"
        } else {
            return self.commit(scene, to);
        };
        scene.violation(Check::Q7, shape, &self.notes, || {
            format!("{node}, leader in epoch {epoch}, moved the high watermark of {LABEL} from {before} to {to}, whose last entry is of epoch {last:?}")
        });
        self.commit(scene, to);
    }

    /// A node applied committed metadata. Q5.
    pub fn applied(&mut self, scene: &mut Scene<'_>, &MetadataApplied { end, digest }: &MetadataApplied) {
        let node = scene.name();
        self.speaker(scene);
        self.commit(scene, end);
        let known = *self.digests.entry(end).or_insert(digest);
        if known != digest {
            scene.violation(
                Check::Q5,
                "two nodes applied the same metadata to different states",
                &self.notes,
                || format!("{node}'s state at metadata offset {end} has digest {digest:016x}, not {known:016x}"),
            );
        }
    }

    /// Whether another node has stated the metadata record at `offset` before. Both must have read the same. Q5.
    pub fn is_stated(&mut self, scene: &mut Scene<'_>, offset: Offset, fact: &impl Hash) -> bool {
        let digest = digest(fact);
        let Some(known) = self.stated.get(&offset) else {
            self.stated.insert(offset, digest);
            return false;
        };
        if *known != digest {
            let node = scene.name();
            let shape = "two nodes applied different metadata at one offset";
            scene.violation(Check::Q5, shape, &self.notes, || {
                format!("{node} applied a different record at metadata offset {offset} than the first node to reach it")
            });
        }
        true
    }

    /// What a node takes for committed is frozen, or must be what is frozen. Q3.
    fn commit(&mut self, scene: &mut Scene<'_>, to: Offset) {
        let node = scene.name();
        let mirror = &self.nodes[&scene.node].mirror;
        let shared = count_below(&self.committed, to);
        if !mirror.shares(&self.committed, shared) {
            scene.violation(
                Check::Q3,
                "an applied entry is not the committed one",
                &self.notes,
                || format!("{node} committed entries of {LABEL} below offset {to} that differ from the quorum's"),
            );
            return;
        }
        let more = mirror
            .batches()
            .iter()
            .skip(self.committed.len())
            .take_while(|batch| batch.next <= to);
        if shared == self.committed.len() {
            self.committed.extend(more);
        }
    }

    /// When the newest leader began.
    pub fn led_since(&self) -> SimTime {
        let leaders = self.nodes.values().filter(|voter| voter.role == QuorumRole::Leader);
        leaders.map(|leader| leader.since).max().unwrap_or_default()
    }

    /// L1: why there is no single controller, or `None` if there is.
    pub fn waits_for(&self, nodes: &crate::model::nodes::Nodes) -> Option<String> {
        let up = self
            .nodes
            .iter()
            .filter(|(id, voter)| nodes.is_up(**id) && voter.mirror.life == nodes.life(**id));
        let leaders: Vec<NodeId> = up
            .filter(|(_, voter)| voter.role == QuorumRole::Leader)
            .map(|(node, _)| *node)
            .collect();
        match leaders.as_slice() {
            [_] => None,
            [] => Some("no node leads the metadata quorum".to_owned()),
            several => {
                let names: Vec<String> = several.iter().map(|node| nodes.named(*node).to_string()).collect();
                Some(format!(
                    "{} nodes lead the metadata quorum: {}",
                    several.len(),
                    names.join(", ")
                ))
            }
        }
    }

    /// Something happened to a node that may be of interest.
    pub fn note(&mut self, at: At, node: NodeId, what: Noted) {
        if self.nodes.contains_key(&node) {
            self.notes.add(at, node, what);
        }
    }

    /// What a person may want to see.
    pub fn notes(&self) -> &Notes {
        &self.notes
    }
}

impl Voter {
    /// Whether its log has entries that it does not know to be committed.
    pub fn has_uncommitted(&self) -> bool {
        self.high_watermark < self.mirror.end()
    }

    fn new(life: usize) -> Voter {
        Voter {
            mirror: Mirror::outline(life),
            role: QuorumRole::Unattached,
            epoch: LeaderEpoch::NONE,
            since: SimTime::default(),
            hears_leader: None,
            durable_epoch: LeaderEpoch::NONE,
            high_watermark: Offset::ZERO,
        }
    }
}

/// A digest that is the same on every machine: FNV-1a over what `what` hashes.
fn digest(what: &impl Hash) -> u64 {
    struct Fnv(u64);
    impl Hasher for Fnv {
        fn finish(&self) -> u64 {
            self.0
        }
        fn write(&mut self, bytes: &[u8]) {
            for byte in bytes {
                self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
            }
        }
    }
    let mut hasher = Fnv(0xcbf2_9ce4_8422_2325);
    what.hash(&mut hasher);
    hasher.finish()
}
