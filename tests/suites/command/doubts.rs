//! Any doubt that Trial has about a requirement must show in that requirement's status. Each doubt has a case that must
//! not pass, and a similar case that must.

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    a_forbid_that_the_settings_do_not_promise_is_not_checked,
    operations_retry_topics_and_partitioners_can_break_a_promise,
    a_large_segment_does_not_hide_retention,
    a_file_accepts_a_doubt_but_no_miss,
    neither_a_warm_up_nor_a_harder_test_replaces_a_baseline,
    a_bound_is_not_checked_while_a_backlog_grows,
    a_bound_is_not_checked_while_sends_wait_ever_longer,
    dropping_records_meets_no_bound,
    a_fault_must_touch_work,
    order_needs_a_key_that_occurs_twice,
    a_library_caveat_needs_a_transaction_with_an_error,
    a_difference_from_kafka_leaves_a_limit_not_checked,
    a_setting_that_kafka_refuses_is_no_pass,
    the_last_line_names_harm_that_nobody_forbade,
    a_hunt_needs_faults_and_finds_a_loss,
    the_nemesis_leaves_time_to_recover,
    a_shard_leaves_idle_requirements_to_the_merge,
    remarks_are_shown_only_when_asked_for,
    #[ignore = "long"]
    sound_designs_pass,
];

const PAYMENTS: &str = r#"duration = "30s"
warm_start = true
topics = [{ name = "payments", partitions = 2, config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "api", topic = "payments", rate = 6, keys = { distribution = "uniform", count = 20 } }]
workers = [{ name = "ledger", count = 2, topics = ["payments"], processing = "20ms" }]
"#;

const LOSS: &str = r#"duration = "35s"
topics = [{ name = "payments" }]
producers = [{ name = "api", topic = "payments", rate = 5, config = { acks = "1" } }]
faults = [{ at = "10s", for = "15s", partition = [["leader of payments/0"]] }]
"#;

/// Runs `a.toml` with one seed, and with a `--set` for each word of `settings`.
fn run(dir: &TestDir, settings: &str) -> CommandOutput {
    let flags: String = settings.split_whitespace().map(|one| format!(" --set {one}")).collect();
    dir.real(&format!("run a.toml --seed 0 --no-keep{flags}"))
}

fn a_forbid_that_the_settings_do_not_promise_is_not_checked(dir: &TestDir) {
    let counts = "forbid = ['lost', 'duplicated', 'skipped', 'out-of-order']";
    dir.write("a.toml", &format!("{counts}\n{}", PAYMENTS.replace("30s", "14s")));
    assert_eq!(run(dir, "").ended(0).last_line(), "passed; 4 requirements met");
    for (setting, doubt) in [
        ("producers.api.config.acks=1", "forbid lost: acks=1 in api"),
        ("topics.payments.replication_factor=1", "forbid lost: a single replica"),
        (
            "topics.payments.config.unclean.leader.election.enable=true",
            "forbid lost: unclean.leader.election.enable=true in payments",
        ),
        (
            "producers.api.config.enable.idempotence=false",
            "forbid duplicated: enable.idempotence=false in api",
        ),
        (
            "workers.ledger.commit=before",
            "forbid skipped: commit=before in ledger",
        ),
        (
            "workers.ledger.failure=0.000001",
            "forbid skipped: giving up on failed records",
        ),
    ] {
        run(dir, setting)
            .ended(2)
            .prints(doubt)
            .prints("does not promise that; ");
    }

    let fault = "faults = [{ at = '12s', for = '1s', stop = 'client ledger/1' }]";
    let quiet = PAYMENTS.replace("20ms", "0ms");
    dir.write("a.toml", &format!("forbid = ['repeated']\n{fault}\n{quiet}"));
    run(dir, "").ended(0);
    dir.write("a.toml", &dir.text("a.toml").replace(" stop =", " pause ="));
    run(dir, "").ended(2).prints("committing after processing in ledger");
}

