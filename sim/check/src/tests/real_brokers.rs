//! The checks of `trial confirm`, with the model in the place of Kafka.

use broker_core::types::NodeId;

use super::clauses::wire::judged_with;
use crate::Judged;
use crate::verdict::Check;

const MISSED_HIGH_WATERMARK: &str = include_str!("../../../../scenarios/regressions/missed-high-watermark.toml");
const WITH_RACK: &str = r#"config = { "client.rack" = "b" }"#;

/// The regression scenario, with these keys for its consumer and these further lines.
fn judged(consumer: &str, more: &str) -> Judged {
    // The record that ends a trial on the model would bring the follower a new high watermark.
    let refusing =
        r#"faults = [{ at = "12s", alter_config = { topic = "orders", config = { "max.message.bytes" = 1 } } },"#;
    let scenario = MISSED_HIGH_WATERMARK.replace(WITH_RACK, consumer);
    let text = format!(
        "evidence = 'wire'\n{more}\n{}",
        scenario.replace("faults = [", refusing)
    );
    judged_with(&text, |contract| {
        contract.has_real_brokers = true;
        // `confirm` always has a node for the command, so the scenario's consumers are not under test.
        contract.real_clients = vec![NodeId(9_999)];
    })
}

#[test]
fn a_consumer_without_a_group_must_read_to_the_end() {
    let stalled = judged(WITH_RACK, "").findings;
    assert_eq!(stalled.violations(Check::StalledConsumer), 1, "{stalled:#?}");

    let at_the_leader = judged("config = {}", "");
    assert!(at_the_leader.findings.is_clean(), "{:#?}", at_the_leader.findings);
    assert_eq!(at_the_leader.undecided, None);
}

#[test]
fn a_consumer_that_is_still_reading_is_not_stalled() {
    let quota = r#"quotas = [{ client_id = "<default>", consumer_byte_rate = 50 }]"#;
    let Judged {
        findings, undecided, ..
    } = judged(r#"config = { "max.partition.fetch.bytes" = 1 }"#, quota);
    assert!(findings.is_clean(), "{findings:#?}");
    assert!(undecided.unwrap().contains("billing/1 is at offset"));
}
