//! C2 to C5: what the cleaner leaves of committed records; and L10: whether it reaches every log. Logs are compared as if it
//! had left everything: what it has cleaned stands for the batches that it was made of.

use core::time::Duration;

use broker_core::protocol::{RecordBatch, RecordView};
use broker_core::trace::{LogCleaned, SegmentCleaned};
use broker_core::types::{Offset, ProducerId};
use codecs::CODECS;
use twox_hash::XxHash3_64;

use crate::deadline::{Excuses, Who};
use crate::history::{SimTime, fingerprint};
use crate::log::retention::{CLOCKS, wall};
use crate::model::mirror::{Batch, count_below, originals, span};
use crate::model::{Partition, Scene};
use crate::units::show_duration;
use crate::verdict::Check;

/// The cleaner goes over one log after the other.
const PASSES: Duration = Duration::from_secs(3);

impl Partition {
    /// A segment was cleaned.
    pub fn segment_cleaned(&mut self, scene: &mut Scene<'_>, fact: &SegmentCleaned) {
        let slot = self.speaker(scene);
        self.is_cleaned = true;
        self.replicas[slot].mirror.is_cleaned = true;
        let end = fact.batches.last().map_or(Offset::ZERO, RecordBatch::next_offset);
        self.cleaned_by = self.cleaned_by.max(self.replicas[slot].high_watermark);
        let replica = &self.replicas[slot];
        let shape = if end > replica.high_watermark {
            Some("the cleaner went beyond the high watermark")
        } else if !replica.mirror.begins_segment(end) {
            Some("the cleaner compacted the active segment, or a part of a segment")
        } else {
            None
        };
        if let Some(shape) = shape {
            let high_watermark = replica.high_watermark;
            let name = scene.name();
            scene.violation(Check::C2, shape, &self.notes, || {
                format!(
                    "{name} cleaned {} up to {end}; its high watermark is {high_watermark}",
                    self.label
                )
            });
        }
        if let Some(first) = fact.batches.first() {
            self.replicas[slot].mirror.segments_joined(first.base_offset(), end);
        }
        // It may not know yet that what it takes for committed is lost: then it cleans by records that do not count.
        let replica = &self.replicas[slot];
        let is_stale = !self.ledger.versions.is_empty()
            && !replica.mirror.shares(
                &self.ledger.batches,
                count_below(replica.mirror.batches(), replica.high_watermark),
            );
        // Below its start it may have other records than were committed, which nobody reads.
        let start = replica.mirror.start;
        for batch in &fact.batches {
            if !is_stale {
                self.check_cleaned(scene, batch, start);
            }
            if is_stale || batch.base_offset() < start {
                self.ledger.cleaned_by_stale(batch);
            }
            self.check_horizon(scene, slot, batch);
            self.check_producers(scene, slot, batch);
            self.check_left(scene, slot, batch);
        }
    }

    /// L10: a pass leaves one record of each key, and no tombstone whose time is over.
    fn check_left(&mut self, scene: &mut Scene<'_>, slot: usize, batch: &RecordBatch) {
        let replica = &mut self.replicas[slot];
        let (end, keys) = &mut replica.pass;
        if core::mem::replace(end, batch.next_offset()) != batch.base_offset() {
            keys.clear();
            replica.pass_bytes = 0;
        }
        replica.pass_bytes += batch.size();
        let began = SimTime(scene.at.time.0.saturating_sub(PASSES.as_nanos() as u64));
        let is_due = batch
            .delete_horizon()
            .is_some_and(|horizon| horizon.0 + CLOCKS + scene.clock_error(scene.node).behind < wall(began).0)
            && scene.undisturbed_for(Who::Servers, Excuses::Impairment) > Some(PASSES);
        let plain = batch.decompressed(CODECS);
        for record in plain.iter().flat_map(RecordBatch::views).map_while(Result::ok) {
            let shape = match record.key {
                Some(key) if !keys.insert(XxHash3_64::oneshot(key)) => "compaction left two records of one key",
                _ if is_due && record.value.is_none() => "compaction left an expired tombstone",
                _ => continue,
            };
            let name = scene.name();
            scene.violation(Check::L10, shape, &self.notes, || {
                format!(
                    "{name} cleaned {}, but left the record at offset {}",
                    self.label, record.offset
                )
            });
        }
    }

    /// C5: what a producer wrote last says how far its numbers are, so the batch stays, if without records.
    fn check_producers(&mut self, scene: &mut Scene<'_>, slot: usize, batch: &RecordBatch) {
        if batch.count() > 0 || batch.producer_id() != ProducerId::NONE || self.may_lack_producers(slot) {
            return;
        }
        let log = self.replicas[slot].mirror.batches();
        let gone = originals(log, batch).unwrap_or(&[]);
        let is_last = |gone: &Batch| {
            let newer = log[count_below(log, gone.next)..].iter();
            let producer = gone.numbered.map(|numbered| numbered.producer);
            producer.is_some_and(|id| {
                let mut newer = newer.filter_map(|batch| batch.numbered);
                newer.all(|numbered| numbered.producer != id) && !self.is_producer_idle(log, id, scene)
            })
        };
        let Some(last) = gone.iter().find(|gone| is_last(gone)) else {
            return;
        };
        let (name, at) = (scene.name(), last.base);
        let shape = "compaction removed the newest batch of a producer";
        scene.violation(Check::C5, shape, &self.notes, || {
            format!(
                "{name} cleaned {}, and has nothing left of the batch at offset {at}, the last of its producer",
                self.label
            )
        });
    }

