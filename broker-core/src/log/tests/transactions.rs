//! Transactions in a log: cases of Kafka's `ProducerStateManagerTest`, `UnifiedLogTest` and `LogCleanerTest`.
//!
//! Left out: late transactions, which only feed a metric.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::cleaning::{COMPACTED, keyed};
use super::*;
use crate::config::Quirks;
use crate::protocol::{EndTxnMarker, ErrorCode};
use crate::trace::{ReplicaRole, StartCause};
use crate::types::TransactionVersion;

pub(super) fn marker(id: i64, epoch: i16, committed: bool, coordinator_epoch: i32) -> RecordBatch {
    let marker = EndTxnMarker {
        committed,
        coordinator_epoch: LeaderEpoch(coordinator_epoch),
    };
    marker.batch(ProducerId(id), ProducerEpoch(epoch), Timestamp(5))
}

/// Runs steps separated by `;`. Each step is a command, followed by ` = ` and its expected result unless that is empty.
///
/// A producer is written `id[/epoch[/number]]`. The number is a marker's coordinator epoch, or a batch's base sequence
/// if that is not the next one. Records are given as keys or as a count.
struct Script {
    rig: Rig,
    origin: AppendOrigin,
}

impl Script {
    fn run(config: LogConfig, name: &str, steps: &str) {
        let mut script = Script {
            rig: Rig::new(config),
            origin: AppendOrigin::unverified(Writer::Client),
        };
        for (number, step) in steps.split(';').map(str::trim).enumerate() {
            let (command, expected) = step.split_once(" = ").unwrap_or((step, ""));
            let words: Vec<&str> = command.split(' ').collect();
            assert_eq!(script.step(&words), expected, "{name}: step {number}, `{step}`");
        }
    }

    fn step(&mut self, words: &[&str]) -> String {
        let log = &self.rig.log;
        let offset = |word: &str| Offset(word.parse().unwrap());
        match *words {
            ["plain", ref records @ ..] => self.append(&records_of(records)),
            [kind @ ("txn" | "idempotent"), who, ref records @ ..] => {
                let (id, epoch, sequence) = self.producer(who);
                let batch = records_of(records).with_producer(id, epoch, sequence);
                self.append(&if kind == "txn" {
                    batch.into_transactional()
                } else {
                    batch
                })
            }
            [end @ ("commit" | "abort"), who] => {
                let (id, epoch, coordinator_epoch) = numbers(who);
                self.append(&marker(id, epoch, end == "commit", coordinator_epoch.unwrap_or(0)))
            }
            [version @ ("verify" | "add"), who] => {
                let (id, epoch, sequence) = self.producer(who);
                let version = match version {
                    "verify" => TransactionVersion::V1,
                    _ => TransactionVersion::V2,
                };
                let begun = self
                    .rig
                    .log
                    .begin_verification(self.rig.wall, (id, epoch), sequence, version);
                self.origin.guard = begun.ok().flatten();
                begun.map_or_else(error, |guard| guard.map_or("ongoing", |_| "").to_string())
            }
            ["lso", high_watermark] => log.last_stable_offset(offset(high_watermark)).to_string(),
            ["readable", from] => {
                let stable = log.last_stable_offset(log.log_end_offset());
                log.readable_bytes(offset(from), stable, u64::MAX).unwrap().to_string()
            }
            ["open"] => list(log.producers().open_transactions().map(|(_, first)| first)),
            ["producers"] => list(log.producers().describe().map(|producer| producer.producer_id)),
            ["aborted", from, to] => list(log.aborted_transactions(offset(from)..offset(to)).map(|txn| {
                let (first, last, stable) = (txn.first_offset, txn.last_offset, txn.last_stable_offset);
                format!("{}:{first}..{last}/{stable}", txn.producer_id)
            })),
            ["records"] => list(
                self.stored()
                    .flat_map(|batch| batch.decoded(Offset::ZERO).unwrap().into_records())
                    .map(|record| record.offset),
            ),
            ["batches"] => list(self.stored().map(|batch| batch.last_offset())),
            _ => {
                self.act(words);
                String::new()
            }
        }
    }

