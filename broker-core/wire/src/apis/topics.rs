//! Creating and deleting topics, partitions and records, and electing leaders.

use broker_core::config::{ConfigChange, TopicSettings};
use broker_core::protocol::{self as core, ErrorCode, NewTopic, TopicReference};
use broker_core::types::{NodeId, Offset};
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use kafka_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{self as kafka, BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;

use super::configs;
use super::convert::{Layout, by_name, by_topic, dedup, error_text, millis, text, topic_id, unsigned, uuid};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

/// The most partitions that one request creates (`ReplicationControlManager.MAX_PARTITIONS_PER_BATCH`).
const MAX_PARTITIONS: u64 = 10_000;
const TOO_MANY_PARTITIONS: &str = "Excessively large number of partitions per request.";
const DUPLICATE: &str = "Duplicate topic name.";

pub(super) fn create(
    cx: Context<'_>,
    call: Call,
    mut asked: kafka::CreateTopicsRequest,
) -> Plan<kafka::CreateTopicsResponse> {
    if asked.topics.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let repeated = dedup(&mut asked.topics, |topic| topic.name.clone());
    let topics = asked.topics.iter().map(|topic| {
        let new = match repeated.contains(&topic.name) {
            true => Err((ErrorCode::InvalidRequest, error_text(DUPLICATE))),
            false => new_topic(cx, topic),
        };
        (topic.name.clone(), new)
    });
    let mut topics: Vec<_> = topics.collect();
    let valid = topics.iter().filter_map(|(_, topic)| topic.as_ref().ok());
    if valid.map(|topic| u64::from(topic.partitions)).sum::<u64>() > MAX_PARTITIONS {
        for (_, topic) in &mut topics {
            *topic = Err((ErrorCode::PolicyViolation, error_text(TOO_MANY_PARTITIONS)));
        }
    }
    let request = core::CreateTopicsRequest {
        topics: topics.iter().filter_map(|(_, topic)| topic.clone().ok()).collect(),
        validate_only: asked.validate_only,
    };
    Plan::ask(request, move |cx, answer: core::CreateTopicsResponse| {
        let mut answers = answer.topics.into_iter();
        let results = topics.into_iter().map(|(name, topic)| {
            let created = topic.and_then(|topic| match answers.next() {
                Some((_, ErrorCode::None, id)) => Ok((topic, id)),
                answer => {
                    let error = answer.map_or(ErrorCode::UnknownServerError, |(_, error, _)| error);
                    Err((error, message(&name, error)))
                }
            });
            let result = CreatableTopicResult::default().with_name(name);
            let (topic, id) = match created {
                Ok(created) => created,
                Err((error, message)) => return result.with_error_code(error as i16).with_error_message(message),
            };
            let (config, overrides) = (topic.config, topic.overrides);
            let entries = configs::of_topic(cx, &TopicSettings { config, overrides }).into_iter();
            let entries = entries.filter(|_| call.version >= 5).map(|entry| {
                CreatableTopicConfigs::default()
                    .with_name(entry.name)
                    .with_value(entry.value)
                    .with_config_source(entry.config_source)
            });
            result
                .with_error_message(None)
                .with_topic_id(id.map(uuid).unwrap_or_default())
                .with_num_partitions(topic.partitions as i32)
                .with_replication_factor(topic.replication_factor as i16)
                .with_configs(Some(entries.collect()))
        });
        kafka::CreateTopicsResponse::default().with_topics(results.collect())
    })
}

/// Resolves the defaults and configs of a topic.
fn new_topic(cx: Context<'_>, topic: &CreatableTopic) -> Result<NewTopic, (ErrorCode, Option<StrBytes>)> {
    let fail = |error, message: &str| Err((error, error_text(message)));
    if topic.name.as_str() == "__cluster_metadata" {
        return fail(
            ErrorCode::InvalidRequest,
            "Creation of internal topic __cluster_metadata is prohibited.",
        );
    }
    let mut changes = Vec::new();
    for config in &topic.configs {
        let Some(value) = &config.value else {
            return fail(
                ErrorCode::InvalidConfig,
                &format!("Null value not supported for topic config {}", config.name),
            );
        };
        changes.push((config.name.to_string(), ConfigChange::Set(value.to_string())));
    }
    let defaults = cx.config.topic_defaults();
    let settings = TopicSettings::new(defaults.clone()).changed(&changes, &defaults);
    let settings = settings.map_err(|message| (ErrorCode::InvalidConfig, error_text(&message)))?;

    let mut assigned: Vec<_> = topic.assignments.iter().collect();
    assigned.sort_by_key(|of| of.partition_index);
    let (partitions, replication_factor) = match (assigned.first(), topic.num_partitions, topic.replication_factor) {
        (Some(_), ..) if !assigned.iter().zip(0..).all(|(of, index)| of.partition_index == index) => {
            return fail(
                ErrorCode::InvalidReplicaAssignment,
                "partitions should be a consecutive 0-based integer sequence",
            );
        }
        (Some(first), -1, -1) => (assigned.len() as u32, first.broker_ids.len() as u16),
        (Some(_), ..) => {
            let message = "With a manual assignment, the number of partitions and the replication factor must be -1.";
            return fail(ErrorCode::InvalidRequest, message);
        }
        (None, partitions, factor) => (
            if partitions == -1 {
                cx.config.num_partitions
            } else {
                unsigned(partitions)
            },
            if factor == -1 {
                cx.config.default_replication_factor
            } else {
                factor.max(0) as u16
            },
        ),
    };
    Ok(NewTopic {
        overrides: settings.overrides,
        assignments: assigned.iter().map(|of| nodes(&of.broker_ids)).collect(),
        ..NewTopic::new(
            topic.name.as_str().into(),
            partitions,
            replication_factor,
            settings.config,
        )
    })
}

fn nodes(brokers: &[BrokerId]) -> Vec<NodeId> {
    brokers.iter().map(|broker| NodeId(broker.0 as u32)).collect()
}

fn message(topic: &TopicName, error: ErrorCode) -> Option<StrBytes> {
    let topic = topic.as_str();
    Some(text(match error {
        ErrorCode::TopicAlreadyExists => format!("Topic '{topic}' already exists."),
        ErrorCode::InvalidTopic => "A topic name has 1 to 249 ASCII letters, digits, '.', '_' or '-'.".to_owned(),
        ErrorCode::InvalidPartitions => "The number of partitions must grow, by at most 10000.".to_owned(),
        ErrorCode::InvalidReplicationFactor => {
            "The replication factor must be between 1 and the number of brokers.".to_owned()
        }
        ErrorCode::InvalidReplicaAssignment => {
            "Each new partition needs the same number of distinct registered brokers, one of them live.".to_owned()
        }
        _ => return None,
    }))
}

pub(super) fn delete(cx: Context<'_>, _: Call, asked: kafka::DeleteTopicsRequest) -> Plan<kafka::DeleteTopicsResponse> {
    if asked.topic_names.len() + asked.topics.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let named = |name: &TopicName| TopicReference::Name(name.as_str().into());
    let either = asked.topics.iter().map(|topic| match &topic.name {
        Some(name) if topic.topic_id.is_nil() => named(name),
        _ => TopicReference::Id(topic_id(topic.topic_id)),
    });
    let topics: Vec<TopicReference> = asked.topic_names.iter().map(named).chain(either).collect();
    let results = topics.iter().map(|topic| {
        let (name, id) = match topic {
            TopicReference::Name(name) => (Some(name), cx.catalog.id(&name.0)),
            TopicReference::Id(id) => (cx.catalog.name(*id), Some(*id)),
        };
        let result = DeletableTopicResult::default().with_name(name.map(|name| text(name).into()));
        result.with_topic_id(id.map(uuid).unwrap_or_default())
    });
    let results: Vec<DeletableTopicResult> = results.collect();
    Plan::ask(
        core::DeleteTopicsRequest { topics },
        |_, answer: core::DeleteTopicsResponse| {
            let results = results.into_iter().zip(answer.topics);
            let results = results.map(|(result, (_, error))| result.with_error_code(error as i16));
            kafka::DeleteTopicsResponse::default().with_responses(results.collect())
        },
    )
}

pub(super) fn create_partitions(
    cx: Context<'_>,
    _: Call,
    mut asked: kafka::CreatePartitionsRequest,
) -> Plan<kafka::CreatePartitionsResponse> {
    if asked.topics.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let repeated = dedup(&mut asked.topics, |topic| topic.name.clone());
    let added = asked.topics.iter().filter_map(|topic| {
        let before = cx.catalog.partition_count(&topic.name)?;
        Some(u64::from(unsigned(topic.count.saturating_sub(before))))
    });
    let is_too_large = added.sum::<u64>() > MAX_PARTITIONS;
    let refusal = move |name: &TopicName| match repeated.contains(name) {
        true => Some((ErrorCode::InvalidRequest, error_text(DUPLICATE))),
        false => is_too_large.then(|| (ErrorCode::PolicyViolation, error_text(TOO_MANY_PARTITIONS))),
    };
    let valid = asked.topics.iter().filter(|topic| refusal(&topic.name).is_none());
    let requests = valid.map(|topic| {
        let assignments = topic.assignments.iter().flatten();
        core::CreatePartitionsRequest {
            topic: topic.name.as_str().into(),
            count: unsigned(topic.count),
            assignments: assignments.map(|of| nodes(&of.broker_ids)).collect(),
            validate_only: asked.validate_only,
        }
    });
    Plan::ask_all(requests.collect::<Vec<_>>(), move |_, mut answers| {
        let results = asked.topics.into_iter().map(|topic| {
            let (error, message) = refusal(&topic.name).unwrap_or_else(|| {
                let answer: core::CreatePartitionsResponse = answers.next().expect("each valid one was asked for");
                (answer.error, message(&topic.name, answer.error))
            });
            CreatePartitionsTopicResult::default()
                .with_error_code(error as i16)
                .with_error_message(message)
                .with_name(topic.name)
        });
        kafka::CreatePartitionsResponse::default().with_results(results.collect())
    })
}

pub(super) fn delete_records(
    cx: Context<'_>,
    _: Call,
    asked: kafka::DeleteRecordsRequest,
) -> Plan<kafka::DeleteRecordsResponse> {
    let topics = asked.topics.into_iter().map(|topic| (topic.name, topic.partitions));
    let (layout, known) = Layout::resolve_distinct(cx, topics, |wanted| wanted.partition_index);
    let partitions = known
        .into_iter()
        .map(|(id, wanted)| (id, (wanted.offset != -1).then_some(Offset(wanted.offset))));
    let request = core::DeleteRecordsRequest {
        partitions: partitions.collect(),
        timeout: millis(asked.timeout_ms),
    };
    Plan::ask(request, |_, answer: core::DeleteRecordsResponse| {
        kafka::DeleteRecordsResponse::default().with_topics(layout.fill(
            answer.partitions,
            |index, result| {
                let result = result.copied().unwrap_or(Err(ErrorCode::UnknownTopicOrPartition));
                DeleteRecordsPartitionResult::default()
                    .with_partition_index(index)
                    .with_low_watermark(result.map_or(-1, |offset| offset.0))
                    .with_error_code(result.err().map_or(0, by_name))
            },
            |name, partitions| {
                DeleteRecordsTopicResult::default()
                    .with_name(name)
                    .with_partitions(partitions)
            },
        ))
    })
}

pub(super) fn elect_leaders(
    cx: Context<'_>,
    call: Call,
    asked: kafka::ElectLeadersRequest,
) -> Plan<kafka::ElectLeadersResponse> {
    let resolved = asked.topic_partitions.map(|topics| {
        Layout::resolve(
            cx,
            topics.into_iter().map(|topic| (topic.topic, topic.partitions)),
            |index| *index,
        )
    });
    let (layout, known) = resolved.unzip();
    let request = core::ElectLeadersRequest {
        is_unclean: asked.election_type == 1,
        partitions: known.map(|known| known.into_iter().map(|(partition, _)| partition).collect()),
    };
    Plan::ask(request, move |cx, answer: core::ElectLeadersResponse| {
        let partition = |index, error: Option<&ErrorCode>| {
            let error = error.copied().unwrap_or(ErrorCode::UnknownTopicOrPartition);
            PartitionResult::default()
                .with_partition_id(index)
                .with_error_code(error as i16)
                .with_error_message(None)
        };
        let topic = |name, all| {
            ReplicaElectionResult::default()
                .with_topic(name)
                .with_partition_result(all)
        };
        let results = match layout {
            Some(layout) => layout.fill(answer.partitions, partition, topic),
            None => {
                let elected = answer
                    .partitions
                    .iter()
                    .map(|(id, error)| (*id, partition(id.partition.0, Some(error))));
                by_topic(elected)
                    .into_iter()
                    .map(|(id, all)| topic(cx.topic_name(id), all))
                    .collect()
            }
        };
        kafka::ElectLeadersResponse::default()
            .with_error_code(if call.version == 0 { 0 } else { answer.error as i16 })
            .with_replica_election_results(results)
    })
}
