//! Table-driven tests of the decisions for one transactional id, modelled on Kafka's `TransactionCoordinatorTest` and
//! `TransactionMetadataTest`, and tests of the record format. Tests that need a log or other brokers are in
//! `broker/tests/transactions`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::metadata::{Decision, Metadata, Rules};
use super::record::{self, Format, NamedPartition, Stored};
use crate::config::{BrokerConfig, KafkaVersion, Quirks};
use crate::protocol::EndTxnRequest;
use crate::types::{
    PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TransactionResult, TransactionState, TransactionVersion,
};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Each row is `state id epoch ; steps => outcome`. Each step first commits what the previous step decided, and the
/// step `markers` completes a transaction. The outcome is an error, `ok` if nothing is written, or the state to write.
/// A newly allocated producer id is always 8. `v1` and `v2` give the cluster's transaction version for a fence, and the
/// request's for EndTxn. Open transactions contain partition 0.
const ROWS: &str = "
    # InitProducerId
    Empty 7 -1 ; init v2 => Empty 7 0
    Empty 7 -1 ; init v2 3 9 => Empty 7 0
    Empty 7 5 ; init v2 => Empty 7 6
    CompleteCommit 7 5 ; init v2 => Empty 7 6
    CompleteAbort 7 5 ; init v2 => Empty 7 6
    PrepareCommit 7 5 ; init v2 => ConcurrentTransactions
    PrepareAbort 7 5 ; init v2 => ConcurrentTransactions
    Empty 7 5 ; pending ; init v2 => ConcurrentTransactions
    # With the producer's id and epoch (KIP-360)
    Empty 7 5 ; init v2 7 5 => Empty 7 6
    Empty 7 5 ; init v2 7 5 ; init v2 7 5 => Empty 7 6
    Empty 7 5 ; init v2 7 5 ; init v2 7 4 => ProducerFenced
    Empty 7 5 ; init v2 ; init v2 7 5 => ProducerFenced
    Empty 7 5 ; init v2 3 5 => ProducerFenced
    # Fencing
    Ongoing 7 5 ; init v1 => PrepareAbort 7 6
    Ongoing 7 5 ; init v2 => PrepareAbort 7 6
    Ongoing 7 5 ; init v2 ; markers ; init v2 => Empty 7 7
    Ongoing 7 5 ; init v1 ; lost ; init v1 ; lost ; init v1 => PrepareAbort 7 6
    Ongoing 7 5 ; init v2 ; lost ; init v2 => PrepareAbort 7 6
    Ongoing 7 5 ; init v1 ; lost ; commit v1 7 5 => ProducerFenced
    Ongoing 7 5 ; init v1 ; markers ; init v1 ; add 7 7 0 ; init v1 => PrepareAbort 7 8
    Ongoing 7 5 ; init v1 ; markers ; init v1 7 5 => ProducerFenced
    Ongoing 7 5 ; init v2 7 5 ; markers ; init v2 7 5 => Empty 7 6
    Ongoing 7 5 ; init v2 ; markers ; abort v2 7 5 => ok
    Ongoing 7 5 ; init v2 ; markers ; commit v2 7 5 => InvalidTxnState
    # Exhausted epochs
    Empty 7 32765 ; init v2 => Empty 7 32766
    Empty 7 32766 ; init v2 => Empty 8 0
    Empty 7 32766 ; init v2 7 32766 ; init v2 7 32766 => Empty 8 0
    Empty 7 32766 ; init v2 7 32766 ; init v2 7 32765 => ProducerFenced
    Empty 7 32766 ; init v2 ; init v2 7 32766 => ProducerFenced
    Empty 7 32765 ; init v2 7 32765 ; init v2 7 32765 => UnknownServerError
    Ongoing 7 32766 ; init v1 => PrepareAbort 7 32767
    Ongoing 7 32766 ; init v2 => PrepareAbort 7 32767
    Ongoing 7 32766 ; init v2 ; markers ; init v2 => Empty 8 0
    Ongoing 7 32766 ; commit v1 7 32766 ; markers => CompleteCommit 7 32766
    Ongoing 7 32766 ; commit v2 7 32766 => PrepareCommit 7 32767
    Ongoing 7 32766 ; commit v2 7 32766 ; commit v2 7 32766 => ConcurrentTransactions
    Ongoing 7 32766 ; commit v2 7 32766 ; markers => CompleteCommit 8 0
    Ongoing 7 32766 ; commit v2 7 32766 ; markers ; commit v2 7 32766 => ok
    Ongoing 7 32766 ; commit v2 7 32766 ; markers ; add 8 0 0 ; commit v2 7 32766 => InvalidProducerIdMapping
    # A transaction at the reserved epoch can never end (KAFKA-20090)
    Ongoing 7 32767 ; init v1 => UnknownServerError
    Ongoing 7 32767 ; init v2 => UnknownServerError
    Ongoing 7 32767 ; abort v2 7 32767 => UnknownServerError
    # AddPartitionsToTxn
    Empty 7 5 ; add 3 5 0 => InvalidProducerIdMapping
    Empty 7 5 ; add 7 4 0 => ProducerFenced
    Empty 7 5 ; add 7 6 0 => ProducerFenced
    PrepareCommit 7 5 ; add 7 5 0 => ConcurrentTransactions
    PrepareAbort 7 5 ; add 7 5 0 => ConcurrentTransactions
    Empty 7 5 ; pending ; add 8 0 0 => ConcurrentTransactions
    Empty 7 5 ; add 7 5 0 => Ongoing 7 5
    CompleteCommit 7 5 ; add 7 5 0 => Ongoing 7 5
    CompleteAbort 7 5 ; add 7 5 0 => Ongoing 7 5
    Ongoing 7 5 ; add 7 5 0 => ok
    Ongoing 7 5 ; add 7 5 1 => Ongoing 7 5
    # Verification
    Ongoing 7 5 ; verify 7 5 0 => ok
    Ongoing 7 5 ; pending ; verify 7 5 0 => ok
    Ongoing 7 5 ; verify 7 5 1 => TransactionAbortable
    Ongoing 7 5 ; add 7 5 1 ; verify 7 5 1 => ok
    Ongoing 7 5 ; abort v1 7 5 ; markers ; verify 7 5 0 => TransactionAbortable
    Ongoing 7 5 ; verify 3 5 0 => InvalidProducerIdMapping
    Ongoing 7 5 ; verify 7 4 0 => ProducerFenced
    PrepareCommit 7 5 ; verify 7 5 0 => ConcurrentTransactions
    # EndTxn before KIP-890
    Ongoing 7 5 ; commit v1 3 5 => InvalidProducerIdMapping
    Ongoing 7 5 ; commit v1 7 4 => ProducerFenced
    Ongoing 7 5 ; commit v1 7 6 => ProducerFenced
    Ongoing 7 5 ; pending ; commit v1 7 5 => ConcurrentTransactions
    Ongoing 7 5 ; commit v1 7 5 => PrepareCommit 7 5
    Ongoing 7 5 ; abort v1 7 5 => PrepareAbort 7 5
    Ongoing 7 5 ; abort v1 7 5 ; markers => CompleteAbort 7 5
    Empty 7 5 ; abort v1 7 5 => InvalidTxnState
    CompleteCommit 7 5 ; commit v1 7 5 => ok
    CompleteCommit 7 5 ; commit v1 7 4 => ProducerFenced
    CompleteCommit 7 5 ; abort v1 7 5 => InvalidTxnState
    CompleteCommit 7 5 ; abort v1 7 4 => ProducerFenced
    CompleteAbort 7 5 ; commit v1 7 5 => InvalidTxnState
    CompleteAbort 7 5 ; abort v1 7 5 => ok
    CompleteAbort 7 5 ; abort v1 7 4 => ProducerFenced
    PrepareCommit 7 5 ; commit v1 7 5 => ConcurrentTransactions
    PrepareAbort 7 5 ; commit v1 7 5 => InvalidTxnState
    # EndTxn with KIP-890
    Ongoing 7 5 ; commit v2 3 5 => InvalidProducerIdMapping
    Ongoing 7 5 ; commit v2 7 4 => ProducerFenced
    Ongoing 7 5 ; commit v2 7 5 => PrepareCommit 7 6
    Ongoing 7 5 ; abort v2 7 5 => PrepareAbort 7 6
    Ongoing 7 5 ; commit v2 7 5 ; markers => CompleteCommit 7 6
    Empty 7 5 ; commit v2 7 5 => InvalidTxnState
    Empty 7 5 ; abort v2 7 5 => PrepareAbort 7 6
    Empty 7 5 ; abort v2 7 4 => ProducerFenced
    CompleteCommit 7 5 ; commit v2 7 4 => ok
    CompleteCommit 7 5 ; commit v2 7 5 => InvalidTxnState
    CompleteCommit 7 5 ; commit v2 7 3 => ProducerFenced
    CompleteCommit 7 5 ; abort v2 7 4 => InvalidTxnState
    CompleteCommit 7 5 ; abort v2 7 5 => PrepareAbort 7 6
    CompleteAbort 7 5 ; commit v2 7 4 => InvalidTxnState
    CompleteAbort 7 5 ; commit v2 7 5 => InvalidTxnState
    CompleteAbort 7 5 ; abort v2 7 4 => ok
    CompleteAbort 7 5 ; abort v2 7 5 => PrepareAbort 7 6
    PrepareCommit 7 5 ; commit v2 7 4 => ConcurrentTransactions
    PrepareCommit 7 5 ; commit v2 7 5 => ProducerFenced
    PrepareAbort 7 5 ; commit v2 7 4 => InvalidTxnState
    # A delayed EndTxn ends the next transaction, unless the epoch was bumped
    Ongoing 7 5 ; commit v1 7 5 ; markers ; add 7 5 0 ; commit v1 7 5 => PrepareCommit 7 5
    Ongoing 7 5 ; commit v2 7 5 ; markers ; add 7 6 0 ; commit v2 7 5 => ProducerFenced
    # Kafka 4.4 at the end of the epochs
    Ongoing 7 32765 ; init v2 4.4 ; markers => CompleteAbort 7 32766
    Ongoing 7 32766 ; init v2 4.4 ; markers => CompleteAbort 8 0
    Ongoing 7 32767 ; init v2 4.4 => PrepareAbort 7 32767
    Ongoing 7 32767 ; init v1 4.4 ; markers => CompleteAbort 7 32767
    Ongoing 7 32767 ; abort v2 4.4 7 32767 ; markers => CompleteAbort 8 0
    Ongoing 7 32767 ; commit v2 4.4 7 32767 => UnknownServerError
    # Quirks
    Ongoing 7 5 ; quirk end-txn-lax-epoch ; commit v1 7 3 => PrepareCommit 7 5
    Ongoing 7 5 ; quirk end-txn-lax-epoch ; commit v2 7 3 => PrepareCommit 7 6
    Ongoing 7 5 ; quirk txn-epoch-overflow ; init v2 => PrepareAbort 7 7
    Ongoing 7 32766 ; quirk txn-epoch-overflow ; init v2 => UnknownServerError
