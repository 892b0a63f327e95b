//! Replaces the model's copy of a log with what a restart recovered, and describes the difference.
//!
//! A kill keeps the page cache, so nothing may be missing. A power loss keeps everything that was flushed, and some
//! intact prefix of the rest. A new disk has nothing, and a damaged batch ends the log.

use broker_core::trace::LogRecovered;
use broker_core::types::Offset;

use super::{Context, DiskLoss, NoteKind, Notes, RecoveredBatch, ReplicaLog, count_below};

/// How a recovered log compares with the log before the restart.
#[derive(Default)]
pub(crate) struct Recovered<'a> {
    /// The recovery that the node reported. `None` if the log has no files.
    pub event: Option<&'a LogRecovered>,
    /// Whether the disk was replaced. If so, only `lost_from` is meaningful.
    pub is_new_disk: bool,
    /// Whether a power loss or damage may have taken unflushed data.
    pub may_lose: bool,
    /// The log start offset before the restart, and whether a segment began there.
    pub start_before: (Offset, bool),
    pub end_before: Offset,
    pub flushed_before: Offset,
    pub start: Offset,
    /// The end offset of the batches that were recovered unchanged.
    pub kept_end: Offset,
    /// Whether some batches were not recovered.
    pub is_shorter: bool,
    /// The offset of the first recovered batch that was never written.
    pub foreign: Option<Offset>,
    /// Whether the `foreign` batch starts a truncated segment that a power loss brought back.
    pub has_stale_segment: bool,
    /// The lowest truncation offset that a power loss may have undone.
    pub unsynced_cut: Option<Offset>,
    /// The first unflushed offset that was lost.
    pub lost_from: Option<Offset>,
}

