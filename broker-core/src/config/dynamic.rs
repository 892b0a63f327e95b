//! Broker configs that administrators change at run time (KIP-226).
//!
//! In order of precedence, a value comes from the topic, this broker's dynamic configs, the cluster default, the static
//! configuration file, or Kafka's default.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{ConfigChange, KafkaVersion, ThrottleSide, TopicConfig, TopicSettings};
use crate::sorted::{SortedMap, sort};
use crate::types::{NodeId, TopicName};

/// Each topic config, with the broker configs that give its default. Only the first in each list can change at run
/// time.
pub const TOPIC_SYNONYMS: &[(&str, &[&str])] = &[
    ("cleanup.policy", &["log.cleanup.policy"]),
    ("compression.gzip.level", &["compression.gzip.level"]),
    ("compression.lz4.level", &["compression.lz4.level"]),
    ("compression.type", &["compression.type"]),
    ("compression.zstd.level", &["compression.zstd.level"]),
    ("delete.retention.ms", &["log.cleaner.delete.retention.ms"]),
    ("file.delete.delay.ms", &["log.segment.delete.delay.ms"]),
    ("flush.messages", &["log.flush.interval.messages"]),
    (
        "flush.ms",
        &["log.flush.interval.ms", "log.flush.scheduler.interval.ms"],
    ),
    ("index.interval.bytes", &["log.index.interval.bytes"]),
    ("local.retention.bytes", &["log.local.retention.bytes"]),
    ("local.retention.ms", &["log.local.retention.ms"]),
    ("max.compaction.lag.ms", &["log.cleaner.max.compaction.lag.ms"]),
    ("max.decompressed.message.bytes", &["max.decompressed.message.bytes"]),
    ("max.message.bytes", &["message.max.bytes"]),
    (
        "message.timestamp.after.max.ms",
        &["log.message.timestamp.after.max.ms"],
    ),
    (
        "message.timestamp.before.max.ms",
        &["log.message.timestamp.before.max.ms"],
    ),
    ("message.timestamp.type", &["log.message.timestamp.type"]),
    ("min.cleanable.dirty.ratio", &["log.cleaner.min.cleanable.ratio"]),
    ("min.compaction.lag.ms", &["log.cleaner.min.compaction.lag.ms"]),
    ("min.insync.replicas", &["min.insync.replicas"]),
    ("preallocate", &["log.preallocate"]),
    ("retention.bytes", &["log.retention.bytes"]),
    (
        "retention.ms",
        &["log.retention.ms", "log.retention.minutes", "log.retention.hours"],
    ),
    ("segment.bytes", &["log.segment.bytes"]),
    ("segment.index.bytes", &["log.index.size.max.bytes"]),
    ("segment.jitter.ms", &["log.roll.jitter.ms"]),
    ("segment.ms", &["log.roll.ms", "log.roll.hours"]),
    ("unclean.leader.election.enable", &["unclean.leader.election.enable"]),
];

/// Integer configs that Trial stores but ignores, each with its minimum value.
const INERT_NUMBERS: &[(&str, i64)] = &[
    ("background.threads", 1),
    ("log.cleaner.backoff.ms", 0),
    ("log.cleaner.dedupe.buffer.size", 1),
    ("log.cleaner.io.buffer.size", 0),
    ("log.cleaner.threads", 1),
    ("num.io.threads", 1),
    ("num.network.threads", 1),
    ("num.recovery.threads.per.data.dir", 1),
    ("num.replica.fetchers", 1),
    ("replica.alter.log.dirs.io.max.bytes.per.second", 0),
    ("sasl.kerberos.min.time.before.relogin", i64::MIN),
];

/// Configs that Kafka can change at run time, but Trial cannot. They are rejected, since storing them would suggest an
/// effect.
const UNSUPPORTED: &[&str] = &[
    "log.cleaner.io.max.bytes.per.second",
    "max.connection.creation.rate",
    "max.connections",
    "max.connections.per.ip",
    "max.connections.per.ip.overrides",
    "producer.id.expiration.ms",
    "transaction.partition.verification.enable",
];

pub type Properties = Vec<(String, String)>;

/// How a broker config is treated when it is changed at run time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DynamicKey {
    /// The config is the default for this topic config.
    TopicDefault(&'static str),
    /// The config is the rate of a replication throttle.
    ThrottledRate,
    /// The config is an integer with this minimum, which Trial stores but ignores.
    Inert(i64),
    /// Trial rejects changes to the config.
    Unsupported,
}

impl DynamicKey {
    /// `None` for a key that is read-only or unknown.
    pub fn of(key: &str) -> Option<DynamicKey> {
        if let Some((topic_key, _)) = TOPIC_SYNONYMS.iter().find(|(_, keys)| keys[0] == key) {
            Some(DynamicKey::TopicDefault(topic_key))
        } else if ThrottleSide::ALL.iter().any(|side| side.rate_key() == key) {
            Some(DynamicKey::ThrottledRate)
        } else if let Some((_, min)) = INERT_NUMBERS.iter().find(|(inert, _)| *inert == key) {
            Some(DynamicKey::Inert(*min))
        } else {
            (UNSUPPORTED.contains(&key) || key.starts_with("listener.name.")).then_some(DynamicKey::Unsupported)
        }
    }
}