    /// Whether a compacted log may end, or have been cut, before the newest batch of a producer, which the cleaned ones relied on.
    pub fn may_lack_producers(&self, slot: usize) -> bool {
        let log = &self.replicas[slot].mirror;
        log.is_cleaned
            && (log.cut_by_damage.is_some() || !self.ledger.versions.is_empty() || log.end() < self.cleaned_by)
    }

    /// The cleaner has gone over a log.
    pub fn log_cleaned(&mut self, scene: &mut Scene<'_>, fact: &LogCleaned) {
        let slot = self.speaker(scene);
        self.check_ratio(scene, slot, fact.end);
        self.replicas[slot].mirror.cleaned_end = fact.end;
        self.replicas[slot].pass.1.clear();
    }

    /// A pass up to `end` needs enough that is new since the one before, or something that has waited for too long.
    fn check_ratio(&mut self, scene: &mut Scene<'_>, slot: usize, end: Offset) {
        let replica = &mut self.replicas[slot];
        // A pass that was broken off has left bytes behind its end.
        let left = core::mem::take(&mut replica.pass_bytes) * u64::from(replica.pass.0 == end);
        let (before, clean) = core::mem::replace(&mut replica.last_pass, (scene.at.time, left));
        let log = &replica.mirror;
        let Some(new) = log
            .batches()
            .get(count_below(log.batches(), log.cleaned_end)..count_below(log.batches(), end))
        else {
            return;
        };
        let dirty: u64 = new.iter().map(|batch| u64::from(batch.size)).sum();
        let is_as_left = replica.lowered < before && log.start == Offset::ZERO;
        let oldest = wall(scene.at.time)
            .0
            .saturating_sub_unsigned(self.promise.max_compaction_lag_ms / 2);
        let oldest = oldest.saturating_add(CLOCKS + scene.clock_error(scene.node).ahead);
        let may_wait = new.iter().all(|batch| batch.timestamp.0 > oldest);
        // What a follower copies may have grown by the time that its tombstones were given.
        if is_as_left && may_wait && (dirty as f64) < 0.8 * self.promise.min_dirty_ratio * (clean + dirty) as f64 {
            let name = scene.name();
            scene.setting_not_kept("min.cleanable.dirty.ratio", || {
                format!(
                    "{name} cleaned {} for {dirty} new bytes behind {clean} clean ones",
                    self.label
                )
            });
        }
    }

    /// L10: the cleaner reaches every log, if nothing disturbs it.
    pub fn check_uncleaned(&self, scene: &mut Scene<'_>, backoff: Duration) {
        let patience = backoff * 2 + PASSES;
        let is_calm = scene
            .undisturbed_for(Who::Servers, Excuses::AnyFault)
            .is_some_and(|calm| calm > patience);
        if !is_calm || self.deleted.is_some() {
            return;
        }
        let since = SimTime(scene.at.time.0 - patience.as_nanos() as u64);
        let settled = self.ledger.commits.partition_point(|commit| commit.at.time < since);
        let Some(last) = settled.checked_sub(1) else { return };
        let known = self.ledger.batches[last].next;
        for slot in 0..self.replicas.len() {
            let replica = &self.replicas[slot];
            let (start, closed) = (replica.mirror.start, replica.mirror.closed_end(known));
            // What retention has just deleted may be all that the cleaner had gone over.
            let is_due =
                start < closed && replica.mirror.start_raised < since && replica.high_watermark_at(since) >= closed;
            // After a first pass the next one waits for enough that is new, but not for longer than `max.compaction.lag.ms`.
            let cleaned = replica.mirror.cleaned_end;
            let oldest = wall(since)
                .0
                .saturating_sub_unsigned(self.promise.max_compaction_lag_ms);
            let dirty = self
                .ledger
                .batches
                .get(self.ledger.count_below(cleaned))
                .filter(|dirty| dirty.base < closed);
            let may_wait = cleaned > start
                && dirty.is_none_or(|dirty| {
                    dirty.timestamp.0 >= oldest.saturating_sub(scene.clock_error(replica.node).behind)
                });
            let start = start.max(cleaned);
            if !is_due || may_wait || !self.is_live(slot, scene.nodes) {
                continue;
            }
            let shape = "a compacted log is not cleaned";
            scene.violation(Check::L10, shape, &self.notes, || {
                format!(
                    "{} has not gone over offsets {start}..{closed} of {} for {}, though nothing has disturbed it",
                    scene.nodes.named(replica.node),
                    self.label,
                    show_duration(patience)
                )
            });
        }
    }

