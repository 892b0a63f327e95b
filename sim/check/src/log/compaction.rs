//! What compaction must keep. The model compares logs as if the cleaner had kept everything: a cleaned batch stands for
//! the batches that it was made of.

use broker_core::protocol::{RecordBatch, RecordView};
use broker_core::sorted::SortedMap;
use broker_core::trace::SegmentCleaned;
use broker_core::types::{Offset, ProducerId, Timestamp};
use codecs::CODECS;
use sim_events::history::fingerprint;

use super::producers::is_expired;
use crate::model::transactions::Status;
use crate::model::{
    Append, Batch, CLOCKS, Harm, NO_END, Partition, PerReplica, ReplicaRef, Restart, Scene, Truncation, count_below,
    originals, span,
};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// C2, C3, C4: compaction cleans only closed segments below the last stable offset. It changes no record, and keeps the
/// latest one of each key and tombstones that are not due.
#[derive(Default)]
pub(crate) struct CompactedRecords;

impl Rule for CompactedRecords {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn appended(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, append: &Append<'_>) {
        if let Some(removed) = &append.compacted {
            check_batch(scene, replica, append.batch, Offset::ZERO, removed);
        }
    }

    fn segment_cleaned(
        &mut self,
        scene: &mut Scene<'_>,
        replica: ReplicaRef<'_>,
        fact: &SegmentCleaned,
        removed: &[Offset],
    ) {
        let end = fact.batches.last().map_or(Offset::ZERO, RecordBatch::next_offset);
        let (ledger, high_watermark) = (&replica.partition.ledger, replica.high_watermark);
        let did = || format!("compacted up to offset {end} with high watermark {high_watermark}");
        if end > high_watermark {
            replica.violation(scene, Check::C2, "the cleaner went beyond the high watermark", did);
        } else if !ledger.transactions.is_empty()
            && let stable = ledger.stable_end(replica.mirror.start)
            && end > stable
            && !replica.has_lost_records()
            && !replica.partition.is_damaged(Harm::LostMarker.at(stable))
        {
            replica.violation(scene, Check::C2, "the cleaner went beyond the last stable offset", did);
        } else if !replica.mirror.begins_segment(end) {
            let shape = "the cleaner compacted the active segment, or a part of a segment";
            replica.violation(scene, Check::C2, shape, did);
        }
        // A replica that has not heard of a loss compacts by records that no longer count.
        if !replica.has_lost_records() {
            for batch in &fact.batches {
                check_batch(scene, replica, batch, replica.mirror.start, removed);
            }
        }
    }
}

/// Compares a cleaned batch with the committed records from `start` on. No replica had dropped those in `removed` before.
fn check_batch(scene: &mut Scene<'_>, replica: ReplicaRef<'_>, batch: &RecordBatch, start: Offset, removed: &[Offset]) {
    let (ledger, plain) = (&replica.partition.ledger, batch.decompressed(CODECS));
    let records = || plain.iter().flat_map(RecordBatch::views).map_while(Result::ok);
    let newest = records().map(|record| record.timestamp).max();
    let stale_timestamp = newest.filter(|newest| *newest != batch.max_timestamp()).map(|_| {
        let shape = "compaction left a batch with the timestamp of a record that is gone";
        (batch.base_offset(), (Check::C2, shape))
    });
    let mut left = records().skip_while(|record| record.offset < start).peekable();
    let wrong = |offset: Offset| {
        let committed = ledger.at(offset).filter(|committed| committed.visible)?;
        let is_same = |of: &RecordView<'_>| {
            let (_, fingerprint) = ledger.identity.of(None, fingerprint(of.key, of.value, &of.headers));
            fingerprint == committed.fingerprint
        };
        let wrong = match left.next_if(|record| record.offset == offset) {
            Some(record) if !is_same(&record) => (Check::C2, "compaction changed a record"),
            _ if committed.epoch != batch.leader_epoch() => {
                (Check::C2, "compaction changed the leader epoch of a record")
            }
            None if removed.binary_search(&offset).is_ok() => why_needed(scene, replica.partition, offset)?,
            _ => return None,
        };
        Some((offset, wrong))
    };
    let mut offsets = (batch.base_offset().max(start).0..batch.next_offset().0).map(Offset);
    if let Some((offset, (check, shape))) = stale_timestamp.or_else(|| offsets.find_map(wrong)) {
        violation!(scene, replica, check => shape, "compacted offset {offset} incorrectly");
    }
}

/// Why compaction may not remove the record at `offset`.
fn why_needed(scene: &Scene<'_>, partition: &Partition, offset: Offset) -> Option<(Check, &'static str)> {
    let (ledger, promise) = (&partition.ledger, &partition.promise);
    let (keys, index) = (ledger.keys.as_ref()?, ledger.count_below(offset));
    let (batch, lag) = (&ledger.batches[index], promise.min_compaction_lag_ms);
    if lag > 0 && batch.timestamp.0.saturating_add_unsigned(lag) > scene.latest_wall() {
        return Some((Check::C2, "compaction removed a record within min.compaction.lag.ms"));
    }
    // A replica may take this record for aborted, or a later aborted one for committed.
    let is_disputed = [Harm::LostMarker, Harm::MissedMarker]
        .into_iter()
        .any(|harm| partition.is_damaged(harm.over(offset..NO_END)));
    if ledger.at(offset)?.status == Status::ABORTED || is_disputed {
        return None;
    }
    if !keys.is_tombstone_if_latest(offset)? {
        return Some((Check::C3, "compaction removed the latest record of a key"));
    }
    is_young(scene, partition, index).then_some((Check::C4, "compaction removed a tombstone too early"))
}

