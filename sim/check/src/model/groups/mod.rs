//! Consumer groups: their coordinators, members, committed offsets and owners, and what applications did with each record.
//!
//! A deposed coordinator may keep tracing facts until it learns that it was replaced. Only the newest coordinator of a
//! group is believed; what an earlier one said is kept, but may never have been committed.

mod apply;
pub(crate) mod commit;
pub(crate) mod coordinators;
pub(crate) mod copies;
pub(crate) mod members;
pub(crate) mod offsets;
pub(crate) mod owners;
pub(crate) mod sessions;
mod timeline;
mod utilization;
pub(crate) mod work;
pub(crate) mod workers;

use core::time::Duration;

use broker_core::config::{GroupProtocol, MigrationPolicy};
use broker_core::machine::RequestId;
use broker_core::protocol::OffsetCommitRequest;
use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::trace::{GroupState, OffsetCommitted};
use broker_core::types::{GroupEpoch, GroupId, NodeId, Offset, PartitionIndex, TopicPartition};
use reports::record::GroupTotals;
use sim_events::history::{At, SimTime};

use crate::client_libraries::{commits_on_delivery, rebalance_timeout};
use crate::contract::Contract;
use crate::kafka::Change;
use crate::model::nodes::Nodes;
use crate::model::witness::Notes;
use crate::model::{Model, Partition, Scene};
use crate::verdict::{Check, Clause};
pub(crate) use apply::group_of;
use coordinators::Coordinators;
use copies::Copies;
use members::Members;
use offsets::Offsets;
use owners::Owners;
use sessions::Sessions;
use utilization::Utilization;
use work::Work;
use workers::Workers;

/// All consumer groups.
pub(crate) struct Groups {
    pub workers: Workers,
    pub coordinators: Coordinators,
    pub copies: Copies,
    pub is_healed: bool,
    list: Vec<Group>,
    indexes: IndexedMap<GroupId, usize>,
    /// The index that was looked up last.
    last: usize,
    /// The group in which each node was last assigned partitions.
    of_node: IndexedMap<NodeId, usize>,
    /// When each node last sent a JoinGroup request without a member id, and whether an earlier one was handled after
    /// that.
    new_joins: SortedMap<NodeId, (SimTime, bool)>,
    /// The nodes that have joined under a new member id, and have not received an assignment since.
    unstored_ids: SortedSet<NodeId>,
    pub(super) totals: GroupTotals,
    /// The operator's commits that have no response yet, by connection and id.
    pub(super) requested_resets: SortedMap<(usize, RequestId), OffsetCommitRequest>,
}

/// One group.
pub(crate) struct Group {
    pub id: GroupId,
    /// Its index in [`Groups::list`].
    pub index: usize,
    /// Its partition of the offsets topic.
    log: PartitionIndex,
    /// When a coordinator last changed it or its offsets.
    pub changed: SimTime,
    pub members: Members,
    pub sessions: Sessions,
    /// Every session timeout that it has had, if an administrator has changed its configs. A coordinator may use any of
    /// them, since it learns of a change at a time of its own.
    pub session_timeouts: SortedSet<Duration>,
    pub offsets: Offsets,
    pub owners: Owners,
    pub work: Work,
    pub utilization: Utilization,
    pub notes: Notes,
}

impl Groups {
    pub fn new(contract: &Contract) -> Groups {
        Groups {
            workers: Workers::new(contract),
            coordinators: Coordinators::new(&contract.config),
            copies: Copies::default(),
            is_healed: false,
            list: Vec::new(),
            indexes: IndexedMap::new(),
            last: 0,
            of_node: IndexedMap::new(),
            new_joins: SortedMap::new(),
            unstored_ids: SortedSet::new(),
            totals: GroupTotals::default(),
            requested_resets: SortedMap::new(),
        }
    }

    /// Every group that was ever named.
    #[inline]
    pub fn list(&self) -> &[Group] {
        &self.list
    }

