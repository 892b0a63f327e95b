//! The transaction coordinator with its log, its timers and its markers.

use alloc::rc::Rc;
use core::cell::Cell;

use super::*;
use crate::config::{ConfigChange, KafkaVersion};
use crate::fixtures;
use crate::protocol::{
    ApiKey, ConfigResource, DeleteTopicsRequest, ElectLeadersRequest, ListTransactionsRequest,
    ListTransactionsResponse, TopicReference,
};
use crate::trace::TransactionPhase;
use crate::types::TopicId;
use ErrorCode as E;
use TransactionResult::{Abort, Commit};
use TransactionState::*;

fn version_1() -> BrokerConfig {
    BrokerConfig {
        transaction_version: 1,
        ..config()
    }
}

impl Producer {
    /// The states that were appended to the log.
    fn written(&self) -> Vec<TransactionPhase> {
        let written = self.cluster.events.iter().filter_map(|(_, event)| match event {
            Event::TransactionChanged(changed) => Some(changed.entry.phase),
            _ => None,
        });
        written.collect()
    }

    fn configure_log(&mut self, key: &str, value: &str) {
        let request = fixtures::alter_configs(
            ConfigResource::Topic,
            TopicName::TRANSACTION_STATE.into(),
            [(key.into(), ConfigChange::Set(value.into()))].into(),
        );
        assert_eq!(self.request(request).errors(), []);
        self.cluster.pass(SECOND);
    }
}

#[test]
fn a_transaction_is_decided_then_marked_then_completed() {
    use TransactionPhase as P;
    let mut producer = Producer::new();
    for result in [Commit, Abort] {
        assert_eq!((producer.produce(), producer.state()), (E::None, Ok(Ongoing)));
        assert_eq!(producer.end(result), E::None);
    }
    producer.wait_for(CompleteAbort);
    assert_eq!(
        (producer.epoch.0, producer.results()),
        (2, [(1, true), (2, false)].into())
    );
    let (first, second) = (
        [P::Ongoing, P::PrepareCommit, P::CompleteCommit],
        [P::Ongoing, P::PrepareAbort, P::CompleteAbort],
    );
    assert_eq!(producer.written(), [&[P::Empty][..], &first, &second].concat());
}

#[test]
fn the_older_protocol_verifies_partitions_and_keeps_the_epoch() {
    let mut producer = Producer::with(version_1(), Quirks::NONE);
    assert_eq!(producer.produce(), E::TransactionAbortable);
    assert_eq!(producer.add(&[producer.orders]), [E::None]);
    assert_eq!((producer.produce(), producer.end(Commit)), (E::None, E::None));
    producer.wait_for(CompleteCommit);
    assert_eq!((producer.epoch.0, producer.results()), (0, [(0, true)].into()));
}

#[test]
fn bad_requests_are_refused() {
    let mut producer = Producer::new();
    let (orders, other) = (producer.orders, producer.coordinator % 3 + 1);
    for (request, expected) in [
        (init_of("", TIMEOUT), Some(E::InvalidRequest)),
        (init_of(&"x".repeat(32_768), TIMEOUT), Some(E::InvalidRequest)),
        (init_of(ID, Duration::ZERO), Some(E::InvalidTransactionTimeout)),
        (init_of(ID, 901 * SECOND), Some(E::InvalidTransactionTimeout)),
        (init_of("another", 900 * SECOND), None),
    ] {
        assert_eq!(producer.request(request).errors(), expected.as_slice());
    }
    assert_eq!(
        producer.cluster.request(other, init_of(ID, TIMEOUT)).errors(),
        [E::NotCoordinator]
    );

    let unknown = TopicPartition::new(TopicId(999), 0);
    let internal = producer.cluster.events.iter().find_map(|(_, event)| match event {
        Event::TransactionChanged(changed) => Some(changed.at.0),
        _ => None,
    });
    assert_eq!(
        producer.add(&[orders, unknown]),
        [E::OperationNotAttempted, E::UnknownTopicOrPartition]
    );
    assert_eq!(producer.add(&[internal.unwrap()]), [E::TopicAuthorizationFailed]);
    assert_eq!(producer.state(), Ok(Empty));
}

#[test]
fn a_brokers_request_gets_one_response_for_all_its_transactions() {
    let mut producer = Producer::new();
    let transactions = [
        (ID, true),
        (ID, false),
        ("unknown", false),
        ("unknown", true),
        ("", false),
    ];
    let transactions = transactions.map(|(id, verify_only)| producer.transaction(id, verify_only, &[producer.orders]));
    let request = AddPartitionsToTxnRequest {
        transactions: transactions.into(),
        transaction_version: TransactionVersion::V2,
    };
    let unknown = E::InvalidProducerIdMapping;
    assert_eq!(
        producer.add_all(request),
        [E::TransactionAbortable, E::None, unknown, unknown, E::InvalidRequest]
    );
    assert_eq!(producer.state(), Ok(Ongoing));
}

