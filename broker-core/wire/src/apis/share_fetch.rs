//! ShareFetch and ShareAcknowledge.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::AcquireMode;
use broker_core::protocol::{self as core, AcknowledgeType, ErrorCode, ShareSessionEpoch};
use broker_core::types::{LeaderIdAndEpoch, NodeId, Offset, TopicPartition};

use super::convert::{broker_id, text, unsigned};
use crate::messages::{self as kafka, Topic};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

type Acknowledgements = Vec<(TopicPartition, Vec<core::AcknowledgementBatch>)>;

pub(super) fn fetch(cx: Context<'_>, _: Call, incoming: kafka::ShareFetchRequest) -> Plan<kafka::ShareFetchResponse> {
    let refuse = |error: ErrorCode| {
        Plan::respond(kafka::ShareFetchResponse {
            error_code: error as i16,
            ..Default::default()
        })
    };
    let Some(group) = incoming.group_id else {
        return refuse(ErrorCode::InvalidRequest);
    };
    let acquire_mode = match incoming.share_acquire_mode {
        0 => AcquireMode::BatchOptimized,
        1 => AcquireMode::RecordLimit,
        _ => return refuse(ErrorCode::UnknownServerError),
    };
    let partitions = match acknowledgements(cx, incoming.topics) {
        Ok(partitions) => partitions,
        Err(why) => return Plan::Refuse(why),
    };
    let forgotten = Topic::entries(incoming.forgotten_topics_data, |index| *index).map(|(partition, _)| partition);
    let request = core::ShareFetchRequest {
        group: group.as_str().into(),
        member: incoming.member_id.unwrap_or_default().as_str().into(),
        session_epoch: ShareSessionEpoch(incoming.share_session_epoch),
        max_wait_ms: unsigned(incoming.max_wait_ms),
        min_bytes: unsigned(incoming.min_bytes),
        max_bytes: unsigned(incoming.max_bytes),
        max_records: unsigned(incoming.max_records),
        batch_size: unsigned(incoming.batch_size),
        acquire_mode,
        is_renew_ack: incoming.is_renew_ack,
        partitions,
        forgotten: forgotten.collect(),
    };
    Plan::send(request, |cx, reply: core::ShareFetchResponse| {
        let results = reply.partitions.iter();
        kafka::ShareFetchResponse {
            throttle_time_ms: reply.throttle_time_ms.cast_signed(),
            error_code: reply.error as i16,
            error_message: None,
            acquisition_lock_timeout_ms: reply.acquisition_lock_timeout_ms.cast_signed(),
            responses: Topic::group(results.clone().map(|result| (result.partition, fetched(result)))),
            node_endpoints: endpoints(cx, results.filter_map(|result| result.current_leader)),
        }
    })
}

fn fetched(result: &core::ShareFetchPartitionResponse) -> kafka::FetchedPartition {
    let batches = Vec::from_iter(result.records.iter().map(|batch| &batch.bytes()[..]));
    let acquired = result.acquired.iter().map(|range| kafka::AcquiredRecords {
        first_offset: range.first_offset.0,
        last_offset: range.last_offset.0,
        delivery_count: range.delivery_count.cast_signed(),
    });
    kafka::FetchedPartition {
        partition_index: result.partition.partition.0,
        error_code: result.error as i16,
        error_message: None,
        acknowledge_error_code: result.acknowledge_error as i16,
        acknowledge_error_message: None,
        current_leader: leader(result.current_leader),
        records: batches.concat().into(),
        acquired_records: acquired.collect(),
    }
}

