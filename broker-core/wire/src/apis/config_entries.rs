//! The entries of a DescribeConfigs response: each config with its value, its source, and the synonyms that it
//! overrides.

use broker_core::config::{
    BrokerConfig, BrokerConfigs, ConfiguredTopic, Difference, DynamicKey, GroupConfig, Setting, SettingType,
    ShareGroupConfig, TOPIC_SYNONYMS, TopicConfig, TopicSettings,
};
use broker_core::types::{NodeId, TopicName};
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult as Entry, DescribeConfigsSynonym as Synonym,
};
use kafka_protocol::protocol::StrBytes;
use serde::Serialize;
use serde_json::Value;

use super::convert::text;
use crate::plan::Context;

/// Kafka's config sources.
const DYNAMIC_TOPIC: i8 = 1;
const DYNAMIC_BROKER: i8 = 2;
const DYNAMIC_CLUSTER: i8 = 3;
const STATIC_BROKER: i8 = 4;
const DEFAULT: i8 = 5;
const DYNAMIC_GROUP: i8 = 8;

/// Kafka's config types.
const BOOLEAN: i8 = 1;
const STRING: i8 = 2;
const INT: i8 = 3;
const LONG: i8 = 5;
const DOUBLE: i8 = 6;
const LIST: i8 = 7;

const MIN_ISR: &str = "min.insync.replicas";

/// The sources of a broker's configs, or of the cluster-wide defaults if `broker` is `None`.
pub(super) struct Sources<'a> {
    cx: Context<'a>,
    dynamic: &'a BrokerConfigs,
    broker: Option<NodeId>,
    file: Value,
    built_in: Value,
}

