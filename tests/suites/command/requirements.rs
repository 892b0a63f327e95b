//! Tests of how each output reports requirements, and of `--no-strict` in each subcommand.

use serde_json::{Value, json};
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    every_output_says_what_was_not_checked,
    a_violation_outweighs_what_was_not_checked,
    #[ignore = "long"]
    a_forbidden_count_is_replayed_shrunk_explained_and_hunted,
    hints_lead_to_a_requirement_that_works,
    merged_shards_check_what_one_of_them_could_not,
    a_resumed_sweep_remembers_what_was_not_checked,
    a_latency_is_not_checked_while_records_wait,
    a_report_repeats_the_stored_verdict,
    a_baseline_names_the_counts_that_this_run_lacks,
    failed_sends_are_not_checked_from_the_wire,
    a_baseline_fails_a_group_that_stops_reading_a_topic,
    a_bound_that_leaves_out_the_harm_is_not_checked,
    a_skipped_scenario_is_not_checked,
    a_trigger_that_never_fired_is_not_checked,
    a_drill_judges_counts_and_names_what_it_did_not_try,
];

const UNREAD: &str = r#"duration = "5s"
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 5 }]
"#;

/// A pool of threads finishes the records of one key in any order.
const POOL: &str = r#"duration = "14s"
warm_start = true
cluster.config.offsets.topic.num.partitions = 1
topics = [{ name = "queue" }]
producers = [{ name = "web", topic = "queue", rate = 30, keys = { distribution = "uniform", count = 1 } }]
services = [{ name = "db", latency = "50ms" }]
workers = [{ name = "admit", topics = ["queue"], service = "db", commit = "async-pool" }]
"#;

fn every_output_says_what_was_not_checked(dir: &TestDir) {
    dir.write("a.toml", &format!("forbid = ['lost', 'skipped']\n{UNREAD}"));
    let reason = "the scenario has no consumer or worker; add one";
    let expected = |trials: u64, stored: &Value| {
        let judged = &stored["record_counts"]["topics"]["orders"]["acknowledged"];
        let subjects = json!([{ "subject": { "topic": "orders" }, "judged": judged, "amount": 0 }]);
        json!([
            { "kind": "forbid", "name": "lost", "status": "met", "trials": trials, "subjects": subjects },
            { "kind": "forbid", "name": "skipped", "status": "not_checked", "reason": reason, "idle": true, "trials": trials },
        ])
    };
    let output = dir.real("run a.toml --out out --junit junit.xml --no-strict").ended(0);
    output.prints(&format!("not checked: a: forbid skipped: {reason}"));
    assert_eq!(output.last_line(), "passed; 1 requirement not checked");
    let summary = dir.json("out/summary.json");
    let (row, record) = (&summary["scenarios"][0]["row"], dir.json("out/a/0/record.json"));
    assert_eq!(row["requirements"], expected(3, row));
    assert_eq!(record["requirements"], expected(1, &record));
    let junit = dir.text("junit.xml");
    junit.assert_contains(&format!("<skipped message=\"not checked: {reason}\""));
    junit.assert_contains("met: forbid lost");
    junit.assert_lacks("<failure");
    let page = dir.text("out/summary.md");
    page.assert_starts_with("## trial: 1 scenario as expected; 1 requirement not checked");
    page.assert_contains("1 met, 0 missed, 1 not checked");
    page.assert_contains(reason);
    for file in ["out/index.html", "out/a/0/report.html"] {
        assert!(dir.text(file).contains(reason), "{file}");
    }
    let output = dir.real("run a.toml --seed 0 --json").ended(2);
    assert_eq!(output.json()[0]["requirements"], expected(1, &output.json()[0]));
    assert_eq!(
        output.err.lines().last(),
        Some("inconclusive; 1 requirement not checked")
    );

    dir.real("merge out --annotations")
        .prints("::warning title=not checked::");
    for command in ["hunt a.toml --trials 1", "merge out", "report out", "report out/a/0"] {
        dir.real(&format!("{command} --no-strict")).ended(0);
        dir.real(command).ended(2).prints(reason);
        dir.real(&format!("{command} --no-strict --strict")).ended(2);
    }
    let output = dir.real("run a.toml --seed 0 --set forbid=['lost']").ended(0);
    assert_eq!(output.last_line(), "passed; 1 requirement met");
}

