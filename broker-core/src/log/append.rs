//! Appending batches: validation, segment rolling, and updates of the log's state.

use super::producer_state::{BATCHES_TO_RETAIN, BatchMetadata, ProducerBatch};
use super::segment::{BatchEntry, Segment};
use super::{AppendOutcome, Log, VerificationGuard};
use crate::disk::DiskOp;
use crate::machine::Context;
use crate::protocol::{ErrorCode, RecordBatch};
use crate::trace::{self, Branch, Event, ReplicaRole};
use crate::types::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence, Timestamp, TimestampType};

/// The kind of writer that asks a leader to append a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Writer {
    /// A producer.
    Client,
    /// A coordinator, whose batches have no sequence numbers.
    Coordinator,
}

/// Where a batch comes from, which decides how a leader checks it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AppendOrigin {
    pub writer: Writer,
    /// Whether the first batch of a transaction needs a valid guard (`transaction.partition.verification.enable`).
    pub needs_guard: bool,
    /// The guard from [`Log::begin_verification`], once the transaction coordinator has verified the partition.
    pub guard: Option<VerificationGuard>,
}

impl AppendOrigin {
    /// A writer whose transactions are not verified.
    pub const fn unverified(writer: Writer) -> AppendOrigin {
        AppendOrigin {
            writer,
            needs_guard: false,
            guard: None,
        }
    }
}

impl Log {
    /// Assigns offsets and the leader epoch to a producer's batch, and appends it after the idempotence checks
    /// (KIP-98): a duplicate of one of the producer's last five batches is detected, and a sequence gap is rejected.
    /// Control batches are accepted. The caller must reject those from clients, and validate the individual records.
    ///
    /// # Panics
    /// When `epoch` is below the log's latest: a leader's epoch is the largest of all.
    pub fn append_as_leader(
        &mut self,
        ctx: &mut Context<'_>,
        batch: &RecordBatch,
        epoch: LeaderEpoch,
    ) -> Result<AppendOutcome, ErrorCode> {
        self.append_from(ctx, batch, epoch, AppendOrigin::unverified(Writer::Client))
    }

    /// Like [`Log::append_as_leader`], with the checks that apply to `origin`.
    ///
    /// # Panics
    /// When `epoch` is below the log's latest.
    pub fn append_from(
        &mut self,
        ctx: &mut Context<'_>,
        batch: &RecordBatch,
        epoch: LeaderEpoch,
        origin: AppendOrigin,
    ) -> Result<AppendOutcome, ErrorCode> {
        if self.is_offline() {
            return Err(ErrorCode::KafkaStorageError);
        }
        assert!(
            self.latest_epoch().is_none_or(|latest| latest <= epoch),
            "{}: appends as leader of epoch {epoch} behind epoch {:?}",
            self.partition,
            self.latest_epoch()
        );
        let count = batch.count();
        if count < 1 || batch.last_offset_delta() != count - 1 {
            return Err(ErrorCode::InvalidRecord);
        }
        if batch.producer_id() >= ProducerId(0)
            && let Some(known) = self.check_producer(&unstamped_producer_batch(batch, origin.writer)?, origin)?
        {
            ctx.out.reached(Branch::DuplicateFound);
            return Ok(AppendOutcome::Duplicate {
                base_offset: known.base_offset,
                last_offset: known.last_offset,
            });
        }
        let mut stamped = batch.stamped(self.log_end_offset(), epoch);
        if self.config.timestamp_type == TimestampType::LogAppendTime {
            stamped = stamped.with_timestamps(TimestampType::LogAppendTime, ctx.wall);
        }
        let outcome = AppendOutcome::Appended {
            base_offset: stamped.base_offset(),
            last_offset: stamped.last_offset(),
        };
        self.append(ctx, stamped, ReplicaRole::Leader);
        Ok(outcome)
    }