    fn act(&mut self, words: &[&str]) {
        let rig = &mut self.rig;
        let end = rig.log.log_end_offset();
        match *words {
            ["guarded"] => self.origin.needs_guard = true,
            ["as", "coordinator"] => self.origin.writer = Writer::Coordinator,
            ["truncate", to] => rig.truncate(to.parse().unwrap()),
            ["later"] => rig.wall.0 += 1_000,
            ["expire"] => rig.log.expire_producers(Timestamp(rig.wall.0 + 2_000), 500),
            ["restart"] => {
                rig.call(|log, ctx| log.close(ctx));
                rig.complete_all();
                rig.restart();
            }
            ["delete", to] => {
                let to = Offset(to.parse().unwrap());
                rig.call(|log, ctx| log.flush(ctx));
                rig.complete_all();
                rig.call(|log, ctx| log.raise_start(ctx, to, end, StartCause::Request));
                rig.call(|log, ctx| log.delete_old_segments(ctx, end, ReplicaRole::Leader));
            }
            ["clean"] => {
                if rig.log.active().size > 0 {
                    rig.call(|log, ctx| log.begin_segment(ctx, ReplicaRole::Leader));
                }
                rig.clean();
            }
            _ => panic!("unknown step {words:?}"),
        }
        rig.complete_all();
    }

    fn producer(&self, who: &str) -> (ProducerId, ProducerEpoch, Sequence) {
        let (id, epoch, sequence) = numbers(who);
        let known = self.rig.log.producers().get(ProducerId(id));
        let known = known.filter(|known| known.producer_epoch().0 == epoch);
        let next = known.map_or(Sequence(0), |known| known.last_sequence().plus(1));
        (ProducerId(id), ProducerEpoch(epoch), sequence.map_or(next, Sequence))
    }

    fn append(&mut self, batch: &RecordBatch) -> String {
        let origin = self.origin;
        match self
            .rig
            .call(|log, ctx| log.append_from(ctx, batch, LeaderEpoch(0), origin))
        {
            Ok(AppendOutcome::Appended { .. }) => String::new(),
            Ok(AppendOutcome::Duplicate { base_offset, .. }) => format!("duplicate of {base_offset}"),
            Err(code) => error(code),
        }
    }

    /// The batches on the disk, without placeholders.
    fn stored(&self) -> impl Iterator<Item = RecordBatch> {
        let files = self.rig.disk.segments().into_iter();
        let batches = files.flat_map(|(_, bytes)| batches_of(bytes));
        batches.filter(|batch| !batch.is_placeholder())
    }
}

fn numbers(who: &str) -> (i64, i16, Option<i32>) {
    let mut parts = who.split('/');
    let id = parts.next().unwrap().parse().unwrap();
    let epoch = parts.next().map_or(0, |epoch| epoch.parse().unwrap());
    (id, epoch, parts.next().map(|number| number.parse().unwrap()))
}

fn records_of(words: &[&str]) -> RecordBatch {
    words[0]
        .parse()
        .map_or_else(|_| keyed(&words.join(" ")), |count| batch(count, 1))
}

fn error(code: ErrorCode) -> String {
    format!("{code:?}")
}

fn list(items: impl Iterator<Item = impl ToString>) -> String {
    items.map(|item| item.to_string()).collect::<Vec<_>>().join(" ")
}

/// One indexed segment per batch.
const INDEXED: LogConfig = LogConfig {
    segment_bytes: 1,
    has_indexes: true,
    max_batches: 0,
    ..LAZY
};

