//! Translates the admin requests that create a scenario's topics and that its faults send.

use broker_core::config::{ConfigChange, EntityName};
use broker_core::protocol as core;
use broker_core::protocol::{ConfigResource, ErrorCode, NewTopic, Response, TopicReference};
use broker_core::types::{Offset, Reassignment};
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;

use super::convert::{
    Topics, Translate, broker_ids, by_topic, error, indexes, int, keys, millis, nodes, text, topic_id, uuid,
};
use crate::kafka::{segment_sizes, settings};

/// The `request.timeout.ms` of Kafka's admin client.
const TIMEOUT_MS: i32 = 30_000;

impl Translate for core::CreateTopicsRequest {
    type Kafka = kafka::CreateTopicsRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let requested = self.topics.iter().map(|topic| topics.creatable(topic));
        (7, Self::Kafka::default().with_topics(requested.collect()))
    }

    fn response(&self, _: &Topics, response: kafka::CreateTopicsResponse) -> Response {
        let results = response.topics.iter().map(|topic| {
            (
                topic.name.as_str().into(),
                error(topic.error_code),
                topic_id(topic.topic_id),
            )
        });
        Response::from(core::CreateTopicsResponse {
            topics: results.collect(),
        })
    }
}

impl Topics {
    fn creatable(&self, topic: &NewTopic) -> CreatableTopic {
        let mut configs = settings::changed(&topic.config, &self.defaults);
        if let Some(bytes) = segment_sizes::internal_value(self.version, topic.config.segment_bytes) {
            configs.remove(segment_sizes::KEY);
            configs.insert(segment_sizes::INTERNAL_KEY.to_owned(), bytes);
        }
        let configs = configs.into_iter().map(|(key, value)| {
            CreatableTopicConfig::default()
                .with_name(text(key))
                .with_value(Some(text(value)))
        });
        let creatable = CreatableTopic::default()
            .with_name(text(&topic.name).into())
            .with_configs(configs.collect());
        let placed = self
            .placement
            .get(&topic.name)
            .filter(|replicas| replicas.len() == topic.partitions as usize);
        let Some(placed) = placed else {
            return creatable
                .with_num_partitions(int(topic.partitions))
                .with_replication_factor(topic.replication_factor.cast_signed());
        };
        let assignments = (0..).zip(placed).map(|(index, replicas)| {
            CreatableReplicaAssignment::default()
                .with_partition_index(index)
                .with_broker_ids(broker_ids(replicas))
        });
        creatable
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(assignments.collect())
    }
}

impl Translate for core::CreatePartitionsRequest {
    type Kafka = kafka::CreatePartitionsRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let topic = CreatePartitionsTopic::default()
            .with_name(text(&self.topic).into())
            .with_count(int(self.count))
            .with_assignments(None);
        let request = Self::Kafka::default().with_timeout_ms(TIMEOUT_MS);
        (3, request.with_topics(vec![topic]))
    }

    fn response(&self, _: &Topics, response: kafka::CreatePartitionsResponse) -> Response {
        let code = response.results.first().map_or(0, |result| result.error_code);
        Response::from(core::CreatePartitionsResponse { error: error(code) })
    }
}

impl Translate for core::DeleteTopicsRequest {
    type Kafka = kafka::DeleteTopicsRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let doomed = self.topics.iter().map(|topic| match topic {
            TopicReference::Name(name) => DeleteTopicState::default().with_name(Some(text(name).into())),
            TopicReference::Id(id) => DeleteTopicState::default().with_topic_id(uuid(*id)),
        });
        let request = Self::Kafka::default().with_timeout_ms(TIMEOUT_MS);
        (6, request.with_topics(doomed.collect()))
    }

    fn response(&self, _: &Topics, response: kafka::DeleteTopicsResponse) -> Response {
        let results = response.responses.iter().filter_map(|result| {
            let by_name = result
                .name
                .as_ref()
                .map(|name| TopicReference::Name(name.as_str().into()));
            let topic = topic_id(result.topic_id).map(TopicReference::Id).or(by_name)?;
            Some((topic, error(result.error_code)))
        });
        Response::from(core::DeleteTopicsResponse {
            topics: results.collect(),
        })
    }
}

