//! Faults that are derived from a program's own traffic.
//!
//! An application's bugs lie in the gaps between its own steps, which random cluster faults rarely hit. A [`Search`]
//! starts from one successful run, and takes away what the programs relied on in that run, as in lineage-driven fault
//! injection.
//!
//! `subjects` finds what the programs relied on. `catalog` lists an attempt for each target and each of the `kinds` of
//! fault. `order` ranks the attempts by likely yield and cost (`prices`), and `packing` groups them into trials.
//! `layout` turns each trial into an ordinary scenario, with no more `load` than it needs.

mod acls;
mod attempt;
pub mod blame;
mod catalog;
mod kinds;
mod layout;
mod load;
mod nemesis;
mod odd;
mod order;
mod packing;
mod prices;
mod subjects;
mod table;
#[cfg(test)]
mod tests;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::random::Random;
use reports::faults::FaultTable;
use sim_runner::observers::observation::Observation;
use sim_scenario::scenario::{Restart, Scenario};

use attempt::Attempt;
use kinds::{Area, Kind};
pub use odd::Odd;
use order::{Order, TrialSource};
use packing::Budget;
use subjects::Subjects;
pub use subjects::{single_instance_reasons, unused_databases, with_second_instances};

/// A random trial gets no further group of overlapping attempts once its groups take longer than this.
const DRAWN_SPAN: Duration = seconds(40);
/// An attempt may begin after the scenario's duration only if the `[command]` still sends load for this long.
const MIN_LOAD: Duration = seconds(5);

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The seed that determines the order of all but the first few trials.
    pub seed: u64,
    /// The kinds of odd records to send.
    pub odd: Vec<Odd>,
    /// The maximum length of an attempt. Longer ones are left out.
    pub longest: Option<Duration>,
    /// The programs that cannot have a second instance, each with the reason.
    pub single_instance: BTreeMap<String, String>,
    /// The names of the kinds of fault that the user has excluded.
    pub skipped: BTreeSet<&'static str>,
}

/// The derived trials for a scenario that has no faults of its own.
pub struct Search {
    base: Scenario,
    subjects: Subjects,
    attempts: Vec<Attempt>,
    order: Order,
    budget: Budget,
    /// The programs that may get a second instance.
    scalable: BTreeSet<String>,
    /// Descriptions of what is not tried, and why.
    left_out: Vec<String>,
    /// Whether to include nemesis trials. The nemesis cannot skip kinds of fault, so it is disabled if the user has
    /// excluded any.
    has_nemesis: bool,
}

/// A trial of a search.
pub struct Derived {
    /// An ordinary scenario with fixed faults.
    pub scenario: Scenario,
    /// The stable name of each derived fault or combination in the trial.
    pub names: Vec<String>,
    /// The attempt that each of the scenario's faults belongs to.
    owners: Vec<usize>,
    /// The trial's attempts, in groups that overlap in time. Empty for a nemesis trial.
    groups: Vec<Vec<usize>>,
    /// The number of ungrouped attempts that are themselves a combination of two faults.
    recoveries: u64,
}

impl Search {
    /// `observation` must come from a successful run of `scenario`. Returns `None` if no real client talked to the
    /// cluster in that run.
    pub fn new(scenario: &Scenario, observation: &Observation, options: &Options) -> Option<Search> {
        let subjects = Subjects::of(scenario, observation)?;
        let (attempts, left_out) = catalog::list(scenario, &subjects, options);
        let mut budget = Budget {
            to_begin: Duration::MAX,
            to_end: options.longest.unwrap_or(Duration::MAX),
            trial_price: subjects.prices.trial,
        };
        if let Some(command) = subjects.command {
            let running = command.end.saturating_sub(subjects.begin);
            if !command.is_load {
                budget.to_end = budget.to_end.min(running);
            } else if !subjects::has_load(scenario) {
                budget.to_begin = running.max(command.exit.saturating_sub(subjects.begin + MIN_LOAD));
            }
        }
        (!attempts.is_empty()).then(|| Search {
            base: scenario.clone(),
            order: Order::new(&attempts, budget, options.seed, &vec![0; attempts.len()], false),
            scalable: attempts.iter().filter_map(|attempt| attempt.doubled.clone()).collect(),
            budget,
            subjects,
            attempts,
            left_out,
            has_nemesis: options.skipped.is_empty(),
        })
    }

    /// The number of attempts.
    pub fn single_faults(&self) -> usize {
        self.attempts.len()
    }

