//! Fetch sessions as their readers see them: the content and timing of responses (Kafka's `FetchSessionTest`).

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::fixtures;
use crate::machine::{Now, Outbox, Output, ReplyTo};
use crate::protocol::{Acks, BatchBuilder, FetchMetadata, FetchPartition, FetchRequest, FetchingReplica};
use crate::random::Random;
use crate::replica::*;
use crate::sorted::SortedMap;
use crate::types::{DirectoryId, PartitionEpoch, Timestamp};

const FOLLOWER: NodeId = NodeId(2);
const CONSUMER: NodeId = NodeId(9);

fn tp(partition: i32) -> TopicPartition {
    TopicPartition::new(TopicId(100), partition)
}

/// Broker 1 leads three partitions. It may be the only replica, or have broker 2 as a follower in the ISR.
struct Bench {
    replicas: Replicas,
    out: Outbox,
    rng: Random,
    now: Instant,
    requests: u64,
}

/// A summary of a fetch response. Each partition is (index, number of batches, high watermark).
#[derive(PartialEq, Eq, Debug)]
struct Reply {
    error: ErrorCode,
    session: i32,
    partitions: Vec<(i32, usize, i64)>,
}

impl Bench {
    fn new(slots: u32, replicas: &[u32]) -> Bench {
        let config = BrokerConfig {
            max_incremental_fetch_session_cache_slots: slots,
            ..BrokerConfig::default()
        };
        let mut rng = Random::new(1, "sessions");
        let (id, found) = (NodeId(1), SortedMap::new());
        let quirks = Quirks::default();
        let mut bench = Bench {
            replicas: Replicas::new(Instant(0), &mut rng, id, &config, quirks, found, &Bytes::new()),
            out: Outbox::default(),
            rng,
            now: Instant(0),
            requests: 0,
        };
        bench.with(|replicas, ctx| {
            replicas.set_registration(BrokerEpoch(1));
            replicas.set_unfenced(ctx, [(id, BrokerEpoch(1)), (FOLLOWER, BrokerEpoch(2))].into());
        });
        for partition in 0..3 {
            bench.lead(partition, 0, replicas);
        }
        bench
    }

    fn lead(&mut self, partition: i32, epoch: i32, replicas: &[u32]) {
        let replicas: Vec<NodeId> = replicas.iter().map(|id| NodeId(*id)).collect();
        let state = PartitionState {
            leader_epoch: LeaderEpoch(epoch),
            partition_epoch: PartitionEpoch(epoch),
            ..fixtures::partition_state(Some(NodeId(1)), replicas.clone(), replicas)
        };
        self.with(|replicas, ctx| replicas.apply(ctx, tp(partition), &TopicConfig::default(), state));
    }

