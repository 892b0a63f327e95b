//! Tests for delays without data loss: something is held up for longer than its settings justify.

use sim_events::checks::Check;

use super::altered::{Altered, findings};

/// The evidence of the violations of a check.
fn evidence(scenario: &str, altered: Altered, check: Check) -> String {
    let findings = findings(scenario, altered);
    let of_check = findings.kept().iter().filter(|finding| finding.check == check);
    of_check
        .map(|finding| finding.evidence.as_str())
        .collect::<Vec<_>>()
        .join("\n")
}

/// A transactional producer whose AddPartitionsToTxn requests are lost for much longer than its sends may take.
const HELD_BY_COORDINATOR: &str = r#"
duration = "20s"
cluster = { brokers = 3, config = { "transaction.version" = 1, "transaction.state.log.num.partitions" = 1 } }
topics = [{ name = "orders", partitions = 1 }]
faults = [{ at = "4s", for = "14s", drop = { from = "client job/1", to = "all", api = "AddPartitionsToTxn" } }]

[[producers]]
name = "job"
topic = "orders"
rate = 5

[producers.config]
"transactional.id" = "job"
"max.block.ms" = 1000
"request.timeout.ms" = 30000
"delivery.timeout.ms" = 40000
"socket.connection.setup.timeout.ms" = 500
"socket.connection.setup.timeout.max.ms" = 500
"#;

#[test]
fn a_batch_may_outlast_its_timeout_only_during_a_transactional_request() {
    let impatient = HELD_BY_COORDINATOR.replace("30000", "500").replace("40000", "1000");
    assert_eq!(evidence(&impatient, Altered::Nothing, Check::L5), "");

    let held_by_leader = HELD_BY_COORDINATOR.replace("AddPartitionsToTxn", "Produce");
    let seems_impatient =
        Altered::Producer(|config| (config.request_timeout_ms, config.delivery_timeout_ms) = (500, 1000));
    let found = evidence(&held_by_leader, seems_impatient, Check::L5);
    assert!(found.contains("to be acknowledged or to expire"), "{found}");
}
