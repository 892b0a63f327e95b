//! Share groups: membership, acquiring and acknowledging records, and changes of start offsets.

use std::time::Duration;

use broker_core::config::AcquireMode;
use broker_core::protocol::{self as core, ErrorCode, Response};
use broker_core::types::{GroupEpoch, LeaderEpoch, LeaderIdAndEpoch, Offset, TopicId, TopicPartition};
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use wire::messages::{self, Topic};

use super::convert::{Topics, Translate, by_topic, error, int, keys, node, text};
use super::records::complete_batches;

impl Translate for core::ShareGroupHeartbeatRequest {
    type Kafka = kafka::ShareGroupHeartbeatRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let topics = self.subscribed_topics.as_ref();
        let request = Self::Kafka::default()
            .with_group_id(text(&self.group).into())
            .with_member_id(text(&self.member))
            .with_member_epoch(self.member_epoch.0)
            .with_rack_id(self.rack.as_ref().map(text))
            .with_subscribed_topic_names(topics.map(|names| names.iter().map(|name| text(name).into()).collect()));
        (1, request)
    }

    fn response(&self, _: &Topics, response: kafka::ShareGroupHeartbeatResponse) -> Response {
        let assignment = response.assignment.map(|assignment| {
            let partitions = assignment.topic_partitions.iter().flat_map(|topic| {
                let id = TopicId(topic.topic_id.as_u128());
                topic
                    .partitions
                    .iter()
                    .map(move |index| TopicPartition::new(id, *index))
            });
            partitions.collect()
        });
        Response::from(core::ShareGroupHeartbeatResponse {
            error: error(response.error_code),
            member_epoch: GroupEpoch(response.member_epoch),
            heartbeat_interval: Duration::from_millis(unsigned(response.heartbeat_interval_ms).into()),
            assignment,
        })
    }
}

impl Translate for core::ShareFetchRequest {
    type Kafka = messages::ShareFetchRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let forgotten = self
            .forgotten
            .iter()
            .map(|partition| (*partition, partition.partition.0));
        let request = Self::Kafka {
            group_id: Some(text(&self.group)),
            member_id: Some(text(&self.member)),
            share_session_epoch: self.session_epoch.0,
            max_wait_ms: int(self.max_wait_ms),
            min_bytes: int(self.min_bytes),
            max_bytes: int(self.max_bytes),
            max_records: int(self.max_records),
            batch_size: int(self.batch_size),
            share_acquire_mode: i8::from(self.acquire_mode == AcquireMode::RecordLimit),
            is_renew_ack: self.is_renew_ack,
            topics: acknowledgements(&self.partitions),
            forgotten_topics_data: Topic::group(forgotten),
        };
        (2, request)
    }

    fn response(&self, _: &Topics, response: messages::ShareFetchResponse) -> Response {
        let results = Topic::entries(response.responses, |result| result.partition_index);
        let partitions = results.map(|(partition, result)| {
            let acquired = result.acquired_records.iter().map(|range| core::AcquiredRecords {
                first_offset: Offset(range.first_offset),
                last_offset: Offset(range.last_offset),
                delivery_count: range.delivery_count.cast_unsigned(),
            });
            core::ShareFetchPartitionResponse {
                partition,
                error: error(result.error_code),
                acknowledge_error: error(result.acknowledge_error_code),
                current_leader: leader(result.error_code, &result.current_leader),
                records: complete_batches(result.records).collect(),
                acquired: acquired.collect(),
            }
        });
        Response::from(core::ShareFetchResponse {
            throttle_time_ms: unsigned(response.throttle_time_ms),
            error: error(response.error_code),
            acquisition_lock_timeout_ms: unsigned(response.acquisition_lock_timeout_ms),
            partitions: partitions.collect(),
        })
    }
}

