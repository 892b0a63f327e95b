//! One partition on one broker: its log, its high watermark and its part, leader or follower.
//!
//! Driven by [`Replicas`](super::Replicas), which knows all partitions and parks requests. Every method says in its
//! result what moved, so that the caller can complete what waited for it.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use crate::config::{Quirks, Ratio, TopicConfig, millis};
use crate::disk::{DiskError, DiskReply, OpId};
use crate::log::{AppendOrigin, AppendOutcome, DiskProgress, FileRead, Log, LogConfig, Next, Pass};
use crate::machine::{Context, Instant};
use crate::protocol::{
    AlterPartition, ErrorCode, FetchPartition, FetchPartitionResponse, FetchingReplica, IsolationLevel, RecordBatch,
};
use crate::replica::leader::{FollowerFetch, Leader};
use crate::replica::state::{PartitionState, View};
use crate::trace::{self, Event, ReplicaRole, StartCause, TruncationCause};
use crate::types::{
    BrokerEpoch, Compression, EpochEndOffset, LeaderEpoch, LeaderIdAndEpoch, NodeId, Offset, PartitionEpoch, Timestamp,
    TimestampType, TopicPartition,
};

/// One partition on one broker.
///
/// Invariant: `log start <= high_watermark <= log end`. A follower's may fall, when its log is cut.
pub struct Partition {
    partition: TopicPartition,
    log: Log,
    config: TopicConfig,
    quirks: Quirks,
    state: PartitionState,
    leader: Option<Leader>,
    high_watermark: Offset,
    /// The last stable offset that this leader has stated, if that was below its high watermark.
    stated_stable: Option<Offset>,
    /// As a follower: whether it had all that was committed when its leader last sent records. A throttle goes by this.
    pub(super) is_caught_up: Option<bool>,
}

/// What an operation moved.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct Moved {
    /// There is more for followers to fetch.
    pub log_end: bool,
    /// There is more for consumers to fetch, and produce requests may be complete.
    pub high_watermark: bool,
    /// More is ackable: `acks=1` produce requests may be complete.
    pub ackable: bool,
    /// The leader wants another ISR and has recorded the proposal.
    pub isr_proposed: bool,
    /// A follower's log begins elsewhere than before.
    pub start: bool,
}

/// Which change a new controller state brought.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Transition {
    /// Nothing new.
    None,
    /// It leads a new epoch.
    BecameLeader,
    /// It goes on leading in the next epoch, because a replica was removed.
    EpochBumped,
    /// It follows, or waits for a leader, in a new epoch.
    BecameFollower,
    /// It goes on leading with another ISR.
    IsrChanged,
}

impl Partition {
    /// A replica that takes no part until [`Partition::apply`]. The checkpointed high watermark is a hint; it is
    /// clamped into the log.
    pub fn new(
        partition: TopicPartition,
        config: TopicConfig,
        quirks: Quirks,
        mut log: Log,
        checkpoint: Offset,
    ) -> Partition {
        let high_watermark = checkpoint.clamp(log.log_start_offset(), log.log_end_offset());
        log.on_high_watermark(high_watermark);
        Partition {
            partition,
            log,
            config,
            quirks,
            state: PartitionState {
                replicas: Vec::new(),
                isr: Vec::new(),
                leader: None,
                leader_epoch: LeaderEpoch::NONE,
                partition_epoch: PartitionEpoch(-1),
            },
            leader: None,
            high_watermark,
            stated_stable: None,
            is_caught_up: None,
        }
    }

    /// Everything below is committed, as far as this replica knows.
    #[inline]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Every transaction that starts below is decided, and its marker is committed.
    #[inline]
    pub fn last_stable_offset(&self) -> Offset {
        let stable = self.log.last_stable_offset(self.high_watermark);
        if self.quirks.lso_off_by_one && stable < self.high_watermark {
            return self.log.end_of_batch(stable).unwrap_or(stable).min(self.high_watermark);
        }
        stable
    }

