//! Disks that fail, or that hold less data than their files claim.

use super::*;
use crate::protocol::{IsolationLevel, ListOffsetsRequest, OffsetSpec};
use crate::types::Timestamp;

/// The broker halts and a follower takes over, so a leader that cannot serve its followers never removes them from the
/// ISR.
#[test]
fn a_leader_whose_only_log_directory_fails_ends_and_another_takes_over() {
    let mut cluster = Cluster::new(Quirks::default());
    let orders = cluster.create_topic("orders");
    let leader = cluster.describe(1, "orders").leader.expect("it has one").0;
    assert_eq!(cluster.produce(leader, orders), ErrorCode::None);

    cluster.broken.insert((leader, orders));
    assert_ne!(
        cluster.produce(leader, orders),
        ErrorCode::None,
        "its log cannot take it"
    );
    cluster.pass(SECOND / 10);
    assert!(cluster.nodes[&leader].machine.is_none(), "the process has ended");
    let went_offline = |(node, event): &(u32, Event)| {
        let is_why = matches!(event, Event::LogWentOffline(trace::LogWentOffline { partition, error: DiskError::Io }) if *partition == orders);
        *node == leader && is_why
    };
    assert!(cluster.events.iter().any(went_offline), "and says why");

    let other = BROKERS.into_iter().find(|id| *id != leader).expect("there are three");
    cluster.pass(20 * SECOND);
    let now = cluster.describe(other, "orders");
    let next = now.leader.expect("a follower took over").0;
    assert!(
        next != leader && now.isr.len() == 2 && !now.isr.contains(&NodeId(leader)),
        "{now:?}"
    );
    assert_eq!(cluster.produce(next, orders), ErrorCode::None);
}

#[test]
fn a_checkpoint_above_the_end_of_a_log_is_corrected() {
    let mut cluster = Cluster::new(Quirks::default());
    let orders = cluster.create_topic("orders");
    cluster.kill(1);
    let above = alloc::format!("{} 0 7 0\n", orders.topic);
    cluster
        .nodes
        .get_mut(&1)
        .unwrap()
        .files
        .insert(FileName::HighWatermarkCheckpoint, above.into_bytes());
    cluster.start(1);
    cluster.pass(30 * SECOND);
    assert_eq!(cluster.nodes[&1].files[&FileName::HighWatermarkCheckpoint], b"");
}

/// The vote that a restarted process reads may be only in the page cache, where a power loss could still erase it.
#[test]
fn the_vote_of_an_open_election_is_stored_again_after_a_restart() {
    let mut cluster = Cluster::new(Quirks::default());
    let voter = |cluster: &Cluster| {
        let is_vote = |event: &Event| matches!(event, Event::VoteStored(vote) if vote.voted_for.is_some());
        cluster
            .events
            .iter()
            .find(|(_, event)| is_vote(event))
            .map(|(node, _)| *node)
    };
    let end = cluster.now + 30 * SECOND;
    while voter(&cluster).is_none() && cluster.step(end) {}
    let first = voter(&cluster).expect("there is an election");
    BROKERS.into_iter().for_each(|id| cluster.kill(id));
    cluster.pass(SECOND);
    cluster.events.clear();
    cluster.start(first);
    cluster.pass(SECOND / 10);
    assert_eq!(voter(&cluster), Some(first));
}

/// Startup does not verify an indexed segment. If the index stayed, the broker would halt on the same damage again.
#[test]
fn a_broker_that_halts_over_a_damaged_segment_removes_its_index() {
    let config = BrokerConfig {
        trial_verify_reads: true,
        // Retention would delete the record, whose timestamp is 0.
        log_initial_task_delay_ms: 3_600_000,
        ..BrokerConfig::default()
    };
    let mut cluster = Cluster::with(config, Quirks::default(), 1);
    let partition = cluster.create_topic("orders");
    let leader = cluster.describe(1, "orders").leader.expect("it has one").0;
    assert_eq!(cluster.produce(leader, partition), ErrorCode::None);
    let base_offset = Offset::ZERO;
    for broker in BROKERS {
        cluster.stop(broker).expect("it stops");
        let files = &mut cluster.nodes.get_mut(&broker).unwrap().files;
        let segment = files.get_mut(&FileName::Segment { partition, base_offset }).unwrap();
        *segment.last_mut().unwrap() ^= 1;
        cluster.start(broker);
        cluster.pass(20 * SECOND);
    }
    let leader = cluster.describe(1, "orders").leader.expect("it has one").0;
    let index = FileName::SegmentIndex { partition, base_offset };
    assert!(cluster.nodes[&leader].files.contains_key(&index));

    let lookup = ListOffsetsRequest {
        isolation: IsolationLevel::ReadUncommitted,
        partitions: [(partition, None, OffsetSpec::AtTimestamp(Timestamp(0)))].into(),
    };
    cluster.send(leader, lookup);
    cluster.pass(SECOND);
    assert!(cluster.nodes[&leader].machine.is_none());
    assert!(!cluster.nodes[&leader].files.contains_key(&index));
}
