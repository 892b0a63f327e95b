//! The share group messages that share consumers and admin clients use.

use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::encoding::{request, responses, structs};
use super::topic::Topic;

request!(ShareFetch 1..=2: ShareFetchRequest => ShareFetchResponse);
request!(ShareAcknowledge 1..=2: ShareAcknowledgeRequest => ShareAcknowledgeResponse);
responses!(1..=2: ShareFetchResponse, ShareAcknowledgeResponse);

structs! {
    ShareFetchRequest {
        group_id: Option<StrBytes>,
        member_id: Option<StrBytes>,
        share_session_epoch: i32,
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32,
        max_records: i32,
        batch_size: i32,
        share_acquire_mode[2..]: i8,
        is_renew_ack[2..]: bool,
        topics: Vec<Topic<SharePartition>>,
        forgotten_topics_data: Vec<Topic<i32>>,
    }
    ShareAcknowledgeRequest {
        group_id: Option<StrBytes>,
        member_id: Option<StrBytes>,
        share_session_epoch: i32,
        is_renew_ack[2..]: bool,
        topics: Vec<Topic<SharePartition>>,
    }
    SharePartition {
        partition_index: i32,
        acknowledgement_batches: Vec<AcknowledgementBatch>,
    }
    AcknowledgementBatch {
        first_offset: i64,
        last_offset: i64,
        acknowledge_types: Vec<i8>,
    }

    ShareFetchResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        acquisition_lock_timeout_ms: i32,
        responses: Vec<Topic<FetchedPartition>>,
        node_endpoints: Vec<NodeEndpoint>,
    }
    FetchedPartition {
        partition_index: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        acknowledge_error_code: i16,
        acknowledge_error_message: Option<StrBytes>,
        current_leader: LeaderIdAndEpoch,
        records: Bytes,
        acquired_records: Vec<AcquiredRecords>,
    }
    AcquiredRecords {
        first_offset: i64,
        last_offset: i64,
        delivery_count: i16,
    }

    ShareAcknowledgeResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        acquisition_lock_timeout_ms[2..]: i32,
        responses: Vec<Topic<AcknowledgedPartition>>,
        node_endpoints: Vec<NodeEndpoint>,
    }
    AcknowledgedPartition {
        partition_index: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        current_leader: LeaderIdAndEpoch,
    }
    LeaderIdAndEpoch {
        leader_id: i32,
        leader_epoch: i32,
    }
    NodeEndpoint {
        node_id: i32,
        host: StrBytes,
        port: i32,
        rack: Option<StrBytes>,
    }
}

request!(DescribeShareGroupOffsets 0..=1: DescribeShareGroupOffsetsRequest => DescribeShareGroupOffsetsResponse);
responses!(0..=1: DescribeShareGroupOffsetsResponse);

structs! {
    DescribeShareGroupOffsetsRequest {
        groups: Vec<RequestedGroup>,
    }
    RequestedGroup {
        group_id: StrBytes,
        topics: Option<Vec<RequestedTopic>>,
    }
    RequestedTopic {
        topic_name: StrBytes,
        partitions: Vec<i32>,
    }

    DescribeShareGroupOffsetsResponse {
        throttle_time_ms: i32,
        groups: Vec<GroupOffsets>,
    }
    GroupOffsets {
        group_id: StrBytes,
        topics: Vec<TopicOffsets>,
        error_code: i16,
        error_message: Option<StrBytes>,
    }
    TopicOffsets {
        topic_name: StrBytes,
        topic_id: Uuid,
        partitions: Vec<PartitionOffset>,
    }
    PartitionOffset {
        partition_index: i32,
        start_offset: i64,
        leader_epoch: i32,
        lag[1..]: i64,
        error_code: i16,
        error_message: Option<StrBytes>,
    }
}
