//! What retention may delete, and what it must.

use broker_core::config::millis;
use broker_core::trace::{Branch, Event, LogStartRaised, StartCause};
use broker_core::types::Offset;
use reports::units::show_seconds;
use sim_events::describe;
use sim_events::history::SimTime;

use crate::Finish;
use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::model::{Batch, Context, Model, PerReplica, ReplicaRef, bytes, count_below};
use crate::rule::{Calm, EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// The bytes by which the cleaner may grow a record when it rebases the record's timestamp on the delete horizon
/// (KIP-534).
const GROWTH: u64 = 9;

/// C1, log-start-regression: retention deletes only whole, committed segments that exceed the time or size limit.
#[derive(Default)]
pub(crate) struct RetentionLimits;

impl Rule for RetentionLimits {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn start_raised(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, event: &LogStartRaised, before: Offset) {
        let &LogStartRaised { from, to, cause, .. } = event;
        let (partition, log, high_watermark) = (replica.partition, &replica.replica_log, replica.high_watermark);
        let (committed_log, guarantee) = (&partition.committed_log, &partition.guarantee);
        let [first, next] = [before, to].map(|offset| count_below(log.batches(), offset));
        let deleted = log.batches().get(first..next).unwrap_or(&[]);
        let keeps_ms = guarantee.retention_ms.get().unwrap_or(u64::MAX);
        let keeps_bytes = guarantee.retention_bytes.get();
        let oldest = ctx.latest_wall().saturating_sub_unsigned(keeps_ms);
        // A partly compacted batch may have an older timestamp than the original.
        let is_intact =
            |batch| !log.is_cleaned || log.shares(&committed_log.batches, next) && committed_log.is_intact(batch);
        let is_young = deleted
            .iter()
            .any(|batch| batch.timestamp.0 > oldest && is_intact(batch));
        let grown = (partition.cleaned_by.0 - to.0).max(0).cast_unsigned() * GROWTH;
        let is_within_limit = |keeps| bytes(log.kept()) + grown < keeps;
        let mut peers = partition.replicas.iter().filter(|peer| peer.node != replica.node);
        // A fetch response can arrive after the leader's log is gone, so also accept a log start offset that a leader
        // had earlier.
        let was_sent = |(epoch, start)| epoch >= replica.epoch && start >= to;
        let (check, category) = match cause {
            _ if from != before || to <= before => (
                Check::LogStartRegression,
                "a log start offset did not move forward from its last value",
            ),
            _ if to > high_watermark => (Check::C1, "retention deleted what was not committed"),
            StartCause::Leader
                if peers.all(|peer| peer.replica_log.start < to && !peer.start_as_leader.is_some_and(was_sent)) =>
            {
                (Check::C1, "a follower's log starts later than its leader's")
            }
            StartCause::Leader | StartCause::Request => return,
            _ if !log.begins_segment(to) => (Check::C1, "retention deleted a part of a segment"),
            StartCause::Age if is_young => (Check::C1, "retention deleted records too early"),
            StartCause::Size if keeps_bytes.is_none_or(is_within_limit) => {
                (Check::C1, "retention deleted records within retention.bytes")
            }
            StartCause::Age | StartCause::Size => return,
        };
        let why = describe::deletion(cause);
        violation!(ctx, replica, check => category,
            "moved its log start offset from {from} to {to} because of {why}, with high watermark {high_watermark}");
    }
}

/// L10: segments that exceed retention are deleted within two retention checks.
///
/// This includes the active segment, which Kafka rolls and deletes if a check finds all of it expired and committed.
/// Whether a segment that is still being written is fully committed depends on the exact moment of the check, which
/// only its broker knows.
#[derive(Default)]
pub(crate) struct RetentionProgress {
    /// For each replica: when a retention check first deferred the deletion of its expired oldest segment, and that
    /// segment's end offset.
    deferred: PerReplica<Option<(SimTime, Offset)>>,
}

impl Rule for RetentionProgress {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        if !matches!(event, Event::Branch(Branch::DeletionPutOff)) {
            return;
        }
        let replicas = model.partitions.iter().flat_map(|of| of.live(ctx.nodes));
        let now = ctx.at.time;
        for replica in replicas.filter(|replica| replica.node == ctx.node) {
            let (log, end) = (&replica.replica_log, replica.replica_log.oldest_end());
            let deferred = self.deferred.of(replica);
            deferred.take_if(|(at, end)| *end <= log.start || *at <= replica.end_lowered_at);
            if end <= replica.high_watermark && have_expired(ctx, replica, log.oldest_segment(), now) {
                deferred.get_or_insert((now, end));
            }
        }
    }

    fn calm_tick(&mut self, ctx: &mut Context<'_>, model: &Model, calm: Calm) {
        let config = &model.config;
        let budget = millis(config.log_initial_task_delay_ms) + millis(config.log_retention_check_interval_ms) * 2;
        let (since, nodes) = (ctx.ago(budget), ctx.nodes);
        if since < calm.since {
            return;
        }
        let partitions = model
            .partitions
            .iter()
            .filter(|of| of.deleted.is_none() && of.guarantee.since <= since);
        for replica in partitions.flat_map(|partition| partition.live(nodes)) {
            let start = replica.replica_log.start;
            let is_stuck = |(at, end): &(SimTime, Offset)| replica.end_lowered_at < *at && *at < since && start < *end;
            // `retention.ms` may have been raised while the deletion waited.
            let is_still_due = |(at, end): &(SimTime, Offset)| {
                let kept = replica.replica_log.kept();
                have_expired(ctx, replica, &kept[..count_below(kept, *end)], *at)
            };
            let stuck = self
                .deferred
                .of(replica)
                .filter(is_stuck)
                .filter(is_still_due)
                .map(|(_, end)| (TOO_OLD, end));
            if let Some((category, end)) = stuck.or_else(|| overdue(ctx, replica, since)) {
                let (offsets, budget) = (describe::offsets(start, end.plus(-1)), show_seconds(budget));
                violation!(ctx, replica, Check::L10 => category,
                    "has not deleted {offsets} in {budget} without a fault");
            }
        }
    }
}