/// Applies the opening of a log after the context's node restarted.
pub(super) fn recover<'a>(
    ctx: &Context<'_>,
    replica_log: &mut ReplicaLog,
    notes: &mut Notes,
    event: Option<&'a LogRecovered>,
) -> Recovered<'a> {
    let crashes = ctx.nodes.crashes_since(ctx.node, replica_log.incarnation);
    let incarnation = ctx.nodes.incarnation(ctx.node);
    let has_lost_power = crashes.iter().any(|crash| matches!(crash, DiskLoss::Unflushed(_)));
    let unsynced_cut = if has_lost_power {
        replica_log.lowest_unsynced_truncation()
    } else {
        None
    };
    let mut may_lose = has_lost_power;
    if let Some(event) = event.filter(|_| may_lose) {
        replica_log.undo_truncations(event);
    }
    if crashes.contains(&DiskLoss::Everything) {
        let (end, before) = (Offset::ZERO, replica_log.end());
        replica_log.lose_all(incarnation);
        if before > end {
            ctx.note(notes, NoteKind::Recovered { end, before });
        }
        return Recovered {
            event,
            is_new_disk: true,
            lost_from: replica_log.lost.as_ref().map(|lost| lost.start),
            ..Recovered::default()
        };
    }
    let mut found = event.map_or_else(Vec::new, |event| batches_of(event, replica_log));
    let start = event.map_or(Offset::ZERO, |event| event.log_start_offset);
    let found_end = found.last().map_or(start, RecoveredBatch::next_offset);
    let cut_by = replica_log
        .damaged
        .iter()
        .copied()
        .filter(|damaged| found_end <= *damaged)
        .min();
    // Keep damage that occurred after the files were read, since it is still to be discovered.
    replica_log.damaged.retain(|damaged| *damaged < found_end);
    replica_log.cut_by_damage = replica_log.cut_by_damage.filter(|_| replica_log.lost.is_some());
    if let Some(damaged) = cut_by {
        replica_log.flushed = damaged.min(if may_lose {
            replica_log.flushed
        } else {
            replica_log.end()
        });
        (replica_log.cut_by_damage, may_lose) = (Some(damaged), true);
    }
    let undone = replica_log.undone.clone();
    let before = undone.as_ref().map_or(replica_log.end(), |undone| undone.end);
    if may_lose && found_end < replica_log.start && replica_log.flushed <= replica_log.start {
        // The log had been reset, but the reset was not synced.
        replica_log.undo_reset(start, found_end);
    }

    // Ignore recovered batches below the log start offset: deleted batches may come back, but nobody reads them.
    let returned = found.partition_point(|batch| batch.next_offset() <= replica_log.start);
    let live_start = if returned > 0 {
        start.max(replica_log.start)
    } else {
        start
    };
    found.drain(..returned);
    let first = found.first().map_or(live_start, RecoveredBatch::base_offset);
    let end = found.last().map_or(live_start, RecoveredBatch::next_offset);
    if (end, before) != (Offset::ZERO, Offset::ZERO) {
        ctx.note(notes, NoteKind::Recovered { end, before });
    }

    let (kept, foreign) = compare(replica_log, first, &found, may_lose);
    let kept_end = replica_log.batches()[..kept]
        .last()
        .map_or(live_start, |batch| batch.next);
    let flushed = replica_log.flushed;
    let lost_from = undone
        .map_or(kept_end, |undone| undone.start.min(kept_end))
        .max(flushed);
    let recovered = Recovered {
        event,
        is_new_disk: false,
        may_lose,
        start_before: (replica_log.start, replica_log.begins_segment(replica_log.start)),
        end_before: before,
        flushed_before: flushed,
        start,
        // An empty log may start in the middle of a batch, after the end of the last batch that the model has.
        kept_end: kept_end.max(live_start),
        is_shorter: kept < replica_log.batches().len(),
        foreign,
        unsynced_cut,
        has_stale_segment: has_lost_power
            && event
                .zip(foreign)
                .is_some_and(|(event, base)| replica_log.are_stale_segments(event, base)),
        lost_from: (may_lose && lost_from < before).then_some(lost_from),
    };
    replica_log.replace(start, first, &found);
    (replica_log.flushed, replica_log.incarnation, replica_log.offline) =
        (flushed.min(recovered.kept_end), incarnation, false);
    if let Some(from) = recovered.lost_from {
        let earlier = replica_log.lost.take().unwrap_or(from..before);
        replica_log.lost = Some(earlier.start.min(from)..earlier.end.max(before));
    }
    recovered
}

/// The batches that a node read, and those that its indexes cover.
fn batches_of<'a>(event: &'a LogRecovered, replica_log: &ReplicaLog) -> Vec<RecoveredBatch<'a>> {
    let mut batches = Vec::with_capacity(event.batches.len());
    let mut read = event.batches.iter().peekable();
    for file in &event.files {
        while let Some(batch) = read.next_if(|batch| batch.base_offset() < file.base_offset) {
            batches.push(RecoveredBatch::Read(batch));
        }
        // The cleaner may have merged the file into the previous one.
        let is_merged = batches.last().is_some_and(|last| last.next_offset() > file.base_offset)
            || read.peek().is_some_and(|next| next.base_offset() < file.known_end);
        if !is_merged && file.known_end <= event.log_end_offset {
            batches.extend(replica_log.between(file.base_offset, file.known_end));
        }
    }
    batches.extend(read.map(RecoveredBatch::Read));
    batches
}

/// The number of leading batches that were recovered, and the offset of the first recovered batch that was never
/// written.
fn compare(
    replica_log: &ReplicaLog,
    first: Offset,
    found: &[RecoveredBatch<'_>],
    may_lose: bool,
) -> (usize, Option<Offset>) {
    let written = replica_log.batches();
    let mut kept = count_below(written, first);
    for (index, batch) in (kept..).zip(replica_log.recognise(first, found)) {
        if written.get(index).is_some_and(|written| written.chain == batch.chain) {
            kept = index + 1;
        } else if !(may_lose && written.iter().any(|written| written.same(&batch))) {
            return (kept, Some(batch.base));
        }
    }
    (kept, None)
}
