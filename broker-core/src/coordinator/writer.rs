//! How a coordinator writes to its partition: it collects records for a while
//! (`group.coordinator.append.linger.ms`), and appends them as one batch.

use core::time::Duration;

use crate::machine::{Context, Instant};
use crate::protocol::{BatchBuilder, ErrorCode, RecordBatch};
use crate::replica::{Replicas, VerificationGuard};
use crate::types::{Offset, TopicPartition};

/// The only writer of a partition, so a record's offset is known before it is appended.
pub(crate) struct Writer {
    partition: TopicPartition,
    linger: Duration,
    /// The offset that the next record will get.
    end: Offset,
    /// The records that are not in the log yet.
    pending: Option<Pending>,
}

struct Pending {
    batch: BatchBuilder,
    base_offset: Offset,
    due: Instant,
}

/// The key and the value of a record.
pub(crate) type Encoded<'a> = (&'a [u8], Option<&'a [u8]>);

impl Writer {
    /// The writer of a log that ends at `end`.
    pub(super) fn new(partition: TopicPartition, linger: Duration, end: Offset) -> Writer {
        Writer {
            partition,
            linger,
            end,
            pending: None,
        }
    }

    /// The offset after the last accepted record.
    pub fn end(&self) -> Offset {
        self.end
    }

    /// When the pending batch is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.pending.as_ref().map(|pending| pending.due)
    }

    /// Adds records, all to the same batch, and returns the offset of the first.
    pub fn write(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        records: &[Encoded<'_>],
    ) -> Result<Offset, ErrorCode> {
        let (base_offset, count) = (self.end, records.len());
        if count == 0 {
            return Ok(base_offset);
        }
        let max_bytes = replicas.max_message_bytes(self.partition).unwrap_or(0);
        match &mut self.pending {
            Some(pending) if size_with(&pending.batch, records) <= max_bytes => {
                for &(key, value) in records {
                    pending.batch.push(ctx.wall, Some(key), value, &[]);
                }
            }
            _ => {
                let batch = self.build(ctx, replicas, records)?;
                self.flush(ctx, replicas)?;
                let due = ctx.now + self.linger;
                self.pending = Some(Pending {
                    batch,
                    base_offset,
                    due,
                });
            }
        }
        self.end = base_offset.plus(count as i64);
        self.flush_if_due(ctx, replicas)?;
        Ok(base_offset)
    }

    /// Puts records into a new batch.
    pub fn build(
        &self,
        ctx: &Context<'_>,
        replicas: &Replicas,
        records: &[Encoded<'_>],
    ) -> Result<BatchBuilder, ErrorCode> {
        let max_bytes = replicas
            .max_message_bytes(self.partition)
            .ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let mut batch = BatchBuilder::new();
        for &(key, value) in records {
            batch.push(ctx.wall, Some(key), value, &[]);
        }
        if batch.size() > max_bytes {
            return Err(ErrorCode::MessageTooLarge);
        }
        Ok(batch)
    }

    /// Appends a batch at once, after the pending one. Returns its base offset. A transactional batch needs the `guard`
    /// from verifying its transaction with the transaction coordinator.
    pub fn append(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        batch: &RecordBatch,
        guard: Option<VerificationGuard>,
    ) -> Result<Offset, ErrorCode> {
        self.flush(ctx, replicas)?;
        let base_offset = match batch.is_transactional() && !batch.is_control() {
            true => replicas.append_transactional_for_coordinator(ctx, self.partition, batch, guard)?,
            false => replicas.append_for_coordinator(ctx, self.partition, batch)?,
        };
        self.end = self.end.max(base_offset.plus(batch.count().into()));
        Ok(base_offset)
    }

    pub(super) fn flush_if_due(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas) -> Result<(), ErrorCode> {
        match self.deadline() {
            Some(due) if due <= ctx.now => self.flush(ctx, replicas),
            _ => Ok(()),
        }
    }

    /// Appends the pending batch, if there is one.
    fn flush(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas) -> Result<(), ErrorCode> {
        let Some(pending) = self.pending.take() else {
            return Ok(());
        };
        let appended = replicas.append_for_coordinator(ctx, self.partition, &pending.batch.build());
        let error = match appended {
            Ok(base_offset) if base_offset == pending.base_offset => return Ok(()),
            // The offsets differ from the predicted ones, so an earlier batch was rejected.
            Ok(_) => ErrorCode::NotLeaderOrFollower,
            Err(error) => error,
        };
        replicas.report_leadership(self.partition);
        Err(error)
    }
}

/// An upper bound on the size of `batch` after adding `records`, in bytes.
fn size_with(batch: &BatchBuilder, records: &[Encoded<'_>]) -> u64 {
    let sizes = records
        .iter()
        .map(|&(key, value)| batch.size_with(Some(key), value, &[]) - batch.size());
    batch.size() + sizes.sum::<u64>()
}