fn a_violation_outweighs_what_was_not_checked(dir: &TestDir) {
    dir.write("a.toml", &format!("forbid = ['acknowledged', 'skipped']\n{UNREAD}"));
    let output = dir.real("run a.toml --seed 0").ended(1);
    output.prints("failed; 1 requirement missed, 1 not checked");
    assert_eq!(output.last_command(), "trial replay a.toml --seed 0");
}

fn a_forbidden_count_is_replayed_shrunk_explained_and_hunted(dir: &TestDir) {
    dir.write("a.toml", &format!("forbid = ['out of order']\n{POOL}"));
    for (command, exit) in [
        ("replay a.toml --seed 0", 1),
        ("shrink a.toml --seed 0 --out small", 1),
        ("replay small/a/0/shrunk/scenario.toml", 1),
        ("why small/a/0/shrunk/scenario.toml --reruns 2", 1),
        ("hunt a.toml --trials 1 --no-shrink", 1),
    ] {
        dir.real(command).ended(exit).prints("forbid: out-of-order");
    }
    dir.text("small/a/0/shrunk/scenario.toml").assert_contains("async-pool");
}

fn hints_lead_to_a_requirement_that_works(dir: &TestDir) {
    dir.write("a.toml", POOL);
    let run = |name: &str| dir.real(&format!("run a.toml --seed 0 --set forbid=['{name}']"));
    run("out-of-oder").ended(64).prints("did you mean `out-of-order`?");
    run("disorder").ended(64).prints("the counts are lost, skipped,");
    run("output-order").ended(2).prints("name `out-of-order` instead");
    run("out-of-order")
        .ended(1)
        .prints("records by admit (worker pool), which the scenario forbids");
    dir.real("run a.toml --allow lost").ended(64).prints("that is a count");
    dir.real("explain out_of_order")
        .ended(0)
        .prints("forbid = [\"out-of-order\"]");
}

/// A scenario whose rate is so low that some seeds send nothing.
const SOMETIMES: &str = r#"duration = "5s"
forbid = ["lost"]
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 0.2 }]
"#;

fn merged_shards_check_what_one_of_them_could_not(dir: &TestDir) {
    dir.write("a.toml", SOMETIMES);
    let lines = dir.real("run a.toml --seeds 0..12 --json").ended(0).json();
    let seed_with = |status: &str| {
        let line = lines.iter().find(|line| line["requirements"][0]["status"] == status);
        line.expect("the seeds differ")["seed"].clone()
    };
    for (out, status, exit) in [("idle", "not_checked", 2), ("busy", "met", 0)] {
        let seed = seed_with(status);
        dir.real(&format!("run a.toml --seed {seed} --out {out}")).ended(exit);
    }
    let output = dir.real("merge idle busy").ended(0);
    assert_eq!(output.last_line(), "passed; 1 requirement met");

    dir.real("run a.toml --seeds 0..12 --shard 1/2 --out half").ended(0);
    dir.real("merge half --no-strict").ended(0);
    dir.real("merge half").ended(2).prints("shard 2 of 2 is missing");
}

fn a_resumed_sweep_remembers_what_was_not_checked(dir: &TestDir) {
    dir.write("a.toml", &format!("forbid = ['acknowledged', 'skipped']\n{UNREAD}"));
    let sweep = "run a.toml --seeds 0..3 --jobs 1 --out out";
    dir.real(&format!("{sweep} --fail-fast")).ended(1);
    dir.real(sweep).ended(1).prints("1 trial skipped");
    let summary = dir.json("out/summary.json");
    let skipped = &summary["scenarios"][0]["row"]["requirements"][1];
    assert_eq!(
        (&skipped["status"], &skipped["trials"]),
        (&json!("not_checked"), &json!(3))
    );
}

