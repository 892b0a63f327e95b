//! A leader's side of transactions: verification, markers and `read_committed` readers (Kafka `ReplicaManagerTest`).

use alloc::vec;
use alloc::vec::Vec;

use super::offsets::{SingleBroker, TP};
use crate::fixtures;
use crate::protocol::{
    Acks, BatchBuilder, DescribeProducersRequest, EndTxnMarker, FetchMetadata, FetchRequest, FetchingReplica,
    IsolationLevel, ListOffsetsRequest, OffsetSpec, ProduceRequest, ProduceTransaction, RecordBatch,
};
use crate::replica::*;
use crate::types::TransactionVersion::{self, V1, V2};
use crate::types::{PartitionEpoch, ProducerEpoch, ProducerId, Sequence, Timestamp};

fn data(id: i64) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(100 + id), None, Some(b"value"), &[]);
    let batch = builder.build().into_transactional();
    batch.with_producer(ProducerId(id), ProducerEpoch(0), Sequence(0))
}

fn error_of(response: Option<Response>) -> Option<ErrorCode> {
    match response? {
        Response::Produce(body) => Some(body.partitions[0].error),
        other => panic!("{other:?}"),
    }
}

/// The last stable offset, the base offsets of the batches, and the aborted transactions.
type Fetched = (i64, Vec<i64>, Vec<(i64, i64)>);

fn fetched(response: Option<Response>) -> Option<Fetched> {
    let Response::Fetch(body) = response? else {
        panic!("not a fetch");
    };
    let partition = &body.partitions[0];
    let aborted = partition.aborted_transactions.iter();
    Some((
        partition.last_stable_offset.0,
        partition.records.iter().map(|batch| batch.base_offset().0).collect(),
        aborted.map(|txn| (txn.producer_id.0, txn.first_offset.0)).collect(),
    ))
}

impl SingleBroker {
    fn send(&mut self, version: TransactionVersion, batches: &[RecordBatch]) -> Option<ErrorCode> {
        let request = ProduceRequest {
            transaction: Some(ProduceTransaction {
                transactional_id: "job".into(),
                transaction_version: version,
            }),
            ..fixtures::produce(
                Acks::Leader,
                Duration::ZERO,
                batches.iter().map(|batch| (TP, batch.clone())).collect(),
            )
        };
        error_of(
            self.call(|replicas, ctx| replicas.on_produce(ctx, SingleBroker::reply_to(), request))
                .0,
        )
    }

    /// Responds to the next verification request, as the coordinator would.
    fn verify(&mut self, error: ErrorCode) -> Option<ErrorCode> {
        let verification = self.replicas.next_verification().expect("the leader has asked");
        assert_eq!(verification.partitions, [TP]);
        error_of(
            self.call(|replicas, ctx| replicas.on_verified(ctx, verification.id, &[(TP, error)]))
                .0,
        )
    }

    fn open(&mut self, id: i64) {
        assert_eq!(self.send(V1, &[data(id)]), None);
        assert_eq!(self.verify(ErrorCode::None), Some(ErrorCode::None));
    }

