//! Adding partitions to topics, and deleting topics.

use super::*;
use crate::fixtures;
use crate::protocol::{
    CreatePartitionsResponse, DeleteTopicsRequest, DeleteTopicsResponse, FetchMetadata, FetchPartition, FetchRequest,
    MetadataResponse, TopicReference,
};

#[test]
fn new_partitions_reach_clients_and_have_leaders() {
    let mut cluster = Cluster::new(Quirks::default());
    cluster.create_topic("orders");
    let request = fixtures::create_partitions(TopicName::from("orders"), 4);
    for (through, error) in [(2, ErrorCode::None), (3, ErrorCode::InvalidPartitions)] {
        let body = CreatePartitionsResponse::try_from(cluster.request(through, request.clone())).unwrap();
        assert_eq!(body.error, error, "asked of {through}");
        cluster.pass(SECOND);
    }
    for through in BROKERS {
        let topics = Some([TopicName::from("orders")].into());
        let body = MetadataResponse::try_from(cluster.request(through, fixtures::metadata(topics))).unwrap();
        assert_eq!(body.topics[0].partitions.len(), 4, "asked of {through}");
        assert!(
            body.topics[0]
                .partitions
                .iter()
                .all(|partition| partition.isr.len() == 3)
        );
    }
    let leaders = cluster.events.iter().filter(|(node, event)| match event {
        Event::BecameLeader(trace::BecameLeader { partition, .. }) => {
            partition.partition.0 > 0 && (1..=3).contains(node)
        }
        _ => false,
    });
    assert_eq!(leaders.count(), 3, "each new partition is led by one");
}

/// Checks the brokers' files and responses after a topic is deleted, and after it is recreated.
#[test]
fn a_deleted_topic_leaves_no_log_behind() {
    let mut cluster = Cluster::new(Quirks::default());
    let old = cluster.create_topic("orders");
    let other = cluster.create_topic("payments");
    let leader = cluster.describe(1, "orders").leader.expect("it has one").0;
    assert_eq!(cluster.produce(leader, old), ErrorCode::None);
    let leader_of_other = cluster.describe(1, "payments").leader.expect("it has one").0;
    assert_eq!(cluster.produce(leader_of_other, other), ErrorCode::None);
    let coordinator = cluster.find(1, "workers", None);
    for partition in [old, other] {
        assert_eq!(cluster.commit(coordinator, "workers", partition, 1), ErrorCode::None);
    }
    cluster.pass(SECOND);

    // During the deletion, one broker is down and one fetch is waiting.
    let away = BROKERS
        .into_iter()
        .find(|node| ![leader, coordinator].contains(node))
        .expect("a third");
    cluster.kill(away);
    let waiting = cluster.send_over(101, leader, fetch_of_records(old, 1));
    cluster.pass(SECOND / 10);
    cluster.delete_topic(leader, "orders");
    let Some(Response::Fetch(body)) = cluster.wait(waiting, SECOND) else {
        panic!("it is answered at once")
    };
    assert_eq!(body.partitions[0].error, ErrorCode::UnknownTopicOrPartition);
    // Wait for the stopped broker to leave the ISR, so that the coordinators' writes commit.
    cluster.pass(20 * SECOND);
    for (node, has_old) in [(leader, false), (coordinator, false), (away, true)] {
        assert_eq!(cluster.has_files(node, old), has_old, "node {node}");
        assert!(cluster.has_files(node, other), "node {node}");
    }
    assert_eq!(cluster.produce(leader, old), ErrorCode::UnknownTopicId);
    assert_eq!(cluster.fetch(coordinator, "workers", old), Ok(None));
    assert_eq!(cluster.fetch(coordinator, "workers", other), Ok(Some(1)));
    let refused = cluster.commit(coordinator, "workers", old, 1);
    assert_eq!(refused, ErrorCode::UnknownTopicOrPartition);

    // The broker learns of the deletion when it restarts, even though the name is in use again.
    let new = cluster.create_topic("orders");
    assert_ne!(new.topic, old.topic);
    cluster.start(away);
    cluster.pass(20 * SECOND);
    assert!(!cluster.has_files(away, old));
    let leader = cluster.describe(1, "orders").leader.expect("it has one").0;
    assert_eq!(cluster.produce(leader, new), ErrorCode::None);
    cluster.pass(SECOND);
    for node in BROKERS {
        assert!(cluster.has_files(node, new), "node {node}");
        assert_eq!(cluster.log_len(node, new), cluster.log_len(leader, new), "node {node}");
    }
}

