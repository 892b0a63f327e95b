//! Fetch, ListOffsets and OffsetForLeaderEpoch.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::Difference;
use broker_core::protocol::{self as core, ErrorCode, FetchMetadata, IsolationLevel, OffsetSpec, RecordBatch};
use broker_core::types::acl::Operation;
use broker_core::types::{LeaderEpoch, NodeId, Offset, Timestamp, TopicPartition};
use bytes::Bytes;
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::fetch_response::{
    AbortedTransaction, EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::offset_for_leader_epoch_response::{self as epochs, OffsetForLeaderTopicResult};

use super::convert::{Layout, broker_id, by_name, by_topic, epoch, text, topic_id, unsigned, uuid};
use super::offsets_topic;
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

/// The first version of Fetch whose clients know zstd (KIP-110).
const WITH_ZSTD: i16 = 10;
/// The first version of Fetch that a follower serves (KIP-392).
const WITH_RACK: i16 = 11;
/// The first version of Fetch with topic ids.
const BY_ID: i16 = 13;

pub(super) fn fetch(cx: Context<'_>, call: Call, request: kafka::FetchRequest) -> Plan<kafka::FetchResponse> {
    let (mut partitions, mut indexes, mut unknown) = (Vec::new(), BTreeMap::new(), Vec::new());
    let refuses_zstd = call.version < WITH_ZSTD && !cx.config.version.has(Difference::ZstdInOldFetches);
    // With topic ids, nonexistent partitions are passed on too: a fetch session keeps them and reports their errors in
    // every response.
    let resolve = |name: &str, id, index| match call.version {
        BY_ID.. => Ok(TopicPartition::new(topic_id(id), index)),
        _ => match cx.partition(name, id, index)? {
            partition if refuses_zstd && cx.catalog.has_zstd_log(call.broker, partition) => {
                Err(ErrorCode::UnsupportedCompressionType)
            }
            partition => Ok(partition),
        },
    };
    for topic in request.topics {
        let mut refused = Vec::new();
        for requested in &topic.partitions {
            match resolve(&topic.topic, topic.topic_id, requested.partition) {
                Ok(partition) => {
                    let fetch = core::FetchPartition {
                        partition,
                        current_leader_epoch: epoch(requested.current_leader_epoch.max(-1)),
                        fetch_offset: Offset(requested.fetch_offset),
                        last_fetched_epoch: epoch(requested.last_fetched_epoch.max(-1)),
                        log_start_offset: Offset(-1),
                        max_bytes: unsigned(requested.partition_max_bytes),
                    };
                    let index = *indexes.entry(partition).or_insert(partitions.len());
                    match partitions.get_mut(index) {
                        Some(earlier) => *earlier = fetch,
                        None => partitions.push(fetch),
                    }
                }
                Err(error) => refused.push(
                    PartitionData::default()
                        .with_partition_index(requested.partition)
                        .with_error_code(cx.topic_denial(Operation::Read, &topic.topic).unwrap_or(error) as i16)
                        .with_high_watermark(-1)
                        .with_records((error != ErrorCode::UnsupportedCompressionType).then(Bytes::new)),
                ),
            }
        }
        if !refused.is_empty() {
            let named = FetchableTopicResponse::default().with_topic(topic.topic);
            unknown.push(named.with_topic_id(topic.topic_id).with_partitions(refused));
        }
    }
    if indexes.keys().filter(|id| cx.catalog.state(**id).is_none()).count() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| {
        let indexes = topic.partitions.iter();
        indexes.filter_map(move |index| resolve(&topic.topic, topic.topic_id, *index).ok())
    });
    let mut metadata = FetchMetadata {
        session_id: request.session_id,
        epoch: request.session_epoch,
    };
    // The core's fetch sessions hold topic ids, so they cannot track a topic name that does not exist yet. With such a
    // name, a new session is declined and an existing one is reported as evicted, which makes the client send its full
    // partition list again.
    if metadata.is_full() && !unknown.is_empty() {
        metadata.epoch = FetchMetadata::NONE.epoch;
    }
    let isolation = isolation(request.isolation_level);
    let uses_racks = !request.rack_id.is_empty() || cx.config.replica_selector_class.is_some();
    let request = core::FetchRequest {
        replica: None,
        metadata,
        // Kafka responds at once if any partition has an error.
        max_wait_ms: if unknown.is_empty() {
            unsigned(request.max_wait_ms)
        } else {
            0
        },
        min_bytes: unsigned(request.min_bytes),
        max_bytes: unsigned(request.max_bytes),
        isolation,
        partitions,
        forgotten: forgotten.collect(),
        rack: (call.version >= WITH_RACK && uses_racks).then(|| request.rack_id.as_str().into()),
    };
    Plan::send(request, move |cx, mut reply: core::FetchResponse| {
        let is_deleted = |read: &core::FetchPartitionResponse| cx.catalog.state(read.partition).is_none();
        let lacks_topic = !unknown.is_empty() || call.version < BY_ID && reply.partitions.iter().any(is_deleted);
        if lacks_topic && !metadata.is_full() {
            return kafka::FetchResponse::default().with_error_code(ErrorCode::FetchSessionIdNotFound as i16);
        }
        for read in reply.partitions.iter_mut().filter(|read| !read.error.is_ok()) {
            let error = cx.error_at(call.broker, read.partition, read.error);
            // Drop the offsets that the core adds to an error, since only followers need them.
            let leader = read.current_leader.or_else(|| cx.leader(read.partition));
            let names_leader = matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch);
            *read = core::FetchPartitionResponse {
                current_leader: leader.filter(|_| names_leader && call.version >= 16),
                ..core::FetchPartitionResponse::error(read.partition, error)
            };
        }
        offsets_topic::translate(cx, &mut reply.partitions);
        let leaders = reply.partitions.iter().filter_map(|of| of.current_leader?.leader);
        let leaders: BTreeSet<NodeId> = leaders.collect();
        let endpoints = leaders.into_iter().map(|leader| {
            let (host, port) = cx.address(leader);
            NodeEndpoint::default()
                .with_node_id(broker_id(leader))
                .with_host(host)
                .with_port(port)
                .with_rack(cx.catalog.rack(leader).map(text))
        });
        let read = reply
            .partitions
            .iter()
            .map(|of| (of.partition, fetched(call, isolation, of)));
        // A response with a top-level error has no partitions.
        let unknown = unknown.into_iter().filter(|_| reply.error.is_ok());
        let topics = by_topic(read).into_iter().map(|(id, partitions)| {
            let named = FetchableTopicResponse::default().with_topic(cx.topic_name(id));
            named.with_topic_id(uuid(id)).with_partitions(partitions)
        });
        kafka::FetchResponse::default()
            .with_error_code(reply.error as i16)
            .with_throttle_time_ms(reply.throttle_time_ms.cast_signed())
            .with_session_id(reply.session_id)
            .with_responses(topics.chain(unknown).collect())
            .with_node_endpoints(endpoints.collect())
    })
}

