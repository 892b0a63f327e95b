//! `[[groups]]`: the configs of consumer groups and share groups.

use broker_core::config::{ConfigChange, Properties};

use super::Scenario;
use crate::toml_file::section::{section, value};
use crate::toml_file::writer::{inline, quoted};

pub(super) const OFFSET_RESET: &str = "share.auto.offset.reset";
pub(super) const ISOLATION_LEVEL: &str = "share.isolation.level";
pub(super) const LOCK_DURATION: &str = "share.record.lock.duration.ms";
pub(super) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

section! {
    /// The configs of one group, as `kafka-configs.sh --entity-type groups` sets them.
    pub struct GroupSettings is GROUP {
        name: "groups",
        meaning: "the configs of a consumer group or a share group",
        rules: &[],
    }

    name: String,
        key("name", String, Required, "the group id");
    config: Properties => value(|value| value.group_configs(), |config| Some(write_config(config))),
        key("config", GroupConfigs, Value("{}"),
            "Kafka's group configs, such as `share.record.lock.duration.ms`. For a share group whose workers start \
             with the trial, `share.auto.offset.reset` defaults to `earliest`");
}

fn write_config(config: &Properties) -> String {
    inline(
        config
            .iter()
            .map(|(key, text)| format!("{} = {}", quoted(key), quoted(text))),
    )
}

impl GroupSettings {
    /// The configs as the changes of an IncrementalAlterConfigs request.
    pub fn changes(&self) -> Vec<(String, ConfigChange)> {
        let set = |(key, text): &(String, String)| (key.clone(), ConfigChange::Set(text.clone()));
        self.config.iter().map(set).collect()
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        let (_, text) = self.config.iter().find(|(known, _)| known == key)?;
        Some(text.trim())
    }
}

impl Scenario {
    /// The group configs that a trial sets. Unless the file says otherwise, a share group that starts with the trial
    /// reads from the first record, as an existing group would.
    pub fn group_configs(&self) -> Vec<GroupSettings> {
        let mut groups = self.groups.clone();
        let sharing = self.workers.iter().filter(|workers| workers.is_share());
        for workers in sharing.filter(|workers| !self.is_late(&workers.group)) {
            let earliest = (OFFSET_RESET.to_owned(), "earliest".to_owned());
            match groups.iter_mut().find(|group| group.name == workers.group) {
                Some(group) if group.get(OFFSET_RESET).is_some() => {}
                Some(group) => group.config.push(earliest),
                None => groups.push(GroupSettings {
                    name: workers.group.clone(),
                    config: vec![earliest],
                }),
            }
        }
        groups
    }

    /// The value that the file gives a config of `group`.
    pub(super) fn group_setting(&self, group: &str, key: &str) -> Option<&str> {
        self.groups.iter().find(|known| known.name == group)?.get(key)
    }
}
