//! Gathers the verified cures of all cells into one procedure for each weakness.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::scenario::Scenario;
use sim_scenario::toml_file::libraries;

use crate::cure::Step;
use crate::layout::replicated;
use crate::live;
use crate::operation::{Move, Operation};
use crate::placement::real_replicas;
use crate::results::{Cell, Procedure, Results, Subject};

/// The scenarios from which an operation gets its details.
#[derive(Clone, Copy)]
pub(crate) struct Sources<'a> {
    /// The scenario as the user wrote it. Any replicas that it lacks were placed by the seed, and so are not those of
    /// the real cluster.
    pub file: &'a Scenario,
    pub weak: &'a Scenario,
    pub cured: &'a Scenario,
}

impl Sources<'_> {
    /// The step's operation, completed with the current values, the replica moves and the library.
    pub fn operation(self, step: &Step) -> Operation {
        let mut operation = step.operation.clone();
        match &mut operation {
            Operation::Reassign {
                topic,
                from_factor,
                moves,
                ..
            } => {
                if let Some(before) = replicated(self.weak, topic) {
                    *from_factor = before.factor;
                }
                let pairs = real_replicas(self.file, topic).iter().zip(self.planned(topic));
                for (partition, (from, to)) in (0..).zip(pairs).filter(|(_, (from, to))| from != to) {
                    let (from, to) = (from.clone(), to.clone());
                    moves.push(Move { partition, from, to });
                }
            }
            Operation::AlterTopic { topic, settings } => {
                let declared = self.weak.topics.iter().map(|topic| (&topic.name, &topic.config));
                let internal = self
                    .weak
                    .internal_topics
                    .iter()
                    .map(|topic| (&topic.name, &topic.config));
                let config = declared.chain(internal).find(|(name, _)| *name == topic);
                let before = config.map(|(_, config)| live::values(config)).unwrap_or_default();
                for setting in settings {
                    setting.from = before
                        .get(&setting.name)
                        .map(toml::Value::to_string)
                        .unwrap_or_default();
                }
            }
            Operation::Deploy { service, library, .. } => {
                let producers = self
                    .cured
                    .producers
                    .iter()
                    .map(|group| (&group.name, group.config.trial_client));
                let workers = self
                    .cured
                    .workers
                    .iter()
                    .map(|group| (&group.name, group.consumer.trial_client));
                if let Some((_, client)) = producers.chain(workers).find(|(name, _)| *name == service) {
                    libraries::title(client).clone_into(library);
                }
            }
            _ => {}
        }
        operation
    }

    /// The replicas after the cure, which may have added partitions too.
    fn planned(&self, name: &str) -> &[Vec<u32>] {
        let real = real_replicas(self.cured, name);
        let topic = self.cured.topics.iter().find(|topic| topic.name == name);
        topic.filter(|_| real.is_empty()).map_or(real, |topic| &topic.replicas)
    }
}

impl Results {
    /// Merges procedures into the results. The outcome does not depend on their order, so merged shards equal an
    /// unsharded drill.
    pub(crate) fn add_procedures(&mut self, added: Vec<Procedure>) {
        let mut by_weakness: BTreeMap<(bool, String), Procedure> = BTreeMap::new();
        for procedure in std::mem::take(&mut self.procedures).into_iter().chain(added) {
            let key = (procedure.is_severe, procedure.weakness.clone());
            if let Some(known) = by_weakness.get_mut(&key) {
                known.subjects.extend(procedure.subjects);
                known.prices.extend(procedure.prices);
                known.operations.extend(procedure.operations);
                known.withheld.extend(procedure.withheld);
            } else {
                by_weakness.insert(key, procedure);
            }
        }
        let mut procedures = Vec::from_iter(by_weakness.into_values());
        agree_on_plans(&mut procedures);
        let mut for_single = BTreeSet::new();
        for procedure in &mut procedures {
            procedure.operations.sort();
            procedure.operations.dedup();
            // Drop superseded operations. One cell may only need a timeout's default, while another needs a shorter
            // value to meet its bound.
            let all = procedure.operations.clone();
            let is_needless = |weak: &Operation| {
                all.iter()
                    .any(|other| other.supersedes(weak) && !weak.supersedes(other))
            };
            procedure.operations.retain(|operation| !is_needless(operation));
            if procedure.is_severe {
                procedure.operations.retain(|operation| !for_single.contains(operation));
            } else {
                for_single.extend(procedure.operations.clone());
            }
            procedure.needs = self.needs(procedure);
        }
        procedures.retain(|procedure| !procedure.operations.is_empty() || !procedure.withheld.is_empty());
        self.procedures = procedures;
    }

    fn needs(&self, procedure: &Procedure) -> BTreeSet<String> {
        let cells = self
            .cells()
            .filter(|(row, _)| row.kind.is_severe() == procedure.is_severe);
        let proofs = proofs(cells, &procedure.weakness);
        let needed = proofs
            .iter()
            .flat_map(|(_, cell)| companions(cell, &procedure.weakness));
        needed.map(str::to_owned).collect()
    }
}

