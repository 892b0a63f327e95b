//! Tests of real services: sinks, sources, ordering, filters, restarts and readiness, and hunts for their bugs.

use std::fs;

use tests::text::AssertText as _;

use super::exec::billing;
use super::real;
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_sink_shows_lost_repeated_and_invented_rows,
    #[ignore = "long"]
    a_sink_may_print_the_table_of_a_database_shell,
    #[ignore = "long"]
    a_sink_that_cannot_be_read_is_no_pass,
    #[ignore = "long"]
    a_sink_is_read_in_real_time_and_from_the_recording,
    #[ignore = "long"]
    late_outputs_are_awaited_within_settle,
    #[ignore = "long"]
    late_rows_are_awaited_before_an_invariant_runs,
    each_id_of_a_source_is_owed_a_record,
    outputs_keep_their_order_but_may_be_replayed,
    #[ignore = "long"]
    a_filter_says_which_inputs_have_outputs,
    a_restart_is_fine_and_a_crash_loop_is_not,
    #[ignore = "long"]
    load_and_faults_wait_until_programs_are_ready,
    values_come_from_a_file,
    a_trial_can_end_early_after_a_violation_unless_that_is_allowed,
    #[ignore = "long"]
    a_hunt_derives_the_fault_that_shows_a_bug,
    #[ignore = "long"]
    a_hunt_that_finds_nothing_says_what_it_tried,
    #[ignore = "long"]
    a_backlog_is_shrunk_and_explained_like_a_fault,
    faults_can_outlast_the_command,
    #[ignore = "long"]
    odd_inputs_are_sent_on_request,
    #[ignore = "long"]
    a_hunt_in_real_time_counts_reruns,
    init_says_what_it_could_not_infer,
];

pub(super) const OUTPUTS: &str = r#"outputs = ["invoices"]"#;

/// Writes the billing scenario, with the `(old, new)` text replacements in `edits` applied.
pub(super) fn edited(dir: &TestDir, mode: &str, edits: &[(&str, &str)]) {
    billing(dir, mode, "exactly-once", "");
    let text = edits.iter().fold(dir.text("billing.toml"), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    });
    dir.write("billing.toml", &text);
}

pub(super) fn exec(dir: &TestDir, mode: &str, edits: &[(&str, &str)]) -> CommandOutput {
    edited(dir, mode, edits);
    dir.real("run billing.toml --exec --out out")
}

fn with_sink(dir: &TestDir, command: &str) -> CommandOutput {
    let entry = format!("sink = '{command} $TRIAL_STATE/rows'");
    exec(dir, "stores", &[(OUTPUTS, &entry)])
}

