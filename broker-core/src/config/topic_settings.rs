//! Topic configs as administrators set them: by key, as text.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Difference, KafkaVersion, MAX_ARRAY_BYTES, TopicConfig};

/// Topic configs of Kafka 4.1 that are only stored as text, with their defaults. None has an effect here, except the
/// lists of [throttled replicas](super::ThrottledReplicas).
pub const INERT_TOPIC_KEYS: &[(&str, &str)] = &[
    ("compression.gzip.level", "-1"),
    ("compression.lz4.level", "9"),
    ("compression.zstd.level", "3"),
    ("follower.replication.throttled.replicas", ""),
    ("leader.replication.throttled.replicas", ""),
    ("local.retention.bytes", "-2"),
    ("local.retention.ms", "-2"),
    ("preallocate", "false"),
    ("remote.log.copy.disable", "false"),
    ("remote.log.delete.on.disable", "false"),
    ("remote.storage.enable", "false"),
];

/// Topic configs that Kafka 4.0 removed, with their defaults. They are only stored as text. Kafka 3.9 also ignores the
/// message format, and down-converts records only for Fetch versions that Trial rejects.
pub const DEPRECATED_TOPIC_KEYS: &[(&str, &str)] = &[
    ("message.downconversion.enable", "true"),
    ("message.format.version", "3.0-IV1"),
    (TIMESTAMP_DIFFERENCE, "9223372036854775807"),
];
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";

/// The bounds that Kafka 4.1 puts on a value (`LogConfig`), where they are narrower than its type here.
const BOUNDS: &[(&str, i64, i64)] = &[
    ("compression.gzip.level", -1, 9),
    ("compression.lz4.level", 1, 17),
    ("compression.zstd.level", -131_072, 22),
    ("file.delete.delay.ms", 0, i64::MAX),
    ("flush.messages", 1, i64::MAX),
    ("index.interval.bytes", 0, INT),
    ("local.retention.bytes", -2, i64::MAX),
    ("local.retention.ms", -2, i64::MAX),
    ("max.compaction.lag.ms", 1, i64::MAX),
    ("max.decompressed.message.bytes", 1, MAX_ARRAY_BYTES as i64),
    ("max.message.bytes", 0, INT),
    ("min.insync.replicas", 1, INT),
    ("segment.bytes", 1 << 20, INT),
    ("segment.index.bytes", 4, INT),
    ("segment.ms", 1, i64::MAX),
];
const INT: i64 = i32::MAX as i64;

fn bounds(key: &str, version: KafkaVersion) -> Option<(i64, i64)> {
    if key == "segment.bytes" && !version.has(Difference::RevisedDefaults) {
        return Some((14, INT));
    }
    let (_, min, max) = BOUNDS.iter().find(|(bounded, ..)| *bounded == key)?;
    Some((*min, *max))
}

/// A topic's effective configs, and the overrides among them.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct TopicSettings {
    /// The values in effect.
    pub config: TopicConfig,
    /// The keys that an administrator has set, with their text.
    pub overrides: Vec<(String, String)>,
}

/// An operation on one config, as in IncrementalAlterConfigs.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum ConfigChange {
    /// Set the config to this text.
    Set(String),
    /// Go back to the default.
    Delete,
    /// Add these items to a list.
    Append(String),
    /// Remove these items from a list.
    Subtract(String),
}

impl TopicSettings {
    pub(crate) const MIN_ISR: &str = "min.insync.replicas";

    /// A topic without overrides.
    pub fn new(config: TopicConfig) -> TopicSettings {
        TopicSettings {
            config,
            overrides: Vec::new(),
        }
    }

    /// The configs of this version that are only stored as text, with their defaults.
    pub fn inert_keys(version: KafkaVersion) -> impl Iterator<Item = (&'static str, &'static str)> {
        let deprecated = if version.has(Difference::DeprecatedConfigsRemoved) {
            &[]
        } else {
            DEPRECATED_TOPIC_KEYS
        };
        INERT_TOPIC_KEYS.iter().chain(deprecated).copied()
    }

