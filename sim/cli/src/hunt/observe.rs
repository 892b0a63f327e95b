//! Runs a scenario without faults, so that `trial hunt --exec` can derive the faults to try.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use reports::escape::terminal;
use reports::numbers::counted;
use reports::units::show_duration;
use sim_events::checks::Word;
use sim_hunt::derived::{
    Odd, Options, Search, single_instance_reasons, unused_databases, with_restarts, with_second_instances,
};
use sim_runner::observers::observation::{Client, Observation};
use sim_runner::sweep::executor::Executor;
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::trial::Wanted;
use sim_scenario::scaled::scaled;
use sim_scenario::scenario::Scenario;

use super::budget::{Budget, suggestion};
use crate::args::hunt::HuntArgs;
use crate::printer::Printer;

/// The result of the fault-free runs.
pub enum Observed {
    /// The scenario has faults of its own, or nothing to derive any from.
    Nothing,
    /// The scenario already fails without faults, so faults would reveal nothing more.
    Failure(String),
    /// The command-line flags exclude every fault that applies to the scenario.
    NoneSelected,
    Search {
        search: Box<Search>,
        /// The fingerprint of the programs.
        programs: Option<String>,
        /// The databases that the programs did not use.
        unused: BTreeSet<String>,
        /// The wall-clock time of a run without faults.
        wall: Duration,
    },
}

/// The estimated cost of trying every kind of fault once, in all scenarios.
#[derive(Default)]
pub struct FirstPass {
    trials: usize,
    /// The total wall-clock time on one core.
    time: Duration,
    pub longest_run: Duration,
}

impl FirstPass {
    pub fn add(&mut self, search: &Search, wall: Duration) {
        let (trials, runs) = search.first_pass();
        self.trials += trials;
        self.time += scaled(wall, runs);
        self.longest_run = self.longest_run.max(wall);
    }

    /// Prints the estimate. `jobs` is the number of concurrent trials, across all shards.
    pub fn announce(&self, jobs: u32, budget: &Budget, printer: &mut Printer) {
        if self.trials == 0 {
            return;
        }
        let estimate = suggestion(self.time / jobs.min(self.trials as u32) + self.longest_run * 2);
        let time = show_duration(estimate);
        let trials = counted(self.trials as u64, "trial");
        let mut text = format!("the first pass tries each kind of fault in {trials}, and will take about {time}");
        if budget
            .for_search()
            .is_some_and(|left| left + self.longest_run * 2 < estimate)
        {
            text += &format!("\n  hint: this hunt will end before that; `--for {time}` covers it");
        }
        printer.info(text);
        printer.flush();
    }
}

pub fn observe(
    scenario: &Scenario,
    executor: &dyn Executor,
    args: &HuntArgs,
    hunt_seed: u64,
    printer: &mut Printer,
) -> Observed {
    let mut note = |text: String| {
        printer.info(terminal(&format!("{}: {text}", scenario.name)));
        printer.flush();
    };
    let seed = scenario.seeds.start;
    let base = Scenario {
        cases: None,
        failure: None,
        ..scenario.case(seed).into_owned()
    };
    if !base.faults.is_empty() || base.nemesis.is_some() {
        if args.odd_inputs.is_some() {
            note("it has faults of its own, so `--odd-inputs` has no effect; give its producers `odd`".to_owned());
        }
        if !args.skipped_kinds().is_empty() {
            note("it has faults of its own, so `--only-faults` and `--skip-faults` have no effect".to_owned());
        }
        return Observed::Nothing;
    }
    let stopwatch = Stopwatch::start();
    let outcome = executor.outcome(
        &base,
        seed,
        Wanted {
            fingerprint: true,
            ..Wanted::default()
        },
    );
    let is_usable = outcome.judgement.word.is_as_expected() || outcome.judgement.is_model_defect();
    let (Some(observation), true) = (&outcome.observation, is_usable) else {
        return Observed::Failure(outcome.judgement.headline());
    };
    let first_run = stopwatch.elapsed();
    let single_instance = try_second_instances(&base, observation, executor);
    // The first run is slower, since it also fills caches and takes snapshots, so prefer the time of the second.
    let wall = match single_instance {
        Some(_) => first_run.min(stopwatch.elapsed() - first_run),
        None => first_run,
    };
    let options = Options {
        seed: hunt_seed,
        odd: match args.odd_inputs.as_deref() {
            Some([]) => Odd::ALL.to_vec(),
            kinds => kinds.unwrap_or_default().to_vec(),
        },
        longest: args.time.filter(|_| !executor.is_deterministic()).map(|time| time / 2),
        skipped: args.skipped_kinds(),
        single_instance: single_instance.unwrap_or_default(),
    };
    match Search::new(&base, observation, &options) {
        Some(search) => {
            note(format!(
                "derived {} from a run without any",
                counted(search.single_faults() as u64, "fault")
            ));
            let unused = unused_databases(&base, observation);
            for name in &unused {
                note(format!(
                    "no program called {name}, so it gets no faults, and trials may do without it"
                ));
            }
            Observed::Search {
                search: Box::new(search),
                programs: outcome.programs.map(|files| files.project),
                unused,
                wall,
            }
        }
        None if !options.skipped.is_empty() => Observed::NoneSelected,
        None => {
            note("no fault can be derived from what its programs do, so only the seeds differ".to_owned());
            Observed::Nothing
        }
    }
}

/// Tries a second instance of each program that is the only member of its consumer group. Returns the programs that
/// cannot have one, with the reasons, or `None` if there was nothing to try.
fn try_second_instances(
    base: &Scenario,
    alone: &Observation,
    executor: &dyn Executor,
) -> Option<BTreeMap<String, String>> {
    let is_member = |client: &Client| !client.groups.is_empty() && !client.reads.is_empty();
    let singles = base
        .programs
        .iter()
        .filter(|group| group.count == 1)
        .map(|group| group.name.as_str());
    let members = Vec::from_iter(singles.filter(|name| alone.clients.get(&format!("{name}/1")).is_some_and(is_member)));
    if members.is_empty() {
        return None;
    }
    let doubled = with_restarts(with_second_instances(base.clone(), |name| members.contains(&name)));
    let outcome = executor.outcome(&doubled, base.seeds.start, Wanted::default());
    let mut reasons = single_instance_reasons(&doubled, &outcome.observation.unwrap_or_default());
    reasons.retain(|name, _| members.contains(&name.as_str()));
    // If the trial was inconclusive, rule out all second instances. One that gets no partition may never become ready,
    // for example.
    if reasons.is_empty() && outcome.judgement.word == Word::Inconclusive && !outcome.judgement.is_model_defect() {
        reasons.extend(
            members
                .iter()
                .map(|name| ((*name).to_owned(), outcome.judgement.headline().to_string())),
        );
    }
    Some(reasons)
}
