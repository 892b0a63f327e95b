//! Throughput, peak lag and recovery of every run, the operator's measures, and their export.

use std::collections::BTreeSet;

use reports::figures::Figures;
use reports::latency::Span;
use serde_json::Value;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    figures_are_in_every_output_and_the_same_for_kept_trials,
    figures_leave_out_start_up_but_not_overload,
    figures_include_the_lag_that_added_workers_drain,
    figures_include_a_peak_that_begins_before_start_up_has_drained,
    figures_from_the_wire_have_lag_before_the_first_commit,
    figures_of_lag_count_only_replicated_commits,
    figures_of_lag_omit_the_commits_that_kafka_3_9_ignores,
    figures_of_lag_leave_out_a_deleted_topic,
    figures_of_latency_run_across_a_retry_topic,
    figures_of_latency_include_the_wait_before_a_send,
    figures_begin_after_the_first_automatic_commit,
    figures_of_latency_and_rebalances_leave_out_start_up,
    figures_of_recovery_follow_each_outage,
    figures_from_the_wire_show_the_outage_of_one_partition,
    figures_of_waits_include_those_that_outlast_their_period,
    figures_of_a_gap_include_sends_that_failed_for_good,
    figures_of_recovery_do_not_end_with_a_deletion,
    figures_of_throughput_leave_out_aborted_work,
    figures_of_producers_leave_out_probes,
    figures_of_an_unfinished_recovery_meet_no_bound,
    figures_of_a_recovery_after_the_producers_stop_meet_no_bound,
    figures_of_throughput_count_useful_work,
    figures_of_partitions_and_producers_show_a_crash,
    figures_are_exported_and_skipped_plots_drawn,
];

const SHOP: &str = r#"
duration = "40s"
topics = [{ name = "orders", partitions = 3 }]
producers = [{ name = "shop", topic = "orders", rate = 20 }]
workers = [{ name = "billing", topics = ["orders"], processing = "5ms" }]
"#;

const PAUSE: &str = r#"faults = [{ at = "15s", for = "6s", pause = "client billing/1" }]"#;

/// Runs one trial, asserts the exit code, and returns the trial's JSON line.
fn run(dir: &TestDir, scenario: &str, exit: i32) -> Value {
    run_with(dir, scenario, "", exit)
}

fn run_with(dir: &TestDir, scenario: &str, flags: &str, exit: i32) -> Value {
    dir.write("shop.toml", scenario);
    dir.real(format!("run shop.toml --seed 0 --json --no-keep {flags}").trim_end())
        .ended(exit)
        .first_json()
}

fn figures(line: &Value) -> Figures {
    serde_json::from_value(line["figures"][0].clone()).expect("figures")
}

fn measure(line: &Value, index: usize) -> f64 {
    line["measures"][index]["value"].as_f64().expect("a value")
}

fn figures_are_in_every_output_and_the_same_for_kept_trials(dir: &TestDir) {
    let line = run(dir, &format!("{SHOP}{PAUSE}"), 0);
    let output = dir.real("run shop.toml --seed 0 --keep --out out").ended(0);
    let record = dir.record("out/shop/0/record.json");
    assert_eq!(record.details.figures.trials(), [figures(&line)]);
    let peak = figures(&line).peak_lag.expect("a lag");
    assert!((90..160).contains(&peak), "{line}");
    assert!(
        (17.0..23.0).contains(&figures(&line).throughput.expect("a rate")),
        "{line}"
    );
    let headline = format!("/s · peak lag {peak} · recovery ");
    output.prints(&headline);
    assert!(dir.text("out/index.html").contains(&headline));
    dir.text("out/summary.md").assert_contains(&format!("/s | {peak} | "));
}

