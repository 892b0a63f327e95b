//! Tests the checks of `trial confirm`, with simulated brokers standing in for Kafka.

use broker_core::protocol::{Request, Response};
use broker_core::types::NodeId;
use sim_check::{Contract, Judged};
use sim_events::checks::{Check, Findings};
use sim_events::history::Traffic;

use super::clauses::wire::{judged_through, judged_with};

const MISSED_HIGH_WATERMARK: &str = include_str!("../../../../scenarios/regressions/missed-high-watermark.toml");
const WITH_RACK: &str = r#"config = { "auto.offset.reset" = "earliest", "client.rack" = "b" }"#;

/// Runs the regression scenario with the given consumer keys and extra TOML lines.
fn judged(consumer: &str, more: &str) -> Judged {
    // Reject the probe that is sent after the faults, because it would give the follower a new high watermark.
    let refusing =
        r#"faults = [{ at = "12s", alter_config = { topic = "orders", config = { "max.message.bytes" = 1 } } },"#;
    let scenario = MISSED_HIGH_WATERMARK.replace(WITH_RACK, consumer);
    let text = format!(
        "evidence = 'wire'\n{more}\n{}",
        scenario.replace("faults = [", refusing)
    );
    judged_with(&text, on_kafka)
}

fn on_kafka(contract: &mut Contract) {
    contract.has_real_brokers = true;
    // `confirm` always has a node for the command, so the scenario's consumers are not under test.
    contract.real_clients = vec![NodeId(9_999)];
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

/// The findings when a producer keeps using the id of a deleted topic, and the offsets acknowledged by the recreated
/// topic are off by `offset_error`.
fn findings_with_stale_topic_id(offset_error: i64) -> Findings {
    let text = r#"duration = "6s"
evidence = "wire"
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 10 }]
faults = [{ at = "3s", for = "100ms", delete_topic = "orders" }]"#;
    let mut deleted = None;
    let mut stale_acks = 0;
    let judged = judged_through(text, on_kafka, &mut |traffic, show| match traffic {
        Traffic::Requested(id, Request::Produce(body)) => {
            let mut body = body.clone();
            let (partition, _) = &mut body.partitions[0];
            *partition = *deleted.get_or_insert(*partition);
            show(Traffic::Requested(id, &Request::Produce(body)));
        }
        Traffic::Returned(id, Response::Produce(body)) if Some(body.partitions[0].partition) != deleted => {
            let mut body = body.clone();
            let result = &mut body.partitions[0];
            result.partition = deleted.unwrap();
            result.base_offset = result.base_offset.map(|offset| offset.plus(offset_error));
            stale_acks += u32::from(result.error.is_ok());
            show(Traffic::Returned(id, &Response::Produce(body)));
        }
        _ => show(traffic),
    });
    assert!(stale_acks > 0);
    judged.findings
}

#[test]
fn a_batch_for_a_deleted_topic_may_be_stored_in_the_recreated_one() {
    let findings = findings_with_stale_topic_id(0);
    assert!(findings.is_clean(), "{findings:#?}");
}

#[test]
fn an_ack_from_a_recreated_topic_must_have_the_right_offset() {
    let findings = findings_with_stale_topic_id(1);
    assert!(findings.violations(Check::FalseAckOffset) > 0, "{findings:#?}");
}

#[test]
fn a_retry_with_the_id_of_the_recreated_topic_is_the_same_batch() {
    let text = r#"duration = "9s"
evidence = "wire"
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 10, config = { "request.timeout.ms" = 1000, "max.in.flight.requests.per.connection" = 1 } }]
faults = [
  { at = "3s", for = "100ms", delete_topic = "orders" },
  { at = "6s", for = "500ms", drop = { from = "all", to = "client shop/1", api = "Produce", response = true } },
]"#;
    // The producer seems to learn the new id only when it retries a batch that the recreated topic has stored.
    let mut deleted = None;
    let mut last_batch = None;
    let mut has_response = true;
    let mut has_retried = false;
    let judged = judged_through(text, on_kafka, &mut |traffic, show| match traffic {
        Traffic::Requested(id, Request::Produce(body)) if !has_retried => {
            let mut body = body.clone();
            let (partition, batch) = &mut body.partitions[0];
            has_retried = last_batch.replace(batch.crc()) == Some(batch.crc()) && !has_response;
            has_response = false;
            if !has_retried {
                *partition = *deleted.get_or_insert(*partition);
            }
            show(Traffic::Requested(id, &Request::Produce(body)));
        }
        Traffic::Returned(id, Response::Produce(body)) if !has_retried => {
            let mut body = body.clone();
            body.partitions[0].partition = deleted.unwrap();
            has_response = true;
            show(Traffic::Returned(id, &Response::Produce(body)));
        }
        _ => show(traffic),
    });
    assert!(has_retried);
    assert!(judged.findings.is_clean(), "{:#?}", judged.findings);
}
