//! DescribeConfigs, ListConfigResources, AlterConfigs and IncrementalAlterConfigs.

use std::collections::BTreeSet;

use broker_core::config::{ConfigChange, Difference};
use broker_core::protocol::{self as core, ErrorCode};
use broker_core::types::acl::Operation;
use broker_core::types::{NodeId, TopicName};
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::list_config_resources_response::ConfigResource;
use kafka_protocol::messages::{self as kafka, alter_configs_response, incremental_alter_configs_response};
use kafka_protocol::protocol::StrBytes;

use super::config_entries::{Sources, of_group};
use super::convert::{dedup, error_text, text};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

/// Kafka's resource types.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;
const RESOURCE_TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

type Failure = (ErrorCode, Option<StrBytes>);

fn is_known(cx: Context<'_>, resource_type: i8) -> bool {
    RESOURCE_TYPES.contains(&resource_type)
        && (resource_type != GROUP || cx.config.version.has(Difference::ConsumerProtocol))
}

fn invalid(message: &str) -> Failure {
    (ErrorCode::InvalidRequest, error_text(message))
}

/// Parses a resource name as a broker id, which must be that of the receiving broker. `None` means the cluster-wide
/// default.
fn named_broker(call: Call, name: &str) -> Result<Option<NodeId>, Failure> {
    match name.parse() {
        _ if name.is_empty() => Ok(None),
        Ok(id) if NodeId(id) == call.broker => Ok(Some(call.broker)),
        _ => Err(invalid(&format!(
            "Unexpected broker id, expected {} or empty string, but received {name}",
            call.broker
        ))),
    }
}

