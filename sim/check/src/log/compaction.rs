//! What compaction must keep. The model compares logs as if the cleaner had kept everything: a cleaned batch stands in
//! for the original batches that it replaced.

use broker_core::protocol::{RecordBatch, RecordView};
use broker_core::sorted::SortedMap;
use broker_core::trace::SegmentCleaned;
use broker_core::types::{Offset, ProducerId, Timestamp};
use codecs::CODECS;
use sim_events::history::fingerprint;

use super::producers::is_expired;
use crate::model::transactions::Status;
use crate::model::{
    Append, Batch, CLOCK_SKEW_MS, Context, Harm, NO_END, Partition, PerReplica, ReplicaRef, Restart, Truncation,
    count_below, originals, span,
};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// C2, C3, C4: compaction cleans only closed segments below the last stable offset. It changes no record, and keeps
/// each key's latest record and all tombstones that have not expired.
#[derive(Default)]
pub(crate) struct CompactedRecords;

impl Rule for CompactedRecords {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn appended(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, append: &Append<'_>) {
        if let Some(removed) = &append.compacted {
            check_batch(ctx, replica, append.batch, Offset::ZERO, removed);
        }
    }

    fn segment_cleaned(
        &mut self,
        ctx: &mut Context<'_>,
        replica: ReplicaRef<'_>,
        event: &SegmentCleaned,
        removed: &[Offset],
    ) {
        let end = event.batches.last().map_or(Offset::ZERO, RecordBatch::next_offset);
        let (committed_log, high_watermark) = (&replica.partition.committed_log, replica.high_watermark);
        let did = || format!("compacted up to offset {end} with high watermark {high_watermark}");
        if end > high_watermark {
            replica.violation(ctx, Check::C2, "the cleaner went beyond the high watermark", did);
        } else if !committed_log.transactions.is_empty()
            && let stable = committed_log.stable_end(replica.replica_log.start)
            && end > stable
            && !replica.holds_lost_records()
            && !replica.partition.is_damaged(Harm::LostMarker.at(stable))
        {
            replica.violation(ctx, Check::C2, "the cleaner went beyond the last stable offset", did);
        } else if !replica.replica_log.begins_segment(end) {
            let category = "the cleaner compacted the active segment, or a part of a segment";
            replica.violation(ctx, Check::C2, category, did);
        }
        // Skip a replica that still holds lost records: it may drop a committed record in favour of a lost one.
        if !replica.holds_lost_records() {
            for batch in &event.batches {
                check_batch(ctx, replica, batch, replica.replica_log.start, removed);
            }
        }
    }
}

/// Compares a cleaned batch with the committed records from `start` on. `removed` are the offsets that no replica had
/// dropped before.
fn check_batch(ctx: &mut Context<'_>, replica: ReplicaRef<'_>, batch: &RecordBatch, start: Offset, removed: &[Offset]) {
    let (committed_log, plain) = (&replica.partition.committed_log, batch.decompressed(CODECS));
    let records = || plain.iter().flat_map(RecordBatch::views).map_while(Result::ok);
    let newest = records().map(|record| record.timestamp).max();
    let stale_timestamp = newest.filter(|newest| *newest != batch.max_timestamp()).map(|_| {
        let category = "compaction left a batch with the timestamp of a record that is gone";
        (batch.base_offset(), (Check::C2, category))
    });
    let mut left = records().skip_while(|record| record.offset < start).peekable();
    let wrong = |offset: Offset| {
        let committed = committed_log.at(offset).filter(|committed| committed.visible)?;
        let is_same = |of: &RecordView<'_>| {
            let (_, fingerprint) = committed_log
                .identity
                .of(None, fingerprint(of.key, of.value, &of.headers));
            fingerprint == committed.fingerprint
        };
        let wrong = match left.next_if(|record| record.offset == offset) {
            Some(record) if !is_same(&record) => (Check::C2, "compaction changed a record"),
            _ if committed.epoch != batch.leader_epoch() => {
                (Check::C2, "compaction changed the leader epoch of a record")
            }
            None if removed.binary_search(&offset).is_ok() => why_needed(ctx, replica.partition, offset)?,
            _ => return None,
        };
        Some((offset, wrong))
    };
    let mut offsets = (batch.base_offset().max(start).0..batch.next_offset().0).map(Offset);
    if let Some((offset, (check, category))) = stale_timestamp.or_else(|| offsets.find_map(wrong)) {
        violation!(ctx, replica, check => category, "compacted offset {offset} incorrectly");
    }
}

