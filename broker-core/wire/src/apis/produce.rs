//! Produce.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::record_batch::{COMPRESSION, LOG_APPEND_TIME, TRANSACTIONAL};
use broker_core::protocol::{self as core, Acks, CorruptBatch, ErrorCode, RecordBatch};
use broker_core::types::acl::Operation;
use broker_core::types::{Compression, NodeId, Offset, TopicPartition};
use bytes::{Buf, Bytes};
use codecs::CODECS;
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};

use super::convert::{broker_id, by_name, error_text, millis};
use crate::plan::{Call, Context, Plan};

/// Byte offsets within a record batch.
const LENGTH_AT: usize = 8;
const MAGIC_AT: usize = 16;
const ATTRIBUTES_END: usize = 23;
/// The length of the smallest message in any format.
const SMALLEST_LENGTH: i32 = 14;

/// The remaining limit on the decompressed records and bytes of one request's batches.
struct Budget {
    records: usize,
    bytes: usize,
}

impl Budget {
    /// The byte budget scales with the request's size, because a few kilobytes can decompress to gigabytes.
    fn of(request: &kafka::ProduceRequest) -> Budget {
        let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
        let size: usize = partitions
            .filter_map(|data| data.records.as_ref())
            .map(Bytes::len)
            .sum();
        Budget {
            records: 1_000_000,
            bytes: size.saturating_mul(1_000).clamp(16 << 20, 128 << 20),
        }
    }
}

pub(super) fn produce(cx: Context<'_>, call: Call, request: kafka::ProduceRequest) -> Plan<kafka::ProduceResponse> {
    let acks = match request.acks {
        0 => Ok(Acks::None),
        1 => Ok(Acks::Leader),
        -1 => Ok(Acks::All),
        _ => Err(ErrorCode::InvalidRequiredAcks),
    };
    let validation = check_request(&request);
    // If a partition is listed twice, its last batch is appended and both entries get the same response.
    let (mut batches, mut refused, mut layout) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    let mut budget = Budget::of(&request);
    for topic in request.topic_data {
        let mut partitions = Vec::new();
        for data in topic.partition_data {
            let partition = validation.and_then(|()| cx.partition(&topic.name, topic.topic_id, data.index));
            let partition = partition.map_err(|error| {
                let of_transaction = request
                    .transactional_id
                    .as_ref()
                    .and_then(|id| cx.transaction_denial(id));
                let of_topic = cx
                    .topic_denial(Operation::Write, &topic.name)
                    .filter(|_| topic.topic_id.is_nil());
                of_transaction.or(of_topic).unwrap_or(error)
            });
            if let Ok(id) = partition {
                match only_batch(call, &data.records.unwrap_or_default()) {
                    Ok(batch) => drop(batches.insert(id, batch)),
                    Err(error) => drop(refused.insert(id, error)),
                }
            }
            partitions.push((data.index, partition));
        }
        let empty = TopicProduceResponse::default().with_name(topic.name);
        layout.push((empty.with_topic_id(topic.topic_id), partitions));
    }
    let batches = batches.into_iter().filter_map(|(id, batch)| {
        let leads = cx.leader(id).is_some_and(|of| of.leader == Some(call.broker));
        let not_leader_or = |error| if leads { error } else { ErrorCode::NotLeaderOrFollower };
        match acks.and_then(|_| parse(&batch, &mut budget).map_err(not_leader_or)) {
            Ok(batch) => Some((id, batch)),
            Err(error) => {
                refused.entry(id).or_insert(error);
                None
            }
        }
    });
    let request = core::ProduceRequest {
        acks: acks.unwrap_or(Acks::Leader),
        timeout: millis(request.timeout_ms),
        partitions: batches.collect(),
        transaction: request.transactional_id.map(|id| core::ProduceTransaction {
            transactional_id: id.as_str().into(),
            transaction_version: call.v2_since(12),
        }),
    };
    if request.acks == Acks::None {
        let mut partitions = layout.iter().flat_map(|(_, partitions)| partitions);
        let has_failed = !refused.is_empty() || partitions.any(|(_, partition)| partition.is_err());
        return Plan::OneWay(request.into(), has_failed);
    }
    let sent: BTreeMap<TopicPartition, RecordBatch> = request.partitions.iter().cloned().collect();
    Plan::send(request, move |cx, reply: core::ProduceResponse| {
        let refused = refused
            .into_iter()
            .map(|(partition, error)| core::ProducePartitionResponse {
                partition,
                error: cx.leader(partition).map_or(ErrorCode::UnknownTopicId, |_| error),
                base_offset: None,
                log_append_time: None,
                log_start_offset: Offset(-1),
                current_leader: None,
            });
        let results = reply.partitions.into_iter().chain(refused).map(|mut result| {
            result.error = cx.error_at(call.broker, result.partition, call.abortable_since(11, result.error));
            if result.error == ErrorCode::NotLeaderOrFollower {
                result.current_leader = result.current_leader.or_else(|| cx.leader(result.partition));
            }
            (result.partition, result)
        });
        let results: BTreeMap<TopicPartition, _> = results.collect();
        let topics = layout.into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(index, partition)| {
                let result = partition.and_then(|id| results.get(&id).ok_or(ErrorCode::UnknownServerError));
                match result {
                    Ok(result) => match sent.get(&result.partition) {
                        Some(batch) if result.error == ErrorCode::InvalidRecord && call.version >= 8 => {
                            with_keyless_errors(appended(call, result), batch)
                        }
                        _ => appended(call, result),
                    },
                    Err(error) => PartitionProduceResponse::default()
                        .with_error_code(error as i16)
                        .with_base_offset(-1),
                }
                .with_index(index)
            });
            topic.with_partition_responses(partitions.collect())
        });
        let leaders = results.values().filter_map(|of| of.current_leader?.leader);
        let leaders: BTreeSet<NodeId> = leaders.filter(|_| call.version >= 10).collect();
        let endpoints = leaders.into_iter().map(|leader| {
            let (host, port) = cx.address(leader);
            NodeEndpoint::default()
                .with_node_id(broker_id(leader))
                .with_host(host)
                .with_port(port)
        });
        kafka::ProduceResponse::default()
            .with_throttle_time_ms(reply.throttle_time_ms.cast_signed())
            .with_responses(topics.collect())
            .with_node_endpoints(endpoints.collect())
    })
}