fn operations_retry_topics_and_partitioners_can_break_a_promise(dir: &TestDir) {
    let scenario = PAYMENTS.replace("30s", "20s");
    for (fault, doubt) in [
        (
            "alter_config = { topic = 'payments', config = { 'retention.ms' = 86400000 } }",
            None,
        ),
        (
            "alter_config = { topic = 'payments', config = { 'unclean.leader.election.enable' = true } }",
            Some("unclean.leader.election.enable=true"),
        ),
        (
            "for = '3s', delete_topic = 'payments'",
            Some("raise `default.replication.factor`"),
        ),
        ("reassign = { topic = 'payments', replication_factor = 2 }", None),
        (
            "reassign = { topic = 'payments', replication_factor = 1 }",
            Some("a single replica"),
        ),
    ] {
        let text = format!("forbid = ['lost']\nfaults = [{{ at = '12s', {fault} }}]\n{scenario}");
        dir.write("a.toml", &text);
        let output = run(dir, "").ended(if doubt.is_some() { 2 } else { 0 });
        output.prints(doubt.unwrap_or("passed"));
    }

    let retrying = scenario.replace(
        "processing",
        "program = 'retry-topic', retry_topic = 'retry', dead_letter_topic = 'dead', processing",
    );
    let retrying = retrying.replace("topics = [{", "topics = [{ name = 'retry' }, { name = 'dead' }, {");
    dir.write("a.toml", &format!("forbid = ['skipped']\n{retrying}"));
    run(dir, "").ended(0);
    for (setting, doubt) in [
        ("topics.retry.replication_factor=1", "a single replica of retry"),
        ("workers.ledger.producer.acks=1", "the `acks` of the producer of ledger"),
        ("workers.ledger.copy_first=false", "copy_first=false in ledger"),
    ] {
        run(dir, setting).ended(2).prints(doubt);
    }

    let second = "producers = [{ name = 'web', topic = 'payments', rate = 6, keys = { distribution = 'uniform', count = 20 }, \
        config = { 'enable.idempotence' = true } }, {";
    let shared = scenario.replace("producers = [{", second).replace("20ms", "0ms");
    dir.write("a.toml", &format!("forbid = ['out-of-order']\n{shared}"));
    run(dir, "").ended(0);
    let output = run(dir, "producers.web.config.trial.client=librdkafka");
    output.ended(2).prints("sending a key to several partitions");

    dir.write("a.toml", &format!("forbid = ['repeated']\n{scenario}"));
    run(dir, "").ended(0);
    run(dir, "workers.ledger.commit=none")
        .ended(2)
        .prints("commit=none in ledger");
}

fn a_large_segment_does_not_hide_retention(dir: &TestDir) {
    let rest = "forbid = ['skipped']\nfaults = [{ at = '12s', for = '20s', stop = 'client ledger/*' }]";
    dir.write("a.toml", &format!("{rest}\n{}", PAYMENTS.replace("30s", "45s")));
    run(dir, "topics.payments.config.retention.ms=60000").ended(0);
    let output = run(dir, "topics.payments.config.retention.ms=10000");
    output.ended(2).prints("only `segment.ms` spared them");
}

fn neither_a_warm_up_nor_a_harder_test_replaces_a_baseline(dir: &TestDir) {
    dir.write("a.toml", &PAYMENTS.replace("30s", "20s"));
    let compare = |flags: &str| dir.real(format!("run a.toml --no-keep --out out --baseline out {flags}").trim_end());
    dir.real("run a.toml --no-keep --out out").ended(0);
    compare("--set warm_up=15s").ended(2).prints("`warm_up`");
    for _ in 0..2 {
        compare("--set workers.ledger.poison=0.2")
            .ended(0)
            .prints("harder test");
    }
    compare("").ended(0);
}

