//! Random fetches, acknowledgements, failed writes and reloads, checked against a model that tracks each offset
//! separately.

use super::*;
use crate::random::Random;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// The model's state of one offset. It is updated from calls and their results, never from the traced events.
#[derive(Clone, Copy, Default)]
struct Record {
    deliveries: u16,
    lock: Option<(&'static str, Instant)>,
    /// The acknowledgement whose write is in progress.
    awaited: Option<AcknowledgeType>,
    is_finished: bool,
}

struct Model {
    bench: Bench,
    rng: Random,
    records: Vec<Record>,
    writes: Vec<Write>,
}

/// An error describes what the share partition did wrong.
type Verdict = Result<(), &'static str>;

fn require(holds: bool, otherwise: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(otherwise) }
}

impl Model {
    fn new(seed: u64, quirks: Quirks) -> Model {
        let mut rng = Random::new(seed, "share partition");
        let sizes: Vec<i64> = (0..8).map(|_| rng.within(1..=12) as i64).collect();
        let mut bench = Bench::new(&sizes);
        bench.policy.delivery_limit = rng.within(2..=6) as u16;
        bench.policy.max_locks = rng.within(5..=40) as i64;
        bench.load(0, &[], quirks);
        Model {
            bench,
            rng,
            records: alloc::vec![Record::default(); sizes.iter().sum::<i64>() as usize],
            writes: Vec::new(),
        }
    }

    fn run(&mut self) -> Verdict {
        for _ in 0..200 {
            let member = MEMBERS[self.rng.below(3) as usize];
            match self.rng.below(40) {
                0..10 => self.fetch(member)?,
                10..25 => self.acknowledge(member)?,
                25..35 => self.end_write(),
                35..37 => self.pass(15),
                37..39 => self.close(member)?,
                _ => self.reload(),
            }
            let passed = &self.records[..self.bench.start() as usize];
            require(passed.iter().all(|record| record.is_finished), "skipped a record")?;
        }
        while !self.writes.is_empty() {
            self.end_write();
        }
        // Each round uses up at least one delivery attempt of some record, so this many rounds finish all records.
        for _ in 0..=self.records.len() * usize::from(self.bench.policy.delivery_limit) {
            self.fetch("a")?;
            self.pass(30);
            if self.bench.start() == self.records.len() as i64 {
                return require(self.records.iter().all(|record| record.is_finished), "skipped a record");
            }
        }
        Err("stalled")
    }

    fn fetch(&mut self, member: &'static str) -> Verdict {
        let is_exact = self.rng.chance(0.7);
        self.bench.demand = Demand {
            max_records: self.rng.within(1..=6) as i64,
            batch_size: self.rng.within(0..=6) as i64,
            mode: if is_exact {
                AcquireMode::RecordLimit
            } else {
                AcquireMode::BatchOptimized
            },
        };
        let is_free = |record: &Record| record.lock.is_none() && !record.is_finished;
        let first_free = self.records.iter().position(is_free).map(|index| index as i64);
        let is_due = first_free.is_some_and(|offset| offset < self.bench.start() + self.bench.policy.max_locks);
        let deliveries = self.bench.fetch(member);
        let mut total = 0;
        for &(first, last, delivery_count) in &deliveries {
            for record in &mut self.records[first as usize..=last as usize] {
                require(is_free(record), "delivered a held or finished record")?;
                record.deliveries += 1;
                record.lock = Some((member, self.bench.now + POLICY.lock_duration));
                require(record.deliveries == delivery_count, "miscounted")?;
                total += 1;
            }
        }
        require(
            !is_exact || total <= self.bench.demand.max_records,
            "exceeded the record limit",
        )?;
        require(
            !is_due || deliveries.first().map(|delivery| delivery.0) == first_free,
            "withheld a record",
        )
    }

