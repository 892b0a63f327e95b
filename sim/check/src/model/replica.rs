//! One replica of a partition, and the views through which rules read it.

use core::ops::{Deref, Range};
use core::time::Duration;

use broker_core::packed_vec::PackedVec;
use broker_core::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, ProducerId, Timestamp};
use sim_events::history::{At, SimTime};

use super::{Harm, Mirror, Named, Notes, Partition, ReplicaSet, Scene, count_below, grown};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct Replica {
    pub node: NodeId,
    /// Its log.
    pub mirror: Mirror,
    pub high_watermark: Offset,
    pub history: WatermarkHistory,
    /// When its log was last truncated or opened.
    pub lowered: SimTime,
    /// When its log was last truncated.
    pub cut: SimTime,
    /// Where its log was truncated without a sync before a power loss, until it reports its recovered epochs.
    pub(super) cut_before_power_loss: Option<Offset>,
    /// The epoch in which it leads or follows.
    pub epoch: LeaderEpoch,
    pub leading: Option<Leading>,
    /// The last epoch in which it led, and its last log start offset in that epoch.
    pub start_as_leader: Option<(LeaderEpoch, Offset)>,
    /// Its log directory was replaced, for a new disk or for damage, since it was last in sync.
    pub has_new_folder: bool,
    /// Since when a reassignment has taken it from the partition's replicas.
    pub unassigned: Option<SimTime>,
    /// Its broker has deleted it, and has not created it again.
    pub is_removed: bool,
    /// When its broker last deleted it.
    pub removed_at: Option<SimTime>,
    /// Each step in which it adopted a state as the leader, and the number of replicas in that state.
    pub(super) replica_counts: Vec<(u64, u32)>,
    /// The offsets that it copied only after compaction had removed their producer's batches.
    pub(super) gaps: Vec<Range<Offset>>,
    /// The size of its active segment and the timestamp of its first batch; unknown after a truncation or restart.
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

    /// How many replicas it knew of as the leader at that moment. That caps the `min.insync.replicas` that it enforces.
    #[inline]
    pub fn known_replicas(&self, at: At) -> u32 {
        let adopted = self.replica_counts.iter().rfind(|(step, _)| *step <= at.step);
        adopted.map_or(u32::MAX, |(_, count)| *count)
    }

    /// The fewest replicas that it has known of as the leader from that moment on.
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

    /// A lower bound for its high watermark at that time; zero before its current run.
    pub fn high_watermark_at(&self, time: SimTime) -> Offset {
        self.history.at(time)
    }
}

/// A high watermark over time, sampled about once a second.
#[derive(Default)]
pub(crate) struct WatermarkHistory {
    past: Vec<(SimTime, Offset)>,
    /// The time of the newest sample in `past`. Reading it there would miss the cache at each change.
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
    /// The committed ISR that it acts on, and since when.
    pub isr: ReplicaSet,
    pub isr_since: SimTime,
    /// That and a proposed ISR together.
    pub maximal_isr: ReplicaSet,
    /// Its pending AlterPartition proposal.
    pub proposal: Option<Proposal>,
    /// The last fetch of each follower, by slot.
    pub(super) fetched: Vec<Option<Fetched>>,
    /// The base offset and the time of each of its appends.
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

    /// A leader that stays for the next epoch keeps its followers' offsets, but measures their lag anew.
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

    /// When it appended the first batch that starts at `from` or later.
    pub fn append_at(&self, from: Offset) -> Option<SimTime> {
        let first = self.appends.partition_point(|(base, _)| *base < from);
        self.appends.get(first).map(|(_, at)| at)
    }
}

/// A follower's last fetch.
#[derive(Clone, Copy)]
pub(crate) struct Fetched {
    /// Its fetch offset.
    pub end: Offset,
    /// Its highest fetch offset at this leader. It may have restarted with less.
    pub most: Offset,
    /// When it last fetched at the leader's log end offset.
    pub caught_up: Option<SimTime>,
    /// The leader's log end offset at this fetch.
    pub leader_end: Offset,
    /// The latest `leader_end` that it had reached by the same fetch or the next. That is what Kafka counts as catching up
    /// (`Replica.updateFetchStateOrThrow`); reaching the high watermark, which is enough to join the ISR, is not.
    pub reached_end: Option<Offset>,
    pub broker_epoch: Option<BrokerEpoch>,
    /// The high watermark when it first fetched from `most`. Any response that takes it further has at least this one.
    pub high_watermark: Offset,
}

/// An ISR that a leader asked the controller for.
#[derive(Clone, Copy)]
pub(crate) struct Proposal {
    pub at: At,
    /// The committed state that it is based on.
    pub partition_epoch: PartitionEpoch,
    pub isr: ReplicaSet,
}

