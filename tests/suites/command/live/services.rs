//! What services are for: sinks, sources, order and filters, with restarts and readiness; and the search for their
//! bugs.

use std::fs;

use super::exec::billing;
use super::real;
use crate::Test;
use crate::place::{Place, Said};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_sink_shows_lost_repeated_and_invented_rows,
    a_sink_may_print_the_table_of_a_database_shell,
    #[ignore = "long"]
    a_sink_that_cannot_be_read_is_no_pass,
    a_sink_is_read_in_real_time_and_from_the_recording,
    late_outputs_are_awaited_within_settle,
    late_rows_are_awaited_before_an_invariant_runs,
    each_id_of_a_source_is_owed_a_record,
    outputs_keep_their_order_but_may_be_replayed,
    a_filter_says_which_inputs_have_outputs,
    a_restart_is_fine_and_a_crash_loop_is_not,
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

/// Writes the billing scenario, with each old text replaced by the new one.
pub(super) fn edited(place: &Place, mode: &str, edits: &[(&str, &str)]) {
    billing(place, mode, "exactly-once", "");
    let text = edits.iter().fold(place.text("billing.toml"), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    });
    place.write("billing.toml", &text);
}

pub(super) fn exec(place: &Place, mode: &str, edits: &[(&str, &str)]) -> Said {
    edited(place, mode, edits);
    place.real("run billing.toml --exec --out out")
}

fn with_sink(place: &Place, command: &str) -> Said {
    exec(
        place,
        "stores",
        &[(OUTPUTS, &format!("sink = '{command} $TRIAL_STATE/rows'"))],
    )
}

