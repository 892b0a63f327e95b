//! The [damage](super::damage) that a loss of committed batches does to producers, transactions and groups.

use core::mem::take;
use core::ops::Range;

use broker_core::types::{LeaderEpoch, Offset};
use sim_events::history::{At, SimTime};

use super::groups::offsets::OffsetCommit;
use super::{Batch, Harm, Model, has_offset_in_epoch};
use crate::verdict::Classification;

/// Consecutive batches of a log that were lost for the same reason.
struct Lost {
    /// The partition's index in the model.
    log: usize,
    batches: Vec<Batch>,
    cause: Classification,
    /// The offset and time at which the log was cut.
    cut: (Offset, SimTime),
    /// The end of the loss, which is later than the cut if a deposed leader kept committing.
    until: SimTime,
}

impl Lost {
    fn offsets(&self) -> Range<Offset> {
        self.batches[0].base..self.batches[self.batches.len() - 1].next
    }

    fn has(&self, offset: Offset, epoch: LeaderEpoch) -> bool {
        has_offset_in_epoch(&self.batches, offset, epoch)
    }
}

impl Model {
    /// Records the damage caused by losses before event number `step`. That step is excluded because, within a step, a
    /// coordinator may trace a record after its commit.
    #[inline]
    pub fn assess_losses(&mut self, step: u64) {
        if self.unassessed.first().is_some_and(|(at, _)| at.step < step) {
            for (at, log) in take(&mut self.unassessed) {
                self.assess_log(at, log);
            }
        }
    }

    #[cold]
    fn assess_log(&mut self, at: At, log: usize) {
        let batches = take(&mut self.partitions[log].committed_log.newly_lost);
        for run in batches.chunk_by(|one, next| one.cut == next.cut && one.class == next.class) {
            let lost = Lost {
                log,
                batches: run.iter().map(|lost| lost.batch.clone()).collect(),
                cause: self.partitions[log].after_loss(&run[0].class),
                cut: run[0].cut,
                until: at.time,
            };
            self.damage_producers(&lost);
            self.damage_transactional_ids(&lost);
            if self.partitions[log].is_offsets_log() {
                self.damage_groups(&lost);
            }
        }
    }

    fn damage_producers(&mut self, lost: &Lost) {
        let (log, (end, since)) = (&mut self.partitions[lost.log], lost.cut);
        log.record_damage(
            lost.cause.clone(),
            Harm::LostRecords.during(since, lost.until).over(lost.offsets()),
        );
        for producer_info in lost.batches.iter().filter_map(|batch| batch.producer_info) {
            let producer = producer_info.producer;
            log.record_damage(
                lost.cause.clone(),
                Harm::LostBatches.during(since, lost.until).producer(producer),
            );
            if producer_info.is_marker()
                && let Some(span) = log.committed_log.transactions.span_at(producer, end.plus(-1))
                && span.end.is_none_or(|marker| marker.offset >= end)
            {
                let reopened = Harm::LostMarker.over(span.first..end).producer(producer);
                log.record_damage(lost.cause.clone(), reopened);
            }
        }
    }

    fn damage_transactional_ids(&mut self, lost: &Lost) {
        let (log, transactions) = (&mut self.partitions[lost.log], &mut self.transactions);
        for id in transactions.ids.values().filter(|id| id.log == lost.log) {
            let surviving = id
                .writes
                .iter()
                .rfind(|write| write.offset < lost.cut.0 && write.commit(log).is_some());
            let surviving = surviving
                .and_then(|write| write.entry())
                .map(|entry| (entry.producer_id, entry.producer_epoch));
            let writes = id
                .writes
                .iter()
                .filter(|write| lost.has(write.offset, write.coordinator_epoch));
            for entry in writes.filter_map(|write| write.entry()) {
                let (producer, epoch) = (entry.producer_id, entry.producer_epoch);
                // The coordinator will hand out a lost producer epoch again, so only later epochs are unaffected by the
                // loss.
                let sound = transactions.sound_epochs.entry(producer).or_default();
                *sound = (i32::from(epoch.0) + i32::from(surviving != Some((producer, epoch)))).max(*sound);
                log.record_damage(
                    lost.cause.clone(),
                    Harm::LostTransactionState.since(lost.cut.1).producer(producer),
                );
            }
        }
    }

    fn damage_groups(&mut self, lost: &Lost) {
        let (log, (end, since)) = (&self.partitions[lost.log], lost.cut);
        // A coordinator accumulates records before it appends them, so every change since the last surviving batch may
        // be lost.
        let surviving = log.committed_log.batches[..log.committed_log.count_below(end)].last();
        let (written, mut damage) = (surviving.map_or(SimTime(0), |batch| log.append_time(batch)), Vec::new());
        for index in self.groups.stored_in(log.id.partition) {
            let group = &self.groups.list()[index];
            if group.changed >= written {
                damage.push((log.id, Harm::LostGroupState.during(since, lost.until).group(index)));
            }
            for partition in group.offsets.partitions() {
                let is_lost =
                    |commit: &&OffsetCommit| commit.stored_at.is_some_and(|(_, at)| lost.has(at, commit.epoch));
                let Some(highest) = group
                    .offsets
                    .of(partition)
                    .filter(is_lost)
                    .filter_map(|commit| commit.offset)
                    .max()
                else {
                    continue;
                };
                let surviving = group.offsets.of(partition).rfind(|commit| {
                    commit
                        .stored_at
                        .is_none_or(|(_, at)| at < end && commit.is_among(&log.committed_log.batches))
                });
                // Compaction may have removed the surviving commit in favour of a lost one.
                let surviving = surviving
                    .filter(|_| log.cleaned_by <= end)
                    .and_then(|commit| commit.offset);
                let offsets = surviving.unwrap_or_default()..highest;
                damage.push((
                    partition,
                    Harm::LostCommits.during(since, lost.until).group(index).over(offsets),
                ));
            }
        }
        for (partition, extent) in damage {
            self.partition(partition).record_damage(lost.cause.clone(), extent);
        }
    }
}