    /// Appends a marker, and returns the response to a fetch that was waiting for it.
    fn end(&mut self, id: i64, committed: bool) -> Option<Fetched> {
        let marker = EndTxnMarker {
            committed,
            coordinator_epoch: LeaderEpoch(4),
        };
        let marker = marker.batch(ProducerId(id), ProducerEpoch(0), Timestamp(1));
        let append = |replicas: &mut Replicas, ctx: &mut Context<'_>| {
            replicas.append_marker(ctx, TP, &marker);
        };
        fetched(self.call(append).0)
    }

    fn marker_result(&mut self) -> Option<ErrorCode> {
        self.replicas.next_marker_result().map(|(_, error)| error)
    }

    fn fetch(&mut self, replica: Option<FetchingReplica>, isolation: IsolationLevel, from: i64) -> Option<Fetched> {
        let request = FetchRequest {
            replica,
            isolation,
            ..fixtures::consumer_fetch(
                FetchMetadata::INITIAL,
                500,
                vec![fixtures::fetch_partition(TP, Offset(from), 1 << 20)],
            )
        };
        fetched(
            self.call(|replicas, ctx| replicas.on_fetch(ctx, SingleBroker::reply_to(), request))
                .0,
        )
    }

    fn list(&mut self, isolation: IsolationLevel, spec: OffsetSpec) -> Option<i64> {
        let partitions = vec![(TP, None, spec)];
        let request = ListOffsetsRequest { isolation, partitions };
        match self
            .call(|replicas, ctx| replicas.on_list_offsets(ctx, SingleBroker::reply_to(), &request))
            .0
        {
            Some(Response::ListOffsets(body)) => body.partitions[0].offset.map(|offset| offset.0),
            other => panic!("{other:?}"),
        }
    }

    fn log_end(&self) -> i64 {
        self.replicas.partitions[&TP].log().log_end_offset().0
    }

    fn replicate(&mut self, leader: u32, isr: &[u32], epoch: i32) {
        let state = PartitionState {
            leader_epoch: LeaderEpoch(epoch),
            partition_epoch: PartitionEpoch(epoch),
            ..fixtures::partition_state(
                Some(NodeId(leader)),
                vec![NodeId(1), NodeId(2)],
                isr.iter().map(|id| NodeId(*id)).collect(),
            )
        };
        self.call(|replicas, ctx| replicas.apply(ctx, TP, &TopicConfig::default(), state));
    }
}

#[test]
fn the_coordinators_errors_are_mapped_for_the_producer() {
    use ErrorCode as E;
    for (version, partition, expected) in [
        (V1, E::None, E::None),
        (V2, E::None, E::None),
        (V1, E::TransactionAbortable, E::TransactionAbortable),
        (V2, E::ProducerFenced, E::InvalidProducerEpoch),
        (V2, E::InvalidProducerIdMapping, E::InvalidProducerIdMapping),
        (V1, E::ConcurrentTransactions, E::NotEnoughReplicas),
        (V2, E::NetworkException, E::NotEnoughReplicas),
        (V1, E::CoordinatorLoadInProgress, E::NotEnoughReplicas),
        (V2, E::CoordinatorNotAvailable, E::NotEnoughReplicas),
        (V1, E::NotCoordinator, E::NotEnoughReplicas),
    ] {
        let mut alone = SingleBroker::new(1 << 20);
        assert_eq!((alone.send(version, &[data(1)]), alone.log_end()), (None, 0));
        assert_eq!(alone.verify(partition), Some(expected), "{version:?} {partition:?}");
        assert_eq!(
            alone.log_end(),
            i64::from(expected.is_ok()),
            "{version:?} {partition:?}"
        );
    }
}

#[test]
fn adding_a_partition_is_retried_for_100_ms() {
    let mut alone = SingleBroker::new(1 << 20);
    alone.send(V2, &[data(1)]);
    for _ in 0..5 {
        assert_eq!(alone.verify(ErrorCode::ConcurrentTransactions), None);
        assert_eq!(alone.replicas.next_verification(), None, "it backs off");
        alone.now = alone.now + Duration::from_millis(20);
        assert_eq!(alone.replicas.deadline(), Some(alone.now));
        alone.call(Replicas::on_wake);
    }
    let error = ErrorCode::ConcurrentTransactions;
    assert_eq!(alone.verify(error), Some(error));
}

#[test]
fn what_happens_during_a_verification_counts() {
    let mut alone = SingleBroker::new(1 << 20);
    alone.send(V1, &[data(1)]);
    alone.end(1, false);
    assert_eq!(alone.verify(ErrorCode::None), Some(ErrorCode::InvalidTxnState));

    alone.send(V1, &[data(2)]);
    alone.replicas.on_closed(SingleBroker::reply_to().connection);
    assert_eq!(
        (alone.verify(ErrorCode::None), alone.log_end()),
        (None, 2),
        "appended, not answered"
    );

    alone.send(V1, &[data(3)]);
    alone.replicate(2, &[1, 2], 1);
    assert_eq!(alone.verify(ErrorCode::None), Some(ErrorCode::NotLeaderOrFollower));
}