    /// The group in which a consumer has owned partitions.
    pub fn of_member(&self, node: NodeId) -> Option<&Group> {
        Some(&self.list[*self.of_node.get(&node)?])
    }

    /// The group with this id, if any event has named it.
    pub fn find(&self, id: &GroupId) -> Option<&Group> {
        Some(&self.list[*self.indexes.get(id)?])
    }

    /// The group of this name, if any event has named it.
    pub fn named(&self, name: &str) -> Option<&Group> {
        self.list.iter().find(|group| *group.id.0 == *name)
    }

    /// The index of a group, which is added if it is new.
    pub fn index(&mut self, id: &GroupId) -> usize {
        if self.list.get(self.last).is_some_and(|group| group.id == *id) {
            return self.last;
        }
        self.last = *self.indexes.entry(id.clone()).or_insert_with(|| {
            let index = self.list.len();
            self.list.push(Group {
                id: id.clone(),
                index,
                log: self.coordinators.partition_of(id),
                changed: SimTime(0),
                members: Members::default(),
                sessions: Sessions::default(),
                session_timeouts: SortedSet::new(),
                offsets: Offsets::default(),
                owners: Owners::default(),
                work: Work::new(self.workers.of_group(id).next().is_some()),
                utilization: Utilization::default(),
                notes: Notes::about(&format!("group {id}")),
            });
            index
        });
        self.last
    }

    /// The indexes of the groups that are stored in a partition of the offsets topic.
    pub fn stored_in(&self, partition: PartitionIndex) -> Vec<usize> {
        let stored = self.list.iter().filter(|group| group.log == partition);
        stored.map(|group| group.index).collect()
    }

    /// Whether an accepted commit is one that the operator has asked for.
    #[inline]
    pub fn is_reset(&self, fact: &OffsetCommitted) -> bool {
        if fact.member.is_some() {
            return false;
        }
        let requests = self
            .requested_resets
            .values()
            .filter(|request| request.group == fact.group);
        let mut offsets = requests.flat_map(|request| &request.partitions);
        offsets.any(|(partition, new)| (*partition, new.offset) == (fact.partition, fact.offset))
    }

    /// Why Kafka may fence this node as a static member although no other process has its instance id (KIP-345).
    pub fn reason_to_fence(&self, node: NodeId) -> Option<Clause> {
        match self.new_joins.get(&node) {
            Some((_, true)) => Some(Clause::FencedByEarlierJoin),
            _ => self.unstored_ids.contains(&node).then_some(Clause::FencedAfterFailover),
        }
    }

    /// Drops the marks of the records below `end` that the partition's ledger has forgotten.
    pub(super) fn forget_work(&mut self, log: &Partition, end: Offset) {
        for progress in self
            .list
            .iter_mut()
            .filter_map(|group| group.work.partitions.get_mut(&log.id))
        {
            progress.forget(&log.ledger, end);
        }
    }

    pub fn totals(&self) -> GroupTotals {
        GroupTotals {
            rebalances: self.list.iter().map(|group| group.members.rebalances).sum(),
            ..self.totals
        }
    }
}

