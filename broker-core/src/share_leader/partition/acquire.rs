//! Chooses the records that a fetch acquires.
//!
//! New records are acquired up to the end of a log batch, and are redelivered in the same groups. Once the delivery
//! count reaches half the limit, each further delivery halves the group, and the last delivery has a single record.
//! That way, a record that crashes its consumer does not use up the delivery attempts of its neighbours.

use alloc::vec::Vec;
use core::ops::{Range, RangeInclusive};

use super::window::{Lock, Run, count};
use super::{Policy, SharePartition, archive};
use crate::config::AcquireMode;
use crate::machine::Instant;
use crate::protocol::{AcquiredRecords, RecordBatch, RecordState};
use crate::trace::RecordCause;
use crate::types::{MemberId, Offset};

/// How many records a fetch wants.
#[derive(Clone, Copy)]
pub struct Demand {
    pub max_records: i64,
    pub batch_size: i64,
    pub mode: AcquireMode,
}

/// The data that was read from the log for a fetch.
#[derive(Clone, Copy)]
pub struct Fetched<'a> {
    /// Consecutive batches.
    pub batches: &'a [RecordBatch],
    /// The offsets of the aborted batches that the group's isolation level hides.
    pub aborted: &'a [Range<Offset>],
}

/// The available records in `offsets`, which one fetch acquires together.
struct Selection {
    offsets: Range<Offset>,
    records: i64,
    /// Whether the fetch must stop acquiring from this partition after this selection.
    is_throttled: bool,
}

impl SharePartition {
    /// The offset to read from; `None` if no record is available and the lock limit is reached.
    pub fn fetch_offset(&self, policy: Policy) -> Option<Offset> {
        match self.window.available(self.window.start()).next() {
            Some(run) => Some(run.offsets.start),
            None => (self.window.size() < policy.max_locks).then(|| self.window.end()),
        }
    }

    /// The offsets whose batches a fetch needs. Reading further would make the cost of each fetch grow with the
    /// backlog.
    pub fn next_read(&self, demand: Demand, policy: Policy) -> Option<RangeInclusive<Offset>> {
        let first = self.fetch_offset(policy)?;
        let mut needed = demand.max_records;
        let mut end = first;
        for run in self.window.available(first) {
            let records = needed.min(count(&run.offsets));
            needed -= records;
            end = match &run.batch {
                _ if policy.is_last_delivery(run) => run.offsets.start.next(),
                Some(batch) if demand.mode == AcquireMode::BatchOptimized || policy.is_throttled(run) => batch.end,
                _ => run.offsets.start.plus(records),
            };
            if needed == 0 || policy.is_throttled(run) {
                return Some(first..=end.plus(-1));
            }
        }
        if let Some(capacity) = self.capacity(policy) {
            end = self.window.end().plus(needed.min(capacity));
        }
        Some(first..=end.plus(-1))
    }

    /// Acquires records of `fetched` for a member. Transaction markers and offsets emptied by compaction are acquired
    /// too, and the member acknowledges them as gaps.
    pub fn acquire(
        &mut self,
        now: Instant,
        member: &MemberId,
        demand: Demand,
        fetched: Fetched<'_>,
        policy: Policy,
    ) -> Vec<AcquiredRecords> {
        // Kafka's log has no placeholder batches, so its read would start after them.
        let removed = fetched.batches.iter().take_while(|batch| batch.is_placeholder());
        let (removed, batches) = fetched.batches.split_at(removed.count());
        for batch in removed {
            self.window.extend_to(batch.next_offset());
            self.discard(batch.base_offset()..batch.next_offset(), RecordCause::Compacted);
            self.advance();
        }
        if self.quirks.share_batches_overlap {
            self.overlook_first_batch(batches);
        }
        let selected = self.select(demand, batches, policy);
        // Only a state write moves the start offset past aborted records. If they fill the window, nothing can be
        // acknowledged, so no write happens and the partition stalls permanently, as in Kafka 4.4.
        for offsets in fetched.aborted {
            self.discard(offsets.clone(), RecordCause::Aborted);
        }
        let lock = policy.lock_duration;
        let take = |run: &mut Run| {
            run.state = RecordState::Acquired;
            run.delivery_count = run.delivery_count.saturating_add(1);
            run.lock = Some(Lock {
                member: member.clone(),
                expires_at: now + lock,
            });
        };
        let mut acquired = Vec::new();
        for offsets in selected {
            let changes = self.transition(offsets, RecordCause::Acquired { lock }, Run::is_available, take);
            acquired.extend(changes.iter().map(|change| AcquiredRecords {
                first_offset: change.first_offset,
                last_offset: change.last_offset,
                delivery_count: change.delivery_count,
            }));
        }
        acquired
    }

    /// Archives available records that no member should get. This is not persisted, since any leader would reach the
    /// same result.
    fn discard(&mut self, offsets: Range<Offset>, cause: RecordCause) {
        self.transition(offsets, cause, Run::is_available, archive);
    }

    /// How many more offsets the lock limit allows in the window; `None` if the window is full.
    fn capacity(&self, policy: Policy) -> Option<i64> {
        Some(policy.max_locks - self.window.size()).filter(|capacity| *capacity > 0)
    }

