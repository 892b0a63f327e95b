//! Random transactions, truncations, crashes, retention and compaction, against a replay of the batches as they were written.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::cleaning::keyed;
use super::transactions::marker;
use super::*;
use crate::trace::{ReplicaRole, StartCause};

/// A transaction in the model.
struct Txn {
    producer_id: ProducerId,
    first: Offset,
    /// The offset of the marker, and whether it is a commit. `None` while the transaction is open.
    end: Option<(Offset, bool)>,
}

struct Model {
    rig: Rig,
    random: Random,
    /// Every batch that was appended and not truncated, regardless of retention and compaction.
    batches: Vec<RecordBatch>,
    high_watermark: Offset,
}

impl Model {
    fn new(seed: u64) -> Model {
        let mut random = Random::new(seed, "transactions");
        let config = LogConfig {
            compacts: seed.is_multiple_of(2),
            segment_bytes: random.within(100..=500),
            delete_retention_ms: random.below(3),
            has_indexes: random.chance(0.7),
            max_batches: random.below(8) as usize,
            ..LAZY
        };
        Model {
            rig: Rig::new(config),
            random,
            batches: Vec::new(),
            high_watermark: Offset::ZERO,
        }
    }

    fn transactions(&self) -> Vec<Txn> {
        let mut all: Vec<Txn> = Vec::new();
        for batch in self.batches.iter().filter(|batch| batch.is_transactional()) {
            let (producer_id, first) = (batch.producer_id(), batch.base_offset());
            let open = all
                .iter_mut()
                .find(|txn| txn.producer_id == producer_id && txn.end.is_none());
            match (open, batch.end_txn_marker()) {
                (Some(open), Some(marker)) => open.end = Some((first, marker.committed)),
                (None, None) => all.push(Txn {
                    producer_id,
                    first,
                    end: None,
                }),
                _ => {}
            }
        }
        all
    }

    /// A random batch boundary at or above `lowest`, which may be the log end.
    fn boundary_from(&mut self, lowest: Offset) -> Offset {
        let starts = self.batches.iter().map(RecordBatch::base_offset);
        let mut choices: Vec<Offset> = starts.filter(|start| *start >= lowest).collect();
        choices.push(self.rig.log.log_end_offset());
        choices[self.random.below(choices.len() as u64) as usize]
    }

    fn append(&mut self) {
        let id = self.random.below(3) as i64;
        let last = self.batches.iter().rfind(|batch| batch.producer_id().0 == id);
        let epoch = last.map_or(0, |last| last.producer_epoch().0);
        let keys = ["a", "b", "c", "d", "a b", "c d e"][self.random.below(6) as usize];
        let batch = match self.random.below(10) {
            0 | 1 => keyed(keys),
            // Producer 0 keeps its epoch, as under transaction version 1.
            2..=5 => marker(id, epoch + i16::from(id > 0), self.random.chance(0.5), 0),
            _ => keyed(keys)
                .into_transactional()
                .with_producer(ProducerId(id), ProducerEpoch(epoch), Sequence(0)),
        };
        let batch = batch.stamped(self.rig.log.log_end_offset(), LeaderEpoch(0));
        self.rig.call(|log, ctx| log.append_as_follower(ctx, &batch)).unwrap();
        self.batches.push(batch);
    }

    fn sync(&mut self) {
        self.rig.call(|log, ctx| log.flush(ctx));
        self.rig.complete_all();
    }

    /// Restarts the log, and re-replicates the committed batches that it lost.
    fn restart(&mut self) {
        self.rig.restart();
        let (end, committed) = (self.rig.log.log_end_offset(), self.high_watermark);
        self.batches.retain(|batch| batch.base_offset() < end.max(committed));
        for batch in self.batches.iter().filter(|batch| batch.base_offset() >= end) {
            self.rig.call(|log, ctx| log.append_as_follower(ctx, batch)).unwrap();
        }
        self.sync();
    }

    fn lose_power(&mut self) {
        self.rig.disk.lose_power(|chance| self.random.chance(chance));
        self.restart();
    }

    fn clean(&mut self) {
        self.rig.wall.0 += 1;
        let mut pass = Pass::new(&self.rig.log, self.high_watermark, self.rig.wall);
        while self.rig.clean_once(&mut pass, true) {
            match self.random.below(60) {
                0 => return self.lose_power(),
                1 => self.delete(),
                _ => {}
            }
        }
    }

    fn delete(&mut self) {
        let (start, committed) = (self.rig.log.log_start_offset(), self.high_watermark);
        let to = start.plus(self.random.below(8) as i64);
        self.rig
            .call(|log, ctx| log.raise_start(ctx, to, committed, StartCause::Request));
        self.rig.complete_all();
        self.rig
            .call(|log, ctx| log.delete_old_segments(ctx, committed, ReplicaRole::Follower));
    }

    fn step(&mut self) {
        match self.random.below(30) {
            0..=3 => {
                self.high_watermark = self.boundary_from(self.high_watermark);
                self.rig.log.on_high_watermark(self.high_watermark);
            }
            4 => {
                let to = self.boundary_from(self.high_watermark);
                self.rig.truncate(to.0);
                self.batches.retain(|batch| batch.base_offset() < to);
                // Make the truncation durable with a later sync, because the model cannot handle batches that come
                // back.
                self.append();
                self.sync();
            }
            5 | 6 => self.sync(),
            7 => self.delete(),
            8 => self.restart(),
            9 => self.lose_power(),
            10 => self.rig.log.expire_producers(Timestamp(1_000), 1),
            11..=13 if self.rig.config.compacts => self.clean(),
            _ => self.append(),
        }
    }

