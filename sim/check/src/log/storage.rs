//! D1: what counts as flushed is on the disk. D2: what a restart finds is what was written, as far as the disk promised
//! to keep it.
//!
//! After a mere kill the page cache is there and nothing may be missing. After a power loss everything that was
//! flushed is there, and of the rest any intact prefix. A new disk has nothing, and damage ends a log before its batch.

use core::ops::Range;

use broker_core::trace::LogRecovered;
use broker_core::types::Offset;

use crate::log::format::{self, Intact};
use crate::model::Scene;
use crate::model::mirror::{Found, Mirror, count_below};
use crate::model::nodes::DiskLoss;
use crate::model::witness::{Noted, Notes};
use crate::verdict::Check;

/// What a restart found of a log.
#[derive(Clone, Default)]
pub(crate) struct Recovery<'a> {
    /// Its first offset.
    start: Offset,
    /// Its batches.
    batches: Vec<Found<'a>>,
    /// How many bytes behind them were dropped.
    cut_bytes: u64,
}

impl<'a> Recovery<'a> {
    /// Without what had been deleted before and has come back: nobody reads it any more.
    fn without(mut self, deleted_below: Offset) -> Recovery<'a> {
        let returned = self
            .batches
            .partition_point(|batch| batch.next_offset() <= deleted_below);
        if returned > 0 {
            self.start = self.start.max(deleted_below);
            self.batches.drain(..returned);
        }
        self
    }

    /// Where its first batch begins: a log may start in the middle of one.
    fn first(&self) -> Offset {
        self.batches.first().map_or(self.start, Found::base_offset)
    }

    /// The offset after its last record.
    fn end(&self) -> Offset {
        self.batches.last().map_or(self.start, Found::next_offset)
    }

    /// As a node states it, whose log was `mirror`.
    pub fn stated(scene: &Scene<'_>, fact: &'a LogRecovered, mirror: &mut Mirror) -> Recovery<'a> {
        if scene
            .nodes
            .crashes_since(scene.node, mirror.life)
            .iter()
            .any(|crash| matches!(crash, DiskLoss::Unflushed(_)))
        {
            mirror.undo_cuts(fact);
        }
        let mut batches = Vec::with_capacity(fact.batches.len());
        let mut read = fact.batches.iter().peekable();
        for file in &fact.files {
            while let Some(batch) = read.next_if(|batch| batch.base_offset() < file.base_offset) {
                batches.push(Found::Read(batch));
            }
            // The cleaner may have put its records into the file before.
            let is_there = batches.last().is_some_and(|last| last.next_offset() > file.base_offset)
                || read.peek().is_some_and(|next| next.base_offset() < file.known_end);
            if !is_there && file.known_end <= fact.log_end_offset {
                batches.extend(mirror.between(file.base_offset, file.known_end));
            }
        }
        batches.extend(read.map(Found::Read));
        Recovery {
            start: fact.log_start_offset,
            batches,
            cut_bytes: fact.cut_bytes,
        }
    }
}

