//! Tests of one share partition over an in-memory log.

mod cases;
mod random;

use super::*;
use crate::config::AcquireMode;
use crate::protocol::{AcknowledgeType, AcknowledgementBatch, BatchBuilder, RecordBatch};
use crate::types::{LeaderEpoch, Timestamp};

/// Kafka's defaults.
const POLICY: Policy = Policy {
    lock_duration: Duration::from_secs(30),
    delivery_limit: 5,
    max_locks: 2_000,
    allows_renewal: true,
    has_dead_letters: false,
};

/// First offset, last offset and delivery count.
type Delivery = (i64, i64, u16);

struct Bench {
    now: Instant,
    policy: Policy,
    demand: Demand,
    log: Vec<RecordBatch>,
    aborted: Vec<Range<Offset>>,
    partition: SharePartition,
    batches_read: usize,
}

impl Bench {
    /// A log with batches of these sizes.
    fn new(sizes: &[i64]) -> Bench {
        let mut log: Vec<RecordBatch> = Vec::new();
        for size in sizes {
            let mut batch = BatchBuilder::new();
            (0..*size).for_each(|_| batch.push(Timestamp(0), None, None, &[]));
            let base = log.last().map_or(Offset::ZERO, RecordBatch::next_offset);
            log.push(batch.build().stamped(base, LeaderEpoch(0)));
        }
        Bench {
            now: Instant(0),
            policy: POLICY,
            demand: Demand {
                max_records: 500,
                batch_size: 500,
                mode: AcquireMode::BatchOptimized,
            },
            log,
            aborted: Vec::new(),
            partition: SharePartition::load(Offset::ZERO, &[], POLICY, Quirks::NONE),
            batches_read: 0,
        }
    }

    fn load(&mut self, start: i64, stored: &[StateBatch], quirks: Quirks) {
        self.partition = SharePartition::load(Offset(start), stored, self.policy, quirks);
    }

    fn limit_records(&mut self, max_records: i64) {
        self.demand.max_records = max_records;
        self.demand.mode = AcquireMode::RecordLimit;
    }

    fn start(&self) -> i64 {
        self.partition.start_offset().0
    }

    fn fetch(&mut self, member: &str) -> Vec<Delivery> {
        let Some(read) = self.partition.next_read(self.demand, self.policy) else {
            return Vec::new();
        };
        let from = self.log.partition_point(|batch| batch.last_offset() < *read.start());
        let to = self.log.partition_point(|batch| batch.base_offset() <= *read.end());
        self.batches_read += to - from;
        let fetched = Fetched {
            batches: &self.log[from..to],
            aborted: &self.aborted,
        };
        let acquired = self
            .partition
            .acquire(self.now, &member.into(), self.demand, fetched, self.policy);
        let acquired = acquired.iter();
        acquired
            .map(|records| (records.first_offset.0, records.last_offset.0, records.delivery_count))
            .collect()
    }

    /// Applies acknowledgements, and returns the write for the caller to complete.
    fn begin(&mut self, member: &str, batches: &[AcknowledgementBatch]) -> Result<Option<Write>, ErrorCode> {
        self.partition
            .acknowledge(self.now, &member.into(), batches, self.policy)
    }

    fn end(&mut self, write: Option<Write>, is_stored: bool) {
        if let Some(write) = write {
            self.partition.complete(self.now, &write, is_stored, self.policy);
        }
    }

    fn acknowledge(&mut self, member: &str, first: i64, last: i64, types: &[AcknowledgeType]) -> Result<(), ErrorCode> {
        let write = self.begin(member, &[batch(first, last, types)])?;
        self.end(write, true);
        Ok(())
    }

    fn pass(&mut self, seconds: u64) {
        self.now = self.now + Duration::from_secs(seconds);
        let write = self.partition.expire_locks(self.now, self.policy);
        self.end(write, true);
    }
}

fn batch(first: i64, last: i64, types: &[AcknowledgeType]) -> AcknowledgementBatch {
    AcknowledgementBatch {
        first_offset: Offset(first),
        last_offset: Offset(last),
        types: types.into(),
    }
}

fn stored(first: i64, last: i64, state: RecordState, delivery_count: u16) -> StateBatch {
    StateBatch {
        first_offset: Offset(first),
        last_offset: Offset(last),
        state,
        delivery_count,
    }
}

fn quirk(name: &str) -> Quirks {
    let mut quirks = Quirks::NONE;
    quirks.enable(name).unwrap();
    quirks
}
