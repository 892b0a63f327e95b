//! Warnings about what a client library does by design, and helpers that name settings in the library's own terms.
//!
//! The checks give the same advice when a trial shows the effect.

use broker_core::config::{ConsumerConfig, Library, Partitioner, ProducerConfig};
use reports::record_counts::Count;
use sim_events::checks::Check;

use super::Lint;
use crate::scenario::{Keys, ProducerGroup};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::libraries::{change, name_of, title};

/// The name of a program, and the settings of its producer.
type Writer<'a> = (&'a str, &'a ProducerConfig);

impl Lint<'_> {
    /// Warns of producers that put the records of one key into several partitions.
    pub(super) fn split_keys(&mut self) {
        let scenario = self.scenario;
        let is_bounded = scenario.counts_at_most.contains_key(&Count::OutOfOrder);
        if self.expects(Check::KeyMoved) || self.expects(Check::RetryKeyOrder) || is_bounded {
            return;
        }
        let has_keys = |group: &ProducerGroup| !matches!(group.keys.distribution, Keys::None);
        for topic in scenario
            .topics
            .iter()
            .filter(|topic| scenario.max_partitions(topic) > 1)
        {
            let mut first: Option<&ProducerGroup> = None;
            for (index, group) in scenario.producers.iter().enumerate() {
                if !has_keys(group) || !group.topics.contains(&topic.name) {
                    continue;
                }
                let (path, writer) = (format!("producers.{index}.config"), (&*group.name, &group.config));
                let (difference, hint) = if group.config.partitioner_ignore_keys {
                    // Warn only for kafka-go, which ignores keys by default. With other libraries, the scenario chose
                    // to.
                    if group.config.trial_client != Library::KafkaGo {
                        continue;
                    }
                    ignored_keys(writer)
                } else {
                    let first = *first.get_or_insert(group);
                    if first.config.partitioner_class == group.config.partitioner_class {
                        continue;
                    }
                    different_hashes((&first.name, &first.config), writer)
                };
                let message = format!(
                    "the records of a key go to several partitions of `{}`, and lose their order: {difference}",
                    topic.name
                );
                self.add(&path, message, hint);
            }
        }
    }
}

/// Describes how two producers' key hashes differ, with a hint on making them agree.
pub fn different_hashes(one: Writer<'_>, other: Writer<'_>) -> (String, String) {
    let hash = |(_, config): Writer<'_>| match config.partitioner_class {
        Partitioner::Murmur2 => "murmur2",
        Partitioner::Crc32 => "CRC32",
        Partitioner::Fnv1a => "FNV-1a",
    };
    let difference = format!(
        "{} hashes keys with {}, and {} with {}",
        described(one),
        hash(one),
        described(other),
        hash(other)
    );
    // Most libraries have murmur2, so that is the hash to agree on.
    let mut pairs = [(one, other), (other, one)];
    pairs.sort_by_key(|(_, (_, kept))| kept.partitioner_class != Partitioner::Murmur2);
    let cure = pairs
        .into_iter()
        .find_map(|(changed, (_, kept))| use_hash(changed, kept.partitioner_class));
    let hint = cure.unwrap_or_else(|| "give one of them a custom partitioner with the other's hash".to_owned());
    (difference, hint)
}

/// Describes a producer that ignores keys, with a hint on making it hash them.
pub fn ignored_keys(writer: Writer<'_>) -> (String, String) {
    let difference = format!("{} deals records out in turn, whatever their keys", described(writer));
    let hint = use_hash(writer, Partitioner::Murmur2);
    (
        difference,
        hint.unwrap_or_else(|| "give it a partitioner that hashes keys".to_owned()),
    )
}

/// The hint on how to keep a consumer from committing the record that it is still processing.
pub fn safe_commit_hint(config: &ConsumerConfig) -> String {
    let desired = ConsumerConfig {
        trial_auto_offset_store: false,
        ..config.clone()
    };
    let after = "commit after processing (`commit = \"after\"`)";
    match change(config, &desired).and_then(|change| assignments(&change.settings)) {
        Some(settings) => format!("set {settings} and store each offset after processing, or {after}"),
        None => after.to_owned(),
    }
}

fn described((name, config): Writer<'_>) -> String {
    format!("`{name}` ({})", title(config.trial_client))
}

/// The hint that makes a producer use this partitioner, if its library can.
fn use_hash((name, config): Writer<'_>, partitioner: Partitioner) -> Option<String> {
    let desired = ProducerConfig {
        partitioner_class: partitioner,
        partitioner_ignore_keys: false,
        ..config.clone()
    };
    let settings = assignments(&change(config, &desired)?.settings)?;
    Some(format!("set {settings} in `{name}`"))
}

/// Formats settings as `name = value` for a hint. `None` unless the real library has all of them.
fn assignments(settings: &[(&str, toml::Value)]) -> Option<String> {
    if settings.is_empty() || settings.iter().any(|(name, _)| name.starts_with("trial.")) {
        return None;
    }
    let assignments = settings.iter().map(|(name, value)| format!("`{name} = {value}`"));
    Some(Vec::from_iter(assignments).join(" and "))
}

/// A Java client setting, and its name in a client's library.
#[derive(Clone, Copy)]
pub(super) struct LibrarySetting {
    java_key: &'static str,
    /// The library's name for the setting, or `None` if it has no such setting.
    native_key: Option<&'static str>,
}

impl LibrarySetting {
    pub fn of_producer(config: &ProducerConfig, java_key: &'static str) -> LibrarySetting {
        let native_key = name_of(Kind::Producer, config.trial_client, java_key);
        LibrarySetting { java_key, native_key }
    }

    pub fn of_consumer(config: &ConsumerConfig, java_key: &'static str) -> LibrarySetting {
        let native_key = name_of(Kind::Consumer, config.trial_client, java_key);
        LibrarySetting { java_key, native_key }
    }

    /// The name that a hint may suggest, if the library has the setting.
    pub fn native_key(self) -> Option<&'static str> {
        self.native_key
    }

    /// The key under which a scenario file may have the setting.
    pub fn key(self) -> &'static str {
        self.native_key.unwrap_or(self.java_key)
    }

    /// The setting's name for use in a message.
    pub fn quoted(self) -> String {
        match self.native_key {
            Some(name) => format!("`{name}`"),
            None => format!("the library's fixed equivalent of `{}`", self.java_key),
        }
    }
}

/// Builds a hint such as `lower A, or raise B` from the settings that the library has.
pub(super) fn either(advice: &[(&str, LibrarySetting)], otherwise: &str) -> String {
    let mut possible = Vec::new();
    for (action, setting) in advice {
        possible.extend(setting.native_key.map(|name| format!("{action} `{name}`")));
    }
    if possible.is_empty() {
        return otherwise.to_owned();
    }
    possible.join(", or ")
}