    fn with<T>(&mut self, act: impl FnOnce(&mut Replicas, &mut Context<'_>) -> T) -> T {
        let mut ctx = Context::new(Now::at(self.now), &mut self.rng, &mut self.out);
        act(&mut self.replicas, &mut ctx)
    }

    fn append(&mut self, partition: i32) {
        let mut batch = BatchBuilder::new();
        batch.push(Timestamp(1), None, Some(&[7; 100]), &[]);
        let reply_to = self.reply_to(NodeId(8));
        let request = fixtures::produce(
            Acks::Leader,
            Duration::from_secs(1),
            vec![(tp(partition), batch.build())],
        );
        self.with(|replicas, ctx| replicas.on_produce(ctx, reply_to, request));
    }

    fn reply_to(&mut self, node: NodeId) -> ReplyTo {
        self.requests += 1;
        fixtures::reply_to(node, u64::from(node.0), RequestId(self.requests))
    }

    /// Sends a fetch, and returns the immediate responses.
    fn fetch(
        &mut self,
        reader: NodeId,
        metadata: (i32, i32),
        requested: &[(i32, i64)],
        forgotten: &[i32],
    ) -> Vec<Reply> {
        self.fetch_at_least(1, reader, metadata, requested, forgotten)
    }

    fn fetch_at_least(
        &mut self,
        min_bytes: u32,
        reader: NodeId,
        (session_id, epoch): (i32, i32),
        requested: &[(i32, i64)],
        forgotten: &[i32],
    ) -> Vec<Reply> {
        let is_replica = reader == FOLLOWER;
        let of = |(partition, offset): &(i32, i64)| FetchPartition {
            current_leader_epoch: Some(LeaderEpoch(0)),
            log_start_offset: Offset(-1),
            ..fixtures::fetch_partition(tp(*partition), Offset(*offset), 1 << 20)
        };
        let request = FetchRequest {
            replica: is_replica.then_some(FetchingReplica {
                id: FOLLOWER,
                broker_epoch: Some(BrokerEpoch(2)),
                directory: DirectoryId::FIRST,
            }),
            min_bytes,
            forgotten: forgotten.iter().map(|partition| tp(*partition)).collect(),
            ..fixtures::consumer_fetch(
                FetchMetadata { session_id, epoch },
                500,
                requested.iter().map(of).collect(),
            )
        };
        let reply_to = self.reply_to(reader);
        self.with(|replicas, ctx| replicas.on_fetch(ctx, reply_to, request));
        self.replies()
    }

    /// The fetch responses since the last call.
    fn replies(&mut self) -> Vec<Reply> {
        let mut replies = Vec::new();
        while let Some(output) = self.out.poll() {
            if let Output::Response {
                body: Response::Fetch(body),
                ..
            } = output
            {
                let partitions = body.partitions.iter().map(|data| {
                    assert!(data.error.is_ok() || data.records.is_empty());
                    let high_watermark = match data.error {
                        ErrorCode::None => data.high_watermark.0,
                        error => -(error as i64),
                    };
                    (data.partition.partition.0, data.records.len(), high_watermark)
                });
                replies.push(Reply {
                    error: body.error,
                    session: body.session_id,
                    partitions: partitions.collect(),
                });
            }
        }
        replies
    }

    fn pass(&mut self, time: Duration) -> Vec<Reply> {
        self.now = self.now + time;
        self.with(|replicas, ctx| replicas.on_wake(ctx));
        self.replies()
    }

    /// Opens a session for `reader` over all partitions, from offset 0, and returns its id.
    fn begin(&mut self, reader: NodeId) -> i32 {
        self.fetch(reader, (0, 0), &[(0, 0), (1, 0), (2, 0)], &[]);
        let replies = self.pass(WAIT);
        assert_eq!(replies[0].partitions.len(), 3, "the first answer names all");
        replies[0].session
    }
}

const WAIT: Duration = Duration::from_millis(500);

fn one(session: i32, partitions: &[(i32, usize, i64)]) -> Vec<Reply> {
    vec![Reply {
        error: ErrorCode::None,
        session,
        partitions: partitions.to_vec(),
    }]
}

#[test]
fn a_session_answers_what_is_new() {
    let mut bench = Bench::new(1_000, &[1]);
    let session = bench.begin(CONSUMER);
    assert_ne!(session, 0);
    assert_eq!(bench.fetch(CONSUMER, (session, 1), &[], &[]), []);
    assert_eq!(bench.pass(WAIT), one(session, &[]), "nothing is new");
    assert_eq!(bench.fetch(CONSUMER, (session, 2), &[], &[]), []);
    bench.append(1);
    assert_eq!(bench.replies(), one(session, &[(1, 1, 1)]));
    // The reader did not advance its offset, so it gets the same batch again.
    assert_eq!(
        bench.fetch(CONSUMER, (session, 3), &[], &[]),
        one(session, &[(1, 1, 1)])
    );
    bench.append(0);
    assert_eq!(
        bench.fetch(CONSUMER, (session, 4), &[(1, 1)], &[]),
        one(session, &[(0, 1, 1)])
    );
    // The reader continues with only one partition.
    assert_eq!(bench.fetch(CONSUMER, (session, 5), &[(0, 1)], &[1, 2]), []);
    bench.append(2);
    assert_eq!(bench.replies(), []);
    bench.append(0);
    assert_eq!(bench.replies(), one(session, &[(0, 1, 2)]));
    // Forgetting the last partition ends the session.
    assert_eq!(bench.fetch(CONSUMER, (session, 6), &[], &[0]), one(0, &[]));
    let gone = bench.fetch(CONSUMER, (session, 7), &[], &[]);
    assert_eq!(gone[0].error, ErrorCode::FetchSessionIdNotFound);
}

#[test]
fn a_session_has_an_id_a_number_and_a_connection() {
    let mut bench = Bench::new(1_000, &[1]);
    let session = bench.begin(CONSUMER);
    for (metadata, error) in [
        ((session + 1, 1), ErrorCode::FetchSessionIdNotFound),
        ((session, 2), ErrorCode::InvalidFetchSessionEpoch),
        ((0, 1), ErrorCode::FetchSessionIdNotFound),
    ] {
        let replies = bench.fetch(CONSUMER, metadata, &[], &[]);
        assert_eq!((replies[0].error, replies[0].session), (error, 0), "{metadata:?}");
    }
    // A full fetch ends the session whose id it carries.
    bench.fetch(CONSUMER, (session, 0), &[(0, 0)], &[]);
    let next = bench.pass(WAIT)[0].session;
    let gone = bench.fetch(CONSUMER, (session, 1), &[], &[]);
    assert_eq!(gone[0].error, ErrorCode::FetchSessionIdNotFound);
    bench.with(|replicas, _| replicas.on_closed(ConnectionId::Inbound(9)));
    let gone = bench.fetch(CONSUMER, (next, 1), &[], &[]);
    assert_eq!(gone[0].error, ErrorCode::FetchSessionIdNotFound);
    // A sessionless fetch is served, and leaves no session behind.
    bench.append(0);
    assert_eq!(bench.fetch(CONSUMER, (0, -1), &[(0, 0)], &[]), one(0, &[(0, 1, 1)]));
}

#[test]
fn a_fetch_that_is_given_up_for_the_next_is_answered() {
    let mut bench = Bench::new(1_000, &[1]);
    let session = bench.begin(CONSUMER);
    assert_eq!(bench.fetch(CONSUMER, (session, 1), &[], &[]), []);
    let given_up = bench.fetch(CONSUMER, (session, 2), &[], &[]);
    assert_eq!(given_up[0].error, ErrorCode::InvalidFetchSessionEpoch);
    bench.append(2);
    assert_eq!(bench.replies(), one(session, &[(2, 1, 1)]));
    assert_eq!(bench.fetch(CONSUMER, (session, 3), &[(2, 1)], &[]), []);
    let given_up = bench.fetch(CONSUMER, (session, 0), &[(0, 0)], &[]);
    assert_eq!(given_up[0].error, ErrorCode::InvalidFetchSessionEpoch);
}

#[test]
fn bytes_are_counted_over_all_partitions() {
    let mut bench = Bench::new(1_000, &[1]);
    let session = bench.begin(CONSUMER);
    assert_eq!(bench.fetch_at_least(400, CONSUMER, (session, 1), &[], &[]), []);
    bench.append(0);
    bench.append(1);
    assert_eq!(bench.replies(), []);
    bench.append(0);
    assert_eq!(bench.replies(), one(session, &[(0, 2, 2), (1, 1, 1)]));
    // Partitions that returned records are read last.
    bench.append(2);
    assert_eq!(
        bench.fetch(CONSUMER, (session, 2), &[], &[]),
        one(session, &[(2, 1, 1), (0, 2, 2), (1, 1, 1)])
    );
}

#[test]
fn a_follower_learns_the_high_watermark_but_does_not_wake_for_it() {
    let mut bench = Bench::new(1_000, &[1, 2]);
    let session = bench.begin(FOLLOWER);
    assert_eq!(bench.fetch(FOLLOWER, (session, 1), &[], &[]), []);
    bench.append(0);
    assert_eq!(bench.replies(), one(session, &[(0, 1, 0)]));
    assert_eq!(bench.fetch(FOLLOWER, (session, 2), &[(0, 1)], &[]), []);
    assert_eq!(bench.pass(WAIT), one(session, &[(0, 0, 1)]), "now it is committed");
    assert_eq!(bench.fetch(FOLLOWER, (session, 3), &[], &[]), []);
    assert_eq!(bench.pass(WAIT), one(session, &[]));
}

/// An incremental fetch that omits an idle partition still counts as a fetch of that partition.
#[test]
fn a_follower_of_an_idle_partition_stays_in_sync() {
    let mut bench = Bench::new(1_000, &[1, 2]);
    let session = bench.begin(FOLLOWER);
    let mut epoch = 0;
    let mut fetch = |bench: &mut Bench| {
        epoch += 1;
        bench.fetch(FOLLOWER, (session, epoch), &[], &[]);
    };
    for _ in 0..200 {
        fetch(&mut bench);
        bench.pass(WAIT);
    }
    // A record arrives at an idle partition, and the ISR check runs before the follower fetches again.
    bench.append(0);
    bench.now = bench.now + Duration::from_secs(20);
    bench.with(|replicas, ctx| replicas.shrink_isrs(ctx));
    assert!(!bench.replicas.partitions.get_mut(&tp(0)).unwrap().send_proposal_again());
    bench.now = bench.now + Duration::from_secs(11);
    bench.with(|replicas, ctx| replicas.shrink_isrs(ctx));
    assert!(bench.replicas.partitions.get_mut(&tp(0)).unwrap().send_proposal_again());
    assert!(!bench.replicas.partitions.get_mut(&tp(1)).unwrap().send_proposal_again());
}

/// Any fetch by a follower outside the ISR triggers a proposal to add it, even if the fetch does not list the
/// partition.
#[test]
fn a_follower_comes_back_without_news() {
    let mut bench = Bench::new(1_000, &[1, 2]);
    let session = bench.begin(FOLLOWER);
    bench.fetch(FOLLOWER, (session, 1), &[], &[]);
    bench.pass(WAIT);
    let state = PartitionState {
        partition_epoch: PartitionEpoch(7),
        ..fixtures::partition_state(Some(NodeId(1)), vec![NodeId(1), FOLLOWER], vec![NodeId(1)])
    };
    bench.with(|replicas, ctx| {
        replicas.set_unfenced(ctx, [(NodeId(1), BrokerEpoch(1))].into());
        replicas.apply(ctx, tp(1), &TopicConfig::default(), state);
    });
    bench.fetch(FOLLOWER, (session, 2), &[], &[]);
    bench.pass(WAIT);
    assert!(!bench.replicas.partitions.get_mut(&tp(1)).unwrap().send_proposal_again());
    bench.with(|replicas, ctx| {
        replicas.set_unfenced(ctx, [(NodeId(1), BrokerEpoch(1)), (FOLLOWER, BrokerEpoch(2))].into());
    });
    bench.fetch(FOLLOWER, (session, 3), &[], &[]);
    assert!(bench.replicas.partitions.get_mut(&tp(1)).unwrap().send_proposal_again());
}

#[test]
fn an_error_ends_the_wait_and_is_answered_until_it_passes() {
    let mut bench = Bench::new(1_000, &[1]);
    let session = bench.begin(CONSUMER);
    assert_eq!(bench.fetch(CONSUMER, (session, 1), &[], &[]), []);
    let fenced = -(ErrorCode::FencedLeaderEpoch as i64);
    bench.lead(1, 1, &[1]);
    assert_eq!(bench.replies(), one(session, &[(1, 0, fenced)]));
    assert_eq!(
        bench.fetch(CONSUMER, (session, 2), &[], &[]),
        one(session, &[(1, 0, fenced)])
    );
    let unknown = -(ErrorCode::UnknownTopicOrPartition as i64);
    assert_eq!(
        bench.fetch(CONSUMER, (session, 3), &[(7, 0)], &[1]),
        one(session, &[(7, 0, unknown)])
    );
    let out_of_range = -(ErrorCode::OffsetOutOfRange as i64);
    assert_eq!(
        bench.fetch(CONSUMER, (session, 4), &[(0, 5)], &[7]),
        one(session, &[(0, 0, out_of_range)])
    );
    assert_eq!(bench.fetch(CONSUMER, (session, 5), &[(0, 0)], &[]), []);
    assert_eq!(bench.pass(WAIT), one(session, &[(0, 0, 0)]), "it is well again");
}

/// Session eviction. Columns: name, number of slots, reader and age of the session in the only slot, new reader,
/// whether it gets a session.
#[test]
fn slots_are_few() {
    let minutes = |minutes: u64| Duration::from_secs(60 * minutes);
    for (row, slots, holder, age, newcomer, gets_it) in [
        ("no slots", 0, None, minutes(0), CONSUMER, false),
        ("a free slot", 1, None, minutes(0), CONSUMER, true),
        ("held by an equal", 1, Some(CONSUMER), minutes(1), CONSUMER, false),
        (
            "held by an equal that is idle",
            1,
            Some(CONSUMER),
            minutes(3),
            CONSUMER,
            true,
        ),
        ("held by a consumer", 1, Some(CONSUMER), minutes(0), FOLLOWER, true),
        ("held by a replica", 1, Some(FOLLOWER), minutes(1), CONSUMER, false),
        (
            "held by a replica that is idle",
            1,
            Some(FOLLOWER),
            minutes(3),
            CONSUMER,
            true,
        ),
    ] {
        let mut bench = Bench::new(slots, &[1, 2]);
        let held = holder.map(|holder| bench.begin(holder));
        bench.pass(age);
        let got = bench.begin(newcomer);
        assert_eq!(got != 0, gets_it, "{row}");
        if let Some((holder, held)) = holder.zip(held) {
            let replies = bench.fetch_at_least(0, holder, (held, 1), &[], &[]);
            assert_eq!(replies[0].error.is_ok(), !gets_it, "{row}");
        }
    }
}

#[test]
fn a_fetch_below_its_minimum_is_answered_when_its_wait_ends() {
    let mut bench = Bench::new(1_000, &[1]);
    let session = bench.begin(CONSUMER);
    assert_eq!(bench.fetch_at_least(400, CONSUMER, (session, 1), &[], &[]), []);
    bench.append(0);
    let rest = Duration::from_millis(1);
    assert_eq!(bench.pass(WAIT - rest), []);
    assert_eq!(bench.replicas.deadline(), Some(bench.now + rest));
    assert_eq!(bench.pass(rest), one(session, &[(0, 1, 1)]));
}

#[test]
fn the_fetch_that_commits_a_record_wakes_a_waiting_consumer() {
    let mut bench = Bench::new(1_000, &[1, 2]);
    let session = bench.begin(CONSUMER);
    assert_eq!(bench.fetch(CONSUMER, (session, 1), &[], &[]), []);
    bench.append(0);
    assert_eq!(bench.replies(), []);
    assert_eq!(
        bench.fetch(FOLLOWER, (0, -1), &[(0, 1)], &[]),
        one(session, &[(0, 1, 1)])
    );
}
