//! Tests of the figures that are computed from each record's delay and outcome, and of the export of those records.

use serde_json::Value;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    recovery_sees_records_that_are_lost_or_not_committed,
    recovery_is_not_hidden_by_a_burst_nor_made_by_a_step,
    recovery_of_a_later_stage_includes_the_earlier_one,
    recovery_sees_an_open_transaction_and_dead_letters,
    on_time_counts_a_record_that_was_given_up_as_late,
    on_time_needs_a_time_and_a_bound_in_per_cent,
    a_bound_is_not_met_by_the_survivors_alone,
    a_bound_is_not_met_while_its_breach_is_open,
    a_backlog_in_another_group_hides_no_open_breach,
    throughput_leaves_out_aborted_records,
    throughput_of_an_unread_topic_leaves_out_duplicates,
    time_lag_is_not_met_by_deleting_the_inputs_of_an_abort,
    a_call_that_takes_effect_twice_is_repeated,
    a_deleted_record_that_a_reset_would_skip_has_both_causes,
    records_are_exported_with_their_text_as_text,
    an_export_is_refused_before_the_trial_runs,
    a_second_fault_hides_no_outage,
    recovery_needs_load_and_ignores_warm_up,
    a_later_stage_meets_no_bound_without_the_records_of_the_earlier_one,
    the_wire_meets_no_bound_that_it_cannot_see,
    the_wire_shows_records_that_a_group_gave_up,
    the_wire_shows_the_lag_of_a_consumer_that_starts_again,
    an_unanswered_request_is_no_gap_once_writes_go_on,
    recovery_sees_an_outage_at_a_low_rate,
    a_burst_during_a_fault_is_not_blamed_on_it,
    a_backlog_before_a_fault_is_not_blamed_on_it,
    an_abort_that_a_worker_chooses_is_no_outage,
    recovery_sees_backpressure_from_another_group,
    #[ignore = "long"]
    an_outage_long_after_a_fault_meets_no_bound,
    retries_that_retention_always_deletes_are_no_outage,
];

const SHOP: &str = r#"
duration = "60s"
warm_start = true
topics = [{ name = "orders", config = { "min.insync.replicas" = 2 } }, { name = "invoices" }]
producers = [{ name = "shop", topic = "orders", rate = 10 }]
workers = [{ name = "billing", topics = ["orders"] }]
"#;

const ACKS_1: &str = "--set producers.shop.config.acks=1";
const ISOLATED_LEADER: &str = r#"faults = [{ at = "20s", for = "25s", partition = [["leader of orders/0"]] }]"#;

fn run(dir: &TestDir, scenario: &str, flags: &str, exit: i32) -> Value {
    dir.write("shop.toml", scenario);
    let command = format!("run shop.toml --seed 0 --json --no-keep {flags}");
    dir.real(command.trim_end()).ended(exit).first_json()
}

fn number(value: &Value) -> f64 {
    value.as_f64().expect("a number")
}

fn recovery(line: &Value, group: &str) -> f64 {
    number(&line["record_counts"]["groups"][group]["recovery"])
}

fn recovery_sees_records_that_are_lost_or_not_committed(dir: &TestDir) {
    let measures = "measures = [{ that = 'recovery(billing)', below = '10s' }, { that = 'gap(orders)' }]";
    let stalled = SHOP.replacen("name = \"orders\",", "name = \"orders\", replicas = [[1, 2]],", 1);
    for (scenario, faults, is_lost) in [
        (SHOP, ISOLATED_LEADER, true),
        (
            &stalled,
            "faults = [{ at = '20s', for = '25s', stop = 'broker 2' }]",
            false,
        ),
    ] {
        let line = run(dir, &format!("{scenario}{faults}\n{measures}"), ACKS_1, 1);
        let topic = &line["record_counts"]["topics"]["orders"];
        assert_eq!(number(&topic["lost"]) > 200.0, is_lost, "{line}");
        assert_eq!(
            number(&line["measures"][0]["value"]).round(),
            (recovery(&line, "billing") * 1e3).round()
        );
        let gap = number(&line["measures"][1]["value"]) / 1e3;
        for seconds in [recovery(&line, "billing"), gap, number(&topic["longest_outage"])] {
            assert!((24.0..27.0).contains(&seconds), "{line}");
        }
    }
}

