//! `trial run --exec` with many seeds, as in CI.

use reports::run::RunSummary;
use tests::text::AssertText as _;

use super::real;
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    exec_writes_what_ci_needs_and_runs_each_seed_once,
    shards_of_exec_merge_with_their_recordings,
    fail_fast_ends_the_programs_that_still_run,
    exec_starts_no_trial_when_its_time_is_up,
    a_single_trial_of_exec_must_show_what_is_expected,
    a_recording_keeps_what_was_allowed,
    a_sweep_of_exec_says_what_it_did_not_test,
];

/// Runs `script` under `trial run --exec`. Each start appends its seed to the file `started`.
fn exec(dir: &TestDir, flags: &str, script: &str) -> CommandOutput {
    if !dir.0.join("job.toml").exists() {
        dir.write("job.toml", "cluster = { brokers = 1 }");
    }
    let script = format!("echo $TRIAL_SEED >>started; {script}");
    CommandOutput::by(real(dir, &format!("run job.toml --exec --real-time {flags} -- sh -c")).arg(script))
}

fn trials(dir: &TestDir, folder: &str) -> u64 {
    RunSummary::load(&dir.0.join(folder)).unwrap().scenarios[0].row.trials
}

fn exec_writes_what_ci_needs_and_runs_each_seed_once(dir: &TestDir) {
    let output = exec(dir, "--seeds 0..3 --jobs 1 --profile ci", "[ $TRIAL_SEED != 1 ]").ended(1);
    assert_eq!(dir.text("started"), "0\n1\n2\n");
    assert_eq!(output.last_line(), "trial replay trial-runs/ci/job/1");
    dir.real("replay trial-runs/ci/job/1").ended(1);
    assert_eq!(trials(dir, "trial-runs/ci"), 3);
    let junit = dir.text("trial-runs/ci/junit.xml");
    junit.assert_contains("<failure");
    junit.assert_contains(output.last_line());
    let index = dir.text("trial-runs/ci/index.html");
    assert!((0..3).all(|seed| index.contains(&format!("job/{seed}/report.html"))));
}

fn shards_of_exec_merge_with_their_recordings(dir: &TestDir) {
    for (shard, exit) in [(1, 0), (2, 1)] {
        exec(
            dir,
            &format!("--seeds 0..2 --shard {shard}/2 --out s{shard}"),
            "exit $TRIAL_SEED",
        )
        .ended(exit);
    }
    let output = dir.real("merge s1 s2 --shards 2 --out whole").ended(1);
    assert_eq!(
        (trials(dir, "whole"), output.last_line()),
        (2, "trial replay whole/job/1")
    );
    std::fs::remove_dir_all(dir.0.join("s2")).unwrap();
    // A replay that writes into the same output folder does not lose the recording.
    dir.real("replay whole/job/1 --out whole").ended(1);
    dir.real("replay whole/job/1").ended(1).prints("exited with code 1");
}

fn fail_fast_ends_the_programs_that_still_run(dir: &TestDir) {
    let script = "[ $TRIAL_SEED = 1 ] && exec sleep 3000; until grep -q 1 started; do sleep 0.05; done; exit 1";
    exec(dir, "--seeds 0..9 --jobs 2 --fail-fast --out out", script)
        .ended(1)
        .prints("8 trials not run");
    assert_eq!((dir.text("started").lines().count(), trials(dir, "out")), (2, 1));
    assert_eq!(std::fs::read_dir(dir.0.join("out/job")).unwrap().count(), 1);
}

fn exec_starts_no_trial_when_its_time_is_up(dir: &TestDir) {
    exec(dir, "--for 10ms --jobs 1 --junit junit.xml", "sleep 0.1")
        .ended(0)
        .prints("ran 1 seed");
    dir.text("junit.xml").assert_contains("tests=\"1\" ");
}

fn a_single_trial_of_exec_must_show_what_is_expected(dir: &TestDir) {
    dir.write("job.toml", "expect = ['command-failed']");
    exec(dir, "--out out", "true").ended(1).prints("found in no trial");
    assert_eq!(trials(dir, "out"), 1);
    exec(dir, "--out out", "false").ended(0);
}

fn a_recording_keeps_what_was_allowed(dir: &TestDir) {
    exec(dir, "--allow command-failed --out out", "false")
        .ended(0)
        .prints("exited with code 1");
    assert_eq!(
        dir.real("replay out/job/0 --json").ended(0).json()[0]["verdict"],
        "allowed"
    );
}

fn a_sweep_of_exec_says_what_it_did_not_test(dir: &TestDir) {
    let scenario = "forbid = ['reprocessed']\nfaults = [{ at = '50s', kill = 'broker 1' }]";
    dir.write("job.toml", scenario);
    exec(dir, "--seeds 0..2 --quiet", "true")
        .ended(2)
        .prints("not checked: job: fault 1 (kill): it never took effect")
        .prints("not checked: job: forbid reprocessed: it needs what clients report");
}
