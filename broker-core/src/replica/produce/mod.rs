//! Serves Produce requests: appends immediately, and responds once the replicas that `acks` requires have the batch.

use alloc::vec::Vec;
use core::time::Duration;

use crate::log::{AppendOrigin, AppendOutcome, Writer};
use crate::machine::{Context, ReplyTo};
use crate::protocol::{Acks, ErrorCode, ProducePartitionResponse, ProduceRequest, ProduceResponse, RecordBatch};
use crate::replica::partition::{Moved, Partition};
use crate::replica::purgatory::ParkedId;
use crate::replica::state::View;
use crate::replica::waiter::Waiter;
use crate::replica::{Replicas, Verified, not_led};
use crate::sorted::SortedMap;
use crate::trace::{self, Event};
use crate::types::{Offset, Timestamp, TimestampType, TopicPartition};

/// A Produce request or a marker that waits for replicas or for the local disk.
pub(super) struct ParkedProduce {
    pub waiter: Waiter,
    pub acks: Acks,
    /// One entry per partition, in request order.
    pub partitions: Vec<ParkedAppend>,
    /// The number of partitions that still wait.
    pub waiting: usize,
}

/// The append to one partition within a parked Produce request.
pub(super) struct ParkedAppend {
    pub response: ProducePartitionResponse,
    /// First and last offset, once appended.
    pub offsets: Option<(Offset, Offset)>,
    pub isr_at_append: u32,
    pub waiting: bool,
}

impl Replicas {
    /// Appends a producer's batches (Kafka's `ReplicaManager.appendRecords`). Responds immediately, or parks the
    /// request until the replicas have the batches or it times out. With `acks=0` there is no response.
    pub fn on_produce(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: ProduceRequest) {
        match request.partitions.iter().any(|(_, batch)| batch.is_transactional()) {
            true => self.verify_produce(ctx, reply_to, request),
            false => self.produce(ctx, Waiter::Producer(reply_to), &request, &SortedMap::new()),
        }
    }

    /// Appends the batches of a request, except those that have failed their verification.
    pub(super) fn produce(
        &mut self,
        ctx: &mut Context<'_>,
        waiter: Waiter,
        request: &ProduceRequest,
        verified: &SortedMap<TopicPartition, Verified>,
    ) {
        let append = |(id, batch): &(TopicPartition, RecordBatch)| match verified.get(id).copied().unwrap_or(Ok(None)) {
            Ok(guard) => self.append(ctx, request.acks, *id, batch, self.origin(Writer::Client, guard)),
            Err(error) => self.refused(*id, error, false),
        };
        let appends = request.partitions.iter().map(append).collect();
        self.await_appends(ctx, waiter, request.acks, request.timeout, appends);
        self.settle_led(ctx);
    }

    /// Responds now if no append has to wait, and parks the request otherwise.
    pub(super) fn await_appends(
        &mut self,
        ctx: &mut Context<'_>,
        waiter: Waiter,
        acks: Acks,
        timeout: Duration,
        appends: Vec<ParkedAppend>,
    ) {
        let parked = ParkedProduce {
            waiter,
            acks,
            waiting: appends.iter().filter(|append| append.waiting).count(),
            partitions: appends,
        };
        if parked.waiting == 0 {
            self.respond(ctx, parked);
        } else {
            self.park_produce(ctx, timeout, parked);
        }
    }

    fn append(
        &mut self,
        ctx: &mut Context<'_>,
        acks: Acks,
        id: TopicPartition,
        batch: &RecordBatch,
        origin: AppendOrigin,
    ) -> ParkedAppend {
        let append = self.try_append(ctx, acks, id, batch, origin).unwrap_or_else(|error| {
            // Kafka includes the log start offset only with errors that come from the batch's content or from the ISR.
            let has_start = !matches!(
                error,
                ErrorCode::NotLeaderOrFollower
                    | ErrorCode::MessageTooLarge
                    | ErrorCode::RecordListTooLarge
                    | ErrorCode::KafkaStorageError
                    | ErrorCode::InvalidTopic
            );
            self.refused(id, error, has_start)
        });
        if !append.waiting {
            self.trace_response(ctx, acks, &append);
        }
        append
    }