fn appended(call: Call, result: &core::ProducePartitionResponse) -> PartitionProduceResponse {
    let leader = result.current_leader.filter(|_| call.version >= 10).map(|leader| {
        LeaderIdAndEpoch::default()
            .with_leader_id(broker_id(leader.leader))
            .with_leader_epoch(leader.leader_epoch.0)
    });
    PartitionProduceResponse::default()
        .with_error_code(if call.version >= 13 {
            result.error as i16
        } else {
            by_name(result.error)
        })
        .with_base_offset(result.base_offset.map_or(-1, |offset| offset.0))
        .with_log_append_time_ms(result.log_append_time.map_or(-1, |time| time.0))
        .with_log_start_offset(result.log_start_offset.0)
        .with_current_leader(leader.unwrap_or_default())
}

/// Adds a record error for each record without a key (KIP-467). After [`parse`], the only records that the core rejects
/// are keyless ones in a compacted topic.
fn with_keyless_errors(response: PartitionProduceResponse, batch: &RecordBatch) -> PartitionProduceResponse {
    let plain = batch.decompressed(CODECS);
    let records = plain.iter().flat_map(RecordBatch::views).map_while(Result::ok);
    let errors = records
        .filter(|record| record.key.is_none())
        .map(|record| BatchIndexAndErrorMessage::default().with_batch_index(record.offset.0 as i32));
    response
        .with_record_errors(errors.collect())
        .with_error_message(error_text("A compacted topic cannot accept a record without a key."))
}

