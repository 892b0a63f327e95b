//! Makes a rerun start with the weak cluster, and apply a cure's operations to it under load.
//!
//! Replicas and topic configs change during the trial, so a setting that Kafka reads only when it creates a topic cures
//! nothing. New nodes, static settings, added partitions and changed clients are in place from the start.

use core::time::Duration;

use broker_core::config::TopicConfig;
use sim_scenario::faults::alter_config::AlterConfig;
use sim_scenario::faults::elect_leaders::ElectLeaders;
use sim_scenario::faults::reassign::{Plan, Reassign};
use sim_scenario::faults::stop_in_sync::StopInSync;
use sim_scenario::faults::{Assignment, Fault, PlannedFault, Procedure, Target};
use sim_scenario::scenario::Scenario;

use crate::failure::RESTARTED;

/// The time allowed for each step: a reassignment, one broker's restart, or its return to the ISR.
const STEP: Duration = Duration::from_secs(8);
/// The operations begin this long before the usual warm-up ends. Groups have formed by then.
const EARLY: Duration = Duration::from_secs(6);

/// Postpones the failure until the operations have finished.
pub(crate) fn postpone_failure(cured: &mut Scenario, restarts: bool) {
    let before = cured.warm_up;
    cured.warm_up += STEP + STEP / 4;
    if restarts {
        cured.warm_up += restart_time(cured) * restarted(cured).len() as u32 + STEP;
    }
    for measure in cured.measures.iter_mut().filter(|measure| measure.from == before) {
        measure.from = cured.warm_up;
    }
}

/// The time allowed for one broker's restart. It may be unable to register until its old session has expired.
fn restart_time(scenario: &Scenario) -> Duration {
    STEP.max(Duration::from_millis(scenario.cluster.config.broker_session_timeout_ms) + STEP / 4)
}

fn restarted(scenario: &Scenario) -> Vec<u32> {
    let mut brokers = scenario.cluster.initial_ids();
    brokers.truncate(RESTARTED);
    brokers
}

/// Reverts the topics of a cured case to their weak state, and adds the faults that apply the cure during the trial.
pub(crate) fn operate(case: &mut Scenario, weak: &Scenario, restarts: bool) {
    let mut changes = Changes::default();
    for topic in &mut case.topics {
        if let Some(before) = weak.topics.iter().find(|before| before.name == topic.name) {
            changes.revert_replicas(&topic.name, &mut topic.replicas, &before.replicas, topic.partitions);
            changes.revert_config(&topic.name, &mut topic.config, &before.config);
            topic.replication_factor = before.replication_factor;
        }
    }
    for topic in &mut case.internal_topics {
        if let Some(before) = weak.internal_topics.iter().find(|before| before.name == topic.name) {
            let partitions = topic.replicas.len() as u32;
            changes.revert_replicas(&topic.name, &mut topic.replicas, &before.replicas, partitions);
            changes.revert_config(&topic.name, &mut topic.config, &before.config);
        }
    }
    let (config, before) = (&mut case.cluster.config, &weak.cluster.config);
    config.offsets_topic_replication_factor = before.offsets_topic_replication_factor;
    config.transaction_state_log_replication_factor = before.transaction_state_log_replication_factor;
    config.share_coordinator_state_topic_replication_factor = before.share_coordinator_state_topic_replication_factor;

    let start = weak.warm_up - EARLY;
    let mut faults = Vec::from_iter(reassign(changes.moves).map(|fault| PlannedFault::once(start, None, fault)));
    for config in changes.configs {
        faults.push(PlannedFault::once(start + STEP, None, config.into()));
    }
    if restarts {
        let mut at = start + STEP + STEP / 4;
        for broker in restarted(case) {
            let stop = StopInSync(Target::Broker(broker));
            faults.push(PlannedFault::once(at, Some(at + STEP / 2), stop.into()));
            at += restart_time(case);
        }
        // Elect the preferred leaders: a restarted broker leads nothing, so the failure would otherwise miss the
        // leaders that it hit before.
        faults.push(PlannedFault::once(at + STEP, None, ElectLeaders::PREFERRED.into()));
    }
    case.faults.splice(..0, faults);
}

/// The fault that makes these moves, or `None` if there are none.
pub(crate) fn reassign(moves: Vec<Assignment>) -> Option<Fault> {
    let procedure = Procedure {
        throttle: None,
        elect_leaders: true,
    };
    (!moves.is_empty()).then(|| {
        let plan = Plan::Explicit(moves);
        Reassign { plan, procedure }.into()
    })
}

#[derive(Default)]
struct Changes {
    moves: Vec<Assignment>,
    configs: Vec<AlterConfig>,
}

impl Changes {
    /// Restores the weak replicas, and records the moves to the cured ones. For added partitions, the replica lists
    /// repeat.
    fn revert_replicas(&mut self, topic: &str, cured: &mut Vec<Vec<u32>>, weak: &[Vec<u32>], partitions: u32) {
        let pairs = weak.iter().cycle().zip(cured.iter().cycle());
        for (partition, (from, to)) in (0..partitions).zip(pairs) {
            if from != to {
                self.moves.push(Assignment {
                    topic: topic.to_owned(),
                    partition,
                    replicas: to.clone(),
                });
            }
        }
        *cured = weak.to_vec();
    }

    fn revert_config(&mut self, topic: &str, cured: &mut TopicConfig, weak: &TopicConfig) {
        if cured != weak {
            let before = values(weak);
            let mut changed = values(cured);
            changed.retain(|key, value| before.get(key) != Some(value));
            self.configs.push(AlterConfig::new(topic, changed));
            cured.clone_from(weak);
        }
    }
}

/// A topic's settings, keyed by their Kafka names. Numbers above `i64::MAX` are dropped, since neither TOML nor Kafka
/// has them.
pub(crate) fn values(config: &TopicConfig) -> toml::Table {
    let Ok(serde_json::Value::Object(settings)) = serde_json::to_value(config) else {
        unreachable!("settings are a table");
    };
    let settings = settings.into_iter();
    toml::Table::from_iter(settings.filter_map(|(key, value)| Some((key, toml::Value::try_from(value).ok()?))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cure::{Cure, Step, applied};
    use crate::layout::OFFSETS;
    use crate::testing::scenario;

    fn weak() -> Scenario {
        scenario(
            "warm_up = '20s'
            cluster.config = { 'offsets.topic.replication.factor' = 1, 'offsets.topic.num.partitions' = 2 }
            internal_topics = [{ name = '__consumer_offsets', replicas = [[1], [2]] }]
            topics = [{ name = 'orders' }]",
        )
    }

    fn faults(cure: &Cure) -> Vec<String> {
        let mut case = applied(&weak(), [cure]);
        operate(&mut case, &weak(), false);
        let faults = std::mem::take(&mut case.faults);
        assert_eq!(case, weak());
        Vec::from_iter(faults.iter().map(|planned| planned.fault.text(&Target::to_string)))
    }

    #[test]
    fn replicas_are_added_before_the_minimum_is_raised() {
        let steps = [
            Step::alter_topic(OFFSETS, &[("min.insync.replicas", 2)]),
            Step::reassign(OFFSETS, 3, false),
        ];
        assert_eq!(
            faults(&Cure::cause("", "").with("", steps)),
            ["move 2 partitions", "__consumer_offsets gets min.insync.replicas=2"]
        );
    }

    #[test]
    fn a_setting_for_new_topics_changes_nothing() {
        let cure = Cure::cause("", "").by_provisioning("", |scenario| {
            scenario.cluster.config.offsets_topic_replication_factor = 3
        });
        assert!(faults(&cure).is_empty());
    }
}
