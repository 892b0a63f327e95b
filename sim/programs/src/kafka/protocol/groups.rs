//! Translates group membership requests (classic and consumer protocols), and offset commits and fetches.

use std::time::Duration;

use broker_core::protocol::{self as core, CoordinatorType, ErrorCode, OffsetAndMetadata, Response};
use broker_core::types::{GroupEpoch, MemberId, TopicId, TopicPartition};
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use sim_world::world::external::broker_endpoint;

use super::convert::{
    Topics, Translate, by_topic, epoch, epoch_number, error, indexes, keys, millis, node, offset, text, uuid,
};

impl Translate for core::FindCoordinatorRequest {
    type Kafka = kafka::FindCoordinatorRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let request = Self::Kafka::default()
            .with_key_type(i8::from(self.key_type == CoordinatorType::Transaction))
            .with_coordinator_keys(vec![text(&self.group)]);
        (6, request)
    }

    fn response(&self, _: &Topics, response: kafka::FindCoordinatorResponse) -> Response {
        let (code, id) = match response.coordinators.first() {
            Some(found) => (found.error_code, found.node_id),
            None => (response.error_code, response.node_id),
        };
        Response::from(core::FindCoordinatorResponse {
            error: error(code),
            coordinator: node(id).map(|broker| (broker, broker_endpoint(broker))),
        })
    }
}

impl Translate for core::JoinGroupRequest {
    type Kafka = kafka::JoinGroupRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let protocols = self.protocols.iter().map(|(name, metadata)| {
            JoinGroupRequestProtocol::default()
                .with_name(text(name))
                .with_metadata(metadata.clone())
        });
        let request = Self::Kafka::default()
            .with_group_id(text(&self.group).into())
            .with_member_id(self.member.as_ref().map(text).unwrap_or_default())
            .with_group_instance_id(self.instance.as_ref().map(text))
            .with_session_timeout_ms(millis(self.session_timeout))
            .with_rebalance_timeout_ms(millis(self.rebalance_timeout))
            .with_protocol_type(text(&self.protocol_type))
            .with_protocols(protocols.collect());
        (9, request)
    }

    fn response(&self, _: &Topics, response: kafka::JoinGroupResponse) -> Response {
        let member_id = |id: &str| (!id.is_empty()).then(|| MemberId::from(id));
        let members = response.members.iter().map(|member| core::JoinGroupMember {
            member: member.member_id.as_str().into(),
            instance: member.group_instance_id.as_deref().map(Into::into),
            metadata: member.metadata.clone(),
        });
        Response::from(core::JoinGroupResponse {
            error: error(response.error_code),
            generation: GroupEpoch(response.generation_id),
            protocol: response.protocol_name.as_deref().map(Into::into),
            leader: member_id(&response.leader),
            member: member_id(&response.member_id),
            members: members.collect(),
            skip_assignment: response.skip_assignment,
        })
    }
}

impl Translate for core::SyncGroupRequest {
    type Kafka = kafka::SyncGroupRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let assignments = self.assignments.iter().map(|(member, assignment)| {
            SyncGroupRequestAssignment::default()
                .with_member_id(text(member))
                .with_assignment(assignment.clone())
        });
        let protocol = self.protocol.as_deref();
        let request = Self::Kafka::default()
            .with_group_id(text(&self.group).into())
            .with_member_id(text(&self.member))
            .with_group_instance_id(self.instance.as_ref().map(text))
            .with_generation_id(self.generation.0)
            .with_protocol_type(protocol.map(|(kind, _)| text(kind)))
            .with_protocol_name(protocol.map(|(_, name)| text(name)))
            .with_assignments(assignments.collect());
        (if protocol.is_some() { 5 } else { 4 }, request)
    }

    fn response(&self, _: &Topics, response: kafka::SyncGroupResponse) -> Response {
        Response::from(core::SyncGroupResponse {
            error: error(response.error_code),
            assignment: response.assignment,
        })
    }
}

impl Translate for core::HeartbeatRequest {
    type Kafka = kafka::HeartbeatRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let request = Self::Kafka::default()
            .with_group_id(text(&self.group).into())
            .with_member_id(text(&self.member))
            .with_group_instance_id(self.instance.as_ref().map(text))
            .with_generation_id(self.generation.0);
        (4, request)
    }

    fn response(&self, _: &Topics, response: kafka::HeartbeatResponse) -> Response {
        let error = error(response.error_code);
        core::HeartbeatResponse { error }.into()
    }
}

impl Translate for core::LeaveGroupRequest {
    type Kafka = kafka::LeaveGroupRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let member = MemberIdentity::default()
            .with_member_id(self.member.as_ref().map(text).unwrap_or_default())
            .with_group_instance_id(self.instance.as_ref().map(text));
        let request = Self::Kafka::default().with_group_id(text(&self.group).into());
        (5, request.with_members(vec![member]))
    }

    fn response(&self, _: &Topics, response: kafka::LeaveGroupResponse) -> Response {
        let code = response
            .members
            .first()
            .map_or(response.error_code, |member| member.error_code);
        core::LeaveGroupResponse { error: error(code) }.into()
    }
}

