//! The [laws](tests::laws) of figures and verdicts hold for generated scenarios.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::Command;

use tests::laws::{self, Scenario, Tally, Trial};

use crate::Test;
use crate::place::Place;

pub const TESTS: &[(&str, Test)] = tests![
    the_laws_ask_for_every_measure_count_and_fault,
    the_laws_hold_for_a_few_scenarios,
    #[ignore = "long"]
    the_laws_hold_for_many_scenarios,
];

const MANY: Range<u64> = 0..2_000;

fn the_laws_ask_for_every_measure_count_and_fault(place: &Place) {
    let asked = MANY.map(Scenario::generate).flat_map(|scenario| {
        let faults = scenario.fault_kinds();
        laws::metrics_of(&scenario).into_iter().chain(faults)
    });
    assert_has_everything(place, &asked.collect());
}

fn the_laws_hold_for_a_few_scenarios(place: &Place) {
    // These give every law a premise. Seed 0 has four groups, and would cost as much as these together.
    assert_laws_hold(place, 1..7);
}

fn the_laws_hold_for_many_scenarios(place: &Place) {
    let tally = assert_laws_hold(place, MANY);
    let doubts = tally.doubts().join("\n");
    // The manual quotes these figures.
    println!(
        "{tally}\n{} scenarios have an unconfirmed break",
        tally.unconfirmed_scenarios()
    );
    assert_eq!(tally.idle_parts(), [""; 0], "{tally}");
    assert!(tally.agreement() >= 0.95, "{doubts}\n{tally}");
    // Chance gives about three in a hundred. Many more would be a defect that shows only in some seeds.
    assert!(tally.unconfirmed_scenarios() <= MANY.count() / 20, "{doubts}\n{tally}");
    assert_has_everything(place, &tally.reached);
}

fn assert_laws_hold(place: &Place, seeds: Range<u64>) -> Tally {
    let program = || {
        let mut command = Command::new(std::env::current_exe().expect("this executable"));
        command.env("TRIAL_STAND_IN", "real");
        command
    };
    let tally = laws::check(&Trial::new(program, &place.0), seeds, &[], 0);
    let failures = tally.failures();
    assert!(failures.is_empty(), "{}\n{tally}", failures.join("\n"));
    tally
}

/// Every metric and count that the command explains, and every kind of fault that ordinary files have.
fn assert_has_everything(place: &Place, names: &BTreeSet<String>) {
    let explained = |topic: &str, heading: &str| {
        let text = place.real(&format!("explain {topic}")).ended(0).out;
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
