//! ListOffsets and OffsetForLeaderEpoch: lookups of the earliest offset, the latest offset, the offset for a timestamp,
//! and the end of an epoch.

use alloc::vec::Vec;

use crate::log::{FileRead, Read};
use crate::machine::{Context, ReplyTo};
use crate::protocol::{
    Codecs, ErrorCode, IsolationLevel, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetSpec, RecordBatch,
};
use crate::replica::partition::Partition;
use crate::replica::reads::{ReadFor, ReplyId, Search};
use crate::replica::{Replicas, led};
use crate::trace::{self, Event};
use crate::types::{EpochEndOffset, LeaderEpoch, Offset, Timestamp, TopicPartition};

/// A ListOffsets response that waits for disk reads, because a timestamp lookup must search the records of a batch.
pub(super) struct PendingLookup {
    pub reply_to: ReplyTo,
    partitions: Vec<ListOffsetsPartitionResponse>,
    /// The number of partitions whose disk reads are still outstanding.
    reads: usize,
}

/// The result of a lookup, or the disk read needed to continue it.
pub(super) enum Lookup {
    Found(FoundOffset),
    OnDisk(Search, FileRead),
}

impl Replicas {
    /// Handles ListOffsets. A new leader returns the latest offset only once its high watermark has reached the start
    /// of its epoch (KIP-207).
    pub fn on_list_offsets(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: &ListOffsetsRequest) {
        let mut partitions = Vec::with_capacity(request.partitions.len());
        let mut reads = Vec::new();
        for (index, (id, epoch, spec)) in request.partitions.iter().enumerate() {
            let looked_up = offset_of(
                self.partitions.get(id),
                *epoch,
                *spec,
                request.isolation,
                self.local.codecs,
            );
            let found = match looked_up {
                Ok(Lookup::Found(found)) => Ok(found),
                Ok(Lookup::OnDisk(search, read)) => {
                    reads.push((index, *id, search, read));
                    Ok(NOTHING)
                }
                Err(error) => Err(error),
            };
            partitions.push(self.listed(ctx, *id, (*spec, request.isolation), found));
        }
        let waiting = PendingLookup {
            reply_to,
            partitions,
            reads: reads.len(),
        };
        if reads.is_empty() {
            return respond(ctx, waiting);
        }
        self.reply_count += 1;
        let reply = ReplyId(self.reply_count);
        self.pending_lookups.insert(reply, waiting);
        for (index, id, search, read) in reads {
            let purpose = ReadFor::Offset { reply, index, search };
            self.reads.begin(ctx, id, read, purpose);
        }
    }

    /// Continues the lookup for one partition of a pending response, after its disk read has completed.
    pub(super) fn fill_offset(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartition,
        (reply, index, search): (ReplyId, usize, Search),
        read: Result<Vec<RecordBatch>, ErrorCode>,
    ) {
        let found = match self.resume_search(id, search, read) {
            Ok(Lookup::OnDisk(search, next)) => {
                let purpose = ReadFor::Offset { reply, index, search };
                return self.reads.begin(ctx, id, next, purpose);
            }
            Ok(Lookup::Found(found)) => Ok(found),
            Err(error) => Err(error),
        };
        let listed = self.listed(
            ctx,
            id,
            (OffsetSpec::AtTimestamp(search.timestamp), search.isolation),
            found,
        );
        // The connection may have closed.
        let Some(waiting) = self.pending_lookups.get_mut(&reply) else {
            return;
        };
        waiting.partitions[index] = listed;
        waiting.reads -= 1;
        if waiting.reads == 0
            && let Some(waiting) = self.pending_lookups.remove(&reply)
        {
            respond(ctx, waiting);
        }
    }

    /// Continues a timestamp search with the batch that was read from disk.
    pub(super) fn resume_search(
        &self,
        id: TopicPartition,
        search: Search,
        read: Result<Vec<RecordBatch>, ErrorCode>,
    ) -> Result<Lookup, ErrorCode> {
        let partition = led(self.partitions.get(&id), None)?;
        let batches = read?;
        let batch = batches.first().ok_or(ErrorCode::KafkaStorageError)?;
        let log_start = partition.log().log_start_offset();
        match first_since(batch, search.timestamp, log_start, self.local.codecs)? {
            Some(found) => Ok(Lookup::Found(found)),
            None => first_at(partition, search, batch.next_offset(), self.local.codecs),
        }
    }

    /// Traces the result of a lookup, and builds the partition's response.
    fn listed(
        &self,
        ctx: &mut Context<'_>,
        id: TopicPartition,
        (spec, isolation): (OffsetSpec, IsolationLevel),
        found: Result<FoundOffset, ErrorCode>,
    ) -> ListOffsetsPartitionResponse {
        if let (Some(partition), Ok((Some(offset), timestamp, _))) = (self.partitions.get(&id), &found) {
            ctx.out.trace(Event::OffsetListed(trace::OffsetListed {
                partition: id,
                spec,
                offset: *offset,
                timestamp: *timestamp,
                leader_epoch: partition.leader_epoch(),
                isolation,
            }));
        }
        let (error, (offset, timestamp, leader_epoch)) = match found {
            Ok(found) => (ErrorCode::None, found),
            Err(error) => (self.refine_error(id, error), NOTHING),
        };
        ListOffsetsPartitionResponse {
            partition: id,
            error,
            offset,
            timestamp,
            leader_epoch,
        }
    }