fn a_file_accepts_a_doubt_but_no_miss(dir: &TestDir) {
    dir.write("a.toml", &format!("forbid = ['lost']\n{LOSS}"));
    let output = run(dir, "faults=[]").ended(2);
    let hint = output
        .out
        .lines()
        .chain(output.err.lines())
        .find(|line| line.contains("hint: to accept"));
    let entry = hint.and_then(|hint| hint.split('`').nth(1)).expect("a hint");
    let scenario = format!("{}\n{}", entry.replace('…', "clicks"), dir.text("a.toml"));
    dir.write("a.toml", &scenario);

    let output = dir.real("run a.toml --seed 0 --set faults=[] --json").ended(0);
    assert_eq!(
        output.err.lines().last(),
        Some("passed; 0 requirements met, 1 accepted")
    );
    let requirement = &output.json()[0]["requirements"][0];
    assert!(
        requirement["status"] == "accepted" && requirement["reason"] == "clicks",
        "{requirement}"
    );
    run(dir, "").ended(1);

    dir.write("a.toml", &dir.text("a.toml").replace("clicks", " "));
    run(dir, "").ended(64).prints("`reason` is empty");
}

fn a_bound_is_not_checked_while_a_backlog_grows(dir: &TestDir) {
    let measures = "measures = [{ that = 'on_time(ledger)', within = '2m', above = 99 }, \
        { that = 'lag(ledger)', below = 500 }, { that = 'processed_latency(ledger).p99', below = '2m' }]";
    dir.write("a.toml", &format!("{measures}\n{PAYMENTS}"));
    run(dir, "workers.ledger.processing=100ms").ended(0);
    let output = run(dir, "workers.ledger.processing=600ms").ended(2);
    output.prints("ledger cannot keep up, so that grows for as long as the load lasts");
    assert_eq!(output.last_line(), "inconclusive; 3 requirements not checked");

    // One member can process 5.95 of the 6 records that arrive each second, which a short trial does not show.
    let slight = "workers.ledger.count=1 workers.ledger.processing=168ms duration=16s";
    run(dir, slight).ended(2).prints("its lag keeps growing");

    // A measure with an explicit `until` does not depend on what happens later.
    let scenario = format!("measures = [{{ that = 'lag(ledger)', until = '20s', below = 500 }}]\n{PAYMENTS}");
    dir.write("a.toml", &scenario);
    run(dir, "workers.ledger.processing=600ms").ended(0);
}

fn a_bound_is_not_checked_while_sends_wait_ever_longer(dir: &TestDir) {
    let scenario = r#"duration = "30s"
        topics = [{ name = "logs" }]
        producers = [{ name = "api", topic = "logs", rate = 20, record_size = 10000 }]
        measures = [{ that = "publish_latency(logs).p99", below = "2m" }]"#;
    dir.write("a.toml", scenario);
    run(dir, "cluster.hardware.nic=10MB/s").ended(0);
    run(dir, "cluster.hardware.nic=300kB/s")
        .ended(2)
        .prints("sends wait ever longer");
}

fn dropping_records_meets_no_bound(dir: &TestDir) {
    let scenario = PAYMENTS.replace("processing = \"20ms\"", "service = \"db\"");
    let scenario = scenario.replace("topics = [{", "topics = [{ name = 'dead' }, {");
    let rest = "services = [{ name = 'db', latency = '5ms' }]\n\
        faults = [{ at = '12s', for = '8s', service_down = 'db' }]\n\
        measures = [{ that = 'time_lag(ledger)', below = '5s' }, { that = 'lag(ledger)', below = 25 }]";
    dir.write("a.toml", &format!("{scenario}{rest}"));
    let retry = "workers.ledger.program=blocking-retry workers.ledger.backoff=10ms";
    run(dir, &format!("{retry} workers.ledger.attempts=0")).ended(1);
    let output = run(dir, "").ended(2);
    output.prints("skipped, which could have broken the bound");
    output
        .last_line()
        .assert_starts_with("inconclusive; 2 requirements not checked");

    let dead_letters = format!("{retry} workers.ledger.attempts=2 workers.ledger.dead_letter_topic=dead");
    run(dir, &dead_letters)
        .ended(2)
        .prints("dead-lettered, which could have broken the bound");
    // Poison records are dead-lettered by design, not because of a fault.
    let settings = format!("{dead_letters} faults=[] workers.ledger.poison=0.1 measures.0.from=12s");
    run(dir, &settings).ended(0);
}

