//! Fetch, ListOffsets and OffsetForLeaderEpoch.
//!
//! Without transactions the last stable offset is the high watermark, so both isolation levels read the same.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::{self as core, ErrorCode, FetchMetadata, IsolationLevel, OffsetSpec, RecordBatch};
use broker_core::types::{LeaderEpoch, NodeId, Offset, Timestamp, TopicPartition};
use bytes::Bytes;
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::fetch_response::{
    EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::offset_for_leader_epoch_response::{self as epochs, OffsetForLeaderTopicResult};

use super::convert::{Layout, UNKNOWN_PARTITION, broker_id, by_name, by_topic, epoch, unsigned, uuid};
use crate::plan::{Call, Context, Plan};

/// The first version of Fetch with topic ids.
const BY_ID: i16 = 13;

pub(super) fn fetch(cx: Context<'_>, call: Call, request: kafka::FetchRequest) -> Plan<kafka::FetchResponse> {
    let (mut partitions, mut seen, mut unknown) = (Vec::new(), BTreeSet::new(), Vec::new());
    for topic in request.topics {
        let mut refused = Vec::new();
        for wanted in &topic.partitions {
            match cx.partition(&topic.topic, topic.topic_id, wanted.partition) {
                Ok(partition) if !seen.insert(partition) => {}
                Ok(partition) => partitions.push(core::FetchPartition {
                    partition,
                    current_leader_epoch: epoch(wanted.current_leader_epoch),
                    fetch_offset: Offset(wanted.fetch_offset),
                    last_fetched_epoch: epoch(wanted.last_fetched_epoch),
                    log_start_offset: Offset(-1),
                    max_bytes: unsigned(wanted.partition_max_bytes),
                }),
                Err(error) => refused.push(
                    PartitionData::default()
                        .with_partition_index(wanted.partition)
                        .with_error_code(error as i16)
                        .with_high_watermark(-1),
                ),
            }
        }
        if !refused.is_empty() {
            let named = FetchableTopicResponse::default().with_topic(topic.topic);
            unknown.push(named.with_topic_id(topic.topic_id).with_partitions(refused));
        }
    }
    let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| {
        let indexes = topic.partitions.iter();
        indexes.filter_map(move |index| cx.partition(&topic.topic, topic.topic_id, *index).ok())
    });
    let mut metadata = FetchMetadata {
        session_id: request.session_id,
        epoch: request.session_epoch,
    };
    // The core's sessions hold topic ids, so a session by name would not follow a recreated topic. A broker may decline one.
    if call.version < BY_ID && metadata.is_full() {
        metadata.epoch = FetchMetadata::NONE.epoch;
    }
    let is_read_committed = request.isolation_level == 1;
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
        isolation: IsolationLevel::ReadUncommitted,
        partitions,
        forgotten: forgotten.collect(),
    };
    Plan::ask(request, move |cx, answer: core::FetchResponse| {
        let leaders = answer.partitions.iter().filter_map(|of| of.current_leader?.leader);
        let leaders: BTreeSet<NodeId> = leaders.filter(|_| call.version >= 16).collect();
        let endpoints = leaders.into_iter().map(|leader| {
            let (host, port) = cx.address(leader);
            NodeEndpoint::default()
                .with_node_id(broker_id(leader))
                .with_host(host)
                .with_port(port)
        });
        let read = answer.partitions.iter().map(|of| {
            let data = fetched(call, of).with_aborted_transactions(is_read_committed.then(Vec::new));
            (of.partition, data)
        });
        let topics = by_topic(read).into_iter().map(|(id, partitions)| {
            let named = FetchableTopicResponse::default().with_topic(cx.topic_name(id));
            named.with_topic_id(uuid(id)).with_partitions(partitions)
        });
        kafka::FetchResponse::default()
            .with_error_code(answer.error as i16)
            .with_session_id(answer.session_id)
            .with_responses(topics.chain(unknown).collect())
            .with_node_endpoints(endpoints.collect())
    })
}