/// A log was recovered. Updates its mirror; returns what a power loss took and may take: offsets that had never been
/// flushed.
pub(crate) fn recovered(
    scene: &mut Scene<'_>,
    label: &str,
    notes: &mut Notes,
    mirror: &mut Mirror,
    found: Recovery<'_>,
) -> Option<Range<Offset>> {
    let node = scene.name();
    let crashes = scene.nodes.crashes_since(scene.node, mirror.life);
    if crashes.contains(&DiskLoss::Everything) {
        let (end, before) = (Offset::ZERO, mirror.end());
        mirror.lose_all(scene.nodes.life(scene.node));
        if before > end {
            notes.add(scene.at, scene.node, Noted::Recovered { end, before });
        }
        return mirror.lost.clone();
    }
    let mut power_lost = crashes.iter().any(|crash| matches!(crash, DiskLoss::Unflushed(_)));
    // Damage that came after the files were read is still to be found.
    let cut_by = mirror
        .damaged
        .iter()
        .copied()
        .filter(|damaged| found.end() <= *damaged)
        .min();
    mirror.damaged.retain(|damaged| *damaged < found.end());
    if let Some(damaged) = cut_by {
        // A mere kill keeps the page cache.
        let kept = if power_lost { mirror.flushed } else { mirror.end() };
        mirror.flushed = kept.min(damaged);
        mirror.cut_by_damage = Some(damaged);
        power_lost = true;
    }
    let undone = mirror.undone.clone();
    let before = undone.as_ref().map_or(mirror.end(), |undone| undone.end);
    if power_lost && found.end() < mirror.start && mirror.flushed <= mirror.start {
        // It had been reset, and no sync had covered that.
        mirror.go_back(found.start, found.end());
    }
    if !power_lost && found.start < mirror.start && !mirror.begins_segment(mirror.start) {
        let shape = "deleted records reappear";
        scene.violation(Check::L10, shape, notes, || {
            let (start, before) = (found.start, mirror.start);
            format!(
                "{node} recovered {label} from offset {start} on; its log had begun at {before}, and it lost no power"
            )
        });
    }
    if found.start > mirror.start {
        scene.violation(
            Check::D2,
            "a log was recovered without its first records",
            notes,
            || {
                format!(
                    "{node} recovered {label} from offset {} on; its log had begun at {}",
                    found.start, mirror.start
                )
            },
        );
    }
    let cut_bytes = found.cut_bytes;
    let (start, found) = (found.start, found.without(mirror.start));
    let flushed = mirror.flushed;
    let kept = kept_batches(scene, label, notes, mirror, &found, power_lost);
    let end = found.end();
    if (end, before) != (Offset::ZERO, Offset::ZERO) {
        notes.add(scene.at, scene.node, Noted::Recovered { end, before });
    }
    if !power_lost && (kept < mirror.batches().len() || cut_bytes > 0) {
        scene.violation(Check::D2, "a log lost records although only the process ended", notes, || {
            format!("{node} recovered {label} up to offset {end} with {cut_bytes} bytes cut; it had reached {before} and lost no power")
        });
    }
    let kept_end = mirror.batches()[..kept].last().map_or(found.start, |batch| batch.next);
    if power_lost && kept_end.max(found.start) < flushed {
        scene.violation(Check::D2, "a log lost flushed records", notes, || {
            format!("{node} recovered {label} up to offset {kept_end}, but everything below {flushed} was flushed before the power loss")
        });
    }
    let earlier = mirror.lost.take();
    mirror.replace(start, found.first(), &found.batches);
    // An empty log may start in the middle of a batch, after the end of the last one that the mirror has.
    mirror.flushed = flushed.min(kept_end.max(found.start));
    mirror.life = scene.nodes.life(scene.node);
    mirror.offline = false;
    let kept_end = undone.map_or(kept_end, |undone| undone.start.min(kept_end));
    let lost = (power_lost && kept_end.max(flushed) < before).then(|| kept_end.max(flushed)..before);
    mirror.lost = match (earlier, &lost) {
        (Some(earlier), Some(lost)) => Some(earlier.start.min(lost.start)..earlier.end.max(lost.end)),
        (earlier, lost) => earlier.or_else(|| lost.clone()),
    };
    lost
}

/// D1: a node counted on what its disk may still lose.
pub(crate) fn not_durable(scene: &mut Scene<'_>, label: &str, notes: &Notes, offsets: &Range<Offset>) {
    let node = scene.name();
    scene.violation(
        Check::D1,
        "a log counted as flushed before its disk had synced it",
        notes,
        || {
            let Range { start, end } = offsets;
            format!("{node} treated {label} as flushed up to {end}, but its disk has synced nothing from {start} on")
        },
    );
}

/// What a restart found is all that its files have: the longest intact prefix.
pub(crate) fn check_found(scene: &mut Scene<'_>, label: &str, notes: &Notes, fact: &LogRecovered) {
    let first = fact
        .files
        .first()
        .map_or(fact.log_start_offset, |file| file.base_offset);
    // Damage below an index is found when it is read.
    let on_disk = scene
        .nodes
        .disks
        .intact_end(scene.node, fact.partition, first)
        .filter(|_| !scene.nodes.had_damage);
    if let Some(end) = on_disk.filter(|end| *end != fact.log_end_offset) {
        let node = scene.name();
        scene.violation(
            Check::D2,
            "a recovered log differs from what its disk holds",
            notes,
            || {
                format!(
                    "{node} recovered {label} up to offset {}; on its disk it is intact up to {end}",
                    fact.log_end_offset
                )
            },
        );
    }
    let (expected, left) = format::longest_prefix(&fact.files);
    let found: Vec<Intact> = fact.batches.iter().map(Intact::stated).collect();
    if found == expected && fact.cut_bytes == left {
        return;
    }
    let node = scene.name();
    scene.violation(Check::D2, "a recovered log differs from the files that were read", notes, || {
        let end = |batches: &[Intact]| batches.last().map_or(fact.log_start_offset, |last| last.next);
        format!(
            "{node} recovered {label} up to offset {} with {} bytes cut; its files are intact up to {}, with {left} bytes behind",
            end(&found),
            fact.cut_bytes,
            end(&expected)
        )
    });
}

/// How many of the log's batches were found again, as its first ones.
fn kept_batches(
    scene: &mut Scene<'_>,
    label: &str,
    notes: &Notes,
    mirror: &Mirror,
    found: &Recovery<'_>,
    power_lost: bool,
) -> usize {
    let mut kept = count_below(mirror.batches(), found.first());
    for (index, batch) in (kept..).zip(mirror.recognise(found.first(), &found.batches)) {
        if mirror
            .batches()
            .get(index)
            .is_some_and(|written| written.chain == batch.chain)
        {
            kept = index + 1;
            continue;
        }
        if !(power_lost && mirror.batches().iter().any(|written| written.same(&batch))) {
            let node = scene.name();
            scene.violation(
                Check::D2,
                "a log recovered records that were never written to it",
                notes,
                || {
                    format!(
                        "{node} recovered {label} with other records at offset {} than it had written",
                        batch.base
                    )
                },
            );
            break;
        }
    }
    kept
}