fn a_sink_shows_lost_repeated_and_invented_rows(place: &Place) {
    with_sink(place, "cat").ended(0);
    let lost = with_sink(place, "sed 4d").ended(1);
    lost.prints("missing-output")
        .prints("offset 3 of orders/0")
        .prints("billing/1 received it at");
    with_sink(place, "sed 4p").ended(1).prints("duplicate-output");
    let invented = with_sink(place, r#"sed "4{p;s/[0-9][0-9]*/77777/}""#).ended(1);
    invented
        .prints("invented-output")
        .prints("row 5 of the sink has id 77777");
}

fn a_sink_may_print_the_table_of_a_database_shell(place: &Place) {
    let table = r#"BEGIN { print " n \n---" } { print " " $3 } END { print "(" NR " rows)" }"#;
    place.write("table.awk", table);
    let run = |filter: &str| {
        let sink = format!(r#"sink = '{filter} $TRIAL_STATE/rows | awk -F"[:}}]" -f table.awk'"#);
        exec(place, "stores", &[(OUTPUTS, &sink)])
    };
    run("cat").ended(0);
    run("sed 1d").ended(1).prints("missing-output");
    run("sed 1p").ended(1).prints("duplicate-output");
}

fn a_sink_that_cannot_be_read_is_no_pass(place: &Place) {
    with_sink(place, "echo locked >&2; false")
        .ended(2)
        .prints("its sink exited with code 1 after printing `locked`");
    with_sink(place, "sed 4s/order/other/")
        .ended(2)
        .prints("in line 4, which has no `order.id`");
    with_sink(place, "sleep 100; cat")
        .ended(2)
        .prints("its sink did not end within 60 s");
}

fn a_sink_is_read_in_real_time_and_from_the_recording(place: &Place) {
    edited(place, "stores", &[(OUTPUTS, "sink = 'sed 4d $TRIAL_STATE/rows'")]);
    place
        .real("run billing.toml --exec --real-time --out out")
        .ended(1)
        .prints("missing-output");
    place.real("replay out/billing/0").ended(1).prints("missing-output");
}

fn late_outputs_are_awaited_within_settle(place: &Place) {
    exec(place, "delays", &[("12s", "60s")]).ended(0);
    exec(place, "delays-and-drops", &[("12s", "60s")])
        .ended(1)
        .prints("offset 3 of orders/0");
    exec(place, "delays", &[("12s", "20s"), ("\"5s", "\"30s")])
        .ended(2)
        .prints("still writing");
    exec(place, "delays", &[]).ended(1).prints("when `settle` was used up");
}

fn late_rows_are_awaited_before_an_invariant_runs(place: &Place) {
    let run = |copy: &str| {
        let copier = format!(
            "invariants = [{{ name = 'copied', command = 'test -s $TRIAL_STATE/late' }}]\n\
             programs = [{{ name = 'copier', command = 'cd $TRIAL_STATE; touch late; sleep 14; {copy} rows >late' }}, "
        );
        exec(
            place,
            "stores",
            &[(OUTPUTS, "sink = 'cat $TRIAL_STATE/late'"), ("programs = [", &copier)],
        )
    };
    run("cat").ended(0);
    run("sed 4d").ended(1).prints("offset 3 of orders/0");
}

fn each_id_of_a_source_is_owed_a_record(place: &Place) {
    let run = |mode| {
        exec(
            place,
            mode,
            &[(r#"input = "orders""#, "source = 'cat $TRIAL_STATE/rows'")],
        )
    };
    run("accepts").ended(0);
    run("accepts-and-drops")
        .ended(1)
        .prints("which the service accepted, has no output. The service never sent it");
}

fn outputs_keep_their_order_but_may_be_replayed(place: &Place) {
    let run = |mode, order: &str| {
        exec(
            place,
            mode,
            &[(r#"guarantee = "exactly-once""#, &format!("order = '{order}'"))],
        )
    };
    run("swaps", "partition")
        .ended(1)
        .prints("output-order")
        .prints("the output for offset 4 of orders/0");
    run("swaps-and-replays", "partition").ended(0);
    // The records have no keys.
    run("swaps", "key").ended(0);
}

fn a_filter_says_which_inputs_have_outputs(place: &Place) {
    let kinds = ["paid", "paid", "paid", "draft"].into_iter().chain(["paid"; 200]);
    let values = Vec::from_iter(kinds.map(|kind| format!(r#"'{{"order": {{"id": ${{id}}}}, "kind": "{kind}"}}'"#)));
    let values = format!("values = [{}]", values.join(", "));
    let filter = format!("{OUTPUTS}, filter = {{ by = 'json:kind', keep = ['paid'] }}");
    let edits = [(r#"value = '{"order": {"id": ${id}}}'"#, &*values), (OUTPUTS, &filter)];
    exec(place, "drops", &edits).ended(0);
    exec(place, "drops", &edits[..1]).ended(1).prints("missing-output");
    exec(place, "correct", &edits)
        .ended(1)
        .prints("although `filter` drops it");
}

fn a_restart_is_fine_and_a_crash_loop_is_not(place: &Place) {
    let restarting = [(r#"name = "billing","#, r#"name = "billing", restart = "on-failure","#)];
    exec(place, "crashes-once", &[]).ended(1).prints("command-failed");
    exec(place, "crashes-once", &restarting).ended(0);
    let looping = exec(place, "crashes", &restarting).ended(1);
    looping
        .prints("crash-loop")
        .prints("cannot parse it")
        .prints("offset 3 of orders/0");
}

fn load_and_faults_wait_until_programs_are_ready(place: &Place) {
    let run = |ready: &str| {
        let job = format!(
            "programs = [{{ name = 'job', command = 'sleep 8; touch $TRIAL_STATE/up; echo Started; sleep 99', ready = {ready} }}, "
        );
        let faults = "faults = [{ at = '1s', for = '1s', pause = 'client billing/1' }]\nsettle";
        exec(place, "correct", &[("programs = [", &job), ("settle", faults)])
    };
    for ready in ["{ output = 'Started' }", "'test -e $TRIAL_STATE/up'"] {
        run(ready).ended(0);
        let record: serde_json::Value = serde_json::from_str(&place.text("out/billing/0/record.json")).unwrap();
        let paused_at = record["faults"][0]["from"].as_f64().unwrap();
        assert!((9.0..12.0).contains(&paused_at), "{ready}: {paused_at}");
        // Five seconds of load, at 20 records each.
        let acked = record["totals"]["acked"].as_u64().unwrap();
        assert!((140..270).contains(&acked), "{ready}: {acked}");
    }
    run("{ request = 'Fetch' }")
        .ended(2)
        .prints("job/1 was not ready after 12s");
}

fn values_come_from_a_file(place: &Place) {
    let edits = [(
        r#"value = '{"order": {"id": ${id}}}'"#,
        "values_file = 'orders.jsonl', id_field = 'order.id'",
    )];
    place.write(
        "orders.jsonl",
        "\u{feff}{\"order\": {\"id\": 1}, \"note\": \"5 $\"}\r\n\r\n{\"order\": {\"id\": \"b\"}}\r\n",
    );
    exec(place, "drops", &edits).ended(1).prints("missing-output");
    fs::remove_file(place.0.join("orders.jsonl")).unwrap();
    place.real("replay out/billing/0 --exec").ended(1).prints("reproduced");
    place.write("orders.jsonl", "{\"order\": {\"id\": 1}}\n{\"id\": 2}");
    exec(place, "correct", &edits)
        .ended(64)
        .prints("line 2 has no field `order.id`");
}

const AT_LEAST_ONCE: (&str, &str) = ("exactly-once", "at-least-once");

fn finding(place: &Place) -> String {
    fs::read_to_string(place.finding("out")).unwrap()
}

fn a_hunt_derives_the_fault_that_shows_a_bug(place: &Place) {
    edited(place, "commits-early", &[AT_LEAST_ONCE]);
    let said = place
        .real("hunt billing.toml --exec --trials 20 --fail-fast --shrink-for 1h --out out")
        .ended(1);
    said.prints("missing-output")
        .prints("and the output was never written")
        .prints("faults and failures:");
    assert!(
        (1..=2).contains(&finding(place).matches("[[faults]]").count()),
        "{}",
        finding(place)
    );
}

fn a_hunt_that_finds_nothing_says_what_it_tried(place: &Place) {
    edited(place, "correct", &[AT_LEAST_ONCE]);
    let said = place.real("hunt billing.toml --exec --trials 3 --out out").ended(0);
    // The pipeline, and the two checks that a hunt forbids. At least once, the program may write a record twice.
    assert_eq!(said.last_line(), "passed; 3 requirements met; 1 record duplicated");
    said.prints("took effect/tried")
        .prints("left: ")
        .prints("kinds that the budget did not reach: ")
        .prints("`--odd-inputs` sends them");
    let row = said
        .out
        .lines()
        .find(|line| line.starts_with("billing: Produce request"))
        .unwrap();
    assert!(row.contains("1/1") && row.contains('-'), "{row}");
}

fn a_backlog_is_shrunk_and_explained_like_a_fault(place: &Place) {
    let bursts =
        "rate = 20, schedule = [{ at = '1s', for = '100ms', rate = 100 }, { at = '3s', for = '200ms', rate = 2500 }],";
    let stop = "faults = [{ at = '2s', for = '2s', stop = 'client billing/1' }]\nsettle";
    edited(
        place,
        "overflows",
        &[AT_LEAST_ONCE, ("rate = 20,", bursts), ("settle", stop)],
    );
    let said = place
        .real("hunt billing.toml --exec --trials 1 --shrink-for 1h --out out")
        .ended(1);
    said.prints("missing-output").prints("input: burst of");
    let shrunk = finding(place);
    assert!(
        shrunk.contains("schedule") && !shrunk.contains("rate = 100"),
        "{shrunk}"
    );
    place.write("shrunk.toml", &shrunk);
    place
        .real("why shrunk.toml --exec --reruns 2 --out why")
        .prints("records/s from shop");
}

fn faults_can_outlast_the_command(place: &Place) {
    let fired = |command: &str, code| {
        let more =
            format!("command = {{ {command} }}\nfaults = [{{ at = '4s', for = '1s', pause = 'client billing/1' }}]");
        billing(place, "correct", "at-least-once", &more);
        let said = place
            .real("run billing.toml --exec --json --out out --no-strict")
            .ended(code);
        said.json()[0]["faults_fired"].clone()
    };
    assert_eq!(fired("run = 'sleep 2'", 0), 0);
    assert_eq!(fired("run = 'sleep 2', ends_trial = false", 0), 1);
    assert_eq!(fired("run = 'sleep 8', ends_trial = false", 0), 1);
    assert_eq!(fired("run = 'sleep 2; false', ends_trial = false", 1), 0);
}

fn odd_inputs_are_sent_on_request(place: &Place) {
    edited(place, "parses", &[AT_LEAST_ONCE]);
    let hunt = |flag: &str| {
        place.real(&format!(
            "hunt billing.toml --exec --trials 1 --no-shrink --odd-inputs={flag}"
        ))
    };
    hunt("duplicates").ended(0);
    // Its invoice has the order as key and as value, which is more than a broker takes.
    hunt("large").ended(1).prints("crash-loop").prints("padding");
    hunt("unparsable")
        .ended(1)
        .prints("crash-loop")
        .prints("an unreadable record");
}

fn a_hunt_in_real_time_counts_reruns(place: &Place) {
    edited(place, "drops", &[]);
    let said = place
        .real("hunt billing.toml --exec --real-time --trials 1 --out out")
        .ended(1);
    said.prints("it fails without faults")
        .prints("it came back in 4 of 4 reruns");
}

fn init_says_what_it_could_not_infer(place: &Place) {
    let silent = Said::by(real(place, "init --exec -- sh -c").arg("echo no brokers >&2; exit 3")).ended(64);
    silent.prints("before the cluster served").prints("no brokers");
    place.real("init --exec").ended(64).prints("no command is given");
    assert_eq!(
        place.files(),
        ["scenario.init/draft.toml", "scenario.init/run-1/sh-1.log"]
    );

    place
        .real("init --exec -- sleep 1000")
        .ended(0)
        .prints("The service read no topic");
    assert!(place.text("scenario.toml").contains("# source = "));
    assert!(place.text("scenario.toml").contains("\nwall_clock = 1"));
    place.real("lint scenario.toml").ended(0);
    place
        .real("init --exec -- sleep 1000")
        .ended(64)
        .prints("already exists");
}

fn a_trial_can_end_early_after_a_violation_unless_that_is_allowed(place: &Place) {
    let seconds = |keys: &str, code| {
        let keys = format!("duration = '30s'\nprograms = [{{ name = 'job', command = 'false' }}]\n{keys}");
        place.write("job.toml", &keys);
        let trials = place.real("run job.toml --exec --json").ended(code).json();
        trials[0]["sim_seconds"].as_f64().unwrap()
    };
    assert!(seconds("", 1) > 30.0);
    assert!((5.0..10.0).contains(&seconds("limits.after_violation = '5s'", 1)));
    assert!(seconds("limits.after_violation = '5s'\nallow = ['command-failed']", 0) > 30.0);
}