    /// Chooses the offset ranges whose available records the fetch acquires.
    fn select(&mut self, mut demand: Demand, batches: &[RecordBatch], policy: Policy) -> Vec<Range<Offset>> {
        let mut selected = Vec::new();
        let Some((first, last)) = batches.first().zip(batches.last()) else {
            return selected;
        };
        let mut next = first.base_offset();
        let mut end = last.next_offset();
        match self.capacity(policy) {
            Some(capacity) => demand.max_records = demand.max_records.min(capacity),
            None => end = end.min(self.window.end()),
        }
        while demand.max_records > 0 {
            let run = self.window.available(next).next().cloned();
            let run = run.unwrap_or_else(|| Run::new(self.window.end()..end));
            let from = run.offsets.start.max(next);
            if from >= end {
                break;
            }
            let selection = match &run.batch {
                None => self.select_new(from..run.offsets.end.min(end), demand, batches),
                Some(batch) if !selected.is_empty() && self.has_throttled(from..batch.end, policy) => break,
                Some(batch) => self.select_again(from..batch.end.min(end), count(batch), demand, policy),
            };
            demand.max_records -= selection.records;
            next = selection.offsets.end;
            selected.push(selection.offsets);
            if selection.is_throttled {
                break;
            }
        }
        selected
    }

    /// Forms one in-flight batch at the start of `offsets`, a range that has never been delivered.
    fn select_new(&mut self, offsets: Range<Offset>, demand: Demand, batches: &[RecordBatch]) -> Selection {
        let needed = match demand.mode {
            AcquireMode::BatchOptimized => demand.max_records.min(demand.batch_size.max(1)),
            AcquireMode::RecordLimit => demand.max_records,
        };
        let needed_end = offsets.start.plus(needed).min(offsets.end);
        let last = &batches[batches.partition_point(|batch| batch.next_offset() < needed_end)];
        let aligned_end = if last.is_placeholder() {
            needed_end
        } else {
            last.next_offset().min(offsets.end)
        };
        let batch = offsets.start..aligned_end;
        self.window.extend_to(batch.end);
        self.window.update(batch.clone(), |run| run.batch = Some(batch.clone()));
        let offsets = match demand.mode {
            AcquireMode::BatchOptimized => batch,
            AcquireMode::RecordLimit => batch.start..needed_end,
        };
        Selection {
            records: count(&offsets),
            offsets,
            is_throttled: false,
        }
    }

    /// Selects records for redelivery from `offsets`, which lie within one in-flight batch of `batch_size` offsets.
    fn select_again(&self, offsets: Range<Offset>, batch_size: i64, demand: Demand, policy: Policy) -> Selection {
        let mut limit = match demand.mode {
            AcquireMode::BatchOptimized => i64::MAX,
            AcquireMode::RecordLimit => demand.max_records,
        };
        let mut selection = Selection {
            offsets: offsets.start..offsets.start,
            records: 0,
            is_throttled: false,
        };
        for run in self.window.available(offsets.start) {
            if run.offsets.start >= offsets.end {
                break;
            }
            if policy.is_last_delivery(run) {
                limit = 1;
            } else if policy.is_throttled(run) && !selection.is_throttled {
                let halvings = run.delivery_count - policy.throttle_from() + 1;
                let share = (batch_size >> halvings.min(63)).max(1);
                // Kafka stops only on selecting exactly `share` records, so `share` is ignored if already reached.
                if share > selection.records {
                    limit = limit.min(share);
                }
            }
            selection.is_throttled |= policy.is_throttled(run);
            if selection.records >= limit {
                break;
            }
            let candidates = run.offsets.start.max(offsets.start)..run.offsets.end.min(offsets.end);
            let records = count(&candidates).min(limit - selection.records);
            selection.records += records;
            selection.offsets.end = candidates.start.plus(records);
        }
        selection
    }

    fn has_throttled(&self, offsets: Range<Offset>, policy: Policy) -> bool {
        let runs = self.window.available(offsets.start);
        runs.take_while(|run| run.offsets.start < offsets.end)
            .any(|run| policy.is_throttled(run))
    }

    /// Implements the quirk `share-batches-overlap`: an in-flight batch that starts between the log batch's base offset
    /// and the start offset is overlooked, so its records count as new.
    fn overlook_first_batch(&mut self, batches: &[RecordBatch]) {
        let start = self.window.start();
        let in_flight = self.window.run_at(start).and_then(|run| run.batch.clone());
        if let Some((in_flight, read)) = in_flight.zip(batches.first())
            && (read.base_offset().next()..start).contains(&in_flight.start)
        {
            self.window
                .update(in_flight, |run| *run = Run::new(run.offsets.clone()));
        }
    }
}

impl Policy {
    /// The delivery count from which records are delivered in smaller groups.
    fn throttle_from(self) -> u16 {
        (self.delivery_limit - self.delivery_limit / 2).max(2)
    }

    fn is_throttled(self, run: &Run) -> bool {
        run.delivery_count >= self.throttle_from()
    }

    fn is_last_delivery(self, run: &Run) -> bool {
        self.is_throttled(run) && run.delivery_count == self.delivery_limit - 1
    }
}