/// The dynamic configs of all brokers. The key `None` stands for the cluster default.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Default)]
pub struct BrokerConfigs(SortedMap<Option<NodeId>, Properties>);

impl BrokerConfigs {
    /// The dynamic configs of one broker, or the cluster default for `None`.
    pub fn get(&self, broker: Option<NodeId>) -> &[(String, String)] {
        self.0.get(&broker).map_or(&[], Vec::as_slice)
    }

    /// Replaces the dynamic configs of one broker, or the cluster default for `None`.
    pub fn set(&mut self, broker: Option<NodeId>, properties: Properties) {
        match properties.is_empty() {
            true => self.0.remove(&broker),
            false => self.0.insert(broker, properties),
        };
    }

    /// A copy with only the cluster default and the configs of `broker`.
    pub fn seen_by(&self, broker: NodeId) -> BrokerConfigs {
        let mut seen = self.clone();
        seen.0.retain(|owner, _| owner.is_none_or(|owner| owner == broker));
        seen
    }

    /// The dynamic configs that apply to a broker, with the cluster default first. A later entry overrides an earlier
    /// one.
    fn layers(&self, broker: Option<NodeId>) -> impl Iterator<Item = &(String, String)> {
        let of_broker = broker.map_or(&[][..], |_| self.get(broker));
        self.get(None).iter().chain(of_broker)
    }

    /// The bytes per second of a broker's replication throttle.
    pub fn throttled_rate(&self, broker: NodeId, side: ThrottleSide) -> Option<u64> {
        let set = self.layers(Some(broker)).filter(|(key, _)| key == side.rate_key());
        set.last()?.1.parse().ok()
    }

    /// A topic's effective configs on `broker`, or with `None` on a broker without its own dynamic configs.
    /// `topic.config` holds the topic's values on top of the static defaults, which are `file_defaults`.
    pub fn topic_config<'a>(
        &self,
        broker: Option<NodeId>,
        topic: ConfiguredTopic<'a>,
        file_defaults: &TopicConfig,
    ) -> Cow<'a, TopicConfig> {
        let mut config = Cow::Borrowed(topic.config);
        for (key, text) in self.layers(broker) {
            if let Some(DynamicKey::TopicDefault(key)) = DynamicKey::of(key)
                && !topic.overrides(key, file_defaults)
                // The controller has already validated the value. Parse as 3.9, since no version accepts a wider range.
                && let Ok(parsed) = parse_topic_default(KafkaVersion::V3_9, key, text)
            {
                config.to_mut().copy_setting(key, &parsed);
            }
        }
        config
    }

    /// Whether any dynamic config sets a topic default for this broker.
    pub fn has_topic_defaults(&self, broker: NodeId) -> bool {
        let mut keys = self.layers(Some(broker)).map(|(key, _)| DynamicKey::of(key));
        keys.any(|key| matches!(key, Some(DynamicKey::TopicDefault(_))))
    }
}

/// A topic's configs as stored in the metadata log.
#[derive(Clone, Copy)]
pub struct ConfiguredTopic<'a> {
    pub name: &'a TopicName,
    /// The topic's own values, with the static defaults for all other keys.
    pub config: &'a TopicConfig,
    /// The keys that an administrator has set.
    pub overrides: &'a [(String, String)],
}

impl ConfiguredTopic<'_> {
    /// Whether the topic has its own value for `key`. A scenario's topics and internal topics are created without a
    /// list of overrides, so a value that differs from the static default also counts.
    pub fn overrides(&self, key: &str, file_defaults: &TopicConfig) -> bool {
        let fixed: &[&str] = match &*self.name.0 {
            TopicName::CONSUMER_OFFSETS => &["cleanup.policy", "compression.type", "segment.bytes"],
            TopicName::TRANSACTION_STATE => &[
                "cleanup.policy",
                "compression.type",
                "min.insync.replicas",
                "segment.bytes",
                "unclean.leader.election.enable",
            ],
            TopicName::SHARE_GROUP_STATE => &[
                "cleanup.policy",
                "compression.type",
                "min.insync.replicas",
                "retention.ms",
                "segment.bytes",
            ],
            _ => &[],
        };
        let mut inherited = self.config.clone();
        inherited.copy_setting(key, file_defaults);
        inherited != *self.config || fixed.contains(&key) || self.overrides.iter().any(|(set, _)| set == key)
    }
}

/// Parses a broker's default for `topic_key`, and returns a topic config with that value.
fn parse_topic_default(version: KafkaVersion, topic_key: &str, text: &str) -> Result<TopicConfig, String> {
    let text = match (topic_key, text.parse::<i64>()) {
        ("retention.ms", Ok(0)) => return Err("log.retention.ms must be unlimited (-1) or at least 1".into()),
        ("retention.ms", Ok(..0)) => "-1",
        _ => text,
    };
    let mut settings = TopicSettings::new(TopicConfig::default());
    settings.set(version, topic_key, text.into())?;
    Ok(settings.config)
}

