//! A requirement is met only with evidence: faults must happen under load, groups must finish, and `latest` must point
//! to the latest run.

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    a_fault_is_tested_only_if_it_meets_load,
    a_fault_is_tested_only_if_it_can_affect_the_load,
    a_busy_topic_does_not_test_the_recovery_of_an_idle_one,
    a_group_that_has_stopped_does_not_recover,
    records_that_went_elsewhere_or_were_never_sent_are_no_load,
    a_measure_is_not_met_by_leaving_out_its_fault_or_having_no_record,
    a_baseline_notices_what_is_no_longer_run,
    a_fault_that_no_seed_draws_keeps_its_number,
    a_group_beyond_the_end_of_a_recreated_topic_has_not_caught_up,
    records_below_a_position_from_a_deleted_topic_are_skipped,
    a_grid_keeps_no_bound_that_it_did_not_check,
    an_incomplete_command_leaves_no_pass_in_its_folder,
    latest_stands_for_the_last_command_or_for_none,
    a_command_can_read_through_latest,
    a_baseline_may_have_a_byte_order_mark,
    a_comparison_names_the_loss_that_was_fixed,
    a_drill_tells_a_group_from_its_topic,
    #[ignore = "long"]
    a_drill_notices_a_setting_that_got_worse,
    a_limit_that_only_a_probing_load_exceeds_is_not_checked,
];

const SHOP: &str = r#"
duration = "50s"
warm_start = true
topics = [{ name = "orders", config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "shop", topic = "orders", rate = 10 }]
workers = [{ name = "billing", topics = ["orders"] }]
"#;

const RUN: &str = "run shop.toml --seed 0";

fn a_fault_is_tested_only_if_it_meets_load(dir: &TestDir) {
    let stops = "--set producers.shop.stop=20s";
    for (at, flags, exit) in [
        ("25s", "--no-keep", 0),
        ("25s", stops, 2),
        ("25s", &format!("{stops} --set workers.billing.processing=400ms"), 0),
        ("49990ms", "--no-keep", 2),
        ("48s", "--no-keep", 0),
    ] {
        let scenario = format!("{SHOP}faults = [{{ at = '{at}', kill = 'leader of orders/0' }}]");
        dir.write("shop.toml", &scenario);
        let output = dir.real(&format!("{RUN} {flags}")).ended(exit);
        assert_eq!(
            output.out.contains("fault 1 (kill): it met no load"),
            exit == 2,
            "{}",
            output.out
        );
    }
}

fn a_fault_is_tested_only_if_it_can_affect_the_load(dir: &TestDir) {
    let scenario = SHOP.replace("topics = [{ name", "topics = [{ name = 'logs' }, { name");
    let scenario = scenario.replace("workers = [", "workers = [{ name = 'audit', topics = ['logs'] }, ");
    let quota = |client| format!("quota = {{ client_id = '{client}', producer_byte_rate = '100B/s' }}");
    let link = |share| format!("link = {{ from = 'broker 1', to = 'broker 2', drop = {share} }}");
    let slow = "slow_program = { target = 'client billing/1', factor = 5 }";
    let pause = "pause = 'client billing/1'";
    const SECOND_SHOP: &str = "--set producers.shop.stop=12s --set workers.billing.processing=1s";
    // Each pair is a fault that tests nothing, and the smallest change that makes it a real test.
    for (idle, tested) in [
        (("pause = 'leader of logs/0'", ""), ("pause = 'leader of orders/0'", "")),
        (("pause = 'client audit/1'", ""), (pause, "")),
        (
            (pause, "--set workers.billing.start=40s"),
            (pause, "--set workers.billing.start=15s"),
        ),
        (
            (pause, "--set producers.shop.start=34s"),
            (pause, "--set producers.shop.start=24s"),
        ),
        (
            ("delete_records = { topic = 'logs' }", ""),
            ("delete_records = { topic = 'orders' }", ""),
        ),
        (
            ("pause = 'client shop/1'", SECOND_SHOP),
            ("pause = 'client shop/1'", ""),
        ),
        ((slow, ""), (slow, "--set workers.billing.processing=1ms")),
        ((&quota("nobody"), ""), (&quota("<default>"), "")),
        ((&link(0.0), ""), (&link(0.1), "")),
    ] {
        for ((fault, flags), exit) in [(idle, 2), (tested, 0)] {
            let text = format!("{scenario}faults = [{{ at = '20s', for = '5s', {fault} }}]");
            dir.write("shop.toml", &text);
            let output = dir.real(format!("{RUN} --no-keep {flags}").trim_end()).ended(exit);
            assert_eq!(
                output.out.contains("not checked: shop: fault 1"),
                exit == 2,
                "{fault} {flags}"
            );
        }
    }
}