/// Why compaction may not remove the record at `offset`.
fn why_needed(ctx: &Context<'_>, partition: &Partition, offset: Offset) -> Option<(Check, &'static str)> {
    let (committed_log, guarantee) = (&partition.committed_log, &partition.guarantee);
    let (keys, index) = (committed_log.keys.as_ref()?, committed_log.count_below(offset));
    let (batch, lag) = (&committed_log.batches[index], guarantee.min_compaction_lag_ms);
    if lag > 0 && batch.timestamp.0.saturating_add_unsigned(lag) > ctx.latest_wall() {
        return Some((Check::C2, "compaction removed a record within min.compaction.lag.ms"));
    }
    // After a lost or missed marker, a replica may treat this record as aborted, or a later aborted record as
    // committed.
    let is_disputed = [Harm::LostMarker, Harm::MissedMarker]
        .into_iter()
        .any(|harm| partition.is_damaged(harm.over(offset..NO_END)));
    if committed_log.at(offset)?.status == Status::ABORTED || is_disputed {
        return None;
    }
    if !keys.is_tombstone_if_latest(offset)? {
        return Some((Check::C3, "compaction removed the latest record of a key"));
    }
    is_young(ctx, partition, index).then_some((Check::C4, "compaction removed a tombstone too early"))
}

/// Whether the committed batch with this index is too recent to have reached a delete horizon.
fn is_young(ctx: &Context<'_>, partition: &Partition, index: usize) -> bool {
    let (committed_log, now) = (&partition.committed_log, ctx.at.time);
    // Another replica's cleaner may have set the delete horizon.
    let replicas = partition.replicas.iter().map(|of| of.node);
    let committed = committed_log.commits.at(index).at.time;
    let age = ctx.nodes.wall(now).0 - ctx.nodes.wall(committed).0
        + CLOCK_SKEW_MS
        + ctx.nodes.clocks.error(replicas, committed, now).spread();
    // A record that was lost and committed again is older than its latest commit suggests, so it is never called young.
    age < partition.guarantee.delete_retention_ms.cast_signed()
        && !committed_log.was_committed(index, &committed_log.batches[index])
}

/// C4: a marker is kept as long as any record of its transaction, and for at least `delete.retention.ms`.
#[derive(Default)]
pub(crate) struct CleanedMarkers;

impl Rule for CleanedMarkers {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn segment_cleaned(
        &mut self,
        ctx: &mut Context<'_>,
        replica: ReplicaRef<'_>,
        event: &SegmentCleaned,
        _: &[Offset],
    ) {
        let (committed_log, start) = (&replica.partition.committed_log, replica.replica_log.start);
        if committed_log.transactions.is_empty() || replica.holds_lost_records() {
            return;
        }
        let gaps = event.batches.iter().filter(|batch| batch.count() <= 0);
        for gone in gaps.flat_map(|gap| originals(&committed_log.batches, gap).unwrap_or(&[])) {
            let Some(marker) = gone.producer_info.filter(|of| of.is_marker() && gone.base >= start) else {
                continue;
            };
            let span = committed_log.transactions.span_at(marker.producer, gone.base);
            if span.is_some_and(|span| {
                replica
                    .partition
                    .is_damaged(Harm::LostMarker.at(span.first).producer(span.producer))
            }) {
                continue;
            }
            let batches = span
                .into_iter()
                .flat_map(|span| &span.batches)
                .map(|index| &committed_log.batches[*index]);
            let mut offsets = batches.flat_map(|batch| batch.base.max(start).0..batch.next.0);
            if let Some(left) = offsets.find(|offset| {
                committed_log
                    .at(Offset(*offset))
                    .is_some_and(|record| !record.is_removed)
            }) {
                violation!(ctx, replica, Check::C4 => "compaction removed a marker before the records of its transaction",
                    "removed the marker at offset {}, but kept the record at offset {left}", gone.base);
            } else if is_young(ctx, replica.partition, committed_log.count_below(gone.base)) {
                violation!(ctx, replica, Check::C4 => "compaction removed a marker too early",
                    "removed the marker at offset {} within delete.retention.ms", gone.base);
            }
        }
    }
}