impl<'a> Sources<'a> {
    pub fn new(cx: Context<'a>, dynamic: &'a BrokerConfigs, broker: Option<NodeId>) -> Sources<'a> {
        Sources {
            cx,
            dynamic,
            broker,
            file: values(&BrokerConfig {
                broker_rack: broker
                    .and_then(|broker| cx.catalog.rack(broker))
                    .map(ToString::to_string),
                ..cx.config.clone()
            }),
            built_in: values(&BrokerConfig::of(cx.config.version)),
        }
    }

    /// Every config of a topic. A config that the scenario sets for the topic counts as a topic override.
    pub fn of_topic(&self, name: &TopicName, settings: &TopicSettings) -> Vec<Entry> {
        let (defaults, overrides) = (self.cx.config.topic_defaults(), &settings.overrides);
        let config = &settings.config;
        let topic = ConfiguredTopic {
            name,
            config,
            overrides,
        };
        let in_effect = values(&self.dynamic.topic_config(self.broker, topic, &defaults));
        let modelled = self.of_this_version(TopicConfig::SETTINGS);
        let modelled = modelled.map(|setting| entry(setting, &in_effect[setting.key]));
        let inert = TopicSettings::inert_keys(self.cx.config.version).map(|(key, default)| {
            let config_type = match default {
                "" => LIST,
                "false" | "true" => BOOLEAN,
                _ if key.ends_with(".version") => STRING,
                _ if key.ends_with(".level") => INT,
                _ => LONG,
            };
            plain_entry(key, default, config_type)
        });
        let with_source = |mut entry: Entry| {
            let keys = TOPIC_SYNONYMS.iter().find(|(key, _)| *key == entry.name.as_str());
            let mut synonyms = keys.map_or_else(Vec::new, |(_, keys)| self.synonyms(keys));
            if topic.overrides(&entry.name, &defaults) {
                let set = overrides.iter().find(|(key, _)| key == entry.name.as_str());
                let value = set.map(|(_, value)| text(value)).or_else(|| entry.value.clone());
                synonyms.insert(0, synonym(&entry.name, value, DYNAMIC_TOPIC));
            }
            if let Some(set) = synonyms.first().filter(|first| first.source < STATIC_BROKER)
                && let Some(value) = canonical(entry.config_type, set.value.as_deref().unwrap_or_default())
            {
                entry.value = Some(value);
            }
            with_synonyms(entry, synonyms)
        };
        modelled.chain(inert).map(with_source).collect()
    }

    /// Every config of the broker or, if `broker` is `None`, the configs that have a dynamic cluster-wide default.
    pub fn of_broker(&self) -> Vec<Entry> {
        let modelled = self.of_this_version(BrokerConfig::SETTINGS);
        let mut entries: Vec<Entry> = modelled
            .map(|setting| entry(setting, &self.file[setting.key]))
            .collect();
        for (key, _) in self.dynamic.get(None).iter().chain(self.dynamic.get(self.broker)) {
            if !entries.iter().any(|entry| entry.name.as_str() == key) {
                entries.push(plain_entry(key, "", LONG));
            }
        }
        let described = entries.into_iter().filter_map(|mut entry| {
            let name = entry.name.clone();
            let own_key = [name.as_str()];
            let mut families = TOPIC_SYNONYMS.iter().map(|(_, keys)| *keys);
            // Kafka lists the flush scheduler's interval under `log.flush.interval.ms`, but not the other way round.
            let family = families.find(|keys| keys.contains(&own_key[0]) && !own_key[0].contains("scheduler"));
            let mut synonyms = self.synonyms(family.unwrap_or(&own_key));
            let first = synonyms.iter().position(|synonym| synonym.name == name);
            synonyms.drain(..first.unwrap_or(synonyms.len()));
            if self.broker.is_none() {
                synonyms.retain(|synonym| synonym.source == DYNAMIC_CLUSTER);
                synonyms.first()?;
            }
            if let Some(first) = synonyms.first() {
                entry.value.clone_from(&first.value);
            }
            let is_read_only = matches!(DynamicKey::of(&name), None | Some(DynamicKey::ThrottledRate));
            Some(with_synonyms(entry, synonyms).with_read_only(is_read_only))
        });
        described.chain(self.identity()).collect()
    }

    fn of_this_version(&self, settings: &'static [Setting]) -> impl Iterator<Item = &'static Setting> {
        settings
            .iter()
            .filter(|setting| self.cx.config.version.has_setting(setting.key))
    }

    fn identity(&self) -> Vec<Entry> {
        let Some(broker) = self.broker else {
            return Vec::new();
        };
        let (id, port) = (broker.to_string(), self.cx.address(broker).1);
        let listener = format!("PLAINTEXT://{}:{port}", self.cx.host);
        let identity = [
            ("broker.id", &id, INT),
            ("node.id", &id, INT),
            ("advertised.listeners", &listener, STRING),
        ];
        let described = identity.map(|(key, value, config_type)| {
            let synonyms = vec![synonym(key, Some(text(value)), STATIC_BROKER)];
            with_synonyms(plain_entry(key, value, config_type), synonyms).with_read_only(true)
        });
        described.into()
    }

    /// The values of the synonymous broker configs `keys`, in order of precedence.
    fn synonyms(&self, keys: &[&str]) -> Vec<Synonym> {
        let set = |broker, key: &str| {
            let mut configs = self.dynamic.get(broker).iter();
            configs.find(|(set, _)| set == key).map(|(_, value)| text(value))
        };
        let value = |source, key: &str| match source {
            DYNAMIC_BROKER => self.broker.and_then(|_| set(self.broker, key)),
            // With eligible leader replicas, the controller turns the static `min.insync.replicas` into a dynamic
            // cluster-wide default.
            DYNAMIC_CLUSTER if key == MIN_ISR && self.cx.config.eligible_leader_replicas_version > 0 => {
                set(None, key).or_else(|| plain(&self.file[key]))
            }
            DYNAMIC_CLUSTER => set(None, key),
            STATIC_BROKER => plain(&self.file[key]).filter(|_| self.file[key] != self.built_in[key]),
            _ => plain(&self.built_in[key]),
        };
        let mut synonyms = Vec::new();
        for source in [DYNAMIC_BROKER, DYNAMIC_CLUSTER, STATIC_BROKER, DEFAULT] {
            let found = keys.iter().filter_map(|key| Some((key, value(source, key)?)));
            synonyms.extend(found.map(|(key, value)| synonym(key, Some(value), source)));
        }
        synonyms
    }
}