#[test]
fn a_replica_that_is_lost_while_its_broker_is_down_keeps_its_disk_space() {
    for (is_deleted, is_down) in [(false, true), (true, true), (false, false)] {
        let mut cluster = Cluster::new(Quirks::default());
        let orders = cluster.create_topic("orders");
        let leader = cluster.describe(1, "orders").leader.expect("it has one").0;
        assert_eq!(cluster.produce(leader, orders), ErrorCode::None);
        let follower = leader % 3 + 1;
        let size = cluster.log_len(follower, orders).expect("it has the record");
        if is_down {
            cluster.kill(follower);
            cluster.pass(20 * SECOND);
        }
        if is_deleted {
            cluster.delete_topic(leader, "orders");
        } else {
            let request = crate::protocol::AlterPartitionReassignmentsRequest {
                partitions: [(orders, Some([NodeId(leader)].into()))].into(),
                allow_replication_factor_change: true,
            };
            cluster.request(leader, request);
        }
        if is_down {
            cluster.start(follower);
        }
        cluster.pass(90 * SECOND);
        cluster.kill(follower);
        cluster.start(follower);
        cluster.pass(20 * SECOND);

        assert!(!cluster.has_files(follower, orders));
        let mut files = cluster.nodes[&follower].files.iter();
        let stray = files.find(|(file, _)| matches!(file, FileName::Stray { .. }));
        assert_eq!(stray.map(|(_, bytes)| bytes.len()), is_down.then_some(size));
    }
}

/// Kafka allows the offsets topic to be deleted. Groups then lose their committed offsets, and the topic is recreated.
#[test]
fn groups_outlive_the_deletion_of_their_topic() {
    let mut cluster = Cluster::new(Quirks::default());
    let partition = cluster.create_topic("orders");
    let coordinator = cluster.find(1, "workers", None);
    assert_eq!(cluster.commit(coordinator, "workers", partition, 7), ErrorCode::None);
    cluster.delete_topic(2, TopicName::CONSUMER_OFFSETS);
    cluster.pass(SECOND);
    assert_eq!(
        cluster.commit(coordinator, "workers", partition, 8),
        ErrorCode::NotCoordinator
    );
    let coordinator = cluster.find(1, "workers", None);
    cluster.pass(SECOND);
    assert_eq!(cluster.fetch(coordinator, "workers", partition), Ok(None));
    assert_eq!(cluster.commit(coordinator, "workers", partition, 9), ErrorCode::None);
}

impl Cluster {
    fn delete_topic(&mut self, through: u32, name: &str) {
        let topics = [TopicReference::Name(TopicName::from(name))].into();
        let body = DeleteTopicsResponse::try_from(self.request(through, DeleteTopicsRequest { topics })).unwrap();
        assert_eq!(body.topics[0].1, ErrorCode::None);
    }

    fn log_len(&self, node: u32, of: TopicPartition) -> Option<usize> {
        let mut files = self.nodes[&node].files.iter();
        let found = files.find(|(file, _)| matches!(file, FileName::Segment { partition, .. } if *partition == of));
        found.map(|(_, bytes)| bytes.len())
    }

    fn has_files(&self, node: u32, partition: TopicPartition) -> bool {
        self.log_len(node, partition).is_some()
    }
}

/// A fetch that waits for half a minute.
fn fetch_of_records(partition: TopicPartition, from: i64) -> FetchRequest {
    fixtures::consumer_fetch(
        FetchMetadata::NONE,
        30_000,
        [FetchPartition {
            log_start_offset: Offset(-1),
            ..fixtures::fetch_partition(partition, Offset(from), 1 << 20)
        }]
        .into(),
    )
}
