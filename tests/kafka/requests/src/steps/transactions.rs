//! The requests of transactional producers, under either protocol.
//!
//! Markers are written in the background, so a step that may end a transaction waits until the transaction is complete.
//! [`stall`] instead leaves a transaction stuck in its prepare state.

use std::fmt::Debug;

use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{self as kafka, ApiKey};
use kafka_protocol::protocol::Request;
use serde_json::Value;

use super::{Partitions, groups, produce, topics};
use crate::batch::{Batch, Flaw};
use crate::cluster::{text, wait_for};
use crate::dice::Dice;
use crate::run::{ASSIGNED, GROUPS, Run, TRANSACTIONS, To};
use crate::tree::{int, items, string};

/// The transaction timeout, equal to `transaction.max.timeout.ms`, so that no transaction times out while a sequence
/// runs.
const TIMEOUT_MS: i32 = 900_000;
const INVALID_PRODUCER_EPOCH: i32 = 47;
const INVALID_TXN_STATE: i32 = 48;
const CONCURRENT_TRANSACTIONS: i32 = 51;
const TRANSACTION_ABORTABLE: i32 = 120;
/// A producer id that no cluster hands out.
pub(super) const UNKNOWN_PRODUCER_ID: i64 = 1 << 40;

/// The producer identity that a request claims, and the request's destination.
#[derive(Clone, Copy)]
struct Identity {
    /// The sending producer's index in `Run::transactional`.
    producer: usize,
    name: &'static str,
    id: i64,
    epoch: i16,
    to: To,
}

impl Identity {
    /// Picks a producer, usually the first, and initializes it if it has no id yet.
    fn of(run: &mut Run<'_>, dice: &Dice) -> Identity {
        let producer = dice.mostly(0, 20, &[1]);
        if run.transactional[producer].session.id.is_none() {
            run.transactional[producer].is_v2 = dice.percent(55);
            initialize(run, dice, Identity::known(run, producer), TIMEOUT_MS, false);
        }
        Identity::known(run, producer)
    }

    fn known(run: &Run<'_>, producer: usize) -> Identity {
        let session = &run.transactional[producer].session;
        Identity {
            producer,
            name: TRANSACTIONS[producer],
            id: session.id.unwrap_or(UNKNOWN_PRODUCER_ID),
            epoch: session.epoch,
            to: To::TransactionCoordinator,
        }
    }

    /// Corrupts one field, with a probability of `chance` percent.
    fn flawed(mut self, dice: &Dice, chance: usize) -> Identity {
        match dice.percent(chance).then(|| dice.below(10)) {
            Some(0..4) => self.epoch = (self.epoch - 1).max(0),
            Some(4 | 5) => self.epoch += 1,
            Some(6) => self.id = UNKNOWN_PRODUCER_ID,
            Some(7) => self.name = "",
            Some(8) => self.name = TRANSACTIONS[2],
            Some(_) => self.to = To::NotTransactionCoordinator,
            None => {}
        }
        self
    }

    /// Like `flawed`, but never raises the epoch on Kafka 3.9. In an open transaction, 3.9 accepts a write with a
    /// higher epoch, and then rejects the coordinator's marker forever (`unverified-epoch` in `docs/kafka.md`).
    fn flawed_writer(self, run: &Run<'_>, dice: &Dice, chance: usize) -> Identity {
        let flawed = self.flawed(dice, chance);
        if run.is_kafka_3_9() && flawed.epoch > self.epoch {
            self
        } else {
            flawed
        }
    }

    /// Picks an API version, usually from the producer's transaction protocol. `first_v2` is the API's first KIP-890
    /// version.
    fn version(self, run: &Run<'_>, dice: &Dice, api: ApiKey, first_v2: i16) -> i16 {
        let (min, max) = run.versions[&(api as i16)];
        // Produce is advertised from version 0, and served from 3.
        let min = if api == ApiKey::Produce { 3 } else { min };
        let is_v2 = run.transactional[self.producer].is_v2 != dice.percent(8);
        let versions = if is_v2 && first_v2 <= max {
            first_v2..=max
        } else {
            min..=first_v2 - 1
        };
        dice.mostly(*versions.end(), 70, &Vec::from_iter(versions))
    }
}

/// Waits until no markers are being written for the producer, and returns its transaction state from the coordinator.
fn settled(run: &mut Run<'_>, producer: usize) -> Value {
    let request = describe_request(run, producer);
    let is_stalled = run.transactional[producer].is_stalled;
    wait_for("a transaction to complete", || {
        let state = run.connection(To::TransactionCoordinator).call(0, &request)["transaction_states"][0].take();
        (is_stalled || !string(&state["transaction_state"]).starts_with("Prepare")).then_some(state)
    })
}