impl Translate for core::ConsumerGroupHeartbeatRequest {
    type Kafka = kafka::ConsumerGroupHeartbeatRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        // Kafka requires a joining member to send an empty list of owned partitions.
        let owned = self
            .owned
            .as_deref()
            .or((self.member_epoch == GroupEpoch::ZERO).then_some(&[]));
        let topic = |id, partitions| {
            TopicPartitions::default()
                .with_topic_id(uuid(id))
                .with_partitions(partitions)
        };
        let names = self.subscribed_topics.as_ref();
        let request = Self::Kafka::default()
            .with_group_id(text(&self.group).into())
            .with_member_id(text(&self.member))
            .with_member_epoch(self.member_epoch.0)
            .with_instance_id(self.instance.as_ref().map(text))
            .with_rebalance_timeout_ms(self.rebalance_timeout.map_or(-1, millis))
            .with_subscribed_topic_names(names.map(|names| names.iter().map(|name| text(name).into()).collect()))
            .with_subscribed_topic_regex(self.subscribed_topic_regex.as_ref().map(text))
            .with_server_assignor(self.server_assignor.as_ref().map(text))
            .with_topic_partitions(owned.map(|owned| indexes(owned, topic)));
        (1, request)
    }

    fn response(&self, _: &Topics, response: kafka::ConsumerGroupHeartbeatResponse) -> Response {
        let assignment = response.assignment.map(|assignment| {
            let mut partitions = Vec::new();
            for topic in assignment.topic_partitions {
                let id = TopicId(topic.topic_id.as_u128());
                partitions.extend(topic.partitions.iter().map(|index| TopicPartition::new(id, *index)));
            }
            partitions.sort();
            partitions
        });
        Response::from(core::ConsumerGroupHeartbeatResponse {
            error: error(response.error_code),
            member_epoch: GroupEpoch(response.member_epoch),
            heartbeat_interval: Duration::from_millis(response.heartbeat_interval_ms.unsigned_abs().into()),
            assignment,
        })
    }
}

impl Translate for core::OffsetCommitRequest {
    type Kafka = kafka::OffsetCommitRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let partitions = self.partitions.iter().map(|(partition, position)| {
            let commit = OffsetCommitRequestPartition::default()
                .with_partition_index(partition.partition.0)
                .with_committed_offset(position.offset.0)
                .with_committed_leader_epoch(epoch_number(position.leader_epoch))
                .with_committed_metadata(Some(text(&position.metadata)));
            (*partition, commit)
        });
        let request = Self::Kafka::default()
            .with_group_id(text(&self.group).into())
            .with_member_id(self.member.as_ref().map(text).unwrap_or_default())
            .with_group_instance_id(self.instance.as_ref().map(text))
            .with_generation_id_or_member_epoch(self.generation_id_or_member_epoch.0)
            .with_topics(by_topic(partitions, |id, partitions| {
                OffsetCommitRequestTopic::default()
                    .with_name(topics.name(id))
                    .with_partitions(partitions)
            }));
        (if self.is_classic_only { 8 } else { 9 }, request)
    }

    fn response(&self, topics: &Topics, response: kafka::OffsetCommitResponse) -> Response {
        let mut partitions = Vec::new();
        for topic in &response.topics {
            for result in &topic.partitions {
                let partition = topics.find(keys(&self.partitions), &topic.name, result.partition_index);
                partitions.extend(partition.map(|partition| (partition, error(result.error_code))));
            }
        }
        core::OffsetCommitResponse { partitions }.into()
    }
}

impl Translate for core::OffsetFetchRequest {
    type Kafka = kafka::OffsetFetchRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let topic = |id, partitions| {
            OffsetFetchRequestTopics::default()
                .with_name(topics.name(id))
                .with_partition_indexes(partitions)
        };
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(text(&self.group).into())
            .with_member_id(self.member.as_ref().map(text))
            .with_member_epoch(self.member_epoch.0)
            .with_topics(self.partitions.as_ref().map(|partitions| indexes(partitions, topic)));
        let request = Self::Kafka::default().with_require_stable(self.require_stable);
        (9, request.with_groups(vec![group]))
    }

    fn response(&self, topics: &Topics, response: kafka::OffsetFetchResponse) -> Response {
        let group = response.groups.first();
        let mut fetched = core::OffsetFetchResponse {
            error: error(group.map_or(response.error_code, |group| group.error_code)),
            partitions: Vec::new(),
            unstable: Vec::new(),
            denied: Vec::new(),
        };
        // A macro, because OffsetFetch has the same fields in different types before and since version 8.
        macro_rules! read {
            ($topic:ident) => {
                for result in &$topic.partitions {
                    let requested = self.partitions.iter().flatten().copied();
                    let Some(partition) = topics.find(requested, &$topic.name, result.partition_index) else {
                        continue;
                    };
                    let position = offset(result.committed_offset).map(|offset| OffsetAndMetadata {
                        offset,
                        leader_epoch: epoch(result.committed_leader_epoch),
                        metadata: result.metadata.as_deref().unwrap_or_default().to_owned(),
                    });
                    match error(result.error_code) {
                        ErrorCode::None => fetched.partitions.push((partition, position)),
                        ErrorCode::UnstableOffsetCommit => fetched.unstable.push(partition),
                        other => fetched.error = other,
                    }
                }
            };
        }
        for topic in &response.topics {
            read!(topic);
        }
        for topic in group.iter().flat_map(|group| &group.topics) {
            read!(topic);
        }
        fetched.into()
    }
}
