//! Translates Produce and Fetch, and the metadata requests that both need.

use broker_core::protocol::{self as core, Acks, IsolationLevel, OffsetSpec, RecordBatch, Response};
use broker_core::types::{
    EpochEndOffset, LeaderEpoch, LeaderIdAndEpoch, Offset, PartitionIndex, ProducerId, Timestamp, TopicPartition,
    TransactionVersion,
};
use bytes::{Buf, Bytes};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{self as kafka, BrokerId};
use sim_world::world::external::broker_endpoint;

use super::convert::{
    Topics, Translate, by_topic, epoch, epoch_number, error, indexes, int, keys, millis, node, nodes, offset, text,
    topic_id, uuid,
};

const CONSUMER: BrokerId = BrokerId(-1);

impl Translate for core::ProduceRequest {
    type Kafka = kafka::ProduceRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let partitions = self.partitions.iter().map(|(partition, batch)| {
            let data = PartitionProduceData::default().with_index(partition.partition.0);
            (*partition, data.with_records(Some(batch.bytes().clone())))
        });
        let transaction = self.transaction.as_ref();
        let request = Self::Kafka::default()
            .with_transactional_id(transaction.map(|transaction| text(&transaction.transactional_id).into()))
            .with_acks(match self.acks {
                Acks::None => 0,
                Acks::Leader => 1,
                Acks::All => -1,
            })
            .with_timeout_ms(millis(self.timeout))
            .with_topic_data(by_topic(partitions, |id, partitions| {
                let topic = TopicProduceData::default()
                    .with_name(topics.name(id))
                    .with_topic_id(uuid(id));
                topic.with_partition_data(partitions)
            }));
        let is_v1 = transaction.is_some_and(|transaction| transaction.transaction_version == TransactionVersion::V1);
        (if is_v1 { 11 } else { 13 }, request)
    }

    fn response(&self, topics: &Topics, response: kafka::ProduceResponse) -> Response {
        let mut partitions = Vec::new();
        for topic in &response.responses {
            for result in &topic.partition_responses {
                let by_id = topic_id(topic.topic_id).map(|id| TopicPartition::new(id, result.index));
                let partition = by_id.or_else(|| topics.find(keys(&self.partitions), &topic.name, result.index));
                partitions.extend(partition.map(|partition| core::ProducePartitionResponse {
                    partition,
                    error: error(result.error_code),
                    base_offset: offset(result.base_offset),
                    log_append_time: (result.log_append_time_ms >= 0).then_some(Timestamp(result.log_append_time_ms)),
                    log_start_offset: Offset(result.log_start_offset),
                    current_leader: leader(result.current_leader.leader_id, result.current_leader.leader_epoch),
                }));
            }
        }
        Response::from(core::ProduceResponse {
            throttle_time_ms: response.throttle_time_ms.cast_unsigned(),
            partitions,
        })
    }
}

impl Translate for core::FetchRequest {
    type Kafka = kafka::FetchRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let partitions = self.partitions.iter().map(|requested| {
            let fetch = FetchPartition::default()
                .with_partition(requested.partition.partition.0)
                .with_current_leader_epoch(epoch_number(requested.current_leader_epoch))
                .with_fetch_offset(requested.fetch_offset.0)
                .with_last_fetched_epoch(epoch_number(requested.last_fetched_epoch))
                .with_partition_max_bytes(int(requested.max_bytes));
            (requested.partition, fetch)
        });
        let request = Self::Kafka::default()
            .with_max_wait_ms(int(self.max_wait_ms))
            .with_min_bytes(int(self.min_bytes))
            .with_max_bytes(int(self.max_bytes))
            .with_isolation_level(isolation(self.isolation))
            .with_session_id(self.metadata.session_id)
            .with_session_epoch(self.metadata.epoch)
            .with_rack_id(self.rack.as_ref().map(text).unwrap_or_default())
            .with_topics(by_topic(partitions, |id, partitions| {
                FetchTopic::default()
                    .with_topic_id(uuid(id))
                    .with_partitions(partitions)
            }))
            .with_forgotten_topics_data(indexes(&self.forgotten, |id, partitions| {
                ForgottenTopic::default()
                    .with_topic_id(uuid(id))
                    .with_partitions(partitions)
            }));
        (17, request)
    }

    fn response(&self, topics: &Topics, response: kafka::FetchResponse) -> Response {
        let mut partitions = Vec::new();
        for topic in response.responses {
            if let Some(id) = topic_id(topic.topic_id).or_else(|| topics.catalog.id(&topic.topic)) {
                for data in topic.partitions {
                    partitions.push(fetched(TopicPartition::new(id, data.partition_index), data));
                }
            }
        }
        Response::from(core::FetchResponse {
            throttle_time_ms: response.throttle_time_ms.cast_unsigned(),
            error: error(response.error_code),
            session_id: response.session_id,
            partitions,
        })
    }
}

