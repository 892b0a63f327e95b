//! OffsetCommit, OffsetFetch and OffsetDelete.

use broker_core::protocol::{self as core, ErrorCode, OffsetAndMetadata};
use broker_core::types::GroupEpoch;
use broker_core::types::acl::Operation;
use kafka_protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use kafka_protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{self as kafka, TopicName};

use super::convert::{Layout, UNKNOWN_PARTITION, by_name, by_topic, dedup, optional, position, text};
use crate::plan::{Call, Context, Plan};

/// This version of OffsetCommit and OffsetFetch stores offsets in ZooKeeper. A KRaft broker advertises it, but returns
/// an error.
const IN_ZOOKEEPER: i16 = 0;

pub(super) fn commit(
    cx: Context<'_>,
    call: Call,
    incoming: kafka::OffsetCommitRequest,
) -> Plan<kafka::OffsetCommitResponse> {
    let topics = incoming.topics.into_iter().map(|topic| (topic.name, topic.partitions));
    let (layout, mut known) = Layout::resolve(cx, topics, |commit| commit.partition_index);
    let needs_zookeeper = call.version == IN_ZOOKEEPER && !known.is_empty();
    if needs_zookeeper {
        known.clear();
    }
    let partitions = known.into_iter().map(|(partition, commit)| {
        (
            partition,
            position(
                commit.committed_offset,
                commit.committed_leader_epoch,
                commit.committed_metadata,
            ),
        )
    });
    let request = core::OffsetCommitRequest {
        group: incoming.group_id.as_str().into(),
        generation_id_or_member_epoch: GroupEpoch(incoming.generation_id_or_member_epoch),
        member: optional(&incoming.member_id),
        instance: incoming.group_instance_id.as_deref().map(Into::into),
        partitions: partitions.collect(),
        is_classic_only: call.version < 9,
    };
    Plan::send(request, move |cx, reply: core::OffsetCommitResponse| {
        kafka::OffsetCommitResponse::default().with_topics(layout.fill(
            reply.partitions,
            |topic| cx.commit_denial(&incoming.group_id, topic),
            |index, error| {
                let partition = OffsetCommitResponsePartition::default().with_partition_index(index);
                partition.with_error_code(match error {
                    _ if needs_zookeeper => ErrorCode::UnsupportedVersion as i16,
                    Some(ErrorCode::GroupIdNotFound) if call.version < 9 => ErrorCode::IllegalGeneration as i16,
                    _ => error.copied().map_or(UNKNOWN_PARTITION, by_name),
                })
            },
            |name, partitions| {
                OffsetCommitResponseTopic::default()
                    .with_name(name)
                    .with_partitions(partitions)
            },
        ))
    })
}

pub(super) fn fetch(
    cx: Context<'_>,
    call: Call,
    incoming: kafka::OffsetFetchRequest,
) -> Plan<kafka::OffsetFetchResponse> {
    let mut groups = incoming.groups;
    if call.version < 8 {
        let topics = incoming.topics.map(|topics| {
            let topics = topics.into_iter().map(|topic| {
                OffsetFetchRequestTopics::default()
                    .with_name(topic.name)
                    .with_partition_indexes(topic.partition_indexes)
            });
            topics.collect()
        });
        groups.push(
            OffsetFetchRequestGroup::default()
                .with_group_id(incoming.group_id)
                .with_topics(topics),
        );
    }
    // The response has one entry per group, so a group that is listed twice gets INVALID_REQUEST.
    let repeated = dedup(&mut groups, |group| group.group_id.clone());
    let (mut requests, mut layouts) = (Vec::new(), Vec::new());
    for group in groups {
        let resolved = group.topics.map(|topics| {
            let topics = topics.into_iter().map(|topic| (topic.name, topic.partition_indexes));
            Layout::resolve_distinct(cx, topics, |index| *index)
        });
        let (layout, known) = resolved.unzip();
        requests.push(core::OffsetFetchRequest {
            group: group.group_id.as_str().into(),
            member: group.member_id.as_deref().map(Into::into),
            member_epoch: GroupEpoch(group.member_epoch),
            partitions: known.map(|known| known.into_iter().map(|(partition, _)| partition).collect()),
            require_stable: incoming.require_stable,
        });
        layouts.push((group.group_id, layout));
    }
    Plan::send_all(requests, move |cx, replies| {
        let mut groups =
            layouts
                .into_iter()
                .zip(replies)
                .map(|((id, layout), mut reply): (_, core::OffsetFetchResponse)| {
                    if repeated.contains(&id) {
                        reply.error = ErrorCode::InvalidRequest;
                    }
                    if call.version == IN_ZOOKEEPER {
                        reply.error = ErrorCode::UnsupportedVersion;
                        reply.partitions.clear();
                    }
                    group_offsets(cx, call, layout, reply).with_group_id(id)
                });
        match call.version {
            8.. => kafka::OffsetFetchResponse::default().with_groups(groups.collect()),
            _ => single_group(groups.next().unwrap_or_default()),
        }
    })
}

