//! The coordinator's scans, and requests between brokers that get no response.

use super::*;
use crate::protocol::ApiKey;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

/// A producer whose coordinator scans for expired transactions and ids ten times a second.
fn producer() -> Producer {
    let config = BrokerConfig {
        request_timeout_ms: REQUEST_TIMEOUT.as_millis() as u64,
        transactional_id_expiration_ms: 15_000,
        transaction_abort_timed_out_transaction_cleanup_interval_ms: 100,
        transaction_remove_expired_transaction_cleanup_interval_ms: 100,
        ..config()
    };
    Producer::with(config, Quirks::NONE)
}

impl Producer {
    /// The state 200 ms before `time`, and 200 ms after it.
    fn states_around(&mut self, time: Instant) -> [Result<TransactionState, ErrorCode>; 2] {
        let margin = SECOND / 5;
        self.cluster.pass(time.since(self.cluster.now) - margin);
        let before = self.state();
        self.cluster.pass(2 * margin);
        [before, self.state()]
    }
}

#[test]
fn a_failover_does_not_restart_the_timeout_of_a_transaction() {
    let mut producer = producer();
    assert_eq!(producer.add(&[producer.orders]), [ErrorCode::None]);
    let due = producer.cluster.now + TIMEOUT;
    producer.cluster.pass(3 * SECOND);
    producer.fail_over();
    assert_eq!(
        producer.states_around(due),
        [Ok(TransactionState::Ongoing), Ok(TransactionState::CompleteAbort)]
    );
}

#[test]
fn a_failover_does_not_restart_the_expiration_of_an_id() {
    let mut producer = producer();
    producer.cluster.pass(2 * SECOND);
    producer.init();
    let due = producer.cluster.now + 15 * SECOND;
    producer.cluster.pass(3 * SECOND);
    producer.fail_over();
    assert_eq!(
        producer.states_around(due),
        [Ok(TransactionState::Empty), Err(ErrorCode::TransactionalIdNotFound)]
    );
}

#[test]
fn a_lost_marker_is_sent_again_after_the_request_timeout() {
    let mut producer = producer();
    assert_eq!(producer.produce(), ErrorCode::None);
    assert_eq!(producer.end(TransactionResult::Commit), ErrorCode::None);
    producer.cluster.lose_next(ApiKey::WriteTxnMarkers);
    assert_eq!(
        producer.states_around(producer.cluster.now + REQUEST_TIMEOUT),
        [
            Ok(TransactionState::PrepareCommit),
            Ok(TransactionState::CompleteCommit)
        ]
    );
}

#[test]
fn a_lost_verification_fails_after_the_request_timeout() {
    let mut producer = producer();
    let leader = producer.leader();
    let id = producer.cluster.send(leader, producer.produce_request());
    producer.cluster.lose_next(ApiKey::AddPartitionsToTxn);
    assert_eq!(
        producer.cluster.errors_after(id, REQUEST_TIMEOUT),
        [ErrorCode::NotEnoughReplicas]
    );
    assert_eq!(producer.produce(), ErrorCode::None);
}

#[test]
fn a_deposed_coordinator_answers_what_waits_for_its_log() {
    let Producer {
        mut cluster,
        coordinator,
        ..
    } = producer();
    cluster.stall_replication();
    assert_eq!(
        cluster.errors_on_handover(coordinator, init_of(ID, TIMEOUT)),
        [ErrorCode::NotCoordinator]
    );
}
