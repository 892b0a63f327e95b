//! Warnings about transactions.

use broker_core::config::{IsolationLevel, millis};

use super::Lint;
use crate::scenario::groups::ISOLATION_LEVEL;
use crate::scenario::traffic::TransactionalGroup;
use crate::scenario::{OnFenced, TransactionalIds};
use crate::units::show_duration;

impl Lint<'_> {
    pub(super) fn transactions(&mut self) {
        let groups: Vec<TransactionalGroup<'_>> = self.scenario.transactional_groups().collect();
        for (index, group) in groups.iter().enumerate() {
            if !self.expects_anything() {
                self.transaction_length(group);
                self.uncommitted_readers(group);
            }
            let fences_back = |other: &&TransactionalGroup<'_>| {
                other.config.transactional_id == group.config.transactional_id && persists(other) && persists(group)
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
            self.add(
                &format!("{}.transactions.duration", group.path),
                format!(
                    "transactions of {} outlast `transaction.timeout.ms` ({}), so the coordinator may abort any of them",
                    show_duration(length),
                    show_duration(timeout)
                ),
                "shorten `duration`, or raise `transaction.timeout.ms`",
            );
        }
    }

    /// Java's default isolation level undoes what the writers' transactions promise.
    fn uncommitted_readers(&mut self, group: &TransactionalGroup<'_>) {
        for reader in self.scenario.readers() {
            let path = format!("{}.isolation.level", reader.config_path);
            let (key, is_set) = match reader.group.filter(|_| reader.is_share) {
                Some(id) => (
                    ISOLATION_LEVEL,
                    self.scenario.group_setting(id, ISOLATION_LEVEL).is_some(),
                ),
                None => ("isolation.level", self.marks.contains_key(&path)),
            };
            if reader.config.isolation_level == IsolationLevel::ReadCommitted || is_set {
                continue;
            }
            if let Some(topic) = reader.topics.iter().find(|it| group.topics.contains(&&*it.name)) {
                self.add(
                    &path,
                    format!(
                        "`{}` also reads the aborted records in `{}`: the default `{key}` is `read_uncommitted`",
                        reader.name, topic.name
                    ),
                    format!("set `\"{key}\" = \"read_committed\"`, or `\"read_uncommitted\"` if that is meant"),
                );
            }
        }
    }
}

/// Whether the programs take their id back after they were fenced.
fn persists(group: &TransactionalGroup<'_>) -> bool {
    (group.transactions.id, group.transactions.on_fenced) == (TransactionalIds::Stable, OnFenced::Reinitialize)
}