/// C4: the first pass that finds a tombstone sets its delete horizon, and later passes keep it (KIP-534).
#[derive(Default)]
pub(crate) struct DeleteHorizons(PerReplica<SortedMap<Offset, Timestamp>>);

impl Rule for DeleteHorizons {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn restarted(&mut self, _: &mut Context<'_>, replica: ReplicaRef<'_>, _: &Restart<'_>) {
        self.0.of(replica).clear();
    }

    fn replica_removed(&mut self, _: &mut Context<'_>, replica: ReplicaRef<'_>) {
        self.0.of(replica).clear();
    }

    fn truncated(&mut self, _: &mut Context<'_>, replica: ReplicaRef<'_>, truncation: &Truncation<'_>) {
        self.0.of(replica).retain(|base, _| *base < truncation.event.to);
    }

    fn segment_cleaned(
        &mut self,
        ctx: &mut Context<'_>,
        replica: ReplicaRef<'_>,
        event: &SegmentCleaned,
        _: &[Offset],
    ) {
        for batch in &event.batches {
            let Some(horizon) = batch.delete_horizon() else {
                continue;
            };
            let first = *self.0.of(replica).entry(batch.base_offset()).or_insert(horizon);
            if first != horizon {
                violation!(ctx, replica, Check::C4 => "compaction moved a tombstone's delete horizon",
                    "moved the delete horizon of {} by {} ms", span(batch), horizon.0 - first.0);
            }
        }
    }
}

/// C5: the last batch of each active producer stays, even if empty, since it holds the producer's sequence number.
#[derive(Default)]
pub(crate) struct LastProducerBatch;

impl Rule for LastProducerBatch {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn segment_cleaned(
        &mut self,
        ctx: &mut Context<'_>,
        replica: ReplicaRef<'_>,
        event: &SegmentCleaned,
        _: &[Offset],
    ) {
        let log = replica.replica_log.batches();
        let is_gap = |batch: &&RecordBatch| batch.count() <= 0 && batch.producer_id() == ProducerId::NONE;
        for gap in event.batches.iter().filter(is_gap) {
            let is_last = |gone: &&Batch| {
                let newer = &log[count_below(log, gone.next)..];
                gone.producer_info.filter(|gone| !gone.is_marker()).is_some_and(|gone| {
                    let mut newer = newer.iter().filter_map(|batch| batch.producer_info);
                    // A later marker of the same epoch carries no sequence number, so this batch is still the one that
                    // holds it.
                    newer.all(|next| next.producer() != gone.producer() || next.is_marker() && next.epoch == gone.epoch)
                        && !is_expired(ctx.nodes, ctx.at.time, replica.partition, log, gone.producer)
                })
            };
            if let Some(last) = originals(log, gap).unwrap_or(&[]).iter().find(is_last)
                && !replica.may_have_compacted(last.producer(), replica.partition.append_time(last))
            {
                violation!(ctx, replica, Check::C5 => "compaction removed the newest batch of a producer",
                    "removed the batch at offset {}, which is its producer's last", last.base);
            }
        }
    }
}
