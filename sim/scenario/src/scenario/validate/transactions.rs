//! Validates transactional producers and workers, and the transaction coordinator's settings.

use broker_core::config::ProducerConfig;
use reports::units::show_count;

use super::Validator;
use crate::scenario::{CommitMode, WorkerGroup, WorkerProgram};

/// The last epoch that a producer can get. The coordinator needs one more to fence it.
const LAST_EPOCH: u16 = i16::MAX as u16 - 1;
/// Leaves room for the suffixes that programs append to their ids: protocol strings hold at most 32,767 bytes.
const MAX_ID_BYTES: usize = 32_000;

impl Validator<'_> {
    pub(super) fn transactions(&mut self) {
        let scenario = self.scenario;
        let config = &scenario.cluster.config;
        for (key, value, max) in [
            ("transaction.version", config.transaction_version, 2),
            (
                "trial.transaction.initial.epoch",
                config.trial_transaction_initial_epoch,
                LAST_EPOCH,
            ),
        ] {
            if value > max {
                let hint = format!("at most {}", show_count(max.into()));
                self.add(&format!("cluster.config.{key}"), format!("`{key}` is too large"), hint);
            }
        }
        for (index, group) in scenario.producers.iter().enumerate() {
            if group.transactions.is_some() && group.config.transactional_id.is_none() {
                self.add(
                    &format!("producers.{index}.transactions"),
                    "only a producer with a `transactional.id` has transactions",
                    "add `config = { \"transactional.id\" = \"…\" }`, or remove `transactions`",
                );
            }
            self.transactional_producer(&format!("producers.{index}.config"), &group.config);
        }
        for (index, group) in scenario.workers.iter().enumerate() {
            self.transactional_workers(&format!("workers.{index}"), group);
        }
    }

    fn transactional_workers(&mut self, path: &str, group: &WorkerGroup) {
        if group.commit != CommitMode::Transaction {
            if group.producer.transactional_id.is_some() {
                self.add(
                    &format!("{path}.producer.transactional.id"),
                    "these workers have a `transactional.id` but commit outside of transactions",
                    "say `commit = \"transaction\"`, or remove it",
                );
            }
            return;
        }
        match group.program {
            WorkerProgram::Aggregator { .. } => self.add(
                &format!("{path}.commit"),
                "an `aggregator` keeps its counts in memory, where no abort can undo them",
                "use another `commit`, or `program = \"transform\"`",
            ),
            WorkerProgram::RetryTopic { copy_first: false, .. } => self.add(
                &format!("{path}.copy_first"),
                "a transaction commits the copy and the offset together, so neither is first",
                "remove `copy_first`",
            ),
            _ => {}
        }
        self.transactional_producer(&format!("{path}.producer"), &group.producer);
    }

    /// Reports settings that Kafka's producer or transaction coordinator would reject.
    fn transactional_producer(&mut self, path: &str, config: &ProducerConfig) {
        let Some(id) = &config.transactional_id else { return };
        let at_id = format!("{path}.transactional.id");
        if id.is_empty() {
            self.add(
                &at_id,
                "Kafka refuses an empty `transactional.id`",
                "name it, or remove it",
            );
        } else if id.len() > MAX_ID_BYTES {
            let hint = format!("at most {} bytes", show_count(MAX_ID_BYTES as u64));
            self.add(&at_id, "this `transactional.id` is too long", hint);
        }
        if !(1..=2).contains(&config.trial_transaction_version) {
            self.add(
                &format!("{path}.trial.transaction.version"),
                "there is no such `trial.transaction.version`",
                "1 or 2",
            );
        }
        let max = self.scenario.cluster.config.transaction_max_timeout_ms;
        if !(1..=max).contains(&config.transaction_timeout_ms) {
            self.add(
                &format!("{path}.transaction.timeout.ms"),
                "the coordinator refuses this `transaction.timeout.ms` (INVALID_TRANSACTION_TIMEOUT)",
                format!(
                    "1 to {}, or raise `transaction.max.timeout.ms` of the cluster",
                    show_count(max)
                ),
            );
        }
    }
}
