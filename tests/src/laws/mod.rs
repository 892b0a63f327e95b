//! Laws that Trial's figures and verdicts obey in every scenario.
//!
//! A law relates two trials, or two outputs of one, and so needs no expected value. The laws drive `trial` as a
//! process, and share no code with its figures. [`check`] generates a scenario from each seed, runs it once with every
//! measure, and hands that [`Case`] to each law. A law runs the variants that it needs, and enters in a [`Tally`] each
//! time that its premise held. To add a law, write a file with a `LAW`, and list it in `LAWS`.

mod bounds;
mod bystanders;
mod command;
mod giving_up;
mod harm;
mod measures;
mod more_harm;
mod oracle;
mod records;
mod recount;
mod scenario;
mod stopping;
mod tally;

use std::ops::Range;

use broker_core::random::Random;
use rayon::prelude::*;

pub use command::Trial;
pub use measures::metrics_of;
pub use scenario::Scenario;
pub use tally::Tally;

use command::Outcome;
use records::Record;

const LAWS: [Law; 6] = [
    recount::LAW,
    harm::LAW,
    giving_up::LAW,
    more_harm::LAW,
    bystanders::LAW,
    stopping::LAW,
];

/// Checks every law on the scenarios of these seeds. With 0 `jobs`, it uses every core.
#[must_use]
pub fn check(trial: &Trial, seeds: Range<u64>, jobs: usize) -> Tally {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(jobs).build();
    let tallies = seeds.into_par_iter().map(|seed| {
        let mut tally = Tally::default();
        let case = Case::new(trial, Scenario::generate(seed));
        tally.reach(&case.outcome);
        for law in &LAWS {
            let checks = tally.of(law.name);
            if Random::new(seed, &format!("share of law {}", law.name)).chance(law.share) {
                (law.check)(&case, checks);
            }
        }
        tally
    });
    pool.expect("threads start")
        .install(|| tallies.reduce(Tally::default, Tally::merge))
}

struct Law {
    name: &'static str,
    /// The share of the scenarios that it is tried on. A trial costs about 0.25 s, and most laws need one more.
    share: f64,
    check: fn(&Case<'_>, &mut tally::Checks),
}

/// A generated scenario, and what its trial gave.
struct Case<'a> {
    trial: &'a Trial,
    /// It has no measures.
    scenario: Scenario,
    /// Of the scenario with every measure, none of which has a bound.
    outcome: Outcome,
    /// `None` if the command exports no records.
    records: Option<Vec<Record>>,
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

    /// One of the variants that apply. Running them all would cost several times as much, for few other answers.
    fn choose<T>(&self, law: &str, variants: impl IntoIterator<Item = Option<T>>) -> Option<T> {
        let mut variants: Vec<T> = variants.into_iter().flatten().collect();
        let index = Random::new(self.scenario.seed, law).below(variants.len().max(1) as u64);
        (!variants.is_empty()).then(|| variants.swap_remove(index as usize))
    }
}