fn a_fault_must_touch_work(dir: &TestDir) {
    let scenario = PAYMENTS.replace("count = 2,", "count = 3,") + "cluster.brokers = 5";
    let ends = |fault: &str, settings: &str| {
        let text = format!("faults = [{{ at = '15s', for = '3s', {fault} }}]\n{scenario}");
        dir.write("a.toml", &text);
        run(dir, settings)
    };
    // Only two of the three members have a partition.
    let paused = [1, 2, 3].map(|member| ends(&format!("pause = 'client ledger/{member}'"), ""));
    let idle = Vec::from_iter(paused.iter().filter(|output| output.exit != 0));
    assert_eq!(idle.len(), 1);
    idle[0].prints("fault 1 (pause): its target had no work");

    let placed = "topics.payments.replicas=[[1,2,4],[2,4,1]] workers=[]";
    ends("kill = 'broker 4'", placed).ended(0);
    ends("kill = 'broker 5'", placed)
        .ended(2)
        .prints("its target had no work");

    let slow = "slow_program = { target = 'client ledger/1', factor = 10 }";
    ends(slow, "workers.ledger.count=1").ended(0);
    let service =
        "workers.ledger.count=1 workers.ledger.processing=0ms services=[{name='db'}] workers.ledger.service=db";
    ends(slow, service).ended(2).prints("it multiplies a `processing` of 0");
}

fn order_needs_a_key_that_occurs_twice(dir: &TestDir) {
    let scenario = format!("forbid = ['out-of-order']\n{}", PAYMENTS.replace("30s", "14s"));
    dir.write("a.toml", &scenario);
    run(dir, "").ended(0);
    run(dir, "producers.api.keys.count=10000000")
        .ended(2)
        .prints("no key was sent twice");
}

fn a_library_caveat_needs_a_transaction_with_an_error(dir: &TestDir) {
    let rest = "faults = [{ at = '12s', for = '12s', kill = 'leader of payments/0' }]\n\
        measures = [{ that = 'lag(ledger)', below = 10000 }]";
    dir.write("a.toml", &format!("{rest}\n{}", PAYMENTS.replace("30s", "50s")));
    let library = "producers.api.config.trial.client=librdkafka producers.api.config.transactional.id=api";
    run(dir, library).ended(0);
    // The transaction times out while its partition has no leader.
    let settings = format!("{library} producers.api.config.transaction.timeout.ms=3000");
    let output = run(dir, &settings);
    output
        .ended(2)
        .prints("handles the errors of transactions in its own way");
}

fn a_difference_from_kafka_leaves_a_limit_not_checked(dir: &TestDir) {
    let faults = "faults = [{ at = '12s', for = '2s', kill = 'leader of payments/0' }, \
        { at = '18s', for = '2s', stop = 'client ledger/1' }]";
    let scenario = format!("at_most = {{ repeated = 20 }}\n{faults}\n{PAYMENTS}");
    dir.write("a.toml", &scenario);
    run(dir, "").ended(0);
    run(dir, "workers.ledger.commit=auto")
        .ended(2)
        .prints("`commit-during-validation`");
    run(dir, "workers.ledger.commit=auto at_most.repeated=1000").ended(0);

    dir.write("a.toml", &format!("forbid = ['duplicated']\n{faults}\n{PAYMENTS}"));
    let deleting =
        "topics.payments.config.segment.ms=2000 cluster.config.log.retention.check.interval.ms=1000 duration=45s";
    run(dir, deleting).ended(0);
    let output = run(dir, &format!("{deleting} topics.payments.config.retention.ms=15000"));
    output.ended(2).prints("`producer-snapshots`");
}

fn a_setting_that_kafka_refuses_is_no_pass(dir: &TestDir) {
    dir.write("a.toml", &PAYMENTS.replace("30s", "12s"));
    let tiny = "topics.payments.config.segment.bytes=4096";
    run(dir, tiny).ended(2).prints("not checked: a: option segment.bytes: ");
    run(dir, &format!("{tiny} deployable=false")).ended(0);
}