/// Whether the committed batch with this index cannot have reached a delete horizon.
fn is_young(scene: &Scene<'_>, partition: &Partition, index: usize) -> bool {
    let (ledger, now) = (&partition.ledger, scene.at.time);
    // Another replica's cleaner may have set the delete horizon.
    let replicas = partition.replicas.iter().map(|of| of.node);
    let committed = ledger.commits.at(index).at.time;
    let age = scene.nodes.wall(now).0 - scene.nodes.wall(committed).0
        + CLOCKS
        + scene.nodes.clocks.error(replicas, committed, now).spread();
    // A record that was lost and has come back is older than its commit.
    age < partition.promise.delete_retention_ms.cast_signed() && !ledger.was_committed(index, &ledger.batches[index])
}

/// C4: a marker stays as long as a record of its transaction does, and for `delete.retention.ms`.
#[derive(Default)]
pub(crate) struct CleanedMarkers;

impl Rule for CleanedMarkers {
    const EVIDENCE: Tier = Tier::Brokers;

    fn segment_cleaned(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, fact: &SegmentCleaned, _: &[Offset]) {
        let (ledger, start) = (&replica.partition.ledger, replica.mirror.start);
        if ledger.transactions.is_empty() || replica.has_lost_records() {
            return;
        }
        let gaps = fact.batches.iter().filter(|batch| batch.count() <= 0);
        for gone in gaps.flat_map(|gap| originals(&ledger.batches, gap).unwrap_or(&[])) {
            let Some(marker) = gone.numbered.filter(|of| of.is_marker() && gone.base >= start) else {
                continue;
            };
            let span = ledger.transactions.span_at(marker.producer, gone.base);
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
                .map(|index| &ledger.batches[*index]);
            let mut offsets = batches.flat_map(|batch| batch.base.max(start).0..batch.next.0);
            if let Some(left) =
                offsets.find(|offset| ledger.at(Offset(*offset)).is_some_and(|record| !record.is_removed))
            {
                violation!(scene, replica, Check::C4 => "compaction removed a marker before the records of its transaction",
                    "removed the marker at offset {}, but kept the record at offset {left}", gone.base);
            } else if is_young(scene, replica.partition, ledger.count_below(gone.base)) {
                violation!(scene, replica, Check::C4 => "compaction removed a marker too early",
                    "removed the marker at offset {} within delete.retention.ms", gone.base);
            }
        }
    }
}

/// C4: the first pass that finds a tombstone sets its delete horizon, and later passes keep it (KIP-534).
#[derive(Default)]
pub(crate) struct DeleteHorizons(PerReplica<SortedMap<Offset, Timestamp>>);

impl Rule for DeleteHorizons {
    const EVIDENCE: Tier = Tier::Brokers;

    fn restarted(&mut self, _: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &Restart<'_>) {
        self.0.of(replica).clear();
    }

    fn replica_removed(&mut self, _: &mut Scene<'_>, replica: ReplicaRef<'_>) {
        self.0.of(replica).clear();
    }

    fn truncated(&mut self, _: &mut Scene<'_>, replica: ReplicaRef<'_>, truncation: &Truncation<'_>) {
        self.0.of(replica).retain(|base, _| *base < truncation.fact.to);
    }

    fn segment_cleaned(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, fact: &SegmentCleaned, _: &[Offset]) {
        for batch in &fact.batches {
            let Some(horizon) = batch.delete_horizon() else {
                continue;
            };
            let first = *self.0.of(replica).entry(batch.base_offset()).or_insert(horizon);
            if first != horizon {
                violation!(scene, replica, Check::C4 => "compaction moved a tombstone's delete horizon",
                    "moved the delete horizon of {} by {} ms", span(batch), horizon.0 - first.0);
            }
        }
    }
}

/// C5: the last batch of each active producer stays, even if empty, since it holds the producer's sequence number.
#[derive(Default)]
pub(crate) struct LastProducerBatch;

impl Rule for LastProducerBatch {
    const EVIDENCE: Tier = Tier::Brokers;

    fn segment_cleaned(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, fact: &SegmentCleaned, _: &[Offset]) {
        let log = replica.mirror.batches();
        let is_gap = |batch: &&RecordBatch| batch.count() <= 0 && batch.producer_id() == ProducerId::NONE;
        for gap in fact.batches.iter().filter(is_gap) {
            let is_last = |gone: &&Batch| {
                let newer = &log[count_below(log, gone.next)..];
                gone.numbered.filter(|gone| !gone.is_marker()).is_some_and(|gone| {
                    let mut newer = newer.iter().filter_map(|batch| batch.numbered);
                    // A marker of the same epoch leaves the sequence numbers as they are.
                    newer.all(|next| next.producer() != gone.producer() || next.is_marker() && next.epoch == gone.epoch)
                        && !is_expired(scene.nodes, scene.at.time, replica.partition, log, gone.producer)
                })
            };
            if let Some(last) = originals(log, gap).unwrap_or(&[]).iter().find(is_last)
                && !replica.may_have_compacted(last.producer(), replica.partition.append_time(last))
            {
                violation!(scene, replica, Check::C5 => "compaction removed the newest batch of a producer",
                    "removed the batch at offset {}, which is its producer's last", last.base);
            }
        }
    }
}