";

fn orders(index: i32) -> NamedPartition {
    ("orders".into(), PartitionIndex(index))
}

fn metadata(state: TransactionState, id: i64, epoch: i16) -> Metadata {
    let mut metadata = Metadata::new(ProducerId(id), TIMEOUT, Timestamp(1_000));
    (metadata.stored.state, metadata.stored.producer_epoch) = (state, ProducerEpoch(epoch));
    if state == TransactionState::Ongoing || metadata.prepared().is_some() {
        metadata.stored.partitions.insert(orders(0));
        metadata.stored.started = Timestamp(1_000);
    }
    metadata
}

fn step(metadata: &mut Metadata, quirks: Quirks, words: &[&str]) -> Decision {
    let version = match words.contains(&"v1") {
        true => TransactionVersion::V1,
        false => TransactionVersion::V2,
    };
    let config = &BrokerConfig {
        transaction_version: version as u16,
        ..BrokerConfig::of(words.iter().find_map(|word| word.parse().ok()).unwrap_or_default())
    };
    let now = Timestamp(2_000);
    let (rules, new_id) = (&Rules { now, config, quirks }, &mut || Ok(ProducerId(8)));
    let numbers: Vec<i16> = words.iter().filter_map(|word| word.parse().ok()).collect();
    let producer = (numbers.first_chunk()).map(|[id, epoch]| (ProducerId((*id).into()), ProducerEpoch(*epoch)));
    let end = |result| EndTxnRequest {
        transactional_id: "job".into(),
        producer_id: producer.unwrap().0,
        producer_epoch: producer.unwrap().1,
        result,
        transaction_version: version,
    };
    match words[0] {
        "init" => metadata.init(rules, new_id, TIMEOUT, producer).map(Some),
        "add" => metadata.add_partitions(now, producer.unwrap(), version, &[orders(numbers[2].into())]),
        "verify" => (metadata.verify(producer.unwrap(), &orders(numbers[2].into()))).map(|()| None),
        "commit" => metadata.end(rules, new_id, &end(TransactionResult::Commit)),
        "abort" => metadata.end(rules, new_id, &end(TransactionResult::Abort)),
        "markers" => Ok(Some(metadata.completed(now))),
        other => panic!("no step {other}"),
    }
}