    /// Checks a batch against the producer state and the verifications, in Kafka's order. `Some` if it is a duplicate.
    fn check_producer(&self, batch: &ProducerBatch, origin: AppendOrigin) -> Result<Option<BatchMetadata>, ErrorCode> {
        let remembered = match self.config.quirks.dedupe_window_missing {
            false => BATCHES_TO_RETAIN,
            true => 1,
        };
        let checked = match (self.producers.check(batch, remembered), origin.writer) {
            (Ok(Some(_)) | Err(ErrorCode::OutOfOrderSequenceNumber), Writer::Coordinator) => Ok(None),
            (checked, _) => checked,
        };
        if batch.is_control || matches!(checked, Ok(Some(_)) | Err(ErrorCode::InvalidProducerEpoch)) {
            return checked;
        }
        let producer = self.producers.get(batch.producer_id);
        if batch.is_transactional && origin.needs_guard {
            let is_ongoing = producer.is_some_and(|producer| producer.has_ongoing_transaction(batch.producer_epoch));
            let is_verified = origin.guard.is_some() && origin.guard == self.verifications.guard(batch.producer_id);
            if !is_ongoing && !is_verified {
                return Err(ErrorCode::InvalidTxnState);
            }
        }
        if origin.writer == Writer::Client && !self.verifications.allows_sequence(batch, producer) {
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }
        checked
    }

    /// Appends a batch with the offsets and the epoch that the leader gave it.
    pub fn append_as_follower(&mut self, ctx: &mut Context<'_>, batch: &RecordBatch) -> Result<(), ErrorCode> {
        if self.is_offline() {
            return Err(ErrorCode::KafkaStorageError);
        }
        // After compaction on the leader, a placeholder batch may span this log's end offset. Take only the part from
        // there on.
        let rest = batch.beginning_at(self.log_end_offset());
        let batch = rest.as_ref().unwrap_or(batch);
        if batch.base_offset() != self.log_end_offset() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        if batch.leader_epoch() < self.last_epoch() {
            return Err(ErrorCode::InvalidRecord);
        }
        self.append(ctx, batch.clone(), ReplicaRole::Follower);
        Ok(())
    }

    fn append(&mut self, ctx: &mut Context<'_>, batch: RecordBatch, role: ReplicaRole) {
        let active = self.active();
        let is_full = active.size + batch.size() > self.config.segment_bytes
            || active.index_entries(self.config.index_interval_bytes) >= self.config.max_index_entries;
        let time = match batch.max_timestamp() {
            Timestamp::NONE => ctx.wall,
            time => time,
        };
        let is_due = is_full || active.is_aged_at(time, self.config.segment_ms);
        if active.may_have_cut_bytes || is_due && self.may_roll() {
            if is_due && active.size > 0 {
                self.flush(ctx);
            }
            self.begin_file(ctx, role);
        } else if is_due {
            ctx.out.reached(Branch::RollPutOff);
            self.flush(ctx);
        }
        let active = self.segments.last_mut().expect("a log has an active segment");
        active.written_at(ctx.wall, time);
        ctx.out.disk(DiskOp::Write {
            file: self.active().file(self.partition),
            at: self.active().size,
            bytes: batch.bytes().clone(),
        });
        ctx.out.trace(Event::Appended(trace::Appended {
            partition: self.partition,
            role,
            batch: batch.clone(),
        }));
        self.track(batch);
        let unflushed = self.log_end_offset().0 - self.requested_end.0;
        if unflushed as u64 >= self.config.flush_messages {
            self.flush(ctx);
        }
    }

    /// Whether a new segment may be rolled, which is unsafe after a truncation that is not durable yet. A power loss
    /// could keep the new segment but undo the truncation. If the restored batches ended exactly at the new segment's
    /// base offset, the log would look contiguous, and a leader, which compares only the last epoch, could not detect
    /// them.
    pub(super) fn may_roll(&self) -> bool {
        self.unsynced_truncation
            .is_none_or(|cut| cut < self.flushed_end || cut == self.log_end_offset())
    }