fn isolation(level: i8) -> IsolationLevel {
    match level {
        1 => IsolationLevel::ReadCommitted,
        _ => IsolationLevel::ReadUncommitted,
    }
}

fn fetched(call: Call, isolation: IsolationLevel, read: &core::FetchPartitionResponse) -> PartitionData {
    let records = match &read.records[..] {
        [batch] if read.partial_batch.is_empty() => batch.bytes().clone(),
        batches => {
            let all_bytes = batches.iter().map(RecordBatch::bytes);
            let parts: Vec<&[u8]> = all_bytes.chain([&read.partial_batch]).map(Bytes::as_ref).collect();
            parts.concat().into()
        }
    };
    let leader = read.current_leader.map(|leader| {
        LeaderIdAndEpoch::default()
            .with_leader_id(broker_id(leader.leader))
            .with_leader_epoch(leader.leader_epoch.0)
    });
    let diverging = read.diverging_epoch.filter(|_| call.version >= 12);
    let diverging = diverging.map(|end| {
        EpochEndOffset::default()
            .with_epoch(end.leader_epoch.0)
            .with_end_offset(end.end_offset.0)
    });
    let aborted = read.aborted_transactions.iter().map(|of| {
        let aborted = AbortedTransaction::default().with_producer_id(of.producer_id.0.into());
        aborted.with_first_offset(of.first_offset.0)
    });
    PartitionData::default()
        .with_partition_index(read.partition.partition.0)
        .with_error_code(if call.version >= BY_ID {
            read.error as i16
        } else {
            by_name(read.error)
        })
        .with_high_watermark(read.high_watermark.0)
        .with_last_stable_offset(read.last_stable_offset.0)
        .with_log_start_offset(read.log_start_offset.0)
        .with_current_leader(leader.unwrap_or_default())
        .with_diverging_epoch(diverging.unwrap_or_default())
        .with_aborted_transactions((isolation == IsolationLevel::ReadCommitted).then(|| aborted.collect()))
        .with_preferred_read_replica(broker_id(read.preferred_read_replica))
        .with_records(Some(records))
}

