//! Tests of how the client library models handle errors, and of the limits that depend on behaviour that is not
//! modelled.
//!
//! `tests/interop/libraries` has the real libraries' results in such situations.

use serde_json::Value;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    a_batch_that_is_too_large_fails_its_sends,
    kafka_python_halves_a_batch_that_is_too_large,
    #[ignore = "long"]
    a_coordinators_crash_repeats_records_in_some_libraries,
    idempotent_franz_go_does_not_expire_a_batch_that_it_has_sent,
    kafka_go_waits_for_its_first_bootstrap_broker,
    kafka_go_keeps_committing_when_its_topic_is_recreated_with_fewer_partitions,
    a_limit_on_transactions_is_not_checked_after_an_error,
    a_count_of_failed_sends_is_not_checked_where_the_library_may_fail_more,
    a_real_option_gets_a_note_or_a_warning_and_a_misspelt_one_is_an_error,
    an_inverted_option_keeps_its_meaning,
    a_limit_is_not_checked_beside_an_option_that_the_model_lacks,
    a_limit_is_not_checked_after_errors_that_the_model_handles_as_java_does,
    settings_load_as_people_write_them,
    a_drill_and_a_run_without_limits_name_an_option_that_the_model_lacks,
    a_limit_is_not_checked_where_the_library_does_more_of_that_harm,
    librdkafka_may_duplicate_records_once_a_send_has_timed_out,
    franz_go_fails_its_sends_to_a_recreated_topic_without_waiting,
];

fn run(dir: &TestDir, scenario: &str, library: &str, flags: &str) -> CommandOutput {
    dir.write("shop.toml", &scenario.replace("LIBRARY", library));
    dir.real(&format!("run shop.toml --no-keep {flags}"))
}

fn first_trial(dir: &TestDir, scenario: &str, library: &str) -> Value {
    run(dir, scenario, library, "--seed 0 --json").ended(0).first_json()
}

const BIG_BATCHES: &str = r#"
duration = "10s"
limits = { events = 20000 }
topics = [{ name = "orders", config = { "max.message.bytes" = 10000 } }]

[[producers]]
name = "checkout"
topic = "orders"
rate = 20
record_size = 2000
compression_ratio = 1
stop = "5s"
config = { "trial.client" = "LIBRARY", "linger.ms" = 1000, "acks" = "all" }
"#;

fn a_batch_that_is_too_large_fails_its_sends(dir: &TestDir) {
    for library in [
        "librdkafka",
        "sarama",
        "franz-go",
        "kafka-go",
        "aiokafka",
        "kafka-python-2",
    ] {
        let scenario = format!("allow = [\"failed-sends\"]{BIG_BATCHES}");
        let trial = first_trial(dir, &scenario, library);
        let failed = trial["record_counts"]["topics"]["orders"]["failed"].as_u64();
        assert!(failed > Some(20), "{library} failed {failed:?} sends");
    }
}

fn kafka_python_halves_a_batch_that_is_too_large(dir: &TestDir) {
    let scenario = format!("forbid = [\"failed\"]{BIG_BATCHES}");
    run(dir, &scenario, "kafka-python", "--seed 0").ended(0);
}

const GROUP: &str = r#"
duration = "110s"
forbid = ["repeated"]
cluster = { dedicated_controllers = 1, config = { "offsets.topic.num.partitions" = 1 } }
internal_topics = [{ name = "__consumer_offsets", replicas = [[3, 2, 1]] }]
topics = [{ name = "orders", replicas = [[1, 2, 3], [1, 3, 2]] }]
producers = [{ name = "checkout", topic = "orders", rate = 8, start = "15s", stop = "60s" }]
faults = [{ at = "22s", for = "30s", kill = "broker 3" }]

[[workers]]
name = "billing"
count = 2
topics = ["orders"]
start = "5s"
processing = "100ms"
consumer = { "trial.client" = "LIBRARY", "auto.offset.reset" = "earliest" }
"#;