    /// The text of `min.insync.replicas`, if an administrator has set it.
    pub(crate) fn min_isr_override(&self) -> Option<&str> {
        let found = self.overrides.iter().find(|(key, _)| key == Self::MIN_ISR);
        found.map(|(_, text)| text.as_str())
    }

    /// These settings after `changes`, with the keys and bounds of `version`.
    pub fn changed(
        mut self,
        version: KafkaVersion,
        changes: &[(String, ConfigChange)],
        defaults: &TopicConfig,
    ) -> Result<Self, String> {
        TopicSettings::check_version(changes, version)?;
        TopicSettings::check_operations(changes)?;
        for (key, change) in changes {
            let text = match change {
                ConfigChange::Set(text) => Some(text.trim().into()),
                ConfigChange::Delete => None,
                ConfigChange::Append(items) => Some(self.list(key, items, true)),
                ConfigChange::Subtract(items) => Some(self.list(key, items, false)),
            };
            self.overrides.retain(|(known, _)| known != key);
            match text {
                Some(text) => self.set(version, key, text)?,
                None => self.config.copy_setting(key, defaults),
            }
        }
        if self.config.min_compaction_lag_ms > self.config.max_compaction_lag_ms {
            return Err("min.compaction.lag.ms must not exceed max.compaction.lag.ms".into());
        }
        Ok(self)
    }

    /// Rejects a change that sets a key which only a later version has.
    pub fn check_version(changes: &[(String, ConfigChange)], version: KafkaVersion) -> Result<(), String> {
        let mut set = changes.iter().filter(|(_, change)| *change != ConfigChange::Delete);
        match set.find(|(key, _)| !version.has_setting(key)) {
            Some((key, _)) => Err(format!("Unknown config name in Kafka {version}: {key}")),
            None => Ok(()),
        }
    }

