//! Makes a rerun begin with the weak cluster, and apply a cure's operations to it under load.
//!
//! Replicas and topic configs change in the trial, so a setting that Kafka reads only when it creates a topic cures
//! nothing. New nodes, static settings, partitions and clients are there from the start.

use core::time::Duration;

use broker_core::config::TopicConfig;
use sim_scenario::faults::alter_config::AlterConfig;
use sim_scenario::faults::elect_leaders::ElectLeaders;
use sim_scenario::faults::reassign::{Plan, Reassign};
use sim_scenario::faults::stop_in_sync::StopInSync;
use sim_scenario::faults::{Assignment, Fault, PlannedFault, Procedure, Target};
use sim_scenario::scenario::Scenario;

/// The time for a reassignment to finish, for one broker's restart, and for it to get back in sync.
const STEP: Duration = Duration::from_secs(8);
/// The operations begin this long before the usual warm-up ends, when groups have formed.
const EARLY: Duration = Duration::from_secs(6);
/// A restart of more brokers shows nothing new.
const RESTARTED: usize = 3;

/// Postpones the failure until the operations have finished.
pub(crate) fn make_room(cured: &mut Scenario, restarts: bool) {
    let before = cured.warm_up;
    cured.warm_up += STEP + STEP / 4;
    if restarts {
        cured.warm_up += turn_length(cured) * restarted(cured).len() as u32 + STEP;
    }
    for measure in cured.measures.iter_mut().filter(|measure| measure.from == before) {
        measure.from = cured.warm_up;
    }
}

/// A restarted broker may be refused until its old session has expired.
fn turn_length(scenario: &Scenario) -> Duration {
    STEP.max(Duration::from_millis(scenario.cluster.config.broker_session_timeout_ms) + STEP / 4)
}

fn restarted(scenario: &Scenario) -> Vec<u32> {
    let mut brokers = scenario.cluster.initial_ids();
    brokers.truncate(RESTARTED);
    brokers
}

/// Gives the topics of a cured case their weak state back, and adds the operations that lead from there to the cure.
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
            at += turn_length(case);
        }
        // A restarted broker leads nothing, so the failure that follows would miss the leaders that it hit before.
        faults.push(PlannedFault::once(at + STEP, None, ElectLeaders::PREFERRED.into()));
    }
    case.faults.splice(..0, faults);
}

/// The fault that makes these moves, unless there are none.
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
    /// Added partitions repeat the list of replicas.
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

/// The settings of a topic by their names in Kafka. TOML has no number above `i64::MAX`, and neither has Kafka.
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
        let cure = Cure::cause("", "").by("", |scenario| {
            scenario.cluster.config.offsets_topic_replication_factor = 3
        });
        assert!(faults(&cure).is_empty());
    }
}
