//! Warnings about share groups: settings that Kafka accepts, and that silently lose or repeat work.

use broker_core::config::millis;
use reports::units::show_duration;

use super::Lint;
use crate::nearest::nearest;
use crate::scenario::WorkerGroup;
use crate::scenario::groups::{DEAD_LETTER_TOPIC, LOCK_DURATION};

impl Lint<'_> {
    pub(super) fn share_groups(&mut self) {
        let scenario = self.scenario;
        self.unused_groups();
        if self.expects_anything() {
            return;
        }
        for (index, group) in scenario.groups.iter().enumerate() {
            if let Some(topic) = group.get(DEAD_LETTER_TOPIC).filter(|topic| !topic.is_empty()) {
                self.dead_letter_topic(&format!("groups.{index}.config.{DEAD_LETTER_TOPIC}"), topic);
            }
        }
        for (index, workers) in scenario.workers.iter().enumerate() {
            self.lock_duration(&format!("workers.{index}.processing"), workers);
        }
    }

    fn unused_groups(&mut self) {
        let scenario = self.scenario;
        let of_workers = scenario.workers.iter().map(|workers| workers.group.as_str());
        let of_pipelines = scenario
            .pipelines
            .iter()
            .filter_map(|pipeline| pipeline.group.as_deref());
        let used = Vec::from_iter(of_workers.chain(of_pipelines));
        let has_no_config = |name: &&str| scenario.groups.iter().all(|group| group.name != *name);
        for (index, group) in scenario.groups.iter().enumerate() {
            if used.contains(&group.name.as_str()) {
                continue;
            }
            let hint = match nearest(&group.name, used.iter().copied().filter(has_no_config)) {
                Some(near) => format!("did you mean `{near}`?"),
                // Real clients name their groups themselves, and a file without workers may be meant for them.
                None if scenario.admits_real_clients() || used.is_empty() => continue,
                None => "name the `group` of some workers, or remove the entry".to_owned(),
            };
            let message = format!("nobody in this file uses the group `{}`", group.name);
            self.add(&format!("groups.{index}.name"), message, hint);
        }
    }

    fn dead_letter_topic(&mut self, path: &str, name: &str) {
        let broker = &self.scenario.cluster.config;
        let hint = match self.scenario.topic(name) {
            _ if !name.starts_with(&broker.errors_deadletterqueue_topic_name_prefix) => {
                "begin its name with `errors.deadletterqueue.topic.name.prefix`, which is `dlq.` by default"
            }
            None if broker.errors_deadletterqueue_auto_create_topics_enable || self.scenario.admits_real_clients() => {
                return;
            }
            None => "add it to `topics`, with `errors.deadletterqueue.group.enable`",
            Some(topic) if topic.config.errors_deadletterqueue_group_enable => return,
            Some(_) => "set `errors.deadletterqueue.group.enable` in that topic's `config`",
        };
        let message = format!("`{name}` takes no dead letters, so failed records are archived without one");
        self.add(path, message, hint);
    }

    fn lock_duration(&mut self, path: &str, workers: &WorkerGroup) {
        let Some(share) = &workers.share else { return };
        let configured = self.scenario.group_setting(&workers.group, LOCK_DURATION);
        let default = self.scenario.cluster.config.group_share_record_lock_duration_ms;
        let lock = millis(configured.and_then(|text| text.parse().ok()).unwrap_or(default));
        if workers.processing >= lock && share.renew.is_none_or(|interval| interval >= lock) {
            let message = format!(
                "a record takes {} and its lock ends after {}, so it is delivered again meanwhile",
                show_duration(workers.processing),
                show_duration(lock)
            );
            self.add(
                path,
                message,
                format!("set `share.renew` below that, or raise `{LOCK_DURATION}`"),
            );
        }
    }
}