/// Lists brokers, broker loggers and topics. Kafka also lists the groups and client metrics that have configs. Version
/// 0 lists only client metrics, which Trial lacks.
pub(super) fn list_resources(
    cx: Context<'_>,
    call: Call,
    incoming: kafka::ListConfigResourcesRequest,
) -> Plan<kafka::ListConfigResourcesResponse> {
    let (types, response) = (incoming.resource_types, kafka::ListConfigResourcesResponse::default());
    if let Some(error) = cx.cluster_denial(Operation::DescribeConfigs) {
        return Plan::respond(response.with_error_code(error as i16));
    }
    if types.iter().any(|requested| !RESOURCE_TYPES.contains(requested)) {
        return Plan::respond(response.with_error_code(ErrorCode::UnsupportedVersion as i16));
    }
    let request = core::MetadataRequest {
        topics: None,
        allow_auto_topic_creation: false,
    };
    Plan::send(request, move |cx, _: core::MetadataResponse| {
        // The list includes the topics that Metadata hides from the user.
        let topics = cx.catalog.ids().map(|id| (TOPIC, cx.topic_name(id).0));
        let brokers = cx
            .brokers
            .iter()
            .flat_map(|id| [(BROKER, text(id)), (BROKER_LOGGER, text(id))]);
        let resources = brokers
            .chain(topics)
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
    cx: Context<'_>,
    call: Call,
    mut incoming: kafka::DescribeConfigsRequest,
) -> Plan<kafka::DescribeConfigsResponse> {
    if incoming.resources.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    dedup(&mut incoming.resources, |of| {
        (
            of.resource_type,
            of.resource_name.clone(),
            of.configuration_keys.clone(),
        )
    });
    let repeated = dedup(&mut incoming.resources, |of| {
        (of.resource_type, of.resource_name.clone())
    });
    let requests = incoming.resources.iter().filter_map(|requested| {
        let resource = match requested.resource_type {
            TOPIC => core::ConfigResource::Topic,
            BROKER => core::ConfigResource::Broker(Some(call.broker)),
            GROUP => core::ConfigResource::Group,
            _ => return None,
        };
        let topic = requested.resource_name.as_str().into();
        Some(core::DescribeConfigsRequest { resource, topic })
    });
    let has_unknown_type = incoming
        .resources
        .iter()
        .any(|resource| !is_known(cx, resource.resource_type));
    Plan::send_all(requests.collect::<Vec<_>>(), move |cx, mut replies| {
        let results = incoming.resources.into_iter().map(|resource| {
            let entries = match resource.resource_type {
                _ if has_unknown_type => Err(invalid("A resource has an unknown type.")),
                kind @ (TOPIC | BROKER | GROUP) => {
                    let reply: core::DescribeConfigsResponse = replies.next().expect("each was asked for");
                    let sources = |broker| Sources::new(cx, &reply.broker_configs, broker);
                    let name = TopicName::from(resource.resource_name.as_str());
                    match (kind, &reply.settings) {
                        (TOPIC, Ok(settings)) => Ok(sources(Some(call.broker)).of_topic(&name, settings)),
                        (TOPIC, Err(_)) if !name.is_legal() => Err((ErrorCode::InvalidTopic, None)),
                        (_, Err(error)) => Err((*error, None)),
                        (GROUP, Ok(_)) if name.0.is_empty() => Err(invalid("A group's name must not be empty.")),
                        (GROUP, Ok(settings)) => Ok(of_group(reply.group_config, &settings.overrides, cx.config)),
                        (_, Ok(_)) => named_broker(call, &name.0).map(|broker| sources(broker).of_broker()),
                    }
                }
                _ => Err(invalid("Trial only has the configs of topics, brokers and groups.")),
            };
            // A resource that is requested more than once gets a single result with all of its keys.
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
                entry.documentation.take_if(|_| !incoming.include_documentation);
                entry.synonyms.retain(|_| incoming.include_synonyms);
            }
            result.with_error_message(None).with_configs(entries)
        });
        kafka::DescribeConfigsResponse::default().with_results(results.collect())
    })
}

/// A resource's type and name, and the key, operation code and value of each config change.
type Resource = (i8, StrBytes, Vec<(StrBytes, i8, Option<StrBytes>)>);

pub(super) fn replace(
    cx: Context<'_>,
    call: Call,
    incoming: kafka::AlterConfigsRequest,
) -> Plan<kafka::AlterConfigsResponse> {
    let resources = incoming.resources.into_iter().map(|resource| {
        let configs = resource
            .configs
            .into_iter()
            .map(|config| (config.name, 0, config.value));
        (resource.resource_type, resource.resource_name, configs.collect())
    });
    change(cx, call, resources.collect(), true, incoming.validate_only).and_then(|results| {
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
    cx: Context<'_>,
    call: Call,
    incoming: kafka::IncrementalAlterConfigsRequest,
) -> Plan<kafka::IncrementalAlterConfigsResponse> {
    let resources = incoming.resources.into_iter().map(|resource| {
        let configs = resource
            .configs
            .into_iter()
            .map(|config| (config.name, config.config_operation, config.value));
        (resource.resource_type, resource.resource_name, configs.collect())
    });
    change(cx, call, resources.collect(), false, incoming.validate_only).and_then(|results| {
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
fn change(
    cx: Context<'_>,
    call: Call,
    mut resources: Vec<Resource>,
    replaces_all: bool,
    validate_only: bool,
) -> Plan<Vec<(i8, StrBytes, Failure)>> {
    if resources.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let repeated = dedup(&mut resources, |(kind, name, _)| (*kind, name.clone()));
    let request = |(kind, name, configs): &Resource| {
        if repeated.contains(&(*kind, name.clone())) {
            return Err(invalid("Each resource must appear at most once."));
        }
        let resource = match *kind {
            TOPIC => core::ConfigResource::Topic,
            BROKER => core::ConfigResource::Broker(named_broker(call, name)?),
            GROUP if !is_known(cx, GROUP) => return Err(invalid("Unknown resource type 32")),
            GROUP => core::ConfigResource::Group,
            _ => {
                return Err(invalid(
                    "Trial can only change the configs of topics, brokers and groups.",
                ));
            }
        };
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
            resource,
            topic,
            replaces_all,
            changes,
            validate_only,
        })
    };
    let requests: Vec<_> = resources.iter().map(request).collect();
    let valid: Vec<_> = requests.iter().filter_map(|request| request.clone().ok()).collect();
    Plan::send_all(valid, move |_, mut replies| {
        let results = resources.into_iter().zip(requests).map(|((kind, name, _), request)| {
            let outcome = request.err().unwrap_or_else(|| {
                let reply: core::IncrementalAlterConfigsResponse =
                    replies.next().expect("each valid one was asked for");
                (reply.error, reply.message.as_deref().and_then(error_text))
            });
            (kind, name, outcome)
        });
        results.collect()
    })
}
