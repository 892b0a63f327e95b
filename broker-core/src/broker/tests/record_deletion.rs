//! DeleteRecords: which requests are allowed, and when a deletion completes.

use super::*;
use crate::fixtures;
use crate::protocol::{
    DeleteRecordsRequest, DeleteRecordsResponse, IsolationLevel, ListOffsetsRequest, ListOffsetsResponse, OffsetSpec,
};
use crate::types::TopicId;

impl Cluster {
    fn delete_records(&mut self, at: u32, partition: TopicPartition, to: Option<i64>) -> Result<i64, ErrorCode> {
        let request = DeleteRecordsRequest {
            partitions: [(partition, to.map(Offset))].into(),
            timeout: 2 * SECOND,
        };
        let body = DeleteRecordsResponse::try_from(self.request(at, request)).unwrap();
        body.partitions[0].1.map(|low_watermark| low_watermark.0)
    }

    /// A partition of the offsets topic, and its leader.
    fn offsets_partition(&mut self) -> (TopicPartition, u32) {
        let topics = Some([TopicName::from(TopicName::CONSUMER_OFFSETS)].into());
        match self.request(1, fixtures::metadata(topics)) {
            Response::Metadata(body) => {
                let topic = &body.topics[0];
                let id = TopicPartition::new(topic.id.expect("it exists"), 0);
                (id, topic.partitions[0].leader.expect("it has one").0)
            }
            other => panic!("{other:?}"),
        }
    }

    fn earliest(&mut self, at: u32, partition: TopicPartition) -> Option<i64> {
        let request = ListOffsetsRequest {
            isolation: IsolationLevel::ReadUncommitted,
            partitions: [(partition, None, OffsetSpec::Earliest)].into(),
        };
        let body = ListOffsetsResponse::try_from(self.request(at, request)).unwrap();
        body.partitions[0].offset.map(|offset| offset.0)
    }
}

/// Follows Kafka's `DeleteRecordsRequestTest` and `PlaintextAdminIntegrationTest`.
#[test]
fn a_leader_deletes_what_is_committed() {
    let mut cluster = Cluster::new(Quirks::default());
    let orders = cluster.create_topic("orders");
    let leader = cluster.describe(1, "orders").leader.expect("it has one").0;
    for _ in 0..5 {
        assert_eq!(cluster.produce(leader, orders), ErrorCode::None);
    }
    cluster.find(1, "workers", None);
    cluster.pass(SECOND);
    let (offsets_partition, their_leader) = cluster.offsets_partition();
    let unknown = TopicPartition::new(TopicId(77), 0);
    for (at, partition, to, expected, earliest) in [
        (leader, orders, Some(3), Ok(3), 3),
        (leader, orders, Some(2), Ok(3), 3),
        (leader, orders, Some(6), Err(ErrorCode::OffsetOutOfRange), 3),
        (leader, orders, Some(-2), Err(ErrorCode::OffsetOutOfRange), 3),
        (leader % 3 + 1, orders, Some(4), Err(ErrorCode::NotLeaderOrFollower), 3),
        (leader, unknown, None, Err(ErrorCode::UnknownTopicOrPartition), 3),
        (their_leader, offsets_partition, None, Err(ErrorCode::InvalidTopic), 3),
        (leader, orders, None, Ok(5), 5),
    ] {
        assert_eq!(cluster.delete_records(at, partition, to), expected, "{to:?}");
        assert_eq!(cluster.earliest(leader, orders), Some(earliest), "{to:?}");
    }
}

/// An unresponsive follower delays the deletion until the request times out or the follower is fenced.
#[test]
fn it_is_done_when_every_replica_that_is_alive_has_done_it() {
    let mut cluster = Cluster::new(Quirks::default());
    let orders = cluster.create_topic("orders");
    let leader = cluster.describe(1, "orders").leader.expect("it has one").0;
    assert_eq!(cluster.produce(leader, orders), ErrorCode::None);
    cluster.pass(SECOND);
    cluster.kill(leader % 3 + 1);
    assert_eq!(
        cluster.delete_records(leader, orders, Some(1)),
        Err(ErrorCode::RequestTimedOut)
    );
    assert_eq!(cluster.earliest(leader, orders), Some(1), "it is gone all the same");
    cluster.pass(20 * SECOND);
    assert_eq!(cluster.delete_records(leader, orders, Some(1)), Ok(1));
}

#[test]
fn a_deleted_segment_stays_on_the_disk_for_a_minute_or_until_a_restart() {
    let mut cluster = Cluster::new(Quirks::default());
    let orders = cluster.create_topic("orders");
    let leader = cluster.describe(1, "orders").leader.expect("it has one").0;
    assert_eq!(cluster.produce(leader, orders), ErrorCode::None);
    assert_eq!(cluster.delete_records(leader, orders, None), Ok(1));
    let has_deleted = |cluster: &Cluster, node| {
        cluster.nodes[&node]
            .files
            .keys()
            .any(|file| matches!(file, FileName::Deleted { .. }))
    };
    // The first retention check is 30 s after the start.
    cluster.pass(35 * SECOND);
    let follower = leader % 3 + 1;
    assert!(has_deleted(&cluster, leader) && has_deleted(&cluster, follower));
    cluster.kill(follower);
    cluster.start(follower);
    cluster.pass(40 * SECOND);
    assert!(has_deleted(&cluster, leader) && !has_deleted(&cluster, follower));
    cluster.pass(20 * SECOND);
    assert!(!has_deleted(&cluster, leader));
}
