//! Describes dynamic broker configs, quotas and throttles.

use broker_core::config::{GroupConfig, QuotaKind, ThrottleSide};
use broker_core::protocol::ConfigResource;
use broker_core::trace::{
    BrokerConfigured, ClientThrottled, GroupConfigured, GroupOverridesChanged, QuotaChanged, ReplicaThrottled,
};
use broker_core::types::{NodeId, TopicName};

use super::Describer;

pub(super) fn config_resource(resource: ConfigResource, topic: &TopicName) -> String {
    match resource {
        ConfigResource::Topic => format!("topic {topic}"),
        ConfigResource::Group => format!("group {topic}"),
        ConfigResource::Broker(broker) => broker_or_default(broker),
    }
}

fn broker_or_default(broker: Option<NodeId>) -> String {
    broker.map_or_else(|| "the cluster default".to_owned(), |broker| format!("broker {broker}"))
}

fn settings(settings: impl Iterator<Item = String>) -> String {
    let all = settings.collect::<Vec<_>>().join(", ");
    if all.is_empty() { "none".to_owned() } else { all }
}

impl Describer<'_> {
    pub(super) fn broker_configured(event: &BrokerConfigured) -> String {
        let configs = settings(event.configs.iter().map(|(key, value)| format!("{key}={value}")));
        format!(
            "applied metadata: dynamic configs of {}: {configs}",
            broker_or_default(event.broker)
        )
    }

    pub(super) fn group_configured(event: &GroupConfigured) -> String {
        let configs = [
            (GroupConfig::SESSION_TIMEOUT, event.config.session_timeout_ms),
            (GroupConfig::HEARTBEAT_INTERVAL, event.config.heartbeat_interval_ms),
        ];
        let configs = settings(
            configs
                .into_iter()
                .filter_map(|(key, value)| Some(format!("{key}={}", value?))),
        );
        format!("applied metadata: configs of group {}: {configs}", event.group)
    }

    pub(super) fn group_overrides_changed(event: &GroupOverridesChanged) -> String {
        let configs = settings(event.overrides.iter().map(|(key, value)| format!("{key}={value}")));
        format!("applied metadata: configs of group {}: {configs}", event.group)
    }

    pub(super) fn quota_changed(event: &QuotaChanged) -> String {
        let rate = |kind: QuotaKind| Some(format!("{}={}", kind.key(), event.rates.get(kind)?));
        let rates = settings(QuotaKind::ALL.into_iter().filter_map(rate));
        format!("applied metadata: quotas of {}: {rates}", event.entity)
    }

    pub(super) fn client_throttled(&self, event: &ClientThrottled) -> String {
        let (client, millis) = (self.0.node(event.client), event.delay.as_millis());
        format!("throttled {client} for {millis} ms ({})", event.kind.key())
    }

    pub(super) fn replica_throttled(&self, event: &ReplicaThrottled) -> String {
        let (partition, key) = (self.0.partition(event.partition), event.side.rate_key());
        match event.side {
            ThrottleSide::Leader => format!("withheld {partition} from {} ({key})", self.0.node(event.follower)),
            ThrottleSide::Follower => format!("left {partition} out of a fetch ({key})"),
        }
    }
}