const TOO_OLD: &str = "a log keeps what is older than retention.ms";

/// If the oldest segment has been due for deletion ever since `since`, returns the reason and the segment's end offset.
fn overdue(ctx: &Context<'_>, replica: ReplicaRef<'_>, since: SimTime) -> Option<(&'static str, Offset)> {
    let (partition, log) = (replica.partition, &replica.replica_log);
    // Consider only what was committed by `since`: later records may exceed the limits until the next check.
    let (known, end) = (partition.committed_log.end_at(since), log.oldest_end());
    // A truncation may just have removed the younger records of the active segment.
    if end > replica.high_watermark_at(since).min(known) || replica.active.is_none() && end == log.end() {
        return None;
    }
    let kept = &log.kept()[..count_below(log.kept(), known)];
    let (oldest_segment, others) = kept.split_at(count_below(kept, end));
    // The newest segment may only just have become the oldest, and must be flushed before it is deleted.
    if oldest_segment.is_empty() || log.start_raised > since && log.closed_end(known) <= log.start {
        return None;
    }
    // A segment cannot be deleted before earlier ones, whose records may have newer timestamps.
    let deciding = match log.start_raised > since {
        true => &log.batches()[..count_below(log.batches(), end)],
        false => log.oldest_segment(),
    };
    if have_expired(ctx, replica, deciding, since) {
        return Some((TOO_OLD, end));
    }
    let keeps = partition.guarantee.retention_bytes.get()?;
    (!partition.is_cleaned && bytes(others) >= keeps).then_some(("a log keeps more than retention.bytes", end))
}

/// Whether all of these batches were older than `retention.ms` at that time.
fn have_expired(ctx: &Context<'_>, replica: ReplicaRef<'_>, batches: &[Batch], at: SimTime) -> bool {
    replica.partition.guarantee.retention_ms.get().is_some_and(|keeps| {
        let oldest = ctx.earliest_wall(replica.node, at).saturating_sub_unsigned(keeps);
        batches.iter().rev().all(|batch| batch.timestamp.0 < oldest)
    })
}

/// L10: records that a client deleted are gone from every replica.
#[derive(Default)]
pub(crate) struct Deletions;

impl Rule for Deletions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        // A replica that has just started may not know its leader's log start offset yet.
        if let Event::RecordsDeleted(payload) = event
            && ctx.is_overdue(Deadline::recovery(Scope::Servers, Excuses::AnyFault, slack::PROGRESS))
            && let Some(partition) = model.find(payload.partition)
            && let mut in_sync = partition.live(ctx.nodes).filter(|replica| replica.is_in_sync())
            && let Some(replica) = in_sync.find(|replica| replica.replica_log.start < payload.low_watermark)
        {
            let (leader, start, to) = (ctx.name(), replica.replica_log.start, payload.low_watermark);
            violation!(ctx, replica, Check::L10 => "records were reported as deleted but a replica still has them",
                "has log start offset {start}, but {leader} answered DeleteRecords with low watermark {to}");
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, end: &Finish<'_>) {
        for partition in model.partitions.iter().filter(|of| end.settled && of.deleted.is_some()) {
            let knows = |node| ctx.nodes.is_awake(node) && !model.wire.applied.is_behind(ctx, node);
            let mut replicas = (0..partition.replicas.len()).map(|slot| partition.replica(slot));
            if let Some(replica) = replicas.find(|of| end.logs.contains(&(of.node, partition.id)) && knows(of.node)) {
                violation!(ctx, replica, Check::L10 => "the log of a deleted topic stays on a disk",
                    "still has its files, although the topic was deleted");
            }
        }
    }
}
