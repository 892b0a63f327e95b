//! Warnings about transactions.

use broker_core::config::{Behaviour, IsolationLevel, millis};
use reports::units::show_duration;

use super::Lint;
use super::libraries::LibrarySetting;
use crate::scenario::groups::ISOLATION_LEVEL;
use crate::scenario::traffic::TransactionalGroup;
use crate::scenario::{OnFenced, TransactionalIds};
use crate::toml_file::libraries::{title, to_native};

impl Lint<'_> {
    pub(super) fn transactions(&mut self) {
        let groups: Vec<TransactionalGroup<'_>> = self.scenario.transactional_groups().collect();
        for (index, group) in groups.iter().enumerate() {
            if !self.expects_anything() {
                self.transaction_length(group);
                self.uncommitted_readers(group);
            }
            let fences_back = |other: &&TransactionalGroup<'_>| {
                other.config.transactional_id == group.config.transactional_id
                    && reclaims_id(other)
                    && reclaims_id(group)
            };
            if let Some(other) = groups[..index].iter().find(fences_back) {
                self.add(
                    &format!("{}.transactional.id", group.config_path),
                    format!(
                        "`{}` and `{}` have the same `transactional.id`, and fence each other for as long as both run",
                        other.name, group.name
                    ),
                    "give each its own, or say `transactions = { on_fenced = \"stop\" }` for the older",
                );
            }
            if !group.transactions.group_metadata && !self.expects_anything() {
                self.add(
                    &format!("{}.transactions.group_metadata", group.path),
                    "a worker that has lost its partitions can still commit, so their records can have two results",
                    "remove `group_metadata` (KIP-447)",
                );
            }
        }
    }

    fn transaction_length(&mut self, group: &TransactionalGroup<'_>) {
        let (length, timeout) = (group.transactions.duration, millis(group.config.transaction_timeout_ms));
        if group.transactions.size.is_none() && length >= timeout && !self.expects_failed_sends() {
            let setting = LibrarySetting::of_producer(group.config, "transaction.timeout.ms");
            let raise = setting.native_key().map(|name| format!(", or raise `{name}`"));
            self.add(
                &format!("{}.transactions.duration", group.path),
                format!(
                    "transactions of {} outlast {} ({}), so the coordinator may abort any of them",
                    show_duration(length),
                    setting.quoted(),
                    show_duration(timeout)
                ),
                format!("shorten `duration`{}", raise.unwrap_or_default()),
            );
        }
    }

    /// Warns of consumers that read transactional topics with Java's default, `read_uncommitted`, and so see aborted
    /// records.
    fn uncommitted_readers(&mut self, group: &TransactionalGroup<'_>) {
        for reader in self.scenario.readers() {
            let setting = LibrarySetting::of_consumer(reader.config, "isolation.level");
            let [path, java_path] =
                [setting.key(), "isolation.level"].map(|key| format!("{}.{key}", reader.config_path));
            let (key, is_set) = match reader.group.filter(|_| reader.is_share) {
                Some(id) => (
                    ISOLATION_LEVEL,
                    self.scenario.group_setting(id, ISOLATION_LEVEL).is_some(),
                ),
                None => (
                    setting.key(),
                    self.marks.contains_key(&path) || self.marks.contains_key(&java_path),
                ),
            };
            let Some(topic) = reader.topics.iter().find(|it| group.topics.contains(&&*it.name)) else {
                continue;
            };
            if reader.config.trial_client.has(Behaviour::KeepsAbortedRecords) {
                let message = format!(
                    "`{}` also reads the aborted records in `{}`: {} does not drop them, whatever its `{key}`",
                    reader.name,
                    topic.name,
                    title(reader.config.trial_client)
                );
                self.add(&path, message, "read transactional topics with another library");
            } else if reader.config.isolation_level != IsolationLevel::ReadCommitted && !is_set {
                let value = |level, java_value: &str| {
                    let mut config = reader.config.clone();
                    config.isolation_level = level;
                    let native = to_native(&config, "isolation.level").filter(|_| !reader.is_share);
                    native.map_or_else(|| toml::Value::from(java_value), |(_, value)| value)
                };
                let committed = value(IsolationLevel::ReadCommitted, "read_committed");
                let uncommitted = value(IsolationLevel::ReadUncommitted, "read_uncommitted");
                self.add(
                    &path,
                    format!(
                        "`{}` also reads the aborted records in `{}`: the default `{key}` is `read_uncommitted`",
                        reader.name, topic.name
                    ),
                    format!("set `\"{key}\" = {committed}`, or `{uncommitted}` if that is meant"),
                );
            }
        }
    }
}

/// Whether the programs reclaim their transactional id after being fenced.
fn reclaims_id(group: &TransactionalGroup<'_>) -> bool {
    (group.transactions.id, group.transactions.on_fenced) == (TransactionalIds::Stable, OnFenced::Reinitialize)
}
