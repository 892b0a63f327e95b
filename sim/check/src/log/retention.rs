//! What retention may delete, and what it must.

use broker_core::config::millis;
use broker_core::trace::{Branch, Event, LogStartRaised, StartCause};
use broker_core::types::Offset;
use reports::units::show_seconds;
use sim_events::history::SimTime;
use sim_events::words;

use crate::Finish;
use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::model::{Batch, Model, PerReplica, ReplicaRef, Scene, bytes, count_below};
use crate::rule::{Calm, Rule, Tier, violation};
use crate::verdict::Check;

/// The cleaner may grow a record by this many bytes when it rebases its timestamp on the delete horizon (KIP-534).
const GROWTH: u64 = 9;

/// C1, log-start-regression: retention deletes only whole, committed segments that are too old or too many.
#[derive(Default)]
pub(crate) struct RetentionLimits;

impl Rule for RetentionLimits {
    const EVIDENCE: Tier = Tier::Brokers;

    fn start_raised(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, fact: &LogStartRaised, before: Offset) {
        let &LogStartRaised { from, to, cause, .. } = fact;
        let (partition, log, high_watermark) = (replica.partition, &replica.mirror, replica.high_watermark);
        let (ledger, promise) = (&partition.ledger, &partition.promise);
        let [first, next] = [before, to].map(|offset| count_below(log.batches(), offset));
        let deleted = log.batches().get(first..next).unwrap_or(&[]);
        let keeps_ms = promise.retention_ms.get().unwrap_or(u64::MAX);
        let keeps_bytes = promise.retention_bytes.get();
        let oldest = scene.latest_wall().saturating_sub_unsigned(keeps_ms);
        // What compaction has left of a batch may be older than the original.
        let is_whole = |batch| !log.is_cleaned || log.shares(&ledger.batches, next) && ledger.is_whole(batch);
        let is_young = deleted
            .iter()
            .any(|batch| batch.timestamp.0 > oldest && is_whole(batch));
        let grown = (partition.cleaned_by.0 - to.0).max(0).cast_unsigned() * GROWTH;
        let has_room = |keeps| bytes(log.kept()) + grown < keeps;
        let mut peers = partition.replicas.iter().filter(|peer| peer.node != replica.node);
        // A response can outlive its leader's log.
        let was_sent = |(epoch, start)| epoch >= replica.epoch && start >= to;
        let (check, shape) = match cause {
            _ if from != before || to <= before => (
                Check::LogStartRegression,
                "a log start offset did not move forward from its last value",
            ),
            _ if to > high_watermark => (Check::C1, "retention deleted what was not committed"),
            StartCause::Leader
                if peers.all(|peer| peer.mirror.start < to && !peer.start_as_leader.is_some_and(was_sent)) =>
            {
                (Check::C1, "a follower's log starts later than its leader's")
            }
            StartCause::Leader | StartCause::Request => return,
            _ if !log.begins_segment(to) => (Check::C1, "retention deleted a part of a segment"),
            StartCause::Age if is_young => (Check::C1, "retention deleted records too early"),
            StartCause::Size if keeps_bytes.is_none_or(has_room) => {
                (Check::C1, "retention deleted records within retention.bytes")
            }
            StartCause::Age | StartCause::Size => return,
        };
        let why = words::deletion(cause);
        violation!(scene, replica, check => shape,
            "moved its log start offset from {from} to {to} because of {why}, with high watermark {high_watermark}");
    }
}

/// L10: what need not be retained is deleted within two retention checks.
///
/// That includes the active segment, which Kafka rolls and deletes if a check finds all of it expired and committed.
/// Whether a segment that is still written to is committed depends on the moment, which only its broker knows.
#[derive(Default)]
pub(crate) struct RetentionProgress {
    /// When a retention check first deferred the deletion of each log's expired oldest segment, and where that ended.
    deferred: PerReplica<Option<(SimTime, Offset)>>,
}