    /// Rejects appending to, or subtracting from, a config that is not a list.
    pub(crate) fn check_operations(changes: &[(String, ConfigChange)]) -> Result<(), String> {
        for (key, change) in changes {
            let is_list = key == "cleanup.policy" || INERT_TOPIC_KEYS.contains(&(key.as_str(), ""));
            if !is_list && matches!(change, ConfigChange::Append(_) | ConfigChange::Subtract(_)) {
                return Err(format!(
                    "Can't append to or subtract from {key}, because it is not a list"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn set(&mut self, version: KafkaVersion, key: &str, text: String) -> Result<(), String> {
        if text.len() > i16::MAX as usize {
            return Err(format!("The value of {key} is too long."));
        }
        let invalid = |why: &str| Err(format!("Invalid value {text} for configuration {key}: {why}"));
        if let Some((min, max)) = bounds(key, version)
            && text.parse().is_ok_and(|value: i64| !(min..=max).contains(&value))
        {
            return invalid(&format!("it must be between {min} and {max}"));
        }
        if key == "remote.storage.enable" && !text.eq_ignore_ascii_case("false") {
            return invalid("tiered storage is disabled");
        }
        let items = || text.split(',').map(str::trim);
        let fits = match TopicSettings::inert_keys(version).find(|(inert, _)| *inert == key) {
            Some((TIMESTAMP_DIFFERENCE, default)) if text != default => {
                return invalid("Trial has only message.timestamp.before.max.ms and message.timestamp.after.max.ms");
            }
            Some(("message.format.version", _)) => matches!(text.split_once('.'), Some(("0" | "1" | "2" | "3", _))),
            // Infer the type from the default value.
            Some((_, "")) => items().all(is_replica) || items().collect::<String>() == "*",
            Some((_, "false" | "true")) => text.to_ascii_lowercase().parse::<bool>().is_ok(),
            Some(_) => text
                .parse::<i64>()
                .is_ok_and(|value| (key, value) != ("compression.gzip.level", 0)),
            None if key == "cleanup.policy" => {
                let policy = Vec::from_iter(BTreeSet::from_iter(items())).join(",");
                (text.is_empty() || items().all(|item| ["compact", "delete"].contains(&item)))
                    && self.config.parse_setting(key, &policy).is_some()
            }
            // Any negative size means that there is no limit.
            None if key == "retention.bytes" && text.parse().is_ok_and(|bytes: i64| bytes < 0) => {
                self.config.parse_setting(key, "-1").is_some()
            }
            None if TopicConfig::KEYS.contains(&key) => self.config.parse_setting(key, &text).is_some(),
            None => return Err(format!("Unknown topic config name: {key}")),
        };
        if !fits {
            return invalid("it is not of the right type");
        }
        self.overrides.push((key.into(), text));
        Ok(())
    }

    /// The list at `key`, after adding or removing `items`.
    fn list(&self, key: &str, items: &str, is_added: bool) -> String {
        let policy = self.config.cleanup_policy;
        let mut list: Vec<&str> = match self.overrides.iter().find(|(known, _)| known == key) {
            Some((_, text)) => text.split(',').filter(|item| !item.is_empty()).collect(),
            None if key == "cleanup.policy" => {
                let parts = [("delete", policy.deletes()), ("compact", policy.compacts())];
                parts
                    .into_iter()
                    .filter_map(|(part, has)| has.then_some(part))
                    .collect()
            }
            None => Vec::new(),
        };
        if is_added {
            let mut known: BTreeSet<&str> = list.iter().copied().collect();
            list.extend(items.split(',').filter(|item| known.insert(item)));
        } else {
            let mut items: BTreeSet<&str> = items.split(',').collect();
            list.retain(|known| !items.remove(known));
        }
        list.join(",")
    }
}

/// Whether an item of a list of throttled replicas is `partition:broker` or empty.
fn is_replica(item: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    item.is_empty()
        || item
            .split_once(':')
            .is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
}

#[cfg(test)]
mod tests {
    use super::ConfigChange::{Append, Delete, Set, Subtract};
    use super::*;
    use crate::config::{CleanupPolicy, Limit};

    fn apply(settings: TopicSettings, key: &str, change: ConfigChange) -> Result<TopicSettings, String> {
        settings.changed(KafkaVersion::LATEST, &[(key.into(), change)], &TopicConfig::default())
    }

    fn defaults() -> TopicSettings {
        TopicSettings::new(TopicConfig::default())
    }

    #[test]
    fn a_config_is_set_and_deleted() {
        let set = apply(defaults(), "retention.ms", Set(" -1".into())).unwrap();
        assert_eq!(set.config.retention_ms, Limit::NONE);
        assert_eq!(set.overrides, [("retention.ms".into(), "-1".into())]);
        assert_eq!(apply(set, "retention.ms", Delete), Ok(defaults()));
    }

    #[test]
    fn the_cleanup_policy_is_a_list() {
        let both = apply(defaults(), "cleanup.policy", Append("compact".into())).unwrap();
        assert!(both.config.cleanup_policy.compacts() && both.config.cleanup_policy.deletes());
        let compact = apply(both, "cleanup.policy", Subtract("delete".into())).unwrap();
        assert_eq!(compact.config.cleanup_policy, CleanupPolicy::Compact);
        let neither = apply(compact, "cleanup.policy", Subtract("compact".into())).unwrap();
        assert!(!neither.config.cleanup_policy.compacts() && !neither.config.cleanup_policy.deletes());
    }

    #[test]
    fn values_are_accepted_where_kafka_accepts_them() {
        for (key, text, is_valid) in [
            ("cleanup.policy", "compact, delete", true),
            ("unclean.leader.election.enable", "TRUE", true),
            ("min.cleanable.dirty.ratio", "0.01", true),
            ("compression.type", "zstd", true),
            ("preallocate", "true", true),
            ("preallocate", "yes", false),
            ("file.delete.delay.ms", "soon", false),
            ("segment.bytes", "1048576", true),
            ("segment.bytes", "1048575", false),
            ("min.insync.replicas", "0", false),
            ("retention.ms", "soon", false),
            ("min.cleanable.dirty.ratio", "1.5", false),
            ("remote.storage.enable", "true", false),
            ("retention", "1", false),
        ] {
            let result = apply(defaults(), key, Set(text.into()));
            assert_eq!(result.is_ok(), is_valid, "{key}={text}: {result:?}");
        }
    }
}