#[test]
fn producer_state_and_last_stable_offset_behave_as_in_kafka() {
    for (name, steps) in [
        (
            "a marker's epoch starts the sequences again",
            "txn 1 2; abort 1/1; open; txn 1/1/2 1 = OutOfOrderSequenceNumber; txn 1/2/2 1 = OutOfOrderSequenceNumber; \
             txn 1/0/2 1 = InvalidProducerEpoch; txn 1/1/0 1; open = 3",
        ),
        (
            "a batch outside the open transaction",
            "txn 1 1; idempotent 1 1 = InvalidTxnState; commit 1; idempotent 1 1",
        ),
        (
            "a marker of an old epoch",
            "txn 1/5 1; abort 1/3 = InvalidProducerEpoch; open = 0",
        ),
        (
            "a marker of an old coordinator",
            "commit 1/0/1; commit 1/0/1; commit 1/0/2; commit 1/0/1 = TransactionCoordinatorFenced; txn 1/1 1; restart; \
             abort 1/1/1 = TransactionCoordinatorFenced; delete 4; restart; abort 1/1/1 = TransactionCoordinatorFenced",
        ),
        (
            "a new epoch leaves the transaction open",
            "txn 1 1; txn 1/1 1; open = 0; abort 1/1; aborted 0 9 = 1:0..2/3",
        ),
        (
            "the marker must be committed",
            "plain 2; txn 1 3; txn 1 1; lso 1 = 1; lso 6 = 2; commit 1; open; lso 6 = 2; lso 7 = 7",
        ),
        (
            "transactions end out of order",
            "txn 1 1; txn 2 1; txn 3 1; abort 1; abort 3; abort 2; aborted 0 9 = 1:0..3/1 3:2..4/1 2:1..5/6; \
             lso 3 = 0; lso 4 = 1; lso 5 = 1; lso 6 = 6",
        ),
        (
            "truncation opens a transaction again",
            "plain 1; txn 1 2; plain 1; abort 1; lso 5 = 5; truncate 4; open = 1; lso 4 = 1; aborted 0 9; \
             commit 1; lso 5 = 5; aborted 0 9; truncate 1; open; lso 1 = 1",
        ),
        (
            "truncation keeps an earlier marker unreplicated",
            "txn 1 1; commit 1; txn 2 1; truncate 2; lso 1 = 0; lso 2 = 2",
        ),
        (
            "an open transaction does not expire",
            "txn 1 1; txn 2 1; commit 2; expire; producers = 1; commit 1; expire; producers; txn 2/0/7 1",
        ),
        (
            "a marker without a transaction completes nothing",
            "txn 1 1; commit 1; commit 1; abort 1; txn 1 4; abort 1; abort 1; txn 1 2; aborted 0 99 = 1:4..8/9; lso 12 = 10",
        ),
        (
            "interleaved transactions",
            "txn 1 5; plain 3; txn 2 2; txn 1 4; txn 3 3; plain 2; txn 1 10; abort 1; txn 2 6; txn 4 3; plain 10; txn 3 9; \
             commit 3; txn 4 8; txn 2 7; abort 2; plain 10; txn 4 4; commit 4; restart; \
             aborted 0 90 = 1:0..29/8 2:8..74/36; aborted 0 8 = 1:0..29/8; aborted 30 31 = 2:8..74/36; aborted 75 90; \
             lso 30 = 8; lso 75 = 36; lso 90 = 90",
        ),
        (
            "the start of an open transaction is deleted",
            "txn 1 2; plain 2; plain 1; delete 3; lso 5 = 3; expire; restart; open = 0; lso 5 = 3; abort 1; lso 6 = 6; restart; \
             aborted 3 6 = 1:0..5/6",
        ),
        (
            "a coordinator's batches have no sequences",
            "as coordinator; txn 1/0/0 1; txn 1/0/0 1; commit 1/1; txn 1/0/0 1 = InvalidProducerEpoch; lso 3 = 3",
        ),
    ] {
        Script::run(LAZY, name, steps);
        Script::run(INDEXED, name, steps);
    }
}

/// If these batches were described only by their segment's index, a waiting fetch would not be woken when the last
/// stable offset moves into that segment.
#[test]
fn the_batches_around_the_last_stable_offset_stay_in_memory() {
    let size = batch(1, 1).size();
    let config = LogConfig {
        segment_bytes: 2 * size,
        ..INDEXED
    };
    let steps = format!("plain 1; txn 1 1; plain 1; delete 0; lso 3 = 1; readable 0 = {size}");
    Script::run(config, "within a closed segment", &steps);
}