fn figures_leave_out_start_up_but_not_overload(dir: &TestDir) {
    let scenario = format!("{SHOP}measures = [{{ that = 'lag(billing)' }}]");
    let fault_free = run(dir, &scenario, 0);
    assert!(measure(&fault_free, 0) > 40.0, "{fault_free}");
    assert!(figures(&fault_free).peak_lag.expect("a lag") < 15, "{fault_free}");
    assert_eq!(figures(&fault_free).recoveries, []);
    let overloaded = run(dir, &scenario.replace("5ms", "65ms"), 0);
    assert!(figures(&overloaded).peak_lag.expect("a lag") as f64 >= measure(&overloaded, 0));
}

fn figures_of_latency_and_rebalances_leave_out_start_up(dir: &TestDir) {
    let fault_free = run(dir, SHOP, 0);
    assert!(
        fault_free["latencies"]["end_to_end"]["p99_ms"].as_f64() > Some(2_000.0),
        "{fault_free}"
    );
    assert!(figures(&fault_free).p99_ms[&Span::EndToEnd] < 1_000.0, "{fault_free}");
    let output = dir.real("run shop.toml --seed 0 --no-keep").ended(0);
    output.prints("groups: 0 rebalances after start-up");
    output.prints("ms (after start-up)");

    let restarted = figures(&run(dir, &format!("{SHOP}{}", PAUSE.replace("pause", "stop")), 0));
    assert!(
        restarted.p99_ms[&Span::EndToEnd] > 5_000.0 && restarted.rebalances > 0,
        "{restarted:?}"
    );
}

fn figures_of_lag_leave_out_a_deleted_topic(dir: &TestDir) {
    // About 220 unread records are deleted. The producer triggers the topic's auto-creation, and writes 130 more by 24
    // s.
    let more = r#"
        measures = [{ that = "lag(billing)", from = "22s", until = "24s", below = 150 }]
        faults = [{ at = "8s", for = "20s", stop = "client billing/1" }, DELETION]"#;
    let deletion = r#"{ at = "18s", for = "2s", delete_topic = "orders" }"#;
    let line = run(dir, &format!("{SHOP}{}", more.replace("DELETION", deletion)), 0);
    assert!(figures(&line).recoveries[0].is_recovered, "{line}");
    run(dir, &format!("{SHOP}{}", more.replace(", DELETION", "")), 1);
}

fn figures_of_latency_run_across_a_retry_topic(dir: &TestDir) {
    let scenario = r#"
        duration = "45s"
        warm_start = true
        topics = [{ name = "urls" }, { name = "retry" }, { name = "dlq" }]
        producers = [{ name = "frontier", topic = "urls", rate = 4 }]
        services = [{ name = "site" }]
        faults = [{ at = "10s", for = "20s", service_down = "site" }]
        measures = [
          { that = "processed_latency(crawler).max", below = "10s" },
          { that = "processed_latency(urls).max" },
          { that = "end_to_end_latency(crawler).max" },
          { that = "publish_latency(retry).max" },
        ]
        [[workers]]
        name = "crawler"
        topics = ["urls"]
        program = "retry-topic"
        attempts = 10
        backoff = "5s"
        retry_topic = "retry"
        dead_letter_topic = "dlq"
        service = "site""#;
    let line = run(dir, scenario, 1);
    for index in 0..2 {
        assert!((19_000.0..27_000.0).contains(&measure(&line, index)), "{line}");
    }
    // The last retry may be polled as much as one backoff before it is due.
    assert!((14_000.0..=measure(&line, 0)).contains(&measure(&line, 2)), "{line}");
    let polls = line["latencies"]["end_to_end"]["count"].as_u64();
    assert!(polls <= line["records_acked"].as_u64(), "{line}");
    assert!(measure(&line, 3) < 1_000.0, "{line}");
}

fn figures_of_latency_include_the_wait_before_a_send(dir: &TestDir) {
    let more = r#"
        faults = [{ at = "15s", for = "6s", pause = "client shop/1" }]
        measures = [
          { that = "processed_latency(billing).p95", from = "10s" },
          { that = "publish_latency(shop).p95", from = "10s" },
        ]"#;
    let line = run(dir, &format!("{SHOP}{more}"), 0);
    // A fifth of the records came due in the 6 s pause, so one in twenty (p95) waited for at least 4.5 s.
    assert!((3_500.0..6_000.0).contains(&measure(&line, 0)), "{line}");
    assert!(measure(&line, 1) < 100.0, "{line}");
    assert!((6.0..8.0).contains(&figures(&line).recoveries[0].seconds), "{line}");
}