    /// Where a consumer's view of the log ends.
    #[inline]
    pub fn visible_end(&self, isolation: IsolationLevel) -> Offset {
        match isolation {
            IsolationLevel::ReadUncommitted => self.high_watermark,
            IsolationLevel::ReadCommitted => self.last_stable_offset(),
        }
    }

    /// The configs of its topic.
    pub fn config(&self) -> &TopicConfig {
        &self.config
    }

    /// Its log.
    #[inline]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The leader epoch as this broker knows it.
    #[inline]
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.state.leader_epoch
    }

    /// The ISR as this broker knows it to be committed.
    #[inline]
    pub fn isr(&self) -> &[NodeId] {
        &self.state.isr
    }

    /// What it knows of its followers; `None` if it follows.
    #[inline]
    pub(super) fn as_leader(&self) -> Option<&Leader> {
        self.leader.as_ref()
    }

    /// Where the epoch of this leader begins; `None` if it follows.
    pub fn epoch_start_offset(&self) -> Option<Offset> {
        self.leader.as_ref().map(Leader::epoch_start_offset)
    }

    /// The size in bytes of the largest batch that may be appended (`max.message.bytes`).
    #[inline]
    pub fn max_message_bytes(&self) -> u64 {
        u64::from(self.config.max_message_bytes)
    }

    /// How its records are compressed, unless the producer chooses that.
    pub fn compression(&self) -> Option<Compression> {
        self.config.compression_type.codec()
    }

    /// Takes new configs.
    pub fn configure(&mut self, ctx: &mut Context<'_>, config: TopicConfig, log: LogConfig) {
        self.config = config;
        self.log.configure(ctx, log);
    }

    /// Whether the leader sets the timestamps of records (`LogAppendTime`).
    pub fn stamps_records(&self) -> bool {
        self.config.message_timestamp_type == TimestampType::LogAppendTime
    }

    /// Whether its log is compacted: its records need keys for that.
    pub fn is_compacted(&self) -> bool {
        self.config.cleanup_policy.compacts()
    }

    /// Whether a record that arrives at `now` may have this timestamp (`message.timestamp.before.max.ms`,
    /// `message.timestamp.after.max.ms`), in a batch that says who set it: only a leader sets the time of the append.
    pub fn takes_timestamp(&self, timestamp: Timestamp, set_by: TimestampType, now: Timestamp) -> bool {
        let TopicConfig {
            message_timestamp_type: wanted,
            message_timestamp_before_max_ms: before,
            message_timestamp_after_max_ms: after,
            ..
        } = self.config;
        let (since, until) = (
            now.0.saturating_sub_unsigned(before),
            now.0.saturating_add_unsigned(after),
        );
        match wanted == TimestampType::LogAppendTime || timestamp == Timestamp::NONE {
            true => set_by == TimestampType::CreateTime,
            false => (since..=until).contains(&timestamp.0),
        }
    }

    /// The defects that are planted in it.
    pub fn quirks(&self) -> Quirks {
        self.quirks
    }

    /// Whether this replica leads and its disk works.
    #[inline]
    pub fn leads(&self) -> bool {
        self.leader.is_some() && !self.log.is_offline()
    }

    /// The leader as this broker knows it.
    #[inline]
    pub fn current_leader(&self) -> LeaderIdAndEpoch {
        LeaderIdAndEpoch {
            leader: self.state.leader,
            leader_epoch: self.state.leader_epoch,
        }
    }

    /// The ISR that `acks=all` and the high watermark ask for; never more than there are replicas.
    #[inline]
    pub fn min_insync_replicas(&self) -> usize {
        (self.config.min_insync_replicas as usize).min(self.state.replicas.len())
    }

    /// Takes over the controller's state, if it is newer than the one held (KIP-497: by partition epoch).
    pub fn apply(&mut self, ctx: &mut Context<'_>, view: View<'_>, state: PartitionState) -> (Transition, Moved) {
        if state.partition_epoch <= self.state.partition_epoch {
            return (Transition::None, Moved::default());
        }
        let new_epoch = state.leader_epoch > self.state.leader_epoch;
        let is_next_epoch = state.leader_epoch.0 - 1 == self.state.leader_epoch.0;
        let leads = state.leader == Some(view.id);
        self.state = state;
        match (&mut self.leader, leads) {
            (Some(leader), true) if !new_epoch => {
                leader.add_followers(view.id, &self.state);
                leader.commit_isr(&self.state);
                self.trace_isr_changed(ctx);
                let moved = self.advance_high_watermark(ctx, view);
                (Transition::IsrChanged, moved)
            }
            (Some(_), true) if is_next_epoch => {
                let previous = self.leader.take();
                (
                    Transition::EpochBumped,
                    self.become_leader(ctx, view, previous.as_ref()),
                )
            }
            (_, true) => (Transition::BecameLeader, self.become_leader(ctx, view, None)),
            (_, false) => {
                if new_epoch || self.leader.is_some() {
                    self.become_follower(ctx);
                    return (Transition::BecameFollower, Moved::default());
                }
                (Transition::None, Moved::default())
            }
        }
    }

    fn become_leader(&mut self, ctx: &mut Context<'_>, view: View<'_>, previous: Option<&Leader>) -> Moved {
        let epoch_start_offset = self.log.log_end_offset();
        self.log.begin_epoch(self.state.leader_epoch);
        self.log.checkpoint_epochs(ctx);
        let mut leader = Leader::new(view.id, &self.state, epoch_start_offset, ctx.now, self.quirks);
        if let Some(previous) = previous {
            leader.continue_from(previous);
        }
        self.leader = Some(leader);
        ctx.out.trace(Event::BecameLeader(trace::BecameLeader {
            partition: self.partition,
            leader_epoch: self.state.leader_epoch,
            partition_epoch: self.state.partition_epoch,
            epoch_start_offset,
            high_watermark: self.high_watermark,
            isr: self.state.isr.clone(),
            log: Box::new(self.log.state()),
        }));
        self.stated_stable = None;
        self.trace_last_stable_offset(ctx);
        self.advance_high_watermark(ctx, view)
    }

    fn become_follower(&mut self, ctx: &mut Context<'_>) {
        self.leader = None;
        ctx.out.trace(Event::BecameFollower(trace::BecameFollower {
            partition: self.partition,
            leader: self.state.leader,
            leader_epoch: self.state.leader_epoch,
            log_end_offset: self.log.log_end_offset(),
            high_watermark: self.high_watermark,
            log: Box::new(self.log.state()),
        }));
        if self.quirks.truncate_to_high_watermark && self.state.leader.is_some() {
            self.truncate(ctx, self.high_watermark, TruncationCause::HighWatermark);
        }
    }

    /// Appends a producer's or a coordinator's batch.
    pub fn append(
        &mut self,
        ctx: &mut Context<'_>,
        view: View<'_>,
        batch: &RecordBatch,
        origin: AppendOrigin,
    ) -> Result<(AppendOutcome, Moved), ErrorCode> {
        if !self.leads() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let outcome = self.log.append_from(ctx, batch, self.state.leader_epoch, origin)?;
        let moved = match outcome {
            AppendOutcome::Appended { .. } => Moved {
                log_end: true,
                ackable: true,
                ..self.advance_high_watermark(ctx, view)
            },
            AppendOutcome::Duplicate { .. } => Moved::default(),
        };
        Ok((outcome, moved))
    }

    /// Whether a follower's fetch says how far it is: it agrees with this leader's log, and about the epoch.
    #[inline]
    pub fn accepts_follower(&self, fetch: &FetchPartition) -> bool {
        self.leads()
            && self.check_epoch(fetch.current_leader_epoch).is_ok()
            && self.divergence(fetch).is_none()
            && fetch.fetch_offset >= self.log.log_start_offset()
            && fetch.fetch_offset <= self.log.log_end_offset()
    }

    /// Until `at` each fetch of a follower found it at the log's end, as this one says where that was.
    #[inline]
    pub fn follower_had_all(&mut self, at: Instant, replica: FetchingReplica, fetch: &FetchPartition) {
        if self.accepts_follower(fetch)
            && let Some(leader) = &mut self.leader
        {
            leader.follower_had_all(at, FollowerFetch::new(replica, fetch));
        }
    }

    /// Notes how far a follower is, from its fetch (Kafka `Partition.updateFollowerFetchState`).
    pub fn follower_fetched(
        &mut self,
        ctx: &mut Context<'_>,
        view: View<'_>,
        fetch: FollowerFetch,
    ) -> Result<Moved, ErrorCode> {
        let log_end = self.log.log_end_offset();
        let leader = self.leader.as_mut().ok_or(ErrorCode::NotLeaderOrFollower)?;
        let news = leader.note_fetch(ctx.now, fetch, log_end)?;
        if news {
            ctx.out.trace(Event::FollowerFetched(trace::FollowerFetched {
                partition: self.partition,
                follower: fetch.follower,
                broker_epoch: fetch.broker_epoch,
                leader_epoch: self.state.leader_epoch,
                fetched_in: fetch.leader_epoch,
                fetch_offset: fetch.fetch_offset,
            }));
        }
        let start = leader.note_start(fetch);
        let expanded = leader.wants_to_add(fetch.follower, self.high_watermark, view);
        if let Some(isr) = expanded {
            leader.propose(isr);
            self.trace_isr_proposed(ctx);
        }
        Ok(Moved {
            isr_proposed: self.is_proposal_new(),
            start,
            ..self.advance_high_watermark(ctx, view)
        })
    }

    /// Proposes to drop followers that have lagged for too long (KIP-16).
    pub fn shrink_isr(&mut self, ctx: &mut Context<'_>, view: View<'_>) -> Moved {
        let log_end = self.log.log_end_offset();
        let Some(leader) = self.leader.as_mut() else {
            return Moved::default();
        };
        let dropped = leader.wants_to_drop(ctx.now, view.lag_time_max, log_end);
        let isr_proposed = dropped.is_some();
        if let Some(isr) = dropped {
            leader.propose(isr);
            self.trace_isr_proposed(ctx);
        }
        // Time alone may have ended the wait for a replica that was about to join.
        Moved {
            isr_proposed,
            ..self.advance_high_watermark(ctx, view)
        }
    }

    /// The controller accepted a proposal, or answered with a newer state.
    pub fn isr_committed(
        &mut self,
        ctx: &mut Context<'_>,
        view: View<'_>,
        isr: &[NodeId],
        partition_epoch: PartitionEpoch,
    ) -> Moved {
        let Some(leader) = self.leader.as_mut() else {
            return Moved::default();
        };
        if partition_epoch <= self.state.partition_epoch {
            return Moved::default();
        }
        self.state.isr = isr.to_vec();
        self.state.partition_epoch = partition_epoch;
        leader.commit_isr(&self.state);
        self.trace_isr_changed(ctx);
        self.advance_high_watermark(ctx, view)
    }

    /// The controller refused a proposal for good: back to the committed ISR.
    pub fn isr_rejected(&mut self, ctx: &mut Context<'_>, view: View<'_>, error: ErrorCode) -> Moved {
        let Some(leader) = self.leader.as_mut() else {
            return Moved::default();
        };
        leader.withdraw_proposal();
        ctx.out.trace(Event::IsrProposalRejected(trace::IsrProposalRejected {
            partition: self.partition,
            error,
        }));
        self.advance_high_watermark(ctx, view)
    }

    /// Advances a leader's high watermark to what every member of the maximal ISR has (KIP-497), and not at all while
    /// the ISR is below `min.insync.replicas` (KIP-966).
    pub fn advance_high_watermark(&mut self, ctx: &mut Context<'_>, view: View<'_>) -> Moved {
        let Some(leader) = &self.leader else {
            return Moved::default();
        };
        if self.state.isr.len() < self.min_insync_replicas() {
            return Moved::default();
        }
        let log_end = self.log.log_end_offset();
        let mut reached = leader.replicated_to_all(ctx.now, view, self.log.ackable_end(), log_end);
        if reached <= self.high_watermark {
            return Moved::default();
        }
        if self.quirks.later_commit_exposes_dirty {
            reached = log_end;
        }
        self.set_high_watermark(ctx, reached, ReplicaRole::Leader);
        Moved {
            high_watermark: true,
            ..Moved::default()
        }
    }

    /// Appends what the leader sent and takes over its high watermark and its log's start. Returns false if the batches do
    /// not continue the log. If one of them is corrupt, none is appended (Kafka `UnifiedLog.analyzeAndValidateRecords`).
    #[inline]
    pub fn append_fetched(&mut self, ctx: &mut Context<'_>, answer: &FetchPartitionResponse) -> bool {
        if !answer.records.iter().all(RecordBatch::is_intact) {
            return false;
        }
        for batch in &answer.records {
            if batch.next_offset() <= self.log.log_end_offset() {
                continue;
            }
            // The leader's log may start in the middle of a batch, which can only be copied whole (KAFKA-6975).
            let end = self.log.log_end_offset();
            if batch.base_offset() < end && self.log.log_start_offset() == end {
                self.restart_at(ctx, batch.base_offset());
            }
            let begins_epoch = self.log.latest_epoch() != Some(batch.leader_epoch());
            if self.log.append_as_follower(ctx, batch).is_err() {
                return false;
            }
            if begins_epoch {
                self.log.checkpoint_epochs(ctx);
            }
        }
        let reached = answer.high_watermark.min(self.log.log_end_offset());
        if reached > self.high_watermark {
            self.set_high_watermark(ctx, reached, ReplicaRole::Follower);
        }
        self.log
            .raise_start(ctx, answer.log_start_offset, self.high_watermark, StartCause::Leader);
        true
    }

    /// Cuts a follower's log where the leader's answer says that the two part (KIP-595; Kafka
    /// `AbstractFetcherThread.getOffsetTruncationState`). `Some` says what to read first.
    pub fn truncate_at_divergence(
        &mut self,
        ctx: &mut Context<'_>,
        diverging: EpochEndOffset,
        leader_start: Offset,
    ) -> Option<FileRead> {
        let own_end = match self.log.end_offset_for(diverging.leader_epoch) {
            // The leader's epoch is unknown here: cut to where the largest lower epoch ends, and ask again.
            Some(own) => own.end_offset,
            None => self.log.log_start_offset(),
        };
        let start = self.log.log_start_offset();
        match own_end.max(start).min(diverging.end_offset) {
            // The leader cannot say whether they part in what it has deleted.
            to if start < to && to <= leader_start => {
                self.restart_at(ctx, leader_start);
                None
            }
            to => self.truncate(ctx, to, TruncationCause::DivergingEpoch),
        }
    }

    /// The leader's log ends before this one, and no epochs say where they part: cut to what the leader has committed.
    /// `Some` says what to read first.
    pub fn truncate_to_leader(&mut self, ctx: &mut Context<'_>, answer: &FetchPartitionResponse) -> Option<FileRead> {
        self.truncate(ctx, answer.high_watermark, TruncationCause::OutOfRange)
    }

    /// Empties the log. Its next record will have the offset `start`.
    pub fn restart_at(&mut self, ctx: &mut Context<'_>, start: Offset) {
        self.log
            .truncate_fully_and_start_at(ctx, start, self.state.leader_epoch);
        self.set_high_watermark(ctx, start, ReplicaRole::Follower);
    }

    fn truncate(&mut self, ctx: &mut Context<'_>, to: Offset, cause: TruncationCause) -> Option<FileRead> {
        // Only deleted records would remain, and they may diverge too. As in Kafka, the follower goes on there without
        // their epochs and producers, and does not copy what its leader has before it.
        let start = self.log.log_start_offset();
        if start > Offset::ZERO && self.log.end_after_truncation(to) <= start {
            self.restart_at(ctx, to.min(start));
            return None;
        }
        let first = self.log.truncate_to(ctx, to, self.state.leader_epoch, cause);
        let end = self.log.log_end_offset();
        if end < self.high_watermark {
            self.set_high_watermark(ctx, end, ReplicaRole::Follower);
        }
        first
    }

    /// Where the reader's log parts from this one, if it does (KIP-595): the reader's last epoch ends earlier here.
    pub fn divergence(&self, fetch: &FetchPartition) -> Option<EpochEndOffset> {
        let last_fetched = fetch.last_fetched_epoch?;
        let Some(end) = self.log.end_offset_for(last_fetched) else {
            return Some(EpochEndOffset {
                leader_epoch: LeaderEpoch::NONE,
                end_offset: self.log.log_start_offset(),
            });
        };
        if self.quirks.epoch_end_next_larger {
            let end = EpochEndOffset {
                leader_epoch: last_fetched,
                ..end
            };
            return (end.end_offset < fetch.fetch_offset).then_some(end);
        }
        let parts = end.leader_epoch < last_fetched || end.end_offset < fetch.fetch_offset;
        // A follower may end just where this log starts, with other records than were deleted here.
        let start = self.log.log_start_offset();
        let parts_before = fetch.fetch_offset == start
            && fetch.log_start_offset < start
            && self.log.epoch_before_start().is_some_and(|epoch| epoch != last_fetched);
        (parts || parts_before).then_some(end)
    }

    /// Refuses a request of another epoch (KIP-320).
    #[inline]
    pub fn check_epoch(&self, believed: Option<LeaderEpoch>) -> Result<(), ErrorCode> {
        match believed {
            _ if self.quirks.fetch_epoch_unfenced => Ok(()),
            Some(epoch) if epoch < self.state.leader_epoch => Err(ErrorCode::FencedLeaderEpoch),
            Some(epoch) if epoch > self.state.leader_epoch => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }

    /// The ISR that an AlterPartition request is to carry, if there is one that none has carried yet.
    pub fn send_proposal(&mut self, own_epoch: BrokerEpoch) -> Option<AlterPartition> {
        let leader = self.leader.as_mut().filter(|leader| leader.has_unsent_proposal())?;
        leader.set_proposal_sent(true);
        Some(AlterPartition {
            partition: self.partition,
            leader_epoch: self.state.leader_epoch,
            new_isr: leader.proposed_members(own_epoch),
            partition_epoch: self.state.partition_epoch,
        })
    }

    /// The request that carried the proposal may be lost. Returns whether there is one to carry again.
    pub fn send_proposal_again(&mut self) -> bool {
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.proposal().is_some()) else {
            return false;
        };
        leader.set_proposal_sent(false);
        true
    }

    /// Lets the oldest records go that need not be kept. Returns whether the log's start has moved.
    pub fn delete_old_segments(&mut self, ctx: &mut Context<'_>) -> bool {
        let has_moved = self.log.delete_old_segments(ctx, self.high_watermark, self.role());
        self.trace_last_stable_offset(ctx);
        has_moved
    }

    /// Deletes what the last retention check had to flush first. Returns whether the log's start has moved.
    pub fn delete_deferred(&mut self, ctx: &mut Context<'_>) -> bool {
        let has_moved = self.log.delete_deferred(ctx, self.high_watermark, self.role());
        self.trace_last_stable_offset(ctx);
        has_moved
    }

    fn role(&self) -> ReplicaRole {
        match self.leader {
            Some(_) => ReplicaRole::Leader,
            None => ReplicaRole::Follower,
        }
    }

    /// Deletes the records below `to`, or all that are committed. Returns that offset: the log begins there or later.
    pub fn delete_records(&mut self, ctx: &mut Context<'_>, to: Option<Offset>) -> Result<Offset, ErrorCode> {
        let to = to.unwrap_or(self.high_watermark);
        if !self.config.cleanup_policy.deletes() {
            return Err(ErrorCode::PolicyViolation);
        }
        if !(Offset::ZERO..=self.high_watermark).contains(&to) {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        self.log.raise_start(ctx, to, self.high_watermark, StartCause::Request);
        self.trace_last_stable_offset(ctx);
        Ok(to)
    }

    /// Where the log begins on the leader and all replicas that are alive (KIP-107); `None` if it follows, or one of them has
    /// not said so yet.
    pub fn low_watermark(&self, view: View<'_>) -> Option<Offset> {
        let start = self.log.log_start_offset();
        Some(start.min(self.leader.as_ref()?.followers_start(view)?))
    }

    /// How dirty its log is, if that is to be cleaned.
    pub fn dirt(&self, now: Timestamp) -> Option<Ratio> {
        self.log.dirt(self.high_watermark, now)
    }

    /// A pass of the cleaner over its log.
    pub fn begin_pass(&self, now: Timestamp) -> Pass {
        Pass::new(&self.log, self.high_watermark, now)
    }

    /// Takes the next step of a cleaner's pass over its log.
    pub fn clean(&mut self, ctx: &mut Context<'_>, pass: &mut Pass) -> Next {
        pass.next(ctx, &mut self.log)
    }

    /// Its log, for maintenance that concerns neither replication nor the high watermark.
    #[inline]
    pub fn log_mut(&mut self) -> &mut Log {
        &mut self.log
    }

    /// How long the files of its deleted segments stay on the disk.
    #[inline]
    pub fn file_delete_delay(&self) -> Duration {
        millis(self.config.file_delete_delay_ms)
    }

    /// Takes a disk answer about its log.
    pub fn on_disk(
        &mut self,
        ctx: &mut Context<'_>,
        view: View<'_>,
        op: OpId,
        result: &Result<DiskReply, DiskError>,
    ) -> Moved {
        match self.log.on_disk(ctx, op, result) {
            DiskProgress::Flushed => Moved {
                ackable: true,
                ..self.advance_high_watermark(ctx, view)
            },
            DiskProgress::Nothing | DiskProgress::Failed(_) => Moved::default(),
        }
    }

    fn is_proposal_new(&self) -> bool {
        self.leader.as_ref().is_some_and(Leader::has_unsent_proposal)
    }

    #[inline]
    fn set_high_watermark(&mut self, ctx: &mut Context<'_>, to: Offset, role: ReplicaRole) {
        let from = core::mem::replace(&mut self.high_watermark, to);
        self.log.on_high_watermark(to);
        ctx.out.trace(Event::HighWatermarkChanged(trace::HighWatermarkChanged {
            partition: self.partition,
            role,
            leader_epoch: self.state.leader_epoch,
            from,
            to,
        }));
        self.trace_last_stable_offset(ctx);
    }

    /// States a leader's last stable offset if it has changed, unless it just follows the high watermark.
    #[inline]
    fn trace_last_stable_offset(&mut self, ctx: &mut Context<'_>) {
        if self.leader.is_none() {
            return;
        }
        let last_stable_offset = self.last_stable_offset();
        let lagging = (last_stable_offset < self.high_watermark).then_some(last_stable_offset);
        if core::mem::replace(&mut self.stated_stable, lagging) != lagging {
            ctx.out
                .trace(Event::LastStableOffsetChanged(trace::LastStableOffsetChanged {
                    partition: self.partition,
                    last_stable_offset,
                    high_watermark: self.high_watermark,
                }));
        }
    }

    fn trace_isr_changed(&self, ctx: &mut Context<'_>) {
        ctx.out.trace(Event::IsrChanged(trace::IsrChanged {
            partition: self.partition,
            leader_epoch: self.state.leader_epoch,
            partition_epoch: self.state.partition_epoch,
            isr: self.state.isr.clone(),
        }));
    }

    fn trace_isr_proposed(&self, ctx: &mut Context<'_>) {
        let leader = self.leader.as_ref().expect("only a leader proposes");
        ctx.out.trace(Event::IsrProposed(trace::IsrProposed {
            partition: self.partition,
            leader_epoch: self.state.leader_epoch,
            partition_epoch: self.state.partition_epoch,
            isr: leader.proposal().expect("a proposal was just made").to_vec(),
            maximal_isr: leader.maximal_isr().collect(),
        }));
    }
}

#[cfg(test)]
mod tests;