fn describe_request(run: &Run<'_>, producer: usize) -> kafka::DescribeTransactionsRequest {
    kafka::DescribeTransactionsRequest::default().with_transactional_ids(vec![run.name(TRANSACTIONS[producer])])
}

/// The partitions of a producer's transaction, other than those of `__consumer_offsets`.
fn added(run: &Run<'_>, state: &Value) -> Vec<(&'static str, i32)> {
    let of_topic = |name: &'static str| {
        let full = format!("{}{name}", run.symbols.prefix);
        let topics = items(&state["topics"]).iter().filter(move |of| of["topic"] == full);
        topics
            .flat_map(|of| items(&of["partitions"]))
            .map(move |index| (name, int(index)))
    };
    let mut partitions = Vec::from_iter(ASSIGNED.into_iter().flat_map(of_topic));
    partitions.sort_unstable();
    partitions
}

/// Updates the producer's id and epoch from a successful response that has them.
fn adopt(run: &mut Run<'_>, producer: usize, response: &Value) {
    let session = &mut run.transactional[producer].session;
    let (id, epoch) = (
        response["producer_id"].as_i64(),
        int(&response["producer_epoch"]) as i16,
    );
    if response["error_code"] == 0 && epoch >= 0 && (id, epoch) != (session.id, session.epoch) {
        (session.id, session.epoch) = (id, epoch);
        session.batches.clear();
        run.symbols.learn("producer_id", &response["producer_id"]);
    }
}

/// Sends InitProducerId, and usually retries if the coordinator had to abort a transaction first.
fn initialize(run: &mut Run<'_>, dice: &Dice, identity: Identity, timeout_ms: i32, resumes: bool) {
    let version = run.version(dice, ApiKey::InitProducerId);
    let mut request = kafka::InitProducerIdRequest::default()
        .with_transactional_id(Some(run.name(identity.name)))
        .with_transaction_timeout_ms(timeout_ms);
    if resumes && version >= 3 {
        request = request
            .with_producer_id(identity.id.into())
            .with_producer_epoch(identity.epoch);
    }
    for _ in 0..dice.mostly(2, 20, &[1]) {
        let response = run.call(identity.to, version, &request);
        adopt(run, identity.producer, &response);
        settled(run, identity.producer);
        if response["error_code"] != CONCURRENT_TRANSACTIONS {
            break;
        }
    }
}

pub(super) fn init_producer_id(run: &mut Run<'_>, dice: &Dice) {
    let mut identity = Identity::of(run, dice).flawed(dice, 35);
    // The last transactional id must never be initialized.
    if identity.name == TRANSACTIONS[2] {
        identity.name = TRANSACTIONS[identity.producer];
    }
    let timeout_ms = dice.mostly(TIMEOUT_MS, 25, &[600_000, 600_000, TIMEOUT_MS + 1, 0, -1]);
    initialize(run, dice, identity, timeout_ms, dice.percent(60));
    run.call(To::TransactionCoordinator, 0, &describe_request(run, identity.producer));
}

fn add(run: &mut Run<'_>, identity: Identity, version: i16, partitions: &Partitions, verify_only: bool) {
    let topics = partitions.iter().map(|(name, indexes)| {
        let topic = AddPartitionsToTxnTopic::default().with_name(run.name(name));
        topic.with_partitions(indexes.clone())
    });
    let request = kafka::AddPartitionsToTxnRequest::default();
    let request = match version {
        4.. => request.with_transactions(vec![
            AddPartitionsToTxnTransaction::default()
                .with_transactional_id(run.name(identity.name))
                .with_producer_id(identity.id.into())
                .with_producer_epoch(identity.epoch)
                .with_verify_only(verify_only)
                .with_topics(topics.collect()),
        ]),
        _ => request
            .with_v3_and_below_transactional_id(run.name(identity.name))
            .with_v3_and_below_producer_id(identity.id.into())
            .with_v3_and_below_producer_epoch(identity.epoch)
            .with_v3_and_below_topics(topics.collect()),
    };
    run.call(identity.to, version, &request);
}

pub(super) fn add_partitions(run: &mut Run<'_>, dice: &Dice) {
    let identity = Identity::of(run, dice).flawed(dice, 30);
    let version = run.version(dice, ApiKey::AddPartitionsToTxn);
    let partitions = run.partitions(dice).1;
    add(run, identity, version, &partitions, dice.percent(50));
}