fn records_that_went_elsewhere_or_were_never_sent_are_no_load(dir: &TestDir) {
    let with = |faults: &str, keys: u32| {
        let scenario = SHOP.replace("config = {", "partitions = 3, config = {");
        dir.write("shop.toml", &format!("{scenario}faults = [{faults}]"));
        let keys = format!("--set producers.shop.keys={{distribution='uniform',count={keys}}}");
        let output = dir.real(&format!("{RUN} --no-keep {keys}"));
        let idle = output.out.matches("it met no load").count();
        output.ended(if idle > 0 { 2 } else { 0 });
        idle
    };
    let pause =
        |partition| format!("{{ at = '2{partition}s', for = '500ms', pause = 'leader of orders/{partition}' }}");
    let of_each = [0, 1, 2].map(pause).join(", ");
    assert_eq!(with(&of_each, 1), 2);
    assert_eq!(with(&of_each, 100), 0);
    for (length, idle) in [("30s", 1), ("5s", 0)] {
        let faults = format!(
            "{{ at = '10s', for = '{length}', kill = 'client shop/1' }}, {}",
            pause(0)
        );
        assert_eq!(with(&faults, 100), idle);
    }
}

fn a_measure_is_not_met_by_leaving_out_its_fault_or_having_no_record(dir: &TestDir) {
    let scenario = SHOP.replace(
        "rate = 10 }",
        "rate = 10 }, { name = 'late', topic = 'orders', rate = 1 }",
    );
    let more = "faults = [{ at = '20s', for = '2s', pause = 'leader of orders/0' }]
                measures = [{ that = 'publish_latency(orders)', below = '9s' }, { that = 'failed(late)', below = 1 }]";
    dir.write("shop.toml", &(scenario + more));
    dir.real(&format!("{RUN} --set warm_up=15s")).ended(0);
    dir.real(&format!("{RUN} --set warm_up=39s"))
        .ended(2)
        .prints("it leaves out `warm_up`");
    dir.real(&format!("{RUN} --set producers.late.rate=0"))
        .ended(2)
        .prints("the producers sent no record");
}