    fn acknowledge(&mut self, member: &'static str) -> Verdict {
        let held = self.held_by(member);
        if held.is_empty() {
            return Ok(());
        }
        let first = held[self.rng.below(held.len() as u64) as usize];
        let last = first + self.rng.below(3) as i64;
        let types: Vec<_> = (first..=last)
            .map(|_| AcknowledgeType::ALL[self.rng.below(5) as usize])
            .collect();
        let result = self.bench.begin(member, &[batch(first, last, &types)]);
        require(
            result.is_ok() == (first..=last).all(|offset| held.contains(&offset)),
            "misjudged the holder",
        )?;
        if let Ok(write) = result {
            self.writes.extend(write);
            for (record, kind) in self.records[first as usize..].iter_mut().zip(types) {
                match kind {
                    AcknowledgeType::Renew => record.lock = Some((member, self.bench.now + POLICY.lock_duration)),
                    _ => record.awaited = Some(kind),
                }
            }
        }
        Ok(())
    }

    fn close(&mut self, member: &'static str) -> Verdict {
        let held = self.held_by(member);
        let write = self.bench.partition.release_all(&member.into(), self.bench.policy);
        require(write.iter().flat_map(offsets).eq(held.iter().copied()), "kept a lock")?;
        for offset in held {
            self.records[offset as usize].awaited = Some(AcknowledgeType::Release);
        }
        self.writes.extend(write);
        Ok(())
    }

    fn end_write(&mut self) {
        if self.writes.is_empty() {
            return;
        }
        let write = self
            .writes
            .swap_remove(self.rng.below(self.writes.len() as u64) as usize);
        let is_stored = self.rng.chance(0.8);
        for offset in offsets(&write) {
            let record = &mut self.records[offset as usize];
            let is_released = record.awaited.take() == Some(AcknowledgeType::Release);
            if is_stored {
                record.lock = None;
                record.is_finished = !is_released || record.deliveries >= self.bench.policy.delivery_limit;
            }
        }
        self.bench.end(Some(write), is_stored);
        self.pass(0);
    }

    fn pass(&mut self, seconds: u64) {
        self.bench.pass(seconds);
        for record in self.records.iter_mut().filter(|record| record.awaited.is_none()) {
            if record.lock.take_if(|(_, until)| *until <= self.bench.now).is_some() {
                record.is_finished = record.deliveries >= self.bench.policy.delivery_limit;
            }
        }
    }

    /// Simulates a leader change, which forgets the deliveries in progress.
    fn reload(&mut self) {
        self.writes.clear();
        let mut batches = Vec::new();
        for (offset, record) in (0..).zip(&mut self.records) {
            record.deliveries -= u16::from(record.lock.take().is_some());
            record.awaited = None;
            if record.deliveries > 0 {
                let state = if record.is_finished {
                    RecordState::Archived
                } else {
                    RecordState::Available
                };
                batches.push(stored(offset, offset, state, record.deliveries));
            }
        }
        self.bench
            .load(self.bench.start(), &batches, self.bench.partition.quirks);
    }

    fn held_by(&self, member: &str) -> Vec<i64> {
        let is_held = |record: &Record| record.awaited.is_none() && record.lock.is_some_and(|lock| lock.0 == member);
        let records = (0..).zip(&self.records);
        records
            .filter_map(|(offset, record)| is_held(record).then_some(offset))
            .collect()
    }
}

fn offsets(write: &Write) -> impl Iterator<Item = i64> + use<> {
    write
        .batches()
        .into_iter()
        .flat_map(|batch| batch.first_offset.0..=batch.last_offset.0)
}

#[test]
fn every_record_has_one_holder_at_a_time_and_is_finished_in_the_end() {
    for seed in 0..200 {
        assert_eq!(Model::new(seed, Quirks::NONE).run(), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_model_notices_each_quirk() {
    for (name, expected) in [
        ("share-batches-overlap", "delivered a held or finished record"),
        ("share-release-stops-early", "kept a lock"),
        ("share-gaps-skipped", "skipped a record"),
    ] {
        assert!(
            (0..200).any(|seed| Model::new(seed, quirk(name)).run() == Err(expected)),
            "{name}"
        );
    }
}
