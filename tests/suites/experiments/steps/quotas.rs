//! Steps that set broker configs, group configs and client quotas, and send traffic that exceeds the quotas.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use kafka_protocol::protocol::StrBytes;

use super::partitions;
use crate::experiments::context::{Call, Outcome, check, listed, ok, text};

const BROKER_RESOURCE: i8 = 4;
const GROUP_RESOURCE: i8 = 32;
const DELETE: i8 = 1;

pub async fn configure(call: &Call) -> Outcome {
    let config = |(key, value): (StrBytes, Option<StrBytes>)| {
        let config = AlterableConfig::default().with_name(key);
        match value.filter(|value| !value.is_empty()) {
            Some(value) => config.with_value(Some(value)),
            None => config.with_value(None).with_config_operation(DELETE),
        }
    };
    let (kind, name) = match call.words[0].as_str() {
        "default" => (BROKER_RESOURCE, text("")),
        "group" => (GROUP_RESOURCE, call.group()),
        broker => (BROKER_RESOURCE, text(broker)),
    };
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(name)
        .with_configs(call.settings().map(config).collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    check(call.request(1, &request).await?.responses[0].error_code)
}

pub async fn setting(call: &Call) -> Outcome {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER_RESOURCE)
        .with_resource_name(text(&call.options["at"]))
        .with_configuration_keys(Some(vec![text(&call.words[0])]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let result = call.request(4, &request).await?.results.remove(0);
    check(result.error_code)?;
    Ok(listed(result.configs.iter().map(|config| {
        format!("{}/{}", config.value.as_deref().unwrap_or("null"), config.config_source)
    })))
}

pub async fn quota(call: &Call) -> Outcome {
    let entity = [("client", "client-id"), ("user", "user")].map(|(option, kind)| {
        let name = call.option(option)?;
        let part = EntityData::default().with_entity_type(text(kind));
        Some(part.with_entity_name((name != "default").then(|| text(name))))
    });
    let value = call.words.get(1).map(|value| value.parse().unwrap());
    let operation = OpData::default()
        .with_key(text(&call.words[0]))
        .with_value(value.unwrap_or_default())
        .with_remove(value.is_none());
    let entry = EntryData::default()
        .with_entity(entity.into_iter().flatten().collect())
        .with_ops(vec![operation]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    check(call.request(1, &request).await?.entries[0].error_code)
}

pub async fn fill(call: &Call) -> Outcome {
    let (value, mut is_throttled) = ("x".repeat(call.number("size", 10_000) as usize), false);
    for _ in 0..call.words[0].parse::<u32>().unwrap() {
        is_throttled |= partitions::append(call, &value, None).await?.throttle_time_ms > 0;
    }
    Ok(throttled(is_throttled))
}

pub async fn drain(call: &Call) -> Outcome {
    let (mut offset, mut is_throttled) = (0, false);
    while offset < call.words[0].parse().unwrap() {
        let response = partitions::fetch_response(call, offset).await?;
        is_throttled |= response.throttle_time_ms > 0;
        offset = partitions::read_batches(response, offset)?.1;
    }
    Ok(throttled(is_throttled))
}

fn throttled(is_throttled: bool) -> String {
    if is_throttled { "throttled".to_owned() } else { ok() }
}