impl Translate for core::ShareAcknowledgeRequest {
    type Kafka = messages::ShareAcknowledgeRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let request = Self::Kafka {
            group_id: Some(text(&self.group)),
            member_id: Some(text(&self.member)),
            share_session_epoch: self.session_epoch.0,
            is_renew_ack: self.is_renew_ack,
            topics: acknowledgements(&self.partitions),
        };
        (2, request)
    }

    fn response(&self, _: &Topics, response: messages::ShareAcknowledgeResponse) -> Response {
        let results = Topic::entries(response.responses, |result| result.partition_index);
        let partitions = results.map(|(partition, result)| core::ShareAcknowledgePartitionResponse {
            partition,
            error: error(result.error_code),
            current_leader: leader(result.error_code, &result.current_leader),
        });
        Response::from(core::ShareAcknowledgeResponse {
            error: error(response.error_code),
            acquisition_lock_timeout_ms: unsigned(response.acquisition_lock_timeout_ms),
            partitions: partitions.collect(),
        })
    }
}

fn acknowledgements(
    partitions: &[(TopicPartition, Vec<core::AcknowledgementBatch>)],
) -> Vec<Topic<messages::SharePartition>> {
    Topic::group(partitions.iter().map(|(partition, batches)| {
        let batches = batches.iter().map(|batch| messages::AcknowledgementBatch {
            first_offset: batch.first_offset.0,
            last_offset: batch.last_offset.0,
            acknowledge_types: batch.types.iter().map(|kind| *kind as i8).collect(),
        });
        let entry = messages::SharePartition {
            partition_index: partition.partition.0,
            acknowledgement_batches: batches.collect(),
        };
        (*partition, entry)
    }))
}

/// The current leader that a response names. The field is always present, but Kafka fills it in only for the two errors
/// below.
fn leader(code: i16, named: &messages::LeaderIdAndEpoch) -> Option<LeaderIdAndEpoch> {
    let is_named = matches!(
        error(code),
        ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch
    );
    (is_named && named.leader_epoch >= 0).then(|| LeaderIdAndEpoch {
        leader: node(named.leader_id.into()),
        leader_epoch: LeaderEpoch(named.leader_epoch),
    })
}

fn unsigned(number: i32) -> u32 {
    number.try_into().unwrap_or(0)
}

impl Translate for core::AlterShareGroupOffsetsRequest {
    type Kafka = kafka::AlterShareGroupOffsetsRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let partitions = self.partitions.iter().map(|(partition, start)| {
            let entry = AlterShareGroupOffsetsRequestPartition::default().with_partition_index(partition.partition.0);
            (*partition, entry.with_start_offset(start.0))
        });
        let altered = by_topic(partitions, |id, partitions| {
            AlterShareGroupOffsetsRequestTopic::default()
                .with_topic_name(topics.name(id))
                .with_partitions(partitions)
        });
        (
            0,
            Self::Kafka::default()
                .with_group_id(text(&self.group).into())
                .with_topics(altered),
        )
    }

    fn response(&self, topics: &Topics, response: kafka::AlterShareGroupOffsetsResponse) -> Response {
        let partitions = response.responses.iter().flat_map(|topic| {
            topic.partitions.iter().filter_map(|result| {
                let partition = topics.find(keys(&self.partitions), &topic.topic_name, result.partition_index)?;
                Some((partition, error(result.error_code)))
            })
        });
        Response::from(core::AlterShareGroupOffsetsResponse {
            error: error(response.error_code),
            partitions: partitions.collect(),
        })
    }
}

impl Translate for core::DeleteShareGroupOffsetsRequest {
    type Kafka = kafka::DeleteShareGroupOffsetsRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let topic = |name| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(text(name).into());
        let request = Self::Kafka::default()
            .with_group_id(text(&self.group).into())
            .with_topics(self.topics.iter().map(topic).collect());
        (0, request)
    }

    fn response(&self, _: &Topics, response: kafka::DeleteShareGroupOffsetsResponse) -> Response {
        let results = response.responses.iter();
        Response::from(core::DeleteShareGroupOffsetsResponse {
            error: error(response.error_code),
            topics: results
                .map(|result| (result.topic_name.as_str().into(), error(result.error_code)))
                .collect(),
        })
    }
}
