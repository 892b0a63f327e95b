//! The initial log positions of consumers and workers.
//!
//! A trial models a period in the life of a running system. Consumers that start with the trial therefore begin at the
//! start of the log, where an existing group would have its offsets. Consumers that start late, and all later resets,
//! follow `auto.offset.reset`.

use core::time::Duration;

use broker_core::config::{AutoOffsetReset, ConsumerConfig, Library};

use super::Scenario;
use super::groups::OFFSET_RESET;
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::reader::Table;

pub(super) const RESET: &str = "auto.offset.reset";

/// How the consumers or workers of one table find their initial position.
pub struct Start<'a> {
    pub name: &'a str,
    /// The workers' consumer group or share group. `None` for plain consumers.
    pub group: Option<&'a str>,
    pub is_share: bool,
    pub topics: Vec<&'a str>,
    pub config: &'a ConsumerConfig,
    /// Whether these consumers, and the rest of their group, start after the first producer.
    pub is_late: bool,
    /// Whether Kafka would move these consumers to the end of the log when they have no position.
    pub resets_to_latest: bool,
    /// Whether the file sets their reset policy, or a client library with its own default. Known only if `is_late`.
    pub is_stated: bool,
}

impl Start<'_> {
    /// Whether the consumers begin at the start of the log even though their reset policy is `latest`.
    pub fn overrides_policy(&self) -> bool {
        self.resets_to_latest && !self.is_late && !self.is_share
    }
}

impl Scenario {
    /// One [`Start`] for each `[[consumers]]` and `[[workers]]` table.
    pub fn starts(&self) -> impl Iterator<Item = Start<'_>> {
        let is_latest = |config: &ConsumerConfig| config.auto_offset_reset == AutoOffsetReset::Latest;
        let consumers = self.consumers.iter().map(move |consumers| Start {
            name: &consumers.name,
            group: None,
            is_share: false,
            topics: vec![&consumers.topic],
            config: &consumers.config,
            is_late: consumers.start > self.first_send(),
            resets_to_latest: is_latest(&consumers.config),
            is_stated: consumers.states_reset || consumers.config.trial_client != Library::Java,
        });
        consumers.chain(self.workers.iter().map(move |workers| {
            let (resets_to_latest, is_stated) = if workers.is_share() {
                let stated = self.group_setting(&workers.group, OFFSET_RESET);
                (stated.is_none_or(|policy| policy == "latest"), stated.is_some())
            } else {
                let config = &workers.consumer;
                (
                    is_latest(config),
                    workers.states_reset || config.trial_client != Library::Java,
                )
            };
            Start {
                name: &workers.name,
                group: Some(&workers.group),
                is_share: workers.is_share(),
                topics: workers.subscription().collect(),
                config: &workers.consumer,
                is_late: self.is_late(&workers.group),
                resets_to_latest,
                is_stated,
            }
        }))
    }

    /// Whether all workers of a group start after the first producer.
    pub(super) fn is_late(&self, group: &str) -> bool {
        let mut members = self.workers.iter().filter(|workers| workers.group == group);
        members.all(|workers| workers.start > self.first_send())
    }

    fn first_send(&self) -> Duration {
        let starts = self.producers.iter().map(|producers| producers.start);
        starts.min().unwrap_or_default()
    }
}

/// Whether the consumers use the Java client and their settings under `key` state `auto.offset.reset`. `None` if
/// `start` is zero, since the setting matters here only for consumers that start after the first producer.
pub(super) fn states_reset(table: &Table<'_>, key: &str, start: Duration) -> Option<bool> {
    let settings = table.get(key).filter(|_| !start.is_zero())?;
    let is_java = settings.library().is_none_or(|library| library == Library::Java);
    Some(is_java && settings.stated(Kind::Consumer, RESET).is_some())
}