fn a_latency_is_not_checked_while_records_wait(dir: &TestDir) {
    let scenario = r#"duration = "20s"
        warm_start = true
        topics = [{ name = "orders" }]
        producers = [{ name = "shop", topic = "orders", rate = 5, stop = "14s" }]
        workers = [{ name = "billing", topics = ["orders"], stop = "16s" }]
        measures = [{ that = "processed_latency(orders)", below = "2s" }]"#;
    dir.write("a.toml", scenario);
    dir.real("run a.toml --seed 0").ended(0);
    dir.write("a.toml", &scenario.replace("14s", "20s"));
    let output = dir.real("run a.toml --seed 0").ended(2);
    output.prints("remaining, which could have broken the bound");
}

fn a_report_repeats_the_stored_verdict(dir: &TestDir) {
    dir.write("a.toml", &format!("forbid = ['out-of-order']\n{POOL}"));
    dir.real("run a.toml --seed 0 --out out").ended(1);
    dir.real("report out --no-strict").ended(0);
    dir.real("report out").ended(1);
    dir.real("report out/a/0").ended(1);

    dir.write("a.toml", UNREAD);
    dir.real("run a.toml --seed 0 --keep --out passed").ended(0);
    dir.real("report passed").ended(0);
    dir.write("a.toml", "durration = '1s'");
    dir.real("run a.toml --out passed").ended(64);
    dir.real("report passed").ended(2);
}

fn a_baseline_names_the_counts_that_this_run_lacks(dir: &TestDir) {
    let scenario = format!("{UNREAD}workers = [{{ name = 'billing', topics = ['orders'] }}]");
    dir.write("a.toml", &scenario.replace("5s", "15s"));
    dir.real("run a.toml --out base").ended(0);
    let output = dir.real("run a.toml --set evidence=wire --out change --baseline base");
    assert_eq!(output.last_line(), "inconclusive; 1 requirement not checked");
    output.prints("skipped in billing is not compared: it is unknown in this run");
    let output = dir
        .real("run a.toml --set workers=[] --out change --baseline base")
        .ended(2);
    output.prints("group billing had ");
}

fn failed_sends_are_not_checked_from_the_wire(dir: &TestDir) {
    let scenario = format!("{UNREAD}measures = [{{ that = 'failed()', below = 1 }}]");
    dir.write("a.toml", &scenario);
    dir.real("run a.toml --seed 0").ended(0);
    let output = dir.real("run a.toml --seed 0 --set evidence=wire").ended(2);
    output.prints("the wire does not show the sends that fail");
    output.out.assert_lacks("met in");
}