pub(super) fn list_offsets(
    cx: Context<'_>,
    call: Call,
    request: kafka::ListOffsetsRequest,
) -> Plan<kafka::ListOffsetsResponse> {
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for topic in &request.topics {
        for incoming in &topic.partitions {
            *counts.entry((&topic.name, incoming.partition_index)).or_default() += 1;
        }
    }
    let (mut partitions, mut layout) = (Vec::new(), Vec::new());
    for topic in &request.topics {
        let mut entries = Vec::new();
        for incoming in &topic.partitions {
            let spec = match (incoming.timestamp, call.version) {
                _ if counts[&(&topic.name, incoming.partition_index)] > 1 => Err(ErrorCode::InvalidRequest),
                (0.., _) => Ok(OffsetSpec::AtTimestamp(Timestamp(incoming.timestamp))),
                (-1, _) => Ok(OffsetSpec::Latest),
                // All segments are local, so -4 (earliest local) means earliest, and -5 (last tiered) must find
                // nothing.
                (-2, _) | (-4, 8..) => Ok(OffsetSpec::Earliest),
                (-5, 9..) => Ok(OffsetSpec::AtTimestamp(Timestamp(i64::MAX))),
                (-3, 7..) => Ok(OffsetSpec::MaxTimestamp),
                _ => Err(ErrorCode::UnsupportedVersion),
            };
            let partition = spec.and_then(|spec| {
                let partition = cx.catalog.partition_by_name(&topic.name, incoming.partition_index);
                let partition = partition.ok_or_else(|| {
                    cx.topic_denial(Operation::Describe, &topic.name)
                        .unwrap_or(ErrorCode::UnknownTopicOrPartition)
                })?;
                partitions.push((partition, epoch(incoming.current_leader_epoch), spec));
                Ok(partition)
            });
            entries.push((incoming.partition_index, partition));
        }
        layout.push((topic.name.clone(), entries));
    }
    let request = core::ListOffsetsRequest {
        isolation: isolation(request.isolation_level),
        partitions,
    };
    Plan::send(request, move |cx, reply: core::ListOffsetsResponse| {
        let results: BTreeMap<TopicPartition, _> = reply.partitions.iter().map(|of| (of.partition, of)).collect();
        let listed = |(index, partition): (i32, Result<TopicPartition, ErrorCode>)| {
            let response = ListOffsetsPartitionResponse::default().with_partition_index(index);
            let found = match partition.and_then(|id| results.get(&id).ok_or(ErrorCode::UnknownServerError)) {
                Ok(found) => found,
                Err(error) => return response.with_error_code(error as i16),
            };
            let error = match cx.error_at(call.broker, found.partition, found.error) {
                ErrorCode::OffsetNotAvailable if call.version < 5 => ErrorCode::LeaderNotAvailable,
                other => other,
            };
            let epoch = found.leader_epoch.filter(|_| call.version >= 4);
            response
                .with_error_code(by_name(error))
                .with_offset(found.offset.map_or(-1, |offset| offset.0))
                .with_timestamp(found.timestamp.0)
                .with_leader_epoch(epoch.map_or(-1, |epoch| epoch.0))
        };
        let topics = layout.into_iter().map(|(name, entries)| {
            let topic = ListOffsetsTopicResponse::default().with_name(name);
            topic.with_partitions(entries.into_iter().map(listed).collect())
        });
        kafka::ListOffsetsResponse::default().with_topics(topics.collect())
    })
}

pub(super) fn offset_for_leader_epoch(
    cx: Context<'_>,
    call: Call,
    request: kafka::OffsetForLeaderEpochRequest,
) -> Plan<kafka::OffsetForLeaderEpochResponse> {
    let topics = request.topics.into_iter().map(|topic| (topic.topic, topic.partitions));
    let (layout, known) = Layout::resolve(cx, topics, |requested| requested.partition);
    let partitions = known.into_iter().map(|(partition, requested)| {
        (
            partition,
            epoch(requested.current_leader_epoch),
            LeaderEpoch(requested.leader_epoch),
        )
    });
    let request = core::OffsetForLeaderEpochRequest {
        partitions: partitions.collect(),
    };
    Plan::send(request, move |cx, reply: core::OffsetForLeaderEpochResponse| {
        // A partition that is requested twice has two results, in request order.
        let mut results = reply.partitions.iter();
        kafka::OffsetForLeaderEpochResponse::default().with_topics(layout.fill(
            reply.partitions.iter().map(|(partition, ..)| (*partition, Ok(()))),
            |topic| {
                cx.cluster_denial(Operation::ClusterAction)
                    .and(cx.topic_denial(Operation::Describe, topic))
                    .map(Err)
            },
            |index, known| {
                let (error, end) = match known.map(|known| known.map(|()| results.next())) {
                    Some(Ok(Some(&(partition, error, end)))) => (cx.error_at(call.broker, partition, error), end),
                    Some(Err(denial)) => (denial, None),
                    _ => (ErrorCode::UnknownTopicOrPartition, None),
                };
                epochs::EpochEndOffset::default()
                    .with_partition(index)
                    .with_error_code(by_name(error))
                    .with_leader_epoch(end.map_or(-1, |end| end.leader_epoch.0))
                    .with_end_offset(end.map_or(-1, |end| end.end_offset.0))
            },
            |name, partitions| {
                OffsetForLeaderTopicResult::default()
                    .with_topic(name)
                    .with_partitions(partitions)
            },
        ))
    })
}
