//! One partition: its replicas, its state in the controller, and its committed log.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::machine::RequestId;
use broker_core::packed_vec::PackedVec;
use broker_core::protocol::OffsetSpec;
use broker_core::row;
use broker_core::sorted::SortedMap;
use broker_core::types::{LeaderEpoch, NodeId, Offset, PartitionEpoch, TopicName, TopicPartition};
use sim_events::history::{At, SimTime, Uid};
use smallvec::SmallVec;

use super::damage::Damage;
use super::late_expansion::DroppedExpansions;
use super::reassignments::Moves;
use super::records::Identity;
use super::{
    Batch, CommittedLog, Context, Leading, Model, Nodes, Notes, Replica, ReplicaRef, ReplicaSet, Topic, TopicGuarantee,
    uids_of,
};
use crate::kafka;
use crate::verdict::{Check, Clause};

pub(crate) struct Partition {
    pub id: TopicPartition,
    /// The index in [`Model::partitions`].
    pub index: usize,
    /// The display name, such as `orders/0`.
    pub label: String,
    /// The topic's index in [`Model::topics`], once it is known.
    pub topic: Option<usize>,
    /// Whether only coordinators write to the topic.
    pub is_internal: bool,
    /// Whether the topic is `__transaction_state`.
    pub is_transaction_log: bool,
    /// Whether the topic is `__share_group_state`.
    pub is_share_log: bool,
    pub guarantee: TopicGuarantee,
    /// Every replica that the partition ever had. An index into this list is called a slot.
    pub replicas: Vec<Replica>,
    /// The node of each slot. Kept separately because replicas are large, and searching them would cause a cache miss
    /// for each.
    nodes: SmallVec<NodeId, 4>,
    /// When the controller first committed a state for the partition.
    pub created: Option<SimTime>,
    /// When the controller last replaced an ISR that was smaller than `min.insync.replicas`.
    pub left_small_isr: Option<At>,
    /// When the topic was deleted. The committed log stays, but nothing more is expected of the partition.
    pub deleted: Option<At>,
    /// The newest state that the controller committed.
    pub state: Option<ControllerState>,
    /// Every ISR that the controller committed.
    pub isrs: SortedMap<PartitionEpoch, ReplicaSet>,
    pub dropped_expansions: DroppedExpansions,
    pub moves: Moves,
    /// `replica.lag.time.max.ms`.
    pub lag_time_max: Duration,
    /// `producer.id.expiration.ms`.
    pub producers_expire_ms: u64,
    /// `replica.fetch.wait.max.ms` plus a few round trips.
    pub fetch_wait_max: Duration,
    /// The slot of each epoch's leader, as first reported.
    pub leaders: SortedMap<LeaderEpoch, usize>,
    /// Whether a replica outside the ISR was elected and has not started to lead yet.
    pub unclean_pending: bool,
    /// The clause that would permit the pending unclean election: the topic's config or an operator's request.
    pub unclean_clause: Clause,
    /// The unclean election requests that were neither granted nor rejected, as (connection, request id).
    pub requested_elections: Vec<(usize, RequestId)>,
    /// Whether the last known leader was elected because no replica was eligible, and has not started to lead yet.
    pub last_known_pending: bool,
    /// Whether the cluster has eligible leader replicas.
    pub has_elr: bool,
    pub committed_log: CommittedLog,
    /// The records that individual replicas lost in crashes.
    pub losses: Vec<Loss>,
    /// The successful Produce responses with `acks=1`.
    pub leader_acks: Vec<LeaderAck>,
    /// Every append by a leader, oldest first.
    pub leader_appends: PackedVec<LeaderAppend>,
    /// The uids in the uncommitted batches that replicas had when they truncated or restarted, or at the end, keyed by
    /// leader epoch and base offset. They are decoded once, since every lost record is looked up.
    pub uncommitted: SortedMap<(LeaderEpoch, Offset), Vec<Option<Uid>>>,
    /// The ListOffsets responses of the partition's leaders.
    pub listed: Vec<ListedOffset>,
    /// The highest log start offset of any replica.
    pub deleted_below: Offset,
    /// Every deletion of committed records, oldest first.
    pub deletions: Vec<Deletion>,
    /// Every reset of a log to its leader's log start offset, as (time, slot, new offset).
    pub log_resets: Vec<(At, usize, Offset)>,
    /// The times at which a leader adopted an ISR below the minimum.
    pub fell_below_min_isr: Vec<At>,
    /// Whether any replica has compacted a segment.
    pub is_cleaned: bool,
    /// The highest high watermark at which any replica has compacted.
    pub cleaned_by: Offset,
    /// The recorded damage, oldest first. See [`Partition::excuse`].
    pub(super) damage: Vec<Damage>,
    /// Recent events, for witnesses.
    pub notes: Notes,
}