    fn refused(&self, id: TopicPartition, error: ErrorCode, has_start: bool) -> ParkedAppend {
        let partition = self.partitions.get(&id);
        let start = partition
            .filter(|_| has_start)
            .map(|partition| partition.log().log_start_offset());
        ParkedAppend {
            response: ProducePartitionResponse {
                partition: id,
                error,
                base_offset: None,
                log_append_time: None,
                log_start_offset: start.unwrap_or(Offset(-1)),
                current_leader: partition
                    .filter(|_| error == ErrorCode::NotLeaderOrFollower)
                    .map(|partition| partition.current_leader()),
            },
            offsets: None,
            isr_at_append: partition.map_or(0, |partition| partition.isr().len() as u32),
            waiting: false,
        }
    }

    pub(super) fn try_append(
        &mut self,
        ctx: &mut Context<'_>,
        acks: Acks,
        id: TopicPartition,
        batch: &RecordBatch,
        origin: AppendOrigin,
    ) -> Result<ParkedAppend, ErrorCode> {
        let partition = self.partitions.get_mut(&id);
        let Some(partition) = partition.filter(|partition| partition.leads()) else {
            return Err(self.refine_error(id, not_led(self.partitions.get(&id))));
        };
        if origin.writer == Writer::Client && self.watched.contains(&id.topic) {
            return Err(ErrorCode::InvalidTopic);
        }
        // Kafka's `LogValidator`: clients are not allowed to write control records.
        if origin.writer == Writer::Client && batch.is_control() {
            return Err(ErrorCode::InvalidRecord);
        }
        let isr_at_append = partition.isr().len();
        let (outcome, moved) = self::append(ctx, self.local.view(), partition, acks, batch, origin)?;
        self.moved.push((id, moved));
        let (AppendOutcome::Appended {
            base_offset,
            last_offset,
        }
        | AppendOutcome::Duplicate {
            base_offset,
            last_offset,
        }) = outcome;
        let reached = match acks {
            Acks::None => Offset(i64::MAX),
            Acks::Leader => partition.log().ackable_end(),
            Acks::All if self.quirks.ack_before_isr => partition.log().ackable_end(),
            Acks::All => partition.high_watermark(),
        };
        Ok(ParkedAppend {
            response: ProducePartitionResponse {
                partition: id,
                error: ErrorCode::None,
                base_offset: Some(base_offset),
                log_append_time: partition.stamps_records().then_some(ctx.wall),
                log_start_offset: partition.log().log_start_offset(),
                current_leader: None,
            },
            offsets: Some((base_offset, last_offset)),
            isr_at_append: isr_at_append as u32,
            waiting: reached <= last_offset,
        })
    }

    fn park_produce(&mut self, ctx: &mut Context<'_>, timeout: Duration, parked: ParkedProduce) {
        let acks = parked.acks;
        let waiting: Vec<(TopicPartition, Offset)> = parked
            .partitions
            .iter()
            .filter(|append| append.waiting)
            .filter_map(|append| Some((append.response.partition, append.offsets?.1.next())))
            .collect();
        let request = self.produces.insert(ctx.now + timeout, parked);
        let for_isr = acks == Acks::All && !self.quirks.ack_before_isr;
        let queue = if for_isr { &mut self.for_isr } else { &mut self.for_disk };
        for (id, required) in waiting {
            queue.push(id, required, request);
        }
    }

    /// Completes the partition's parked appends whose required offset has been reached.
    #[inline]
    pub(super) fn complete_appends(&mut self, ctx: &mut Context<'_>, id: TopicPartition) {
        while let Some((request, error)) = self.next_reached(id) {
            self.complete_append(ctx, request, id, error);
        }
    }

