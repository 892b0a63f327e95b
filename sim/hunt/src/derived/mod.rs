//! Faults that are derived from a program's own traffic.
//!
//! An application's bugs lie between two of its own steps, so random faults of the cluster rarely reach them. A
//! [`Search`] starts from one good run and takes away what the programs relied on in it, as in lineage-driven fault
//! injection.
//!
//! `subjects` says what that was, `catalog` lists an attempt for each of the `kinds` of fault at each target,
//! `order` ranks them by their promise and their `prices`, `packing` shares them out among trials, and `layout` makes
//! ordinary scenarios of those, with no more `load` than they need.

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
mod rights;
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
use order::{Order, Turn};
use packing::Room;
use subjects::Subjects;
pub use subjects::{single_instance_reasons, unused_databases, with_second_instances};

/// A trial of drawn faults takes no further group after this time.
const DRAWN_SPAN: Duration = seconds(40);
/// How much of a command's load is left for an attempt that begins after the scenario's duration.
const LEAST_LOAD: Duration = seconds(5);

/// What shapes a search besides the scenario.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Orders all but the first few trials.
    pub seed: u64,
    /// The kinds of odd records to send.
    pub odd: Vec<Odd>,
    /// Longer attempts are left out.
    pub longest: Option<Duration>,
    /// The programs that cannot have a second instance, each with the reason.
    pub single_instance: BTreeMap<String, String>,
    /// The names of the kinds that the user does not want.
    pub skipped: BTreeSet<&'static str>,
}

/// The trials of a scenario that has no faults.
pub struct Search {
    base: Scenario,
    subjects: Subjects,
    attempts: Vec<Attempt>,
    order: Order,
    room: Room,
    /// The programs that may get a second instance.
    scalable: BTreeSet<String>,
    /// What is not tried, and why.
    left_out: Vec<String>,
    /// The nemesis knows nothing of kinds, so it stays away if any are skipped.
    has_nemesis: bool,
}

/// A trial of a search.
pub struct Derived {
    /// An ordinary scenario with fixed faults.
    pub scenario: Scenario,
    /// The stable name of each derived fault in it, or of each combination.
    pub names: Vec<String>,
    /// The attempt that each of the scenario's faults belongs to.
    owners: Vec<usize>,
    /// The attempts that overlap, in groups. A trial of the nemesis has none.
    groups: Vec<Vec<usize>>,
    /// How many of the single attempts combine two faults by themselves.
    recoveries: u64,
}

impl Search {
    /// `observation` is of a good run of `scenario`. `None` if no real client spoke to the cluster in it.
    pub fn new(scenario: &Scenario, observation: &Observation, options: &Options) -> Option<Search> {
        let subjects = Subjects::of(scenario, observation)?;
        let (attempts, left_out) = catalog::list(scenario, &subjects, options);
        let mut room = Room {
            to_begin: Duration::MAX,
            to_end: options.longest.unwrap_or(Duration::MAX),
            trial_price: subjects.prices.trial,
        };
        if let Some(command) = subjects.command {
            let running = command.end.saturating_sub(subjects.begin);
            if !command.is_load {
                room.to_end = room.to_end.min(running);
            } else if !subjects::has_load(scenario) {
                room.to_begin = running.max(command.exit.saturating_sub(subjects.begin + LEAST_LOAD));
            }
        }
        (!attempts.is_empty()).then(|| Search {
            base: scenario.clone(),
            order: Order::new(&attempts, room, options.seed, &vec![0; attempts.len()], false),
            scalable: attempts.iter().filter_map(|attempt| attempt.doubled.clone()).collect(),
            room,
            subjects,
            attempts,
            left_out,
            has_nemesis: options.skipped.is_empty(),
        })
    }

    /// How many single faults it has.
    pub fn single_faults(&self) -> usize {
        self.attempts.len()
    }

    /// The name of the kind of each single fault.
    pub fn kinds(&self) -> impl Iterator<Item = &'static str> {
        self.attempts.iter().map(|attempt| attempt.kind.name())
    }

    /// The number of trials that try every kind once, and their estimated cost in runs without faults.
    pub fn first_pass(&self) -> (usize, f64) {
        let prices = &self.subjects.prices;
        let trials = &self.order.trials[..self.order.first_pass];
        let faults: f64 = trials.iter().flatten().map(|index| self.attempts[*index].cost).sum();
        let plain_run = prices.trial + self.base.duration.as_secs_f64() * prices.second;
        (trials.len(), (trials.len() as f64 * prices.trial + faults) / plain_run)
    }

    /// Puts first what the earlier hunts of `table` have tried least.
    pub fn continue_from(&mut self, table: &FaultTable, seed: u64, repeats_opening: bool) {
        let tried = Vec::from_iter(
            self.attempts
                .iter()
                .map(|attempt| table.faults[&attempt.name()].tried.earlier),
        );
        self.order = Order::new(&self.attempts, self.room, seed, &tried, repeats_opening);
    }

    /// The trial with this number. `random` draws the faults of some trials, and moves those of the others a little.
    pub fn trial(&self, number: u64, random: &mut Random) -> Derived {
        let groups = match self.order.turn(number) {
            Turn::Listed(attempts) => attempts.iter().map(|attempt| vec![*attempt]).collect(),
            Turn::Nemesis if self.has_nemesis => match self.draw_nemesis(random) {
                Some(derived) => return derived,
                None => self.draw_groups(random),
            },
            Turn::Overlaps | Turn::Nemesis => self.draw_groups(random),
        };
        self.lay_out(groups, random)
    }

    /// Pairs, and now and then three.
    fn draw_groups(&self, random: &mut Random) -> Vec<Vec<usize>> {
        let mut groups = Vec::new();
        let mut span = Duration::ZERO;
        while groups.len() < 2 && span <= DRAWN_SPAN.min(self.room.to_begin).min(self.room.to_end) {
            let mut group = Vec::new();
            for _ in 0..if random.chance(0.25) { 3 } else { 2 } {
                group.extend(self.draw_beside(&group, random));
            }
            if group.is_empty() {
                // None of the selected kinds may overlap.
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

    /// An attempt that may overlap those of `group`. Cheap ones are the likeliest.
    fn draw_beside(&self, group: &[usize], random: &mut Random) -> Option<usize> {
        let is_of_cluster = |attempt: &Attempt| attempt.kind.area() == Area::Cluster;
        let has_cluster = group.iter().any(|index| is_of_cluster(&self.attempts[*index]));
        let weight = |attempt: &Attempt| {
            // Another attempt may add or start an instance, which would run while its topic is recreated.
            // A fault of the cluster may abort an input's transaction, which not every reader ignores.
            let is_alone = attempt.is_at_start() || matches!(attempt.kind, Kind::TopicRecreated | Kind::OffsetGaps);
            if is_alone || has_cluster && is_of_cluster(attempt) {
                0.0
            } else {
                attempt.promise() / attempt.cost.sqrt()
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

/// The scenario in which programs without a restart policy are restarted when they fail, as in any deployment.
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
