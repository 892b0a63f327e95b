//! Produce and InitProducerId.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::record_batch::{COMPRESSION, LOG_APPEND_TIME, TRANSACTIONAL};
use broker_core::protocol::{self as core, Acks, CorruptBatch, ErrorCode, RecordBatch};
use broker_core::types::{Compression, NodeId, Offset, TopicPartition};
use bytes::Bytes;
use codecs::CODECS;
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};

use super::convert::{broker_id, by_name, error_text, millis};
use crate::plan::{Call, Context, Plan};

/// What the batches of one request may still hold once they are decompressed.
struct Budget {
    records: usize,
    bytes: usize,
}

impl Budget {
    /// A few kilobytes can decompress to gigabytes, so a small request gets less than a large one.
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
    let (mut budget, mut batches, mut layout) = (Budget::of(&request), BTreeMap::new(), Vec::new());
    for topic in request.topic_data {
        let mut partitions = Vec::new();
        for data in topic.partition_data {
            let partition = acks.and_then(|_| {
                let partition = cx.partition(&topic.name, topic.topic_id, data.index)?;
                batches.insert(partition, parse(&data.records.unwrap_or_default(), &mut budget)?);
                Ok(partition)
            });
            partitions.push((data.index, partition));
        }
        let empty = TopicProduceResponse::default().with_name(topic.name);
        layout.push((empty.with_topic_id(topic.topic_id), partitions));
    }
    let request = core::ProduceRequest {
        acks: acks.unwrap_or(Acks::Leader),
        timeout: millis(request.timeout_ms),
        partitions: batches.into_iter().collect(),
    };
    if request.acks == Acks::None {
        let mut partitions = layout.iter().flat_map(|(_, partitions)| partitions);
        return Plan::Tell(request.into(), partitions.any(|(_, partition)| partition.is_err()));
    }
    let sent: BTreeMap<TopicPartition, RecordBatch> = request.partitions.iter().cloned().collect();
    Plan::ask(request, move |cx, answer: core::ProduceResponse| {
        let results: BTreeMap<TopicPartition, _> = answer.partitions.iter().map(|of| (of.partition, of)).collect();
        let topics = layout.into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(index, partition)| {
                let result = partition.and_then(|id| results.get(&id).ok_or(ErrorCode::UnknownServerError));
                match result {
                    Ok(result) if result.error == ErrorCode::InvalidRecord && call.version >= 8 => {
                        naming_keyless(appended(call, result), &sent[&result.partition])
                    }
                    Ok(result) => appended(call, result),
                    Err(error) => PartitionProduceResponse::default()
                        .with_error_code(error as i16)
                        .with_base_offset(-1),
                }
                .with_index(index)
            });
            topic.with_partition_responses(partitions.collect())
        });
        let leaders = answer.partitions.iter().filter_map(|of| of.current_leader?.leader);
        let leaders: BTreeSet<NodeId> = leaders.filter(|_| call.version >= 10).collect();
        let endpoints = leaders.into_iter().map(|leader| {
            let (host, port) = cx.address(leader);
            NodeEndpoint::default()
                .with_node_id(broker_id(leader))
                .with_host(host)
                .with_port(port)
        });
        kafka::ProduceResponse::default()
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

/// Names the records at fault (KIP-467). After [`parse`], the core only refuses those without a key, in a compacted topic.
fn naming_keyless(response: PartitionProduceResponse, batch: &RecordBatch) -> PartitionProduceResponse {
    let plain = batch.decompressed(CODECS);
    let records = plain.iter().flat_map(RecordBatch::views).map_while(Result::ok);
    let errors = records
        .filter(|record| record.key.is_none())
        .map(|record| BatchIndexAndErrorMessage::default().with_batch_index(record.offset.0 as i32));
    response
        .with_record_errors(errors.collect())
        .with_error_message(error_text("A compacted topic cannot accept a record without a key."))
}

/// Checks what the core takes for granted of a batch, with the errors of Kafka's `LogValidator`.
fn parse(records: &Bytes, budget: &mut Budget) -> Result<RecordBatch, ErrorCode> {
    let batch = RecordBatch::parse(records).map_err(|error| match error {
        CorruptBatch::Crc { .. } | CorruptBatch::Length(_) => ErrorCode::CorruptMessage,
        _ => ErrorCode::InvalidRecord,
    })?;
    let count = usize::try_from(batch.count()).unwrap_or(0);
    let is_valid = batch.size() == records.len() as u64
        && batch.base_offset() == Offset::ZERO
        && count > 0
        && i64::from(batch.last_offset_delta()) + 1 == count as i64
        && batch.attributes() & !(COMPRESSION | LOG_APPEND_TIME | TRANSACTIONAL) == 0
        && (batch.producer_id().0 < 0 || batch.base_sequence().0 >= 0 && batch.producer_epoch().0 >= 0);
    if !is_valid || Compression::of_number(batch.compression()).is_none() {
        return Err(ErrorCode::InvalidRecord);
    }
    budget.records = budget.records.checked_sub(count).ok_or(ErrorCode::MessageTooLarge)?;
    // A failure uses up the budget, or one request could make the broker decompress without end.
    let bytes = std::mem::take(&mut budget.bytes);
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

pub(super) fn init_producer_id(
    _: Context<'_>,
    _: Call,
    request: kafka::InitProducerIdRequest,
) -> Plan<kafka::InitProducerIdResponse> {
    if request.transactional_id.is_some() {
        let response = kafka::InitProducerIdResponse::default().with_producer_epoch(-1);
        return Plan::respond(response.with_error_code(ErrorCode::InvalidRequest as i16));
    }
    let request = core::InitProducerIdRequest { current: None };
    Plan::ask(request, |_, answer: core::InitProducerIdResponse| {
        kafka::InitProducerIdResponse::default()
            .with_error_code(answer.error as i16)
            .with_producer_id(answer.producer_id.0.into())
            .with_producer_epoch(answer.producer_epoch.0)
    })
}
