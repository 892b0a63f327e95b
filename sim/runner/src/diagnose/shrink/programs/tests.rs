use std::io;

use sim_events::checks::Word;

use super::*;
use crate::diagnose::{Trials, document, shrink};
use crate::trial::run;

const SCENARIO: &str = "duration = '12s'\ncluster = { brokers = 3 }\nfaults = [\
    { at = '8s', for = '1s', pause = 'broker 1' }, \
    { at = '8s', for = '1s', pause = 'broker 2' }, \
    { at = '8s', for = '1s', pause = 'broker 3' }]";

/// Decides whether a trial fails, from the number of faults, their time in milliseconds, and the seed.
type Condition = fn(usize, u128, u64) -> bool;

/// A fake program that fails with some scenarios and seeds.
struct Program<F> {
    fails: F,
    passed: Outcome,
}

impl<F: Fn(&Scenario, u64) -> bool + Send + Sync> Executor for Program<F> {
    fn is_deterministic(&self) -> bool {
        true
    }

    fn runs_programs(&self) -> bool {
        true
    }

    fn execute(&self, scenario: &Scenario, seed: u64, _: Wanted<'_>) -> io::Result<Finished> {
        let mut outcome = self.passed.clone();
        outcome.seed = seed;
        if !scenario.faults.is_empty() && (self.fails)(scenario, seed) {
            outcome.judgement.word = Word::Violation;
            outcome.judgement.signature = Some("the program failed".to_owned());
        }
        Ok(Finished::new(outcome, Duration::ZERO))
    }
}

fn shrunk(fails: Condition) -> Scenario {
    shrunk_with(fails, None)
}

fn shrunk_with(fails: Condition, fails_warm: Option<Condition>) -> Scenario {
    let predicate = |fails: Condition| {
        move |scenario: &Scenario, seed| fails(scenario.faults.len(), scenario.faults[0].at.as_millis(), seed)
    };
    shrunk_from(SCENARIO, predicate(fails), fails_warm.map(predicate))
}

fn shrunk_from<F: Fn(&Scenario, u64) -> bool + Send + Sync>(text: &str, fails: F, fails_warm: Option<F>) -> Scenario {
    let scenario = document::read("race", text, &[]).unwrap();
    let passed = run(&scenario, 0, Wanted::default());
    let warm = fails_warm.map(|fails| Program {
        fails,
        passed: passed.clone(),
    });
    let trials = Trials {
        executor: &Program { fails, passed },
        quick: warm.as_ref().map(|program| program as &dyn Executor),
        programs: &[],
        threads: 1,
    };
    let shrinking = shrink(trials, &scenario, 0, &|_| true).unwrap();
    assert!(shrinking.shrunk.is_minimal);
    shrinking.scenario
}

#[test]
fn a_fault_stays_if_its_removal_leaves_a_race_with_a_timer() {
    let scenario = shrunk(|faults, at, _| faults >= 2 || at == 8_000);
    assert_eq!(scenario.faults.len(), 2);
    assert!(scenario.faults[0].at < Duration::from_secs(4));
}

#[test]
fn a_fault_keeps_its_distance_from_the_programs_start() {
    let scenario = shrunk(|_, at, _| at >= 1_000);
    assert_eq!(scenario.faults.len(), 1);
    assert!((2_300..8_000).contains(&scenario.faults[0].at.as_millis()));
}

#[test]
fn a_failure_at_one_exact_time_still_holds_for_other_seeds() {
    let scenario = shrunk(|faults, at, seed| at == 8_000 && (faults >= 2 || seed == 0));
    assert_eq!(scenario.faults.len(), 2);
}

#[test]
fn a_failure_of_one_seed_is_still_shrunk() {
    assert_eq!(shrunk(|_, _, seed| seed == 0).faults.len(), 1);
}

#[test]
fn cold_trials_shrink_a_race_that_differs_in_warm_ones() {
    let fails_cold: Condition = |faults, at, _| faults >= 2 && at == 8_000;
    let never: Condition = |_, _, _| false;
    let with_one_fault: Condition = |faults, _, _| faults == 1;
    for fails_warm in [never, with_one_fault] {
        assert_eq!(shrunk_with(fails_cold, Some(fails_warm)).faults.len(), 2);
    }
}

#[test]
fn a_fault_that_only_bridges_two_others_is_removed() {
    let text = "duration = '4s'\ncluster = { brokers = 3 }\nfaults = [\
        { at = '500ms', for = '1200ms', pause = 'broker 1' }, \
        { at = '1500ms', for = '1200ms', pause = 'broker 2' }, \
        { at = '2500ms', for = '1200ms', pause = 'broker 3' }]";
    let fails = |scenario: &Scenario, _| {
        let text = to_toml(scenario);
        let mut gaps = scenario.faults.windows(2).map(|pair| pair[1].at - pair[0].at);
        text.contains("broker 1") && text.contains("broker 3") && gaps.all(|gap| gap <= Duration::from_secs(1))
    };
    assert_eq!(shrunk_from(text, fails, None).faults.len(), 2);
}
