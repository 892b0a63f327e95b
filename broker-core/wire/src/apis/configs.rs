//! DescribeConfigs, ListConfigResources, AlterConfigs and IncrementalAlterConfigs.
//!
//! Topics can be changed; brokers can only be described.

use std::collections::BTreeSet;

use broker_core::config::{
    BrokerConfig, ConfigChange, INERT_TOPIC_KEYS, Setting, SettingType, TopicConfig, TopicSettings,
};
use broker_core::protocol::{self as core, ErrorCode};
use broker_core::types::TopicName;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult as Entry, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::list_config_resources_response::ConfigResource;
use kafka_protocol::messages::{self as kafka, alter_configs_response, incremental_alter_configs_response};
use kafka_protocol::protocol::StrBytes;
use serde::Serialize;
use serde_json::Value;

use super::convert::{dedup, error_text, text};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

/// Kafka's resource types.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
/// With those of client metrics and groups.
const RESOURCE_TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, 16, 32];

/// Kafka's config sources.
const DYNAMIC_TOPIC: i8 = 1;
const DYNAMIC_CLUSTER: i8 = 3;
const STATIC_BROKER: i8 = 4;
const DEFAULT: i8 = 5;

/// Kafka's config types.
const BOOLEAN: i8 = 1;
const STRING: i8 = 2;
const INT: i8 = 3;
const LONG: i8 = 5;
const DOUBLE: i8 = 6;
const LIST: i8 = 7;

type Failure = (ErrorCode, Option<StrBytes>);

fn invalid(message: &str) -> Failure {
    (ErrorCode::InvalidRequest, error_text(message))
}

/// A struct of settings as JSON, which has Kafka's keys.
fn values(config: &impl Serialize) -> Value {
    serde_json::to_value(config).expect("settings are plain values")
}

fn entry(setting: &Setting, value: &Value, source: i8) -> Entry {
    let value = match value {
        Value::Null => None,
        Value::String(value) => Some(text(value)),
        other => Some(text(other)),
    };
    let config_type = match setting.takes {
        SettingType::Boolean => BOOLEAN,
        SettingType::Whole(max) if max <= u32::MAX.into() => INT,
        SettingType::Whole(_)
            if ["segment.bytes", "segment.index.bytes", "index.interval.bytes"].contains(&setting.key) =>
        {
            INT
        }
        SettingType::Whole(_) | SettingType::Limit => LONG,
        SettingType::Ratio => DOUBLE,
        _ if setting.key.ends_with("cleanup.policy") => LIST,
        _ => STRING,
    };
    Entry::default()
        .with_name(text(setting.key))
        .with_value(value)
        .with_config_source(source)
        .with_config_type(config_type)
        .with_documentation(Some(text(setting.meaning)))
}

/// Every config of a topic. One that the scenario gave it counts as set for the topic.
pub(super) fn of_topic(cx: Context<'_>, settings: &TopicSettings) -> Vec<Entry> {
    let [own, brokers, kafkas] = [&settings.config, &cx.config.topic_defaults(), &TopicConfig::default()].map(values);
    let set = |key: &str| settings.overrides.iter().find(|(set, _)| set == key);
    let modelled = TopicConfig::SETTINGS.iter().map(|setting| {
        let source = match setting.key {
            key if set(key).is_some() || own[key] != brokers[key] => DYNAMIC_TOPIC,
            // With eligible leader replicas, the controller makes it a default of the whole cluster.
            "min.insync.replicas" => DYNAMIC_CLUSTER,
            key if own[key] != kafkas[key] => STATIC_BROKER,
            _ => DEFAULT,
        };
        entry(setting, &own[setting.key], source)
    });
    let inert = INERT_TOPIC_KEYS.iter().map(|(key, default)| {
        let config_type = match *default {
            "" => LIST,
            "false" => BOOLEAN,
            _ if key.ends_with(".level") => INT,
            _ => LONG,
        };
        Entry::default()
            .with_name(text(key))
            .with_value(Some(text(default)))
            .with_config_source(set(key).map_or(DEFAULT, |_| DYNAMIC_TOPIC))
            .with_config_type(config_type)
    });
    let as_set = |entry: Entry| match set(&entry.name).and_then(|(_, value)| canonical(entry.config_type, value)) {
        Some(value) => entry.with_value(Some(value)),
        None => entry,
    };
    modelled.chain(inert).map(as_set).collect()
}

/// A value as Kafka writes it after it has parsed it, for the types where the value in effect may say less.
fn canonical(config_type: i8, value: &str) -> Option<StrBytes> {
    match config_type {
        BOOLEAN => Some(text(value.to_ascii_lowercase())),
        INT | LONG => value.parse::<i64>().ok().map(text),
        LIST => Some(text(value.split(',').map(str::trim).collect::<Vec<_>>().join(","))),
        _ => None,
    }
}