pub(super) fn acknowledge(
    cx: Context<'_>,
    _: Call,
    incoming: kafka::ShareAcknowledgeRequest,
) -> Plan<kafka::ShareAcknowledgeResponse> {
    let Some(group) = incoming.group_id else {
        return Plan::respond(kafka::ShareAcknowledgeResponse {
            error_code: ErrorCode::InvalidRequest as i16,
            ..Default::default()
        });
    };
    let partitions = match acknowledgements(cx, incoming.topics) {
        Ok(partitions) => partitions,
        Err(why) => return Plan::Refuse(why),
    };
    let request = core::ShareAcknowledgeRequest {
        group: group.as_str().into(),
        member: incoming.member_id.unwrap_or_default().as_str().into(),
        session_epoch: ShareSessionEpoch(incoming.share_session_epoch),
        is_renew_ack: incoming.is_renew_ack,
        partitions,
    };
    Plan::send(request, |cx, reply: core::ShareAcknowledgeResponse| {
        let results = reply.partitions.iter().map(|result| {
            let acknowledged = kafka::AcknowledgedPartition {
                partition_index: result.partition.partition.0,
                error_code: result.error as i16,
                error_message: None,
                current_leader: leader(result.current_leader),
            };
            (result.partition, acknowledged)
        });
        kafka::ShareAcknowledgeResponse {
            throttle_time_ms: 0,
            error_code: reply.error as i16,
            error_message: None,
            acquisition_lock_timeout_ms: reply.acquisition_lock_timeout_ms.cast_signed(),
            responses: Topic::group(results),
            node_endpoints: endpoints(cx, reply.partitions.iter().filter_map(|result| result.current_leader)),
        }
    })
}

/// The acknowledgement batches of each partition, in request order. If a partition is listed twice, its last entry
/// wins.
fn acknowledgements(cx: Context<'_>, topics: Vec<Topic<kafka::SharePartition>>) -> Result<Acknowledgements, Refusal> {
    let mut partitions = Acknowledgements::new();
    let mut positions = BTreeMap::new();
    for (partition, entry) in Topic::entries(topics, |entry| entry.partition_index) {
        let batches = entry.acknowledgement_batches.iter().map(batch).collect();
        let position = *positions.entry(partition).or_insert(partitions.len());
        match partitions.get_mut(position) {
            Some((_, earlier)) => *earlier = batches,
            None => partitions.push((partition, batches)),
        }
    }
    if positions.keys().filter(|id| cx.catalog.state(**id).is_none()).count() > MAX_KEYS {
        return Err(Refusal::TooManyKeys);
    }
    Ok(partitions)
}

/// If any acknowledge type is unknown, the batch gets no types, which the core rejects with the same error as an
/// unknown type.
fn batch(batch: &kafka::AcknowledgementBatch) -> core::AcknowledgementBatch {
    let known = |number: &i8| AcknowledgeType::ALL.into_iter().find(|kind| *kind as i8 == *number);
    let types: Option<Vec<_>> = batch.acknowledge_types.iter().map(known).collect();
    core::AcknowledgementBatch {
        first_offset: Offset(batch.first_offset),
        last_offset: Offset(batch.last_offset),
        types: types.unwrap_or_default(),
    }
}

/// When there is no current leader to report, Kafka leaves the id and epoch at 0, unlike in Fetch.
fn leader(current: Option<LeaderIdAndEpoch>) -> kafka::LeaderIdAndEpoch {
    let named = current.map(|current| kafka::LeaderIdAndEpoch {
        leader_id: broker_id(current.leader).0,
        leader_epoch: current.leader_epoch.0,
    });
    named.unwrap_or_default()
}

fn endpoints(cx: Context<'_>, leaders: impl Iterator<Item = LeaderIdAndEpoch>) -> Vec<kafka::NodeEndpoint> {
    let leaders: BTreeSet<NodeId> = leaders.filter_map(|current| current.leader).collect();
    let endpoints = leaders.into_iter().map(|leader| {
        let (host, port) = cx.address(leader);
        kafka::NodeEndpoint {
            node_id: broker_id(leader).0,
            host,
            port,
            rack: cx.catalog.rack(leader).map(text),
        }
    });
    endpoints.collect()
}