impl Rule for RetentionProgress {
    const EVIDENCE: Tier = Tier::Brokers;

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        if !matches!(event, Event::Branch(Branch::DeletionPutOff)) {
            return;
        }
        let replicas = model.partitions.iter().flat_map(|of| of.live(scene.nodes));
        let now = scene.at.time;
        for replica in replicas.filter(|replica| replica.node == scene.node) {
            let (log, end) = (&replica.mirror, replica.mirror.oldest_end());
            let deferred = self.deferred.of(replica);
            deferred.take_if(|(at, end)| *end <= log.start || *at <= replica.lowered);
            if end <= replica.high_watermark && have_expired(scene, replica, log.oldest_segment(), now) {
                deferred.get_or_insert((now, end));
            }
        }
    }

    fn calm_tick(&mut self, scene: &mut Scene<'_>, model: &Model, calm: Calm) {
        let config = &model.config;
        let budget = millis(config.log_initial_task_delay_ms) + millis(config.log_retention_check_interval_ms) * 2;
        let (since, nodes) = (scene.ago(budget), scene.nodes);
        if since < calm.since {
            return;
        }
        let partitions = model
            .partitions
            .iter()
            .filter(|of| of.deleted.is_none() && of.promise.since <= since);
        for replica in partitions.flat_map(|partition| partition.live(nodes)) {
            let start = replica.mirror.start;
            let is_stuck = |(at, end): &(SimTime, Offset)| replica.lowered < *at && *at < since && start < *end;
            // `retention.ms` may have been raised while the deletion waited.
            let is_still_due = |(at, end): &(SimTime, Offset)| {
                let kept = replica.mirror.kept();
                have_expired(scene, replica, &kept[..count_below(kept, *end)], *at)
            };
            let stuck = self
                .deferred
                .of(replica)
                .filter(is_stuck)
                .filter(is_still_due)
                .map(|(_, end)| (TOO_OLD, end));
            if let Some((shape, end)) = stuck.or_else(|| overdue(scene, replica, since)) {
                let (offsets, budget) = (words::offsets(start, end.plus(-1)), show_seconds(budget));
                violation!(scene, replica, Check::L10 => shape,
                    "has not deleted {offsets} in {budget} without a fault");
            }
        }
    }
}

const TOO_OLD: &str = "a log keeps what is older than retention.ms";

/// Why the oldest segment has been due for deletion ever since `since`, and where it ends.
fn overdue(scene: &Scene<'_>, replica: ReplicaRef<'_>, since: SimTime) -> Option<(&'static str, Offset)> {
    let (partition, log) = (replica.partition, &replica.mirror);
    // What was committed since then may exceed the limits for a while.
    let (known, end) = (partition.ledger.end_at(since), log.oldest_end());
    // A truncation may just have removed the younger records of the active segment.
    if end > replica.high_watermark_at(since).min(known) || replica.active.is_none() && end == log.end() {
        return None;
    }
    let kept = &log.kept()[..count_below(log.kept(), known)];
    let (oldest_segment, others) = kept.split_at(count_below(kept, end));
    // The newest segment may only just have become the oldest, and is flushed first.
    if oldest_segment.is_empty() || log.start_raised > since && log.closed_end(known) <= log.start {
        return None;
    }
    // A segment waits for those before it, whose records may be younger.
    let deciding = match log.start_raised > since {
        true => &log.batches()[..count_below(log.batches(), end)],
        false => log.oldest_segment(),
    };
    if have_expired(scene, replica, deciding, since) {
        return Some((TOO_OLD, end));
    }
    let keeps = partition.promise.retention_bytes.get()?;
    (!partition.is_cleaned && bytes(others) >= keeps).then_some(("a log keeps more than retention.bytes", end))
}

/// Whether all of these batches were older than `retention.ms` at that time.
fn have_expired(scene: &Scene<'_>, replica: ReplicaRef<'_>, batches: &[Batch], at: SimTime) -> bool {
    replica.partition.promise.retention_ms.get().is_some_and(|keeps| {
        let oldest = scene.earliest_wall(replica.node, at).saturating_sub_unsigned(keeps);
        batches.iter().rev().all(|batch| batch.timestamp.0 < oldest)
    })
}

/// L10: what a client deleted is gone from every replica.
#[derive(Default)]
pub(crate) struct Deletions;

impl Rule for Deletions {
    const EVIDENCE: Tier = Tier::Brokers;

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        // A replica that has just started may not know its leader's log start offset yet.
        if let Event::RecordsDeleted(fact) = event
            && scene.is_overdue(Deadline::recovery(Who::Servers, Excuses::AnyFault, slack::PROGRESS))
            && let Some(partition) = model.find(fact.partition)
            && let mut in_sync = partition.live(scene.nodes).filter(|replica| replica.is_in_sync())
            && let Some(replica) = in_sync.find(|replica| replica.mirror.start < fact.low_watermark)
        {
            let (leader, start, to) = (scene.name(), replica.mirror.start, fact.low_watermark);
            violation!(scene, replica, Check::L10 => "records were reported as deleted but a replica still has them",
                "has log start offset {start}, but {leader} answered DeleteRecords with low watermark {to}");
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, end: &Finish<'_>) {
        for partition in model.partitions.iter().filter(|of| end.settled && of.deleted.is_some()) {
            let knows = |node| scene.nodes.is_awake(node) && !model.wire.applied.is_behind(scene, node);
            let mut replicas = (0..partition.replicas.len()).map(|slot| partition.replica(slot));
            if let Some(replica) = replicas.find(|of| end.logs.contains(&(of.node, partition.id)) && knows(of.node)) {
                violation!(scene, replica, Check::L10 => "the log of a deleted topic stays on a disk",
                    "still has its files, although the topic was deleted");
            }
        }
    }
}
