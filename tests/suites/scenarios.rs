//! The shipped scenarios, one test a file: trials at the scenario's own seeds come out as the file expects, and cost about
//! what `lint` would say. They end with the first that has shown all of it; `trial run scenarios` runs the others too.

use core::time::Duration;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Mutex;

use libtest_mimic::{Arguments, Failed, Trial};
use sim::reached::Mark;
use sim::scenario::Expectation;
use sim::scenario::cost::estimate;
use sim::scenario::files::{self, Found, Loaded};
use sim::sweep::{Came, judge};
use sim::trial::{Wanted, run};

/// What the scenarios must come to, so that their checks have something to judge.
const WANTED: &str = include_str!("scenarios.reached");
/// What they have come to.
static REACHED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios");
    let found = files::find(&[root]).expect("the scenarios are there");
    assert!(found.len() >= 10, "only {} scenarios are shipped", found.len());
    // Each benchmark sends a million records in a second: `trial run scenarios` is enough for them.
    let found = found.into_iter().filter(|found| !found.name.starts_with("benchmarks/"));
    let trials = found.map(|found| {
        let name = found.name.clone();
        Trial::test(name, move || comes_out_as_expected(&found))
    });
    let conclusion = libtest_mimic::run(&arguments, trials.collect());
    let is_whole = !arguments.list && conclusion.num_filtered_out == 0;
    if conclusion.has_failed() || !is_whole {
        return conclusion.exit_code();
    }
    let reached = REACHED.lock().expect("no test panics with it");
    let (excused, answers): (Vec<&str>, Vec<&str>) = WANTED
        .lines()
        .filter(|line| !line.starts_with('#'))
        .partition(|line| line.starts_with('-'));
    let facts = Mark::facts()
        .map(|mark| mark.to_string())
        .filter(|mark| !excused.iter().any(|line| line.starts_with(&format!("- {mark}:"))));
    let missing: Vec<String> = facts
        .chain(answers.into_iter().map(str::to_owned))
        .filter(|mark| !reached.contains(mark))
        .collect();
    if missing.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!(
        "no shipped scenario comes to this any more:\n  {}",
        missing.join("\n  ")
    );
    ExitCode::FAILURE
}

fn comes_out_as_expected(found: &Found) -> Result<(), Failed> {
    let Loaded { scenario, .. } = files::load(found).map_err(|error| Failed::from(error.render(false)))?;
    let mut missing: Vec<String> = match &scenario.expect {
        Expectation::Pass => Vec::new(),
        Expectation::Finds(names) => names.clone(),
    };
    let faults_planned = !scenario.faults.is_empty() || scenario.nemesis.is_some();
    let mut faults_fired = 0;
    let mut has_shown_all = false;
    for seed in scenario.seeds.clone() {
        let wanted = Wanted {
            reached: true,
            ..Wanted::default()
        };
        let outcome = run(&scenario, seed, wanted);
        let marks = outcome.reached.marks().map(|mark| mark.to_string());
        REACHED.lock().expect("no test panics with it").extend(marks);
        faults_fired += outcome.faults_fired();
        let (guess, events) = (estimate(&scenario.case(seed)).events, outcome.events);
        if !has_shown_all && (guess > 3 * events || events > 3 * guess) {
            return Err(format!("{guess} events were expected of seed {seed}, and there were {events}").into());
        }
        let ruled = judge(seed, &Ok(outcome), Duration::ZERO);
        if ruled.came != Came::AsExpected {
            return Err(format!("seed {seed}: {:?}: {}", ruled.signature, ruled.evidence).into());
        }
        missing.retain(|name| !ruled.found.contains(&name.as_str()));
        has_shown_all = missing.is_empty() && (faults_fired > 0 || !faults_planned);
        // Short swarms run all of their seeds, for the rare marks.
        if has_shown_all && !found.name.starts_with("swarm/short-") {
            break;
        }
    }
    if !missing.is_empty() {
        return Err(format!("expected, but in no trial: {}", missing.join(", ")).into());
    }
    if faults_planned && faults_fired == 0 {
        return Err("no fault ever fired".into());
    }
    Ok(())
}