/// The configs of a group. Kafka reports a value from the broker's static config as a default.
pub(super) fn of_group(group: GroupConfig, overrides: &[(String, String)], broker: &BrokerConfig) -> Vec<Entry> {
    let millis = |key, set: Option<u64>, default: u64| {
        (
            plain_entry(key, &set.unwrap_or(default).to_string(), INT),
            set.is_some(),
        )
    };
    let mut entries = vec![
        millis(
            GroupConfig::SESSION_TIMEOUT,
            group.session_timeout_ms,
            broker.group_consumer_session_timeout_ms,
        ),
        millis(
            GroupConfig::HEARTBEAT_INTERVAL,
            group.heartbeat_interval_ms,
            broker.group_consumer_heartbeat_interval_ms,
        ),
    ];
    if broker.version.has(Difference::AssignmentInterval) {
        entries.push(millis(
            GroupConfig::ASSIGNMENT_INTERVAL,
            GroupConfig::assignment_interval_ms(overrides),
            broker.group_consumer_assignment_interval_ms,
        ));
    }
    if broker.version.has(Difference::ShareGroups) {
        let in_effect = values(&ShareGroupConfig::of(broker, overrides));
        for setting in ShareGroupConfig::SETTINGS {
            let mut entry = entry(setting, &in_effect[setting.key]);
            if entry.config_type == LONG {
                entry.config_type = INT;
            }
            entries.push((entry, overrides.iter().any(|(key, _)| key == setting.key)));
        }
    }
    for key in GroupConfig::ASSIGNOR_OFFLOAD {
        if broker.version.has_setting(key) {
            let set = overrides.iter().find(|(known, _)| known == key);
            let is_enabled = set.is_none_or(|(_, text)| text.eq_ignore_ascii_case("true"));
            entries.push((plain_entry(key, &is_enabled.to_string(), BOOLEAN), set.is_some()));
        }
    }
    let with_source = |(entry, is_set): (Entry, bool)| {
        let source = if is_set { DYNAMIC_GROUP } else { DEFAULT };
        let synonyms = vec![synonym(&entry.name, entry.value.clone(), source)];
        with_synonyms(entry, synonyms)
    };
    entries.into_iter().map(with_source).collect()
}

/// Serializes a settings struct to a JSON object keyed by Kafka's config names.
fn values(config: &impl Serialize) -> Value {
    serde_json::to_value(config).expect("settings are plain values")
}

fn plain(value: &Value) -> Option<StrBytes> {
    match value {
        Value::Null => None,
        Value::String(value) => Some(text(value)),
        other => Some(text(other)),
    }
}

fn synonym(key: &str, value: Option<StrBytes>, source: i8) -> Synonym {
    let named = Synonym::default().with_name(text(key));
    named.with_value(value).with_source(source)
}

fn with_synonyms(entry: Entry, synonyms: Vec<Synonym>) -> Entry {
    let source = synonyms.first().map_or(DEFAULT, |first| first.source);
    entry.with_config_source(source).with_synonyms(synonyms)
}

fn plain_entry(key: &str, value: &str, config_type: i8) -> Entry {
    let named = Entry::default().with_name(text(key));
    named.with_value(Some(text(value))).with_config_type(config_type)
}

fn entry(setting: &Setting, value: &Value) -> Entry {
    let config_type = match setting.takes {
        SettingType::Boolean => BOOLEAN,
        SettingType::Integer(max) if max <= u32::MAX.into() => INT,
        SettingType::Integer(_)
            if ["segment.bytes", "segment.index.bytes", "index.interval.bytes"].contains(&setting.key) =>
        {
            INT
        }
        SettingType::Integer(_) | SettingType::Limit => LONG,
        SettingType::Ratio => DOUBLE,
        _ if setting.key.ends_with("cleanup.policy") => LIST,
        _ => STRING,
    };
    Entry::default()
        .with_name(text(setting.key))
        .with_value(plain(value))
        .with_config_type(config_type)
        .with_documentation(Some(text(setting.meaning)))
}

/// Normalizes a configured value as Kafka prints it after parsing. Covers only booleans, integers and lists, whose
/// parsed form in Trial may have lost information. `None` for other types.
fn canonical(config_type: i8, value: &str) -> Option<StrBytes> {
    match config_type {
        BOOLEAN => Some(text(value.to_ascii_lowercase())),
        INT | LONG => value.parse::<i64>().ok().map(text),
        LIST => Some(text(value.split(',').map(str::trim).collect::<Vec<_>>().join(","))),
        _ => None,
    }
}
