//! Changes of configs (Kafka's `ConfigurationControlManager`).

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::broker_configs;
use super::records::MetadataRecord;
use super::view::{Decision, View};
use crate::config::{BrokerConfig, TopicSettings, change_group_configs};
use crate::protocol::{ConfigResource, ErrorCode, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use crate::types::GroupId;

pub(super) fn alter(view: &View<'_>, file: &BrokerConfig, request: &IncrementalAlterConfigsRequest) -> Decision {
    let records = match request.resource {
        ConfigResource::Topic => topic_records(view, request),
        ConfigResource::Broker(broker) => broker_configs::records(view, broker, request),
        ConfigResource::Group => group_records(view, file, request),
    };
    let (records, error, message) = match records {
        Ok(_) if request.validate_only => (Vec::new(), ErrorCode::None, None),
        Ok(records) => (records, ErrorCode::None, None),
        Err((error, message)) => (Vec::new(), error, message),
    };
    Decision::new(records, IncrementalAlterConfigsResponse { error, message })
}

fn group_records(
    view: &View<'_>,
    file: &BrokerConfig,
    request: &IncrementalAlterConfigsRequest,
) -> Result<Vec<MetadataRecord>, (ErrorCode, Option<String>)> {
    let invalid = |message| (ErrorCode::InvalidConfig, Some(message));
    TopicSettings::check_operations(&request.changes).map_err(invalid)?;
    if request.topic.0.is_empty() {
        return Err((
            ErrorCode::InvalidRequest,
            Some("Groups have no default configs.".into()),
        ));
    }
    let group = GroupId::from(&*request.topic.0);
    let current = view.image.group_configs.get(&group).copied().unwrap_or_default();
    let current_overrides = view.image.group_overrides.get(&group).cloned().unwrap_or_default();
    let before = if request.replaces_all {
        Default::default()
    } else {
        (current, current_overrides.clone())
    };
    let (config, overrides) = change_group_configs(file, before, &request.changes).map_err(invalid)?;
    let mut records = Vec::new();
    if config != current {
        let group = group.clone();
        records.push(MetadataRecord::GroupConfig { group, config });
    }
    if overrides != current_overrides {
        records.push(MetadataRecord::GroupOverrides { group, overrides });
    }
    Ok(records)
}

fn topic_records(
    view: &View<'_>,
    request: &IncrementalAlterConfigsRequest,
) -> Result<Vec<MetadataRecord>, (ErrorCode, Option<String>)> {
    let defaults = view.topic_defaults;
    // Validate in Kafka's order: the operations, the name, the values, and only then that the topic exists.
    let id = view.image.topic_ids.get(&request.topic).copied();
    let before = match id.filter(|_| !request.replaces_all) {
        Some(id) => view.image.topics[&id].settings(),
        None => TopicSettings::new(defaults.clone()),
    };
    let invalid = |message| (ErrorCode::InvalidConfig, Some(message));
    TopicSettings::check_operations(&request.changes).map_err(invalid)?;
    match &request.topic {
        name if name.0.is_empty() => return Err((ErrorCode::InvalidRequest, None)),
        name if !name.is_legal() => return Err((ErrorCode::InvalidTopic, None)),
        _ => {}
    }
    let mut settings = before
        .changed(view.version, &request.changes, defaults)
        .map_err(invalid)?;
    let id = id.ok_or((ErrorCode::UnknownTopicOrPartition, None))?;
    let current = view.image.topics[&id].settings();
    // In Kafka, a topic created with its own `min.insync.replicas` already has that override, so setting it again
    // changes nothing.
    let min_isr = current.config.min_insync_replicas;
    let has_implied_override = current.min_isr_override().is_none() && min_isr != defaults.min_insync_replicas;
    if has_implied_override && settings.config.min_insync_replicas == min_isr {
        settings.overrides.retain(|(key, _)| key != TopicSettings::MIN_ISR);
    }
    if settings == current {
        return Ok(Vec::new());
    }
    let settings = Box::new(settings);
    Ok(Vec::from([MetadataRecord::TopicSettings { id, settings }]))
}