/// A partition's state in the metadata log.
#[derive(Clone)]
pub(crate) struct ControllerState {
    /// When the state was committed.
    pub since: At,
    pub replicas: ReplicaSet,
    /// The replicas that a reassignment is adding. `removing` are those that it is removing.
    pub adding: ReplicaSet,
    pub removing: ReplicaSet,
    pub isr: ReplicaSet,
    /// The eligible leader replicas.
    pub elr: ReplicaSet,
    pub leader: Option<usize>,
    /// The previous leader, while the partition has none.
    pub last_known_leader: Option<usize>,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
}

impl ControllerState {
    /// The replicas that can be elected without an unclean election (KIP-966).
    pub fn electable(&self) -> ReplicaSet {
        let preferred = [self.isr, self.elr].into_iter().find(|set| set.len() > 0);
        let eligible = preferred.unwrap_or_else(|| self.last_known_leader.into_iter().collect());
        // The ELR may name a replica that a reassignment has dropped.
        eligible.within(self.replicas)
    }

    /// The replicas that joined the ISR in `next` on the leader's proposal. An expansion that completes a reassignment
    /// may also bump the leader epoch.
    pub fn expansion_to(&self, next: &ControllerState) -> ReplicaSet {
        // Kafka 4.4 completes a reassignment as soon as the added replicas are in sync, even if other replicas are not.
        let has_added = self.adding.without(self.isr).len() > 0 && self.adding.without(next.isr).len() == 0;
        let has_completed =
            self.leader.is_some() && self.is_completed_by(next) && (next.isr == next.replicas || has_added);
        match self.leader_epoch == next.leader_epoch || has_completed {
            true => next.isr.without(self.isr),
            false => ReplicaSet::default(),
        }
    }