fn fetched(partition: TopicPartition, data: PartitionData) -> core::FetchPartitionResponse {
    let aborted = data
        .aborted_transactions
        .iter()
        .flatten()
        .map(|aborted| core::AbortedTransaction {
            producer_id: ProducerId(aborted.producer_id.0),
            first_offset: Offset(aborted.first_offset),
        });
    core::FetchPartitionResponse {
        partition,
        error: error(data.error_code),
        high_watermark: Offset(data.high_watermark),
        last_stable_offset: Offset(data.last_stable_offset),
        log_start_offset: Offset(data.log_start_offset),
        diverging_epoch: epoch_end(data.diverging_epoch.epoch, data.diverging_epoch.end_offset),
        current_leader: leader(data.current_leader.leader_id, data.current_leader.leader_epoch),
        aborted_transactions: aborted.collect(),
        preferred_read_replica: node(data.preferred_read_replica),
        records: complete_batches(data.records.unwrap_or_default()).collect(),
        partial_batch: Bytes::new(),
    }
}

/// The complete batches of a fetch response or a segment file. Stops at a truncated batch.
pub(crate) fn complete_batches(mut bytes: Bytes) -> impl Iterator<Item = RecordBatch> {
    std::iter::from_fn(move || {
        let batch = RecordBatch::parse(&bytes).ok()?;
        bytes.advance(batch.bytes().len());
        Some(batch)
    })
}

impl Translate for core::ListOffsetsRequest {
    type Kafka = kafka::ListOffsetsRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let partitions = self.partitions.iter().map(|(partition, leader_epoch, spec)| {
            let timestamp = match spec {
                OffsetSpec::Latest => -1,
                OffsetSpec::Earliest => -2,
                OffsetSpec::MaxTimestamp => -3,
                OffsetSpec::AtTimestamp(timestamp) => timestamp.0,
            };
            let requested = ListOffsetsPartition::default()
                .with_partition_index(partition.partition.0)
                .with_current_leader_epoch(epoch_number(*leader_epoch))
                .with_timestamp(timestamp);
            (*partition, requested)
        });
        let request = Self::Kafka::default()
            .with_replica_id(CONSUMER)
            .with_isolation_level(isolation(self.isolation))
            .with_topics(by_topic(partitions, |id, partitions| {
                ListOffsetsTopic::default()
                    .with_name(topics.name(id))
                    .with_partitions(partitions)
            }));
        (9, request)
    }

    fn response(&self, topics: &Topics, response: kafka::ListOffsetsResponse) -> Response {
        let requested = self.partitions.iter().map(|(partition, ..)| *partition);
        let mut partitions = Vec::new();
        for topic in &response.topics {
            for result in &topic.partitions {
                let partition = topics.find(requested.clone(), &topic.name, result.partition_index);
                partitions.extend(partition.map(|partition| core::ListOffsetsPartitionResponse {
                    partition,
                    error: error(result.error_code),
                    offset: offset(result.offset),
                    timestamp: Timestamp(result.timestamp),
                    leader_epoch: epoch(result.leader_epoch),
                }));
            }
        }
        core::ListOffsetsResponse { partitions }.into()
    }
}

