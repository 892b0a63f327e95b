//! Eligible leader replicas (KIP-966): which replicas may be elected, and which losses remain possible.

use super::BEGIN;
use super::script::{Contract, PLAIN, found, judge};

pub(super) const ELR: Contract = Contract { elr: true, ..PLAIN };

/// Only the leader is left in the ISR, and it loses `b`, which it had committed with broker 2.
pub(super) const LAST_REPLICA: &str = "
    send a b
    commit a
    kill 3
    isr 1,2
    1 adopts 1,2
    commit b
    ok a@0 b@1
    kill 2
    isr 1 elr 2
    1 adopts 1
    power 1
    elect - isr - elr 1,2
    start 1
    1 recovers 1
";

fn finds(script: &str) -> String {
    found(&judge(&format!("{BEGIN}{script}\nunsettled\ncut off"), ELR))
}

#[test]
fn the_elr_holds_what_left_an_isr_below_its_minimum() {
    for (script, is_valid) in [
        ("isr 1,2\nisr 1 elr 2", true),
        ("isr 1 elr 2,3", true),
        ("isr 1,2\nisr 1 elr 2,3", false),
        ("isr 1,2 elr 3", false),
        ("isr 1 elr 2", false),
        ("isr 1,2\nisr 1 elr 2\nelect 2 isr 2 elr 1", true),
        ("isr 1,2\nisr 1 elr 2\nelect 3 isr 3 elr 1,2", false),
    ] {
        assert_eq!(finds(script).contains("R8"), !is_valid, "{script}: {}", finds(script));
    }
}

#[test]
fn a_replica_that_lost_records_may_lead_only_when_nobody_is_eligible() {
    let as_eligible = finds(&format!("{LAST_REPLICA}elect 1 isr 1 elr 2\n1 leads"));
    assert!(as_eligible.split(' ').any(|finding| finding == "R3"), "{as_eligible}");
    let as_last_known = "fence 1 epoch 2\nisr - elr 2\nunfence 1 epoch 2\nfence 2 epoch 3\nelect 1 isr 1\n1 leads";
    let as_last_known = finds(&format!("{LAST_REPLICA}{as_last_known}"));
    assert!(
        as_last_known.split(' ').any(|finding| finding == "(R3)"),
        "{as_last_known}"
    );
}

#[test]
fn pinning_the_default_minimum_leaves_an_offline_partition_without_a_leader() {
    use super::altered::{Altered, findings};

    const PINNED: &str = r#"
        duration = "12s"
        cluster = { brokers = 3, config = { "broker.session.timeout.ms" = 3000 } }
        topics = [{ name = "orders", partitions = 1, replication_factor = 1 }]
        faults = [
            { at = "2s", for = "9s", stop = "leader of orders/0" },
            { at = "8s", alter_config = { topic = "orders", config = { "min.insync.replicas" = 1 } } },
        ]
    "#;
    let found = findings(PINNED, Altered::Nothing);
    let evidence = &found.worst().expect("a finding").evidence;
    assert!(evidence.contains("has cleared its eligible replicas"), "{evidence}");
    let found = findings(
        &PINNED.replace("min.insync.replicas", "flush.messages"),
        Altered::Nothing,
    );
    assert!(found.is_clean(), "{found:#?}");
}