    /// The kind of election by which `leader` came to lead in `next`, the state after this one.
    pub fn election_of(&self, leader: usize, next: &ControllerState) -> Election {
        match () {
            () if self.expansion_to(next).contains(leader) => Election::Clean,
            // Accept an ISR or ELR that still has one member, since the change that elects `leader` may also remove it.
            () if self.isr.contains(leader) || self.isr.len() <= 1 && self.elr.contains(leader) => Election::Clean,
            () if self.last_known_leader == Some(leader) && self.elr.len() <= 1 => Election::LastKnownLeader,
            () => Election::Unclean,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Election {
    Clean,
    LastKnownLeader,
    Unclean,
}

/// A leader appended a batch.
#[derive(Clone, Copy)]
pub(crate) struct LeaderAppend {
    pub at: At,
    pub slot: u32,
    pub epoch: LeaderEpoch,
    pub base: Offset,
    pub next: Offset,
}

row!(struct LeaderAppend { at, slot, epoch, base, next }, plain_rows = 128);

/// A crash took records from one replica.
#[derive(Clone, Copy)]
pub(crate) struct Loss {
    pub failed_at: SimTime,
    /// When the restarted node discovered the loss.
    pub at: At,
    pub slot: usize,
    /// The first lost offset.
    pub from: Offset,
}

/// The first deletion, by any replica, of the committed records below `start`.
pub(crate) struct Deletion {
    pub at: At,
    pub start: Offset,
    /// Whether a DeleteRecords request caused the deletion, rather than retention.
    pub was_requested: bool,
}

/// A leader acknowledged the offsets `first..=last` under `acks=1`.
#[derive(Clone, Copy)]
pub(crate) struct LeaderAck {
    pub at: At,
    pub slot: usize,
    pub epoch: LeaderEpoch,
    pub first: Offset,
    pub last: Offset,
}

/// A ListOffsets response.
pub(crate) struct ListedOffset {
    pub at: At,
    pub spec: OffsetSpec,
    pub offset: Offset,
}

impl Partition {
    pub(super) fn new(id: TopicPartition, model: &Model) -> Partition {
        let config = &model.config;
        let mut partition = Partition {
            id,
            index: model.partitions.len(),
            label: id.to_string(),
            notes: Notes::about(&id.to_string()),
            guarantee: TopicGuarantee::weakest(config),
            // Inherit the topic's deletion: a client may use the old topic id with an index that only the new topic
            // has.
            deleted: model
                .find(TopicPartition::new(id.topic, 0))
                .and_then(|first| first.deleted),
            lag_time_max: millis(config.replica_lag_time_max_ms),
            producers_expire_ms: config.producer_id_expiration_ms,
            fetch_wait_max: millis(config.replica_fetch_wait_max_ms) + model.round_trips,
            topic: None,
            is_internal: false,
            is_transaction_log: false,
            is_share_log: false,
            replicas: Vec::new(),
            nodes: SmallVec::new(),
            created: None,
            left_small_isr: None,
            state: None,
            isrs: SortedMap::new(),
            dropped_expansions: DroppedExpansions::default(),
            moves: Moves::default(),
            leaders: SortedMap::new(),
            unclean_pending: false,
            unclean_clause: Clause::UncleanElection,
            requested_elections: Vec::new(),
            last_known_pending: false,
            has_elr: config.eligible_leader_replicas_version > 0,
            committed_log: CommittedLog::default(),
            losses: Vec::new(),
            leader_acks: Vec::new(),
            leader_appends: PackedVec::new(),
            uncommitted: SortedMap::new(),
            listed: Vec::new(),
            deleted_below: Offset::ZERO,
            deletions: Vec::new(),
            log_resets: Vec::new(),
            fell_below_min_isr: Vec::new(),
            is_cleaned: false,
            cleaned_by: Offset::ZERO,
            damage: Vec::new(),
        };
        if let Some(&topic) = model.ids.get(&id.topic) {
            partition.set_topic(topic, &model.topics[topic]);
        }
        partition
    }

    pub(super) fn set_topic(&mut self, index: usize, topic: &Topic) {
        self.label = format!("{}/{}", topic.name, self.id.partition);
        self.notes.about.clone_from(&self.label);
        (self.topic, self.guarantee) = (Some(index), topic.guarantee.clone());
        self.is_transaction_log = topic.name == TopicName::TRANSACTION_STATE;
        self.is_share_log = topic.name == TopicName::SHARE_GROUP_STATE;
        self.is_internal = self.is_transaction_log || self.is_share_log || topic.name == TopicName::CONSUMER_OFFSETS;
        if self.committed_log.batches.is_empty() {
            self.committed_log = CommittedLog::of(kafka::compacts(topic.guarantee.cleanup_policy));
        }
        if self.is_internal && self.committed_log.batches.is_empty() {
            self.committed_log.identity = Identity::Short;
        }
    }

    /// Whether the partition belongs to the offsets topic.
    #[inline]
    pub fn is_offsets_log(&self) -> bool {
        self.is_internal && !self.is_transaction_log && !self.is_share_log
    }

    /// The slot of the replica on `node`, which is added if it is new.
    #[inline]
    pub(super) fn slot(&mut self, node: NodeId) -> usize {
        self.slot_of(node).unwrap_or_else(|| {
            self.replicas.push(Replica::new(node));
            self.nodes.push(node);
            self.replicas.len() - 1
        })
    }

    /// The slots of the replicas on `nodes`.
    pub(super) fn set(&mut self, nodes: &[NodeId]) -> ReplicaSet {
        nodes.iter().map(|node| self.slot(*node)).collect()
    }

    #[inline]
    pub fn slot_of(&self, node: NodeId) -> Option<usize> {
        self.nodes.iter().position(|other| *other == node)
    }

    #[inline]
    pub fn replica(&self, slot: usize) -> ReplicaRef<'_> {
        ReplicaRef::new(self, slot)
    }

    /// The replica on a broker, if the broker has ever had one.
    #[inline]
    pub fn replica_on(&self, node: NodeId) -> Option<ReplicaRef<'_>> {
        Some(self.replica(self.slot_of(node)?))
    }

    /// The replicas that are running and online.
    pub fn live<'a>(&'a self, nodes: &'a Nodes) -> impl Iterator<Item = ReplicaRef<'a>> {
        let live = (0..self.replicas.len()).filter(|slot| self.is_live(*slot, nodes));
        live.map(|slot| self.replica(slot))
    }

    /// Formats the broker ids of a set: `1, 3`.
    pub fn names(&self, set: ReplicaSet) -> String {
        let names: Vec<String> = set.iter().map(|slot| self.replicas[slot].node.to_string()).collect();
        names.join(", ")
    }

    /// Formats the ISR and any eligible leader replicas: `[1], ELR [3]`.
    pub fn members(&self, state: &ControllerState) -> String {
        let isr = format!("[{}]", self.names(state.isr));
        match state.elr.len() {
            0 => isr,
            _ => format!("{isr}, ELR [{}]", self.names(state.elr)),
        }
    }

    /// Reports a violation whose text follows the partition's name.
    #[cold]
    pub fn violation(&self, ctx: &mut Context<'_>, check: Check, category: &str, text: impl FnOnce() -> String) {
        ctx.violation(check, category, &self.notes, || format!("{}: {}", self.label, text()));
    }

    /// Whether this partition was deleted and `other` has taken its name.
    pub fn is_replaced_by(&self, other: &Partition) -> bool {
        self.deleted.is_some() && self.id != other.id && self.label == other.label
    }

    /// The appends by leaders at `offset` up to `until`, newest first. Each leader epoch may put a different record
    /// there.
    pub fn appends_at(&self, offset: Offset, until: Option<At>) -> impl Iterator<Item = LeaderAppend> {
        let appends = &self.leader_appends;
        let count = appends.partition_point(|append| until.is_none_or(|until| append.at <= until));
        let appends = appends.range(0..count).rev();
        appends.filter(move |append| append.base <= offset && offset < append.next)
    }

    /// The newest append at `offset` up to `until`, whichever record it was.
    pub fn append_of(&self, offset: Offset, until: At) -> Option<LeaderAppend> {
        self.appends_at(offset, Some(until)).next()
    }

    /// When a leader appended a batch, whether or not it was committed.
    pub fn append_time(&self, batch: &Batch) -> SimTime {
        let append = self
            .appends_at(batch.base, None)
            .find(|append| append.epoch == batch.epoch);
        append.map_or(SimTime(0), |append| append.at.time)
    }

    /// The newest append up to `until` that put the record `uid` at `offset`.
    pub fn append_of_record(&self, uid: Uid, offset: Offset, until: Option<At>) -> Option<LeaderAppend> {
        self.appends_at(offset, until)
            .find(|append| self.uid_in(*append, offset) == Some(uid))
    }

    /// The record that an append put at `offset`, whether or not it was committed.
    fn uid_in(&self, append: LeaderAppend, offset: Offset) -> Option<Uid> {
        if let Some((record, _)) = self
            .committed_log
            .ever_at(offset)
            .find(|(record, _)| record.epoch == append.epoch)
        {
            return record.uid;
        }
        let key = (append.epoch, append.base);
        let index = (offset.0 - append.base.0) as usize;
        if let Some(uids) = self.uncommitted.get(&key) {
            return *uids.get(index)?;
        }
        let mut in_log = self.replicas[append.slot as usize].replica_log.recent();
        let batch = in_log.find(|batch| (batch.leader_epoch(), batch.base_offset()) == key)?;
        *uids_of(batch, self.committed_log.uids.as_ref()).get(index)?
    }

    /// Whether the replica's node is running, and has its log online.
    pub fn is_live(&self, slot: usize, nodes: &Nodes) -> bool {
        let replica = &self.replicas[slot];
        nodes.is_incarnation_up(replica.node, replica.replica_log.incarnation)
            && !replica.replica_log.offline
            && !replica.is_removed
    }

    /// Whether the replica is in the committed ISR.
    #[inline]
    pub fn is_in_sync(&self, slot: usize) -> bool {
        self.state.as_ref().is_some_and(|state| state.isr.contains(slot))
    }

    /// Whether the replica has a new log directory and has not been in sync since.
    pub fn has_new_log_dir(&self, slot: usize, nodes: &Nodes) -> bool {
        let replica = &self.replicas[slot];
        replica.has_new_log_dir || nodes.has_new_log_dir_since(replica.node, replica.replica_log.incarnation)
    }

    /// Whether the replica has every committed record.
    #[inline]
    pub fn holds_all(&self, slot: usize) -> bool {
        let committed = &self.committed_log.batches;
        self.replicas[slot].replica_log.shares(committed, committed.len())
    }

    /// Whether a replica had reset its log past `offset` by the time `by`, and so knows nothing about the record there.
    pub fn was_reset_past(&self, slot: usize, offset: Offset, by: At) -> bool {
        let mut resets = self.log_resets.iter();
        resets.any(|(at, replica, start)| *replica == slot && *at <= by && *start > offset)
    }

    /// Whether a permitted unclean election is in progress, so that records which the new leader lacks will be lost.
    #[inline]
    pub fn is_electing_unclean(&self) -> bool {
        self.unclean_pending && self.guarantee.may_elect_unclean || self.last_known_pending
    }

    /// The replica on `node`, if it has led in one epoch since before `since`.
    pub fn led_by(&self, node: NodeId, since: SimTime, nodes: &Nodes) -> Option<(&Replica, &Leading)> {
        let slot = self.slot_of(node)?;
        let leading = self.replicas[slot].leading.as_ref()?;
        (leading.since < since && self.is_live(slot, nodes)).then_some((&self.replicas[slot], leading))
    }

    /// How long the partition has had its current leader and ISR. `None` unless all are running, unpaused and enough to
    /// commit.
    pub fn led_for(&self, ctx: &Context<'_>) -> Option<Duration> {
        let leader = self
            .state
            .as_ref()?
            .leader
            .filter(|leader| self.is_live(*leader, ctx.nodes))?;
        let leading = self.replicas[leader].leading.as_ref()?;
        let is_awake = |member: usize| ctx.nodes.is_awake(self.replicas[member].node);
        let works = leading.isr.len() >= self.sufficient_isr() && leading.maximal_isr.iter().all(is_awake);
        works.then(|| ctx.at.time.since(leading.isr_since.max(self.guarantee.since)))
    }

    /// Whether nothing is expected of the replicas, however much time passes: only the current leader leads, it has
    /// committed everything and has no pending ISR proposal, and all replicas are in sync and have every record.
    pub fn is_idle(&self) -> bool {
        if self.deleted.is_some() {
            return true;
        }
        let Some((state, slot)) = self.state.as_ref().and_then(|state| Some((state, state.leader?))) else {
            return false;
        };
        let leader = &self.replicas[slot];
        let Some(leading) = &leader.leading else { return false };
        let end = leader.replica_log.end();
        let has_fetched_all = |member| member == slot || leading.fetched_by(member).is_some_and(|of| of.end == end);
        let is_in_sync = |member| state.isr.contains(member) && self.replicas[member].replica_log.end() == end;
        leader.high_watermark == end
            && leader.epoch == state.leader_epoch
            && self.replicas.iter().filter(|of| of.leading.is_some()).count() == 1
            && leading.proposal.is_none()
            && leading.isr.iter().all(has_fetched_all)
            && state.replicas.iter().all(is_in_sync)
    }

    /// The newest leader epoch that the controller committed.
    #[inline]
    pub fn newest_epoch(&self) -> LeaderEpoch {
        self.state
            .as_ref()
            .map_or(LeaderEpoch::NONE, |state| state.leader_epoch)
    }

    /// `min.insync.replicas`, but at most the replication factor.
    pub fn effective_min_isr(&self) -> u32 {
        self.guarantee.min_insync_replicas.min(self.replica_counts().0)
    }

    /// The ISR size at which the leader must accept writes. It exceeds the minimum only while `min.insync.replicas` is
    /// being changed.
    pub fn sufficient_isr(&self) -> u32 {
        self.guarantee.highest_min_isr.min(self.replica_counts().1)
    }

    /// Whether the ISR has been too small for `acks=all` writes at any time after `since`.
    pub fn had_small_isr_since(&self, since: SimTime) -> bool {
        let is_small = |state: &ControllerState| state.isr.len() < self.effective_min_isr();
        self.left_small_isr.is_some_and(|left| left.time >= since) || self.state.as_ref().is_some_and(is_small)
    }
}