fn recovery_is_not_hidden_by_a_burst_nor_made_by_a_step(dir: &TestDir) {
    let with = |schedule: &str, fault: &str| {
        let scenario = SHOP.replace("rate = 10", &format!("rate = 10, schedule = [{schedule}]"));
        let scenario = scenario.replace(
            r#"["orders"] }"#,
            r#"["orders"], processing = "10ms", commit = "auto" }"#,
        );
        let text = format!("{scenario}faults = [{{ at = '40s', for = '6s', {fault} }}]");
        let line = run(dir, &text, "", 0);
        recovery(&line, "billing")
    };
    let outage = with("{ at = '28s', rate = 1000, for = '1s' }", "pause = 'client billing/1'");
    assert!((6.0..8.0).contains(&outage), "{outage}");
    assert_eq!(
        with("{ at = '42s', rate = 60 }", "stop = 'a follower of orders/0'"),
        0.0
    );
}

fn recovery_of_a_later_stage_includes_the_earlier_one(dir: &TestDir) {
    let stages = r#"program = "transform", output_topic = "invoices" }, { name = "mailer", topics = ["invoices"] }"#;
    let scenario = SHOP.replace(r#"["orders"] }"#, &format!(r#"["orders"], {stages}"#));
    let more = r#"faults = [{ at = "20s", for = "15s", pause = "client billing/1" }]
        measures = [{ that = "processed_latency(mailer).max" }]"#;
    let line = run(dir, &format!("{scenario}{more}"), "", 0);
    assert!((15.0..17.0).contains(&recovery(&line, "mailer")), "{line}");
    assert!(number(&line["measures"][0]["value"]) > 14_000.0, "{line}");
    assert!(
        (8.0..12.0).contains(&number(&line["figures"][0]["useful_throughput"])),
        "{line}"
    );
}

fn recovery_sees_an_open_transaction_and_dead_letters(dir: &TestDir) {
    let config = r#"config = { "transactional.id" = "b", "transaction.timeout.ms" = 20000 }"#;
    let blocker = format!(
        "{{ name = 'batch', topic = 'orders', rate = 20, start = '19s', transactions.duration = '2s', {config} }}"
    );
    let scenario = SHOP.replace("rate = 10 }", &format!("rate = 10 }}, {blocker}"));
    let fault = "faults = [{ at = '20s', for = '30s', pause = 'client batch/1' }]";
    let on_time = |isolation: &str| {
        let flags = format!("--set workers.billing.consumer.isolation.level={isolation}");
        let measures = "measures = [{ that = 'on_time(billing)', within = '5s', from = '22s', until = '30s' }]";
        let line = run(dir, &format!("{scenario}{fault}\n{measures}"), &flags, 0);
        assert!(recovery(&line, "billing") >= 19.0, "{line}");
        number(&line["measures"][0]["value"])
    };
    assert_eq!(on_time("read_committed"), 0.0);
    assert!(on_time("read_uncommitted") > 20.0);

    let program =
        r#"["orders"], program = "blocking-retry", attempts = 1, dead_letter_topic = "invoices", service = "db" }"#;
    let more = "services = [{ name = 'db' }]\nfaults = [{ at = '20s', for = '20s', service_down = 'db' }]";
    let line = run(dir, &(SHOP.replace(r#"["orders"] }"#, program) + more), "", 0);
    assert!((19.0..21.0).contains(&recovery(&line, "billing")), "{line}");
}

fn on_time_counts_a_record_that_was_given_up_as_late(dir: &TestDir) {
    let objective = "measures = [{ that = 'on_time(billing)', within = '20s', above = 100 }]";
    let scenario = format!("{SHOP}{ISOLATED_LEADER}\n{objective}").replace("25s", "8s");
    assert_eq!(run(dir, &scenario, "", 0)["measures"][0]["value"], 100.0);
    let line = run(dir, &scenario.replace("8s", "25s"), ACKS_1, 1);
    let topic = &line["record_counts"]["topics"]["orders"];
    let expected = 100.0 - 100.0 * number(&topic["lost"]) / number(&topic["acknowledged"]);
    assert!(
        (number(&line["measures"][0]["value"]) - expected).abs() < 0.001,
        "{line}"
    );
    run(dir, &format!("{scenario}\nevidence = 'wire'"), "", 2);
}

fn on_time_needs_a_time_and_a_bound_in_per_cent(dir: &TestDir) {
    for (entry, message) in [
        ("'on_time(billing)', above = 99", "`on_time` needs `within`"),
        ("'on_time(billing)', within = '5s', above = 0.999", "is in per cent"),
        ("'lag(billing)', within = '5s'", "only `on_time` has `within`"),
    ] {
        dir.write("shop.toml", &format!("{SHOP}measures = [{{ that = {entry} }}]"));
        dir.real("run shop.toml").ended(64).prints(message);
    }
}

fn a_bound_is_not_met_by_the_survivors_alone(dir: &TestDir) {
    let timeouts =
        "--set producers.shop.config.delivery.timeout.ms=900 --set producers.shop.config.request.timeout.ms=800";
    let with = |that: &str, exit| {
        let fault = "faults = [{ at = '20s', for = '4s', pause = 'leader of orders/0' }]";
        let scenario = format!("{SHOP}{fault}\nmeasures = [{{ that = '{that}', below = '5s' }}]");
        run(dir, &scenario, timeouts, exit)["measures"][0].clone()
    };
    for that in ["publish_latency(orders).max", "publish_latency(shop).p99"] {
        let measured = with(that, 2);
        assert_eq!(measured["met"], Value::Null);
        assert!(
            measured["evidence"]
                .to_string()
                .contains(" failed, which could have broken"),
            "{measured}"
        );
    }
    assert_eq!(
        with("publish_latency(orders).p50", 0)["met"],
        true,
        "too few failed to move the median"
    );
}

fn a_bound_is_not_met_while_its_breach_is_open(dir: &TestDir) {
    let more = "faults = [{ at = '40s', for = 'LENGTH', pause = 'client billing/1' }]\nmeasures = [{ that = BOUND }]";
    for bound in [
        "'lag(billing)', below = 50, for = '30s'",
        "'processed_latency(billing).max', below = '30s'",
    ] {
        for (length, exit) in [("20s", 2), ("10s", 0)] {
            let text = format!("{SHOP}{}", more.replace("LENGTH", length).replace("BOUND", bound));
            run(dir, &text, "", exit);
        }
    }
}

fn a_backlog_in_another_group_hides_no_open_breach(dir: &TestDir) {
    let scenario = r#"
        duration = "60s"
        warm_start = true
        topics = [{ name = "orders" }, { name = "invoices" }]
        producers = [
          { name = "shop", topic = "orders", rate = 10 },
          { name = "till", topic = "invoices", rate = 10, schedule = [{ at = "32s", rate = 200, for = "1s" }] },
        ]
        workers = [{ name = "billing", topics = ["orders"] }, { name = "audit", topics = ["invoices"], processing = "50ms" }]
        faults = [{ at = "40s", for = "LENGTH", pause = "client billing/1" }]
        measures = [{ that = "processed_latency().max", below = "30s" }]"#;
    for (length, exit) in [("20s", 2), ("10s", 0)] {
        let line = run(dir, &scenario.replace("LENGTH", length), "", exit);
        assert_eq!(line["figures"][0]["recoveries"][0]["unfinished"], "already_late");
    }
}

fn throughput_leaves_out_aborted_records(dir: &TestDir) {
    let producer =
        r#"rate = 20, config = { "transactional.id" = "s" }, transactions = { duration = "200ms", abort_rate = 0.5 }"#;
    let objective = "measures = [{ that = 'on_time(billing)', within = '2s', above = 100 }]";
    let scenario = SHOP.replace("rate = 10", producer) + objective;
    for isolation in ["read_uncommitted", "read_committed"] {
        let flags = format!("--set workers.billing.consumer.isolation.level={isolation}");
        let line = run(dir, &scenario, &flags, 0);
        assert!(
            (8.0..12.0).contains(&number(&line["figures"][0]["useful_throughput"])),
            "{line}"
        );
    }
}

fn a_call_that_takes_effect_twice_is_repeated(dir: &TestDir) {
    let program = r#"["orders"], service = "pay", program = "blocking-retry", attempts = 0, backoff = "10ms" }"#;
    for (ambiguous, expected) in [("1.0", 70.0..150.0), ("0.0", 0.0..1.0)] {
        let service = format!("services = [{{ name = 'pay', failure = 0.2, ambiguous = {ambiguous} }}]");
        let line = run(dir, &(SHOP.replace(r#"["orders"] }"#, program) + &service), "", 0);
        assert!(
            expected.contains(&number(&line["record_counts"]["groups"]["billing"]["repeated"])),
            "{line}"
        );
    }
}

fn a_deleted_record_that_a_reset_would_skip_has_both_causes(dir: &TestDir) {
    let scenario = SHOP.replace(r#"["orders"] }"#, r#"["orders"], start = "40s" }"#);
    let scenario = format!("{scenario}faults = [{{ at = '20s', delete_records = {{ topic = 'orders' }} }}]");
    let group = |reset: &str| {
        let flags = format!("--set workers.billing.consumer.auto.offset.reset={reset}");
        let line = run(dir, &scenario, &flags, 0);
        line["record_counts"]["groups"]["billing"].clone()
    };
    let (earliest, latest) = (group("earliest"), group("latest"));
    assert_eq!(
        earliest["causes"]["skipped"],
        serde_json::json!({ "delete_records": earliest["skipped"] })
    );
    assert_eq!(
        latest["causes"]["skipped"],
        serde_json::json!({ "delete_records": earliest["skipped"], "started_at_latest": latest["skipped"] })
    );
}

fn records_are_exported_with_their_text_as_text(dir: &TestDir) {
    let scenario = SHOP.replace(r#"name = "billing""#, r#"name = "billing", group = '=SUM(1,"2")'"#);
    dir.write("shop.toml", &format!("{scenario}{ISOLATED_LEADER}"));
    let output = dir.real(&format!(
        "replay shop.toml --seed 0 {ACKS_1} --records records.csv --json"
    ));
    let line = output.ended(0).first_json();
    let text = dir.text("records.csv");
    let rows = Vec::from_iter(text.lines().skip(1));
    assert!(
        rows.iter().all(|row| row.starts_with(r#""'=SUM(1,""2"")","orders","#)),
        "{}",
        rows[0]
    );
    let topic = &line["record_counts"]["topics"]["orders"];
    assert_eq!(rows.len(), topic["acknowledged"]);
    assert_eq!(
        rows.iter().filter(|row| row.contains(",lost,lost,acks_one,")).count(),
        topic["lost"]
    );
}

fn an_export_is_refused_before_the_trial_runs(dir: &TestDir) {
    dir.write("shop.toml", SHOP);
    let output = dir.real("replay shop.toml --seed 0 --records shop.toml/records.csv");
    output.ended(64).prints("failed to write to shop.toml/records.csv");
    let output = dir.real("replay shop.toml --seed 0 --set producers.shop.rate=20000 --records records.csv");
    output.ended(64).prints("exports at most 1,000,000");
}

fn a_second_fault_hides_no_outage(dir: &TestDir) {
    let faults = "faults = [{ at = '15s', for = '30s', stop = 'client billing/1' }, { at = '30s', delete_records.topic = 'orders' }]";
    let line = run(dir, &format!("{SHOP}{faults}"), "", 0);
    assert!(
        number(&line["record_counts"]["groups"]["billing"]["skipped"]) > 100.0,
        "{line}"
    );
    assert!(recovery(&line, "billing") > 30.0, "{line}");
}

fn recovery_needs_load_and_ignores_warm_up(dir: &TestDir) {
    let more = "faults = [{ at = '20s', for = '15s', pause = 'client billing/1' }]
        measures = [{ that = 'recovery(billing)', below = '20s' }]";
    let scenario = format!("{SHOP}{more}");
    assert!(recovery(&run(dir, &scenario, "--set warm_up=40s", 0), "billing") >= 15.0);
    let text = scenario.replace("rate = 10", "rate = 10, schedule = [{ at = '30s', rate = 0 }]");
    run(dir, &text, "", 2);
}

fn a_later_stage_meets_no_bound_without_the_records_of_the_earlier_one(dir: &TestDir) {
    let run = |program: &str, stop: &str, measure: &str, exit| {
        let stages = format!(
            "program = '{program}', output_topic = 'invoices'{stop} }}, {{ name = 'mailer', topics = ['invoices'] }}"
        );
        let scenario = SHOP.replace(r#"["orders"] }"#, &format!(r#"["orders"], {stages}"#));
        run(dir, &format!("{scenario}measures = [{{ that = {measure} }}]"), "", exit);
    };
    let (latency, on_time) = (
        "'processed_latency(mailer).p99', below = '2s'",
        "'on_time(mailer)', within = '2s', above = 99",
    );
    run("transform", "", latency, 0);
    run("transform", ", stop = '30s'", latency, 2);
    run("transform", "", on_time, 0);
    run("transform", ", stop = '30s'", on_time, 1);
    run("aggregator", ", stop = '30s'", on_time, 2);
}

fn the_wire_meets_no_bound_that_it_cannot_see(dir: &TestDir) {
    let wire = |more: &str, flags: &str, exit| run(dir, &format!("{SHOP}evidence = 'wire'\n{more}"), flags, exit);
    let gap = "faults = [{ at = '20s', for = '15s', partition = [['client shop/1'], ['all']] }]
        measures = [{ that = 'gap(orders)', below = '40s' }]";
    let timeouts =
        "--set producers.shop.config.delivery.timeout.ms=3000 --set producers.shop.config.request.timeout.ms=2000";
    wire(gap, "", 0);
    wire(gap, timeouts, 2);
    for measure in ["'processed(billing).mean', above = 2", "'pause(billing)', below = '5s'"] {
        wire(&format!("measures = [{{ that = {measure} }}]"), "", 2);
    }
}

fn the_wire_shows_records_that_a_group_gave_up(dir: &TestDir) {
    let share = SHOP.replace(r#"["orders"] }"#, r#"["orders"], share = {}, service = "db" }"#);
    let more = "evidence = 'wire'\ncluster.version = '4.4'\nservices = [{ name = 'db' }]
        faults = [{ at = '20s', for = '20s', service_down = 'db' }]";
    let line = run(dir, &(share + more), "", 0);
    assert!((19.0..22.0).contains(&recovery(&line, "billing")), "{line}");

    let more = "evidence = 'wire'\nmeasures = [{ that = 'time_lag(billing)', below = '40s' }]
        faults = [{ at = '20s', for = '20s', stop = 'client billing/1' }, RESET]";
    let reset = "{ at = '35s', reset_offsets = { group = 'billing', topic = 'orders', to = 'latest' } }";
    run(dir, &format!("{SHOP}{}", more.replace("RESET", "")), "", 0);
    run(dir, &format!("{SHOP}{}", more.replace("RESET", reset)), "", 2);
}

fn the_wire_shows_the_lag_of_a_consumer_that_starts_again(dir: &TestDir) {
    let scenario = SHOP.replace("workers", "consumers").replace(
        r#"topics = ["orders"]"#,
        "topic = 'orders', config = { 'auto.offset.reset' = 'earliest' }",
    );
    let scenario = scenario + "evidence = 'wire'\nmeasures = [{ that = 'time_lag(billing)', below = '20s' }]\n";
    for (fault, exit) in [("pause", 0), ("kill", 1)] {
        let faults = format!("faults = [{{ at = '30s', for = '5s', {fault} = 'client billing/1' }}]");
        run(dir, &format!("{scenario}{faults}"), "", exit);
    }
}

fn an_unanswered_request_is_no_gap_once_writes_go_on(dir: &TestDir) {
    let config = "config = { 'delivery.timeout.ms' = 1100, 'request.timeout.ms' = 1000 }";
    let scenario = SHOP.replace("rate = 10", &format!("rate = 10, stop = '50s', {config}"));
    let scenario = scenario + "evidence = 'wire'\nmeasures = [{ that = 'gap(orders)', from = '40s', below = '5s' }]\n";
    for (fault, exit) in [("at = '10s', for = '10s'", 0), ("at = '45s'", 1)] {
        let faults = format!("faults = [{{ {fault}, partition = [['client shop/1']] }}]");
        run(dir, &format!("{scenario}{faults}"), "", exit);
    }
}

fn recovery_sees_an_outage_at_a_low_rate(dir: &TestDir) {
    let quiet = SHOP.replace("60s", "100s").replace(
        "rate = 10",
        "rate = 10, schedule = [{ at = '19s', rate = 0, for = '20s' }]",
    );
    let text = quiet + "faults = [{ at = '20s', restart = 'client billing/1' }]";
    let line = run(dir, &text, "", 0);
    assert!(recovery(&line, "billing") > 40.0, "{line}");

    let program =
        r#"["orders"], program = "blocking-retry", attempts = 4, backoff = "10ms", failure = 0.3, service = "db" }"#;
    let rare = SHOP.replace("60s", "200s").replace("rate = 10", "rate = 0.3");
    let more = "services = [{ name = 'db' }]\nfaults = [{ at = '100s', for = '30s', service_down = 'db' }]";
    let line = run(dir, &(rare.replace(r#"["orders"] }"#, program) + more), "", 0);
    assert!(recovery(&line, "billing") > 20.0, "{line}");
}

fn a_burst_during_a_fault_is_not_blamed_on_it(dir: &TestDir) {
    assert_burst_is_not_blamed(dir, "at = '35s', rate = 500", "10ms", "20s", "load_rose");
}

fn a_backlog_before_a_fault_is_not_blamed_on_it(dir: &TestDir) {
    assert_burst_is_not_blamed(dir, "at = '20s', rate = 300", "50ms", "32s", "already_late");
}

/// Asserts that a harmless fault near a burst leaves recovery unfinished for `reason`, and that a harmful one fails.
fn assert_burst_is_not_blamed(dir: &TestDir, burst: &str, processing: &str, fault_at: &str, reason: &str) {
    let rate = format!("rate = 10, schedule = [{{ {burst}, for = '1s' }}]");
    let workers = format!(r#"["orders"], processing = "{processing}" }}"#);
    let scenario = SHOP.replace("rate = 10", &rate).replace(r#"["orders"] }"#, &workers);
    let with = |fault: &str, exit| {
        let faults = format!("faults = [{{ at = '{fault_at}', for = '25s', {fault} }}]");
        let measures = "measures = [{ that = 'recovery(billing)', below = '5s' }]";
        run(dir, &format!("{scenario}{faults}\n{measures}"), "", exit)
    };
    let harmless = with("stop = 'a follower of orders/0'", 2);
    assert_eq!(harmless["figures"][0]["recoveries"][0]["unfinished"], reason);
    with("pause = 'client billing/1'", 1);
}

fn an_abort_that_a_worker_chooses_is_no_outage(dir: &TestDir) {
    let program = r#"["orders"], program = "transform", output_topic = "invoices", commit = "transaction", processing = "1ms", ABORTS }"#;
    let aborts = "transactions = { duration = '3s', abort_rate = 0.15 }";
    let scenario = SHOP
        .replace("60s", "150s")
        .replace(r#"["orders"] }"#, &program.replace("ABORTS", aborts));
    let with = |fault: &str| {
        let text = format!("{scenario}faults = [{{ at = '60s', for = '60s', {fault} }}]");
        let line = run(dir, &text, "", 0);
        assert!(
            number(&line["record_counts"]["topics"]["invoices"]["aborted"]) > 0.0,
            "{line}"
        );
        number(&line["figures"][0]["recoveries"][0]["seconds"])
    };
    assert_eq!(with("slow_program = { target = 'client billing/1', factor = 2 }"), 0.0);
    assert!(with("kill = 'leader of invoices/0'") > 7.0);
}

fn recovery_sees_backpressure_from_another_group(dir: &TestDir) {
    let scenario = SHOP
        .replace("60s", "120s")
        .replace(
            "rate = 10",
            "rate = 10, backpressure = { group = 'billing', lag = 400 }",
        )
        .replace("workers = [", "workers = [{ name = 'audit', topics = ['orders'] }, ");
    let scenario = scenario + "faults = [{ at = '20s', restart = 'client billing/1' }]";
    let longer_session = "--set workers.billing.consumer.session.timeout.ms=60000";
    let line = run(dir, &scenario, longer_session, 0);
    assert!(recovery(&line, "audit") > 45.0, "{line}");
    let line = run(dir, &scenario.replace("lag = 400", "lag = 4000"), longer_session, 0);
    assert_eq!(recovery(&line, "audit"), 0.0, "{line}");
}

fn throughput_of_an_unread_topic_leaves_out_duplicates(dir: &TestDir) {
    let scenario = "duration = '60s'\ntopics = [{ name = 'orders' }]
        producers = [{ name = 'shop', topic = 'orders', rate = 10, config = CONFIG }]
        faults = [{ at = '10s', for = '20s', drop = { api = 'Produce', response = true, FROM_TO } }]";
    let config = "{ 'enable.idempotence' = false, 'request.timeout.ms' = 1000 }";
    let scenario = scenario.replace("FROM_TO", "from = 'leader of orders/0', to = 'client shop/1'");
    let line = run(dir, &scenario.replace("CONFIG", config), "", 0);
    let orders = &line["record_counts"]["topics"]["orders"];
    assert!(number(&orders["duplicated"]) > 0.0, "{orders}");
    // The period over which throughput is measured begins with the first send.
    let period = number(&orders["acknowledged"]) / number(&line["figures"][0]["useful_throughput"]);
    assert!((58.0..=60.0).contains(&period), "{period}");
}

fn time_lag_is_not_met_by_deleting_the_inputs_of_an_abort(dir: &TestDir) {
    let program = r#"["orders"], program = "transform", output_topic = "invoices", commit = "transaction", TXN }"#;
    let program = program.replace("TXN", "transactions = { duration = '5s' }");
    let scenario = SHOP
        .replace(r#"["orders"] }"#, &program)
        .replace("rate = 10", "rate = 10, stop = '20s'");
    let more = "measures = [{ that = 'time_lag(billing)', below = '100s' }]
        faults = [{ at = '20.5s', restart = 'client billing/1' }, DELETE]";
    let delete = "{ at = '22s', delete_records = { topic = 'orders' } }";
    run(dir, &format!("{scenario}{}", more.replace("DELETE", "")), "", 0);
    run(dir, &format!("{scenario}{}", more.replace("DELETE", delete)), "", 2);
}

/// The topic is recreated with one partition. The owners of the other partitions wait a minute for their commits, and
/// the rebalance that follows takes another minute. Whether the outage starts at once depends on the group leader, so
/// the test checks that several seeds all miss the bound.
fn an_outage_long_after_a_fault_meets_no_bound(dir: &TestDir) {
    let scenario = r#"
        duration = "150s"
        warm_start = true
        topics = [{ name = "orders", partitions = 6 }]
        producers = [{ name = "shop", topic = "orders", rate = 1 }]
        workers = [{ name = "billing", topics = ["orders"], count = 6, consumer = { "partition.assignment.strategy" = "roundrobin" } }]
        faults = [{ at = "20s", for = "5s", delete_topic = "orders" }]
        measures = [{ that = "recovery(billing)", below = "20s" }]"#;
    dir.write("shop.toml", scenario);
    let command = "run shop.toml --seeds 0..6 --no-keep";
    dir.real(command)
        .ended(1)
        .prints("met in 0 of 6")
        .prints("records became late long after the fault had ended");
    dir.real(&format!("{command} --set cluster.config.num.partitions=6"))
        .ended(0)
        .prints("met in 6 of 6");
}

fn retries_that_retention_always_deletes_are_no_outage(dir: &TestDir) {
    let scenario = r#"
        duration = "100s"
        warm_start = true
        cluster.config = { "log.retention.check.interval.ms" = 1000, "log.retention.ms" = 2000, "log.roll.ms" = 1000 }
        topics = [{ name = "orders", partitions = 6 }, { name = "retries" }, { name = "dead" }]
        producers = [{ name = "shop", topic = "orders", rate = 5, keys = { distribution = "uniform", count = 100 } }]
        faults = [{ at = "40s", for = "30s", FAULT }]
        [[workers]]
        name = "billing"
        topics = ["orders"]
        count = 6
        program = "retry-topic"
        retry_topic = "retries"
        dead_letter_topic = "dead"
        attempts = 20
        backoff = "30s"
        failure = 0.9
        consumer = { "auto.offset.reset" = "latest" }"#;
    let with = |fault| {
        let line = run(dir, &scenario.replace("FAULT", fault), "", 0);
        number(&line["figures"][0]["recoveries"][0]["seconds"])
    };
    assert!(with("stop = 'a follower of retries/0'") < 1.0);
    assert!(with("kill = 'client billing/1'") > 30.0);
}
