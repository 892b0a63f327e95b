//! One replica of a partition: its log, its high watermark, and its role as leader or follower.
//!
//! Driven by [`Replicas`](super::Replicas), which owns all partitions and parks requests. Methods return what they
//! changed, so that the caller can complete the requests that were waiting for it.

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

/// The replica of a partition on this broker.
///
/// Invariant: `log start <= high_watermark <= log end`. A follower's high watermark may decrease when its log is
/// truncated.
pub struct Partition {
    partition: TopicPartition,
    log: Log,
    config: TopicConfig,
    quirks: Quirks,
    state: PartitionState,
    leader: Option<Leader>,
    high_watermark: Offset,
    /// The last stable offset that this leader last traced, if it was below the high watermark.
    traced_stable: Option<Offset>,
    /// On a follower: whether it had all committed records when its leader last sent records. Replication throttles
    /// skip caught-up followers.
    pub(super) is_caught_up: Option<bool>,
}

/// What an operation changed, which tells the caller which delayed requests to check.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct Moved {
    /// There is more for followers to fetch.
    pub log_end: bool,
    /// There is more for consumers to fetch, and produce requests may be complete.
    pub high_watermark: bool,
    /// [`Log::ackable_end`] has advanced, so `acks=1` produce requests may be complete.
    pub ackable: bool,
    /// The leader has recorded a new ISR proposal.
    pub isr_proposed: bool,
    /// A follower's log start offset has changed.
    pub start: bool,
}

/// The effect of a new partition state from the controller.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Transition {
    /// Nothing changed.
    None,
    /// This broker leads a new epoch.
    BecameLeader,
    /// This broker stays leader in the next epoch, which started because a replica was removed.
    EpochBumped,
    /// This broker follows, or waits for a leader, in a new epoch.
    BecameFollower,
    /// This broker stays leader, with a different ISR.
    IsrChanged,
}

