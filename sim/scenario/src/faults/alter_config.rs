//! `alter_config`: an administrator changes settings of a topic, a broker, or all brokers.

use core::time::Duration;

use broker_core::config::{BrokerConfig, ConfigChange, DynamicKey, TopicConfig, TopicSettings, change_broker_configs};
use broker_core::types::NodeId;

use super::kind_keys::{kind, weight};
use super::{
    Applied, BROKER_ID, Draw, Entry, Fault, FaultContext, FaultKind, Primitives, Target, ValidationError, below,
};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::{Default::*, Rule, Section, Settings, Type, key, optional};
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::writer::{inline, settings, text, texts};

pub const ENTRY: Entry = Entry {
    key: kind("alter_config", Type::Table(&SECTION), SECTION.meaning),
    allows: "whatever the new settings allow, such as the deletion of unread records under a shorter retention \
             (`deleted-unread`). Until every running broker has them, a broker may follow the old ones",
    examples: &[
        "{ topic = \"orders\", config = { \"min.insync.replicas\" = 1, \"retention.ms\" = 60000 } }",
        "{ broker_config = { \"min.insync.replicas\" = 2 } }",
        "{ broker = 2, broker_config = { \"log.retention.ms\" = 60000 }, delete = [\"message.max.bytes\"] }",
    ],
    read,
    drawn: &[weight(
        "alter_config",
        "0",
        "set or delete a default of topics, on one broker or on all",
    )
    .on_others(draw)],
};

const SECTION: Section = Section {
    name: "faults.alter_config",
    meaning: "changes settings of a topic or of brokers, as kafka-configs.sh does. They hold until the next change, or \
              until the topic is deleted",
    rules: &[
        Rule::AtLeastOne(&["config", "broker_config", "delete"]),
        Rule::AtLeastOne(&["topic", "broker_config", "delete"]),
        Rule::Excludes("topic", &BROKER_KEYS),
        Rule::Excludes("config", &BROKER_KEYS),
    ],
    keys: &[
        key("topic", Type::String, Words("none: it changes brokers"), "which topic"),
        optional(
            "config",
            Type::Settings(&TOPIC_SETTINGS),
            "the topic's settings to change",
        ),
        key(
            "broker",
            BROKER_ID,
            Words("the cluster default, for all brokers"),
            "which broker",
        ),
        optional(
            "broker_config",
            Type::Settings(&BROKER_SETTINGS),
            "the brokers' settings to change: those that are defaults of topics",
        ),
        optional(
            "delete",
            Type::List(&Type::String),
            "the brokers' settings whose earlier change is undone",
        ),
    ],
};

const BROKER_KEYS: [&str; 3] = ["broker", "broker_config", "delete"];

const TOPIC_SETTINGS: Settings = Settings::of(Kind::Topic);

const BROKER_SETTINGS: Settings = Settings::of(Kind::Broker);

const PERMANENT: (&str, &str) = (
    "settings stay",
    "remove `for`, and change them back with a second fault",
);
const CHANGES_NOTHING: &str = "it changes no setting that Trial models";

/// Each key with its value, as in a properties file.
fn properties(config: &toml::Table) -> impl Iterator<Item = (String, String)> {
    let plain = |value: &toml::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    config.iter().map(move |(key, value)| (key.clone(), plain(value)))
}

fn changes(config: &toml::Table) -> Vec<(String, ConfigChange)> {
    let set = |(key, value)| (key, ConfigChange::Set(value));
    properties(config).map(set).collect()
}

fn assignments(config: &toml::Table) -> Vec<String> {
    properties(config)
        .map(|(key, value)| format!("{key}={value}"))
        .collect()
}

fn refused(path: &str, why: &str) -> ValidationError {
    ValidationError::new(
        path,
        format!("Kafka refuses this change: {why}"),
        "give a value that Kafka accepts",
    )
}

/// Changes a topic's config. The change is never undone.
#[derive(Clone, PartialEq, Debug)]
pub struct AlterConfig {
    pub topic: String,
    config: toml::Table,
}

impl AlterConfig {
    /// Applies the changes to the topic's config.
    pub fn apply_to(&self, config: &mut TopicConfig) {
        for (key, change) in changes(&self.config) {
            if let ConfigChange::Set(text) = change {
                config.parse_setting(&key, &text);
            }
        }
    }