/// Sends a request that the broker verifies with the transaction coordinator.
///
/// Kafka batches these verifications, and picks the error codes for the whole batch by the API version of its first
/// request, which may be another sequence's. So the request is retried if its error may be meant for another version.
fn verified<R: Request<Response: Debug> + Debug>(
    run: &mut Run<'_>,
    to: To,
    (version, abortable_since): (i16, i16),
    request: &R,
) -> Value {
    let suspect = match version < abortable_since {
        true => TRANSACTION_ABORTABLE,
        false => INVALID_TXN_STATE,
    };
    let mut response = Value::Null;
    for _ in 0..8 {
        response = run.connection(to).call(version, request);
        if !has_error(&response, suspect) {
            break;
        }
    }
    run.add_exchange(to, version, request, response.clone());
    response
}

fn has_error(value: &Value, code: i32) -> bool {
    match value {
        Value::Object(fields) => value["error_code"] == code || fields.values().any(|part| has_error(part, code)),
        _ => items(value).iter().any(|item| has_error(item, code)),
    }
}

/// Usually sends the next batch of a transaction, and sometimes a retry, a sequence gap or a batch outside the
/// transaction.
pub(super) fn produce(run: &mut Run<'_>, dice: &Dice) {
    let known = Identity::of(run, dice);
    let is_transactional = dice.percent(94);
    // The epoch of a non-transactional batch is not verified, and a higher one would make the partition reject the
    // coordinator's markers.
    let identity = known.flawed_writer(run, dice, if is_transactional { 14 } else { 0 });
    let version = identity.version(run, dice, ApiKey::Produce, 12);
    let partition = run.partition(dice);
    let partitions = vec![(partition.0, vec![partition.1])];
    let state = settled(run, identity.producer);
    if version < 12 && !added(run, &state).contains(&partition) && dice.percent(80) {
        add(run, known, dice.pick(&[0, 1, 2, 3]), &partitions, false);
    }
    let session = &run.transactional[identity.producer].session;
    let sent = session.batches.get(&partition).cloned().unwrap_or_default();
    let fresh = produce::batch(run, dice);
    let next = sent.last().map_or(0, |(first, count)| first + count);
    let (sequence, count) = match dice.below(100) {
        0..10 if !sent.is_empty() => dice.pick(&sent),
        10..18 => (dice.pick(&[next + 1, 0]), fresh.count),
        _ => (next, fresh.count),
    };
    let batch = Batch {
        count,
        producer: (identity.id, identity.epoch, sequence),
        flaw: is_transactional.then_some(Flaw::Transactional),
        ..fresh
    };
    let request = produce::request(run, version, &partitions, || batch.encode(dice));
    let request = request.with_transactional_id(Some(run.name(identity.name)));
    let to = To::Broker(run.leader_mostly(dice, partition));
    let response = verified(run, to, (version, 11), &request);
    if run.is_kafka_3_9() && identity.name != known.name && has_error(&response, INVALID_PRODUCER_EPOCH) {
        run.accept("unverified-epoch", "error_code");
    }
    // The batch may be a duplicate, even of a batch from an earlier epoch, and Kafka and Trial return different
    // timestamps for a duplicate.
    run.accept("produce-details", "log_append_time_ms");
    if response["responses"][0]["partition_responses"][0]["error_code"] == 0 && !sent.contains(&(sequence, count)) {
        let batches = &mut run.transactional[identity.producer].session.batches;
        batches.entry(partition).or_default().push((sequence, count));
    }
    produce::await_replication(run, &partitions);
}

fn finish(run: &mut Run<'_>, identity: Identity, version: i16, commits: bool) {
    let request = kafka::EndTxnRequest::default()
        .with_transactional_id(run.name(identity.name))
        .with_producer_id(identity.id.into())
        .with_producer_epoch(identity.epoch)
        .with_committed(commits);
    let response = run.call(identity.to, version, &request);
    adopt(run, identity.producer, &response);
    settled(run, identity.producer);
}

/// Commits or aborts, and sometimes retries with either result.
pub(super) fn end(run: &mut Run<'_>, dice: &Dice) {
    let identity = Identity::of(run, dice).flawed(dice, 20);
    let version = identity.version(run, dice, ApiKey::EndTxn, 5);
    finish(run, identity, version, dice.percent(50));
    if dice.percent(25) {
        finish(run, identity, version, dice.percent(50));
    }
    run.call(To::TransactionCoordinator, 0, &describe_request(run, identity.producer));
}

fn add_group(run: &mut Run<'_>, dice: &Dice, identity: Identity) {
    let request = kafka::AddOffsetsToTxnRequest::default()
        .with_transactional_id(run.name(identity.name))
        .with_producer_id(identity.id.into())
        .with_producer_epoch(identity.epoch)
        .with_group_id(run.name(GROUPS[0]));
    run.call(identity.to, run.version(dice, ApiKey::AddOffsetsToTxn), &request);
}

