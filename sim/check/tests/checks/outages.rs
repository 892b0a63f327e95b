//! When clients stall because a partition is unavailable, a finding names the partition and the reason.

use sim_events::checks::{Check, Clause, Finding, Ruling};

use super::altered::{Altered, findings};

/// The findings about outages, when `fault` begins after five seconds.
fn outages(offsets_replicas: u32, topic: &str, fault: &str) -> Vec<Finding> {
    let scenario = format!(
        r#"duration = "35s"
        cluster = {{ brokers = 3, config = {{ "broker.session.timeout.ms" = 4000, "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = {offsets_replicas} }} }}
        topics = [{{ name = "orders", partitions = 1, {topic} }}]
        producers = [{{ name = "shop", topic = "orders", rate = 5 }}]
        workers = [{{ name = "billing", topics = ["orders"] }}]
        faults = [{{ at = "5s", {fault} }}]"#
    );
    let findings = findings(&scenario, Altered::Nothing);
    assert!(findings.is_clean(), "{findings:#?}");
    let outages = findings
        .kept()
        .iter()
        .filter(|finding| finding.check == Check::UnavailablePartition);
    outages.cloned().collect()
}

/// Each row has the arguments of [`outages`], the reason in the finding, and the expected text about the replicas.
pub(super) const OUTAGES: &[((u32, &str, &str), &str, &str)] = &[
    (
        (
            1,
            "replication_factor = 3",
            r#"for = "25s", kill = "the coordinator of billing""#,
        ),
        "group billing could not commit offsets or rebalance, because __consumer_offsets/0 had no leader",
        "its only replica: broker",
    ),
    (
        (
            3,
            "replication_factor = 1",
            r#"for = "25s", kill = "the leader of orders/0""#,
        ),
        "clients could neither produce nor consume, because orders/0 had no leader",
        "its only replica: broker",
    ),
    (
        (
            3,
            r#"replication_factor = 2, config = { "min.insync.replicas" = 2 }"#,
            r#"kill = "a follower of orders/0""#,
        ),
        "no record could be committed, because the ISR of orders/0 was smaller than min.insync.replicas",
        "in sync",
    ),
];

#[test]
fn an_outage_names_the_partition_and_the_reason() {
    for &((offsets_replicas, topic, fault), reason, replicas) in OUTAGES {
        let [outage] = &outages(offsets_replicas, topic, fault)[..] else {
            panic!("{fault}: expected one outage")
        };
        assert_eq!(outage.ruling, Clause::PartitionUnavailable.with(reason));
        assert!(
            matches!(outage.ruling, Ruling::Allowed(_)) && outage.evidence.starts_with(reason),
            "{outage:#?}"
        );
        assert!(
            outage.evidence.contains(replicas) && outage.evidence.contains("down"),
            "{outage:#?}"
        );
        assert!(
            outage
                .witness
                .last()
                .is_some_and(|line| line.contains("still waiting for")),
            "{outage:#?}"
        );
    }
}

#[test]
fn a_failover_is_no_outage() {
    let fault = r#"for = "25s", kill = "the coordinator of billing""#;
    assert_eq!(outages(3, "replication_factor = 3", fault), []);
}

#[test]
fn an_outage_names_a_lost_controller_quorum() {
    // Each of the three brokers is a voter.
    for (victims, state) in [
        ("leader of orders/0 and a follower of orders/0", "was not replaced"),
        (
            "a follower of orders/0 and another follower of orders/0",
            "stayed in the ISR",
        ),
    ] {
        let outages = outages(3, "replication_factor = 3", &format!("for = '25s', kill = '{victims}'"));
        let cause = format!(
            "of orders/0 was down or paused and {state} while the controller quorum was lost (2 of 3 voters were down"
        );
        assert!(
            outages.iter().any(|outage| outage.evidence.contains(&cause)),
            "{outages:#?}"
        );
    }
}
