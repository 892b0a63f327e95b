//! The metadata quorum: each node's log and role, and what is committed.

use core::fmt;
use core::hash::Hash;
use core::mem::replace;
use core::time::Duration;

use broker_core::config::millis;
use broker_core::digest::digest_of;
use broker_core::packed_vec::PackedVec;
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, LogRecovered, QuorumRole, QuorumRoleChanged, ReplicaRole};
use broker_core::types::{LeaderEpoch, NodeId, Offset};
use sim_events::history::SimTime;

use super::change::{Append, Change, QuorumRoleChange, QuorumUpdate, Truncation, Watermark};
use super::quorum_archive::Archive;
use super::{Batch, Context, Log, Nodes, NoteKind, Notes, ReplicaLog, count_below, recovery};
use crate::contract::Contract;
use crate::verdict::Check;

/// Once this many committed batches are outside the archive, all but the newest quarter are archived.
const ARCHIVE_AT: usize = 4_096;

#[derive(Default)]
pub(crate) struct Quorum {
    /// Voters and observers.
    pub nodes: SortedMap<NodeId, Voter>,
    pub voters: usize,
    /// A leader resigns after this long without a fetch from a majority.
    pub check_quorum: Duration,
    /// The leader of each epoch, as first reported.
    pub leaders: SortedMap<LeaderEpoch, NodeId>,
    pub committed: Vec<Batch>,
    /// The epoch in which each record was committed, indexed by offset.
    committed_in: PackedVec<LeaderEpoch>,
    /// The archived prefix of the log. If it is not empty, the first batch of `committed` and of each node's log is a
    /// placeholder for it.
    archive: Archive,
    pub notes: Notes,
    /// The digest of each metadata record, as first applied.
    records: SortedMap<Offset, u64>,
}

/// Why there is no active controller, in increasing order of severity.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum QuorumOutage {
    /// Enough voters are running, but they are electing a leader or cannot reach each other.
    NoLeader,
    NoMajority {
        away: usize,
        voters: usize,
    },
}

impl fmt::Display for QuorumOutage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            QuorumOutage::NoLeader => write!(f, "the controller quorum had no leader"),
            QuorumOutage::NoMajority { voters: 1, .. } => write!(f, "the only controller was down or paused"),
            QuorumOutage::NoMajority { away, voters } => {
                write!(
                    f,
                    "the controller quorum was lost ({away} of {voters} voters were down or paused)"
                )
            }
        }
    }
}

/// The quorum state of one node, which may be a voter or an observer.
pub(crate) struct Voter {
    pub replica_log: ReplicaLog,
    pub role: QuorumRole,
    pub epoch: LeaderEpoch,
    /// When the node took its current role and epoch.
    pub since: SimTime,
    /// When the node first received entries from its current leader.
    pub hears_leader: Option<SimTime>,
    pub high_watermark: Offset,
    durable_epoch: LeaderEpoch,
    /// Whether the node's last role, ignoring `Unattached`, was a voter's role.
    has_voter_role: bool,
}

impl Voter {
    fn new(incarnation: usize) -> Voter {
        Voter {
            replica_log: ReplicaLog::summary(incarnation),
            role: QuorumRole::Unattached,
            epoch: LeaderEpoch::NONE,
            since: SimTime::default(),
            hears_leader: None,
            high_watermark: Offset::ZERO,
            durable_epoch: LeaderEpoch::NONE,
            has_voter_role: false,
        }
    }

    /// Whether the node's log has entries that it does not know to be committed.
    pub fn has_uncommitted(&self) -> bool {
        self.high_watermark < self.replica_log.end()
    }
}

impl Quorum {
    /// A voter that has lost its disk, and with it the log on which its votes are based.
    pub fn wiped_voter(&self, nodes: &Nodes) -> Option<NodeId> {
        let voters = self
            .nodes
            .iter()
            .filter(|(_, voter)| voter.role != QuorumRole::Observer);
        voters
            .map(|(node, _)| *node)
            .find(|node| nodes.has_new_disk_since(*node, 0))
    }

