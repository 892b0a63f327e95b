//! Describes dynamic broker configs, quotas and throttles.

use broker_core::config::{GroupConfig, QuotaKind, ThrottleSide};
use broker_core::protocol::ConfigResource;
use broker_core::trace::{
    BrokerConfigured, ClientThrottled, GroupConfigured, GroupOverridesChanged, QuotaChanged, ReplicaThrottled,
};
use broker_core::types::{NodeId, TopicName};

use super::Words;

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

impl Words<'_> {
    pub(super) fn broker_configured(fact: &BrokerConfigured) -> String {
        let configs = settings(fact.configs.iter().map(|(key, value)| format!("{key}={value}")));
        format!(
            "applied metadata: dynamic configs of {}: {configs}",
            broker_or_default(fact.broker)
        )
    }

    pub(super) fn group_configured(fact: &GroupConfigured) -> String {
        let configs = [
            (GroupConfig::SESSION_TIMEOUT, fact.config.session_timeout_ms),
            (GroupConfig::HEARTBEAT_INTERVAL, fact.config.heartbeat_interval_ms),
        ];
        let configs = settings(
            configs
                .into_iter()
                .filter_map(|(key, value)| Some(format!("{key}={}", value?))),
        );
        format!("applied metadata: configs of group {}: {configs}", fact.group)
    }

    pub(super) fn group_overrides_changed(fact: &GroupOverridesChanged) -> String {
        let configs = settings(fact.overrides.iter().map(|(key, value)| format!("{key}={value}")));
        format!("applied metadata: configs of group {}: {configs}", fact.group)
    }

    pub(super) fn quota_changed(fact: &QuotaChanged) -> String {
        let rate = |kind: QuotaKind| Some(format!("{}={}", kind.key(), fact.rates.get(kind)?));
        let rates = settings(QuotaKind::ALL.into_iter().filter_map(rate));
        format!("applied metadata: quotas of {}: {rates}", fact.entity)
    }

    pub(super) fn client_throttled(&self, fact: &ClientThrottled) -> String {
        let (client, millis) = (self.0.node(fact.client), fact.delay.as_millis());
        format!("throttled {client} for {millis} ms ({})", fact.kind.key())
    }

    pub(super) fn replica_throttled(&self, fact: &ReplicaThrottled) -> String {
        let (partition, key) = (self.0.partition(fact.partition), fact.side.rate_key());
        match fact.side {
            ThrottleSide::Leader => format!("withheld {partition} from {} ({key})", self.0.node(fact.follower)),
            ThrottleSide::Follower => format!("left {partition} out of a fetch ({key})"),
        }
    }
}
