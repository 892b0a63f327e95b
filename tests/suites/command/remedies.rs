//! The cures that `trial why` finds.

use serde_json::{Value, json};

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    why_names_the_session_timeout_for_a_lag_bound,
    #[ignore = "long"]
    why_shortens_a_timeout_further_and_admits_when_that_fails,
    why_names_the_brokers_session_timeout_under_the_consumer_protocol,
    #[ignore = "long"]
    why_names_a_cure_as_the_clients_library_does,
    #[ignore = "long"]
    why_combines_only_the_cures_that_are_needed,
    #[ignore = "long"]
    why_offers_no_cure_that_misses_another_bound,
];

const DEAD_CONSUMER: &str = r#"
duration = "60s"
warm_start = true
measures = [{ that = "time_lag(billing)", below = "25s" }]
cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 } }
topics = [{ name = "orders", partitions = 2 }]
producers = [{ name = "shop", topic = "orders", rate = 2, keys = { distribution = "uniform", count = 100 } }]
workers = [{ name = "billing", count = 2, topics = ["orders"], commit = "after" }]
faults = [{ at = "5s", kill = "client billing/1" }]
"#;

/// The leader acknowledges records that it cannot replicate, and then dies.
const LOST_TAIL: &str = r#"
duration = "8s"
warm_start = true
forbid = ["lost"]
cluster = { config = { "min.insync.replicas" = 2, "broker.session.timeout.ms" = 3000, "broker.heartbeat.interval.ms" = 500 } }
topics = [{ name = "orders", replicas = [[1, 2, 3]] }]
producers = [{ name = "shop", topic = "orders", rate = 10, config = { acks = "1" } }]
faults = [{ at = "2s", for = "1100ms", partition = [["broker 1"]] }, { at = "3s", kill = "broker 1" }]
"#;

fn why(dir: &TestDir, scenario: &str, flags: &str) -> (CommandOutput, Value) {
    dir.write("s.toml", scenario);
    let output = dir
        .real(&format!("why s.toml --seed 0 --reruns 1 --json --out out {flags}"))
        .ended(1);
    let remedies = output.json()[0]["remedies"].clone();
    (output, remedies)
}

fn why_names_the_session_timeout_for_a_lag_bound(dir: &TestDir) {
    let (output, remedies) = why(dir, DEAD_CONSUMER, "");
    output
        .prints("workers.billing: the failover waits for session.timeout.ms=45000")
        .prints("a shorter pause counts as a failure");
    let cure = &remedies["cures"][0];
    assert_eq!(cure["changes"][0]["cure"], "session.timeout.ms=10000", "{remedies}");

    // The reported figure must match a replay of the user's own file with the cure applied.
    let cured = "replay s.toml --seed 0 --json --set workers.0.consumer.session.timeout.ms=10000";
    let cured = dir.real(cured).ended(0).json();
    assert_eq!(cure["figures"][0]["after"], cured[0]["measures"][0]["value"]);
    assert!(cure["figures"][0]["before"].as_f64() > Some(40_000.0), "{cure}");
}

fn why_shortens_a_timeout_further_and_admits_when_that_fails(dir: &TestDir) {
    let (_, remedies) = why(dir, DEAD_CONSUMER, "--set measures.0.below=9s");
    let change = &remedies["cures"][0]["changes"][0];
    assert_eq!(
        change["cause"], "the failover waits for session.timeout.ms=45000",
        "{remedies}"
    );
    assert_eq!(change["cure"], "heartbeat.interval.ms=2000, session.timeout.ms=6000");

    let (output, remedies) = why(dir, DEAD_CONSUMER, "--set measures.0.below=2s");
    assert_eq!(remedies["cures"], json!([]));
    output
        .prints("not cured by any of these changes")
        .prints("session.timeout.ms=6000");
}

fn why_names_the_brokers_session_timeout_under_the_consumer_protocol(dir: &TestDir) {
    let (output, remedies) = why(dir, DEAD_CONSUMER, "--set workers.0.consumer.group.protocol=consumer");
    output.prints("cluster: the failover waits for group.consumer.session.timeout.ms=45000");
    assert_eq!(
        remedies["cures"][0]["changes"][0]["cure"],
        "group.consumer.session.timeout.ms=10000, group.consumer.min.session.timeout.ms=10000"
    );
}

fn why_names_a_cure_as_the_clients_library_does(dir: &TestDir) {
    let sarama = LOST_TAIL.replace("acks = \"1\"", "\"trial.client\" = \"sarama\"");
    let (_, remedies) = why(dir, &sarama, "");
    let cure = &remedies["cures"][0];
    let text = cure["changes"][0]["cure"].to_string();
    assert!(text.contains("Producer.RequiredAcks=WaitForAll"), "{remedies}");
    assert_eq!(cure["changes"][0]["tables"], json!(["producers.shop"]));
    assert_eq!(cure["figures"][0]["after"], 0.0);
}

fn why_combines_only_the_cures_that_are_needed(dir: &TestDir) {
    let topics = r#"topics = [
        { name = "orders", replicas = [[1, 2, 3]] },
        { name = "audit", replicas = [[1]], config = { "min.insync.replicas" = 1 } },
        { name = "idle", replicas = [[2]], config = { "min.insync.replicas" = 1 } },
    ]"#;
    let scenario = LOST_TAIL
        .replace("topics = [{ name = \"orders\", replicas = [[1, 2, 3]] }]", topics)
        .replace(
            "producers = [",
            "producers = [{ name = \"log\", topics = [\"audit\", \"idle\"], rate = 4 }, ",
        )
        .replace("kill", "wipe");
    let (_, remedies) = why(dir, &scenario, "");
    let changes = remedies["cures"][0]["changes"].as_array();
    let tables = Vec::from_iter(changes.into_iter().flatten().map(|change| change["tables"].clone()));
    assert_eq!(
        tables,
        [json!(["producers.shop"]), json!(["topics.audit"])],
        "{remedies}"
    );
    assert_eq!(remedies["rejected"].as_array().map(Vec::len), Some(2), "{remedies}");
}

/// The cure `acks=all` makes sends wait for the failover, which misses the bound on latency.
fn why_offers_no_cure_that_misses_another_bound(dir: &TestDir) {
    let (_, remedies) = why(dir, LOST_TAIL, "");
    assert_eq!(remedies["cures"].as_array().map(Vec::len), Some(1), "{remedies}");

    let bound = r#"measures = [{ that = "publish_latency(orders)", below = "500ms", until = "2900ms" }]"#;
    let (output, remedies) = why(dir, &format!("{bound}\n{LOST_TAIL}"), "");
    assert_eq!(remedies["cures"], json!([]));
    output.prints("it misses").prints("publish_latency(orders)");
}
