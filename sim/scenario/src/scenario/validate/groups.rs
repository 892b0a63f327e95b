//! Validates `[[groups]]` as the controller would.

use std::collections::BTreeSet;

use broker_core::config::{BrokerConfig, ConfigChange, Difference, KafkaVersion, change_group_configs};

use super::Validator;
use crate::scenario::GroupSettings;

/// Limited because the admin client configures the groups one at a time before the load starts.
const MAX_GROUPS: usize = 100;

impl Validator<'_> {
    pub(super) fn groups(&mut self) {
        let groups = &self.scenario.groups;
        if groups.len() > MAX_GROUPS {
            let hint = "set the defaults of all groups in `cluster.config`";
            return self.add("groups", format!("more than {MAX_GROUPS} groups have configs"), hint);
        }
        let mut seen = BTreeSet::new();
        for (index, group) in groups.iter().enumerate() {
            let path = format!("groups.{index}.name");
            if group.name.is_empty() {
                self.add(&path, "`name` is empty", "give the group id");
            } else if !seen.insert(&group.name) {
                let message = format!("the group `{}` is configured twice", group.name);
                self.add(&path, message, "give all its configs in one table");
            }
            self.group_config(&format!("groups.{index}.config"), group);
        }
    }

    fn group_config(&mut self, path: &str, group: &GroupSettings) {
        let broker = &self.scenario.cluster.config;
        // This Kafka version has no group configs, and `Self::version` has already rejected `[[groups]]`.
        if !broker.version.has(Difference::ConsumerProtocol) {
            return;
        }
        let changes = group.changes();
        let Some(reason) = refusal(broker, &changes) else {
            return;
        };
        // Some configs constrain each other, so blame the first one whose removal changes the error.
        let is_culprit = |index: &usize| {
            let mut others = changes.clone();
            others.remove(*index);
            refusal(broker, &others).as_ref() != Some(&reason)
        };
        let (key, _) = &changes[(0..changes.len()).find(is_culprit).unwrap_or(0)];
        let newer = BrokerConfig {
            version: KafkaVersion::V4_4,
            ..broker.clone()
        };
        let path = format!("{path}.{key}");
        if refusal(&newer, &changes).as_ref() == Some(&reason) {
            self.add(&path, format!("Kafka refuses this `{key}`"), reason);
        } else {
            self.add(
                &path,
                format!("`{key}` needs Kafka 4.4"),
                "set `version = \"4.4\"` in `[cluster]`",
            );
        }
    }
}

fn refusal(broker: &BrokerConfig, changes: &[(String, ConfigChange)]) -> Option<String> {
    change_group_configs(broker, Default::default(), changes).err()
}
