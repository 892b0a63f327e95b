//! Messages for tests, with the usual values in the fields that few tests care about.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::config::ConfigChange;
use crate::machine::{ConnectionId, ReplyTo, RequestId};
use crate::protocol::consumer_protocol::Subscription;
use crate::protocol::{
    Acks, BrokerRegistrationRequest, ConfigResource, ConsumerGroupHeartbeatRequest, CreatePartitionsRequest,
    CreateTopicsRequest, ErrorCode, FetchMetadata, FetchPartition, FetchRequest, FetchingReplica, HeartbeatRequest,
    IncrementalAlterConfigsRequest, IsolationLevel, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    MetadataRequest, NewTopic, OffsetAndMetadata, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest, RecordBatch,
    SyncGroupRequest,
};
use crate::replica::PartitionState;
use crate::types::{
    AssignorName, BrokerEpoch, DirectoryId, GroupEpoch, GroupId, GroupInstanceId, LeaderEpoch, Listeners, MemberId,
    NodeId, Offset, PartitionEpoch, TopicName, TopicPartition,
};

pub fn fetch_partition(partition: TopicPartition, fetch_offset: Offset, max_bytes: u32) -> FetchPartition {
    FetchPartition {
        partition,
        fetch_offset,
        max_bytes,
        current_leader_epoch: None,
        last_fetched_epoch: None,
        log_start_offset: Offset::ZERO,
    }
}

pub fn consumer_fetch(metadata: FetchMetadata, max_wait_ms: u32, partitions: Vec<FetchPartition>) -> FetchRequest {
    FetchRequest {
        metadata,
        max_wait_ms,
        partitions,
        replica: None,
        min_bytes: 1,
        max_bytes: 1 << 20,
        isolation: IsolationLevel::ReadUncommitted,
        forgotten: Box::default(),
        rack: None,
    }
}

pub fn replica(id: NodeId, broker_epoch: Option<BrokerEpoch>) -> FetchingReplica {
    FetchingReplica {
        id,
        broker_epoch,
        directory: DirectoryId::FIRST,
    }
}

pub const fn reply_to(node: NodeId, connection: u64, id: RequestId) -> ReplyTo {
    ReplyTo {
        node,
        connection: ConnectionId::Inbound(connection),
        id,
    }
}

pub fn produce(acks: Acks, timeout: Duration, partitions: Vec<(TopicPartition, RecordBatch)>) -> ProduceRequest {
    ProduceRequest {
        acks,
        timeout,
        partitions,
        transaction: None,
    }
}

pub fn offset_commit(
    group: GroupId,
    generation_id_or_member_epoch: GroupEpoch,
    member: Option<MemberId>,
    partitions: Vec<(TopicPartition, OffsetAndMetadata)>,
) -> OffsetCommitRequest {
    OffsetCommitRequest {
        group,
        generation_id_or_member_epoch,
        member,
        partitions,
        instance: None,
        is_classic_only: false,
    }
}

pub fn metadata(topics: Option<Vec<TopicName>>) -> MetadataRequest {
    MetadataRequest {
        topics,
        allow_auto_topic_creation: false,
    }
}

pub fn partition_state(leader: Option<NodeId>, replicas: Vec<NodeId>, isr: Vec<NodeId>) -> PartitionState {
    PartitionState {
        leader,
        replicas,
        isr,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
    }
}

pub fn sync_group(
    group: GroupId,
    generation: GroupEpoch,
    member: MemberId,
    assignments: Vec<(MemberId, Bytes)>,
) -> SyncGroupRequest {
    SyncGroupRequest {
        group,
        generation,
        member,
        assignments,
        instance: None,
        protocol: None,
    }
}

pub fn heartbeat(
    group: GroupId,
    generation: GroupEpoch,
    member: MemberId,
    instance: Option<GroupInstanceId>,
) -> HeartbeatRequest {
    HeartbeatRequest {
        group,
        generation,
        member,
        instance,
    }
}

pub fn leave_group(group: GroupId, member: Option<MemberId>, instance: Option<GroupInstanceId>) -> LeaveGroupRequest {
    LeaveGroupRequest {
        group,
        member,
        instance,
    }
}

pub fn join_group(
    group: GroupId,
    session_timeout: Duration,
    rebalance_timeout: Duration,
    protocols: Vec<(AssignorName, Bytes)>,
) -> JoinGroupRequest {
    JoinGroupRequest {
        group,
        session_timeout,
        rebalance_timeout,
        protocols,
        member: None,
        instance: None,
        protocol_type: "consumer".into(),
    }
}

pub fn consumer_heartbeat(group: GroupId, member: MemberId, member_epoch: GroupEpoch) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group,
        member,
        member_epoch,
        instance: None,
        rebalance_timeout: None,
        subscribed_topics: None,
        subscribed_topic_regex: None,
        server_assignor: None,
        owned: None,
    }
}

pub fn create_partitions(topic: TopicName, count: u32) -> CreatePartitionsRequest {
    CreatePartitionsRequest {
        topic,
        count,
        assignments: Vec::new(),
        validate_only: false,
    }
}

pub fn create_topics(topics: Vec<NewTopic>) -> CreateTopicsRequest {
    CreateTopicsRequest {
        topics,
        validate_only: false,
    }
}

pub fn alter_configs(
    resource: ConfigResource,
    topic: TopicName,
    changes: Vec<(String, ConfigChange)>,
) -> IncrementalAlterConfigsRequest {
    IncrementalAlterConfigsRequest {
        resource,
        topic,
        changes,
        replaces_all: false,
        validate_only: false,
    }
}

pub fn offset_fetch(group: GroupId, partitions: Option<Vec<TopicPartition>>) -> OffsetFetchRequest {
    OffsetFetchRequest {
        group,
        partitions,
        member: None,
        member_epoch: GroupEpoch::NONE,
        require_stable: false,
    }
}

pub fn registration(broker: NodeId, incarnation: u64) -> BrokerRegistrationRequest {
    BrokerRegistrationRequest {
        broker,
        incarnation,
        directory: DirectoryId::FIRST,
        listeners: Listeners::default(),
        previous_broker_epoch: None,
        rack: None,
    }
}

pub fn subscription(topics: Vec<TopicName>) -> Subscription {
    Subscription {
        topics,
        user_data: None,
        owned: Vec::new(),
        generation: GroupEpoch::NONE,
    }
}

pub fn join_response(error: ErrorCode, member: Option<MemberId>) -> JoinGroupResponse {
    JoinGroupResponse {
        error,
        member,
        generation: GroupEpoch::NONE,
        protocol: None,
        leader: None,
        members: Vec::new(),
        skip_assignment: false,
    }
}