    fn next_reached(&mut self, id: TopicPartition) -> Option<(ParkedId, ErrorCode)> {
        let partition = self.partitions.get(&id)?;
        if let Some(request) = self.for_isr.pop_reached(id, partition.high_watermark()) {
            // All in-sync replicas have the batch, but the ISR may have shrunk below `min.insync.replicas` since the
            // append.
            let enough = partition.isr().len() >= partition.min_insync_replicas();
            let error = if enough {
                ErrorCode::None
            } else {
                ErrorCode::NotEnoughReplicasAfterAppend
            };
            return Some((request, error));
        }
        let request = self.for_disk.pop_reached(id, partition.log().ackable_end())?;
        Some((request, ErrorCode::None))
    }

    /// Fails all requests that wait on a partition which this broker no longer leads in the same epoch.
    pub(super) fn refuse_waiting(&mut self, ctx: &mut Context<'_>, id: TopicPartition) {
        self.refuse_appends(ctx, id, ErrorCode::NotLeaderOrFollower);
        self.complete_deletions(ctx);
        self.notify_all_readers(ctx, id);
    }

    /// Fails the partition's parked appends with `error`.
    pub(super) fn refuse_appends(&mut self, ctx: &mut Context<'_>, id: TopicPartition, error: ErrorCode) {
        let for_isr = self.for_isr.drain(id);
        for request in for_isr.into_iter().chain(self.for_disk.drain(id)) {
            self.complete_append(ctx, request, id, error);
        }
    }

    /// Notifies the partition's parked fetches, its coordinator and the share partition leader that its state has
    /// changed.
    pub(super) fn notify_all_readers(&mut self, ctx: &mut Context<'_>, id: TopicPartition) {
        self.notify_readers(id, |_| true);
        self.complete_fetches(ctx, id);
        self.report_leadership(id);
        self.notify_share_leader(id);
    }

    fn complete_append(&mut self, ctx: &mut Context<'_>, request: ParkedId, id: TopicPartition, error: ErrorCode) {
        let Some(parked) = self.produces.get_mut(request) else {
            return;
        };
        let waits = |append: &&mut ParkedAppend| append.response.partition == id && append.waiting;
        let Some(append) = parked.partitions.iter_mut().find(waits) else {
            return;
        };
        append.waiting = false;
        fail(append, error);
        parked.waiting -= 1;
        let done = parked.waiting == 0;
        let acks = parked.acks;
        let index = parked
            .partitions
            .iter()
            .position(|append| append.response.partition == id);
        let parked = self.produces.get(request).expect("it was just there");
        if let Waiter::Producer(_) = parked.waiter {
            self.trace_response(ctx, acks, &parked.partitions[index.expect("it was just found")]);
        }
        if done && let Some(parked) = self.produces.remove(request) {
            self.respond(ctx, parked);
        }
    }

    /// Responds to a request that has timed out. Partitions that still wait get REQUEST_TIMED_OUT.
    pub(super) fn expire_produce(&mut self, ctx: &mut Context<'_>, mut parked: ParkedProduce) {
        for append in parked.partitions.iter_mut().filter(|append| append.waiting) {
            append.waiting = false;
            fail(append, ErrorCode::RequestTimedOut);
            if let Waiter::Producer(_) = parked.waiter {
                self.trace_response(ctx, parked.acks, append);
            }
        }
        self.respond(ctx, parked);
    }