impl Partition {
    /// A replica without a role until [`Partition::apply`]. The checkpointed high watermark is only a hint, and is
    /// clamped to the log's range.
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
            traced_stable: None,
            is_caught_up: None,
        }
    }

    /// All records below this offset are committed, as far as this replica knows.
    #[inline]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Every transaction that starts below this offset has ended, and its marker is below the high watermark.
    #[inline]
    pub fn last_stable_offset(&self) -> Offset {
        let stable = self.log.last_stable_offset(self.high_watermark);
        if self.quirks.lso_off_by_one && stable < self.high_watermark {
            return self.log.end_of_batch(stable).unwrap_or(stable).min(self.high_watermark);
        }
        stable
    }

    /// The offset up to which a consumer with this isolation level may read.
    #[inline]
    pub fn visible_end(&self, isolation: IsolationLevel) -> Offset {
        match isolation {
            IsolationLevel::ReadUncommitted => self.high_watermark,
            IsolationLevel::ReadCommitted => self.last_stable_offset(),
        }
    }

    pub fn config(&self) -> &TopicConfig {
        &self.config
    }

    #[inline]
    pub fn log(&self) -> &Log {
        &self.log
    }

    #[inline]
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.state.leader_epoch
    }

    /// The committed ISR, as far as this broker knows.
    #[inline]
    pub fn isr(&self) -> &[NodeId] {
        &self.state.isr
    }

    /// The leader's state; `None` on a follower.
    #[inline]
    pub(super) fn as_leader(&self) -> Option<&Leader> {
        self.leader.as_ref()
    }

    /// The first offset of the leader's epoch; `None` on a follower.
    pub fn epoch_start_offset(&self) -> Option<Offset> {
        self.leader.as_ref().map(Leader::epoch_start_offset)
    }

    /// The size in bytes of the largest batch that may be appended (`max.message.bytes`).
    #[inline]
    pub fn max_message_bytes(&self) -> u64 {
        u64::from(self.config.max_message_bytes)
    }

    /// The topic's compression codec; `None` if the producer's codec is kept.
    pub fn compression(&self) -> Option<Compression> {
        self.config.compression_type.codec()
    }

    pub fn configure(&mut self, ctx: &mut Context<'_>, config: TopicConfig, log: LogConfig) {
        self.config = config;
        self.log.configure(ctx, log);
    }

    /// Whether the leader sets the timestamps of records (`LogAppendTime`).
    pub fn stamps_records(&self) -> bool {
        self.config.message_timestamp_type == TimestampType::LogAppendTime
    }

    /// Whether the topic is compacted, in which case records must have keys.
    pub fn is_compacted(&self) -> bool {
        self.config.cleanup_policy.compacts()
    }

    /// Whether a record that arrives at `now` may have this timestamp (`message.timestamp.before.max.ms`,
    /// `message.timestamp.after.max.ms`). `set_by` is the batch's timestamp type; only a leader may set
    /// `LogAppendTime`.
    pub fn accepts_timestamp(&self, timestamp: Timestamp, set_by: TimestampType, now: Timestamp) -> bool {
        let TopicConfig {
            message_timestamp_type: configured_type,
            message_timestamp_before_max_ms: before,
            message_timestamp_after_max_ms: after,
            ..
        } = self.config;
        let (since, until) = (
            now.0.saturating_sub_unsigned(before),
            now.0.saturating_add_unsigned(after),
        );
        match configured_type == TimestampType::LogAppendTime || timestamp == Timestamp::NONE {
            true => set_by == TimestampType::CreateTime,
            false => (since..=until).contains(&timestamp.0),
        }
    }

    /// The quirks (deliberate defects) that are enabled.
    pub fn quirks(&self) -> Quirks {
        self.quirks
    }

    /// Whether this replica is the leader and its log is online.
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

    /// `min.insync.replicas`, capped at the number of replicas. Applies to `acks=all` and to the high watermark.
    #[inline]
    pub fn min_insync_replicas(&self) -> usize {
        (self.config.min_insync_replicas as usize).min(self.state.replicas.len())
    }

    /// Applies the controller's state, if its partition epoch is newer than the current one (KIP-497).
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
        self.traced_stable = None;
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

    /// Whether a follower's fetch counts as progress: its leader epoch is current, and its log matches this leader's.
    #[inline]
    pub fn accepts_follower(&self, fetch: &FetchPartition) -> bool {
        self.leads()
            && self.check_epoch(fetch.current_leader_epoch).is_ok()
            && self.divergence(fetch).is_none()
            && fetch.fetch_offset >= self.log.log_start_offset()
            && fetch.fetch_offset <= self.log.log_end_offset()
    }

    /// Records that a follower was at the log end until time `at`. `fetch` is its cached request, which has the offset.
    #[inline]
    pub fn follower_had_all(&mut self, at: Instant, replica: FetchingReplica, fetch: &FetchPartition) {
        if self.accepts_follower(fetch)
            && let Some(leader) = &mut self.leader
        {
            leader.follower_had_all(at, FollowerFetch::new(replica, fetch));
        }
    }

    /// Records a follower's progress from its fetch (Kafka's `Partition.updateFollowerFetchState`).
    pub fn follower_fetched(
        &mut self,
        ctx: &mut Context<'_>,
        view: View<'_>,
        fetch: FollowerFetch,
    ) -> Result<Moved, ErrorCode> {
        let log_end = self.log.log_end_offset();
        let leader = self.leader.as_mut().ok_or(ErrorCode::NotLeaderOrFollower)?;
        let has_changed = leader.note_fetch(ctx.now, fetch, log_end)?;
        if has_changed {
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
        let expanded = leader.expanded_isr(fetch.follower, self.high_watermark, view);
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
        let dropped = leader.shrunk_isr(ctx.now, view.lag_time_max, log_end);
        let isr_proposed = dropped.is_some();
        if let Some(isr) = dropped {
            leader.propose(isr);
            self.trace_isr_proposed(ctx);
        }
        // Even without a proposal the high watermark may advance: it stops waiting for a joining replica that now lags.
        Moved {
            isr_proposed,
            ..self.advance_high_watermark(ctx, view)
        }
    }

    /// Applies the ISR from an AlterPartition response: the accepted proposal, or a newer state.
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

    /// Reverts to the committed ISR after the controller has rejected a proposal permanently.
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

    /// Advances a leader's high watermark to the offset that every member of the maximal ISR has reached (KIP-497). It
    /// does not advance while the ISR is below `min.insync.replicas` (KIP-966).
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

    /// Appends the fetched batches, and adopts the leader's high watermark and log start offset. Returns false if the
    /// batches do not continue the log. If any batch is corrupt, none is appended (Kafka's
    /// `UnifiedLog.analyzeAndValidateRecords`).
    #[inline]
    pub fn append_fetched(&mut self, ctx: &mut Context<'_>, fetched: &FetchPartitionResponse) -> bool {
        if !fetched.records.iter().all(RecordBatch::is_intact) {
            return false;
        }
        for batch in &fetched.records {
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
        let reached = fetched.high_watermark.min(self.log.log_end_offset());
        if reached > self.high_watermark {
            self.set_high_watermark(ctx, reached, ReplicaRole::Follower);
        }
        self.log
            .raise_start(ctx, fetched.log_start_offset, self.high_watermark, StartCause::Leader);
        true
    }

    /// Truncates a follower's log at the divergence that the leader reported (KIP-595; Kafka's
    /// `AbstractFetcherThread.getOffsetTruncationState`). Returns the disk read that must happen first, if any.
    pub fn truncate_at_divergence(
        &mut self,
        ctx: &mut Context<'_>,
        diverging: EpochEndOffset,
        leader_start: Offset,
    ) -> Option<FileRead> {
        let local_end = match self.log.end_offset_for(diverging.leader_epoch) {
            // If this log lacks the epoch that the leader reported, `local` is the end of the largest lower epoch. The
            // next fetch then checks for divergence again.
            Some(local) => local.end_offset,
            None => self.log.log_start_offset(),
        };
        let start = self.log.log_start_offset();
        match local_end.max(start).min(diverging.end_offset) {
            // The leader cannot tell whether the logs diverge in records that it has deleted, so start over at its log
            // start offset.
            to if start < to && to <= leader_start => {
                self.restart_at(ctx, leader_start);
                None
            }
            to => self.truncate(ctx, to, TruncationCause::DivergingEpoch),
        }
    }

    /// Truncates to the leader's high watermark, when the leader's log is shorter than this one and no epoch shows
    /// where they diverge. Returns the disk read that must happen first, if any.
    pub fn truncate_to_leader(&mut self, ctx: &mut Context<'_>, fetched: &FetchPartitionResponse) -> Option<FileRead> {
        self.truncate(ctx, fetched.high_watermark, TruncationCause::OutOfRange)
    }

    /// Empties the log. Its next record will have the offset `start`.
    pub fn restart_at(&mut self, ctx: &mut Context<'_>, start: Offset) {
        self.log
            .truncate_fully_and_start_at(ctx, start, self.state.leader_epoch);
        self.set_high_watermark(ctx, start, ReplicaRole::Follower);
    }

    fn truncate(&mut self, ctx: &mut Context<'_>, to: Offset, cause: TruncationCause) -> Option<FileRead> {
        // Only records below the log start offset would remain, and those may diverge too. As in Kafka, the follower
        // empties its log instead, forgets their epochs and producer state, and does not copy the leader's earlier
        // records.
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

    /// Where the reader's log diverges from this one, if it does (KIP-595). That is the case if the reader's last epoch
    /// ends earlier in this log.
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
        let diverges = end.leader_epoch < last_fetched || end.end_offset < fetch.fetch_offset;
        // A follower's log may end exactly at this log's start, and have different records than the ones deleted here.
        let start = self.log.log_start_offset();
        let diverges_before = fetch.fetch_offset == start
            && fetch.log_start_offset < start
            && self.log.epoch_before_start().is_some_and(|epoch| epoch != last_fetched);
        (diverges || diverges_before).then_some(end)
    }

    /// Rejects a request whose leader epoch is not the current one (KIP-320).
    #[inline]
    pub fn check_epoch(&self, expected_epoch: Option<LeaderEpoch>) -> Result<(), ErrorCode> {
        match expected_epoch {
            _ if self.quirks.fetch_epoch_unfenced => Ok(()),
            Some(epoch) if epoch < self.state.leader_epoch => Err(ErrorCode::FencedLeaderEpoch),
            Some(epoch) if epoch > self.state.leader_epoch => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }

    /// Returns the pending ISR proposal if it has not been sent yet, and marks it as sent.
    pub fn send_proposal(&mut self, local_epoch: BrokerEpoch) -> Option<AlterPartition> {
        let leader = self.leader.as_mut().filter(|leader| leader.has_unsent_proposal())?;
        leader.set_proposal_sent(true);
        Some(AlterPartition {
            partition: self.partition,
            leader_epoch: self.state.leader_epoch,
            new_isr: leader.proposed_members(local_epoch),
            partition_epoch: self.state.partition_epoch,
        })
    }

    /// Marks the proposal as unsent, because its request may have been lost. Returns whether there is a proposal.
    pub fn send_proposal_again(&mut self) -> bool {
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.proposal().is_some()) else {
            return false;
        };
        leader.set_proposal_sent(false);
        true
    }

    /// Applies retention. Returns whether the log start offset has advanced.
    pub fn delete_old_segments(&mut self, ctx: &mut Context<'_>) -> bool {
        let has_moved = self.log.delete_old_segments(ctx, self.high_watermark, self.role());
        self.trace_last_stable_offset(ctx);
        has_moved
    }

    /// Deletes the segments that the last retention check deferred until a flush. Returns whether the log start offset
    /// has advanced.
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

    /// Deletes the records below `to`, or all committed records if it is `None`. Returns that offset; the log start
    /// offset is now at least as high.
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

    /// The lowest log start offset of the leader and its live followers (KIP-107). `None` on a follower, or if a live
    /// follower has not reported its offset yet.
    pub fn low_watermark(&self, view: View<'_>) -> Option<Offset> {
        let start = self.log.log_start_offset();
        Some(start.min(self.leader.as_ref()?.followers_start(view)?))
    }

    /// The log's dirty ratio, if the log is due for compaction.
    pub fn dirty_ratio(&self, now: Timestamp) -> Option<Ratio> {
        self.log.dirty_ratio(self.high_watermark, now)
    }

    /// Starts a cleaner pass over the log.
    pub fn begin_pass(&self, now: Timestamp) -> Pass {
        Pass::new(&self.log, self.high_watermark, now)
    }

    /// Runs the next step of a cleaner pass.
    pub fn clean(&mut self, ctx: &mut Context<'_>, pass: &mut Pass) -> Next {
        pass.next(ctx, &mut self.log)
    }

    /// The log, for maintenance that affects neither replication nor the high watermark.
    #[inline]
    pub fn log_mut(&mut self) -> &mut Log {
        &mut self.log
    }

    /// How long the files of deleted segments stay on disk.
    #[inline]
    pub fn file_delete_delay(&self) -> Duration {
        millis(self.config.file_delete_delay_ms)
    }

    /// Handles the result of a disk operation on the log.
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

    /// Traces a leader's last stable offset when it changes, except while it simply equals the high watermark.
    #[inline]
    fn trace_last_stable_offset(&mut self, ctx: &mut Context<'_>) {
        if self.leader.is_none() {
            return;
        }
        let last_stable_offset = self.last_stable_offset();
        let lagging = (last_stable_offset < self.high_watermark).then_some(last_stable_offset);
        if core::mem::replace(&mut self.traced_stable, lagging) != lagging {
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
