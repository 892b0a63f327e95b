//! Changes of a broker's dynamic configs, and of the cluster default.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::records::MetadataRecord;
use super::view::View;
use crate::config::{ConfigChange, TopicSettings, change_broker_configs};
use crate::protocol::{ErrorCode, IncrementalAlterConfigsRequest};
use crate::types::NodeId;

/// The records that change the configs of `broker`, or the cluster default.
pub(super) fn records(
    view: &View<'_>,
    broker: Option<NodeId>,
    request: &IncrementalAlterConfigsRequest,
) -> Result<Vec<MetadataRecord>, (ErrorCode, Option<String>)> {
    let edits_list = |change: &ConfigChange| matches!(change, ConfigChange::Append(_) | ConfigChange::Subtract(_));
    let mut changes = request.changes.iter();
    if let Some((key, _)) = changes.find(|(key, change)| edits_list(change) && key != "log.cleanup.policy") {
        return Err((ErrorCode::InvalidConfig, Some(format!("{key} is not a list."))));
    }
    let before = match request.replaces_all {
        true => Vec::new(),
        false => view.image.broker_configs.get(broker).to_vec(),
    };
    let configs = change_broker_configs(view.version, broker, before, &request.changes);
    let configs = configs.map_err(|message| (ErrorCode::InvalidRequest, Some(message)))?;
    // Eligible leader replicas are only safe if all brokers agree on `min.insync.replicas` (KIP-966).
    let min_isr = request.changes.iter().rfind(|(key, _)| key == TopicSettings::MIN_ISR);
    let is_removed = min_isr.map_or(request.replaces_all, |(_, change)| *change == ConfigChange::Delete);
    let refused = |message: &str| Err((ErrorCode::InvalidConfig, Some(message.into())));
    match broker {
        Some(_) if view.has_elr && min_isr.is_some() => {
            return refused("With eligible leader replicas, min.insync.replicas cannot be changed for one broker.");
        }
        None if view.has_elr && is_removed => {
            return refused("With eligible leader replicas, the cluster's min.insync.replicas cannot be removed.");
        }
        Some(broker) if !view.image.brokers.contains_key(&broker) => {
            return Err((ErrorCode::BrokerIdNotRegistered, None));
        }
        _ => {}
    }
    Ok(Vec::from([MetadataRecord::BrokerConfigs {
        broker,
        configs,
        // Kafka writes a broker's config even if its value stays the same, so any write of this key clears the ELRs.
        clears_elr: view.has_elr && min_isr.is_some(),
    }]))
}
