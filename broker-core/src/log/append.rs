//! Appending: the checks before, and what a batch changes.

use super::producer_state::{BATCHES_TO_RETAIN, BatchMetadata, ProducerBatch};
use super::segment::{BatchEntry, Segment};
use super::{AppendOutcome, Log, VerificationGuard};
use crate::disk::DiskOp;
use crate::machine::Context;
use crate::protocol::{ErrorCode, RecordBatch};
use crate::trace::{self, Branch, Event, ReplicaRole};
use crate::types::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence, Timestamp, TimestampType};

/// Who asks a leader to append a batch.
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
    /// Who wrote it.
    pub writer: Writer,
    /// Whether the first batch of a transaction needs a valid guard (`transaction.partition.verification.enable`).
    pub needs_guard: bool,
    /// From [`Log::begin_verification`], once the coordinator has agreed.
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
    /// Stamps and appends a producer's batch, after the checks of idempotence (KIP-98): a duplicate of one of the
    /// producer's last five batches is found, a gap is refused. Control batches are taken; refusing those of clients
    /// is the caller's part, as are the checks of single records.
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

    /// As [`Log::append_as_leader`], with the checks that apply to `origin`.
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

    /// Appends a batch as the leader stamped it.
    pub fn append_as_follower(&mut self, ctx: &mut Context<'_>, batch: &RecordBatch) -> Result<(), ErrorCode> {
        if self.is_offline() {
            return Err(ErrorCode::KafkaStorageError);
        }
        // The leader may have cleaned away what stood on both sides of this log's end.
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
        self.take_in(batch);
        let unasked = self.log_end_offset().0 - self.asked_end.0;
        if unasked as u64 >= self.config.flush_messages {
            self.flush(ctx);
        }
    }

    /// Behind a cut that is not durable no segment begins. A power loss could keep that and undo the cut: if the old batches
    /// ended just there, the new ones would continue them, and no leader could tell from the last epoch.
    pub(super) fn may_roll(&self) -> bool {
        self.unsynced_cut
            .is_none_or(|cut| cut < self.flushed_end || cut == self.log_end_offset())
    }

    /// Lets the next batch stand at the front of a file: that of the next segment, and the active one is closed, or that
    /// of the active one, if it is empty.
    ///
    /// Unlike Kafka, it does so behind a cut that may not be durable. In the same file a power loss could leave a sector
    /// of the new batch beside one of the old: the new base offset and leader epoch, which lie outside the CRC, and the
    /// old records. Kafka would not have closed the segment, so that is no reason to flush it.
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

    /// A batch stands in the active segment's file: segment, epochs, producers and tail learn of it.
    #[inline]
    pub(super) fn take_in(&mut self, batch: RecordBatch) {
        let active = self.segments.last_mut().expect("a log has an active segment");
        let entry = BatchEntry::new(&batch, active.size);
        self.take_in_entry(entry);
        self.tail.push(batch);
    }

    /// The same for a batch that is known by its header, without the tail.
    #[inline]
    pub(super) fn take_in_entry(&mut self, entry: BatchEntry) {
        if entry.leader_epoch >= LeaderEpoch(0) && self.epochs.latest() != Some(entry.leader_epoch) {
            // An epoch that was begun here, as leader, has no record: the log goes on without it.
            self.epochs.truncate_from_end(entry.base_offset);
            self.epochs.assign(entry.leader_epoch, entry.base_offset);
        }
        if let Some(producer_batch) = entry.producer_batch() {
            if producer_batch.is_transactional {
                self.transactions.take_in(&producer_batch, &self.producers);
                self.verifications.take_in(&producer_batch);
            }
            self.producers.update(&producer_batch);
        }
        let active = self.segments.last_mut().expect("a log has an active segment");
        active.push_entry(entry);
    }
}

/// A batch that a producer sent, for the checks of idempotence; its offsets are not known yet.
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
