//! Tests of what excuses a program's stalls and crashes, and of the work that it must finish by the end.

use super::services::{OUTPUTS, exec};
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_dependency_that_is_down_excuses_crashes_for_a_while,
    #[ignore = "long"]
    a_dependency_that_is_down_excuses_a_stall_for_a_while,
    #[ignore = "long"]
    a_service_that_fetches_and_stores_nothing_is_stalled,
    a_large_batch_gets_time_for_each_record,
    records_of_the_shutdown_are_not_owed,
];

const DECLARED: &str = "depends_on = ['store'],";

fn executable() -> String {
    serde_json::to_string(&std::env::current_exe().unwrap()).unwrap()
}

/// Runs the billing program with extra `keys`, next to a store that is down from `at` until faults are healed at 14 s.
fn with_outage(dir: &TestDir, mode: &str, keys: &str, at: &str, settle: &str) -> CommandOutput {
    let store = format!(
        "name = 'store', command = [{}, '--billing', 'listens'], ready = {{ port = 7000 }}",
        executable()
    );
    let programs = format!("programs = [{{ {store} }}, {{ restart = 'on-failure', {keys}");
    let ending = format!("settle = '{settle}'\nfaults = [{{ at = '{at}', stop = 'client store/1' }}]");
    let edits = [
        (r#""5s""#, "'14s'"),
        ("rate = 20", "rate = 4"),
        (r#"settle = "12s""#, &ending),
        ("programs = [{", &programs),
    ];
    exec(dir, mode, &edits)
}

fn a_dependency_that_is_down_excuses_crashes_for_a_while(dir: &TestDir) {
    with_outage(dir, "needs-store", "", "3s", "25s").ended(0);
    assert!(
        dir.text("out/billing/0/billing-1.log")
            .matches("the store is down")
            .count()
            >= 3
    );
    with_outage(dir, "crashes", DECLARED, "100ms", "25s").ended(2);
    with_outage(dir, "crashes", DECLARED, "100ms", "90s")
        .ended(1)
        .prints("crash-loop");
    with_outage(dir, "crashes", "", "100ms", "25s")
        .ended(1)
        .prints("crash-loop");
}

fn a_dependency_that_is_down_excuses_a_stall_for_a_while(dir: &TestDir) {
    with_outage(dir, "awaits-store", "", "10s", "15s")
        .ended(2)
        .prints("`settle` ended");
    with_outage(dir, "awaits-store", "", "10s", "35s").ended(0);
    with_outage(dir, "hangs", DECLARED, "10s", "35s")
        .ended(1)
        .prints("stalled-consumer");
    with_outage(dir, "hangs", "", "10s", "15s")
        .ended(1)
        .prints("stalled-consumer");
}

fn a_service_that_fetches_and_stores_nothing_is_stalled(dir: &TestDir) {
    let run = |settle| {
        let edits = [(OUTPUTS, "sink = 'cat $TRIAL_STATE/rows'"), (r#""12s""#, settle)];
        exec(dir, "stores-three", &edits)
    };
    run("'65s'")
        .ended(1)
        .prints("stalled-consumer")
        .prints("neither rows nor a commit");
    // With only 30 s to settle, the trial is inconclusive, because a service may flush its sink only once a minute.
    run("'30s'").ended(2);
}

fn a_large_batch_gets_time_for_each_record(dir: &TestDir) {
    let ending = "settle = '40s'\nfaults = [{ at = '2s', pause = 'client billing/1' }]";
    let run = |rate| {
        let edits = [("rate = 20", rate), (r#"settle = "12s""#, ending)];
        exec(dir, "prepares-batches", &edits)
    };
    run("rate = 170").ended(2).prints("`settle` ended");
    run("rate = 90").ended(1).prints("stalled-consumer");
}

fn records_of_the_shutdown_are_not_owed(dir: &TestDir) {
    let run = |mode, script: &str| {
        let programs = format!(
            "programs = [{{ name = 'late', command = ['sh', '-c', {script:?}, {}] }}, ",
            executable()
        );
        exec(dir, mode, &[("programs = [", &programs)])
    };
    let script = r#"trap 'sleep 1; "$0" --billing orders-once && echo ordered; exit' TERM; sleep 999 & wait"#;
    run("correct", script).ended(0);
    assert!(dir.text("out/billing/0/late-1.log").contains("ordered"));
    run("stops-committing", script)
        .ended(2)
        .prints("a group still had work to commit");
}