    pub fn on_offset_for_leader_epoch(
        &mut self,
        ctx: &mut Context<'_>,
        reply_to: ReplyTo,
        request: &OffsetForLeaderEpochRequest,
    ) {
        let look_up =
            |(id, expected_epoch, epoch): &(TopicPartition, Option<LeaderEpoch>, LeaderEpoch)| match epoch_end_of(
                self.partitions.get(id),
                *expected_epoch,
                *epoch,
            ) {
                Ok(end) => (*id, ErrorCode::None, end),
                Err(error) => (*id, self.refine_error(*id, error), None),
            };
        let partitions = request.partitions.iter().map(look_up).collect();
        ctx.out
            .respond(reply_to, OffsetForLeaderEpochResponse { partitions }.into());
    }
}

type FoundOffset = (Option<Offset>, Timestamp, Option<LeaderEpoch>);

const NOTHING: FoundOffset = (None, Timestamp::NONE, None);

fn respond(ctx: &mut Context<'_>, reply: PendingLookup) {
    let partitions = reply.partitions;
    ctx.out
        .respond(reply.reply_to, ListOffsetsResponse { partitions }.into());
}

pub(super) fn offset_of(
    partition: Option<&Partition>,
    epoch: Option<LeaderEpoch>,
    spec: OffsetSpec,
    isolation: IsolationLevel,
    codecs: Codecs,
) -> Result<Lookup, ErrorCode> {
    let partition = led(partition, epoch)?;
    let high_watermark = partition.high_watermark();
    let epoch_start = partition
        .epoch_start_offset()
        .filter(|_| !partition.quirks().list_offsets_stale);
    if spec != OffsetSpec::Earliest && epoch_start.is_some_and(|start| high_watermark < start) {
        return Err(ErrorCode::OffsetNotAvailable);
    }
    let log = partition.log();
    let search = |timestamp| {
        first_at(
            partition,
            Search { timestamp, isolation },
            log.log_start_offset(),
            codecs,
        )
    };
    Ok(Lookup::Found(match spec {
        OffsetSpec::Earliest => {
            let start = log.log_start_offset();
            // An empty log starts in the leader's epoch.
            let epoch = log.epoch_for_offset(start).unwrap_or(partition.leader_epoch());
            (Some(start), Timestamp::NONE, Some(epoch))
        }
        OffsetSpec::Latest => (
            Some(partition.visible_end(isolation)),
            Timestamp::NONE,
            Some(partition.leader_epoch()),
        ),
        OffsetSpec::AtTimestamp(timestamp) => return search(timestamp),
        OffsetSpec::MaxTimestamp => match log.max_timestamp(high_watermark) {
            Some(timestamp) => return search(timestamp),
            None => NOTHING,
        },
    }))
}

/// Finds the first record at or after `from` that matches the search (Kafka's `LogSegment.findOffsetByTimestamp`).
fn first_at(partition: &Partition, search: Search, mut from: Offset, codecs: Codecs) -> Result<Lookup, ErrorCode> {
    let (log, limit) = (partition.log(), partition.visible_end(search.isolation));
    while let Some(base_offset) = log.batch_since(search.timestamp, from, limit) {
        let read = log.read(base_offset.max(from), limit, 1);
        let batch = match read.map_err(|_| ErrorCode::OffsetOutOfRange)? {
            Read::OnDisk(read) => return Ok(Lookup::OnDisk(search, read)),
            Read::Batches(batches) => batches.into_iter().next().ok_or(ErrorCode::KafkaStorageError)?,
        };
        if let Some(found) = first_since(&batch, search.timestamp, log.log_start_offset(), codecs)? {
            return Ok(Lookup::Found(found));
        }
        // The batch has no match, because compaction removed its newest record.
        from = batch.next_offset();
    }
    Ok(Lookup::Found(NOTHING))
}

/// The first record in `batch` with an offset of at least `start` and a timestamp of at least `timestamp`.
fn first_since(
    batch: &RecordBatch,
    timestamp: Timestamp,
    start: Offset,
    codecs: Codecs,
) -> Result<Option<FoundOffset>, ErrorCode> {
    let plain = batch.decompressed(codecs).map_err(|_| ErrorCode::CorruptMessage)?;
    for record in plain.views() {
        let record = record.map_err(|_| ErrorCode::CorruptMessage)?;
        if record.timestamp >= timestamp && record.offset >= start {
            let found = (Some(record.offset), record.timestamp, Some(batch.leader_epoch()));
            return Ok(Some(found));
        }
    }
    Ok(None)
}

fn epoch_end_of(
    partition: Option<&Partition>,
    expected_epoch: Option<LeaderEpoch>,
    epoch: LeaderEpoch,
) -> Result<Option<EpochEndOffset>, ErrorCode> {
    Ok(led(partition, expected_epoch)?.log().end_offset_for(epoch))
}
