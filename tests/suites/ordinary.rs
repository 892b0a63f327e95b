//! Properties of [generated ordinary files](tests::ordinary). The tests that need the `trial` command are in
//! `command/ordinary.rs`.

use std::time::Duration;

use sim::trial::{Outcome, Wanted, run};
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;
use tests::ordinary;

use crate::seeded::for_seeds;

fn load(text: &str) -> Scenario {
    match parse("ordinary", "ordinary.toml", text) {
        Ok(parsed) => parsed.scenario,
        Err(error) => panic!("{error}\n{text}"),
    }
}

/// Loads a file after removing the three causes of true violations: a voter that loses its disk along with other
/// faults; a poll that outlasts its transaction; and an older client's transaction that waits for a partition that is
/// missing after its topic was auto-created again.
fn load_without_hazards(mut text: String) -> Scenario {
    let wipes_voter = !text.contains("dedicated_controllers") || text.contains("wipe = \"the controller\"");
    let fault_count = text.lines().filter(|line| line.starts_with("  { at = ")).count();
    if wipes_voter && fault_count > 1 {
        text = text.replace("wipe = ", "power_loss = ");
    }
    let mut scenario = load(&text);
    for workers in &mut scenario.workers {
        if workers.transactions.is_some() {
            workers.consumer.max_poll_records = workers.consumer.max_poll_records.min(20);
            if workers.producer.trial_transaction_version < 2 && text.contains("delete_topic") {
                scenario.cluster.config.auto_create_topics_enable = false;
            }
        }
    }
    scenario
}

fn assert_no_violation(seed: u64) {
    assert_file_passes(ordinary::scenario(seed), seed);
}

fn assert_no_violation_with_libraries(seed: u64) {
    assert_file_passes(ordinary::scenario_with_libraries(seed), seed);
}

fn assert_no_violation_with_autoscalers(seed: u64) {
    assert_file_passes(ordinary::scenario_with_autoscalers(seed), seed);
}

fn run_with_autoscalers(seed: u64) -> Outcome {
    let scenario = load(&ordinary::scenario_with_autoscalers(seed));
    run(&scenario, seed, Wanted::default())
}

fn assert_file_passes(text: String, seed: u64) {
    let scenario = load_without_hazards(text);
    let outcome = run(&scenario, seed, Wanted::default());
    outcome.assert_as_expected();
    crate::counts::assert_add_up(&scenario, &outcome);
}

/// Every fault has an explicit end, so the two trials are identical until the shorter one's load ends.
fn assert_longer_trial_keeps_peak(seed: u64) {
    let scenario = load(&ordinary::scenario(seed));
    let figures = |seconds| {
        let mut scenario = scenario.clone();
        scenario.duration = Duration::from_secs(seconds);
        scenario.limits.sim_time = (scenario.duration + scenario.settle) * 2;
        let options = Wanted {
            figures: true,
            ..Wanted::default()
        };
        run(&scenario, seed, options).details.figures.trials()[0].clone()
    };
    let short = figures(180);
    let long = figures(450);
    assert!(long.peak_lag >= short.peak_lag, "{short:?}\n{long:?}");
}

#[test]
fn files_load() {
    for_seeds(100, |seed| _ = load(&ordinary::scenario(seed)));
    for_seeds(100, |seed| _ = load(&ordinary::scenario_with_libraries(seed)));
    for_seeds(100, |seed| _ = load(&ordinary::scenario_with_autoscalers(seed)));
}

#[test]
fn a_few_files_with_mixed_libraries_have_no_violation() {
    for_seeds(6, assert_no_violation_with_libraries);
}

/// In these seeds, a coordinator loads a transaction whose partition is gone, members rejoin in the middle of a poll,
/// and a power loss erases the commit marker of a dead letter.
#[test]
fn files_with_mixed_libraries_that_had_false_alarms() {
    for seed in [400_215, 400_235, 400_400, 625_264_693] {
        assert_no_violation_with_libraries(seed);
    }
}

#[test]
#[ignore = "long"]
fn many_files_with_mixed_libraries_have_no_violation() {
    for_seeds(100, assert_no_violation_with_libraries);
}

#[test]
fn a_few_files_with_autoscalers_have_no_violation() {
    for_seeds(6, assert_no_violation_with_autoscalers);
}

/// After an unclean election, the group's offset is beyond the log's end, so the group has no lag and is scaled to
/// zero. Its worker has not finished the new records below that offset, and the partition's next owner starts above
/// them.
#[test]
fn a_file_with_an_autoscaler_that_had_a_false_alarm() {
    let outcome = run_with_autoscalers(1119);
    outcome.assert_as_expected();
    assert!(outcome.findings.allowed(sim_events::checks::Check::TerminalOutcome) > 0);
}

/// In these seeds, probe records lift the lag of a group that is scaled to zero above its threshold, a worker that
/// commits before processing gives records back, and another worker finds its committed offset beyond the end of the
/// log.
#[test]
fn more_files_with_autoscalers_that_had_false_alarms() {
    for seed in [800_287, 800_292, 800_135, 800_152] {
        run_with_autoscalers(seed).assert_as_expected();
    }
}

#[test]
#[ignore = "long"]
fn many_files_with_autoscalers_have_no_violation() {
    for_seeds(100, assert_no_violation_with_autoscalers);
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

#[test]
fn a_longer_duration_lowers_no_peak_of_a_few_files() {
    for_seeds(2, assert_longer_trial_keeps_peak);
}

#[test]
#[ignore = "long"]
fn a_longer_duration_lowers_no_peak_of_many_files() {
    for_seeds(20, assert_longer_trial_keeps_peak);
}