    fn respond(&mut self, ctx: &mut Context<'_>, parked: ParkedProduce) {
        let mut partitions = parked.partitions.into_iter().map(|append| append.response);
        match parked.waiter {
            Waiter::Marker(id) => self.markers.results.extend(partitions.map(|result| (id, result.error))),
            Waiter::Disconnected(connection) => self.quotas.charge_disconnected(ctx.now, connection),
            // With `acks=0` there is no response. Closing the connection signals the error, and makes the client
            // refresh its metadata (Kafka's `KafkaApis.handleProduceRequest`).
            Waiter::Producer(reply_to) if parked.acks == Acks::None => {
                self.quotas.charge_produce(ctx, reply_to);
                if partitions.any(|result| !result.error.is_ok()) {
                    ctx.out.hang_up(reply_to.connection);
                }
            }
            Waiter::Producer(reply_to) => {
                let partitions = partitions.collect();
                let throttle_time_ms = self.quotas.charge_produce(ctx, reply_to);
                ctx.out.respond(
                    reply_to,
                    ProduceResponse {
                        throttle_time_ms,
                        partitions,
                    }
                    .into(),
                );
            }
        }
    }

    fn trace_response(&self, ctx: &mut Context<'_>, acks: Acks, append: &ParkedAppend) {
        let id = append.response.partition;
        let Some(partition) = self.partitions.get(&id) else {
            return;
        };
        ctx.out.trace(Event::ProduceAnswered(trace::ProduceAnswered {
            partition: id,
            acks,
            error: append.response.error,
            offsets: append.offsets,
            leader_epoch: partition.leader_epoch(),
            high_watermark: partition.high_watermark(),
            isr_at_append: append.isr_at_append,
            min_insync_replicas: partition.min_insync_replicas() as u32,
        }));
    }
}

/// Appends a batch, if it is not too large and the ISR is large enough for `acks`.
pub(super) fn append(
    ctx: &mut Context<'_>,
    view: View<'_>,
    partition: &mut Partition,
    acks: Acks,
    batch: &RecordBatch,
    origin: AppendOrigin,
) -> Result<(AppendOutcome, Moved), ErrorCode> {
    if batch.size() > partition.max_message_bytes() {
        return Err(ErrorCode::MessageTooLarge);
    }
    if acks == Acks::All && partition.isr().len() < partition.min_insync_replicas() {
        return Err(ErrorCode::NotEnoughReplicas);
    }
    // Reject unreadable records, as Kafka's `LogValidator` does.
    let plain = batch.decompressed(view.codecs).map_err(|_| ErrorCode::InvalidRecord)?;
    if batch.compression() != 0 && plain.has_record_above(partition.config().max_decompressed_message_bytes) {
        return Err(ErrorCode::InvalidRecord);
    }
    let (mut have_keys, mut in_time) = (true, true);
    let mut newest = Timestamp::NONE;
    for record in plain.views() {
        let record = record.map_err(|_| ErrorCode::InvalidRecord)?;
        newest = newest.max(record.timestamp);
        if record.key.is_none() && partition.is_compacted() {
            have_keys = false;
        } else {
            in_time &= partition.accepts_timestamp(record.timestamp, batch.timestamp_type(), ctx.wall);
        }
    }
    if !in_time {
        return Err(ErrorCode::InvalidTimestamp);
    }
    if !have_keys {
        return Err(ErrorCode::InvalidRecord);
    }
    let mut batch = match partition.compression() {
        Some(codec) if codec as i16 != batch.compression() && !batch.is_control() => {
            plain.compressed(codec, view.codecs)
        }
        _ => batch.clone(),
    };
    if batch.size() > partition.max_message_bytes() {
        return Err(ErrorCode::MessageTooLarge);
    }
    if batch.size() > partition.config().segment_bytes {
        return Err(ErrorCode::RecordListTooLarge);
    }
    // Retention must use the records' actual timestamps, so correct the header if the producer wrote something else
    // there.
    if (batch.timestamp_type(), batch.max_timestamp()) != (TimestampType::CreateTime, newest) {
        batch = batch.with_timestamps(TimestampType::CreateTime, newest);
    }
    partition.append(ctx, view, &batch, origin)
}

fn fail(append: &mut ParkedAppend, error: ErrorCode) {
    append.response.error = error;
    if !error.is_ok() {
        append.response.base_offset = None;
    }
}

#[cfg(test)]
mod tests;