    /// Makes the next batch the first in its file: rolls a new segment or, if the active one is empty, removes its old
    /// file.
    ///
    /// Unlike in Kafka, this also happens after a truncation that may not be durable. Within one file, a power loss
    /// could mix sectors of the old and the new batch: the new base offset and leader epoch, which the CRC does not
    /// cover, with the old records. Kafka would not have rolled here, so this roll does not flush the segment.
    fn begin_file(&mut self, ctx: &mut Context<'_>, role: ReplicaRole) {
        let active = self.segments.last_mut().expect("a log has an active segment");
        if active.size > 0 {
            self.push_segment(ctx, role);
        } else if core::mem::take(&mut active.may_have_cut_bytes) {
            let file = active.file(self.partition);
            ctx.out.disk(DiskOp::Remove { file });
        }
    }

    /// Closes the active segment, and flushes it as Kafka does.
    pub(super) fn begin_segment(&mut self, ctx: &mut Context<'_>, role: ReplicaRole) {
        self.flush(ctx);
        self.push_segment(ctx, role);
    }

    fn push_segment(&mut self, ctx: &mut Context<'_>, role: ReplicaRole) {
        let base_offset = self.log_end_offset();
        let mut segment = Segment::new(base_offset);
        let jitter = self.config.segment_jitter_ms.min(self.config.segment_ms);
        if jitter > 0 {
            segment.jitter_ms = ctx.rng.below(jitter);
        }
        self.segments.push(segment);
        self.index_if_settled(ctx, self.segments.len() - 2);
        ctx.out.trace(Event::SegmentBegun(trace::SegmentBegun {
            partition: self.partition,
            role,
            base_offset,
        }));
    }

    /// Updates the segment, epochs, producer state and tail cache for a batch in the active segment's file.
    #[inline]
    pub(super) fn track(&mut self, batch: RecordBatch) {
        let active = self.segments.last_mut().expect("a log has an active segment");
        let entry = BatchEntry::new(&batch, active.size);
        self.track_entry(entry);
        self.tail.push(batch);
    }

    /// Like [`Log::track`] for a batch of which only the header is known. Does not update the tail cache.
    #[inline]
    pub(super) fn track_entry(&mut self, entry: BatchEntry) {
        if entry.leader_epoch >= LeaderEpoch(0) && self.epochs.latest() != Some(entry.leader_epoch) {
            // Drop any epoch that this replica began as leader without writing a record.
            self.epochs.truncate_from_end(entry.base_offset);
            self.epochs.assign(entry.leader_epoch, entry.base_offset);
        }
        if let Some(producer_batch) = entry.producer_batch() {
            if producer_batch.is_transactional {
                self.transactions.track(&producer_batch, &self.producers);
                self.verifications.track(&producer_batch);
            }
            self.producers.update(&producer_batch);
        }
        let active = self.segments.last_mut().expect("a log has an active segment");
        active.push_entry(entry);
    }
}

/// The header of a producer's batch, for the idempotence checks. Its offsets are not assigned yet.
fn unstamped_producer_batch(batch: &RecordBatch, writer: Writer) -> Result<ProducerBatch, ErrorCode> {
    let is_control = batch.is_control();
    let needs_sequence = !is_control && writer == Writer::Client;
    if batch.producer_epoch() < ProducerEpoch(0) || (needs_sequence && batch.base_sequence().0 < 0) {
        return Err(ErrorCode::InvalidRecord);
    }
    Ok(ProducerBatch {
        producer_id: batch.producer_id(),
        producer_epoch: batch.producer_epoch(),
        base_sequence: if is_control {
            Sequence::NONE
        } else {
            batch.base_sequence()
        },
        last_sequence: if is_control {
            Sequence::NONE
        } else {
            batch.last_sequence()
        },
        base_offset: batch.base_offset(),
        last_offset: batch.last_offset(),
        timestamp: batch.max_timestamp(),
        is_control,
        is_transactional: batch.is_transactional(),
        marker: batch.end_txn_marker().filter(|_| batch.is_transactional()),
    })
}
