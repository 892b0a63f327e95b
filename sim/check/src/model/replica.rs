//! One replica of a partition, and the views through which rules read it.

use core::ops::{Deref, Range};
use core::time::Duration;

use broker_core::packed_vec::PackedVec;
use broker_core::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, ProducerId, Timestamp};
use sim_events::history::{At, SimTime};

use super::{Context, Harm, NodeName, Notes, Partition, ReplicaLog, ReplicaSet, count_below, get_or_grow};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct Replica {
    pub node: NodeId,
    pub replica_log: ReplicaLog,
    pub high_watermark: Offset,
    pub history: WatermarkHistory,
    /// When the log was last truncated or opened.
    pub end_lowered_at: SimTime,
    /// When the log was last truncated.
    pub cut: SimTime,
    /// The offset of an unsynced truncation before a power loss, until the replica reports its recovered epochs.
    pub(super) cut_before_power_loss: Option<Offset>,
    /// The epoch in which the replica leads or follows.
    pub epoch: LeaderEpoch,
    pub leading: Option<Leading>,
    /// The last epoch in which the replica led, and its last log start offset in that epoch.
    pub start_as_leader: Option<(LeaderEpoch, Offset)>,
    /// Whether the log directory was replaced, because of a new disk or damage, since the replica was last in sync.
    pub has_new_log_dir: bool,
    /// When a reassignment removed the replica from the partition, if it is currently unassigned.
    pub unassigned: Option<SimTime>,
    /// Whether the broker has deleted the replica and not recreated it.
    pub is_removed: bool,
    /// When the broker last deleted the replica.
    pub removed_at: Option<SimTime>,
    /// Each step in which the replica adopted a partition state as the leader, with that state's replica count.
    pub(super) replica_counts: Vec<(u64, u32)>,
    /// The offsets that the replica copied only after compaction had removed their producer's batches.
    pub(super) gaps: Vec<Range<Offset>>,
    /// The size of the active segment and the timestamp of its first batch. `None` after a truncation or restart.
    pub active: Option<(u64, Option<Timestamp>)>,
}

impl Replica {
    pub(super) fn new(node: NodeId) -> Replica {
        Replica {
            node,
            epoch: LeaderEpoch::NONE,
            active: Some((0, None)),
            ..Replica::default()
        }
    }

    /// The replica count that this replica knew as the leader at `at`. It caps the `min.insync.replicas` that the
    /// leader enforces.
    #[inline]
    pub fn known_replicas(&self, at: At) -> u32 {
        let adopted = self.replica_counts.iter().rfind(|(step, _)| *step <= at.step);
        adopted.map_or(u32::MAX, |(_, count)| *count)
    }

    /// The lowest replica count that this replica has known as the leader from `since` on.
    pub fn fewest_known_replicas(&self, since: At) -> u32 {
        let later = self
            .replica_counts
            .iter()
            .rev()
            .take_while(|(step, _)| *step > since.step);
        later
            .map(|(_, count)| *count)
            .fold(self.known_replicas(since), u32::min)
    }

    /// A lower bound for the high watermark at `time`. Zero before the last restart.
    pub fn high_watermark_at(&self, time: SimTime) -> Offset {
        self.history.at(time)
    }
}

/// A high watermark over time, sampled about once a second.
#[derive(Default)]
pub(crate) struct WatermarkHistory {
    past: Vec<(SimTime, Offset)>,
    /// The time of the newest sample in `past`, copied here to avoid a cache miss at each change.
    sampled: Option<SimTime>,
    last: (SimTime, Offset),
}

impl WatermarkHistory {
    pub(super) fn since(now: SimTime) -> WatermarkHistory {
        WatermarkHistory {
            last: (now, Offset::ZERO),
            ..WatermarkHistory::default()
        }
    }

    #[inline]
    pub(super) fn record(&mut self, now: SimTime, to: Offset) {
        let is_due = |sampled: SimTime| self.last.0.0 - sampled.0 >= 1_000_000_000;
        if self.sampled.is_none_or(is_due) {
            self.sampled = Some(self.last.0);
            self.past.push(self.last);
        }
        self.last = (now, to);
    }

    pub(super) fn truncate(&mut self, to: Offset) {
        for (_, offset) in self.past.iter_mut().chain([&mut self.last]) {
            *offset = to.min(*offset);
        }
    }

    pub fn at(&self, time: SimTime) -> Offset {
        let before = self.past.iter().chain([&self.last]).rfind(|(at, _)| *at <= time);
        before.map_or(Offset::ZERO, |(_, offset)| *offset)
    }
}