impl Translate for core::DeleteRecordsRequest {
    type Kafka = kafka::DeleteRecordsRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let partitions = self.partitions.iter().map(|(partition, before)| {
            let entry = DeleteRecordsPartition::default().with_partition_index(partition.partition.0);
            (*partition, entry.with_offset(before.map_or(-1, |offset| offset.0)))
        });
        let request = Self::Kafka::default()
            .with_timeout_ms(millis(self.timeout))
            .with_topics(by_topic(partitions, |id, partitions| {
                DeleteRecordsTopic::default()
                    .with_name(topics.name(id))
                    .with_partitions(partitions)
            }));
        (2, request)
    }

    fn response(&self, topics: &Topics, response: kafka::DeleteRecordsResponse) -> Response {
        let mut partitions = Vec::new();
        for topic in &response.topics {
            for result in &topic.partitions {
                let partition = topics.find(keys(&self.partitions), &topic.name, result.partition_index);
                partitions.extend(partition.map(|partition| match error(result.error_code) {
                    ErrorCode::None => (partition, Ok(Offset(result.low_watermark))),
                    refusal => (partition, Err(refusal)),
                }));
            }
        }
        core::DeleteRecordsResponse { partitions }.into()
    }
}

impl Translate for core::IncrementalAlterConfigsRequest {
    type Kafka = kafka::IncrementalAlterConfigsRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let (resource_type, name) = match self.resource {
            ConfigResource::Topic => (2, text(&self.topic)),
            ConfigResource::Broker(broker) => (4, broker.map(text).unwrap_or_default()),
            ConfigResource::Group => (32, text(&self.topic)),
        };
        let internal = segment_sizes::internal_change(topics.version, &self.changes, topics.defaults.segment_bytes);
        let configs = self.changes.iter().chain(&internal).map(|(key, change)| {
            let (operation, value) = match change {
                ConfigChange::Set(value) => (0, Some(value)),
                ConfigChange::Delete => (1, None),
                ConfigChange::Append(items) => (2, Some(items)),
                ConfigChange::Subtract(items) => (3, Some(items)),
            };
            AlterableConfig::default()
                .with_name(text(key))
                .with_config_operation(operation)
                .with_value(value.map(text))
        });
        let resource = AlterConfigsResource::default()
            .with_resource_type(resource_type)
            .with_resource_name(name)
            .with_configs(configs.collect());
        (1, Self::Kafka::default().with_resources(vec![resource]))
    }

    fn response(&self, _: &Topics, response: kafka::IncrementalAlterConfigsResponse) -> Response {
        let code = response.responses.first().map_or(0, |result| result.error_code);
        let refusal = match (error(code), self.resource) {
            // A broker's configs can only be changed on that broker. NOT_CONTROLLER makes the admin client try the next
            // broker.
            (ErrorCode::InvalidRequest, ConfigResource::Broker(Some(_))) => ErrorCode::NotController,
            (other, _) => other,
        };
        Response::from(core::IncrementalAlterConfigsResponse {
            error: refusal,
            message: None,
        })
    }
}

impl Translate for core::AlterClientQuotasRequest {
    type Kafka = kafka::AlterClientQuotasRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let names = [("user", &self.entity.user), ("client-id", &self.entity.client_id)];
        let entity = names.into_iter().filter_map(|(kind, name)| {
            let name = match name.as_ref()? {
                EntityName::Default => None,
                EntityName::Named(name) => Some(text(name)),
            };
            let entity = EntityData::default().with_entity_type(text(kind));
            Some(entity.with_entity_name(name))
        });
        let operations = self.changes.iter().map(|(kind, rate)| {
            OpData::default()
                .with_key(text(kind.key()))
                .with_value(rate.unwrap_or(0) as f64)
                .with_remove(rate.is_none())
        });
        let entry = EntryData::default()
            .with_entity(entity.collect())
            .with_ops(operations.collect());
        (1, Self::Kafka::default().with_entries(vec![entry]))
    }

    fn response(&self, _: &Topics, response: kafka::AlterClientQuotasResponse) -> Response {
        let code = response.entries.first().map_or(0, |result| result.error_code);
        Response::from(core::AlterClientQuotasResponse {
            error: error(code),
            message: None,
        })
    }
}