fn outcome(script: &str) -> String {
    let mut steps = script
        .split(';')
        .map(|step| step.split_whitespace().collect::<Vec<_>>());
    let start = steps.next().unwrap();
    let mut states = TransactionState::ALL.into_iter();
    let state = states.find(|state| format!("{state}") == start[0]).unwrap();
    let mut metadata = metadata(state, start[1].parse().unwrap(), start[2].parse().unwrap());
    let (mut decision, mut quirks) = (Ok(None), Quirks::NONE);
    for words in steps {
        let written = core::mem::replace(&mut decision, Ok(None)).expect("only the last step fails");
        if let Some(next) = written.filter(|_| words[0] != "lost") {
            metadata = next;
        }
        match words[0] {
            "lost" => {}
            "pending" => metadata.is_pending = true,
            "quirk" => quirks.enable(words[1]).unwrap(),
            _ => decision = step(&mut metadata, quirks, &words),
        }
    }
    match decision {
        Ok(Some(Metadata { stored, .. })) => {
            format!("{} {} {}", stored.state, stored.producer_id, stored.producer_epoch)
        }
        Ok(None) => "ok".into(),
        Err(error) => format!("{error:?}"),
    }
}

#[test]
fn decisions_are_kafkas() {
    let rows = ROWS.lines().map(str::trim);
    for row in rows.filter(|row| !row.is_empty() && !row.starts_with('#')) {
        let (script, expected) = row.split_once(" => ").unwrap();
        assert_eq!(outcome(script), expected, "{script}");
    }
}