/// The state of a leader in one epoch.
#[derive(Default)]
pub(crate) struct Leading {
    pub since: SimTime,
    /// The offset at which the epoch starts.
    pub start: Offset,
    /// The committed ISR that the leader acts on, adopted at `isr_since`.
    pub isr: ReplicaSet,
    pub isr_since: SimTime,
    /// The union of `isr` and any proposed ISR.
    pub maximal_isr: ReplicaSet,
    /// The pending AlterPartition proposal.
    pub proposal: Option<Proposal>,
    /// The last fetch of each follower, by slot.
    pub(super) fetched: Vec<Option<Fetched>>,
    /// The base offset and time of each append by this leader.
    pub(super) appends: PackedVec<(Offset, SimTime)>,
}

impl Leading {
    pub(super) fn new(isr: ReplicaSet, start: Offset, now: SimTime) -> Leading {
        Leading {
            since: now,
            start,
            isr,
            isr_since: now,
            maximal_isr: isr,
            ..Leading::default()
        }
    }

    /// Carries state over when a leader stays for the next epoch. It keeps its followers' offsets, but restarts
    /// measuring their lag.
    pub(super) fn continue_from(&mut self, previous: Leading) {
        self.fetched = previous.fetched;
        for fetched in self.fetched.iter_mut().flatten() {
            fetched.caught_up = None;
            fetched.reached_end = None;
            fetched.leader_end = self.start;
        }
    }

    #[inline]
    pub fn fetched_by(&self, follower: usize) -> Option<Fetched> {
        self.fetched.get(follower).copied().flatten()
    }

    /// When the leader appended the first batch that starts at `from` or later.
    pub fn append_at(&self, from: Offset) -> Option<SimTime> {
        let first = self.appends.partition_point(|(base, _)| *base < from);
        self.appends.get(first).map(|(_, at)| at)
    }
}

/// A follower's last fetch.
#[derive(Clone, Copy)]
pub(crate) struct Fetched {
    /// The fetch offset.
    pub end: Offset,
    /// The follower's highest fetch offset at this leader. After a restart it may fetch from a lower one.
    pub max_end: Offset,
    /// When the follower last fetched at the leader's log end offset.
    pub caught_up: Option<SimTime>,
    /// The leader's log end offset at this fetch.
    pub leader_end: Offset,
    /// The latest `leader_end` that the follower had reached by the same fetch or the next. Kafka counts that as being
    /// caught up (`Replica.updateFetchStateOrThrow`). Reaching only the high watermark is enough to join the ISR, but
    /// does not count as being caught up.
    pub reached_end: Option<Offset>,
    pub broker_epoch: Option<BrokerEpoch>,
    /// The high watermark when the follower first fetched from `max_end`. Any response that takes the follower past
    /// `max_end` carries at least this high watermark.
    pub high_watermark: Offset,
}

/// An ISR that a leader proposed to the controller.
#[derive(Clone, Copy)]
pub(crate) struct Proposal {
    pub at: At,
    /// The epoch of the committed state that the proposal is based on.
    pub partition_epoch: PartitionEpoch,
    pub isr: ReplicaSet,
}

/// A log on one node: a replica's, or the metadata log.
#[derive(Clone, Copy)]
pub(crate) struct Log<'a> {
    pub node: NodeId,
    pub replica_log: &'a ReplicaLog,
    pub notes: &'a Notes,
}

impl Log<'_> {
    /// Reports a violation by the log's node. `did` continues a sentence that starts with the node's name.
    pub fn violation(self, ctx: &mut Context<'_>, check: Check, category: &str, did: impl FnOnce() -> String) {
        ctx.violation_by(self.node, check, category, self.notes, did);
    }
}

/// A replica together with its partition.
#[derive(Clone, Copy)]
pub(crate) struct ReplicaRef<'a> {
    pub partition: &'a Partition,
    pub slot: usize,
    replica: &'a Replica,
}

impl Deref for ReplicaRef<'_> {
    type Target = Replica;

    #[inline]
    fn deref(&self) -> &Replica {
        self.replica
    }
}

impl<'a> ReplicaRef<'a> {
    #[inline]
    pub(super) fn new(partition: &'a Partition, slot: usize) -> ReplicaRef<'a> {
        let replica = &partition.replicas[slot];
        ReplicaRef {
            partition,
            slot,
            replica,
        }
    }

    /// Another replica of the same partition.
    #[inline]
    pub fn peer(self, slot: usize) -> ReplicaRef<'a> {
        self.partition.replica(slot)
    }