fn of_broker(cx: Context<'_>, call: Call, name: &str) -> Result<Vec<Entry>, Failure> {
    let id = call.broker.to_string();
    if name.is_empty() {
        return Ok(Vec::new());
    }
    if name != id {
        return Err(invalid(&format!(
            "Unexpected broker id, expected {id} or empty string, but received {name}"
        )));
    }
    let [own, kafkas] = [cx.config, &BrokerConfig::default()].map(values);
    let settings = BrokerConfig::SETTINGS.iter().map(|setting| {
        let source = if own[setting.key] == kafkas[setting.key] {
            DEFAULT
        } else {
            STATIC_BROKER
        };
        entry(setting, &own[setting.key], source)
    });
    let port = cx.ports[call.broker.0 as usize - 1];
    let listener = format!("PLAINTEXT://{}:{port}", cx.host);
    let identity = [
        ("broker.id", &id, INT),
        ("node.id", &id, INT),
        ("advertised.listeners", &listener, STRING),
    ];
    let ids = identity.map(|(key, value, config_type)| {
        Entry::default()
            .with_name(text(key))
            .with_value(Some(text(value)))
            .with_config_source(STATIC_BROKER)
            .with_config_type(config_type)
    });
    Ok(settings.chain(ids).map(|entry| entry.with_read_only(true)).collect())
}

/// Kafka lists groups and client metrics only if they have configs, which none has here. Version 0 asks for the latter.
pub(super) fn list_resources(
    _: Context<'_>,
    call: Call,
    asked: kafka::ListConfigResourcesRequest,
) -> Plan<kafka::ListConfigResourcesResponse> {
    let (types, response) = (asked.resource_types, kafka::ListConfigResourcesResponse::default());
    if types.iter().any(|wanted| !RESOURCE_TYPES.contains(wanted)) {
        return Plan::respond(response.with_error_code(ErrorCode::UnsupportedVersion as i16));
    }
    let request = core::MetadataRequest {
        topics: None,
        allow_auto_topic_creation: false,
    };
    Plan::ask(request, move |cx, answer: core::MetadataResponse| {
        let brokers = (1..=cx.ports.len()).flat_map(|id| [(BROKER, text(id)), (BROKER_LOGGER, text(id))]);
        let resources = brokers
            .chain(answer.topics.iter().map(|topic| (TOPIC, text(&topic.name))))
            .filter(|(kind, _)| call.version >= 1 && (types.is_empty() || types.contains(kind)))
            .map(|(kind, name)| {
                ConfigResource::default()
                    .with_resource_type(kind)
                    .with_resource_name(name)
            });
        response.with_config_resources(resources.collect())
    })
}

pub(super) fn describe(
    _: Context<'_>,
    call: Call,
    mut asked: kafka::DescribeConfigsRequest,
) -> Plan<kafka::DescribeConfigsResponse> {
    if asked.resources.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    dedup(&mut asked.resources, |of| {
        (
            of.resource_type,
            of.resource_name.clone(),
            of.configuration_keys.clone(),
        )
    });
    let repeated = dedup(&mut asked.resources, |of| (of.resource_type, of.resource_name.clone()));
    let topics = asked
        .resources
        .iter()
        .filter(|resource| resource.resource_type == TOPIC);
    let requests = topics.map(|topic| core::DescribeConfigsRequest {
        topic: topic.resource_name.as_str().into(),
    });
    let has_unknown_type = asked
        .resources
        .iter()
        .any(|of| !RESOURCE_TYPES.contains(&of.resource_type));
    Plan::ask_all(requests.collect::<Vec<_>>(), move |cx, mut answers| {
        let results = asked.resources.into_iter().map(|resource| {
            let entries = match resource.resource_type {
                _ if has_unknown_type => Err(invalid("A resource has an unknown type.")),
                TOPIC => {
                    let answer: core::DescribeConfigsResponse = answers.next().expect("each topic was asked for");
                    answer
                        .settings
                        .map(|settings| of_topic(cx, &settings))
                        .map_err(
                            |error| match TopicName::from(resource.resource_name.as_str()).is_legal() {
                                true => (error, None),
                                false => (ErrorCode::InvalidTopic, None),
                            },
                        )
                }
                BROKER => of_broker(cx, call, &resource.resource_name),
                _ => Err(invalid("Trial only has the configs of topics and brokers.")),
            };
            // The one entry for a resource that is named with different keys has all keys.
            let is_repeated = repeated.contains(&(resource.resource_type, resource.resource_name.clone()));
            let result = DescribeConfigsResult::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name);
            let mut entries = match entries {
                Ok(entries) => entries,
                Err((error, message)) => return result.with_error_code(error as i16).with_error_message(message),
            };
            let keys = resource.configuration_keys.unwrap_or_default();
            entries.retain(|entry| is_repeated || keys.is_empty() || keys.contains(&entry.name));
            for entry in &mut entries {
                entry.documentation.take_if(|_| !asked.include_documentation);
                let itself = DescribeConfigsSynonym::default().with_name(entry.name.clone());
                let itself = itself.with_value(entry.value.clone()).with_source(entry.config_source);
                entry.synonyms.extend(asked.include_synonyms.then_some(itself));
            }
            result.with_error_message(None).with_configs(entries)
        });
        kafka::DescribeConfigsResponse::default().with_results(results.collect())
    })
}