fn the_last_line_names_harm_that_nobody_forbade(dir: &TestDir) {
    dir.write("a.toml", LOSS);
    let output = dir.real("run a.toml --seed 0 --json --out out").ended(0);
    let lost = &output.json()[0]["record_counts"]["topics"]["payments"]["lost"];
    assert!(lost.as_u64() > Some(1));
    let line = format!("passed; 1 requirement met; {lost} records lost");
    assert_eq!(output.err.lines().last(), Some(&*line));
    for command in ["report out", "merge out"] {
        assert_eq!(dir.real(command).ended(0).last_line(), line);
    }
}

fn a_hunt_needs_faults_and_finds_a_loss(dir: &TestDir) {
    dir.write("a.toml", LOSS);
    let hunt = |flags: &str| dir.real(format!("hunt a.toml --trials 2 --no-shrink {flags}").trim_end());
    let output = hunt("").ended(1);
    let replay = output.last_line().strip_prefix("trial ").expect("a command");
    dir.real(replay).ended(1).prints("lost-write");
    let output = hunt("--allow lost-write").ended(0);
    assert!(output.last_line().ends_with("records lost"), "{}", output.out);
    hunt("--set producers.api.config.acks=all").ended(0);
    hunt("--set faults=[]").ended(2).prints("the hunt had no fault to try");
}

fn the_nemesis_leaves_time_to_recover(dir: &TestDir) {
    let rest = "nemesis = { start = '15s', interval = '3s' }\nmeasures = [{ that = 'recovery(ledger)', below = '2m' }]";
    dir.write("a.toml", &format!("{rest}\n{}", PAYMENTS.replace("30s", "70s")));
    dir.real("run a.toml --seeds 0..4 --no-keep").ended(0);
    let output = dir.real("run a.toml --seeds 0..4 --no-keep --set nemesis.stop=70s");
    output.ended(2).prints("the nemesis ran until the load ended");
}

fn a_shard_leaves_idle_requirements_to_the_merge(dir: &TestDir) {
    let scenario = "duration = '5s'\nforbid = ['lost']\ntopics = [{ name = 'orders' }]";
    dir.write("a.toml", scenario);
    for shard in [1, 2] {
        let output = dir
            .real(&format!("run a.toml --seeds 0..2 --shard {shard}/2 --out {shard}"))
            .ended(0);
        output.out.assert_lacks("not checked");
        assert!(
            output
                .last_line()
                .ends_with("`trial merge` gives the verdict of all shards"),
            "{}",
            output.out
        );
    }
    dir.real("merge 1 2").ended(2).prints("forbid lost: no record was sent");
    dir.real("report 1").ended(2).prints("this is one shard");
}

fn remarks_are_shown_only_when_asked_for(dir: &TestDir) {
    let scenario = PAYMENTS.replace("30s", "12s").replace("rate = 6", "rate = [5, 6]");
    dir.write("a.toml", &format!("assumed = ['the rate is a guess']\n{scenario}"));
    for seeds in ["--seed 0", "--seeds 0..2"] {
        let output = dir.real(&format!("run a.toml {seeds}")).ended(0);
        output.prints("assumed: the rate is a guess");
        assert!(
            !format!("{}{}", output.out, output.err).contains("is a choice"),
            "{}",
            output.out
        );
        dir.real(&format!("run a.toml {seeds} --verbose"))
            .ended(0)
            .prints("is a choice");
    }
    dir.real("lint a.toml").prints("is a choice");
}

/// False alarms must be rare, because teams turn off a check that fails needlessly.
fn sound_designs_pass(dir: &TestDir) {
    let fails = |number: &u64| {
        dir.write("a.toml", &tests::ordinary::sound_scenario(*number));
        dir.real("run a.toml --no-keep").exit != 0
    };
    let failed = Vec::from_iter((0..200).filter(fails));
    assert!(failed.len() <= 2, "{failed:?}");
}