fn a_coordinators_crash_repeats_records_in_some_libraries(dir: &TestDir) {
    for library in ["sarama", "kafka-go", "kafkajs"] {
        run(dir, GROUP, library, "--seeds 0..3")
            .ended(1)
            .prints("forbid: repeated");
    }
    for library in ["java", "librdkafka", "franz-go", "aiokafka"] {
        run(dir, GROUP, library, "--seeds 0..3").ended(0);
    }
}

const FROZEN_LEADER: &str = r#"
duration = "40s"
forbid = ["failed"]
topics = [{ name = "orders", config = { "min.insync.replicas" = 2 } }]
faults = [{ at = "10s", for = "5s", pause = "leader of orders/0" }]

[[producers]]
name = "checkout"
topic = "orders"
rate = 5
config = { "trial.client" = "LIBRARY", "delivery.timeout.ms" = 2000 }
"#;

fn idempotent_franz_go_does_not_expire_a_batch_that_it_has_sent(dir: &TestDir) {
    // Both libraries fail the records that are queued behind the in-flight batch.
    let longest_wait = |library| {
        let trial = run(dir, FROZEN_LEADER, library, "--seed 0 --json")
            .ended(1)
            .first_json();
        trial["latencies"]["publish"]["max_ms"]
            .as_f64()
            .expect("some are acknowledged")
    };
    assert!(longest_wait("franz-go") > 4_000.0);
    assert!(longest_wait("librdkafka") < 2_100.0);
    // A batch that cannot be sent does expire.
    let outage = FROZEN_LEADER.replace(
        r#"for = "5s", pause = "leader of orders/0""#,
        r#"for = "20s", stop = "all""#,
    );
    run(dir, &outage, "franz-go", "--seed 0")
        .ended(1)
        .prints("forbid: failed");
}

