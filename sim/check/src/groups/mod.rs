//! Consumer groups: their coordinators, their members, their positions, and what programs do with their records.
//!
//! | file | what it watches | checks |
//! |---|---|---|
//! | [`contract`] | what a scenario promises of its workers | |
//! | [`coordinator`] | who coordinates a partition of the offsets topic, and since when | G1 |
//! | [`members`] | groups and members as coordinators state them | G2, G3, G4, stale-owner-commit |
//! | [`sessions`] | what members and coordinators say to each other | G6 |
//! | [`assignments`] | whether an assignor keeps its promise | G7 |
//! | [`commits`] | every position that a coordinator took, and what it answers | lost-committed-offset, G5 |
//! | [`ownership`] | who owns what, as the members themselves state it | overlapping-owners, stale-owner-commit, G2 |
//! | [`positions`] | where members begin to read | unexplained-reset, poll-skip |
//! | [`again`] | why a record was worked on again | |
//! | [`processing`] | what programs did with each record | skipped-processing, reprocessed, unexplained-reprocess |
//! | [`hops`] | copies in retry and dead-letter topics | hop-before-commit, duplicate-hop, provenance, early-retry |
//! | [`outcomes`] | what in the end became of each record | terminal-outcome |
//! | [`losses`] | what follows from committed records that a log lost | |
//! | [`keys`] | the order of each key | retry-key-order |
//! | [`busy`] | how busy workers are, and who loses its place over that | |
//! | [`fate`] | why a group stays behind when the cluster is not to blame | overload, slow-poll, idle-group |
//! | [`progress`] | what healed groups must reach | L7, L8, L9, L11 |
//!
//! What nodes state comes in by [`facts`], what programs did by [`entries`].
//!
//! A coordinator that was deposed and does not know it yet may go on stating things. They count for little: only what
//! the newest coordinator of a group states is taken for a fact, and what an older one stated before is remembered as
//! not certain.

pub(super) mod again;
mod assignments;
pub(super) mod busy;
pub(super) mod commits;
pub(super) mod contract;
pub(super) mod coordinator;
mod entries;
mod facts;
pub(crate) mod fate;
pub(super) mod hops;
pub(super) mod keys;
pub(super) mod losses;
pub(super) mod members;
pub(super) mod outcomes;
pub(super) mod ownership;
pub(super) mod positions;
pub(super) mod processing;
pub(super) mod progress;
mod sessions;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, Offset, TopicId, TopicPartition};
use reports::record::GroupTotals;

use crate::contract::Contract;
use crate::history::SimTime;
use crate::model::nodes::Nodes;
use crate::model::sends::Sends;
use crate::model::witness::{Noted, Notes, OfGroup};
use crate::model::{Model, Partition, Scene};
use busy::Busy;
use commits::Positions;
use contract::Contracts;
use coordinator::{Coordinators, Session};
use hops::Hops;
use keys::Keys;
use losses::OffsetsLog;
use members::Members;
use ownership::Owners;
use positions::Answered;
use processing::Lanes;

/// Everything about consumer groups.
pub(super) struct Groups {
    /// What the scenario promises.
    pub contracts: Contracts,
    coordinators: Coordinators,
    list: Vec<Group>,
    index: SortedMap<GroupId, usize>,
    last: usize,
    /// Which group each member's node is in.
    of_node: SortedMap<NodeId, usize>,
    answered: Answered,
    /// How many joins without a member id each node has sent and got no answer to.
    open_joins: SortedMap<NodeId, u32>,
    /// The deleted topics of which each run of a node has learnt.
    deleted: SortedSet<(NodeId, usize, TopicId)>,
    hops: Hops,
    /// When each node was last seen to wait for one that is slow or gone.
    pub held_up: SortedMap<NodeId, SimTime>,
    healed: bool,
    totals: GroupTotals,
}

/// One group.
pub(super) struct Group {
    /// Its id.
    pub id: GroupId,
    /// Where its coordinator keeps what it knows.
    log: OffsetsLog,
    /// Its members, as its coordinator states them.
    members: Members,
    /// Which node each member id belongs to.
    of_members: OfMembers,
    /// What its members have said.
    sessions: sessions::Sessions,
    /// What its assignors have done.
    assignments: assignments::Assignments,
    /// Its committed positions.
    positions: Positions,
    /// Who owns what, as the members state it.
    owners: Owners,
    /// What became of its records.
    lanes: Lanes,
    /// How far each key is.
    keys: Keys,
    /// How busy its workers are.
    busy: Busy,
    /// The topics that all of its workers subscribe to.
    topics: Vec<String>,
    /// Whether any member ever got a record that is for programs.
    has_polled: bool,
    /// What a person may want to see.
    pub notes: Notes,
}

impl Groups {
    /// No group yet; `names` has the scenario's name of each node.
    pub fn new(contract: &Contract, names: &SortedMap<NodeId, String>) -> Groups {
        Groups {
            contracts: Contracts::new(contract, names),
            coordinators: Coordinators::new(&contract.config),
            list: Vec::new(),
            index: SortedMap::new(),
            last: 0,
            of_node: SortedMap::new(),
            answered: Answered::default(),
            open_joins: SortedMap::new(),
            deleted: SortedSet::new(),
            hops: Hops::default(),
            held_up: SortedMap::new(),
            totals: GroupTotals::default(),
            healed: false,
        }
    }

    /// Every group that was ever named.
    pub fn list(&self) -> &[Group] {
        &self.list
    }

    /// The group in which a consumer has owned partitions.
    pub fn of_member(&self, node: NodeId) -> Option<&Group> {
        Some(&self.list[*self.of_node.get(&node)?])
    }

