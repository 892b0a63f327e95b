//! Steps that send a single request to a group's coordinator.

use std::cell::RefMut;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerProtocolSubscription, DescribeGroupsRequest, HeartbeatRequest,
    JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, OffsetCommitRequest, OffsetFetchRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::Encodable;

use crate::experiments::context::{Call, Member, Outcome, check, listed, text};

const TIMEOUT_MS: i32 = 30_000;

fn member(call: &Call) -> RefMut<'_, Member> {
    RefMut::map(call.context.members.borrow_mut(), |members| {
        members.entry(call.words[0].clone()).or_insert_with(|| Member {
            instance: call.option("instance").map(text),
            ..Member::default()
        })
    })
}

/// Encodes a subscription or an assignment in version 0 of the embedded consumer protocol.
pub fn embedded(message: &impl Encodable) -> Bytes {
    let mut bytes = vec![0, 0];
    message.encode(&mut bytes, 0).unwrap();
    bytes.into()
}

pub async fn join(call: &Call) -> Outcome<JoinGroupResponse> {
    let topics = call
        .option("topics")
        .map_or(vec![call.topic()], |topics| topics.split(',').map(text).collect());
    let subscription = embedded(&ConsumerProtocolSubscription::default().with_topics(topics));
    let protocol = JoinGroupRequestProtocol::default().with_metadata(subscription);
    let assignors = call.option("assignors").unwrap_or("range").split(',');
    let mut request = JoinGroupRequest::default()
        .with_group_id(call.group())
        .with_group_instance_id(member(call).instance.clone())
        .with_session_timeout_ms(call.number("session", TIMEOUT_MS))
        .with_rebalance_timeout_ms(call.number("rebalance", TIMEOUT_MS))
        .with_protocol_type(text("consumer"))
        .with_protocols(assignors.map(|name| protocol.clone().with_name(text(name))).collect());
    loop {
        request.member_id = member(call).id.clone();
        let response = call.request_coordinator(9, &request).await?;
        member(call).id = response.member_id.clone();
        if response.error_code != ResponseError::MemberIdRequired.code() || call.option("once").is_some() {
            check(response.error_code)?;
            member(call).epoch = response.generation_id;
            return Ok(response);
        }
    }
}

/// Sends a SyncGroup, and returns the member's assignment.
pub async fn sync(call: &Call, assignments: Vec<SyncGroupRequestAssignment>) -> Outcome<Bytes> {
    let of = member(call).clone();
    let request = SyncGroupRequest::default()
        .with_group_id(call.group())
        .with_member_id(of.id)
        .with_group_instance_id(of.instance)
        .with_generation_id(of.epoch)
        .with_assignments(assignments);
    let response = call.request_coordinator(4, &request).await?;
    check(response.error_code).map(|_| response.assignment)
}

pub async fn heartbeat(call: &Call) -> Outcome {
    let of = member(call).clone();
    let request = HeartbeatRequest::default()
        .with_generation_id(of.epoch)
        .with_group_instance_id(of.instance)
        .with_group_id(call.group());
    check(
        call.request_coordinator(4, &request.with_member_id(of.id))
            .await?
            .error_code,
    )
}

pub async fn leave(call: &Call) -> Outcome {
    let request = LeaveGroupRequest::default()
        .with_group_id(call.group())
        .with_member_id(member(call).id.clone());
    check(call.request_coordinator(2, &request).await?.error_code)
}

pub async fn state(call: &Call) -> Outcome {
    let request = DescribeGroupsRequest::default().with_groups(vec![call.group()]);
    let group = &call.request_coordinator(5, &request).await?.groups[0];
    check(group.error_code).map(|_| format!("{}/{}", group.group_state, group.members.len()))
}

/// Sends a ConsumerGroupHeartbeat, and returns the assigned partitions.
pub async fn beat(call: &Call) -> Outcome<Vec<i32>> {
    let of = member(call).clone();
    let mut request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(call.group())
        .with_member_id(text(&call.words[0]))
        .with_instance_id(of.instance)
        .with_member_epoch(call.number("epoch", of.epoch))
        .with_topic_partitions(call.option("silent").is_none().then_some(of.assignment));
    if of.epoch == 0 {
        request.subscribed_topic_names = Some(vec![call.topic()]);
        request.rebalance_timeout_ms = call.number("rebalance", TIMEOUT_MS);
        request.server_assignor = call.option("assignor").map(text);
    }
    let response = call.request_coordinator(1, &request).await?;
    check(response.error_code)?;
    let mut of = member(call);
    (of.id, of.epoch) = (request.member_id, response.member_epoch);
    if let Some(assignment) = response.assignment {
        let topics = assignment.topic_partitions.into_iter();
        of.assignment = topics
            .map(|topic| {
                TopicPartitions::default()
                    .with_topic_id(topic.topic_id)
                    .with_partitions(topic.partitions)
            })
            .collect();
    }
    let mut partitions: Vec<i32> = of
        .assignment
        .iter()
        .flat_map(|topic| topic.partitions.clone())
        .collect();
    partitions.sort_unstable();
    Ok(partitions)
}

pub async fn commit(call: &Call) -> Outcome {
    let partitions =
        vec![OffsetCommitRequestPartition::default().with_committed_offset(call.words[0].parse().unwrap())];
    let topic = OffsetCommitRequestTopic::default()
        .with_name(call.topic())
        .with_partitions(partitions);
    let mut request = OffsetCommitRequest::default()
        .with_group_id(call.group())
        .with_topics(vec![topic]);
    if let Some(name) = call.option("member") {
        let of = &call.context.members.borrow()[name];
        (request.member_id, request.generation_id_or_member_epoch) = (of.id.clone(), of.epoch);
    }
    check(call.request_coordinator(9, &request).await?.topics[0].partitions[0].error_code)
}

pub async fn committed(call: &Call) -> Outcome {
    let topic = OffsetFetchRequestTopic::default()
        .with_name(call.topic())
        .with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default()
        .with_require_stable(call.option("stable").is_some())
        .with_group_id(call.group())
        .with_topics(Some(vec![topic]));
    let response = call.request_coordinator(7, &request).await?;
    check(response.error_code)?;
    let partition = &response.topics[0].partitions[0];
    check(partition.error_code).map(|_| listed(u64::try_from(partition.committed_offset)))
}