fn kafka_go_waits_for_its_first_bootstrap_broker(dir: &TestDir) {
    let longest_wait = |frozen: u32| {
        let scenario = GROUP
            .replace(r#"forbid = ["repeated"]"#, "")
            .replace("[[1, 2, 3], [1, 3, 2]]", &format!("[[{frozen}, 3]]"))
            .replace(
                r#"for = "30s", kill = "broker 3""#,
                &format!(r#"for = "50s", pause = "broker {frozen}""#),
            );
        first_trial(dir, &scenario, "kafka-go")["latencies"]["processed"]["max_ms"].as_f64()
    };
    // The Java producer of the input needs 30 s to leave the frozen leader.
    assert!(longest_wait(1) > Some(48_000.0));
    assert!(longest_wait(2) < Some(40_000.0));
}

fn kafka_go_keeps_committing_when_its_topic_is_recreated_with_fewer_partitions(dir: &TestDir) {
    // The producer recreates the topic with one partition, and kafka-go keeps its assignment of three.
    let scenario = r#"
duration = "30s"
forbid = ["remaining"]
topics = [{ name = "orders", partitions = 3 }]
faults = [{ at = "10s", for = "2s", delete_topic = "orders" }]
workers = [{ name = "billing", topics = ["orders"], consumer = { "trial.client" = "LIBRARY" } }]

[[producers]]
name = "checkout"
topic = "orders"
rate = 10
config = { "delivery.timeout.ms" = 5000, "request.timeout.ms" = 2000 }
"#;
    // `remaining` is 0 in the model, but that guarantees nothing about the real library, hence `--no-strict`.
    run(dir, scenario, "kafka-go", "--seeds 0..3 --no-strict").ended(0);
    // A worker that really cannot keep up still fails.
    let slow = "--seeds 0..3 --set workers.billing.processing=4s --set settle=30s";
    run(dir, scenario, "kafka-go", slow)
        .ended(1)
        .prints("forbid: remaining");
}

fn a_limit_on_transactions_is_not_checked_after_an_error(dir: &TestDir) {
    let fault_free = r#"
duration = "20s"
forbid = ["lost"]
at_most = { failed = 1000 }
topics = [{ name = "orders" }]
producers = [{ name = "a", topic = "orders", rate = 5, config = { "trial.client" = "LIBRARY", "transactional.id" = "a", "transaction.timeout.ms" = 3000 } }]
"#;
    let faulty = format!(r#"{fault_free}faults = [{{ at = "2s", for = "14s", kill = "leader of orders/0" }}]"#);
    run(dir, fault_free, "librdkafka", "--seed 0").ended(0);
    run(dir, &faulty, "java", "--seed 0").ended(0);
    let output = run(dir, &faulty, "librdkafka", "--seed 0").ended(2);
    output.prints("at_most failed: unlike its model, librdkafka handles the errors of transactions in its own way");
    output.last_line().assert_contains("1 requirement not checked");
}

fn a_count_of_failed_sends_is_not_checked_where_the_library_may_fail_more(dir: &TestDir) {
    let scenario = format!("at_most = {{ failed = 1000 }}\nallow = [\"failed-sends\"]{BIG_BATCHES}");
    run(dir, &scenario, "aiokafka", "--seed 0").ended(0);
    let idempotent = scenario.replace(r#""acks" = "all""#, "enable_idempotence = true");
    let output = run(dir, &idempotent, "aiokafka", "--seed 0").ended(2);
    output.prints("aiokafka can fail all sends after one that has failed");
}

fn lint_worker(dir: &TestDir, settings: &str) -> CommandOutput {
    let scenario = GROUP.replace(r#""trial.client" = "LIBRARY""#, settings);
    dir.write("shop.toml", &scenario);
    dir.real("lint shop.toml")
}

fn a_real_option_gets_a_note_or_a_warning_and_a_misspelt_one_is_an_error(dir: &TestDir) {
    let output = lint_worker(dir, r#""trial.client" = "sarama", Version = "3.6.0""#).ended(0);
    output.prints("note: without effect in a trial: `Version`");
    lint_worker(dir, r#""trial.client" = "franz-go", AutoCommitMarks = true"#)
        .prints("`AutoCommitMarks` is not modelled");
    let output = lint_worker(dir, r#""trial.client" = "franz-go", AutoCommitMark = true"#);
    output
        .prints("error: unknown setting `AutoCommitMark`")
        .prints(r#"did you mean `"AutoCommitMarks"`?"#);
}

fn an_inverted_option_keeps_its_meaning(dir: &TestDir) {
    for (is_disabled, commit) in [(true, "after"), (false, "auto")] {
        let settings = format!(r#""trial.client" = "franz-go", DisableAutoCommit = {is_disabled}"#);
        lint_worker(dir, &settings).ended(0);
        let scenario = dir.text("shop.toml");
        for stated in ["after", "auto"] {
            dir.write("shop.toml", &format!("{scenario}commit = '{stated}'"));
            dir.real("lint shop.toml").ended(if stated == commit { 0 } else { 64 });
        }
    }
}

const LIMITED: &str = r#"
duration = "20s"
at_most = { duplicated = 1 }
topics = [{ name = "orders" }]
producers = [{ name = "a", topic = "orders", rate = 5, config = { "trial.client" = LIBRARY } }]
"#;

fn a_limit_is_not_checked_beside_an_option_that_the_model_lacks(dir: &TestDir) {
    for (library, harmless, option, value) in [
        ("kafkajs", "logLevel", "retry.multiplier", "1"),
        ("librdkafka", "log_level", "topic.metadata.propagation.max.ms", "1000"),
        ("librdkafka", "request.timeout.ms", "request.timeout.ms", "1000000"),
        ("sarama", "Version", "Version", r#""V0_10_2_0""#),
    ] {
        let settings = format!(r#""{library}", "{harmless}" = 5000"#);
        run(dir, LIMITED, &settings, "--seed 0").ended(0);
        let settings = format!(r#""{library}", "{option}" = {value}"#);
        let output = run(dir, LIMITED, &settings, "--seed 0");
        output.ended(2).prints(&format!("with this `{option}`"));
    }
}

fn a_limit_is_not_checked_after_errors_that_the_model_handles_as_java_does(dir: &TestDir) {
    let with_fault = |fault| format!(r#"{LIMITED}faults = [{{ at = "10s", for = "2s", {fault} }}]"#);
    let deleted = with_fault(r#"delete_topic = "orders""#);
    run(dir, &deleted, r#""java""#, "--seed 0").ended(0);
    let paused = with_fault(r#"pause = "leader of orders/0""#);
    run(dir, &paused, r#""franz-go""#, "--seed 0").ended(0);
    let output = run(dir, &deleted, r#""franz-go""#, "--seed 0").ended(2);
    output.prints("franz-go handles a missing topic in its own way");
}

fn settings_load_as_people_write_them(dir: &TestDir) {
    for (settings, loads) in [
        (
            r#""kafkajs", sasl = { mechanism = "plain", username = "a" }, ssl.rejectUnauthorized = false"#,
            true,
        ),
        (r#""kafkajs", sasll = { mechanism = "plain" }"#, false),
        (r#""kafkajs", retry.retries = 9007199254740991"#, true),
        (
            r#""kafka-python-2", buffer_memory = 33554432, api_version = [2, 5, 0]"#,
            true,
        ),
        (r#""librdkafka", "session.timeout.ms" = 45000"#, true),
        (r#""librdkafka", "sesion.timeout.ms" = 45000"#, false),
        (r#""spring", "spring.json.add.type.headers" = false"#, true),
    ] {
        dir.write("shop.toml", &LIMITED.replace("LIBRARY", settings));
        dir.real("lint shop.toml").ended(if loads { 0 } else { 64 });
    }
}

fn a_drill_and_a_run_without_limits_name_an_option_that_the_model_lacks(dir: &TestDir) {
    let scenario = LIMITED.replace("at_most = { duplicated = 1 }", "");
    let output = run(dir, &scenario, r#""kafkajs", "retry.multiplier" = 1"#, "--seed 0");
    output
        .ended(2)
        .prints("option retry.multiplier: the library's model ignores it");
    let output = dir.real("drill shop.toml --only no-failure");
    output
        .ended(2)
        .prints("option retry.multiplier: the library's model ignores it");
}

fn a_limit_is_not_checked_where_the_library_does_more_of_that_harm(dir: &TestDir) {
    for (count, library, topic, target) in [
        ("duplicated", "kafkajs", "", "leader of orders/0"),
        (
            "failed",
            "sarama",
            r#", config = { "max.message.bytes" = 10000 }"#,
            "leader of orders/0",
        ),
        ("repeated", "sarama", "", "client billing/1"),
    ] {
        let scenario = format!(
            r#"duration = "20s"
            at_most = {{ {count} = 1000 }}
            topics = [{{ name = "orders"{topic} }}]
            producers = [{{ name = "a", topic = "orders", rate = 5, config = {{ "trial.client" = "LIBRARY" }} }}]
            workers = [{{ name = "billing", topics = ["orders"], consumer = {{ "trial.client" = "LIBRARY" }} }}]
            faults = [{{ at = "10s", for = "2s", pause = "{target}" }}]"#
        );
        run(dir, &scenario, "franz-go", "--seed 0").ended(0);
        run(dir, &scenario, library, "--seed 0")
            .ended(2)
            .prints("unlike its model");
    }
}

fn librdkafka_may_duplicate_records_once_a_send_has_timed_out(dir: &TestDir) {
    let scenario = FROZEN_LEADER.replace(r#"forbid = ["failed"]"#, "at_most = { duplicated = 1000 }");
    run(dir, &scenario, "librdkafka", "--seed 0")
        .ended(2)
        .prints("sends the rest of a batch again");
    run(dir, &scenario.replace("= 2000", "= 20000"), "librdkafka", "--seed 0").ended(0);
}

fn franz_go_fails_its_sends_to_a_recreated_topic_without_waiting(dir: &TestDir) {
    let scenario = FROZEN_LEADER
        .replace(r#"pause = "leader of orders/0""#, r#"delete_topic = "orders""#)
        .replace(r#", "delivery.timeout.ms" = 2000"#, "");
    let trial = run(dir, &scenario, "franz-go", "--seed 0 --json").ended(1).first_json();
    let causes = &trial["record_counts"]["topics"]["orders"]["causes"]["failed"];
    assert!(causes["not_retriable"].as_u64() > Some(50), "{causes}");
    assert!(causes["send_timeout"].is_null(), "{causes}");
}
