//! Changes of configs (Kafka's `ConfigurationControlManager`).

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::broker_configs;
use super::records::MetadataRecord;
use super::view::{Decision, View};
use crate::config::{GroupConfig, GroupLimits, TopicSettings};
use crate::protocol::{ConfigResource, ErrorCode, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use crate::types::GroupId;

pub(super) fn alter(view: &View<'_>, group_limits: &GroupLimits, request: &IncrementalAlterConfigsRequest) -> Decision {
    let records = match request.resource {
        ConfigResource::Topic => topic_records(view, request),
        ConfigResource::Broker(broker) => broker_configs::records(view, broker, request),
        ConfigResource::Group => group_records(view, group_limits, request),
    };
    let (records, error, message) = match records {
        Ok(_) if request.validate_only => (Vec::new(), ErrorCode::None, None),
        Ok(records) => (records, ErrorCode::None, None),
        Err((error, message)) => (Vec::new(), error, message),
    };
    Decision {
        records,
        response: IncrementalAlterConfigsResponse { error, message }.into(),
    }
}

fn group_records(
    view: &View<'_>,
    limits: &GroupLimits,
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
    let before = if request.replaces_all {
        GroupConfig::default()
    } else {
        current
    };
    let config = limits.change(before, &request.changes).map_err(invalid)?;
    Ok(Vec::from_iter(
        (config != current).then_some(MetadataRecord::GroupConfig { group, config }),
    ))
}

fn topic_records(
    view: &View<'_>,
    request: &IncrementalAlterConfigsRequest,
) -> Result<Vec<MetadataRecord>, (ErrorCode, Option<String>)> {
    let defaults = view.topic_defaults;
    // In Kafka's order: operations, the name, values, and only then whether the topic exists.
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
    TopicSettings::check_version(&request.changes, view.version).map_err(invalid)?;
    let mut settings = before.changed(&request.changes, defaults).map_err(invalid)?;
    let id = id.ok_or((ErrorCode::UnknownTopicOrPartition, None))?;
    let current = view.image.topics[&id].settings();
    // A topic that was created with a minimum of its own has that override in Kafka, so repeating it changes nothing.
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