    /// The time of a tombstone begins with the first pass that finds it (KIP-534), not again with each.
    fn check_horizon(&mut self, scene: &mut Scene<'_>, slot: usize, batch: &RecordBatch) {
        let Some(horizon) = batch.delete_horizon() else { return };
        let horizons = &mut self.replicas[slot].mirror.horizons;
        let first = *horizons.entry(batch.base_offset()).or_insert(horizon);
        if first != horizon {
            let (name, more) = (scene.name(), (horizon.0 - first.0) / 1_000);
            let shape = "compaction gave a tombstone more time";
            scene.violation(Check::C4, shape, &self.notes, || {
                format!(
                    "{name} cleaned {} again, and keeps the tombstones of {} for {more} s longer than it had said",
                    self.label,
                    span(batch)
                )
            });
        }
    }

    /// A follower copied a batch that its leader had cleaned; false if it is as it was written.
    pub fn copied_cleaned(&mut self, scene: &mut Scene<'_>, slot: usize, batch: &RecordBatch) -> bool {
        if !self.is_cleaned {
            return false;
        }
        let is_its = |originals: &&[Batch]| originals[0].epoch == batch.leader_epoch();
        let Some(originals) = originals(&self.ledger.batches, batch)
            .filter(is_its)
            .map(<[Batch]>::to_vec)
        else {
            return false;
        };
        self.check_cleaned(scene, batch, Offset::ZERO);
        let mirror = &mut self.replicas[slot].mirror;
        mirror.is_cleaned = true;
        let end = mirror.end();
        if !mirror.append_originals(&originals) {
            let name = scene.name();
            let shape = "a batch was not appended at the log's end";
            scene.violation(Check::R2, shape, &self.notes, || {
                format!(
                    "{name} appended {} to {} whose log ended at {end}",
                    span(batch),
                    self.label
                )
            });
        }
        true
    }

    /// What was left of committed records from `start` on is what it was, and what is gone may go.
    fn check_cleaned(&mut self, scene: &mut Scene<'_>, batch: &RecordBatch, start: Offset) {
        let plain = batch.decompressed(CODECS);
        let left = plain.iter().flat_map(RecordBatch::views).map_while(Result::ok);
        let mut left = left.skip_while(|record| record.offset < start).peekable();
        let end = batch.next_offset().min(self.ledger.end());
        let newest = plain
            .iter()
            .flat_map(RecordBatch::views)
            .map_while(Result::ok)
            .map(|record| record.timestamp)
            .max();
        let mut found = newest.filter(|newest| *newest != batch.max_timestamp()).map(|_| {
            (
                batch.base_offset(),
                (
                    Check::C2,
                    "compaction left a batch with the timestamp of a record that is gone",
                ),
            )
        });
        for offset in (batch.base_offset().max(start).0..end.0).map(Offset) {
            let Some(committed) = self.ledger.at(offset).copied().filter(|committed| committed.visible) else {
                continue;
            };
            let record = left.next_if(|record| record.offset == offset);
            let is_it = |record: &RecordView<'_>| {
                fingerprint(record.key, record.value, &record.headers) == committed.fingerprint
            };
            let wrong = match &record {
                Some(record) if !is_it(record) => Some((Check::C2, "compaction changed a record")),
                _ if committed.epoch != batch.leader_epoch() => {
                    Some((Check::C2, "compaction changed the leader epoch of a record"))
                }
                None if !committed.is_removed => self.needs(scene, offset),
                _ => None,
            };
            if record.is_none()
                && let Some(committed) = self.ledger.at_mut(offset)
            {
                committed.is_removed = true;
            }
            found = found.or(wrong.map(|wrong| (offset, wrong)));
        }
        let Some((offset, (check, shape))) = found else { return };
        let name = scene.name();
        scene.violation(check, shape, &self.notes, || {
            format!("{name} cleaned {} incorrectly at offset {offset}", self.label)
        });
    }

    /// Why a record may not go.
    fn needs(&self, scene: &Scene<'_>, offset: Offset) -> Option<(Check, &'static str)> {
        let keys = self.ledger.keys.as_ref()?;
        let place = self.ledger.count_below(offset);
        let lag = self.promise.min_compaction_lag_ms.cast_signed();
        let due = self.ledger.batches[place].timestamp.0.saturating_add(lag);
        if lag > 0 && due > wall(scene.at.time).0 + CLOCKS + scene.clock_error(scene.node).ahead {
            return Some((Check::C2, "compaction removed a record within min.compaction.lag.ms"));
        }
        let committed_at = self.ledger.commits[place].at.time;
        // Another replica's cleaner may have set the delete horizon.
        let replicas = self.replicas.iter().map(|replica| replica.node);
        let error = scene.nodes.clocks.error(replicas, committed_at, scene.at.time);
        let age = wall(scene.at.time).0 - wall(committed_at).0 + CLOCKS + error.spread();
        // A record that was lost and has come back is older than its commit.
        let is_back = self.ledger.was_committed(place, &self.ledger.batches[place]);
        let is_old = is_back || age >= self.promise.delete_retention_ms.cast_signed();
        keys.needs(offset, is_old)
    }
}