    pub(super) fn new(contract: &Contract) -> Quorum {
        Quorum {
            voters: contract.voters,
            check_quorum: millis(contract.config.controller_quorum_fetch_timeout_ms) * 3 / 2,
            notes: Notes::about("__cluster_metadata/0"),
            ..Quorum::default()
        }
    }

    pub fn is_majority(&self, count: usize) -> bool {
        count > self.voters / 2
    }

    /// A node's metadata log. The node must have traced an event about it.
    pub fn log(&self, node: NodeId) -> Log<'_> {
        let (replica_log, notes) = (&self.nodes[&node].replica_log, &self.notes);
        Log {
            node,
            replica_log,
            notes,
        }
    }

    /// Reports a violation by the context's node. `did` continues a sentence that starts with the node's name.
    pub fn violation(&self, ctx: &mut Context<'_>, check: Check, category: &str, did: impl FnOnce() -> String) {
        ctx.violation_by(ctx.node, check, category, &self.notes, did);
    }

    /// The running nodes whose recorded state is from their current incarnation.
    pub fn running<'a>(&'a self, nodes: &'a Nodes) -> impl Iterator<Item = (NodeId, &'a Voter)> {
        let all = self.nodes.iter().map(|(node, voter)| (*node, voter));
        all.filter(|(node, voter)| nodes.is_incarnation_up(*node, voter.replica_log.incarnation))
    }

    /// When the newest leader was elected.
    pub fn led_since(&self) -> SimTime {
        let leaders = self.nodes.values().filter(|voter| voter.role == QuorumRole::Leader);
        leaders.map(|leader| leader.since).max().unwrap_or_default()
    }

    /// Whether a majority of the voters is healthy, and one of them leads the others.
    pub fn works(&self, nodes: &Nodes, now: SimTime) -> bool {
        let with_role = |role| {
            let awake = self.running(nodes).filter(|(node, _)| nodes.is_healthy(*node, now));
            awake.filter_map(move |(_, voter)| (voter.role == role).then_some(voter.epoch))
        };
        let followers = |epoch| with_role(QuorumRole::Follower).filter(|other| *other == epoch).count();
        with_role(QuorumRole::Leader).any(|epoch| self.is_majority(followers(epoch) + 1))
    }

    /// Why the quorum cannot commit anything, if it cannot.
    pub fn outage(&self, nodes: &Nodes) -> Option<QuorumOutage> {
        let voters = self.nodes.iter().filter(|(_, voter)| voter.has_voter_role);
        let away = voters.filter(|(node, _)| !nodes.is_awake(**node)).count();
        if !self.is_majority(self.voters.saturating_sub(away)) {
            return Some(QuorumOutage::NoMajority {
                away,
                voters: self.voters,
            });
        }
        let mut running = self.running(nodes);
        let has_leader = running.any(|(node, voter)| voter.role == QuorumRole::Leader && nodes.is_awake(node));
        (!has_leader).then_some(QuorumOutage::NoLeader)
    }

    /// Describes the problem if there is not exactly one active controller.
    pub fn waits_for(&self, nodes: &Nodes) -> Option<String> {
        let leaders = self
            .running(nodes)
            .filter(|(_, voter)| voter.role == QuorumRole::Leader);
        let names: Vec<String> = leaders.map(|(node, _)| nodes.named(node).to_string()).collect();
        match names.len() {
            0 => Some("no node leads the metadata quorum".to_owned()),
            1 => None,
            count => Some(format!("{count} nodes lead the metadata quorum: {}", names.join(", "))),
        }
    }

    /// Records that a node applied the metadata record at `offset`. Returns `None` if it is the first to do so, and
    /// otherwise a change that says whether its record diverges.
    pub(super) fn repeated(&mut self, offset: Offset, record: &impl Hash) -> Option<Change<'static>> {
        let digest = digest_of(record);
        let Some(first) = self.records.get(&offset) else {
            self.records.insert(offset, digest);
            return None;
        };
        Some(match *first == digest {
            true => Change::None,
            false => Change::Quorum(QuorumUpdate::Diverged(offset)),
        })
    }

    /// Applies the opening of a node's metadata log after a restart. There is no recovery event if the log has no
    /// files.
    pub(super) fn restart<'a>(&mut self, ctx: &Context<'_>, event: Option<&'a LogRecovered>) -> Change<'a> {
        self.restore_archive();
        let voter = self.nodes.entry(ctx.node).or_insert_with(|| Voter::new(0));
        let log = recovery::recover(ctx, &mut voter.replica_log, &mut self.notes, event);
        if log.is_new_disk {
            voter.durable_epoch = LeaderEpoch::NONE;
        }
        (voter.role, voter.epoch, voter.since) = (QuorumRole::Unattached, voter.durable_epoch, ctx.at.time);
        (voter.hears_leader, voter.high_watermark) = (None, Offset::ZERO);
        Change::Quorum(QuorumUpdate::Restarted(Box::new(log)))
    }

    /// Applies any other event about the node's metadata log or role.
    pub(super) fn apply<'a>(&mut self, ctx: &Context<'_>, event: &'a Event) -> Change<'a> {
        let incarnation = ctx.nodes.incarnation(ctx.node);
        self.update_archive(ctx.node, event);
        let voter = self.nodes.entry(ctx.node).or_insert_with(|| Voter::new(incarnation));
        if voter.replica_log.incarnation != incarnation {
            return self.restart(ctx, None);
        }
        let (end, replica_log) = (voter.replica_log.end(), &mut voter.replica_log);
        Change::Quorum(match event {
            Event::Appended(event) => {
                let last_epoch = replica_log.batches().last().map(|last| last.epoch);
                replica_log.append(&event.batch, None);
                if voter.role == QuorumRole::Follower {
                    voter.hears_leader.get_or_insert(ctx.at.time);
                }
                QuorumUpdate::Appended(Append {
                    role: event.role,
                    batch: &event.batch,
                    end,
                    last_epoch,
                    segment: None,
                    compacted: None,
                })
            }
            Event::Truncated(event) => {
                let (from, to, epoch, cause) = (end, event.to, event.leader_epoch, event.cause);
                let held = replica_log.common(&self.committed);
                replica_log.save_prior_log(to);
                ctx.note(&mut self.notes, NoteKind::Truncated { from, to, epoch, cause });
                QuorumUpdate::Truncated(Truncation {
                    event,
                    from,
                    removed_committed: replica_log.truncate(to) < held,
                })
            }
            Event::Flushed(event) => {
                replica_log.flushed = event.end.min(end);
                QuorumUpdate::Flushed(event.end)
            }
            Event::HighWatermarkChanged(event) => {
                let before = replace(&mut voter.high_watermark, event.to).max(event.from);
                if event.role == ReplicaRole::Leader && event.to != before {
                    commit(&mut self.committed, &mut self.committed_in, voter, event.to);
                }
                QuorumUpdate::HighWatermark(Watermark {
                    event,
                    before,
                    committed: 0..0,
                })
            }
            Event::MetadataApplied(event) => {
                commit(&mut self.committed, &mut self.committed_in, voter, event.end);
                QuorumUpdate::Applied(event)
            }
            Event::VoteStored(event) => QuorumUpdate::VoteStored(event, replace(&mut voter.durable_epoch, event.epoch)),
            Event::QuorumRoleChanged(event) => QuorumUpdate::Role(self.set_role(ctx, event)),
            _ => return Change::None,
        })
    }

    /// Restores the archived batches if the event may refer to one. Otherwise archives more batches if enough have
    /// accumulated.
    fn update_archive(&mut self, node: NodeId, event: &Event) {
        let lowest_offset = match event {
            _ if !self.nodes.contains_key(&node) => Offset::ZERO,
            Event::Appended(payload) => payload.batch.base_offset(),
            Event::Truncated(payload) => payload.to,
            Event::HighWatermarkChanged(payload) => payload.to,
            Event::MetadataApplied(payload) => payload.end,
            _ => return,
        };
        if lowest_offset <= self.archive.end() {
            self.restore_archive();
        } else if self.committed.len() >= ARCHIVE_AT && matches!(event, Event::Appended(_)) {
            self.extend_archive(lowest_offset);
        }
    }

    /// Archives batches below `limit` that every node has applied.
    fn extend_archive(&mut self, limit: Offset) {
        let mut count = count_below(&self.committed, limit);
        for voter in self.nodes.values_mut() {
            let applied = count_below(&self.committed, voter.high_watermark);
            count = count
                .min(applied)
                .min(voter.replica_log.durable_common(&self.committed));
        }
        let count = count.saturating_sub(ARCHIVE_AT / 4);
        if count >= ARCHIVE_AT / 2 && self.archive.extend(&self.committed[..count]) {
            self.replace_prefix(count, &[self.committed[count - 1].as_prefix()]);
        }
    }

    fn restore_archive(&mut self) {
        let batches = self.archive.restore();
        if !batches.is_empty() {
            self.replace_prefix(1, &batches);
        }
    }

    fn replace_prefix(&mut self, count: usize, prefix: &[Batch]) {
        self.committed.splice(..count, prefix.iter().cloned());
        for voter in self.nodes.values_mut() {
            voter.replica_log.replace_prefix(count, prefix);
        }
    }

    fn set_role<'a>(&mut self, ctx: &Context<'_>, event: &'a QuorumRoleChanged) -> QuorumRoleChange<'a> {
        let &QuorumRoleChanged { role, epoch, leader } = event;
        let voter = self.nodes.get_mut(&ctx.node).expect("`apply` has added the node");
        let epoch_before = replace(&mut voter.epoch, epoch);
        if (replace(&mut voter.role, role), epoch_before) != (role, epoch) {
            (voter.since, voter.hears_leader) = (ctx.at.time, None);
        }
        if role != QuorumRole::Unattached {
            voter.has_voter_role = role != QuorumRole::Observer;
        }
        let mut missing = None;
        if role == QuorumRole::Leader {
            self.leaders.entry(epoch).or_insert(ctx.node);
            let noted = NoteKind::BecameLeader {
                epoch,
                end: voter.replica_log.end(),
                high_watermark: voter.high_watermark,
            };
            ctx.note(&mut self.notes, noted);
            // Drop the committed batches that the new leader lacks, unless a later epoch committed them. That happens
            // if this leader counted its votes so late that it is already deposed.
            let held = voter.replica_log.common(&self.committed);
            if let Some(first) = self.committed.get(held).map(|batch| batch.base)
                && self.committed_in.at(first.0 as usize) <= epoch
            {
                self.committed_in.truncate(first.0 as usize);
                self.committed.truncate(held);
                missing = Some(first);
            }
        } else if let Some(leader) = leader {
            self.leaders.entry(epoch).or_insert(leader);
        }
        QuorumRoleChange {
            event,
            epoch_before,
            missing,
        }
    }
}

/// Extends the committed batches with the voter's batches below `to`, if its log continues them.
fn commit(committed: &mut Vec<Batch>, committed_in: &mut PackedVec<LeaderEpoch>, voter: &Voter, to: Offset) {
    let log = voter.replica_log.batches();
    if voter.replica_log.shares(committed, committed.len()) {
        for batch in log.get(committed.len()..count_below(log, to)).unwrap_or(&[]) {
            committed.push(batch.clone());
            while committed_in.len() < batch.next.0 as usize {
                committed_in.push(voter.epoch);
            }
        }
    }
}