    /// The offsets in `from..to` that Kafka's consumer would return, fetching a few batches at a time.
    fn consume(&mut self, from: Offset, to: Offset) -> BTreeSet<Offset> {
        let log = &self.rig.log;
        let files = self.rig.disk.segments().into_iter();
        let files = files.filter(|(base, _)| log.segments.iter().any(|segment| segment.base_offset == *base));
        let stored = files.flat_map(|(_, bytes)| batches_of(bytes));
        let stored: Vec<_> = stored
            .filter(|batch| (from..to).contains(&batch.last_offset()))
            .collect();
        let mut returned = BTreeSet::new();
        for fetched in stored.chunks(self.random.within(1..=6) as usize) {
            let offsets = fetched[0].base_offset().max(from)..fetched[fetched.len() - 1].next_offset();
            let mut aborted: Vec<AbortedTxn> = log.aborted_transactions(offsets).collect();
            let mut skipped = BTreeSet::new();
            for batch in fetched {
                let begun = aborted.extract_if(.., |txn| txn.first_offset <= batch.last_offset());
                skipped.extend(begun.map(|txn| txn.producer_id));
                if batch.end_txn_marker().is_some_and(|marker| !marker.committed) {
                    skipped.remove(&batch.producer_id());
                } else if !batch.is_control() && !skipped.contains(&batch.producer_id()) {
                    returned.extend(batch.views().map(|record| record.unwrap().offset));
                }
            }
        }
        returned.split_off(&from)
    }

    /// Compares the log with the model, and returns its number of aborted transactions.
    fn check(&mut self, seed: u64) -> usize {
        let (log, all, committed) = (&self.rig.log, self.transactions(), self.high_watermark);
        let start = log.log_start_offset();
        let open = all.iter().filter(|txn| txn.end.is_none());
        let open: BTreeMap<_, _> = open.map(|txn| (txn.producer_id, txn.first.max(start))).collect();
        let found = log.producers().open_transactions();
        assert_eq!(
            found
                .map(|(id, first)| (id, first.max(start)))
                .collect::<BTreeMap<_, _>>(),
            open,
            "seed {seed}"
        );

        let unstable = all
            .iter()
            .find(|txn| txn.end.is_none_or(|(marker, _)| marker >= committed));
        let stable = unstable.map_or(committed, |txn| txn.first.clamp(start, committed));
        assert_eq!(log.last_stable_offset(committed), stable, "seed {seed}");

        let aborted = all.iter().filter_map(|txn| match txn.end {
            Some((marker, false)) if marker >= start => Some((txn.producer_id, txn.first, marker)),
            _ => None,
        });
        let aborted: BTreeSet<_> = aborted.collect();
        let indexed = log.aborted_transactions(start..log.log_end_offset());
        let indexed: BTreeSet<_> = indexed
            .map(|txn| (txn.producer_id, txn.first_offset, txn.last_offset))
            .collect();
        assert!(log.config.compacts || indexed == aborted, "seed {seed}: {indexed:?}");

        let from = Offset(self.random.within(start.0 as u64..=stable.0 as u64) as i64);
        let mut due = BTreeMap::new();
        for batch in self.batches.iter().filter(|batch| !batch.is_control()) {
            let is_in = |(id, first, marker): &(ProducerId, Offset, Offset)| {
                *id == batch.producer_id() && (*first..*marker).contains(&batch.base_offset())
            };
            let records = batch
                .records()
                .map(Result::unwrap)
                .filter(|_| !aborted.iter().any(is_in));
            let records = records.filter(|record| (from..stable).contains(&record.offset));
            due.extend(records.map(|record| (record.offset, record.key)));
        }
        let returned = self.consume(from, stable);
        assert!(
            returned.iter().all(|offset| due.contains_key(offset)),
            "seed {seed}: {returned:?}"
        );
        for (offset, key) in &due {
            let is_superseded = due.range(offset.next()..).any(|(_, later)| later == key);
            let may_be_gone = self.rig.config.compacts && is_superseded;
            assert!(
                returned.contains(offset) || may_be_gone,
                "seed {seed}: {offset} is missing"
            );
        }
        aborted.len()
    }
}

#[test]
fn transactions_follow_from_the_batches_that_were_written() {
    let (mut aborted, mut emptied) = (0, 0);
    for seed in 0..300 {
        let mut model = Model::new(seed);
        for _ in 0..150 {
            model.step();
            aborted += model.check(seed);
        }
        let cleaned = model.rig.events.iter().filter_map(|event| match event {
            Event::SegmentCleaned(event) => Some(&event.batches),
            _ => None,
        });
        emptied += cleaned
            .flatten()
            .filter(|batch| batch.is_control() && batch.count() == 0)
            .count();
    }
    assert!(
        aborted > 0 && emptied > 0,
        "{aborted} aborted transactions, {emptied} emptied markers"
    );
}