/// Builds one group's part of an OffsetFetch response. `layout` is `None` if all offsets were requested.
fn group_offsets(
    cx: Context<'_>,
    call: Call,
    layout: Option<Layout>,
    reply: core::OffsetFetchResponse,
) -> OffsetFetchResponseGroup {
    let partition = |index, found: Option<&Result<&OffsetAndMetadata, ErrorCode>>| {
        let position = found.and_then(|found| found.ok());
        OffsetFetchResponsePartitions::default()
            .with_partition_index(index)
            .with_error_code(found.and_then(|found| found.err()).unwrap_or(reply.error) as i16)
            .with_committed_offset(position.map_or(-1, |position| position.offset.0))
            .with_committed_leader_epoch(
                position
                    .and_then(|position| position.leader_epoch)
                    .map_or(-1, |epoch| epoch.0),
            )
            .with_metadata(Some(
                position.map(|position| text(&position.metadata)).unwrap_or_default(),
            ))
    };
    let topic = |name: TopicName, all| {
        OffsetFetchResponseTopics::default()
            .with_name(name)
            .with_partitions(all)
    };
    let stored = reply
        .partitions
        .iter()
        .filter_map(|(id, position)| Some((*id, Ok(position.as_ref()?))));
    let stored = stored.chain(
        reply
            .unstable
            .iter()
            .map(|id| (*id, Err(ErrorCode::UnstableOffsetCommit))),
    );
    let denied = reply.denied.iter();
    let stored = stored.chain(denied.map(|id| (*id, Err(ErrorCode::TopicAuthorizationFailed))));
    let topics = match layout {
        // From version 2 on, a group's error is reported only at the top level. Version 1 has no such field.
        _ if !reply.error.is_ok() && call.version > 1 => Vec::new(),
        Some(layout) => layout.fill(
            stored,
            |topic| {
                cx.topic_denial(Operation::Describe, topic)
                    .filter(|_| reply.error.is_ok())
                    .map(Err)
            },
            partition,
            topic,
        ),
        None => {
            let stored = by_topic(stored.map(|(id, found)| (id, partition(id.partition.0, Some(&found)))));
            stored
                .into_iter()
                .map(|(id, all)| topic(cx.topic_name(id), all))
                .collect()
        }
    };
    OffsetFetchResponseGroup::default()
        .with_error_code(reply.error as i16)
        .with_topics(topics)
}

/// Converts a group's result to the response format of versions before 8.
fn single_group(group: OffsetFetchResponseGroup) -> kafka::OffsetFetchResponse {
    let topics = group.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            OffsetFetchResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(partition.error_code)
                .with_committed_offset(partition.committed_offset)
                .with_committed_leader_epoch(partition.committed_leader_epoch)
                .with_metadata(partition.metadata)
        });
        OffsetFetchResponseTopic::default()
            .with_name(topic.name)
            .with_partitions(partitions.collect())
    });
    kafka::OffsetFetchResponse::default()
        .with_error_code(group.error_code)
        .with_topics(topics.collect())
}

pub(super) fn delete(
    cx: Context<'_>,
    _: Call,
    incoming: kafka::OffsetDeleteRequest,
) -> Plan<kafka::OffsetDeleteResponse> {
    let topics = incoming.topics.into_iter().map(|topic| (topic.name, topic.partitions));
    let (layout, known) = Layout::resolve(cx, topics, |partition| partition.partition_index);
    let request = core::OffsetDeleteRequest {
        group: incoming.group_id.as_str().into(),
        partitions: known.into_iter().map(|(partition, _)| partition).collect(),
    };
    Plan::send(request, |cx, reply: core::OffsetDeleteResponse| {
        let response = kafka::OffsetDeleteResponse::default().with_error_code(reply.error as i16);
        if reply.error != ErrorCode::None {
            return response;
        }
        response.with_topics(layout.fill(
            reply.partitions,
            |topic| cx.topic_denial(Operation::Read, topic),
            |index, error| {
                let partition = OffsetDeleteResponsePartition::default().with_partition_index(index);
                partition.with_error_code(error.copied().map_or(UNKNOWN_PARTITION, by_name))
            },
            |name, partitions| {
                OffsetDeleteResponseTopic::default()
                    .with_name(name)
                    .with_partitions(partitions)
            },
        ))
    })
}