    #[inline]
    pub fn log(self) -> Log<'a> {
        let (node, replica_log, notes) = (self.node, &self.replica.replica_log, &self.partition.notes);
        Log {
            node,
            replica_log,
            notes,
        }
    }

    pub fn name<'s>(self, ctx: &Context<'s>) -> NodeName<'s> {
        ctx.nodes.named(self.node)
    }

    /// See [`Log::violation`].
    pub fn violation(self, ctx: &mut Context<'_>, check: Check, category: &str, did: impl FnOnce() -> String) {
        self.log().violation(ctx, check, category, did);
    }

    pub fn role(self) -> &'static str {
        if self.leading.is_some() { "leader" } else { "follower" }
    }

    #[inline]
    pub fn is_live(self, ctx: &Context<'_>) -> bool {
        self.partition.is_live(self.slot, ctx.nodes)
    }

    #[inline]
    pub fn is_in_sync(self) -> bool {
        self.partition.is_in_sync(self.slot)
    }

    /// The leader of this replica's epoch, if that leader is still in the same epoch.
    #[inline]
    pub fn leader(self) -> Option<ReplicaRef<'a>> {
        let leader = self.peer(*self.partition.leaders.get(&self.epoch)?);
        (leader.epoch == self.epoch).then_some(leader)
    }

    /// The replica's leader state, if it leads `epoch`.
    #[inline]
    pub fn leading_in(self, epoch: LeaderEpoch) -> Option<&'a Leading> {
        self.replica.leading.as_ref().filter(|_| self.epoch == epoch)
    }

    /// How long a follower of this leader has lacked a record, judging by its fetches. `None` if it has every record.
    pub fn lag_of(self, ctx: &Context<'_>, follower: usize) -> Option<Duration> {
        let (leading, now) = (self.leading.as_ref()?, ctx.at.time);
        let since = match leading.fetched_by(follower) {
            Some(fetched) if fetched.end == self.replica_log.end() => return None,
            Some(fetched) if fetched.max_end >= leading.start => leading.append_at(fetched.max_end).unwrap_or(now),
            _ => leading.since,
        };
        Some(ctx.nodes.clocks.elapsed(self.node, since, now))
    }

    /// If this is a deposed leader of `epoch`: a replica that leads or may lead now, and lacks part of this log below
    /// `to`.
    #[inline]
    pub fn successor_without(self, epoch: LeaderEpoch, to: Offset) -> Option<ReplicaRef<'a>> {
        let state = self
            .partition
            .state
            .as_ref()
            .filter(|state| epoch < state.leader_epoch)?;
        self.leading_in(epoch).filter(|_| !self.is_given_up(epoch))?;
        let (log, count) = (self.replica_log.batches(), count_below(self.replica_log.batches(), to));
        let successors = state
            .isr
            .iter()
            .filter(|slot| state.leader.is_none_or(|leader| leader == *slot));
        successors
            .map(|slot| self.peer(slot))
            .find(|next| !next.replica_log.shares(log, count))
    }

    /// Whether records that the leader of `epoch` commits may be lost to a later leader.
    pub fn is_given_up(self, epoch: LeaderEpoch) -> bool {
        self.partition.is_electing_unclean() || epoch < self.partition.committed_log.floor
    }

    /// Whether the replica still holds records below its high watermark that the partition has lost, because it has not
    /// learned of the loss yet.
    pub fn holds_lost_records(self) -> bool {
        let (committed_log, log) = (&self.partition.committed_log, &self.replica_log);
        !committed_log.lost_versions.is_empty()
            && !log.shares(&committed_log.batches, count_below(log.batches(), self.high_watermark))
    }

    /// Whether compaction may have removed a batch from the time `appended`, in favour of something that this log
    /// lacks: a newer batch of the same `producer`, or if that is `None`, any newer record.
    pub fn may_have_compacted(self, producer: Option<ProducerId>, appended: SimTime) -> bool {
        let (partition, log) = (self.partition, &self.replica_log);
        let harm = producer.map_or(Harm::LostRecords, |_| Harm::LostBatches);
        log.is_cleaned
            && (log.end() < partition.cleaned_by || partition.is_damaged(harm.since(appended).producer(producer)))
    }
}

/// A rule's private state for each replica.
#[derive(Default)]
pub(crate) struct PerReplica<T>(Vec<Vec<T>>);

impl<T: Default> PerReplica<T> {
    #[inline]
    pub fn of(&mut self, replica: ReplicaRef<'_>) -> &mut T {
        get_or_grow(get_or_grow(&mut self.0, replica.partition.index), replica.slot)
    }
}