    pub fn new(topic: &str, config: toml::Table) -> AlterConfig {
        AlterConfig {
            topic: topic.to_owned(),
            config,
        }
    }

    /// Makes a compacted topic roll and clean its segments within seconds.
    pub fn eager_compaction(topic: &str) -> AlterConfig {
        AlterConfig {
            topic: topic.to_owned(),
            config: toml::Table::from_iter([
                ("min.cleanable.dirty.ratio".to_owned(), 0.01.into()),
                ("segment.ms".to_owned(), 2_000.into()),
            ]),
        }
    }

    /// Sets a topic's `min.insync.replicas`.
    pub fn min_insync_replicas(topic: &str, replicas: u16) -> AlterConfig {
        AlterConfig {
            topic: topic.to_owned(),
            config: toml::Table::from_iter([("min.insync.replicas".to_owned(), i64::from(replicas).into())]),
        }
    }
}

impl FaultKind for AlterConfig {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        format!(
            "{{ topic = {}, config = {} }}",
            text(&self.topic),
            settings(&self.config)
        )
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        format!("{} gets {}", self.topic, assignments(&self.config).join(", "))
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let mut found = ValidationError::of("alter_config.topic", scenario.partition_exists(&self.topic, 0));
        let defaults = TopicConfig::default();
        let changes = changes(&self.config);
        let changed = TopicSettings::new(defaults.clone()).changed(scenario.version, &changes, &defaults);
        if let Err(why) = changed {
            found.push(refused("alter_config.config", &why));
        }
        found
    }

    fn never_fires(&self, _: &FaultContext) -> Option<String> {
        self.config.is_empty().then(|| CHANGES_NOTHING.to_owned())
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(PERMANENT)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        Applied::at_once_if(world.alter_config(&self.topic, changes(&self.config)))
    }
}

/// Changes dynamic configs of one broker, or the cluster-wide defaults. The change is never undone.
#[derive(Clone, PartialEq, Debug)]
pub struct AlterBrokerConfig {
    broker: Option<u32>,
    config: toml::Table,
    deleted: Vec<String>,
}

impl AlterBrokerConfig {
    /// Validates a change to the config `key`. `path` is its key path, for the error.
    fn validation_error(&self, path: &str, key: &str, scenario: &FaultContext) -> Option<ValidationError> {
        let is_set = self.config.contains_key(key);
        let (message, hint) = match DynamicKey::of(key) {
            _ if is_set && self.deleted.iter().any(|deleted| deleted == key) => {
                (format!("`{key}` is both set and deleted"), "keep one of the two")
            }
            Some(DynamicKey::TopicDefault("min.insync.replicas"))
                if scenario.has_elr && (self.broker.is_some() || !is_set) =>
            {
                let message = "with eligible leader replicas, Kafka keeps one `min.insync.replicas` for all brokers";
                (message.to_owned(), "set it without `broker`, or for a topic")
            }
            _ if !scenario.version.has_setting(key) => (
                format!("Kafka {} has no `{key}`", scenario.version),
                "set a later `version` in `[cluster]`",
            ),
            Some(DynamicKey::TopicDefault(_)) => return None,
            Some(_) => (
                format!("Kafka can change `{key}` at run time, Trial cannot"),
                "set it in `[cluster.config]`; for a throttle, use the fault `throttle_replication`",
            ),
            None => (
                format!("`{key}` is not a setting that Kafka can change at run time"),
                "set it in `[cluster.config]`; of a time with several units, change the one in `.ms`",
            ),
        };
        Some(ValidationError::new(path, message, hint))
    }
}