/// The first batch, if it is complete. Kafka ignores a partial batch.
fn first_batch(records: &Bytes) -> Result<Option<Bytes>, ErrorCode> {
    let Some(mut length) = records.get(LENGTH_AT..LENGTH_AT + 4) else {
        return Ok(None);
    };
    let length = length.get_i32();
    if length < SMALLEST_LENGTH || records.get(MAGIC_AT).is_some_and(|magic| *magic > 2) {
        return Err(ErrorCode::CorruptMessage);
    }
    let size = LENGTH_AT + 4 + length as usize;
    Ok((size <= records.len()).then(|| records.slice(..size)))
}

/// The low byte of a batch's attributes. `None` if the batch is not in record format v2.
fn attributes(batch: &[u8]) -> Option<i16> {
    (batch[MAGIC_AT] == 2).then(|| batch[ATTRIBUTES_END - 1].into())
}

/// The checks that Kafka applies to the request as a whole. An error fails every partition.
fn check_request(request: &kafka::ProduceRequest) -> Result<(), ErrorCode> {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    for records in partitions.filter_map(|data| data.records.as_ref()) {
        let attributes = first_batch(records)?.and_then(|batch| attributes(&batch));
        if attributes.is_some_and(|attributes| attributes & TRANSACTIONAL != 0) {
            let authorized = request.transactional_id.as_ref().map(drop);
            return authorized.ok_or(ErrorCode::TransactionalIdAuthorizationFailed);
        }
    }
    Ok(())
}

/// Extracts a partition's batch. A request must have exactly one per partition (Kafka's
/// `ProduceRequest.validateRecords`).
fn only_batch(call: Call, records: &Bytes) -> Result<Bytes, ErrorCode> {
    let batch = first_batch(records)?.ok_or(ErrorCode::InvalidRecord)?;
    let codec = attributes(&batch).ok_or(ErrorCode::InvalidRecord)? & COMPRESSION;
    if call.version < 7 && codec == Compression::Zstd as i16 {
        return Err(ErrorCode::UnsupportedCompressionType);
    }
    match first_batch(&records.slice(batch.len()..))? {
        Some(_) => Err(ErrorCode::InvalidRecord),
        None => Ok(batch),
    }
}

/// Parses a batch and validates what the core assumes about it, returning the same errors as Kafka's `LogValidator`.
fn parse(records: &Bytes, budget: &mut Budget) -> Result<RecordBatch, ErrorCode> {
    let batch = RecordBatch::parse(records).map_err(|error| match error {
        CorruptBatch::Crc { .. } | CorruptBatch::Length(_) => ErrorCode::CorruptMessage,
        _ => ErrorCode::InvalidRecord,
    })?;
    let count = usize::try_from(batch.count()).unwrap_or(0);
    let is_valid = batch.base_offset() == Offset::ZERO
        && count > 0
        && i64::from(batch.last_offset_delta()) + 1 == count as i64
        && batch.attributes() & !(COMPRESSION | LOG_APPEND_TIME | TRANSACTIONAL) == 0
        && (batch.producer_id().0 < 0 || batch.base_sequence().0 >= 0 && batch.producer_epoch().0 >= 0);
    if !is_valid || Compression::of_number(batch.compression()).is_none() {
        return Err(ErrorCode::InvalidRecord);
    }
    budget.records = budget.records.checked_sub(count).ok_or(ErrorCode::MessageTooLarge)?;
    // A failed decompression may have used the whole budget. Charging half bounds the work per request, yet leaves some
    // for other batches.
    let bytes = budget.bytes;
    budget.bytes /= 2;
    let plain = batch
        .decompressed_within(CODECS, bytes)
        .map_err(|_| ErrorCode::InvalidRecord)?;
    budget.bytes = bytes.saturating_sub(plain.size().saturating_sub(batch.size()) as usize);
    let offsets = plain.views().map(|record| record.ok().map(|record| record.offset.0));
    match offsets.eq((0..count as i64).map(Some)) {
        true => Ok(batch),
        false => Err(ErrorCode::InvalidRecord),
    }
}