impl Translate for core::OffsetForLeaderEpochRequest {
    type Kafka = kafka::OffsetForLeaderEpochRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let partitions = self.partitions.iter().map(|(partition, current, requested)| {
            let entry = OffsetForLeaderPartition::default()
                .with_partition(partition.partition.0)
                .with_current_leader_epoch(epoch_number(*current))
                .with_leader_epoch(requested.0);
            (*partition, entry)
        });
        let requested = by_topic(partitions, |id, partitions| {
            OffsetForLeaderTopic::default()
                .with_topic(topics.name(id))
                .with_partitions(partitions)
        });
        let request = Self::Kafka::default().with_replica_id(CONSUMER);
        (4, request.with_topics(requested))
    }

    fn response(&self, topics: &Topics, response: kafka::OffsetForLeaderEpochResponse) -> Response {
        let requested = self.partitions.iter().map(|(partition, ..)| *partition);
        let mut partitions = Vec::new();
        for topic in &response.topics {
            for result in &topic.partitions {
                let partition = topics.find(requested.clone(), &topic.topic, result.partition);
                let end = epoch_end(result.leader_epoch, result.end_offset);
                partitions.extend(partition.map(|partition| (partition, error(result.error_code), end)));
            }
        }
        core::OffsetForLeaderEpochResponse { partitions }.into()
    }
}

impl Translate for core::MetadataRequest {
    type Kafka = kafka::MetadataRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let topic = |name| MetadataRequestTopic::default().with_name(Some(text(name).into()));
        let request = Self::Kafka::default()
            .with_topics(self.topics.as_ref().map(|names| names.iter().map(topic).collect()))
            .with_allow_auto_topic_creation(self.allow_auto_topic_creation);
        (12, request)
    }

    fn response(&self, _: &Topics, response: kafka::MetadataResponse) -> Response {
        let brokers = response.brokers.iter().filter_map(|broker| node(broker.node_id));
        let described = response.topics.iter().map(|topic| {
            let mut partitions = Vec::from_iter(topic.partitions.iter().map(|partition| core::MetadataPartition {
                index: PartitionIndex(partition.partition_index),
                error: error(partition.error_code),
                leader: node(partition.leader_id),
                leader_epoch: LeaderEpoch(partition.leader_epoch),
                replicas: nodes(&partition.replica_nodes),
                isr: nodes(&partition.isr_nodes),
                elr: Vec::new(),
                last_known_leader: None,
            }));
            partitions.sort_by_key(|partition| partition.index);
            core::MetadataTopic {
                name: topic.name.as_ref().map_or("", |name| name.as_str()).into(),
                id: topic_id(topic.topic_id),
                error: error(topic.error_code),
                partitions,
            }
        });
        Response::from(core::MetadataResponse {
            brokers: brokers.map(|broker| (broker, broker_endpoint(broker))).collect(),
            topics: described.collect(),
        })
    }
}

impl Translate for core::ApiVersionsRequest {
    type Kafka = kafka::ApiVersionsRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let request = Self::Kafka::default()
            .with_client_software_name(text(&self.client_software_name))
            .with_client_software_version(text(&self.client_software_version));
        (4, request)
    }

    fn response(&self, _: &Topics, response: kafka::ApiVersionsResponse) -> Response {
        let mut features = response.finalized_features.iter();
        let is_v2 = features.any(|feature| &*feature.name == "transaction.version" && feature.max_version_level >= 2);
        let apis = response.api_keys.iter().map(|api| core::ApiVersion {
            api_key: api.api_key,
            min_version: api.min_version,
            max_version: api.max_version,
        });
        Response::from(core::ApiVersionsResponse {
            error: error(response.error_code),
            api_keys: apis.collect(),
            transaction_version: if is_v2 {
                TransactionVersion::V2
            } else {
                TransactionVersion::V1
            },
        })
    }
}

fn isolation(level: IsolationLevel) -> i8 {
    i8::from(level == IsolationLevel::ReadCommitted)
}

fn leader(id: BrokerId, number: i32) -> Option<LeaderIdAndEpoch> {
    Some(LeaderIdAndEpoch {
        leader: node(id),
        leader_epoch: epoch(number)?,
    })
}

fn epoch_end(number: i32, end: i64) -> Option<EpochEndOffset> {
    Some(EpochEndOffset {
        leader_epoch: epoch(number)?,
        end_offset: offset(end)?,
    })
}
