//! The share group APIs: heartbeats, describing groups, and administering start offsets.

use broker_core::protocol::{self as core, ErrorCode, MemberDescription, MemberDetails};
use broker_core::types::acl::{Operation, ResourceType};
use broker_core::types::{GroupEpoch, Offset, TopicPartition};
use kafka_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use kafka_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use kafka_protocol::messages::share_group_describe_response::{self as described, DescribedGroup};
use kafka_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{self as kafka, GroupId};
use uuid::Uuid;

use super::convert::{Layout, UNKNOWN_PARTITION, by_topic, dedup, text, uuid};
use super::group_admin::{CLIENT_HOST, message};
use crate::messages::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, GroupOffsets, PartitionOffset, RequestedTopic,
    TopicOffsets,
};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

pub(super) fn heartbeat(
    _: Context<'_>,
    _: Call,
    incoming: kafka::ShareGroupHeartbeatRequest,
) -> Plan<kafka::ShareGroupHeartbeatResponse> {
    let topics = incoming.subscribed_topic_names;
    if topics.as_ref().is_some_and(|names| names.len() > MAX_KEYS) {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let request = core::ShareGroupHeartbeatRequest {
        group: incoming.group_id.as_str().into(),
        member: incoming.member_id.as_str().into(),
        member_epoch: GroupEpoch(incoming.member_epoch),
        rack: incoming.rack_id.as_deref().map(Into::into),
        subscribed_topics: topics.map(|names| names.iter().map(|name| name.as_str().into()).collect()),
    };
    Plan::send(request, move |_, reply: core::ShareGroupHeartbeatResponse| {
        if !reply.error.is_ok() {
            return kafka::ShareGroupHeartbeatResponse::default().with_error_code(reply.error as i16);
        }
        let interval = i32::try_from(reply.heartbeat_interval.as_millis()).unwrap_or(i32::MAX);
        let assignment = reply.assignment.map(|partitions| {
            let topics = by_topic(partitions.into_iter().map(with_index)).into_iter();
            let topics = topics.map(|(id, indexes)| {
                TopicPartitions::default()
                    .with_topic_id(uuid(id))
                    .with_partitions(indexes)
            });
            Assignment::default().with_topic_partitions(topics.collect())
        });
        kafka::ShareGroupHeartbeatResponse::default()
            .with_member_id(Some(incoming.member_id))
            .with_member_epoch(reply.member_epoch.0)
            .with_heartbeat_interval_ms(if reply.member_epoch.0 < 0 { 0 } else { interval })
            .with_assignment(assignment)
    })
}

fn with_index(partition: TopicPartition) -> (TopicPartition, i32) {
    (partition, partition.partition.0)
}

pub(super) fn describe(
    _: Context<'_>,
    _: Call,
    mut incoming: kafka::ShareGroupDescribeRequest,
) -> Plan<kafka::ShareGroupDescribeResponse> {
    dedup(&mut incoming.group_ids, GroupId::clone);
    let requests = incoming.group_ids.iter().map(|id| core::ShareGroupDescribeRequest {
        group: id.as_str().into(),
    });
    Plan::send_all(Vec::from_iter(requests), move |cx, replies| {
        let group = |(id, reply): (GroupId, core::ShareGroupDescribeResponse)| {
            let described = match reply.group {
                _ if id.is_empty() => DescribedGroup::default().with_error_code(ErrorCode::InvalidGroupId as i16),
                Ok(group) => DescribedGroup::default()
                    .with_group_state(text(group.state))
                    .with_group_epoch(group.epochs.map_or(0, |(epoch, _)| epoch.0))
                    .with_assignment_epoch(group.epochs.map_or(0, |(_, epoch)| epoch.0))
                    .with_assignor_name(group.assignor.map(text).unwrap_or_default())
                    .with_members(
                        group
                            .members
                            .into_iter()
                            .filter_map(|member| describe_member(cx, member))
                            .collect(),
                    )
                    .with_authorized_operations(cx.operations(
                        ResourceType::Group,
                        &id,
                        incoming.include_authorized_operations,
                    )),
                Err(error) => DescribedGroup::default()
                    .with_error_code(error as i16)
                    .with_error_message(message(&id, error)),
            };
            described.with_group_id(id)
        };
        let groups = incoming.group_ids.into_iter().zip(replies).map(group);
        kafka::ShareGroupDescribeResponse::default().with_groups(groups.collect())
    })
}

fn describe_member(cx: Context<'_>, member: MemberDescription) -> Option<described::Member> {
    let MemberDetails::Share {
        epoch,
        rack,
        topics,
        assigned,
    } = member.state
    else {
        return None;
    };
    let assigned = by_topic(assigned.into_iter().map(with_index))
        .into_iter()
        .filter_map(|(id, indexes)| {
            let topic =
                described::TopicPartitions::default().with_topic_name(text(cx.catalog.current_name(id)?).into());
            Some(topic.with_topic_id(uuid(id)).with_partitions(indexes))
        });
    let described = described::Member::default()
        .with_member_id(text(member.id))
        .with_rack_id(rack.map(text))
        .with_member_epoch(epoch.0)
        .with_client_id(member.client.map(text).unwrap_or_default())
        .with_client_host(text(CLIENT_HOST))
        .with_subscribed_topic_names(topics.into_iter().map(|name| text(name).into()).collect())
        .with_assignment(described::Assignment::default().with_topic_partitions(assigned.collect()));
    Some(described)
}

pub(super) fn describe_offsets(
    cx: Context<'_>,
    _: Call,
    mut incoming: DescribeShareGroupOffsetsRequest,
) -> Plan<DescribeShareGroupOffsetsResponse> {
    dedup(&mut incoming.groups, |group| group.group_id.clone());
    let mut requests = Vec::new();
    let mut groups = Vec::new();
    for group in incoming.groups {
        let is_selection = group.topics.is_some();
        let mut partitions = Vec::new();
        let mut unknown_topics = Vec::new();
        for topic in group.topics.into_iter().flatten() {
            match cx.catalog.id(&topic.topic_name) {
                Some(id) => partitions.extend(topic.partitions.iter().map(|index| TopicPartition::new(id, *index))),
                None => unknown_topics.push(without_offsets(cx, topic)),
            }
        }
        if partitions.len() > MAX_KEYS {
            return Plan::Refuse(Refusal::TooManyKeys);
        }
        dedup(&mut partitions, TopicPartition::clone);
        requests.push(core::DescribeShareGroupOffsetsRequest {
            group: group.group_id.as_str().into(),
            partitions: is_selection.then_some(partitions),
        });
        groups.push((group.group_id, unknown_topics));
    }
    Plan::send_all(
        requests,
        |cx, replies: std::vec::IntoIter<core::DescribeShareGroupOffsetsResponse>| {
            let groups = groups
                .into_iter()
                .zip(replies)
                .map(|((group_id, unknown_topics), reply)| {
                    let offsets = reply
                        .partitions
                        .iter()
                        .map(|result| (result.partition, partition_offset(result)));
                    let topics = by_topic(offsets).into_iter().map(|(id, partitions)| TopicOffsets {
                        topic_name: cx.topic_name(id).0,
                        topic_id: if cx.topic_denial(Operation::Describe, &cx.topic_name(id)).is_none() {
                            uuid(id)
                        } else {
                            Uuid::nil()
                        },
                        partitions,
                    });
                    GroupOffsets {
                        group_id,
                        topics: topics.chain(unknown_topics).filter(|_| reply.error.is_ok()).collect(),
                        error_code: reply.error as i16,
                        error_message: None,
                    }
                });
            DescribeShareGroupOffsetsResponse {
                throttle_time_ms: 0,
                groups: groups.collect(),
            }
        },
    )
}

fn partition_offset(result: &core::SharePartitionOffset) -> PartitionOffset {
    PartitionOffset {
        partition_index: result.partition.partition.0,
        start_offset: result.start_offset.map_or(-1, |offset| offset.0),
        leader_epoch: result.leader_epoch.0,
        lag: result.lag.unwrap_or(-1),
        error_code: result.error as i16,
        error_message: None,
    }
}

/// The result for a topic that does not exist: no offsets, and no error unless authorization fails.
fn without_offsets(cx: Context<'_>, topic: RequestedTopic) -> TopicOffsets {
    let error = cx
        .topic_denial(Operation::Describe, &topic.topic_name)
        .unwrap_or(ErrorCode::None);
    let partitions = topic.partitions.into_iter().map(|partition_index| PartitionOffset {
        partition_index,
        start_offset: -1,
        lag: -1,
        error_code: error as i16,
        ..PartitionOffset::default()
    });
    TopicOffsets {
        topic_name: topic.topic_name,
        topic_id: Uuid::nil(),
        partitions: partitions.collect(),
    }
}

pub(super) fn alter_offsets(
    cx: Context<'_>,
    _: Call,
    incoming: kafka::AlterShareGroupOffsetsRequest,
) -> Plan<kafka::AlterShareGroupOffsetsResponse> {
    let topics = incoming
        .topics
        .into_iter()
        .map(|topic| (topic.topic_name, topic.partitions));
    let (layout, known) = Layout::resolve_distinct(cx, topics, |entry| entry.partition_index);
    let partitions = known
        .into_iter()
        .map(|(partition, entry)| (partition, Offset(entry.start_offset)));
    let request = core::AlterShareGroupOffsetsRequest {
        group: incoming.group_id.as_str().into(),
        partitions: partitions.collect(),
    };
    Plan::send(request, |cx, reply: core::AlterShareGroupOffsetsResponse| {
        let response = kafka::AlterShareGroupOffsetsResponse::default().with_error_code(reply.error as i16);
        if !reply.error.is_ok() {
            return response;
        }
        response.with_responses(layout.fill(
            reply.partitions,
            |topic| cx.topic_denial(Operation::Read, topic),
            |index, error| {
                AlterShareGroupOffsetsResponsePartition::default()
                    .with_partition_index(index)
                    .with_error_code(error.map_or(UNKNOWN_PARTITION, |error| *error as i16))
            },
            |name, partitions| {
                AlterShareGroupOffsetsResponseTopic::default()
                    .with_topic_id(
                        cx.catalog
                            .id(&name)
                            .filter(|_| cx.topic_denial(Operation::Read, &name).is_none())
                            .map(uuid)
                            .unwrap_or_default(),
                    )
                    .with_topic_name(name)
                    .with_partitions(partitions)
            },
        ))
    })
}

pub(super) fn delete_offsets(
    _: Context<'_>,
    _: Call,
    mut incoming: kafka::DeleteShareGroupOffsetsRequest,
) -> Plan<kafka::DeleteShareGroupOffsetsResponse> {
    if incoming.topics.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    dedup(&mut incoming.topics, |topic| topic.topic_name.clone());
    let request = core::DeleteShareGroupOffsetsRequest {
        group: incoming.group_id.as_str().into(),
        topics: incoming
            .topics
            .iter()
            .map(|topic| topic.topic_name.as_str().into())
            .collect(),
    };
    Plan::send(request, move |cx, reply: core::DeleteShareGroupOffsetsResponse| {
        let topics = reply.topics.into_iter().map(|(name, error)| {
            let id = cx.catalog.id(&name.0).filter(|_| error.is_ok());
            DeleteShareGroupOffsetsResponseTopic::default()
                .with_topic_name(text(name).into())
                .with_topic_id(id.map(uuid).unwrap_or_default())
                .with_error_code(error as i16)
        });
        kafka::DeleteShareGroupOffsetsResponse::default()
            .with_error_code(reply.error as i16)
            .with_error_message(message(&incoming.group_id, reply.error))
            .with_responses(topics.collect())
    })
}
