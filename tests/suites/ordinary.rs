//! Properties of [generated ordinary files](tests::ordinary). `command/ordinary.rs` has those that need the command.

use sim::scenario::Scenario;
use sim::scenario::parse::parse;
use sim::trial::{Wanted, run};
use tests::ordinary;

use crate::seeded::for_seeds;

fn load(text: &str) -> Scenario {
    match parse("ordinary", "ordinary.toml", text) {
        Ok(parsed) => parsed.scenario,
        Err(error) => panic!("{error}\n{text}"),
    }
}

fn assert_no_violation(seed: u64) {
    let outcome = run(&load(&ordinary::scenario(seed)), seed, Wanted::default());
    outcome.assert_pass();
}

#[test]
fn files_load() {
    for_seeds(100, |seed| _ = load(&ordinary::scenario(seed)));
}

#[test]
fn a_few_files_have_no_violation() {
    for_seeds(6, assert_no_violation);
}

#[test]
#[ignore = "long"]
fn many_files_have_no_violation() {
    for_seeds(100, assert_no_violation);
}