/// A log on one node: a replica's, or the metadata log.
#[derive(Clone, Copy)]
pub(crate) struct Log<'a> {
    pub node: NodeId,
    pub mirror: &'a Mirror,
    pub notes: &'a Notes,
}

impl Log<'_> {
    /// Reports a violation by its node. `did` continues a sentence that starts with the node's name.
    pub fn violation(self, scene: &mut Scene<'_>, check: Check, shape: &str, did: impl FnOnce() -> String) {
        scene.violation_by(self.node, check, shape, self.notes, did);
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

    /// Another replica of its partition.
    #[inline]
    pub fn peer(self, slot: usize) -> ReplicaRef<'a> {
        self.partition.replica(slot)
    }

    #[inline]
    pub fn log(self) -> Log<'a> {
        let (node, mirror, notes) = (self.node, &self.replica.mirror, &self.partition.notes);
        Log { node, mirror, notes }
    }

    pub fn name<'s>(self, scene: &Scene<'s>) -> Named<'s> {
        scene.nodes.named(self.node)
    }

    /// See [`Log::violation`].
    pub fn violation(self, scene: &mut Scene<'_>, check: Check, shape: &str, did: impl FnOnce() -> String) {
        self.log().violation(scene, check, shape, did);
    }

    pub fn role(self) -> &'static str {
        if self.leading.is_some() { "leader" } else { "follower" }
    }

    #[inline]
    pub fn is_live(self, scene: &Scene<'_>) -> bool {
        self.partition.is_live(self.slot, scene.nodes)
    }

    #[inline]
    pub fn is_in_sync(self) -> bool {
        self.partition.is_in_sync(self.slot)
    }

    /// The leader of the epoch that it is in, if that replica is still in the same epoch.
    #[inline]
    pub fn leader(self) -> Option<ReplicaRef<'a>> {
        let leader = self.peer(*self.partition.leaders.get(&self.epoch)?);
        (leader.epoch == self.epoch).then_some(leader)
    }

    /// Its state as the leader of `epoch`.
    #[inline]
    pub fn leading_in(self, epoch: LeaderEpoch) -> Option<&'a Leading> {
        self.replica.leading.as_ref().filter(|_| self.epoch == epoch)
    }

    /// For how long a follower of this leader has lacked a record, going by its fetches; `None` if it has them all.
    pub fn lag_of(self, scene: &Scene<'_>, follower: usize) -> Option<Duration> {
        let (leading, now) = (self.leading.as_ref()?, scene.at.time);
        let since = match leading.fetched_by(follower) {
            Some(fetched) if fetched.end == self.mirror.end() => return None,
            Some(fetched) if fetched.most >= leading.start => leading.append_at(fetched.most).unwrap_or(now),
            _ => leading.since,
        };
        Some(scene.nodes.clocks.elapsed(self.node, since, now))
    }

    /// If it is a deposed leader of `epoch`: a replica that leads or may lead now, and lacks its log below `to`.
    #[inline]
    pub fn successor_without(self, epoch: LeaderEpoch, to: Offset) -> Option<ReplicaRef<'a>> {
        let state = self
            .partition
            .state
            .as_ref()
            .filter(|state| epoch < state.leader_epoch)?;
        self.leading_in(epoch).filter(|_| !self.is_given_up(epoch))?;
        let (log, count) = (self.mirror.batches(), count_below(self.mirror.batches(), to));
        let successors = state
            .isr
            .iter()
            .filter(|slot| state.leader.is_none_or(|leader| leader == *slot));
        successors
            .map(|slot| self.peer(slot))
            .find(|next| !next.mirror.shares(log, count))
    }

    /// Whether what the leader of `epoch` commits may be lost to a later leader.
    pub fn is_given_up(self, epoch: LeaderEpoch) -> bool {
        self.partition.is_giving_up() || epoch < self.partition.ledger.floor
    }

    /// Whether it has lost records below its high watermark, since it has not heard of the loss yet.
    pub fn has_lost_records(self) -> bool {
        let (ledger, log) = (&self.partition.ledger, &self.mirror);
        !ledger.versions.is_empty() && !log.shares(&ledger.batches, count_below(log.batches(), self.high_watermark))
    }

    /// Whether compaction may have removed what was appended at that time, in favour of something that this log lacks:
    /// a newer batch of the same producer, or without one, any newer record.
    pub fn may_have_compacted(self, producer: Option<ProducerId>, appended: SimTime) -> bool {
        let (partition, log) = (self.partition, &self.mirror);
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
        grown(grown(&mut self.0, replica.partition.index), replica.slot)
    }
}