#[test]
fn verification_behaves_as_in_kafka() {
    for (name, steps) in [
        (
            "only the first batch needs a guard",
            "txn 1 1 = InvalidTxnState; verify 1; txn 1 1; verify 1 = ongoing; txn 1 1; commit 1; txn 1 1 = InvalidTxnState",
        ),
        (
            "a guard serves one transaction",
            "verify 1; txn 1 1; commit 1; txn 1 1 = InvalidTxnState",
        ),
        (
            "a marker overtakes the batch",
            "verify 1; abort 1; txn 1 1 = InvalidTxnState; verify 1; txn 1 1",
        ),
        (
            "and bumps the epoch",
            "add 1; abort 1/1; txn 1 1 = InvalidProducerEpoch; add 1 = InvalidProducerEpoch",
        ),
        (
            "the previous transaction's marker",
            "add 1; txn 1 1; add 1/1; commit 1/1; txn 1/1 1; open = 2",
        ),
        (
            "a duplicate needs no guard",
            "verify 1; txn 1 1; commit 1; txn 1/0/0 1 = duplicate of 0",
        ),
        ("version 1 starts anywhere", "verify 1/0/5; txn 1/0/5 1"),
        (
            "version 2 starts at 0",
            "add 1/0/5; txn 1/0/5 1 = OutOfOrderSequenceNumber; add 1/0/0; txn 1/0/0 1",
        ),
        (
            "a batch overtakes one whose verification failed",
            "verify 1/0/0; verify 1/0/4; txn 1/0/4 1 = OutOfOrderSequenceNumber; txn 1/0/0 4; txn 1/0/4 1",
        ),
        ("a guard expires", "verify 1; expire; txn 1 1 = InvalidTxnState"),
    ] {
        Script::run(LAZY, name, &format!("guarded; {steps}"));
    }
}

#[test]
fn the_cleaner_treats_transactions_as_in_kafka() {
    for (name, steps) in [
        (
            "aborted records go and supersede nothing",
            "txn 1 a b; txn 2 b c; txn 1 c d; abort 1; commit 2; txn 1 b; commit 1; clean; records = 3 6 7 8 9; \
             aborted 0 10 = 1:0..6/2",
        ),
        (
            "a commit marker stays until its horizon",
            "txn 1 a; txn 1 b c; commit 1; txn 1 b; commit 1; clean; records = 0 2 3 4 5; txn 1 a c; commit 1; \
             clean; records = 3 4 5 6 7 8; later; clean; clean; records = 3 4 5 6 7 8; later; clean; records = 4 5 6 7 8",
        ),
        (
            "an abort marker takes its index entry along",
            "txn 1 a; txn 1 b c; abort 1; txn 1 c; commit 1; clean; records = 3 4 5; clean; aborted 0 6 = 1:0..3/4; \
             later; clean; records = 4 5; aborted 0 6; restart; open; aborted 0 6",
        ),
        (
            "a producer's last batch stays, and so does its marker",
            "txn 1 b c; txn 2 b c; commit 2; plain b; plain c; commit 1; clean; clean; later; clean; records = 4 5 6 7; \
             batches = 1 3 4 5 6 7; txn 2 a; commit 2; clean; clean; later; clean; batches = 1 5 6 7 8 9",
        ),
        (
            "an empty marker keeps the epoch",
            "commit 1/3; plain b; plain c; clean; later; clean; records = 1 2; batches = 0 1 2; restart; \
             txn 1/2 a = InvalidProducerEpoch; txn 1/3 a; commit 1/3; clean; batches = 1 2 3 4",
        ),
        (
            "with an epoch for each transaction nothing stays",
            "txn 1 a; abort 1/1; txn 1/1 a; commit 1/2; clean; batches = 1 2 3; clean; later; clean; batches = 2 3",
        ),
        (
            "a coordinator's batches",
            "as coordinator; txn 1/0/0 a; commit 1; txn 1/0/0 a; commit 1; plain a; clean; records = 1 3 4; batches = 1 2 3 4",
        ),
        (
            "an open transaction stops the cleaner",
            "plain a; plain a; txn 1 b; plain a; clean; records = 1 2 3; abort 1; clean; records = 3 4",
        ),
        (
            "a marker stays for the transaction that deleted segments left open",
            "txn 1 a; plain b; commit 1; txn 1 c; commit 1; delete 1; clean; later; clean; records = 1 2 3 4; restart; open",
        ),
    ] {
        Script::run(COMPACTED, name, steps);
        Script::run(
            LogConfig {
                has_indexes: true,
                ..COMPACTED
            },
            name,
            steps,
        );
    }
}

#[test]
fn a_cleaner_that_drops_a_marker_early_leaves_its_transaction_open() {
    let steps = "txn 1 a; commit 1; plain b; clean; later; clean; restart; lso 3";
    let quirks = Quirks {
        cleaner_drops_marker_early: true,
        ..Quirks::NONE
    };
    Script::run(COMPACTED, "correct", &format!("{steps} = 3"));
    Script::run(LogConfig { quirks, ..COMPACTED }, "quirk", &format!("{steps} = 0"));
}
