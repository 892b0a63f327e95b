//! `alter_config`: an administrator changes settings of a topic.

use core::time::Duration;

use broker_core::config::{ConfigChange, TopicConfig, TopicSettings};

use super::kind_keys::kind;
use super::{Applied, Entry, Fault, FaultKind, Objection, Primitives, Surroundings, Target};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::{Default::*, Section, Settings, Type, key};
use crate::toml_file::reader::Value;
use crate::toml_file::writer::{settings, text};

/// See [`AlterConfig`].
pub const ENTRY: Entry = Entry {
    key: kind("alter_config", Type::Table(&SECTION), SECTION.meaning),
    allows: "whatever the new settings allow, such as the deletion of unread records under a shorter retention \
             (`deleted-unread`). Until every running broker has them, a broker may follow the old ones",
    examples: &["{ topic = \"orders\", config = { \"min.insync.replicas\" = 1, \"retention.ms\" = 60000 } }"],
    read,
    drawn: &[],
};

const SECTION: Section = Section {
    name: "faults.alter_config",
    meaning: "changes settings of a topic, as kafka-configs.sh does. They hold until the next change, or until the \
              topic is deleted",
    rules: &[],
    keys: &[
        key("topic", Type::String, Required, "which topic"),
        key("config", Type::Settings(&SETTINGS), Required, "the settings to change"),
    ],
};

const SETTINGS: Settings = Settings {
    kind: Kind::Topic,
    derived: &[],
};

/// Changes settings of a topic. Nothing undoes it.
#[derive(Clone, PartialEq, Debug)]
pub struct AlterConfig {
    /// The topic.
    pub topic: String,
    config: toml::Table,
}

impl AlterConfig {
    /// Sets a topic's `min.insync.replicas`.
    #[must_use]
    pub fn min_insync_replicas(topic: &str, replicas: u16) -> AlterConfig {
        AlterConfig {
            topic: topic.to_owned(),
            config: toml::Table::from_iter([("min.insync.replicas".to_owned(), i64::from(replicas).into())]),
        }
    }

    /// Each key with its value, as in a properties file.
    fn properties(&self) -> impl Iterator<Item = (String, String)> {
        let plain = |value: &toml::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        self.config.iter().map(move |(key, value)| (key.clone(), plain(value)))
    }

    fn changes(&self) -> Vec<(String, ConfigChange)> {
        let set = |(key, value)| (key, ConfigChange::Set(value));
        self.properties().map(set).collect()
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
        let properties: Vec<String> = self.properties().map(|(key, value)| format!("{key}={value}")).collect();
        format!("{} gets {}", self.topic, properties.join(", "))
    }

    fn problems(&self, _: Duration, scenario: &Surroundings) -> Vec<Objection> {
        let mut found = Objection::of("alter_config.topic", scenario.topic_exists(&self.topic));
        let defaults = TopicConfig::default();
        if let Err(why) = TopicSettings::new(defaults.clone()).changed(&self.changes(), &defaults) {
            found.push(Objection::new(
                "alter_config.config",
                format!("Kafka refuses this change: {why}"),
                "give a value that Kafka accepts",
            ));
        }
        found
    }

    fn never_fires(&self, _: &Surroundings) -> Option<String> {
        let why = "it changes no setting that Trial models";
        self.config.is_empty().then(|| why.to_owned())
    }

    fn takes_no_time(&self) -> Option<(&'static str, &'static str)> {
        Some((
            "settings stay",
            "remove `for`, and change them back with a second fault",
        ))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        match world.alter_config(&self.topic, self.changes()) {
            true => Applied::AtOnce,
            false => Applied::Nothing,
        }
    }
}

fn read(value: &Value<'_>) -> Option<Fault> {
    let table = value.table()?;
    let topic = table.required("topic").and_then(|value| value.text());
    let (all, given) = table
        .required("config")?
        .settings(TopicConfig::KEYS, &TopicConfig::default())?;
    let mut config = toml::Table::try_from(all).expect("settings are numbers, strings and booleans");
    config.retain(|key, _| given.iter().any(|given| given == key));
    let topic = topic?.to_owned();
    Some(AlterConfig { topic, config }.into())
}