/// A resource, and for each key Kafka's operation and the value.
type Resource = (i8, StrBytes, Vec<(StrBytes, i8, Option<StrBytes>)>);

pub(super) fn replace(_: Context<'_>, _: Call, asked: kafka::AlterConfigsRequest) -> Plan<kafka::AlterConfigsResponse> {
    let resources = asked.resources.into_iter().map(|resource| {
        let configs = resource
            .configs
            .into_iter()
            .map(|config| (config.name, 0, config.value));
        (resource.resource_type, resource.resource_name, configs.collect())
    });
    change(resources.collect(), true, asked.validate_only).and_then(|results| {
        let results = results.into_iter().map(|(kind, name, (error, message))| {
            alter_configs_response::AlterConfigsResourceResponse::default()
                .with_resource_type(kind)
                .with_resource_name(name)
                .with_error_code(error as i16)
                .with_error_message(message)
        });
        Plan::Done(kafka::AlterConfigsResponse::default().with_responses(results.collect()))
    })
}

pub(super) fn alter(
    _: Context<'_>,
    _: Call,
    asked: kafka::IncrementalAlterConfigsRequest,
) -> Plan<kafka::IncrementalAlterConfigsResponse> {
    let resources = asked.resources.into_iter().map(|resource| {
        let configs = resource
            .configs
            .into_iter()
            .map(|config| (config.name, config.config_operation, config.value));
        (resource.resource_type, resource.resource_name, configs.collect())
    });
    change(resources.collect(), false, asked.validate_only).and_then(|results| {
        let results = results.into_iter().map(|(kind, name, (error, message))| {
            incremental_alter_configs_response::AlterConfigsResourceResponse::default()
                .with_resource_type(kind)
                .with_resource_name(name)
                .with_error_code(error as i16)
                .with_error_message(message)
        });
        Plan::Done(kafka::IncrementalAlterConfigsResponse::default().with_responses(results.collect()))
    })
}

/// Changes each resource, and returns it with its error code and message.
fn change(mut resources: Vec<Resource>, replaces_all: bool, validate_only: bool) -> Plan<Vec<(i8, StrBytes, Failure)>> {
    if resources.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let repeated = dedup(&mut resources, |(kind, name, _)| (*kind, name.clone()));
    let request = |(kind, name, configs): &Resource| {
        if repeated.contains(&(*kind, name.clone())) {
            return Err(invalid("Each resource must appear at most once."));
        }
        if *kind != TOPIC {
            return Err(invalid("Trial can only change the configs of topics."));
        }
        let (mut changes, mut keys) = (Vec::new(), BTreeSet::new());
        for (key, operation, value) in configs {
            let change = match (operation, value.as_deref().map(str::to_owned)) {
                _ if !keys.insert(key) => {
                    return Err(invalid("Error due to duplicate config keys"));
                }
                (1, _) => ConfigChange::Delete,
                (0, Some(value)) => ConfigChange::Set(value),
                (2, Some(value)) => ConfigChange::Append(value),
                (3, Some(value)) => ConfigChange::Subtract(value),
                _ => return Err(invalid(&format!("Null value or unknown operation for {key}"))),
            };
            changes.push((key.to_string(), change));
        }
        let topic = name.as_str().into();
        Ok(core::IncrementalAlterConfigsRequest {
            topic,
            replaces_all,
            changes,
            validate_only,
        })
    };
    let requests: Vec<_> = resources.iter().map(request).collect();
    let valid: Vec<_> = requests.iter().filter_map(|request| request.clone().ok()).collect();
    Plan::ask_all(valid, move |_, mut answers| {
        let results = resources.into_iter().zip(requests).map(|((kind, name, _), request)| {
            let outcome = request.err().unwrap_or_else(|| {
                let answer: core::IncrementalAlterConfigsResponse =
                    answers.next().expect("each valid one was asked for");
                (answer.error, answer.message.as_deref().and_then(error_text))
            });
            (kind, name, outcome)
        });
        results.collect()
    })
}
