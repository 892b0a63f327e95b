//! Eligible leader replicas and unclean shutdowns (KIP-966).

use super::*;
use crate::config::ConfigChange;
use crate::protocol::{ConfigResource, IncrementalAlterConfigsRequest};

/// A partition with `min.insync.replicas=2` whose brokers were fenced in the order 3, 2, 1.
fn offline() -> (Cell, TopicPartition) {
    let mut cell = Cell::active();
    cell.join(&[1, 2, 3]);
    let config = TopicConfig {
        min_insync_replicas: 2,
        ..TopicConfig::default()
    };
    let partition = cell.create_configured(&[1, 2, 3], &config);
    for alive in [&[1, 2][..], &[1], &[]] {
        cell.only_alive(alive);
    }
    let state = cell.partition(partition);
    assert_eq!(
        (state.leader, &state.isr, &state.elr),
        (None, &nodes(&[]), &nodes(&[1, 2]))
    );
    (cell, partition)
}

/// Registers another run of a broker and unfences it.
fn restart(cell: &mut Cell, broker: u32, previous: Option<BrokerEpoch>, directory: DirectoryId) {
    assert_eq!(
        cell.register_with(broker, 2, directory, previous).error,
        ErrorCode::None
    );
    assert!(!cell.heartbeat(broker).is_fenced);
}

fn set(cell: &mut Cell, partition: TopicPartition, key: &str, value: &str) {
    alter(cell, partition, key, ConfigChange::Set(value.into()));
}

fn alter(cell: &mut Cell, partition: TopicPartition, key: &str, change: ConfigChange) {
    let request = IncrementalAlterConfigsRequest {
        resource: ConfigResource::Topic,
        topic: cell.committed.topics[&partition.topic].name.clone(),
        changes: [(key.into(), change)].into(),
        replaces_all: false,
        validate_only: false,
    };
    let Response::IncrementalAlterConfigs(response) = cell.ask(request) else {
        panic!("another response");
    };
    assert_eq!(response.error, ErrorCode::None);
}

#[test]
fn only_the_epoch_of_its_last_registration_keeps_a_replica_eligible() {
    // By how much the epoch in its file is older, if there is a file; its directory; whether it is elected.
    for (age, directory, is_elected) in [
        (Some(0), 0, true),
        (Some(1), 0, false),
        (None, 0, false),
        (Some(0), 1, false),
    ] {
        let (mut cell, partition) = offline();
        let previous = age.map(|age| BrokerEpoch(cell.broker_epoch(2).0 - age));
        restart(&mut cell, 2, previous, DirectoryId(directory));
        let state = cell.partition(partition);
        assert_eq!(state.leader, is_elected.then_some(NodeId(2)), "{age:?} {directory}");
        assert_eq!(state.elr, nodes(&[1]));
    }
}

#[test]
fn the_last_known_leader_is_elected_once_nobody_is_eligible() {
    let (mut cell, partition) = offline();
    restart(&mut cell, 3, None, DirectoryId::FIRST);
    restart(&mut cell, 1, None, DirectoryId(1));
    assert_eq!(cell.state(partition).0, None, "broker 2 is still eligible");
    restart(&mut cell, 2, None, DirectoryId::FIRST);
    let (leader, isr, ..) = cell.state(partition);
    assert_eq!((leader, isr), (Some(1), [1].into()), "although its disk is empty");
}

#[test]
fn another_minimum_clears_the_elr() {
    let (mut cell, partition) = offline();
    set(&mut cell, partition, "retention.ms", "1000");
    assert_eq!(cell.partition(partition).elr, nodes(&[1, 2]));
    set(&mut cell, partition, "min.insync.replicas", "1");
    cell.only_alive(&[1, 2, 3]);
    assert_eq!(cell.state(partition).0, None);
}

#[test]
fn adding_or_removing_the_override_clears_the_elr_although_the_minimum_stays() {
    const KEY: &str = "min.insync.replicas";
    let pin = || ConfigChange::Set("1".into());
    for (before, change, leader) in [
        (ConfigChange::Delete, pin(), None),
        (pin(), ConfigChange::Delete, None),
        (pin(), pin(), Some(1)),
        (ConfigChange::Delete, ConfigChange::Delete, Some(1)),
    ] {
        let mut cell = Cell::active();
        cell.join(&[1]);
        let partition = cell.create_configured(&[1], &TopicConfig::default());
        alter(&mut cell, partition, KEY, before.clone());
        cell.only_alive(&[]);
        alter(&mut cell, partition, KEY, change.clone());
        cell.only_alive(&[1]);
        assert_eq!(cell.state(partition).0, leader, "{before:?}, then {change:?}");
    }
}

#[test]
fn repeating_the_minimum_that_a_topic_was_created_with_keeps_the_elr() {
    let (mut cell, partition) = offline();
    set(&mut cell, partition, "min.insync.replicas", "2");
    assert_eq!(cell.partition(partition).elr, nodes(&[1, 2]));
}

#[test]
fn allowing_unclean_elections_takes_effect_at_the_next_periodic_check() {
    let (mut cell, partition) = offline();
    cell.only_alive(&[3]);
    set(&mut cell, partition, "unclean.leader.election.enable", "true");
    // 48 s have passed, and each round takes 12 s.
    for _ in 0..20 {
        cell.only_alive(&[3]);
        assert_eq!(cell.state(partition).0, None);
    }
    cell.only_alive(&[3]);
    assert_eq!(cell.state(partition).0, Some(3));
}