#[test]
fn the_coordinator_is_asked_only_when_needed() {
    let mut alone = SingleBroker::new(1 << 20);
    assert_eq!(
        alone.send(V2, &[data(1), data(2)]),
        Some(ErrorCode::InvalidProducerIdMapping)
    );
    alone.open(1);
    let second = data(1).with_producer(ProducerId(1), ProducerEpoch(0), Sequence(1));
    assert_eq!(alone.send(V1, &[second]), Some(ErrorCode::None));
    alone.replicas.config.transaction_partition_verification_enable = false;
    assert_eq!(alone.send(V1, &[data(2)]), Some(ErrorCode::None));
    assert_eq!(alone.send(V2, &[data(3)]), None, "the partition must still be added");
    assert!(
        alone
            .replicas
            .next_verification()
            .is_some_and(|verification| !verification.verify_only)
    );
}

#[test]
fn read_committed_stops_at_the_last_stable_offset() {
    use IsolationLevel::{ReadCommitted, ReadUncommitted};
    for tail_cache_bytes in [1 << 20, 0] {
        let mut alone = SingleBroker::new(tail_cache_bytes);
        alone.open(1);
        alone.open(2);
        assert_eq!(alone.fetch(None, ReadUncommitted, 0), Some((0, vec![0, 1], vec![])));
        assert_eq!(alone.fetch(None, ReadCommitted, 0), None);
        assert_eq!(alone.end(1, false), Some((1, vec![0], vec![(1, 0)])));
        let second = OffsetSpec::AtTimestamp(Timestamp(102));
        for (spec, committed, uncommitted) in [
            (OffsetSpec::Latest, Some(1), Some(3)),
            (OffsetSpec::AtTimestamp(Timestamp(101)), Some(0), Some(0)),
            (second, None, Some(1)),
            (OffsetSpec::MaxTimestamp, None, Some(1)),
        ] {
            let found = (alone.list(ReadCommitted, spec), alone.list(ReadUncommitted, spec));
            assert_eq!(found, (committed, uncommitted), "{spec:?}");
        }
        assert_eq!(alone.fetch(None, ReadCommitted, 1), None);
        alone.open(3);
        assert_eq!(alone.end(3, false), None, "the earlier transaction is still open");
        assert_eq!(alone.end(2, true), Some((6, vec![1, 2, 3, 4, 5], vec![(1, 0), (3, 3)])));
        assert_eq!(alone.fetch(None, ReadUncommitted, 5), Some((6, vec![5], vec![])));
    }
}

#[test]
fn a_marker_counts_once_it_is_replicated() {
    let follower = Some(fixtures::replica(NodeId(2), Some(BrokerEpoch(2))));
    let mut alone = SingleBroker::new(1 << 20);
    alone.open(1);
    alone.replicate(1, &[1, 2], 1);
    alone.end(1, true);
    assert_eq!(alone.marker_result(), None);
    assert_eq!(alone.list(IsolationLevel::ReadCommitted, OffsetSpec::Latest), Some(0));
    alone.fetch(follower, IsolationLevel::ReadUncommitted, 2);
    assert_eq!(alone.marker_result(), Some(ErrorCode::None));
    assert_eq!(alone.list(IsolationLevel::ReadCommitted, OffsetSpec::Latest), Some(2));

    alone.end(2, true);
    alone.replicate(2, &[1, 2], 2);
    assert_eq!(alone.marker_result(), Some(ErrorCode::NotLeaderOrFollower), "it waited");
    alone.end(3, true);
    assert_eq!(alone.marker_result(), Some(ErrorCode::NotLeaderOrFollower));
}

#[test]
fn followers_describe_their_producers_too() {
    let mut alone = SingleBroker::new(1 << 20);
    alone.open(1);
    alone.open(2);
    alone.end(1, true);
    alone.replicate(2, &[1, 2], 1);
    let (elsewhere, unknown) = (TopicPartition::new(TP.topic, 1), TopicPartition::new(TP.topic, 2));
    let partitions = vec![TP, elsewhere, unknown];
    let described = alone
        .replicas
        .describe_producers(&DescribeProducersRequest { partitions }, |id| id != unknown);
    let producers = described.partitions[0].1.iter().flatten();
    let producers = producers.map(|of| (of.producer_id.0, of.coordinator_epoch.0, of.current_txn_start_offset));
    assert_eq!(producers.collect::<Vec<_>>(), [(1, 4, None), (2, -1, Some(Offset(1)))]);
    assert_eq!(described.partitions[1].1, Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(described.partitions[2].1, Err(ErrorCode::UnknownTopicOrPartition));
}