pub(super) fn add_offsets(run: &mut Run<'_>, dice: &Dice) {
    let identity = Identity::of(run, dice).flawed(dice, 50);
    add_group(run, dice, identity);
}

pub(super) fn commit_offsets(run: &mut Run<'_>, dice: &Dice) {
    let known = Identity::of(run, dice);
    let identity = known.flawed_writer(run, dice, 15);
    let version = identity.version(run, dice, ApiKey::TxnOffsetCommit, 5);
    if version < 5 && dice.percent(75) {
        add_group(run, dice, known);
    }
    let (to, group) = super::group(dice);
    let partition = |index: &i32| {
        let metadata = dice.mostly(Some("note".into()), 20, &[None, Some("x".repeat(4_097))]);
        TxnOffsetCommitRequestPartition::default()
            .with_partition_index(*index)
            .with_committed_offset(dice.below(100) as i64)
            .with_committed_leader_epoch(if version >= 2 { dice.pick(&[-1, 0]) } else { -1 })
            .with_committed_metadata(metadata.map(text))
    };
    let topics = run.distinct_partitions(dice).1.into_iter().map(|(name, indexes)| {
        let topic = TxnOffsetCommitRequestTopic::default().with_name(run.name(name));
        topic.with_partitions(indexes.iter().map(partition).collect())
    });
    let mut request = kafka::TxnOffsetCommitRequest::default()
        .with_transactional_id(run.name(identity.name))
        .with_producer_id(identity.id.into())
        .with_producer_epoch(identity.epoch)
        .with_group_id(run.name(group))
        .with_topics(topics.collect());
    if version >= 3 {
        (
            request.member_id,
            request.group_instance_id,
            request.generation_id_or_member_epoch,
        ) = groups::committer(run, dice);
    }
    verified(run, to, (version, 4), &request);
    groups::reveal_new_group(run);
}

fn send_marker(run: &mut Run<'_>, broker: i32, marker: WritableTxnMarker, partitions: &Partitions) {
    let topics = partitions.iter().map(|(name, indexes)| {
        let topic = WritableTxnMarkerTopic::default().with_name(run.name(name));
        topic.with_partition_indexes(indexes.clone())
    });
    let request = kafka::WriteTxnMarkersRequest::default().with_markers(vec![marker.with_topics(topics.collect())]);
    run.call(To::Broker(broker), 1, &request);
}

/// Writes markers as an administrator would. Their epochs never exceed those of the coordinator's next markers.
pub(super) fn write_markers(run: &mut Run<'_>, dice: &Dice) {
    let identity = Identity::of(run, dice);
    let marker = WritableTxnMarker::default()
        .with_producer_id(dice.mostly(identity.id, 15, &[UNKNOWN_PRODUCER_ID]).into())
        .with_producer_epoch(dice.mostly(identity.epoch, 30, &[0]))
        .with_transaction_result(dice.percent(30))
        .with_coordinator_epoch(dice.pick(&[0, -1]));
    let (broker, partitions) = run.distinct_partitions(dice);
    send_marker(run, broker, marker, &partitions);
}

/// Ends a transaction that cannot complete: its only partition rejects the marker, because it already has a marker with
/// a later coordinator epoch.
pub(super) fn stall(run: &mut Run<'_>, dice: &Dice) {
    let identity = Identity::of(run, dice);
    let state = settled(run, identity.producer);
    let [(topic, index)] = added(run, &state)[..] else {
        return;
    };
    let Some(&leader) = run.replicas(topic, index).first() else {
        return;
    };
    if items(&state["topics"]).len() > 1 || state["producer_epoch"] != identity.epoch {
        return;
    }
    let marker = WritableTxnMarker::default()
        .with_producer_id(identity.id.into())
        .with_producer_epoch(identity.epoch)
        .with_coordinator_epoch(9);
    send_marker(run, leader, marker, &vec![(topic, vec![index])]);
    run.transactional[identity.producer].is_stalled = true;
    finish(
        run,
        identity,
        identity.version(run, dice, ApiKey::EndTxn, 5),
        dice.percent(50),
    );
}

/// Deletes the first topic, and usually creates it again.
pub(super) fn recreate_topic(run: &mut Run<'_>, dice: &Dice) {
    // Skip this if a transaction is stalled: the coordinator may not yet have sent the marker that the partition should
    // reject.
    if run.transactional.iter().all(|producer| !producer.is_stalled) {
        topics::recreate(run, dice);
    }
}