impl Group {
    /// Its partition of the offsets topic.
    pub fn log<'a>(&self, model: &'a Model) -> Option<&'a Partition> {
        model.find(TopicPartition::new(model.offsets_topic?, self.log.0))
    }

    /// Whether a consumer believes that it owns a partition.
    pub fn owns(&self, nodes: &Nodes, node: NodeId, partition: TopicPartition) -> bool {
        self.owners.live(nodes, partition).any(|owner| owner.node == node)
    }

    /// The committed offset. A deposed coordinator may accept later commits, which never count.
    pub fn position(&self, partition: TopicPartition) -> Option<Offset> {
        self.offsets.of(partition).max_by_key(|commit| commit.epoch)?.offset
    }

    /// When this commit was first made, if it carries an offset over from a deleted topic of the same name.
    pub fn inherited(&self, model: &Model, fact: &OffsetCommitted) -> Option<At> {
        if fact.member.is_some() {
            return None;
        }
        let earlier = model
            .namesakes(fact.partition)
            .skip(1)
            .flat_map(|of| self.offsets.of(of));
        let same = earlier.filter(|commit| commit.offset == Some(fact.offset));
        same.map(|commit| commit.inherited.unwrap_or(commit.at)).min()
    }

    /// Whether it waits for a target assignment that none of its members will cause (`classic-members-stall`).
    pub fn is_left_to_classic_members(&self, model: &Model, nodes: &Nodes) -> bool {
        let may_downgrade = matches!(
            model.config.group_consumer_migration_policy,
            MigrationPolicy::Bidirectional | MigrationPolicy::Downgrade
        );
        let members = model.wire.clients.members(nodes, &self.id);
        let mut consumers = members.filter_map(|(_, client)| client.consumer()).peekable();
        Change::RejoinsAwaitAssignment.applies(&model.config)
            && !may_downgrade
            && self.members.last_state == Some(GroupState::Assigning)
            && consumers.peek().is_some()
            && consumers.all(|consumer| consumer.config.group_protocol == GroupProtocol::Classic)
    }

    /// Whether a static leader has returned to a partition that it takes for assigned, and that never was
    /// (`static-leader-stall`).
    pub fn is_overlooked_by_static_leader(&self, model: &Model, nodes: &Nodes, partition: TopicPartition) -> bool {
        let members = model.wire.clients.members(nodes, &self.id);
        let returned = members
            .filter_map(|(_, client)| client.consumer()?.skipped_assignment)
            .max();
        let created = model.find(partition).and_then(|partition| partition.created);
        created.is_some_and(|created| Some(created) <= returned)
            && self.members.may_be_stable()
            && !self
                .members
                .assigned
                .values()
                .any(|assigned| assigned.contains(&partition))
    }

    /// How long members may put off joining. A classic consumer first auto-commits, and retries that for
    /// `max.poll.interval.ms` if one of its partitions no longer exists (KAFKA-16235).
    pub fn futile_auto_commits(&self, model: &Model, nodes: &Nodes) -> SortedMap<NodeId, Duration> {
        let exists = |id| model.find(id).is_some_and(|partition| model.exists(partition));
        let delays = self.owners.all(nodes).filter_map(|(partition, owner)| {
            let config = &model.wire.clients.consumer(owner.node)?.config;
            let commits_first = config.enable_auto_commit && config.group_protocol == GroupProtocol::Classic;
            (commits_first && !model.namesakes(partition).any(exists)).then(|| (owner.node, rebalance_timeout(config)))
        });
        delays.collect()
    }

    /// Whether a record was delivered to a member whose library then commits it, finished or not.
    pub fn commits_on_delivery(&self, model: &Model, partition: TopicPartition, offset: Offset) -> bool {
        let workers = &model.groups.workers;
        if !workers.of_group(&self.id).any(commits_on_delivery) {
            return false;
        }
        let progress = self.work.of(partition);
        let mut receivers = progress.into_iter().flat_map(|progress| progress.receivers(offset));
        receivers.any(|node| workers.of(node).is_some_and(commits_on_delivery))
    }

    /// Its epoch, while it is rebalancing.
    pub fn rebalance(&self) -> Option<GroupEpoch> {
        self.members.epoch.filter(|_| !self.members.may_be_stable())
    }

    /// How many members it has, if its newest coordinator has said so.
    pub fn member_count(&self) -> Option<usize> {
        self.members.status.map(|status| status.members as usize)
    }

    /// Reports a violation by the group. `did` continues a sentence that starts with its name.
    #[cold]
    pub fn violation(&self, scene: &mut Scene<'_>, check: Check, shape: &str, did: impl FnOnce() -> String) {
        scene.violation(check, shape, &self.notes, || format!("group {} {}", self.id, did()));
    }
}