fn a_sink_shows_lost_repeated_and_invented_rows(dir: &TestDir) {
    with_sink(dir, "cat").ended(0);
    let lost = with_sink(dir, "sed 4d").ended(1);
    lost.prints("missing-output")
        .prints("offset 3 of orders/0")
        .prints("billing/1 received it at");
    with_sink(dir, "sed 4p").ended(1).prints("duplicate-output");
    let invented = with_sink(dir, r#"sed "4{p;s/[0-9][0-9]*/77777/}""#).ended(1);
    invented
        .prints("invented-output")
        .prints("row 5 of the sink has id 77777");
}

fn a_sink_may_print_the_table_of_a_database_shell(dir: &TestDir) {
    let table = r#"BEGIN { print " n \n---" } { print " " $3 } END { print "(" NR " rows)" }"#;
    dir.write("table.awk", table);
    let run = |filter: &str| {
        let sink = format!(r#"sink = '{filter} $TRIAL_STATE/rows | awk -F"[:}}]" -f table.awk'"#);
        exec(dir, "stores", &[(OUTPUTS, &sink)])
    };
    run("cat").ended(0);
    run("sed 1d").ended(1).prints("missing-output");
    run("sed 1p").ended(1).prints("duplicate-output");
}

fn a_sink_that_cannot_be_read_is_no_pass(dir: &TestDir) {
    with_sink(dir, "echo locked >&2; false")
        .ended(2)
        .prints("its sink exited with code 1 after printing `locked`");
    with_sink(dir, "sed 4s/order/other/")
        .ended(2)
        .prints("in line 4, which has no `order.id`");
    with_sink(dir, "sleep 100; cat")
        .ended(2)
        .prints("its sink did not end within 60 s");
}

fn a_sink_is_read_in_real_time_and_from_the_recording(dir: &TestDir) {
    edited(dir, "stores", &[(OUTPUTS, "sink = 'sed 4d $TRIAL_STATE/rows'")]);
    dir.real("run billing.toml --exec --real-time --out out")
        .ended(1)
        .prints("missing-output");
    dir.real("replay out/billing/0").ended(1).prints("missing-output");
}

fn late_outputs_are_awaited_within_settle(dir: &TestDir) {
    exec(dir, "delays", &[("12s", "60s")]).ended(0);
    exec(dir, "delays-and-drops", &[("12s", "60s")])
        .ended(1)
        .prints("offset 3 of orders/0");
    exec(dir, "delays", &[("12s", "20s"), ("\"5s", "\"30s")])
        .ended(2)
        .prints("still writing");
    exec(dir, "delays", &[]).ended(1).prints("when `settle` was used up");
}

fn late_rows_are_awaited_before_an_invariant_runs(dir: &TestDir) {
    let run = |copy: &str| {
        let copier = format!(
            "invariants = [{{ name = 'copied', command = 'test -s $TRIAL_STATE/late' }}]\n\
             programs = [{{ name = 'copier', command = 'cd $TRIAL_STATE; touch late; sleep 14; {copy} rows >late' }}, "
        );
        let edits = [(OUTPUTS, "sink = 'cat $TRIAL_STATE/late'"), ("programs = [", &copier)];
        exec(dir, "stores", &edits)
    };
    run("cat").ended(0);
    run("sed 4d").ended(1).prints("offset 3 of orders/0");
}

fn each_id_of_a_source_is_owed_a_record(dir: &TestDir) {
    let run = |mode| {
        let edits = [(r#"input = "orders""#, "source = 'cat $TRIAL_STATE/rows'")];
        exec(dir, mode, &edits)
    };
    run("accepts").ended(0);
    run("accepts-and-drops")
        .ended(1)
        .prints("which the service accepted, has no output. The service never sent it");
}

fn outputs_keep_their_order_but_may_be_replayed(dir: &TestDir) {
    let run = |mode, order: &str| {
        let entry = format!("order = '{order}'");
        exec(dir, mode, &[(r#"guarantee = "exactly-once""#, &entry)])
    };
    run("swaps", "partition")
        .ended(1)
        .prints("output-order")
        .prints("the output for offset 4 of orders/0");
    run("swaps-and-replays", "partition").ended(0);
    // The records have no keys, so swapping them breaks no order by key.
    run("swaps", "key").ended(0);
}

fn a_filter_says_which_inputs_have_outputs(dir: &TestDir) {
    let kinds = ["paid", "paid", "paid", "draft"].into_iter().chain(["paid"; 200]);
    let values = Vec::from_iter(kinds.map(|kind| format!(r#"'{{"order": {{"id": ${{id}}}}, "kind": "{kind}"}}'"#)));
    let values = format!("values = [{}]", values.join(", "));
    let filter = format!("{OUTPUTS}, filter = {{ by = 'json:kind', keep = ['paid'] }}");
    let edits = [(r#"value = '{"order": {"id": ${id}}}'"#, &*values), (OUTPUTS, &filter)];
    exec(dir, "drops", &edits).ended(0);
    exec(dir, "drops", &edits[..1]).ended(1).prints("missing-output");
    exec(dir, "correct", &edits)
        .ended(1)
        .prints("although `filter` drops it");
}

fn a_restart_is_fine_and_a_crash_loop_is_not(dir: &TestDir) {
    let restarting = [(r#"name = "billing","#, r#"name = "billing", restart = "on-failure","#)];
    exec(dir, "crashes-once", &[]).ended(1).prints("command-failed");
    exec(dir, "crashes-once", &restarting).ended(0);
    let looping = exec(dir, "crashes", &restarting).ended(1);
    looping
        .prints("crash-loop")
        .prints("cannot parse it")
        .prints("offset 3 of orders/0");
}

fn load_and_faults_wait_until_programs_are_ready(dir: &TestDir) {
    let run = |ready: &str| {
        let job = format!(
            "programs = [{{ name = 'job', command = 'sleep 8; touch $TRIAL_STATE/up; echo Started; sleep 99', ready = {ready} }}, "
        );
        let faults = "faults = [{ at = '1s', for = '1s', pause = 'client billing/1' }]\nsettle";
        exec(dir, "correct", &[("programs = [", &job), ("settle", faults)])
    };
    for ready in ["{ output = 'Started' }", "'test -e $TRIAL_STATE/up'"] {
        run(ready).ended(0);
        let record = dir.json("out/billing/0/record.json");
        let paused_at = record["faults"][0]["from"].as_f64().unwrap();
        assert!((9.0..12.0).contains(&paused_at), "{ready}: {paused_at}");
        // Five seconds of load at 20 orders a second, plus an invoice for each order.
        let acked = record["totals"]["acked"].as_u64().unwrap();
        assert!((140..270).contains(&acked), "{ready}: {acked}");
    }
    run("{ request = 'Fetch' }")
        .ended(2)
        .prints("job/1 was not ready after 12s");
}

fn values_come_from_a_file(dir: &TestDir) {
    let edits = [(
        r#"value = '{"order": {"id": ${id}}}'"#,
        "values_file = 'orders.jsonl', id_field = 'order.id'",
    )];
    let text = "\u{feff}{\"order\": {\"id\": 1}, \"note\": \"5 $\"}\r\n\r\n{\"order\": {\"id\": \"b\"}}\r\n";
    dir.write("orders.jsonl", text);
    exec(dir, "drops", &edits).ended(1).prints("missing-output");
    fs::remove_file(dir.0.join("orders.jsonl")).unwrap();
    dir.real("replay out/billing/0 --exec").ended(1).prints("reproduced");
    dir.write("orders.jsonl", "{\"order\": {\"id\": 1}}\n{\"id\": 2}");
    exec(dir, "correct", &edits)
        .ended(64)
        .prints("line 2 has no field `order.id`");
}

const AT_LEAST_ONCE: (&str, &str) = ("exactly-once", "at-least-once");

fn finding(dir: &TestDir) -> String {
    fs::read_to_string(dir.finding("out")).unwrap()
}

fn a_hunt_derives_the_fault_that_shows_a_bug(dir: &TestDir) {
    edited(dir, "commits-early", &[AT_LEAST_ONCE]);
    let output = dir
        .real("hunt billing.toml --exec --trials 20 --fail-fast --shrink-for 1h --out out")
        .ended(1);
    output
        .prints("missing-output")
        .prints("and the output was never written")
        .prints("faults and failures:");
    assert!(
        (1..=2).contains(&finding(dir).matches("[[faults]]").count()),
        "{}",
        finding(dir)
    );
}

fn a_hunt_that_finds_nothing_says_what_it_tried(dir: &TestDir) {
    edited(dir, "correct", &[AT_LEAST_ONCE]);
    let output = dir.real("hunt billing.toml --exec --trials 3 --out out").ended(0);
    // The three requirements are the pipeline and the two checks that a hunt forbids. At-least-once allows the
    // duplicate.
    assert_eq!(output.last_line(), "passed; 3 requirements met; 1 record duplicated");
    output
        .prints("took effect/tried")
        .prints("left: ")
        .prints("kinds that the budget did not reach: ")
        .prints("`--odd-inputs` sends them");
    let row = output
        .out
        .lines()
        .find(|line| line.starts_with("billing: Produce request"))
        .unwrap();
    assert!(row.contains("1/1") && row.contains('-'), "{row}");
}

fn a_backlog_is_shrunk_and_explained_like_a_fault(dir: &TestDir) {
    let bursts =
        "rate = 20, schedule = [{ at = '1s', for = '100ms', rate = 100 }, { at = '3s', for = '200ms', rate = 2500 }],";
    let stop = "faults = [{ at = '2s', for = '2s', stop = 'client billing/1' }]\nsettle";
    edited(
        dir,
        "overflows",
        &[AT_LEAST_ONCE, ("rate = 20,", bursts), ("settle", stop)],
    );
    let output = dir
        .real("hunt billing.toml --exec --trials 1 --shrink-for 1h --out out")
        .ended(1);
    output.prints("missing-output").prints("input: burst of");
    let shrunk = finding(dir);
    shrunk.assert_contains("schedule");
    shrunk.assert_lacks("rate = 100");
    dir.write("shrunk.toml", &shrunk);
    dir.real("why shrunk.toml --exec --reruns 2 --out why")
        .prints("records/s from shop");
}

fn faults_can_outlast_the_command(dir: &TestDir) {
    let fired = |command: &str, code| {
        let more =
            format!("command = {{ {command} }}\nfaults = [{{ at = '4s', for = '1s', pause = 'client billing/1' }}]");
        billing(dir, "correct", "at-least-once", &more);
        let output = dir
            .real("run billing.toml --exec --json --out out --no-strict")
            .ended(code);
        output.json()[0]["faults_fired"].clone()
    };
    assert_eq!(fired("run = 'sleep 2'", 0), 0);
    assert_eq!(fired("run = 'sleep 2', ends_trial = false", 0), 1);
    assert_eq!(fired("run = 'sleep 8', ends_trial = false", 0), 1);
    assert_eq!(fired("run = 'sleep 2; false', ends_trial = false", 1), 0);
}

fn odd_inputs_are_sent_on_request(dir: &TestDir) {
    edited(dir, "parses", &[AT_LEAST_ONCE]);
    let hunt = |flag: &str| {
        dir.real(&format!(
            "hunt billing.toml --exec --trials 1 --no-shrink --odd-inputs={flag}"
        ))
    };
    hunt("duplicates").ended(0);
    // The invoice has the order as both key and value, which exceeds the broker's size limit.
    hunt("large").ended(1).prints("crash-loop").prints("padding");
    hunt("unparsable")
        .ended(1)
        .prints("crash-loop")
        .prints("an unreadable record");
}

fn a_hunt_in_real_time_counts_reruns(dir: &TestDir) {
    edited(dir, "drops", &[]);
    let output = dir
        .real("hunt billing.toml --exec --real-time --trials 1 --out out")
        .ended(1);
    output
        .prints("it fails without faults")
        .prints("it came back in 4 of 4 reruns");
}

fn init_says_what_it_could_not_infer(dir: &TestDir) {
    let silent = CommandOutput::by(real(dir, "init --exec -- sh -c").arg("echo no brokers >&2; exit 3")).ended(64);
    silent.prints("before the cluster served").prints("no brokers");
    dir.real("init --exec").ended(64).prints("no command is given");
    assert_eq!(
        dir.files(),
        ["scenario.init/draft.toml", "scenario.init/run-1/sh-1.log"]
    );

    dir.real("init --exec -- sleep 1000")
        .ended(0)
        .prints("The service read no topic");
    dir.text("scenario.toml").assert_contains("# source = ");
    dir.text("scenario.toml").assert_contains("\nwall_clock = 1");
    dir.real("lint scenario.toml").ended(0);
    dir.real("init --exec -- sleep 1000").ended(64).prints("already exists");
}

fn a_trial_can_end_early_after_a_violation_unless_that_is_allowed(dir: &TestDir) {
    let seconds = |keys: &str, code| {
        let keys = format!("duration = '30s'\nprograms = [{{ name = 'job', command = 'false' }}]\n{keys}");
        dir.write("job.toml", &keys);
        let trials = dir.real("run job.toml --exec --json").ended(code).json();
        trials[0]["sim_seconds"].as_f64().unwrap()
    };
    assert!(seconds("", 1) > 30.0);
    assert!((5.0..10.0).contains(&seconds("limits.after_violation = '5s'", 1)));
    assert!(seconds("limits.after_violation = '5s'\nallow = ['command-failed']", 0) > 30.0);
}
