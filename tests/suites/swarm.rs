//! Swarm files reach the situations that they are written for, within the few trials that a short hunt gives each.

use std::collections::BTreeSet;
use std::path::Path;

use sim::scenario::files;
use sim::trial::{Wanted, run};

/// Each of `situations` is a coverage mark, or `FIRST, then SECOND` for two in a row on one node.
fn assert_reaches(name: &str, situations: &[&str]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../scenarios/swarm/short-{name}.toml"));
    let scenario = files::load_one(&path).unwrap().scenario;
    let mut missing = BTreeSet::from_iter(situations.iter().copied());
    for seed in 0..60 {
        let wanted = Wanted {
            reached: true,
            ..Wanted::default()
        };
        for ((first, second), ..) in run(&scenario, seed, wanted).reached.orders() {
            missing.remove(&*second.to_string());
            if let Some(first) = first {
                missing.remove(&*format!("{first}, then {second}"));
            }
        }
        if missing.is_empty() {
            return;
        }
    }
    panic!("{name} does not reach {missing:#?}");
}

#[test]
fn logs_are_recovered_with_open_transactions() {
    assert_reaches(
        "transaction-recovery",
        &[
            "a log was recovered with its indexes, then a new follower had an open transaction",
            "a new leader had an open transaction",
        ],
    );
}

#[test]
fn logs_are_truncated_with_open_transactions() {
    assert_reaches("transaction-truncations", &["a truncated log had an open transaction"]);
}

#[test]
fn markers_time_out_and_lack_replicas() {
    assert_reaches(
        "transaction-markers",
        &[
            "WriteTxnMarkers was answered RequestTimedOut",
            "WriteTxnMarkers was answered NotEnoughReplicas",
        ],
    );
}

#[test]
fn transactions_time_out_and_their_ids_expire() {
    assert_reaches(
        "transaction-timeouts",
        &["a transaction timed out", "a transactional id expired"],
    );
}

#[test]
fn changed_settings_take_effect() {
    assert_reaches(
        "storage-settings",
        &["a topic's configs were set", "Produce was answered MessageTooLarge"],
    );
    assert_reaches(
        "replication-settings",
        &["a topic's configs were set, then a leader refused records"],
    );
}

#[test]
fn topics_are_deleted_with_committed_offsets() {
    for name in ["deleted-topics", "transaction-deleted-topics"] {
        assert_reaches(name, &["a committed position went with its topic"]);
    }
}

#[test]
fn partitions_move_and_brokers_leave() {
    assert_reaches(
        "moves",
        &[
            "a replica was removed",
            "a broker was unregistered",
            "AlterPartition was answered NewLeaderElected",
        ],
    );
}
