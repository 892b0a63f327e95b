//! Replaces a log's mirror with what a restart found, and describes the difference.
//!
//! A kill keeps the page cache, so nothing may be missing. A power loss keeps everything that was flushed and any intact
//! prefix of the rest. A new disk has nothing, and a damaged batch ends the log.

use broker_core::trace::LogRecovered;
use broker_core::types::Offset;

use super::{DiskLoss, Found, Mirror, Noted, Notes, Scene, count_below};

/// How a recovered log compares with the log before the restart.
#[derive(Default)]
pub(crate) struct Recovered<'a> {
    /// What the node reported; `None` if the log has no files.
    pub fact: Option<&'a LogRecovered>,
    /// The disk was replaced. Only `lost_from` is set then.
    pub is_new_disk: bool,
    /// A power loss or damage may have taken what was not flushed.
    pub may_lose: bool,
    /// The log start offset before, and whether a segment began there.
    pub start_before: (Offset, bool),
    pub end_before: Offset,
    pub flushed_before: Offset,
    pub start: Offset,
    /// The end of the batches that were found as they had been written.
    pub kept_end: Offset,
    /// Some batches were not found.
    pub is_shorter: bool,
    /// The first batch found that was never written.
    pub foreign: Option<Offset>,
    /// That batch starts a truncated segment, which a power loss has brought back.
    pub has_stale_segment: bool,
    /// The lowest truncation that a power loss may have undone.
    pub unsynced_cut: Option<Offset>,
    /// The first unflushed offset that was lost.
    pub lost_from: Option<Offset>,
}

/// A new run of the scene's node opened the log.
pub(super) fn recover<'a>(
    scene: &Scene<'_>,
    mirror: &mut Mirror,
    notes: &mut Notes,
    fact: Option<&'a LogRecovered>,
) -> Recovered<'a> {
    let crashes = scene.nodes.crashes_since(scene.node, mirror.life);
    let life = scene.nodes.life(scene.node);
    let has_lost_power = crashes.iter().any(|crash| matches!(crash, DiskLoss::Unflushed(_)));
    let unsynced_cut = if has_lost_power {
        mirror.lowest_unsynced_cut()
    } else {
        None
    };
    let mut may_lose = has_lost_power;
    if let Some(fact) = fact.filter(|_| may_lose) {
        mirror.undo_cuts(fact);
    }
    if crashes.contains(&DiskLoss::Everything) {
        let (end, before) = (Offset::ZERO, mirror.end());
        mirror.lose_all(life);
        if before > end {
            scene.note(notes, Noted::Recovered { end, before });
        }
        return Recovered {
            fact,
            is_new_disk: true,
            lost_from: mirror.lost.as_ref().map(|lost| lost.start),
            ..Recovered::default()
        };
    }
    let mut found = fact.map_or_else(Vec::new, |fact| batches_of(fact, mirror));
    let start = fact.map_or(Offset::ZERO, |fact| fact.log_start_offset);
    let found_end = found.last().map_or(start, Found::next_offset);
    let cut_by = mirror
        .damaged
        .iter()
        .copied()
        .filter(|damaged| found_end <= *damaged)
        .min();
    // Damage that came after the files were read is still to be found.
    mirror.damaged.retain(|damaged| *damaged < found_end);
    mirror.cut_by_damage = mirror.cut_by_damage.filter(|_| mirror.lost.is_some());
    if let Some(damaged) = cut_by {
        mirror.flushed = damaged.min(if may_lose { mirror.flushed } else { mirror.end() });
        (mirror.cut_by_damage, may_lose) = (Some(damaged), true);
    }
    let undone = mirror.undone.clone();
    let before = undone.as_ref().map_or(mirror.end(), |undone| undone.end);
    if may_lose && found_end < mirror.start && mirror.flushed <= mirror.start {
        // The log had been reset, and no sync had covered that.
        mirror.go_back(start, found_end);
    }

    // Deleted batches may come back, but nobody reads them.
    let returned = found.partition_point(|batch| batch.next_offset() <= mirror.start);
    let live_start = if returned > 0 { start.max(mirror.start) } else { start };
    found.drain(..returned);
    let first = found.first().map_or(live_start, Found::base_offset);
    let end = found.last().map_or(live_start, Found::next_offset);
    if (end, before) != (Offset::ZERO, Offset::ZERO) {
        scene.note(notes, Noted::Recovered { end, before });
    }

    let (kept, foreign) = compare(mirror, first, &found, may_lose);
    let kept_end = mirror.batches()[..kept].last().map_or(live_start, |batch| batch.next);
    let flushed = mirror.flushed;
    let lost_from = undone
        .map_or(kept_end, |undone| undone.start.min(kept_end))
        .max(flushed);
    let recovered = Recovered {
        fact,
        is_new_disk: false,
        may_lose,
        start_before: (mirror.start, mirror.begins_segment(mirror.start)),
        end_before: before,
        flushed_before: flushed,
        start,
        // An empty log may start in the middle of a batch, after the end of the last one that the mirror has.
        kept_end: kept_end.max(live_start),
        is_shorter: kept < mirror.batches().len(),
        foreign,
        unsynced_cut,
        has_stale_segment: has_lost_power
            && fact
                .zip(foreign)
                .is_some_and(|(fact, base)| mirror.are_stale_segments(fact, base)),
        lost_from: (may_lose && lost_from < before).then_some(lost_from),
    };
    mirror.replace(start, first, &found);
    (mirror.flushed, mirror.life, mirror.offline) = (flushed.min(recovered.kept_end), life, false);
    if let Some(from) = recovered.lost_from {
        let earlier = mirror.lost.take().unwrap_or(from..before);
        mirror.lost = Some(earlier.start.min(from)..earlier.end.max(before));
    }
    recovered
}

/// The batches that a node read, and those that its indexes cover.
fn batches_of<'a>(fact: &'a LogRecovered, mirror: &Mirror) -> Vec<Found<'a>> {
    let mut batches = Vec::with_capacity(fact.batches.len());
    let mut read = fact.batches.iter().peekable();
    for file in &fact.files {
        while let Some(batch) = read.next_if(|batch| batch.base_offset() < file.base_offset) {
            batches.push(Found::Read(batch));
        }
        // The cleaner may have merged the file into the previous one.
        let is_merged = batches.last().is_some_and(|last| last.next_offset() > file.base_offset)
            || read.peek().is_some_and(|next| next.base_offset() < file.known_end);
        if !is_merged && file.known_end <= fact.log_end_offset {
            batches.extend(mirror.between(file.base_offset, file.known_end));
        }
    }
    batches.extend(read.map(Found::Read));
    batches
}

/// How many leading batches of the log were found again, and the first batch found that was never written.
fn compare(mirror: &Mirror, first: Offset, found: &[Found<'_>], may_lose: bool) -> (usize, Option<Offset>) {
    let written = mirror.batches();
    let mut kept = count_below(written, first);
    for (index, batch) in (kept..).zip(mirror.recognise(first, found)) {
        if written.get(index).is_some_and(|written| written.chain == batch.chain) {
            kept = index + 1;
        } else if !(may_lose && written.iter().any(|written| written.same(&batch))) {
            return (kept, Some(batch.base));
        }
    }
    (kept, None)
}