fn a_baseline_notices_what_is_no_longer_run(dir: &TestDir) {
    let scenario = SHOP.replace("topics = [{ name", "topics = [{ name = 'refunds' }, { name");
    let scenario = scenario.replace(r#"topic = "orders", rate"#, "topics = ['orders', 'refunds'], rate");
    let text = scenario.replace(r#"["orders"] }"#, "['orders', 'refunds'] }");
    dir.write("shop.toml", &text);
    let run = |flags: &str| dir.real(&format!("run shop.toml --seeds 0..4 --no-keep {flags}"));
    run("--out before").ended(0);
    run("--baseline before").ended(0);
    run("--baseline before --set workers.billing.topics=['orders']").prints("group billing no longer reads refunds");
    run("--shard 1/2 --out half").ended(0);
    dir.real("report half").ended(2).prints("this is one shard");
    dir.real("report before").ended(0);
}

fn a_group_that_has_stopped_does_not_recover(dir: &TestDir) {
    let more = "faults = [{ at = '25s', for = '5s', stop = 'broker 1' }]
                measures = [{ that = 'recovery(billing)', below = '15s' }]";
    dir.write("shop.toml", &format!("{SHOP}{more}"));
    let output = dir.real(&format!("{RUN} --set workers.billing.stop=20s")).ended(2);
    output.prints("no fault in its period met the group's load");
    dir.real(&format!("{RUN} --set workers.billing.stop=48s")).ended(0);
}

fn a_busy_topic_does_not_test_the_recovery_of_an_idle_one(dir: &TestDir) {
    let scenario = SHOP.replace("topics = [{ name", "topics = [{ name = 'logs' }, { name");
    let scenario = scenario.replace(
        "rate = 10 }",
        "rate = 10, stop = '20s' }, { name = 'agent', topic = 'logs', rate = 5 }",
    );
    let more = "faults = [{ at = '25s', for = '5s', stop = 'broker 1' }]
                measures = [{ that = 'recovery(billing)', below = '5s' }]";
    dir.write("shop.toml", &(scenario + more));
    let output = dir.real(RUN).ended(2);
    output.prints("no fault in its period met the group's load");
    assert_eq!(output.last_line(), "inconclusive; 1 requirement not checked");
    dir.real(&format!("{RUN} --set producers.shop.stop=45s")).ended(0);
}

fn a_fault_that_no_seed_draws_keeps_its_number(dir: &TestDir) {
    let faults = "faults = [{ at = '20s', for = '1s', pause = 'broker 1', sometimes = SHARE },
                            { at = '30s', for = '1s', stop = 'broker 2' }]";
    let with = |share: &str| {
        dir.write("shop.toml", &format!("{SHOP}{}", faults.replace("SHARE", share)));
        dir.real("run shop.toml --seeds 0..8 --no-keep")
    };
    with("0.000001")
        .ended(2)
        .prints("not checked: shop: fault 1 (pause): no seed drew it");
    assert_eq!(with("0.5").ended(0).last_line(), "passed; 2 requirements met");
}

fn a_group_beyond_the_end_of_a_recreated_topic_has_not_caught_up(dir: &TestDir) {
    // After a change of leader, the committed offset has an epoch that the new topic never reaches.
    let failover = "{ at = '12s', for = '12s', kill = 'leader of orders/0' },";
    for (failover, exit) in [(failover, 1), ("", 0)] {
        let faults = format!("faults = [{failover} {{ at = '40s', for = '2s', delete_topic = 'orders' }}]");
        dir.write("shop.toml", &format!("{SHOP}{faults}"));
        let output = dir.real(RUN).ended(exit);
        assert_eq!(output.out.contains("never-caught-up"), exit == 1, "{}", output.out);
    }
}

fn records_below_a_position_from_a_deleted_topic_are_skipped(dir: &TestDir) {
    // The topic is recreated with one partition, so commits for the other partition block the group until the load is
    // over.
    let scenario = SHOP.replace(
        r#"["orders"] }"#,
        "['orders'], consumer = { 'group.protocol' = 'consumer' } }",
    );
    let scenario = scenario.replace(r#"config = { "min.insync.replicas" = 2 }"#, "partitions = 2");
    let scenario = scenario.replace(
        "rate = 10",
        "rate = 10, keys = { distribution = 'uniform', count = 1000 }",
    );
    let more = "forbid = ['skipped']\nfaults = [{ at = '45s', for = '2s', delete_topic = 'orders' }]";
    dir.write("shop.toml", &(scenario + more));
    let trial = &dir.real(&format!("{RUN} --json")).ended(1).json()[0];
    let group = &trial["record_counts"]["groups"]["billing"];
    assert_eq!(group["remaining"], 0, "{group}");
    assert_eq!(
        group["causes"]["skipped"]["recreated_topic"], group["skipped"],
        "{group}"
    );
}

fn an_incomplete_command_leaves_no_pass_in_its_folder(dir: &TestDir) {
    dir.scenario("good", "nothing", "");
    for (failing, exit) in [
        ("hunt scenarios --out out", 64),
        ("run scenarios --out out --seed 1 --seeds 0..2", 64),
        ("run --help", 0),
    ] {
        dir.trial("run scenarios --out out").ended(0);
        dir.trial(failing).ended(exit);
        assert_eq!(
            dir.files().contains(&"out/summary.json".to_owned()),
            exit == 0,
            "{failing}"
        );
    }
}

fn a_grid_keeps_no_bound_that_it_did_not_check(dir: &TestDir) {
    let more = "faults = [{ at = '25s', for = '5s', stop = 'broker 1' }]
                measures = [{ that = 'recovery(billing)', below = '9s' }]";
    dir.write("shop.toml", &format!("{SHOP}{more}"));
    let output = dir.real("run shop.toml --seed 0 --vary producers.shop.stop=15s,45s");
    output.ended(2).prints("1 of 2 settings kept all bounds");
}

fn latest_stands_for_the_last_command_or_for_none(dir: &TestDir) {
    dir.scenario("good", "nothing", "");
    dir.scenario("bad", "loses/2", "");
    let report = || dir.trial("report");
    for failing in [
        "run scenarios/good.toml --set nonsense=1",
        "hunt missing.toml",
        "drill --nonsense",
    ] {
        dir.trial("run scenarios/good.toml").ended(0);
        report().ended(0);
        dir.trial(failing).ended(64);
        report().ended(64);
    }
    dir.trial("run scenarios/bad.toml --seeds 0..2").ended(1);
    dir.trial("run --help").ended(0);
    report().ended(1);
    dir.trial("run scenarios/good.toml --seeds 0..2").ended(0);
    report().ended(0);
}

fn a_command_can_read_through_latest(dir: &TestDir) {
    dir.write("shop.toml", SHOP);
    dir.real(RUN).ended(0);
    dir.real(&format!("{RUN} --baseline=trial-runs/latest")).ended(0);
    dir.real("run ./trial-runs/latest/shop/0/scenario.toml --seed 0")
        .ended(0);
}

fn a_baseline_may_have_a_byte_order_mark(dir: &TestDir) {
    dir.write("shop.toml", SHOP);
    dir.real(&format!("{RUN} --out main")).ended(0);
    let text = format!("\u{feff}{}", dir.text("main/summary.json"));
    dir.write("main/summary.json", &text);
    dir.real(&format!("{RUN} --baseline main")).ended(0);
}

fn a_comparison_names_the_loss_that_was_fixed(dir: &TestDir) {
    let faults = "faults = [{ at = '15s', for = '20s', partition = [['leader of orders/0']] }]";
    dir.write("shop.toml", &format!("{SHOP}{faults}"));
    let run = "run shop.toml --seeds 0..5";
    dir.real(&format!("{run} --out main --set producers.shop.config.acks=1"))
        .ended(0);
    let output = dir.real(&format!("{run} --baseline main")).ended(1);
    let expected = "failed; 1 requirement missed; worse than the baseline, but lost in orders is 0, against";
    assert!(output.last_line().starts_with(expected), "{}", output.out);
}

fn a_drill_tells_a_group_from_its_topic(dir: &TestDir) {
    let scenario = SHOP.replace(r#""billing","#, r#""orders", count = 2,"#);
    let text = format!("{scenario}measures = [{{ that = 'time_lag(orders)', below = '30s' }}]");
    dir.write("shop.toml", &text);
    let output = dir.real("drill shop.toml --only consumer-crash").ended(1);
    output.prints("Cure: session.timeout.ms=10000");
}

fn a_drill_notices_a_setting_that_got_worse(dir: &TestDir) {
    dir.write("shop.toml", SHOP);
    let drill = |timeout: u32, flags: &str| {
        let config = format!(r#"{{"request.timeout.ms"=500,"delivery.timeout.ms"={timeout}}}"#);
        dir.real(&format!(
            "drill shop.toml --only broker-crash --no-cures --set producers.shop.config={config} {flags}"
        ))
    };
    drill(5_000, "--out known").ended(0);
    drill(6_000, "--strict --baseline known").ended(0);
    drill(600, "--strict --baseline known").ended(1);
}

fn a_limit_that_only_a_probing_load_exceeds_is_not_checked(dir: &TestDir) {
    let scenario = SHOP.replace(
        "name = \"billing\",",
        "name = 'billing', count = 2, commit = 'auto', consumer = { 'auto.commit.interval.ms' = 30000 },",
    );
    dir.write("shop.toml", &scenario);
    let drill = |max: u32| {
        let flags = "--only consumer-crash --no-cures --set producers.shop.rate=0.1";
        dir.real(&format!("drill shop.toml {flags} --set at_most.repeated={max}"))
    };
    drill(4).ended(2).prints("a probing load did not keep it");
    drill(100_000).ended(0);
}