fn a_baseline_fails_a_group_that_stops_reading_a_topic(dir: &TestDir) {
    let scenario = r#"duration = "20s"
        warm_start = true
        topics = [{ name = "orders" }, { name = "refunds" }]
        producers = [{ name = "shop", topic = "orders", rate = 20 }, { name = "desk", topic = "refunds", rate = 5 }]
        workers = [{ name = "billing", topics = ["orders", "refunds"] }]"#;
    dir.write("a.toml", scenario);
    dir.real("run a.toml --out base").ended(0);
    dir.real("run a.toml --seeds 3..6 --out change --baseline base")
        .ended(0);
    let text = scenario.replace(r#"["orders", "refunds"]"#, r#"["refunds"]"#);
    dir.write("a.toml", &text);
    let output = dir.real("run a.toml --out change --baseline base").ended(1);
    output.prints("throughput in billing");
    dir.real("report change").ended(1);
    let output = dir.real("merge change --out merged").ended(2);
    output.prints("trial report --baseline");
    dir.real("report merged").ended(2);
}

fn a_bound_that_leaves_out_the_harm_is_not_checked(dir: &TestDir) {
    let worker = "workers = [{ name = 'billing', topics = ['orders'], commit = 'auto' }]";
    let lost_responses = "{ at = '10s', for = '2s', one_way = { from = 'leader of orders/0', to = 'client shop/1' } }";
    for (requirement, harm, reason) in [
        (
            "measures = [{ that = 'failed()', below = 1 }]",
            format!("faults = [{lost_responses}, {{ at = '11500ms', restart = 'client shop/1' }}]\n{worker}"),
            "unknown outcome",
        ),
        (
            "measures = [{ that = 'processed(billing).mean', above = 1 }]",
            format!(
                "faults = [{{ at = '12s', for = '1s', stop = 'client billing/1' }}]\n{}",
                worker.replace("'auto'", "'none', consumer = { 'auto.offset.reset' = 'earliest' }")
            ),
            "repeated or aborted",
        ),
        (
            "forbid = ['dead-lettered']",
            worker.replace("commit", "poison = 0.5, commit"),
            "count as `skipped`",
        ),
    ] {
        let load = UNREAD.replace("5s", "20s");
        dir.write("a.toml", &format!("{load}{requirement}\n{worker}"));
        dir.real("run a.toml --seed 0").ended(0);
        dir.write("a.toml", &format!("{load}{requirement}\n{harm}"));
        dir.real("run a.toml --seed 0").ended(2).prints(reason);
    }
}

fn a_skipped_scenario_is_not_checked(dir: &TestDir) {
    dir.scenario("simulated", "passes", "faults = [{ at = '1s', kill = 'broker 1' }]");
    dir.scenario("real", "passes", "programs = [{ name = 'job', command = 'true' }]");
    let reason = "not checked: scenario real: it has programs or pipelines";
    for subcommand in [
        "run scenarios --out out --junit junit.xml",
        "merge out",
        "hunt scenarios --trials 1",
    ] {
        let output = dir.trial(&format!("{subcommand} --no-strict")).ended(0);
        assert_eq!(output.prints(reason).last_line(), "passed; 1 requirement not checked");
        dir.trial(subcommand).ended(2);
    }
    dir.text("junit.xml").assert_contains("<skipped");
    assert_eq!(dir.json("out/summary.json")["not_run"][0]["name"], "real");
    dir.trial("run scenarios -E !real").ended(0);
}

fn a_trigger_that_never_fired_is_not_checked(dir: &TestDir) {
    // The first fault's time differs from seed to seed.
    let faults = "faults = [{ at = { from = '1s', to = '2s' }, when = 'elections(orders/0) >= 5', kill = 'broker 2' }, \
        { at = '3s', for = '10ms', pause = 'broker 1' }]";
    dir.write("a.toml", &format!("{faults}\n{UNREAD}"));
    let output = dir.real("run a.toml").ended(2);
    output.prints("not checked: a: fault 1 (kill): its trigger never fired");
    assert_eq!(output.last_line(), "inconclusive; 1 requirement not checked");
}

fn a_drill_judges_counts_and_names_what_it_did_not_try(dir: &TestDir) {
    dir.write("a.toml", &format!("forbid = ['lost']\n{UNREAD}"));
    let drill = "drill a.toml --no-cures --out out --junit junit.xml --only no-failure";
    dir.real(drill).ended(0);
    let output = dir.real(&format!("{drill} --set forbid=['acknowledged']")).ended(1);
    output.prints("which the scenario forbids");

    let output = dir
        .real(&format!("{drill},zone-crash --set forbid=['skipped'] --no-strict"))
        .ended(0);
    output
        .prints("not checked: failure zone-crash: it does not apply")
        .prints("not checked: forbid skipped: the scenario has no consumer");
    assert_eq!(
        output.last_line(),
        "passed: no loss and no lasting outage in 0 single failures; 2 requirements not checked"
    );
    assert_eq!(dir.text("junit.xml").matches("<skipped").count(), 2);
    dir.text("out/drill.md").assert_contains("2 requirements not checked");
    for command in [&format!("{drill},zone-crash"), "merge out", "report out"] {
        dir.real(command).ended(2);
    }
}