/// The dynamic configs of a broker, or of the whole cluster if `broker` is `None`, after `changes`.
pub fn change_broker_configs(
    version: KafkaVersion,
    broker: Option<NodeId>,
    mut properties: Properties,
    changes: &[(String, ConfigChange)],
) -> Result<Properties, String> {
    TopicSettings::check_version(changes, version)?;
    for (key, change) in changes {
        let index = properties.iter().position(|(known, _)| known == key);
        let old = index.map(|index| properties.remove(index).1);
        let text = match change {
            ConfigChange::Delete => continue,
            ConfigChange::Set(text) => text.trim().into(),
            ConfigChange::Append(items) | ConfigChange::Subtract(items) if key == "log.cleanup.policy" => {
                let is_added = matches!(change, ConfigChange::Append(_));
                let mut list: Vec<&str> = old.as_deref().unwrap_or("delete").split(',').collect();
                list.retain(|known| !items.split(',').any(|item| item == *known));
                list.extend(items.split(',').filter(|_| is_added));
                list.join(",")
            }
            _ => {
                return Err(format!(
                    "Can't append to or subtract from {key}, because it is not a list"
                ));
            }
        };
        check(version, broker, key, &text)?;
        properties.push((key.clone(), text));
    }
    sort(&mut properties);
    Ok(properties)
}

fn check(version: KafkaVersion, broker: Option<NodeId>, key: &str, text: &str) -> Result<(), String> {
    let min = match DynamicKey::of(key) {
        None => return Err(format!("Cannot update these configs dynamically: {key}")),
        Some(DynamicKey::Unsupported) => return Err(format!("Trial cannot change {key} at run time")),
        Some(DynamicKey::TopicDefault(topic_key)) => return parse_topic_default(version, topic_key, text).map(drop),
        Some(DynamicKey::ThrottledRate) => 0,
        Some(DynamicKey::Inert(min)) => min,
    };
    if broker.is_none() && key.starts_with("sasl.") {
        return Err(format!("Cannot update {key} as a cluster default; name a broker"));
    }
    match text.len() <= i16::MAX as usize && text.parse().is_ok_and(|value: i64| value >= min) {
        true => Ok(()),
        false => Err(format!(
            "Invalid value {text} for configuration {key}: it must be a whole number of at least {min}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limit;

    const BROKER: Option<NodeId> = Some(NodeId(1));

    fn set(broker: Option<NodeId>, key: &str, text: &str) -> Result<Properties, String> {
        change_broker_configs(
            KafkaVersion::LATEST,
            broker,
            Vec::new(),
            &[(key.into(), ConfigChange::Set(text.into()))],
        )
    }

    #[test]
    fn a_topic_goes_before_its_broker_the_cluster_and_the_file() {
        let file = TopicConfig {
            retention_ms: Limit::at(4),
            ..TopicConfig::default()
        };
        let mut configs = BrokerConfigs::default();
        let retention = |configs: &BrokerConfigs, broker, overrides: &[(String, String)]| {
            let topic = ConfiguredTopic {
                name: &"orders".into(),
                config: &file,
                overrides,
            };
            configs
                .topic_config(Some(NodeId(broker)), topic, &file)
                .retention_ms
                .get()
        };
        assert_eq!(retention(&configs, 1, &[]), Some(4));
        configs.set(None, set(None, "log.retention.ms", "3").unwrap());
        configs.set(BROKER, set(BROKER, "log.retention.ms", "2").unwrap());
        assert_eq!(
            [1, 2].map(|broker| retention(&configs, broker, &[])),
            [Some(2), Some(3)]
        );
        assert_eq!(retention(&configs, 1, &[("retention.ms".into(), "4".into())]), Some(4));
    }

    #[test]
    fn only_the_dead_letter_switch_has_no_broker_default() {
        let mut keys = TopicConfig::KEYS.to_vec();
        keys.retain(|key| TOPIC_SYNONYMS.iter().all(|(known, _)| known != key));
        assert_eq!(keys, ["errors.deadletterqueue.group.enable"]);
    }

    #[test]
    fn values_are_accepted_where_kafka_accepts_them() {
        for (broker, key, text, is_valid) in [
            (None, "log.retention.ms", "-5", true),
            (None, "log.retention.ms", "0", false),
            (None, "log.retention.hours", "1", false),
            (None, "replica.lag.time.max.ms", "1000", false),
            (None, "min.insync.replicas", "0", false),
            (BROKER, "leader.replication.throttled.rate", "0", true),
            (BROKER, "follower.replication.throttled.rate", "-1", false),
            (BROKER, "follower.replication.throttled.rate", "fast", false),
            (BROKER, "sasl.kerberos.min.time.before.relogin", "58000", true),
            (None, "sasl.kerberos.min.time.before.relogin", "58000", false),
            (None, "max.connections", "10", false),
        ] {
            let result = set(broker, key, text);
            assert_eq!(result.is_ok(), is_valid, "{key}={text}: {result:?}");
        }
    }
}
