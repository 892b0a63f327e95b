//! Laws: properties that Trial's figures and verdicts must have in every scenario.
//!
//! A law relates two trials, or two outputs of one trial, so it needs no expected value. The laws run `trial` as a
//! process, and share no code with the code that computes its figures. [`check`] generates a scenario from each seed,
//! runs it once with every measure, and passes that [`Case`] to each law. A law runs the variants that it needs, and
//! counts in [`Counters`] each time that its premise held. To add a law, write a file with a `LAW`, and list it in
//! `LAWS`.

mod bounds;
mod bystanders;
mod command;
mod counters;
mod doubts;
mod failed_commands;
mod folder;
mod giving_up;
mod going_on;
mod harm;
mod improvements;
mod measures;
mod more_harm;
mod oracle;
mod paths;
mod records;
mod recount;
mod repeating;
mod scenario;
mod secrets;
mod spelling;
mod stated_defaults;
mod stopping;
mod untested;

use std::ops::Range;

use broker_core::random::Random;
use rayon::prelude::*;
use serde_json::json;

pub use command::Trial;
pub use counters::Counters;
pub use measures::metrics_of;
pub use scenario::Scenario;

use command::Outcome;
use records::Record;

const LAWS: &[Law] = &[
    recount::LAW,
    harm::LAW,
    giving_up::LAW,
    more_harm::LAW,
    bystanders::LAW,
    bystanders::BASELINES,
    bystanders::DRILLS,
    spelling::LAW,
    spelling::DRILLS,
    paths::LAW,
    paths::DRILLS,
    stopping::LAW,
    untested::LAW,
    untested::BASELINES,
    untested::DRILLS,
    failed_commands::LAW,
    doubts::PASSES,
    doubts::RESOLUTIONS,
    going_on::LAW,
    stated_defaults::LAW,
    improvements::BASELINES,
    repeating::LAW,
    repeating::BASELINES,
    secrets::LAW,
];

/// Checks the laws in `numbers`, or all laws if it is empty, on the scenarios generated from `seeds`. If `jobs` is 0,
/// every core is used.
pub fn check(trial: &Trial, seeds: Range<u64>, numbers: &[&str], jobs: usize) -> Counters {
    let is_chosen =
        |law: &&Law| numbers.is_empty() || numbers.iter().any(|one| law.name.split(' ').next() == Some(one));
    let laws = Vec::from_iter(LAWS.iter().filter(is_chosen));
    let pool = rayon::ThreadPoolBuilder::new().num_threads(jobs).build();
    let counters = seeds.clone().into_par_iter().map(|seed| {
        let mut totals = Counters::default();
        let case = Case::new(trial, Scenario::generate(seed));
        totals.reach(&case.outcome);
        for law in &laws {
            let checks = totals.of(law.name);
            if Random::new(seed, &format!("share of law {}", law.name)).chance(law.share) {
                (law.check)(&case, checks);
            }
        }
        totals
    });
    let pool = pool.expect("threads start");
    let mut totals = pool.install(|| counters.reduce(Counters::default, Counters::merge));
    // With few seeds, a law with a small `share` may never have applied. Try such a law on the first few seeds.
    for law in laws {
        for seed in seeds.clone().take(10) {
            if totals.of(law.name).is_idle() {
                (law.check)(&Case::new(trial, Scenario::generate(seed)), totals.of(law.name));
            }
        }
    }
    totals
}

struct Law {
    name: &'static str,
    /// The fraction of the scenarios that the law is checked on. A trial costs about 0.25 s, and most laws need an
    /// extra one.
    share: f64,
    check: fn(&Case<'_>, &mut counters::Checks),
}

impl Law {
    const fn new(name: &'static str, share: f64, check: fn(&Case<'_>, &mut counters::Checks)) -> Law {
        Law { name, share, check }
    }
}

/// A generated scenario and the results of its trial.
struct Case<'a> {
    trial: &'a Trial,
    /// The scenario, without measures.
    scenario: Scenario,
    /// The outcome of running the scenario with every measure, all without bounds.
    outcome: Outcome,
    records: Vec<Record>,
}

impl Case<'_> {
    fn new(trial: &Trial, scenario: Scenario) -> Case<'_> {
        let measures = [
            measures::all(&scenario),
            measures::delays(&scenario),
            stopping::measures(&scenario),
        ];
        let (outcome, records) = trial.run_with_records(&scenario.with_measures(measures.concat()));
        Case {
            trial,
            scenario,
            outcome,
            records,
        }
    }

    /// The scenario with limits added, of which its trial misses some and meets others.
    fn limited(&self) -> Scenario {
        let mut bounds = bounds::missed(&self.outcome, f64::INFINITY);
        bounds.truncate(usize::from(self.scenario.seed.is_multiple_of(2)));
        let reader = self.scenario.readers()[0];
        bounds.push(json!({ "that": format!("time_lag({reader})"), "below": "20s" }));
        let counts = ["lost", "failed", "duplicated", "skipped", "repeated"];
        let first = self.scenario.seed as usize % counts.len();
        let forbidden = json!([counts[first], counts[(first + 2) % counts.len()]]);
        self.scenario.with_measures(bounds).with("forbid", forbidden)
    }

    /// Picks one of the variants that apply. Running all of them would cost several times as much and find little more.
    fn choose<T>(&self, law: &str, variants: impl IntoIterator<Item = Option<T>>) -> Option<T> {
        let mut variants: Vec<T> = variants.into_iter().flatten().collect();
        let index = Random::new(self.scenario.seed, law).below(variants.len().max(1) as u64);
        (!variants.is_empty()).then(|| variants.swap_remove(index as usize))
    }
}
