//! Eligible leader replicas and unclean shutdowns (KIP-966).

use super::*;
use crate::config::ConfigChange;
use crate::fixtures;
use crate::protocol::{ConfigResource, IncrementalAlterConfigsResponse};

/// A partition with `min.insync.replicas=2` whose brokers were fenced in the order 3, 2, 1.
fn offline() -> (Bench, TopicPartition) {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    let config = TopicConfig {
        min_insync_replicas: 2,
        ..TopicConfig::default()
    };
    let partition = bench.create_configured(&[1, 2, 3], &config);
    for alive in [&[1, 2][..], &[1], &[]] {
        bench.only_alive(alive);
    }
    let state = bench.partition(partition);
    assert_eq!(
        (state.leader, &state.isr, &state.elr),
        (None, &nodes(&[]), &nodes(&[1, 2]))
    );
    (bench, partition)
}

/// Registers a new incarnation of a broker and unfences it.
fn restart(bench: &mut Bench, broker: u32, previous: Option<BrokerEpoch>, directory: DirectoryId) {
    assert_eq!(
        bench.register_with(broker, 2, directory, previous).error,
        ErrorCode::None
    );
    assert!(!bench.heartbeat(broker).is_fenced);
}

fn set(bench: &mut Bench, partition: TopicPartition, key: &str, value: &str) {
    alter(bench, partition, key, ConfigChange::Set(value.into()));
}

fn alter(bench: &mut Bench, partition: TopicPartition, key: &str, change: ConfigChange) {
    let request = fixtures::alter_configs(
        ConfigResource::Topic,
        bench.committed.topics[&partition.topic].name.clone(),
        [(key.into(), change)].into(),
    );
    let response = IncrementalAlterConfigsResponse::try_from(bench.call(request)).unwrap();
    assert_eq!(response.error, ErrorCode::None);
}

#[test]
fn only_the_epoch_of_its_last_registration_keeps_a_replica_eligible() {
    // Columns: how far the epoch in the clean shutdown file is behind (`None`: no file), the log directory, whether the
    // broker is elected.
    for (age, directory, is_elected) in [
        (Some(0), 0, true),
        (Some(1), 0, false),
        (None, 0, false),
        (Some(0), 1, false),
    ] {
        let (mut bench, partition) = offline();
        let previous = age.map(|age| BrokerEpoch(bench.broker_epoch(2).0 - age));
        restart(&mut bench, 2, previous, DirectoryId(directory));
        let state = bench.partition(partition);
        assert_eq!(state.leader, is_elected.then_some(NodeId(2)), "{age:?} {directory}");
        assert_eq!(state.elr, nodes(&[1]));
    }
}

#[test]
fn the_last_known_leader_is_elected_once_nobody_is_eligible() {
    let (mut bench, partition) = offline();
    restart(&mut bench, 3, None, DirectoryId::FIRST);
    restart(&mut bench, 1, None, DirectoryId(1));
    assert_eq!(bench.state(partition).0, None, "broker 2 is still eligible");
    restart(&mut bench, 2, None, DirectoryId::FIRST);
    let (leader, isr, ..) = bench.state(partition);
    assert_eq!((leader, isr), (Some(1), [1].into()), "although its disk is empty");
}

#[test]
fn another_minimum_clears_the_elr() {
    let (mut bench, partition) = offline();
    set(&mut bench, partition, "retention.ms", "1000");
    assert_eq!(bench.partition(partition).elr, nodes(&[1, 2]));
    set(&mut bench, partition, "min.insync.replicas", "1");
    bench.only_alive(&[1, 2, 3]);
    assert_eq!(bench.state(partition).0, None);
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
        let mut bench = Bench::with_brokers(&[1]);
        let partition = bench.create_configured(&[1], &TopicConfig::default());
        alter(&mut bench, partition, KEY, before.clone());
        bench.only_alive(&[]);
        alter(&mut bench, partition, KEY, change.clone());
        bench.only_alive(&[1]);
        assert_eq!(bench.state(partition).0, leader, "{before:?}, then {change:?}");
    }
}

#[test]
fn repeating_the_minimum_that_a_topic_was_created_with_keeps_the_elr() {
    let (mut bench, partition) = offline();
    set(&mut bench, partition, "min.insync.replicas", "2");
    assert_eq!(bench.partition(partition).elr, nodes(&[1, 2]));
}

#[test]
fn allowing_unclean_elections_takes_effect_at_the_next_periodic_check() {
    let (mut bench, partition) = offline();
    bench.only_alive(&[3]);
    set(&mut bench, partition, "unclean.leader.election.enable", "true");
    // 48 s have passed, and each round takes 12 s.
    for _ in 0..20 {
        bench.only_alive(&[3]);
        assert_eq!(bench.state(partition).0, None);
    }
    bench.only_alive(&[3]);
    assert_eq!(bench.state(partition).0, Some(3));
}
