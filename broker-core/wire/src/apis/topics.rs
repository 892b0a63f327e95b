//! Creating and deleting topics, partitions and records, and electing leaders.

use std::collections::BTreeMap;

use broker_core::config::{ConfigChange, TopicSettings};
use broker_core::protocol::{self as core, ErrorCode, NewTopic, TopicReference};
use broker_core::types::acl::Operation;
use broker_core::types::{NodeId, Offset};
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use kafka_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{self as kafka, BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::config_entries::Sources;
use super::convert::{Layout, by_name, dedup, error_text, millis, text, topic_id, unsigned, uuid};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

/// The most partitions that one request creates (`ReplicationControlManager.MAX_PARTITIONS_PER_BATCH`).
const MAX_PARTITIONS: u64 = 10_000;
const TOO_MANY_PARTITIONS: &str = "Excessively large number of partitions per request.";
const DUPLICATE: &str = "Duplicate topic name.";

pub(super) fn create(
    cx: Context<'_>,
    call: Call,
    mut incoming: kafka::CreateTopicsRequest,
) -> Plan<kafka::CreateTopicsResponse> {
    if incoming.topics.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let repeated = dedup(&mut incoming.topics, |topic| topic.name.clone());
    let total = incoming
        .topics
        .iter()
        .filter(|topic| !repeated.contains(&topic.name) && topic.name.as_str() != "__cluster_metadata");
    let total = total.map(|topic| match (topic.assignments.len(), topic.num_partitions) {
        (0, -1) => cx.config.num_partitions.into(),
        (0, partitions) => unsigned(partitions).into(),
        (assigned, _) => assigned as u64,
    });
    let is_too_large = total.sum::<u64>() > MAX_PARTITIONS;
    let refusal = move |name: &TopicName| match name.as_str() {
        _ if is_too_large => Some((ErrorCode::PolicyViolation, error_text(TOO_MANY_PARTITIONS))),
        _ if repeated.contains(name) => Some((ErrorCode::InvalidRequest, error_text(DUPLICATE))),
        "__cluster_metadata" => Some((ErrorCode::InvalidRequest, error_text("This topic is internal."))),
        _ => None,
    };
    let new_topics: Vec<_> = incoming.topics.iter().map(|topic| new_topic(cx, topic)).collect();
    // Errors about a topic's name take precedence over those of `new_topic`. To get them from the core without creating
    // anything, send each topic that `new_topic` rejected with a replication factor of 0.
    let sent = incoming
        .topics
        .iter()
        .zip(&new_topics)
        .filter(|(topic, _)| refusal(&topic.name).is_none());
    let sent = sent.map(|(topic, new)| {
        let without_replicas = |_| NewTopic::new(topic.name.as_str().into(), 1, 0, cx.config.topic_defaults());
        new.clone().unwrap_or_else(without_replicas)
    });
    let request = core::CreateTopicsRequest {
        topics: sent.collect(),
        validate_only: incoming.validate_only,
    };
    Plan::send(request, move |cx, reply: core::CreateTopicsResponse| {
        let mut replies = reply.topics.into_iter();
        let results = incoming
            .topics
            .into_iter()
            .zip(new_topics)
            .zip(0..)
            .map(|((topic, new), index)| {
                let created = refusal(&topic.name).map_or(Ok(()), Err).and_then(|()| {
                    let reply = replies.next().map(|(_, error, id)| (error, id));
                    match (reply.unwrap_or((ErrorCode::UnknownServerError, None)), new) {
                        ((ErrorCode::None, id), Ok(new)) => Ok((new, id)),
                        ((ErrorCode::InvalidReplicationFactor, _), Err(failure)) => Err(failure),
                        ((error, _), _) => Err((error, message(&topic.name, error))),
                    }
                });
                let result = CreatableTopicResult::default().with_name(topic.name);
                let (new, id) = match created {
                    Ok(created) => created,
                    Err((error, message)) => return result.with_error_code(error as i16).with_error_message(message),
                };
                // With `validate_only`, return an id that belongs to no topic.
                let unused = Uuid::from_u64_pair(!call.unique_id.0, (call.unique_id.1 << 16) | index);
                let result = result.with_error_message(None).with_topic_id(id.map_or(unused, uuid));
                if let Some(error) = cx.topic_denial(Operation::DescribeConfigs, &new.name.0)
                    && call.version >= 5
                {
                    return result.with_topic_config_error_code(error as i16);
                }
                let (config, overrides) = (new.config, new.overrides);
                let entries = Sources::new(cx, &cx.catalog.broker_configs, None);
                let entries = entries
                    .of_topic(&new.name, &TopicSettings { config, overrides })
                    .into_iter();
                let entries = entries.filter(|_| call.version >= 5).map(|entry| {
                    let as_sent = topic.configs.iter().rfind(|config| config.name == entry.name);
                    CreatableTopicConfigs::default()
                        .with_name(entry.name)
                        .with_value(as_sent.map_or(entry.value, |config| config.value.clone()))
                        .with_config_source(entry.config_source)
                });
                result
                    .with_num_partitions(new.partitions as i32)
                    .with_replication_factor(new.replication_factor as i16)
                    .with_configs(Some(entries.collect()))
            });
        kafka::CreateTopicsResponse::default().with_topics(results.collect())
    })
}

/// Resolves the defaults and configs of a topic.
fn new_topic(cx: Context<'_>, topic: &CreatableTopic) -> Result<NewTopic, (ErrorCode, Option<StrBytes>)> {
    let fail = |error, message: &str| Err((error, error_text(message)));
    let mut changes = BTreeMap::new();
    for config in &topic.configs {
        let Some(value) = &config.value else {
            return fail(
                ErrorCode::InvalidConfig,
                &format!("Null value not supported for topic config {}", config.name),
            );
        };
        changes.insert(config.name.to_string(), ConfigChange::Set(value.to_string()));
    }
    let defaults = cx.config.topic_defaults();
    let changes = Vec::from_iter(changes);
    let settings = TopicSettings::new(defaults.clone()).changed(cx.config.version, &changes, &defaults);
    let settings = settings.map_err(|message| (ErrorCode::InvalidConfig, error_text(&message)))?;

    let mut assigned: Vec<_> = topic.assignments.iter().collect();
    assigned.sort_by_key(|of| of.partition_index);
    let (partitions, replication_factor) = match (assigned.first(), topic.num_partitions, topic.replication_factor) {
        (Some(_), -1, -1) if !assigned.iter().zip(0..).all(|(of, index)| of.partition_index == index) => {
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
        ErrorCode::InvalidTopic => {
            "A topic name has 1 to 249 ASCII letters, digits, '.', '_' or '-', and must differ from \
            other names in more than '.' and '_'."
                .to_owned()
        }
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

pub(super) fn delete(
    cx: Context<'_>,
    _: Call,
    incoming: kafka::DeleteTopicsRequest,
) -> Plan<kafka::DeleteTopicsResponse> {
    if incoming.topic_names.len() + incoming.topics.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let named = incoming.topic_names.into_iter().map(|name| (Some(name), Uuid::nil()));
    let either = incoming.topics.into_iter().map(|topic| (topic.name, topic.topic_id));
    let mut all: Vec<(Option<TopicName>, Uuid)> = named.chain(either).collect();
    let repeated = dedup(&mut all, Clone::clone);
    let (mut topics, mut results, mut refused) = (Vec::new(), Vec::new(), Vec::new());
    for entry in &all {
        let (name, id) = entry.clone();
        let result = DeletableTopicResult::default()
            .with_name(name.clone())
            .with_topic_id(id);
        let invalid = |result: DeletableTopicResult| result.with_error_code(ErrorCode::InvalidRequest as i16);
        match name {
            _ if repeated.contains(entry) || name.is_some() != id.is_nil() => refused.push(invalid(result)),
            Some(name) => {
                let result = result.with_topic_id(cx.catalog.id(&name).map(uuid).unwrap_or_default());
                if !result.topic_id.is_nil() && repeated.contains(&(None, result.topic_id)) {
                    refused.push(invalid(result));
                } else {
                    topics.push(TopicReference::Name(name.as_str().into()));
                    results.push(result);
                }
            }
            None => {
                topics.push(TopicReference::Id(topic_id(id)));
                results.push(result.with_name(cx.catalog.current_name(topic_id(id)).map(|name| text(name).into())));
            }
        }
    }
    Plan::send(
        core::DeleteTopicsRequest { topics },
        |_, reply: core::DeleteTopicsResponse| {
            let results = results.into_iter().zip(reply.topics);
            let results = results.map(|(result, (topic, error))| {
                let result = result.with_error_code(error as i16);
                match topic {
                    _ if !error.is_denial() => result,
                    TopicReference::Name(_) => result.with_topic_id(Uuid::nil()),
                    TopicReference::Id(_) => result.with_name(None),
                }
            });
            kafka::DeleteTopicsResponse::default().with_responses(results.chain(refused).collect())
        },
    )
}

pub(super) fn create_partitions(
    cx: Context<'_>,
    _: Call,
    mut incoming: kafka::CreatePartitionsRequest,
) -> Plan<kafka::CreatePartitionsResponse> {
    if incoming.topics.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let repeated = dedup(&mut incoming.topics, |topic| topic.name.clone());
    let added = incoming.topics.iter().filter_map(|topic| {
        let before = cx.catalog.partition_count(&topic.name)?;
        Some(u64::from(unsigned(topic.count.saturating_sub(before))))
    });
    let is_too_large = added.sum::<u64>() > MAX_PARTITIONS;
    let refusal = move |name: &TopicName| match repeated.contains(name) {
        true => Some((ErrorCode::InvalidRequest, error_text(DUPLICATE))),
        false => is_too_large.then(|| (ErrorCode::PolicyViolation, error_text(TOO_MANY_PARTITIONS))),
    };
    let valid = incoming.topics.iter().filter(|topic| refusal(&topic.name).is_none());
    let requests = valid.map(|topic| {
        let assignments = match topic.assignments.as_deref() {
            // The core treats an empty list as "choose the replicas", so pass an explicitly empty list as one empty
            // assignment.
            Some([]) => vec![Vec::new()],
            all => all.into_iter().flatten().map(|of| nodes(&of.broker_ids)).collect(),
        };
        core::CreatePartitionsRequest {
            topic: topic.name.as_str().into(),
            count: unsigned(topic.count),
            assignments,
            validate_only: incoming.validate_only,
        }
    });
    Plan::send_all(requests.collect::<Vec<_>>(), move |_, mut replies| {
        let results = incoming.topics.into_iter().map(|topic| {
            let (error, message) = refusal(&topic.name).unwrap_or_else(|| {
                let reply: core::CreatePartitionsResponse = replies.next().expect("each valid one was asked for");
                (reply.error, message(&topic.name, reply.error))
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
    call: Call,
    incoming: kafka::DeleteRecordsRequest,
) -> Plan<kafka::DeleteRecordsResponse> {
    let topics = incoming.topics.into_iter().map(|topic| (topic.name, topic.partitions));
    let (layout, known) = Layout::resolve_distinct(cx, topics, |requested| requested.partition_index);
    let partitions = known
        .into_iter()
        .map(|(id, requested)| (id, (requested.offset != -1).then_some(Offset(requested.offset))));
    let request = core::DeleteRecordsRequest {
        partitions: partitions.collect(),
        timeout: millis(incoming.timeout_ms),
    };
    Plan::send(request, move |cx, reply: core::DeleteRecordsResponse| {
        let results = reply.partitions.into_iter();
        kafka::DeleteRecordsResponse::default().with_topics(layout.fill(
            results.map(|(id, result)| (id, result.map_err(|error| cx.error_at(call.broker, id, error)))),
            |topic| cx.topic_denial(Operation::Delete, topic).map(Err),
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
    incoming: kafka::ElectLeadersRequest,
) -> Plan<kafka::ElectLeadersResponse> {
    let resolved = incoming.topic_partitions.map(|topics| {
        Layout::resolve(
            cx,
            topics.into_iter().map(|topic| (topic.topic, topic.partitions)),
            |index| *index,
        )
    });
    let (layout, known) = resolved.unzip();
    let refusal = (!matches!(incoming.election_type, 0 | 1)).then_some(ErrorCode::InvalidRequest);
    let partitions = known.map(|known| known.into_iter().map(|(partition, _)| partition).collect());
    let request = core::ElectLeadersRequest {
        is_unclean: incoming.election_type == 1,
        partitions: refusal.map_or(partitions, |_| Some(Vec::new())),
    };
    Plan::send(request, move |cx, reply: core::ElectLeadersResponse| {
        let partition = |index, error: Option<&ErrorCode>| {
            let error = refusal.or(error.copied()).unwrap_or(ErrorCode::UnknownTopicOrPartition);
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
            Some(layout) => layout.fill(
                reply.partitions,
                |_| Some(reply.error).filter(|error| error.is_denial()),
                partition,
                topic,
            ),
            None if refusal.is_some() || reply.error.is_denial() => Vec::new(),
            None => {
                let mut all: BTreeMap<_, Vec<_>> = cx.catalog.ids().map(|id| (id, Vec::new())).collect();
                for (id, error) in &reply.partitions {
                    all.entry(id.topic)
                        .or_default()
                        .push(partition(id.partition.0, Some(error)));
                }
                all.into_iter().map(|(id, all)| topic(cx.topic_name(id), all)).collect()
            }
        };
        kafka::ElectLeadersResponse::default()
            .with_error_code(if call.version == 0 {
                0
            } else {
                refusal.unwrap_or(reply.error) as i16
            })
            .with_replica_election_results(results)
    })
}