fn figures_from_the_wire_show_the_outage_of_one_partition(dir: &TestDir) {
    let scenario = r#"
        duration = "35s"
        evidence = "wire"
        cluster = { dedicated_controllers = 1 }
        topics = [{ name = "orders", partitions = 3, replication_factor = 1 }]
        producers = [{ name = "shop", topic = "orders", rate = 20, keys = { distribution = "uniform", count = 100 } }]
        consumers = [{ name = "audit", topic = "orders" }]
        faults = [{ at = "12s", for = "10s", stop = "leader of orders/0" }]
        measures = [{ that = "recovery(audit)", below = "5s" }]"#;
    let line = run(dir, scenario, 1);
    assert!((10_000.0..15_000.0).contains(&measure(&line, 0)), "{line}");
    run(dir, &scenario.replace("factor = 1", "factor = 3"), 0);
    // Inconclusive, because on the wire a producer that has finished looks like one that cannot send.
    run(dir, &scenario.replace("rate = 20", "rate = 20, stop = '10s'"), 2);
}

fn figures_of_waits_include_those_that_outlast_their_period(dir: &TestDir) {
    for quantity in ["pause", "processed_latency", "end_to_end_latency"] {
        let measures =
            format!("measures = [{{ that = '{quantity}(billing)', below = '2s', from = '10s', until = '19s' }}]");
        let scenario = format!("{SHOP}{PAUSE}\n{measures}");
        let line = run(dir, &scenario, 1);
        assert!((3_500.0..4_100.0).contains(&measure(&line, 0)), "{line}");
        run(dir, &scenario.replace("19s", "16s"), 0);
    }
}

