//! Fetching from followers (KIP-392), as a consumer sees it.

use alloc::vec;
use alloc::vec::Vec;

use crate::config::{Quirks, ReplicaSelector};
use crate::fixtures;
use crate::machine::{Now, Outbox, Output, ReplyTo};
use crate::protocol::{
    Acks, BatchBuilder, FetchMetadata, FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse,
    FetchingReplica, RecordBatch,
};
use crate::replica::*;
use crate::types::{DirectoryId, Timestamp};

const ORDERS: TopicPartition = TopicPartition::new(TopicId(100), 0);
const REPLY_TO: ReplyTo = fixtures::reply_to(NodeId(9), 9, RequestId(1));

/// A replica of a partition that broker 1 leads. Brokers 1 and 4 are in rack `a`, and 2 and 3 in rack `b`.
struct Bench {
    replicas: Replicas,
    out: Outbox,
    rng: Random,
}

impl Bench {
    fn new(id: u32, isr: &[u32], replica_selector_class: Option<ReplicaSelector>) -> Bench {
        let config = BrokerConfig {
            replica_selector_class,
            ..BrokerConfig::default()
        };
        let (mut rng, out) = (Random::new(1, "selector"), Outbox::default());
        let replicas = Replicas::new(
            Instant(0),
            &mut rng,
            NodeId(id),
            &config,
            Quirks::NONE,
            SortedMap::new(),
            &Bytes::new(),
        );
        let mut bench = Bench { replicas, out, rng };
        let brokers = [1, 2, 3, 4].map(NodeId);
        let state = fixtures::partition_state(
            Some(NodeId(1)),
            brokers.into(),
            isr.iter().copied().map(NodeId).collect(),
        );
        bench.with(|replicas, ctx| {
            replicas.set_registration(BrokerEpoch(1));
            replicas.set_racks(
                brokers
                    .into_iter()
                    .zip(["a", "b", "b", "a"].map(RackId::from))
                    .collect(),
            );
            replicas.set_unfenced(ctx, brokers.map(|broker| (broker, BrokerEpoch(1))).into());
            replicas.apply(ctx, ORDERS, &TopicConfig::default(), state);
        });
        bench
    }