#[test]
fn a_new_instance_fences_the_old_one() {
    for config in [version_1(), config()] {
        let mut producer = Producer::with(config, Quirks::NONE);
        producer.add(&[producer.orders]);
        assert_eq!(producer.produce(), E::None);
        assert_eq!(
            producer.request(init_of(ID, TIMEOUT)).errors(),
            [E::ConcurrentTransactions]
        );
        producer.init();
        assert_eq!((producer.epoch.0, producer.results()), (2, [(1, false)].into()));
        producer.epoch = ProducerEpoch(0);
        assert_eq!(
            (producer.produce(), producer.end(Commit)),
            (E::InvalidProducerEpoch, E::ProducerFenced)
        );
    }
}

#[test]
fn exhausted_epochs_give_a_new_producer_id() {
    let config = BrokerConfig {
        trial_transaction_initial_epoch: 32_766,
        ..config()
    };
    let mut producer = Producer::with(config, Quirks::NONE);
    let first = producer.id;
    for _ in 0..2 {
        assert_eq!((producer.produce(), producer.end(Commit)), (E::None, E::None));
    }
    producer.wait_for(CompleteCommit);
    assert_ne!(producer.id, first);
    assert_eq!(producer.results(), [(i16::MAX, true), (1, true)]);
}

#[test]
fn an_open_transaction_times_out_and_an_idle_id_expires() {
    let config = BrokerConfig {
        transactional_id_expiration_ms: 15_000,
        transaction_remove_expired_transaction_cleanup_interval_ms: 1_000,
        ..config()
    };
    let mut producer = Producer::with(config, Quirks::NONE);
    producer.produce();
    producer.cluster.pass(TIMEOUT - SECOND);
    assert_eq!(producer.state(), Ok(Ongoing));
    for (seconds, count) in [(18, 1), (20, 0)] {
        let duration_filter = Some(seconds * SECOND);
        let body =
            ListTransactionsResponse::try_from(producer.request(ListTransactionsRequest { duration_filter })).unwrap();
        assert_eq!(body.transactions.len(), count, "older than {seconds} s");
    }
    producer.cluster.pass(12 * SECOND);
    assert_eq!(
        (producer.state(), producer.results()),
        (Ok(CompleteAbort), [(1, false)].into())
    );

    producer.configure_log("max.message.bytes", "1");
    producer.cluster.pass(16 * SECOND);
    assert_eq!(producer.state(), Ok(CompleteAbort), "the tombstone cannot be written");
    producer.configure_log("max.message.bytes", "1000");
    producer.cluster.pass(SECOND);
    assert_eq!(producer.end(Abort), E::InvalidProducerIdMapping);
    producer.fail_over();
    assert_eq!(producer.state(), Err(E::TransactionalIdNotFound));
}

#[test]
fn a_failed_append_changes_nothing() {
    let mut producer = Producer::new();
    let orders = [producer.orders];
    producer.configure_log("max.message.bytes", "1");
    assert_eq!(producer.add(&orders), [E::UnknownServerError]);
    producer.configure_log("max.message.bytes", "1000");

    producer.configure_log("min.insync.replicas", "3");
    let follower = producer.coordinator % 3 + 1;
    producer.cluster.stop(follower);
    assert_eq!(producer.add(&orders), [E::CoordinatorNotAvailable]);
    assert_eq!((producer.state(), producer.written().len()), (Ok(Empty), 1));
}

#[test]
fn an_append_times_out_with_its_transaction() {
    let mut producer = Producer::new();
    assert_eq!(producer.request(init_of(ID, SECOND)).errors(), []);
    producer.epoch = ProducerEpoch(1);
    producer.cluster.isolate(producer.coordinator % 3 + 1);
    let start = producer.cluster.now;
    assert_eq!(producer.add(&[producer.orders]), [E::CoordinatorNotAvailable]);
    assert_eq!(producer.cluster.now.since(start).as_secs(), 1);
    assert_eq!((producer.state(), producer.written().len()), (Ok(Empty), 3));
}

