//! Finds limits that a trial may have stayed within only because Trial differs from Kafka. `docs/kafka.md` lists the
//! differences.

use reports::record_counts::Count;
use reports::requirements::Kind;
use sim_events::checks::Check;
use sim_scenario::scenario::{CommitMode, Topic};

use super::Trial;
use crate::trial::outcome::faults::BETWEEN_NODES;
use crate::trial::outcome::pending;
use crate::trial::outcome::{Limit, Limited};

impl Trial<'_> {
    /// Why real Kafka might have exceeded a limit that this trial stayed within, if there is a reason.
    pub(super) fn why_safer_than_kafka(&self, limit: &Limit) -> Option<String> {
        let is_on = |count| limit.kind != Kind::AtLeast && pending::is_on(limit, &[count]);
        let is_on_log = is_on(Count::Lost) || limit.on == Limited::Check(Check::InconsistentOffset);
        let (difference, id, edit) = if (is_on_log || is_on(Count::Duplicated)) && self.activity.has_safer_recovery {
            (
                "Trial recovered from a power loss more cautiously than Kafka",
                "power-loss-recovery",
                "use `kill` or `wipe` instead",
            )
        } else if is_on(Count::Duplicated) && self.may_forget_producers() {
            (
                "after a restart, Kafka can duplicate a retried batch that retention has deleted",
                "producer-snapshots",
                "keep records for longer than `delivery.timeout.ms`",
            )
        } else if is_on(Count::Repeated) && self.may_repeat_more(limit) {
            (
                "Kafka does not auto-commit a position while a new leader validates it",
                "commit-during-validation",
                "set `commit` to `after`",
            )
        } else {
            return None;
        };
        Some(format!("{difference} (`{id}` in docs/kafka.md); {edit}"))
    }

    fn may_forget_producers(&self) -> bool {
        let producers = self.scenario.producers.iter();
        let retries_for = producers.map(|one| one.config.delivery_timeout_ms).max();
        let deletes_early = |Topic { config, .. }: &Topic| {
            let by_time = config.retention_ms.get().is_some_and(|kept| Some(kept) < retries_for);
            by_time || config.retention_bytes.get().is_some()
        };
        self.activity.has_deleted_records
            && self.has_fault_on_server()
            && self.scenario.topics.iter().any(deletes_early)
    }

    /// Whether Kafka might exceed a limit on repeats. After a leader change followed by a rebalance, it can redeliver
    /// one more auto-commit interval's worth of records than Trial does.
    fn may_repeat_more(&self, limit: &Limit) -> bool {
        let rate: f64 = self.scenario.producers.iter().map(|one| one.highest_rate()).sum();
        let headroom = limit
            .amount
            .saturating_sub(limit.found(self.outcome.limit_inputs()).unwrap_or(0));
        let mut automatic = self
            .scenario
            .workers
            .iter()
            .filter(|one| one.commit == CommitMode::Auto);
        self.has_fault_on_server()
            && automatic.any(|workers| {
                let is_hit = self
                    .faults
                    .iter()
                    .any(|fault| fault.programs.contains(&workers.name.as_str()));
                is_hit && rate * workers.consumer.auto_commit_interval_ms as f64 / 1e3 > headroom as f64
            })
    }

    /// Whether a fault hit a server. A broken client connection does not count, because the server keeps its
    /// leaderships.
    fn has_fault_on_server(&self) -> bool {
        let first_client = self.scenario.cluster.first_client();
        let mut faults = self.faults.iter();
        faults.any(|fault| {
            let is_of_client = BETWEEN_NODES.contains(&fault.kind) && !fault.programs.is_empty();
            !is_of_client && fault.fired.targets.iter().any(|node| *node < first_client)
        })
    }
}