    /// The name of each attempt's kind.
    pub fn kinds(&self) -> impl Iterator<Item = &'static str> {
        self.attempts.iter().map(|attempt| attempt.kind.name())
    }

    /// The number of trials needed to try every kind once, and their estimated cost as a multiple of a fault-free run.
    pub fn first_pass(&self) -> (usize, f64) {
        let prices = &self.subjects.prices;
        let trials = &self.order.trials[..self.order.first_pass];
        let faults: f64 = trials.iter().flatten().map(|index| self.attempts[*index].cost).sum();
        let plain_run = prices.trial + self.base.duration.as_secs_f64() * prices.second;
        (trials.len(), (trials.len() as f64 * prices.trial + faults) / plain_run)
    }

    /// Reorders the attempts so that those tried least by the earlier hunts in `table` come first.
    pub fn continue_from(&mut self, table: &FaultTable, seed: u64, repeats_opening: bool) {
        let attempts = self.attempts.iter();
        let tried = Vec::from_iter(attempts.map(|attempt| table.faults[&attempt.name()].tried.earlier));
        self.order = Order::new(&self.attempts, self.budget, seed, &tried, repeats_opening);
    }

    /// Builds the trial with this number. If the trial is listed in `Order`, `random` only adds jitter to its faults.
    /// Otherwise it draws them.
    pub fn trial(&self, number: u64, random: &mut Random) -> Derived {
        let groups = match self.order.source(number) {
            TrialSource::Listed(attempts) => attempts.iter().map(|attempt| vec![*attempt]).collect(),
            TrialSource::Nemesis if self.has_nemesis => match self.draw_nemesis(random) {
                Some(derived) => return derived,
                None => self.draw_groups(random),
            },
            TrialSource::Overlaps | TrialSource::Nemesis => self.draw_groups(random),
        };
        self.lay_out(groups, random)
    }

    /// Draws groups of overlapping attempts: usually pairs, and sometimes triples.
    fn draw_groups(&self, random: &mut Random) -> Vec<Vec<usize>> {
        let mut groups = Vec::new();
        let mut span = Duration::ZERO;
        while groups.len() < 2 && span <= DRAWN_SPAN.min(self.budget.to_begin).min(self.budget.to_end) {
            let mut group = Vec::new();
            for _ in 0..if random.chance(0.25) { 3 } else { 2 } {
                group.extend(self.draw_beside(&group, random));
            }
            if group.is_empty() {
                // No attempt of the selected kinds may overlap another, so run a single one.
                return vec![vec![random.below(self.attempts.len() as u64) as usize]];
            }
            span += group
                .iter()
                .map(|index| self.attempts[*index].span())
                .max()
                .unwrap_or_default();
            groups.push(group);
        }
        groups
    }

    /// Draws an attempt that may overlap those in `group`, favouring cheap ones.
    fn draw_beside(&self, group: &[usize], random: &mut Random) -> Option<usize> {
        let is_of_cluster = |attempt: &Attempt| attempt.kind.area() == Area::Cluster;
        let has_cluster = group.iter().any(|index| is_of_cluster(&self.attempts[*index]));
        let weight = |attempt: &Attempt| {
            // Some attempts must run alone. Another attempt could start an instance while its topic is being recreated,
            // and a cluster fault could abort an input's transaction, which not every consumer ignores.
            let is_alone = attempt.is_at_start() || matches!(attempt.kind, Kind::TopicRecreated | Kind::OffsetGaps);
            if is_alone || has_cluster && is_of_cluster(attempt) {
                0.0
            } else {
                attempt.score() / attempt.cost.sqrt()
            }
        };
        let mut ticket = random.unit() * self.attempts.iter().map(weight).sum::<f64>();
        self.attempts.iter().position(|attempt| {
            ticket -= weight(attempt);
            ticket < 0.0
        })
    }
}

/// The name of each kind of derived fault, with that of its area: `service`, `dependency`, `input` or `cluster`.
pub fn kind_names() -> impl Iterator<Item = (&'static str, &'static str)> {
    Kind::ALL.iter().map(|kind| (kind.name(), kind.area().name()))
}

/// Makes programs without a restart policy restart on failure, as they would in any deployment.
pub fn with_restarts(mut scenario: Scenario) -> Scenario {
    for group in &mut scenario.programs {
        group.restart.get_or_insert(Restart::OnFailure);
    }
    scenario
}

fn with_spare_broker(mut scenario: Scenario) -> Scenario {
    let cluster = &mut scenario.cluster;
    cluster.spare_brokers = cluster.spare_brokers.max(u32::from(cluster.brokers < 100));
    scenario
}

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}
