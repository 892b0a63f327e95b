//! The [laws](tests::laws) of figures and verdicts hold for generated scenarios.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::Command;

use tests::laws::{self, Counters, Scenario, Trial};

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    the_laws_ask_for_every_measure_count_and_fault,
    #[ignore = "long"]
    the_laws_hold_for_a_few_scenarios,
    #[ignore = "long"]
    the_laws_hold_for_many_scenarios,
];

const MANY: Range<u64> = 0..2_000;

fn the_laws_ask_for_every_measure_count_and_fault(dir: &TestDir) {
    let covered = MANY.map(Scenario::generate).flat_map(|scenario| {
        let faults = scenario.fault_kinds();
        laws::metrics_of(&scenario).into_iter().chain(faults)
    });
    assert_has_everything(dir, &covered.collect());
}

fn the_laws_hold_for_a_few_scenarios(dir: &TestDir) {
    // With these seeds, the premise of every law holds at least once. Seed 0 is left out: it has four groups, and would
    // cost as much as the other seeds together.
    assert_laws_hold(dir, 1..7);
}

fn the_laws_hold_for_many_scenarios(dir: &TestDir) {
    let counters = assert_laws_hold(dir, MANY);
    let doubts = counters.doubts().join("\n");
    // The manual quotes these figures.
    println!(
        "{counters}\n{} scenarios have an unconfirmed break",
        counters.unconfirmed_scenarios()
    );
    assert_eq!(counters.idle_parts(), [""; 0], "{counters}");
    assert!(counters.agreement() >= 0.95, "{doubts}\n{counters}");
    // About 3 % of the scenarios have an unconfirmed violation by chance. Many more would indicate a defect that shows
    // only in some seeds.
    assert!(
        counters.unconfirmed_scenarios() <= MANY.count() / 20,
        "{doubts}\n{counters}"
    );
    assert_has_everything(dir, &counters.reached);
}

fn assert_laws_hold(dir: &TestDir, seeds: Range<u64>) -> Counters {
    let program = || {
        let mut command = Command::new(std::env::current_exe().expect("this executable"));
        command.env("TRIAL_STAND_IN", "real");
        command
    };
    let counters = laws::check(&Trial::new(program, &dir.0), seeds, &[], 0);
    let failures = counters.failures();
    assert!(failures.is_empty(), "{}\n{counters}", failures.join("\n"));
    counters
}

/// Asserts that `names` includes every metric and count that `trial explain` lists, and every kind of fault that
/// ordinary files have.
fn assert_has_everything(dir: &TestDir, names: &BTreeSet<String>) {
    let explained = |topic: &str, heading: &str| {
        let text = dir.real(&format!("explain {topic}")).ended(0).out;
        let lines = text.lines().skip_while(|line| !line.starts_with(heading)).skip(1);
        let rows = lines.map_while(|line| line.strip_prefix("  "));
        let names = Vec::from_iter(rows.filter_map(|row| row.split([' ', '(']).next().map(str::to_owned)));
        assert!(names.len() > 10, "{text}");
        names
    };
    let metrics = explained("measures", "what can be measured");
    let metrics = metrics.into_iter().map(|metric| format!("{metric}()"));
    let faults = (0..1_000).flat_map(|seed| Scenario::parse(&tests::ordinary::scenario(seed), seed).fault_kinds());
    let all: BTreeSet<String> = metrics.chain(explained("counts", "counts")).chain(faults).collect();
    assert_eq!(Vec::from_iter(all.difference(names)), [""; 0]);
}