#[test]
fn markers_are_retried_unless_they_are_fenced() {
    for (error, expected) in [
        (E::NotLeaderOrFollower, CompleteCommit),
        (E::NotEnoughReplicas, CompleteCommit),
        (E::TransactionCoordinatorFenced, PrepareCommit),
        (E::InvalidProducerEpoch, PrepareCommit),
    ] {
        let mut producer = Producer::new();
        producer.produce();
        producer.refuse_markers(error);
        assert_eq!(producer.end(Commit), E::None);
        producer.cluster.pass(SECOND);
        assert_eq!(producer.add(&[producer.orders]), [E::ConcurrentTransactions]);
        producer.cluster.forger = None;
        producer.cluster.pass(SECOND);
        assert_eq!(producer.state(), Ok(expected), "{error:?}");
    }
}

#[test]
fn a_deleted_topic_needs_no_marker() {
    let mut producer = Producer::new();
    producer.produce();
    producer.request(DeleteTopicsRequest {
        topics: [TopicReference::Name("orders".into())].into(),
    });
    producer.cluster.pass(SECOND);
    assert_eq!(producer.end(Commit), E::None);
    producer.wait_for(CompleteCommit);
    assert_eq!(producer.results(), []);
}

#[test]
fn the_next_coordinator_loads_and_sends_the_markers() {
    let mut producer = Producer::new();
    producer.produce();
    producer.refuse_markers(E::NotLeaderOrFollower);
    assert_eq!(producer.end(Commit), E::None);
    let old = producer.coordinator;
    producer.cluster.stuck.extend(BROKERS);
    producer.cluster.stop(old);
    producer.find(old % 3 + 1, Some(old));
    producer.cluster.forger = None;
    producer.cluster.pass(SECOND);
    assert_eq!(producer.state(), Err(E::CoordinatorLoadInProgress));
    let list = ListTransactionsRequest { duration_filter: None };
    assert_eq!(producer.request(list).errors(), [E::CoordinatorLoadInProgress]);
    producer.cluster.release_disk(producer.coordinator);
    producer.wait_for(CompleteCommit);
    let markers = producer.markers().into_iter();
    assert!(
        markers
            .map(|(epoch, marker)| (epoch, marker.coordinator_epoch.0))
            .eq([(1, 1)])
    );
}

#[test]
fn a_coordinator_that_is_elected_again_completes_what_it_had_begun() {
    for (pending_marker_wrong_owner, expected) in [(false, CompleteCommit), (true, PrepareCommit)] {
        let quirks = Quirks {
            pending_marker_wrong_owner,
            ..Quirks::NONE
        };
        let mut producer = Producer::with(config(), quirks);
        producer.produce();
        producer.refuse_markers(E::NotLeaderOrFollower);
        assert_eq!(producer.end(Commit), E::None);
        let (first, other) = (producer.coordinator, producer.coordinator % 3 + 1);
        producer.cluster.isolate(first);
        producer.find(other, Some(first));
        producer.cluster.cut.clear();
        producer.until(|producer| {
            producer.request(ElectLeadersRequest {
                is_unclean: false,
                partitions: None,
            });
            producer.find(other, None);
            (producer.coordinator == first).then_some(())
        });
        producer.cluster.forger = None;
        producer.cluster.pass(40 * SECOND);
        assert_eq!(producer.state(), Ok(expected));
    }
}

#[test]
fn a_second_copy_of_a_marker_ends_the_next_transaction_unless_both_versions_are_new() {
    for (version, transaction_version, expected) in [
        (KafkaVersion::V4_1, 2, None),
        (KafkaVersion::V4_4, 1, None),
        (KafkaVersion::V4_4, 2, Some(ErrorCode::InvalidProducerEpoch)),
    ] {
        let mut producer = Producer::with(
            BrokerConfig {
                version,
                transaction_version,
                ..config()
            },
            Quirks::NONE,
        );
        let copy = Rc::new(Cell::new(None));
        let seen = Rc::clone(&copy);
        producer.cluster.forger = Some(Box::new(move |request: &Request| {
            if request.api_key() == ApiKey::WriteTxnMarkers {
                seen.set(Some(request.clone()));
            }
            None
        }));
        producer.add(&[producer.orders]);
        producer.end(TransactionResult::Abort);
        producer.wait_for(TransactionState::CompleteAbort);
        let marker = copy.take().expect("a marker was sent");
        let leader = producer.leader();
        assert_eq!(producer.cluster.request(leader, marker.clone()).errors(), [], "a retry");

        producer.add(&[producer.orders]);
        assert_eq!(producer.produce(), ErrorCode::None);
        let errors = producer.cluster.request(leader, marker).errors();
        assert_eq!(errors.first().copied(), expected, "{version}, {transaction_version}");
    }
}