impl Translate for core::AlterPartitionReassignmentsRequest {
    type Kafka = kafka::AlterPartitionReassignmentsRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let partitions = self.partitions.iter().map(|(partition, replicas)| {
            let entry = ReassignablePartition::default().with_partition_index(partition.partition.0);
            (*partition, entry.with_replicas(replicas.as_deref().map(broker_ids)))
        });
        let request = Self::Kafka::default()
            .with_allow_replication_factor_change(self.allow_replication_factor_change)
            .with_topics(by_topic(partitions, |id, partitions| {
                ReassignableTopic::default()
                    .with_name(topics.name(id))
                    .with_partitions(partitions)
            }));
        (1, request)
    }

    fn response(&self, topics: &Topics, response: kafka::AlterPartitionReassignmentsResponse) -> Response {
        let mut partitions = Vec::new();
        for topic in &response.responses {
            for result in &topic.partitions {
                let partition = topics.find(keys(&self.partitions), &topic.name, result.partition_index);
                partitions.extend(partition.map(|partition| (partition, error(result.error_code))));
            }
        }
        Response::from(core::AlterPartitionReassignmentsResponse {
            error: error(response.error_code),
            partitions,
        })
    }
}

impl Translate for core::ListPartitionReassignmentsRequest {
    type Kafka = kafka::ListPartitionReassignmentsRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let topic = |id, partitions| {
            ListPartitionReassignmentsTopics::default()
                .with_name(topics.name(id))
                .with_partition_indexes(partitions)
        };
        let requested = self.partitions.as_ref().map(|partitions| indexes(partitions, topic));
        (0, Self::Kafka::default().with_topics(requested))
    }

    fn response(&self, topics: &Topics, response: kafka::ListPartitionReassignmentsResponse) -> Response {
        let mut partitions = Vec::new();
        for topic in &response.topics {
            for result in &topic.partitions {
                let partition = topics.find(std::iter::empty(), &topic.name, result.partition_index);
                partitions.extend(partition.map(|partition| core::OngoingReassignment {
                    partition,
                    replicas: nodes(&result.replicas),
                    reassignment: Reassignment {
                        adding: nodes(&result.adding_replicas),
                        removing: nodes(&result.removing_replicas),
                    },
                }));
            }
        }
        Response::from(core::ListPartitionReassignmentsResponse {
            error: error(response.error_code),
            partitions,
        })
    }
}

impl Translate for core::ElectLeadersRequest {
    type Kafka = kafka::ElectLeadersRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let topic = |id, partitions| {
            TopicPartitions::default()
                .with_topic(topics.name(id))
                .with_partitions(partitions)
        };
        let request = Self::Kafka::default()
            .with_election_type(self.is_unclean.into())
            .with_topic_partitions(self.partitions.as_ref().map(|partitions| indexes(partitions, topic)));
        (2, request)
    }

    fn response(&self, topics: &Topics, response: kafka::ElectLeadersResponse) -> Response {
        let mut partitions = Vec::new();
        for topic in &response.replica_election_results {
            for result in &topic.partition_result {
                let partition = topics.find(std::iter::empty(), &topic.topic, result.partition_id);
                partitions.extend(partition.map(|partition| (partition, error(result.error_code))));
            }
        }
        Response::from(core::ElectLeadersResponse {
            error: error(response.error_code),
            partitions,
        })
    }
}

impl Translate for core::UnregisterBrokerRequest {
    type Kafka = kafka::UnregisterBrokerRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        (0, Self::Kafka::default().with_broker_id(int(self.broker.0).into()))
    }

    fn response(&self, _: &Topics, response: kafka::UnregisterBrokerResponse) -> Response {
        let error = error(response.error_code);
        core::UnregisterBrokerResponse { error }.into()
    }
}