impl FaultKind for AlterBrokerConfig {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        let entries = [
            self.broker.map(|broker| format!("broker = {broker}")),
            Some(format!("broker_config = {}", settings(&self.config))),
            (!self.deleted.is_empty()).then(|| format!("delete = {}", texts(&self.deleted))),
        ];
        inline(entries.into_iter().flatten())
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        let mut changes = assignments(&self.config);
        changes.extend(self.deleted.iter().map(|key| format!("the default {key}")));
        let who = self
            .broker
            .map_or_else(|| "the cluster".to_owned(), |broker| format!("broker {broker}"));
        format!("{who} gets {}", changes.join(", "))
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let exists = self
            .broker
            .map(|broker| scenario.target_exists(&Target::Broker(broker)));
        let mut found = ValidationError::of("alter_config.broker", exists.unwrap_or(Ok(())));
        let set = self
            .config
            .keys()
            .map(|key| (format!("alter_config.broker_config.{key}"), key));
        let deleted = self.deleted.iter().filter(|key| !self.config.contains_key(*key));
        let keys = set.chain(deleted.map(|key| ("alter_config.delete".to_owned(), key)));
        found.extend(keys.filter_map(|(path, key)| self.validation_error(&path, key, scenario)));
        if found.is_empty()
            && let Err(why) = change_broker_configs(
                scenario.version,
                self.broker.map(NodeId),
                Vec::new(),
                &changes(&self.config),
            )
        {
            found.push(refused("alter_config.broker_config", &why));
        }
        found
    }

    fn never_fires(&self, _: &FaultContext) -> Option<String> {
        (self.config.is_empty() && self.deleted.is_empty()).then(|| CHANGES_NOTHING.to_owned())
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(PERMANENT)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let mut changes = changes(&self.config);
        changes.extend(self.deleted.iter().map(|key| (key.clone(), ConfigChange::Delete)));
        Applied::at_once_if(world.alter_broker_config(self.broker.map(NodeId), changes))
    }
}

/// Only the settings that a table states explicitly, without defaults.
fn given<T>(value: &Value<'_>, keys: &'static [&'static str]) -> Option<toml::Table>
where
    T: Default + serde::Serialize + serde::de::DeserializeOwned,
{
    let (all, given) = value.settings(keys, &T::default())?;
    let mut config = toml::Table::try_from(all).expect("settings are numbers, strings and booleans");
    config.retain(|key, _| given.iter().any(|given| given == key));
    Some(config)
}

fn read(value: &Value<'_>) -> Option<Fault> {
    let table = value.table()?;
    if !table.given(&BROKER_KEYS).is_empty() {
        return read_for_brokers(&table);
    }
    let topic = table.required("topic").and_then(|value| value.text());
    let config = given::<TopicConfig>(&table.required("config")?, TopicConfig::KEYS)?;
    let topic = topic?.to_owned();
    Some(AlterConfig { topic, config }.into())
}

fn read_for_brokers(table: &Table<'_>) -> Option<Fault> {
    if !table.given(&["topic", "config"]).is_empty() {
        return table.reject(
            "this changes both a topic and brokers",
            "write `topic` with `config`, or `broker_config` and `delete` with an optional `broker`",
        );
    }
    let deleted: Vec<String> = table.get("delete").and_then(|value| value.texts()).unwrap_or_default();
    let config = match table.get("broker_config") {
        None if !deleted.is_empty() => toml::Table::new(),
        _ => given::<BrokerConfig>(&table.required("broker_config")?, BrokerConfig::KEYS)?,
    };
    let broker = table.get("broker").and_then(|value| value.count());
    let fault = AlterBrokerConfig {
        broker,
        config,
        deleted,
    };
    Some(fault.into())
}

/// Draws a broker config change, using only values that neither reject an ordinary record nor delete one early.
fn draw(draw: &Draw<'_>) -> Option<Fault> {
    let min_replicas = draw
        .scenario
        .topics
        .iter()
        .map(|topic| topic.replication_factor)
        .min()?;
    let min_isr = 1 + i64::from(min_replicas > 2 && draw.severity < 0.5);
    let (key, value): (&str, toml::Value) = draw.one_of(&[
        ("min.insync.replicas", min_isr.into()),
        ("compression.type", "lz4".into()),
        ("log.flush.interval.messages", 1.into()),
        ("log.message.timestamp.type", "LogAppendTime".into()),
        ("log.roll.ms", 2_000.into()),
        ("log.segment.bytes", (1 << 20).into()),
        ("message.max.bytes", (2 << 20).into()),
    ])?;
    let is_for_all = key == "min.insync.replicas";
    let brokers = u64::from(draw.scenario.brokers);
    let broker = Some(1 + below(draw.other_bits, 2 * brokers)).filter(|broker| *broker <= brokers && !is_for_all);
    let (config, deleted) = match draw.severity < 0.7 || is_for_all {
        true => (toml::Table::from_iter([(key.to_owned(), value)]), Vec::new()),
        false => (toml::Table::new(), vec![key.to_owned()]),
    };
    let broker = broker.map(|number| draw.scenario.broker_ids[number as usize - 1]);
    let fault = AlterBrokerConfig {
        broker,
        config,
        deleted,
    };
    Some(fault.into())
}
