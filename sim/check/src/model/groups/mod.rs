//! Consumer groups: their coordinators, members, committed offsets and owners, and what applications did with each record.
//!
//! A deposed coordinator may keep tracing events until it learns that it was replaced. Only a group's newest
//! coordinator is trusted. Events from an earlier one are kept, but may never have been committed.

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
use crate::model::{Context, Model, Partition};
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

pub(crate) struct Groups {
    pub workers: Workers,
    pub coordinators: Coordinators,
    pub copies: Copies,
    pub is_healed: bool,
    list: Vec<Group>,
    indexes: IndexedMap<GroupId, usize>,
    /// The index of the last group looked up, as a cache.
    last: usize,
    /// The group in which each node was last assigned partitions.
    of_node: IndexedMap<NodeId, usize>,
    /// When each node last sent a JoinGroup request without a member id, and whether a server handled an older such
    /// request after that.
    new_joins: SortedMap<NodeId, (SimTime, bool)>,
    /// The nodes that have joined under a new member id, and have not received an assignment since.
    unstored_ids: SortedSet<NodeId>,
    pub(super) totals: GroupTotals,
    /// The operator's in-flight OffsetCommit requests, by connection number and request id.
    pub(super) requested_resets: SortedMap<(usize, RequestId), OffsetCommitRequest>,
}

pub(crate) struct Group {
    pub id: GroupId,
    /// The group's index in [`Groups::list`].
    pub index: usize,
    /// The partition of the offsets topic that stores the group.
    log: PartitionIndex,
    /// When a coordinator last changed the group or its offsets.
    pub changed: SimTime,
    pub members: Members,
    pub sessions: Sessions,
    /// Every session timeout that the group has had, if an administrator changed its configs. A coordinator may use any
    /// of them, since each learns of a change at a different time.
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

    /// Every group seen so far.
    #[inline]
    pub fn list(&self) -> &[Group] {
        &self.list
    }

    /// The group in which a consumer has owned partitions.
    pub fn of_member(&self, node: NodeId) -> Option<&Group> {
        Some(&self.list[*self.of_node.get(&node)?])
    }

    pub fn find(&self, id: &GroupId) -> Option<&Group> {
        Some(&self.list[*self.indexes.get(id)?])
    }

    pub fn named(&self, name: &str) -> Option<&Group> {
        self.list.iter().find(|group| *group.id.0 == *name)
    }

    /// Returns the index of a group, adding the group if it is new.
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

    /// Whether an accepted commit is an offset reset by the operator.
    #[inline]
    pub fn is_reset(&self, event: &OffsetCommitted) -> bool {
        if event.member.is_some() {
            return false;
        }
        let requests = self
            .requested_resets
            .values()
            .filter(|request| request.group == event.group);
        let mut offsets = requests.flat_map(|request| &request.partitions);
        offsets.any(|(partition, new)| (*partition, new.offset) == (event.partition, event.offset))
    }

    /// Why Kafka may fence this node as a static member although no other process has its instance id (KIP-345).
    pub fn reason_to_fence(&self, node: NodeId) -> Option<Clause> {
        match self.new_joins.get(&node) {
            Some((_, true)) => Some(Clause::FencedByEarlierJoin),
            _ => self.unstored_ids.contains(&node).then_some(Clause::FencedAfterFailover),
        }
    }

    /// Drops the processing state of the records below `end` that the committed log no longer tracks.
    pub(super) fn forget_work(&mut self, log: &Partition, end: Offset) {
        for progress in self
            .list
            .iter_mut()
            .filter_map(|group| group.work.partitions.get_mut(&log.id))
        {
            progress.forget(&log.committed_log, end);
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
    /// The partition of the offsets topic that stores the group.
    pub fn log<'a>(&self, model: &'a Model) -> Option<&'a Partition> {
        model.find(TopicPartition::new(model.offsets_topic?, self.log.0))
    }

    /// Whether a consumer believes that it owns a partition.
    pub fn owns(&self, nodes: &Nodes, node: NodeId, partition: TopicPartition) -> bool {
        self.owners.live(nodes, partition).any(|owner| owner.node == node)
    }

    /// The group's committed offset. Ignores later commits accepted by a deposed coordinator, which never take effect.
    pub fn position(&self, partition: TopicPartition) -> Option<Offset> {
        self.offsets.of(partition).max_by_key(|commit| commit.epoch)?.offset
    }

    /// If this commit carries an offset over from a deleted topic of the same name, when that offset was first
    /// committed.
    pub fn inherited(&self, model: &Model, event: &OffsetCommitted) -> Option<At> {
        if event.member.is_some() {
            return None;
        }
        let earlier = model
            .namesakes(event.partition)
            .skip(1)
            .flat_map(|of| self.offsets.of(of));
        let same = earlier.filter(|commit| commit.offset == Some(event.offset));
        same.map(|commit| commit.inherited.unwrap_or(commit.at)).min()
    }

    /// Whether the group is waiting for a target assignment that none of its members will trigger, because all use the
    /// classic protocol (`classic-members-stall`).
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

    /// Whether a static leader rejoined without a rebalance after `partition` was created, so that the partition was
    /// never assigned (`static-leader-stall`).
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

    /// How long each member may delay rejoining. A classic consumer auto-commits first, and retries that for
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

    /// Whether a record was delivered to a member whose library commits on delivery, without waiting for processing to
    /// finish.
    pub fn commits_on_delivery(&self, model: &Model, partition: TopicPartition, offset: Offset) -> bool {
        let workers = &model.groups.workers;
        if !workers.of_group(&self.id).any(commits_on_delivery) {
            return false;
        }
        let progress = self.work.of(partition);
        let mut receivers = progress.into_iter().flat_map(|progress| progress.receivers(offset));
        receivers.any(|node| workers.of(node).is_some_and(commits_on_delivery))
    }

    /// The group's epoch if it is rebalancing, otherwise `None`.
    pub fn rebalance(&self) -> Option<GroupEpoch> {
        self.members.epoch.filter(|_| !self.members.may_be_stable())
    }

    /// The number of members, if the newest coordinator has reported it.
    pub fn member_count(&self) -> Option<usize> {
        self.members.status.map(|status| status.members as usize)
    }

    /// Reports a violation by the group. `did` returns the rest of a sentence that starts with the group's name.
    #[cold]
    pub fn violation(&self, ctx: &mut Context<'_>, check: Check, category: &str, did: impl FnOnce() -> String) {
        ctx.violation(check, category, &self.notes, || format!("group {} {}", self.id, did()));
    }
}