/// Picks one reassignment per topic. The plan with the most replicas, on the most brokers, cures the other weaknesses
/// too.
fn agree_on_plans(procedures: &mut [Procedure]) {
    let mut best: BTreeMap<(bool, String), (u32, usize, Operation)> = BTreeMap::new();
    for procedure in &*procedures {
        for operation in &procedure.operations {
            if let Operation::Reassign {
                topic, factor, moves, ..
            } = operation
            {
                let brokers = BTreeSet::from_iter(moves.iter().flat_map(|moved| &moved.to)).len();
                let plan = (*factor, brokers, operation.clone());
                let known = best
                    .entry((procedure.is_severe, topic.clone()))
                    .or_insert_with(|| plan.clone());
                if plan > *known {
                    *known = plan;
                }
            }
        }
    }
    for procedure in procedures {
        for operation in &mut procedure.operations {
            if let Operation::Reassign { topic, .. } = operation {
                *operation = best[&(procedure.is_severe, topic.clone())].2.clone();
            }
        }
    }
}

/// For each subject, the cell that verifies the cure of `weakness` and needed the most other cures with it.
///
/// Groups are left out if a topic has the weakness, since their reruns also include the cures of their other topics.
pub(crate) fn proofs<'a, R>(cells: impl Iterator<Item = (R, &'a Cell)>, weakness: &str) -> Vec<(R, &'a Cell)> {
    let mut proofs: Vec<(R, &Cell)> = Vec::new();
    let mut indexes: BTreeMap<&Subject, usize> = BTreeMap::new();
    for (row, cell) in cells {
        if !cell
            .causes
            .iter()
            .any(|cause| cause.text == weakness && cause.cure.is_some())
        {
            continue;
        }
        let index = *indexes.entry(&cell.subject).or_insert(proofs.len());
        if index == proofs.len() {
            proofs.push((row, cell));
        } else if companions(cell, weakness).len() > companions(proofs[index].1, weakness).len() {
            proofs[index] = (row, cell);
        }
    }
    // Prefer cells that have the weakness themselves. A cell that only needed it cured in another subject says little
    // about the cure's prerequisites.
    let has_weakness = |cell: &Cell| {
        cell.causes
            .iter()
            .any(|cause| cause.text == weakness && cause.of.is_none())
    };
    if proofs.iter().any(|(_, cell)| has_weakness(cell)) {
        proofs.retain(|(_, cell)| has_weakness(cell));
    }
    let first = proofs
        .iter()
        .map(|(_, cell)| &cell.subject)
        .min()
        .map(core::mem::discriminant);
    proofs.retain(|(_, cell)| Some(core::mem::discriminant(&cell.subject)) == first);
    proofs
}

/// The other weaknesses whose cures were part of a cell's rerun.
pub(crate) fn companions<'a>(cell: &'a Cell, weakness: &str) -> BTreeSet<&'a str> {
    let others = cell
        .causes
        .iter()
        .filter(|cause| cause.text != weakness && cause.cure.is_some());
    others.map(|cause| cause.text.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use broker_core::config::{ConsumerConfig, Library};

    use super::*;
    use crate::clients::Reconfiguration;
    use crate::cure::Cure;
    use sim_scenario::toml_file::libraries::with_defaults;

    /// The deployments that remain after merging the cures, each of which shortens a service's session timeout from 200
    /// s.
    fn merged(library: Library, cures: &[(&str, u64)]) -> Vec<String> {
        let mut config = with_defaults(&ConsumerConfig::default(), library);
        config.session_timeout_ms = 200_000;
        let mut results = Results::default();
        for &(service, timeout) in cures {
            let change = Reconfiguration::of(&config, move |config| config.session_timeout_ms = timeout).unwrap();
            let cure = Cure::cause("session.timeout.ms", "slow failover").by_consumers(service, change);
            results.add_procedures(vec![Procedure {
                operations: Vec::from_iter(cure.steps.into_iter().map(|step| step.operation)),
                ..Procedure::default()
            }]);
        }
        let deployments = results.procedures[0]
            .operations
            .iter()
            .map(|operation| match operation {
                Operation::Deploy { service, change, .. } => format!("{service}: {change}"),
                other => panic!("{other:?}"),
            });
        deployments.collect()
    }

    #[test]
    fn the_stronger_of_two_cures_of_one_setting_prevails() {
        for cures in [[("a", 100_000), ("a", 20_000)], [("a", 20_000), ("a", 100_000)]] {
            assert_eq!(merged(Library::Java, &cures), ["a: session.timeout.ms=20000"]);
            assert_eq!(merged(Library::FranzGo, &cures), ["a: SessionTimeout=20s"]);
        }
    }

    #[test]
    fn each_service_keeps_its_own_cure() {
        assert_eq!(
            merged(Library::Java, &[("a", 100_000), ("b", 20_000)]),
            ["a: session.timeout.ms=100000", "b: session.timeout.ms=20000"]
        );
    }
}