#[test]
fn only_open_transactions_time_out_and_only_idle_ids_expire() {
    use TransactionState::*;
    // Every transaction started at time 1,000, which is also when every id was last written.
    for (state, is_pending, now, times_out, expires) in [
        (Ongoing, false, 61_000, false, false),
        (Ongoing, false, 61_001, true, false),
        (Ongoing, true, 61_001, false, false),
        (Ongoing, false, 0, false, false),
        (PrepareCommit, false, 99_000, false, false),
        (PrepareAbort, false, 99_000, false, false),
        (Empty, false, 60_999, false, false),
        (Empty, false, 61_000, false, true),
        (Empty, true, 61_000, false, false),
        (CompleteCommit, false, 99_000, false, true),
        (CompleteAbort, false, 99_000, false, true),
    ] {
        let (metadata, now) = (
            Metadata {
                is_pending,
                ..metadata(state, 7, 5)
            },
            Timestamp(now),
        );
        let found = (metadata.has_timed_out(now), metadata.has_expired(now, TIMEOUT));
        assert_eq!(found, (times_out, expires), "{state} at {now}, pending: {is_pending}");
    }
}

#[test]
fn a_transaction_starts_with_its_first_partition() {
    let producer = (ProducerId(7), ProducerEpoch(5));
    for (state, started) in [
        (TransactionState::CompleteCommit, 2_000),
        (TransactionState::Ongoing, 1_000),
    ] {
        let added =
            metadata(state, 7, 5).add_partitions(Timestamp(2_000), producer, TransactionVersion::V2, &[orders(1)]);
        assert_eq!(added.unwrap().unwrap().stored.started, Timestamp(started), "{state}");
    }
}

/// The bytes follow the schemas `TransactionLogKey.json` and `TransactionLogValue.json`.
#[test]
fn records_have_kafkas_format() {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let key = record::encode_key(&"job".into());
    assert_eq!(hex(&key), "000000036a6f62");
    assert_eq!(record::decode_key(&key), Some("job".into()));
    assert_eq!(record::decode_key(&key[..6]), None);

    let empty = metadata(TransactionState::Empty, 7, 5).stored;
    let open = metadata(TransactionState::Ongoing, 7, 5).stored;
    let bumping = Stored {
        client_version: TransactionVersion::V2,
        partitions: [orders(0), orders(2)].into(),
        ..open.clone()
    };
    let (head, times) = ("0000000000000007 0005 0000ea60", "00000000000003e8 00000000000003e8");
    for (stored, format, expected) in [
        (
            &empty,
            Format::Flexible,
            format!("0001 {head} 00 00 00000000000003e8 ffffffffffffffff 00"),
        ),
        (
            &open,
            Format::Plain,
            format!("0000 {head} 01 00000001 0006 6f7264657273 00000001 00000000 {times}"),
        ),
        (
            &bumping,
            Format::Flexible,
            format!("0001 {head} 01 02 07 6f7264657273 03 00000000 00000002 00 {times} 01 02 02 0002"),
        ),
    ] {
        let value = stored.encode(format, KafkaVersion::V4_1);
        assert_eq!(hex(&value), expected.replace(' ', ""));
        assert_eq!(Stored::decode(&value).as_ref(), Some(stored));
        assert!((0..value.len()).all(|len| Stored::decode(&value[..len]).is_none()));
    }

    let large = Stored {
        partitions: (0..300).map(orders).collect(),
        ..open
    };
    let rotating = Stored {
        previous_producer_id: Some(ProducerId(7)),
        next_producer_id: Some(ProducerId(8)),
        ..large.clone()
    };
    let reloaded = |version| Stored::decode(&rotating.encode(Format::Flexible, version));
    assert_eq!(reloaded(KafkaVersion::V4_1), Some(large));
    assert_eq!(reloaded(KafkaVersion::V4_4).as_ref(), Some(&rotating));
}
