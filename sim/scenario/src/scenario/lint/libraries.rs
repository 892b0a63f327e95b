//! Warnings about what a client library does by design, and the names in which all warnings give its settings.
//!
//! The checks give the same advice when a trial shows the effect.

use broker_core::config::{ConsumerConfig, Library, Partitioner, ProducerConfig};
use reports::account::Count;
use sim_events::checks::Check;

use super::Lint;
use crate::scenario::{Keys, ProducerGroup};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::libraries::{change, name_of, title};

/// The name of a program, and the settings of its producer.
type Writer<'a> = (&'a str, &'a ProducerConfig);

impl Lint<'_> {
    /// Producers that put the records of one key into several partitions.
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
            .filter(|topic| scenario.most_partitions(topic) > 1)
        {
            let mut first: Option<&ProducerGroup> = None;
            for (index, group) in scenario.producers.iter().enumerate() {
                if !has_keys(group) || !group.topics.contains(&topic.name) {
                    continue;
                }
                let (path, writer) = (format!("producers.{index}.config"), (&*group.name, &group.config));
                let (difference, hint) = if group.config.partitioner_ignore_keys {
                    // In any other library, the file has asked for it.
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

/// How two producers hash keys, and how to make them agree.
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

/// What a producer does that ignores keys, and how to make it hash them.
pub fn ignored_keys(writer: Writer<'_>) -> (String, String) {
    let difference = format!("{} deals records out in turn, whatever their keys", described(writer));
    let hint = use_hash(writer, Partitioner::Murmur2);
    (
        difference,
        hint.unwrap_or_else(|| "give it a partitioner that hashes keys".to_owned()),
    )
}

/// How a consumer stops committing the record in progress.
pub fn safe_commit_hint(config: &ConsumerConfig) -> String {
    let wanted = ConsumerConfig {
        trial_auto_offset_store: false,
        ..config.clone()
    };
    let after = "commit after processing (`commit = \"after\"`)";
    match change(config, &wanted).and_then(|change| assignments(&change.settings)) {
        Some(settings) => format!("set {settings} and store each offset after processing, or {after}"),
        None => after.to_owned(),
    }
}

fn described((name, config): Writer<'_>) -> String {
    format!("`{name}` ({})", title(config.trial_client))
}

/// The advice that makes a producer hash keys in this way, if its library can.
fn use_hash((name, config): Writer<'_>, partitioner: Partitioner) -> Option<String> {
    let wanted = ProducerConfig {
        partitioner_class: partitioner,
        partitioner_ignore_keys: false,
        ..config.clone()
    };
    let settings = assignments(&change(config, &wanted)?.settings)?;
    Some(format!("set {settings} in `{name}`"))
}

/// `None` unless the real library has all of these settings.
fn assignments(settings: &[(&str, toml::Value)]) -> Option<String> {
    if settings.is_empty() || settings.iter().any(|(name, _)| name.starts_with("trial.")) {
        return None;
    }
    let assignments = settings.iter().map(|(name, value)| format!("`{name} = {value}`"));
    Some(Vec::from_iter(assignments).join(" and "))
}

/// One of Java's settings as a client's library has it.
#[derive(Clone, Copy)]
pub(super) struct Named {
    java_key: &'static str,
    /// `None` if the library has no such setting.
    own: Option<&'static str>,
}

impl Named {
    pub fn of_producer(config: &ProducerConfig, java_key: &'static str) -> Named {
        let own = name_of(Kind::Producer, config.trial_client, java_key);
        Named { java_key, own }
    }

    pub fn of_consumer(config: &ConsumerConfig, java_key: &'static str) -> Named {
        let own = name_of(Kind::Consumer, config.trial_client, java_key);
        Named { java_key, own }
    }

    /// The name that a hint may advise.
    pub fn own(self) -> Option<&'static str> {
        self.own
    }

    /// The key that a file may have for it.
    pub fn key(self) -> &'static str {
        self.own.unwrap_or(self.java_key)
    }

    /// Its name in a message.
    pub fn quoted(self) -> String {
        match self.own {
            Some(name) => format!("`{name}`"),
            None => format!("the library's fixed equivalent of `{}`", self.java_key),
        }
    }
}

/// `lower A, or raise B`, of the settings that exist.
pub(super) fn either(advice: &[(&str, Named)], otherwise: &str) -> String {
    let mut possible = Vec::new();
    for (verb, setting) in advice {
        possible.extend(setting.own.map(|name| format!("{verb} `{name}`")));
    }
    if possible.is_empty() {
        return otherwise.to_owned();
    }
    possible.join(", or ")
}