fn fetched(call: Call, read: &core::FetchPartitionResponse) -> PartitionData {
    let records = match &read.records[..] {
        [batch] => batch.bytes().clone(),
        batches => {
            let parts: Vec<&[u8]> = batches.iter().map(RecordBatch::bytes).map(Bytes::as_ref).collect();
            parts.concat().into()
        }
    };
    let leader = read.current_leader.filter(|_| call.version >= 12).map(|leader| {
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
        .with_records(Some(records))
}

pub(super) fn list_offsets(
    cx: Context<'_>,
    call: Call,
    request: kafka::ListOffsetsRequest,
) -> Plan<kafka::ListOffsetsResponse> {
    let topics = request.topics.into_iter().map(|topic| (topic.name, topic.partitions));
    let (layout, known) = Layout::resolve(cx, topics, |wanted| wanted.partition_index);
    // What is settled without the broker: an error, or success without an offset.
    let mut wanted: BTreeMap<TopicPartition, Result<_, ErrorCode>> = BTreeMap::new();
    for (partition, asked) in known {
        let spec = match (asked.timestamp, call.version) {
            _ if wanted.contains_key(&partition) => Err(ErrorCode::InvalidRequest),
            (0.., _) => Ok(OffsetSpec::AtTimestamp(Timestamp(asked.timestamp))),
            (-1, _) => Ok(OffsetSpec::Latest),
            // All segments are local, and none is tiered.
            (-2, _) | (-4, 8..) => Ok(OffsetSpec::Earliest),
            (-5, 9..) => Err(ErrorCode::None),
            (-3, 7..) => Ok(OffsetSpec::MaxTimestamp),
            _ => Err(ErrorCode::UnsupportedVersion),
        };
        wanted.insert(
            partition,
            spec.map(|spec| (partition, epoch(asked.current_leader_epoch), spec)),
        );
    }
    let request = core::ListOffsetsRequest {
        isolation: IsolationLevel::ReadUncommitted,
        partitions: wanted.values().filter_map(|spec| spec.ok()).collect(),
    };
    Plan::ask(request, move |_, answer: core::ListOffsetsResponse| {
        let error = |code| ListOffsetsPartitionResponse::default().with_error_code(code);
        let settled = wanted
            .iter()
            .filter_map(|(partition, spec)| Some((*partition, error(spec.err()? as i16))));
        let found = answer.partitions.iter().map(|found| {
            let code = match found.error {
                ErrorCode::OffsetNotAvailable if call.version < 5 => ErrorCode::LeaderNotAvailable as i16,
                other => by_name(other),
            };
            let epoch = found.leader_epoch.filter(|_| call.version >= 4);
            let response = error(code)
                .with_offset(found.offset.map_or(-1, |offset| offset.0))
                .with_timestamp(found.timestamp.0)
                .with_leader_epoch(epoch.map_or(-1, |epoch| epoch.0));
            (found.partition, response)
        });
        kafka::ListOffsetsResponse::default().with_topics(layout.fill(
            settled.chain(found),
            |index, found| {
                found
                    .cloned()
                    .unwrap_or_else(|| error(UNKNOWN_PARTITION))
                    .with_partition_index(index)
            },
            |name, partitions| {
                ListOffsetsTopicResponse::default()
                    .with_name(name)
                    .with_partitions(partitions)
            },
        ))
    })
}

pub(super) fn offset_for_leader_epoch(
    cx: Context<'_>,
    _: Call,
    request: kafka::OffsetForLeaderEpochRequest,
) -> Plan<kafka::OffsetForLeaderEpochResponse> {
    let topics = request.topics.into_iter().map(|topic| (topic.topic, topic.partitions));
    let (layout, known) = Layout::resolve(cx, topics, |wanted| wanted.partition);
    let partitions = known.into_iter().map(|(partition, wanted)| {
        (
            partition,
            epoch(wanted.current_leader_epoch),
            LeaderEpoch(wanted.leader_epoch),
        )
    });
    let request = core::OffsetForLeaderEpochRequest {
        partitions: partitions.collect(),
    };
    Plan::ask(request, |_, answer: core::OffsetForLeaderEpochResponse| {
        kafka::OffsetForLeaderEpochResponse::default().with_topics(
            layout.fill(
                answer
                    .partitions
                    .into_iter()
                    .map(|(partition, error, end)| (partition, (error, end))),
                |index, result| {
                    let (error, end) = result.copied().unwrap_or((ErrorCode::UnknownTopicOrPartition, None));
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
            ),
        )
    })
}
