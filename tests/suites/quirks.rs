//! Each quirk (planted defect) must be caught by its named check within 200 seeds of its scenario, and the scenario
//! must be clean without it.

use std::ops::Range;

use libtest_mimic::{Failed, Trial};
use rayon::prelude::*;
use sim::trial::{Verdict, Wanted, run};
use sim_events::checks::{Check, QUIRK_CHECKS, QuirkCheck};
use sim_runner::load::files::load_one;
use sim_runner::load::shipped;
use sim_scenario::scenario::{Evidence, Scenario};

const SEEDS_WITH: u64 = 200;
const SEEDS_WITHOUT: u64 = 10;

/// The client quirks that are visible in requests. The other two client quirks only mislead the application.
const FROM_WIRE: [(&str, Check); 6] = [
    ("sequence-reset-on-metadata-loss", Check::LostWrite),
    ("epoch-bump-after-ambiguous-error", Check::Duplicate),
    ("sequence-burned-for-unsent", Check::L5),
    ("inflight-accounting", Check::NonmonotonicSend),
    ("buffer-reused-in-flight", Check::LostWrite),
    ("reset-on-transient-error", Check::UnexplainedReset),
];

pub fn trials() -> Vec<Trial> {
    let trials = QUIRK_CHECKS.into_iter().flat_map(|caught| {
        [
            Trial::test(format!("quirks::{}: caught", caught.quirk), move || is_caught(caught)),
            Trial::test(format!("quirks::{}: clean without it", caught.quirk), move || {
                is_clean(caught, 0..1)
            }),
            Trial::test(format!("quirks::{}: clean in more seeds", caught.quirk), move || {
                is_clean(caught, 1..SEEDS_WITHOUT)
            })
            .with_ignored_flag(true),
        ]
    });
    let from_wire = FROM_WIRE.into_iter().map(|(quirk, by)| {
        Trial::test(format!("quirks::{quirk}: found from the wire"), move || {
            is_found_from_wire(QuirkCheck { quirk, by })
        })
    });
    trials.chain(from_wire).collect()
}

/// From the wire, some findings are only suspected rather than violations. So any finding of the check counts here, and
/// the scenario without the quirk must have none.
fn is_found_from_wire(caught: QuirkCheck) -> Result<(), Failed> {
    let mut clean = scenario_of(caught);
    clean.evidence = Evidence::Wire;
    let mut faulty = clean.clone();
    faulty.quirk_set.enable(caught.quirk)?;
    let is_found = |seed: &u64| run(&faulty, *seed, Wanted::default()).findings.found(caught.by) > 0;
    let seed = (0..SEEDS_WITH).find(is_found).ok_or("it was not found")?;
    assert_eq!(run(&clean, seed, Wanted::default()).verdict, Verdict::Pass);
    Ok(())
}

fn scenario_of(caught: QuirkCheck) -> Scenario {
    load_one(&shipped::path(&caught.scenario()))
        .unwrap_or_else(|error| panic!("{error}"))
        .scenario
}

fn is_caught(caught: QuirkCheck) -> Result<(), Failed> {
    let mut scenario = scenario_of(caught);
    scenario.quirk_set.enable(caught.quirk)?;
    for seed in 0..SEEDS_WITH {
        let outcome = run(&scenario, seed, Wanted::default());
        if outcome.findings.violations(caught.by) > 0 {
            let again = run(&scenario, seed, Wanted::default());
            assert_eq!((again.verdict, again.digest), (outcome.verdict, outcome.digest));
            return Ok(());
        }
    }
    Err(format!("{} was not violated in {SEEDS_WITH} seeds", caught.by.name()).into())
}

fn is_clean(caught: QuirkCheck, seeds: Range<u64>) -> Result<(), Failed> {
    let mut scenario = scenario_of(caught);
    scenario.self_test = true;
    let failed = seeds.into_par_iter().find_map_first(|seed| {
        let outcome = run(&scenario, seed, Wanted::default());
        (outcome.verdict != Verdict::Pass).then_some((seed, outcome.verdict))
    });
    match failed {
        None => Ok(()),
        Some((seed, verdict)) => Err(format!("seed {seed}: {verdict:?}").into()),
    }
}