fn figures_of_a_gap_include_sends_that_failed_for_good(dir: &TestDir) {
    let scenario = r#"
        duration = "30s"
        cluster.dedicated_controllers = 1
        topics = [{ name = "orders", replication_factor = 1 }]
        faults = [{ at = "8s", stop = "leader of orders/0" }]
        measures = [{ that = "gap(orders)", below = "2s", from = "7s" }]
        [[producers]]
        name = "shop"
        topic = "orders"
        rate = 20
        stop = "15s"
        keys = { distribution = "uniform", count = 5 }
        config = { "request.timeout.ms" = 1000, "delivery.timeout.ms" = 2000 }"#;
    let line = run(dir, scenario, 1);
    assert!((7_000.0..10_000.0).contains(&measure(&line, 0)), "{line}");
    // Without keys or retries, sends fail one by one, so no record is waiting between the failures.
    let at_once = scenario.replace(r#"keys = { distribution = "uniform", count = 5 }"#, "");
    let line = run(dir, &at_once.replace("config = {", "config = { retries = 0,"), 1);
    assert!(measure(&line, 0) > 6_000.0, "{line}");
}

fn figures_of_recovery_do_not_end_with_a_deletion(dir: &TestDir) {
    let more = r#"
        faults = [
          { at = "12s", for = "16s", pause = "client billing/1" },
          { at = "20s", delete_records = { topic = "orders" } },
        ]"#;
    let recoveries = figures(&run(dir, &format!("{SHOP}{more}"), 0)).recoveries;
    assert!((16.0..19.0).contains(&recoveries[0].seconds), "{recoveries:?}");
}

fn figures_of_throughput_leave_out_aborted_work(dir: &TestDir) {
    let scenario = r#"
        duration = "20s"
        settle = "10s"
        warm_start = true
        topics = [{ name = "orders" }, { name = "invoices" }]
        producers = [{ name = "shop", topic = "orders", rate = 10 }]
        [[workers]]
        name = "billing"
        topics = ["orders"]
        program = "transform"
        output_topic = "invoices"
        commit = "transaction"
        transactions.abort_rate = RATE"#;
    for (rate, expected) in [("0.0", 7.0..13.0), ("1.0", 0.0..0.1)] {
        dir.write("shop.toml", &scenario.replace("RATE", rate));
        let line = dir.real("run shop.toml --seed 0 --json --no-keep").first_json();
        assert!(
            expected.contains(&figures(&line).useful_throughput.expect("a rate")),
            "{line}"
        );
    }
}

fn figures_of_producers_leave_out_probes(dir: &TestDir) {
    // The probes begin while the ISR is still too small.
    let scenario = r#"
        duration = "12s"
        topics = [{ name = "orders", config = { "min.insync.replicas" = 3 } }]
        producers = [{ name = "shop", topic = "orders", rate = 20, stop = "4s" }]
        faults = [{ at = "6s", stop = "leader of orders/0" }]
        measures = [
          { that = "produce_errors()", below = 1, from = "5s" },
          { that = "produce_retries()", below = 1, from = "5s" },
        ]"#;
    // The fault deliberately comes after the load, so that it affects only the probes.
    run_with(dir, scenario, "--no-strict", 0);
    run(dir, &scenario.replace("4s", "11s"), 1);
}

fn figures_of_recovery_follow_each_outage(dir: &TestDir) {
    let more = r#"
        measures = [{ that = "time_lag(billing)" }, { that = "recovery(billing)", below = "6s", from = "20s" }]
        faults = [
          { at = "12s", for = "8s", pause = "client billing/1" },
          { at = "25s", for = "3s", pause = "client billing/1" },
          { at = "35s", for = "10ms", pause = "client billing/1" },
        ]"#;
    let line = run(dir, &format!("{SHOP}{more}"), 0);
    let recoveries = figures(&line).recoveries;
    assert_eq!(recoveries.len(), 3);
    for (recovery, expected) in recoveries.iter().zip([8.0..=10.0, 3.0..=5.0, 0.0..=0.0]) {
        assert!(
            recovery.is_recovered && expected.contains(&recovery.seconds),
            "{recovery:?}"
        );
    }
    assert!((7_500.0..10_000.0).contains(&measure(&line, 0)), "{line}");
    assert!((3_000.0..=5_000.0).contains(&measure(&line, 1)), "{line}");
}

fn figures_of_an_unfinished_recovery_meet_no_bound(dir: &TestDir) {
    let faults = "faults = [{ at = '30s', pause = 'client billing/1' }]";
    for (bound, exit) in [("5s", 1), ("1m", 2)] {
        let measures = format!("measures = [{{ that = 'recovery(billing)', below = '{bound}' }}]");
        let line = run(dir, &format!("{SHOP}{faults}\n{measures}"), exit);
        assert!(!figures(&line).is_recovered());
    }
}

fn figures_of_a_recovery_after_the_producers_stop_meet_no_bound(dir: &TestDir) {
    let scenario = format!("{SHOP}{PAUSE}\nmeasures = [{{ that = 'recovery(billing)', below = '20s' }}]");
    run(dir, &scenario.replace("rate = 20", "rate = 20, stop = '30s'"), 0);
    let line = run(dir, &scenario.replace("rate = 20", "rate = 20, stop = '20s'"), 2);
    assert!(line.to_string().contains("raise their `stop`"), "{line}");
}

fn figures_of_throughput_count_useful_work(dir: &TestDir) {
    let useful = |figures: &Figures| figures.useful_throughput.expect("a rate");
    let retries = r#"
        duration = "40s"
        topics = [{ name = "orders" }, { name = "retry" }, { name = "dlq" }]
        producers = [{ name = "shop", topic = "orders", rate = 20 }]
        consumers = [{ name = "audit", topic = "orders" }, { name = "support", topic = "dlq" }]
        [[workers]]
        name = "billing"
        topics = ["orders"]
        program = "retry-topic"
        retry_topic = "retry"
        dead_letter_topic = "dlq"
        failure = 0.5"#;
    let flaky = figures(&run(dir, retries, 0));
    let sound = figures(&run(dir, &retries.replace("0.5", "0.01"), 0));
    assert!(
        flaky.throughput > sound.throughput && useful(&flaky) < useful(&sound),
        "{flaky:?} {sound:?}"
    );
    assert!((17.0..23.0).contains(&useful(&sound)), "{sound:?}");

    let overloaded = figures(&run(dir, &SHOP.replace("5ms", "100ms"), 0));
    assert!((8.0..10.0).contains(&useful(&overloaded)), "{overloaded:?}");

    dir.write("shop.toml", &format!("{SHOP}{PAUSE}"));
    dir.real("run shop.toml --seed 0 --keep --out out").ended(0);
    let record = dir.record("out/shop/0/record.json");
    assert_eq!(record.useful_throughput()[31..41], [0.0; 10]);
    assert!(record.throughput.committed[31..41].iter().all(|rate| *rate > 0.0));
}

fn figures_of_partitions_and_producers_show_a_crash(dir: &TestDir) {
    let scenario = r#"
        duration = "45s"
        cluster = { dedicated_controllers = 1 }
        topics = [
          { name = "orders", partitions = 3, config = { "min.insync.replicas" = 3 } },
          { name = "single", partitions = 3, replication_factor = 1 },
        ]
        producers = [{ name = "shop", topic = "orders", rate = 20 }]
        faults = [{ at = "10s", for = "20s", kill = "broker 2" }]
        measures = [
          { that = "under_replicated(orders)", above = 2, below = 4, at = "25s" },
          { that = "under_replicated()", below = 1, from = "42s" },
          { that = "offline(single)", above = 0, below = 2, at = "25s" },
          { that = "offline(orders)", below = 1 },
          { that = "offline(single)", below = 1, for = "25s" },
          { that = "produce_errors(shop)", above = 0, from = "10s" },
          { that = "produce_retries(shop)", above = 0, from = "10s" },
          { that = "produce_errors(shop)", below = 1, from = "42s" },
          { that = "produce_retries(shop)", below = 1, from = "42s" },
        ]"#;
    let line = run(dir, scenario, 0);
    // Nobody consumes, so only the waiting sends show the outage.
    assert!((20.0..30.0).contains(&figures(&line).recoveries[0].seconds), "{line}");
    let alerted = run(dir, &scenario.replace(r#"for = "25s""#, r#"for = "5s""#), 1);
    assert_eq!(alerted["measures"][4]["met"], false);
}

fn figures_are_exported_and_skipped_plots_drawn(dir: &TestDir) {
    let scenario = SHOP.replace("40s", "10s");
    dir.write("a\"b.toml", &scenario);
    dir.real("run a\"b.toml --seed 0 --no-keep --out none").ended(0);
    dir.real("report none --openmetrics metrics.txt").ended(4);
    dir.real("run a\"b.toml --seed 0 --keep --out out").ended(0);
    dir.real("report out --openmetrics metrics.txt").ended(0);
    let text = dir.text("metrics.txt");
    text.assert_ends_with("\n# EOF\n");
    text.assert_contains(r#"trial_offline_partitions{scenario="a\"b",seed="0",topic="orders"} 0 10"#);
    let mut samples = BTreeSet::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.rsplitn(3, ' ').collect();
        let time: u64 = fields[0].parse().expect("whole seconds");
        assert!(samples.insert((fields[2], time)), "{line} is repeated");
    }

    let has_plots = || dir.files().iter().any(|file| file.ends_with("0/throughput.png"));
    assert!(!has_plots());
    dir.draw_plots();
    dir.real("report out").ended(0);
    assert!(has_plots());
}

fn figures_begin_after_the_first_automatic_commit(dir: &TestDir) {
    let commits = r#"commit = "auto", consumer = { "auto.commit.interval.ms" = 10000 }"#;
    let line = run(dir, &SHOP.replace(r#"processing = "5ms""#, commits), 0);
    assert!(figures(&line).from >= 10.0, "{line}");
}

fn figures_include_a_peak_that_begins_before_start_up_has_drained(dir: &TestDir) {
    let scenario = r#"
        duration = "80s"
        cluster = { config = { "group.initial.rebalance.delay.ms" = 10000 } }
        topics = [{ name = "orders" }]
        producers = [
          { name = "shop", topic = "orders", rate = 20 },
          { name = "sale", topic = "orders", rate = 50, start = "17s", stop = "23s" },
        ]
        workers = [{ name = "billing", topics = ["orders"], processing = "25ms", consumer = { "max.poll.records" = 5 } }]
        measures = [{ that = "lag(billing)", from = "18s" }]"#;
    let line = run(dir, scenario, 0);
    assert_eq!(figures(&line).peak_lag, Some(measure(&line, 0) as u64), "{line}");
}

fn figures_include_the_lag_that_added_workers_drain(dir: &TestDir) {
    let scenario = r#"
        duration = "60s"
        topics = [{ name = "orders", partitions = 4 }]
        producers = [{ name = "shop", topic = "orders", rate = 20, keys = { distribution = "uniform", count = 100 } }]
        workers = [
          { name = "billing", topics = ["orders"], processing = "80ms", consumer = { "max.poll.records" = 5 } },
          { name = "extra", group = "billing", count = 3, start = "16s", topics = ["orders"], processing = "60ms" },
        ]
        measures = [{ that = "lag(billing)", at = "17s", above = 100 }]"#;
    let line = run(dir, scenario, 0);
    assert!(figures(&line).peak_lag >= Some(measure(&line, 0) as u64), "{line}");
}

fn figures_from_the_wire_have_lag_before_the_first_commit(dir: &TestDir) {
    let commits = r#"commit = "auto", consumer = { "auto.commit.interval.ms" = 25000 }"#;
    let prompt = format!("{SHOP}evidence = 'wire'\nmeasures = [{{ that = 'time_lag(billing)', below = '20s' }}]");
    run(dir, &prompt, 0);
    run(dir, &prompt.replace(r#"processing = "5ms""#, commits), 1);
}

fn figures_of_lag_count_only_replicated_commits(dir: &TestDir) {
    let scenario = r#"
        duration = "60s"
        cluster = { config = { "min.insync.replicas" = 3 } }
        topics = [{ name = "orders", partitions = 3, config = { "min.insync.replicas" = 2 } }]
        producers = [{ name = "shop", topic = "orders", rate = 20 }]
        workers = [{ name = "billing", topics = ["orders"], commit = "auto" }]
        faults = [{ at = "15s", for = "35s", stop = "broker 1" }]
        measures = [{ that = "time_lag(billing)", below = "20s" }]"#;
    run(dir, scenario, 1);
    run(dir, &scenario.replace(r#"replicas" = 3"#, r#"replicas" = 2"#), 0);
}

/// The group's last commits time out, and are replicated at 35 s.
fn figures_of_lag_omit_the_commits_that_kafka_3_9_ignores(dir: &TestDir) {
    let scenario = r#"
        duration = "60s"
        cluster = { version = "3.9", dedicated_controllers = 1 }
        internal_topics = [{ name = "__consumer_offsets", replicas = [[1, 2, 3]] }]
        topics = [{ name = "orders", replicas = [[1]] }]
        producers = [{ name = "shop", topic = "orders", rate = 20, stop = "17s" }]
        workers = [{ name = "billing", topics = ["orders"], commit = "auto" }]
        faults = [
            { at = "15s", for = "20s", hold = { from = "broker 2", to = "broker 1", api = "Fetch" } },
            { at = "27s", kill = "client billing/1" },
        ]
        measures = [{ that = "lag(billing)", from = "40s", until = "50s", below = 1 }]"#;
    assert_eq!(run(dir, scenario, 1)["verdict"], "missed");
    run_with(dir, &scenario.replace("3.9", "4.1"), "--no-strict", 0);
}