    /// The place of the group of this name, if anything was ever said of it.
    fn named(&self, name: &str) -> Option<usize> {
        self.list.iter().position(|group| *group.id.0 == *name)
    }

    fn place(&mut self, id: &GroupId) -> usize {
        if self.list.get(self.last).is_some_and(|group| group.id == *id) {
            return self.last;
        }
        let is_reported = self.contracts.of_group(id).next().is_some();
        let log = OffsetsLog(self.coordinators.partition_of(id));
        self.last = *self.index.entry(id.clone()).or_insert_with(|| {
            self.list.push(Group {
                id: id.clone(),
                log,
                members: Members::default(),
                of_members: OfMembers::default(),
                sessions: Default::default(),
                assignments: Default::default(),
                positions: Positions::default(),
                owners: Owners::default(),
                lanes: Lanes::new(is_reported),
                keys: Keys::default(),
                busy: Busy::default(),
                topics: self.contracts.topics_of(id),
                has_polled: false,
                notes: Notes::about(&format!("group {id}")),
            });
            self.list.len() - 1
        });
        self.last
    }

    /// The group and the coordinator's session in which the speaking node states something about it.
    fn stated(&mut self, scene: &Scene<'_>, id: &GroupId) -> (&mut Group, Option<Session>) {
        let session = self.coordinators.session(scene, id);
        let place = self.place(id);
        (&mut self.list[place], session)
    }

    /// What all groups together did.
    pub fn totals(&self) -> GroupTotals {
        GroupTotals {
            rebalances: self.list.iter().map(|group| group.members.rebalances).sum(),
            ..self.totals
        }
    }

    /// Everything is healed.
    pub fn healed(&mut self, now: SimTime) {
        self.healed = true;
        for group in &mut self.list {
            group.busy.healed(now);
        }
    }

    /// Judges the groups that have become stable since the last look.
    pub fn look(&mut self, scene: &mut Scene<'_>, model: &Model) {
        for group in &mut self.list {
            members::check_stable(scene, model, group, true);
        }
    }

    /// What can only be judged at the end.
    pub fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, sends: &Sends) {
        self.look(scene, model);
        self.check_rest(scene);
        self.judge_hops(scene, model, sends);
        self.check_outcomes(scene, model, sends);
    }
}

impl Group {
    /// Its partition of the offsets topic.
    pub fn log<'a>(&self, model: &'a Model) -> Option<&'a Partition> {
        model.find(TopicPartition::new(model.offsets_topic?, self.log.0.0))
    }

    /// Whether a consumer owns a partition, by its own word.
    pub fn owns(&self, nodes: &Nodes, node: NodeId, partition: TopicPartition) -> bool {
        self.owners.owns(nodes, node, partition)
    }

    /// The position that a coordinator took last.
    pub fn position(&self, partition: TopicPartition) -> Option<Offset> {
        self.positions.last(partition)
    }

    /// Whether it only keeps positions.
    pub fn has_never_had_members(&self) -> bool {
        self.sessions.0.is_empty()
    }

    /// Its epoch, while it is not stable.
    pub fn rebalance(&self) -> Option<GroupEpoch> {
        self.members.epoch.filter(|_| !self.members.may_be_stable())
    }

    fn note(&mut self, scene: &Scene<'_>, what: OfGroup, partitions: &[TopicPartition], words: String) {
        let partitions = partitions.to_vec();
        let noted = Noted::OfGroup {
            what,
            partitions,
            words,
        };
        self.notes.add(scene.at, scene.node, noted);
    }
}

/// The nodes behind the ids that coordinators give their members, with the runs of their processes, as far as the members
/// themselves have said.
#[derive(Default)]
pub(super) struct OfMembers(SortedMap<MemberId, (NodeId, Option<usize>)>);

impl OfMembers {
    fn is(&mut self, member: &MemberId, nodes: &Nodes, node: NodeId) {
        let run = (node, Some(nodes.life(node)));
        if self.0.get(member) != Some(&run) {
            self.0.insert(member.clone(), run);
        }
    }

    /// A consumer joins without an id: it is none of the members that it was.
    fn gave_up(&mut self, node: NodeId) {
        for (_, life) in self.0.values_mut().filter(|(of, _)| *of == node) {
            *life = None;
        }
    }

    /// Whether the process runs still that was the member.
    fn runs(&self, nodes: &Nodes, member: &MemberId) -> bool {
        let run = self.0.get(member);
        run.is_some_and(|(node, life)| nodes.is_awake(*node) && Some(nodes.life(*node)) == *life)
    }

    /// The node of a member, if it has said who it is.
    pub fn node(&self, member: &MemberId) -> Option<NodeId> {
        self.0.get(member).map(|(node, _)| *node)
    }

    /// A member as people call it: `billing/1`; by its id if it has not said who it is.
    pub fn name(&self, nodes: &Nodes, member: &MemberId) -> String {
        match self.0.get(member) {
            Some((node, _)) => nodes.named(*node).to_string(),
            None => format!("member {}", short(&member.0)),
        }
    }
}

/// Partitions for people: `orders/0, orders/1`, at most eight of them by name.
fn labels(model: &Model, partitions: &[TopicPartition]) -> String {
    if partitions.is_empty() {
        return "no partitions".to_owned();
    }
    let named = partitions.iter().take(8).map(|partition| model.label(*partition));
    let named = named.collect::<Vec<_>>().join(", ");
    match partitions.len().saturating_sub(8) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// The beginning of a long name, for people.
fn short(name: &str) -> &str {
    name.char_indices().nth(24).map_or(name, |(end, _)| &name[..end])
}