    fn with(&mut self, act: impl FnOnce(&mut Replicas, &mut Context<'_>)) {
        let mut ctx = Context::new(Now::at(Instant(0)), &mut self.rng, &mut self.out);
        act(&mut self.replicas, &mut ctx);
    }

    fn outputs(&mut self) -> Vec<Output> {
        core::iter::from_fn(|| self.out.poll()).collect()
    }

    /// Fetches as `follower`, or as a consumer if that is `None`. Returns the immediate response, if any.
    fn fetch(&mut self, follower: Option<u32>, rack: Option<&str>, offset: i64) -> Option<FetchPartitionResponse> {
        let request = FetchRequest {
            replica: follower.map(|id| FetchingReplica {
                id: NodeId(id),
                broker_epoch: Some(BrokerEpoch(1)),
                directory: DirectoryId::FIRST,
            }),
            rack: rack.map(RackId::from),
            ..fixtures::consumer_fetch(
                FetchMetadata::NONE,
                if follower.is_some() { 0 } else { 500 },
                vec![FetchPartition {
                    current_leader_epoch: Some(LeaderEpoch(0)),
                    ..fixtures::fetch_partition(ORDERS, Offset(offset), 1 << 20)
                }],
            )
        };
        self.with(|replicas, ctx| replicas.on_fetch(ctx, REPLY_TO, request));
        response(self.outputs())
    }
}

fn response(outputs: Vec<Output>) -> Option<FetchPartitionResponse> {
    outputs.into_iter().find_map(|output| match output {
        Output::Response {
            body: Response::Fetch(mut body),
            ..
        } => body.partitions.pop(),
        _ => None,
    })
}

fn batch() -> RecordBatch {
    let mut batch = BatchBuilder::new();
    batch.push(Timestamp(1), None, Some(b"value"), &[]);
    batch.build()
}

#[test]
fn a_leader_chooses_the_most_caught_up_member_of_the_isr_in_the_consumers_rack() {
    let selector = Some(ReplicaSelector::RackAware);
    // Columns: name, selector, ISR, fetch offsets of brokers 2 and 3, the consumer's rack and offset, expected replica.
    // The leader has two records.
    for (row, selector, isr, ends, rack, offset, chosen) in [
        ("the longer log", selector, &[1, 2, 3][..], [2, 1], "b", 0, Some(2)),
        ("the higher id", selector, &[1, 2, 3], [2, 2], "b", 0, Some(3)),
        ("no records to wait for", selector, &[1, 2, 3], [2, 2], "b", 2, Some(3)),
        ("only the ISR", selector, &[1, 3], [2, 1], "b", 0, Some(3)),
        ("nobody in sync", selector, &[1, 4], [2, 2], "b", 0, None),
        ("nobody with the offset", selector, &[1, 2, 3], [1, 1], "b", 2, None),
        ("the leader's rack", selector, &[1, 2, 3, 4], [2, 2], "a", 0, None),
        ("an unknown rack", selector, &[1, 2, 3], [2, 2], "c", 0, None),
        ("no selector", None, &[1, 2, 3], [2, 2], "b", 0, None),
    ] {
        let mut leader = Bench::new(1, isr, selector);
        for _ in 0..2 {
            let request = fixtures::produce(Acks::Leader, Duration::from_secs(1), vec![(ORDERS, batch())]);
            leader.with(|replicas, ctx| replicas.on_produce(ctx, REPLY_TO, request));
        }
        for (follower, end) in [(2, ends[0]), (3, ends[1]), (4, 2)] {
            let response = leader.fetch(Some(follower), Some("b"), end).unwrap();
            assert_eq!(
                response.preferred_read_replica, None,
                "{row}: followers are never redirected"
            );
        }
        let redirect = leader.fetch(None, Some(rack), offset).and_then(|response| {
            let to = response.preferred_read_replica?;
            assert!(response.records.is_empty(), "{row}");
            Some(to.0)
        });
        assert_eq!(redirect, chosen, "{row}");
    }
}

#[test]
fn a_follower_serves_consumers_with_a_rack_up_to_its_own_high_watermark() {
    let mut follower = Bench::new(2, &[1, 2, 3], Some(ReplicaSelector::RackAware));
    let replicate = |follower: &mut Bench, offsets: core::ops::Range<i64>, high_watermark| {
        let (id, _) = follower
            .replicas
            .fetchers
            .values()
            .find_map(Fetcher::in_flight)
            .unwrap();
        let response = FetchResponse::sessionless(vec![FetchPartitionResponse {
            high_watermark: Offset(high_watermark),
            log_start_offset: Offset::ZERO,
            records: offsets
                .map(|offset| batch().stamped(Offset(offset), LeaderEpoch(0)))
                .collect(),
            ..FetchPartitionResponse::error(ORDERS, ErrorCode::None)
        }]);
        follower.with(|replicas, ctx| assert!(replicas.on_response(ctx, NodeId(1), id, response.into())));
    };
    replicate(&mut follower, 0..3, 1);
    let served = follower.fetch(None, Some("b"), 0).unwrap();
    assert_eq!(
        (
            served.records.len(),
            served.high_watermark,
            served.preferred_read_replica
        ),
        (1, Offset(1), None)
    );
    assert_eq!(
        follower.fetch(None, None, 0).unwrap().error,
        ErrorCode::NotLeaderOrFollower
    );
    assert_eq!(
        follower.fetch(Some(3), Some("b"), 0).unwrap().error,
        ErrorCode::NotLeaderOrFollower
    );
    assert_eq!(
        follower.fetch(None, Some("b"), 4).unwrap().error,
        ErrorCode::OffsetOutOfRange
    );

    assert!(
        follower.fetch(None, Some("b"), 1).is_none(),
        "the fetch waits for the high watermark"
    );
    replicate(&mut follower, 3..3, 3);
    assert_eq!(response(follower.outputs()).unwrap().records.len(), 2);
}
