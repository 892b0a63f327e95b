//! A process that dies between any two disk operations leaves either the old records or the new ones, never both and
//! never neither.

use broker_core::disk::{DiskError, DiskOp, DiskReply};
use broker_core::log::LogConfig;
use broker_core::protocol::BatchBuilder;
use broker_core::random::Random;
use broker_core::trace::ReplicaRole;
use broker_core::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence};
use sim_world::world::Disk;
use tests::replica::{Replica, Storage};

/// The number of random power losses to try after each operation.
const POWER_LOSSES: u64 = 6;

/// A disk that simulates the death of its process: it ignores all writes after `left` more of them.
struct CrashingDisk {
    disk: Disk,
    left: u64,
}

impl Storage for CrashingDisk {
    fn execute(&mut self, what: DiskOp) -> Result<Option<DiskReply>, DiskError> {
        if !matches!(what, DiskOp::List | DiskOp::Read { .. }) {
            if self.left == 0 {
                return Ok(None);
            }
            self.left -= 1;
        }
        Ok(self.disk.execute(what))
    }
}

/// Offset, key and value of each record.
type Records = Vec<(i64, Vec<u8>, Vec<u8>)>;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Appends this many batches of two records each.
    Produce(u8),
    Flush,
    Clean,
    Truncate(i64),
    /// Raises the log start offset to this value, and deletes the segments that lie entirely below it.
    Delete(i64),
    Close,
}

/// Steps that roll segments, truncate at a segment boundary and inside a segment, clean segments that were merged
/// before, and shut down cleanly.
const STEPS: &[Step] = &[
    Step::Produce(9),
    Step::Flush,
    Step::Clean,
    Step::Produce(5),
    Step::Truncate(23),
    Step::Produce(3),
    Step::Flush,
    Step::Truncate(17),
    Step::Produce(5),
    Step::Flush,
    Step::Produce(6),
    Step::Flush,
    Step::Clean,
    Step::Delete(14),
    Step::Produce(1),
    Step::Close,
];

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 420,
        tail_cache_bytes: 0,
        compacts: true,
        has_indexes: true,
        max_batches: 2,
        ..LogConfig::PLAIN
    }
}

fn records(replica: &mut Replica<CrashingDisk>) -> Records {
    let mut records = Records::new();
    let mut from = replica.log.log_start_offset();
    while from < replica.log.log_end_offset() {
        let batches = replica.fetch(from, 1000).expect("nothing is damaged");
        let last = batches.last().expect("there is more");
        from = last.next_offset();
        for record in batches.iter().flat_map(|batch| batch.views()) {
            let record = record.expect("it is whole");
            let [key, value] = [record.key, record.value].map(|part| part.unwrap_or_default().to_vec());
            records.push((record.offset.0, key, value));
        }
    }
    records
}

fn run_step(replica: &mut Replica<CrashingDisk>, step: Step, produced: &mut u8) {
    match step {
        Step::Produce(batches) => {
            for _ in 0..batches {
                *produced += 1;
                let mut builder = BatchBuilder::new();
                for key in [*produced % 3, 7] {
                    builder.push(replica.wall(), Some(&[key]), Some(&[*produced; 9]), &[]);
                }
                let producer = ProducerId(i64::from(*produced));
                let batch = builder.build().with_producer(producer, ProducerEpoch(0), Sequence(0));
                let appended = replica.call(|log, ctx| log.append_as_leader(ctx, &batch, LeaderEpoch(0)));
                appended.expect("the disk works");
            }
        }
        Step::Flush => replica.flush(),
        Step::Clean => replica.clean(),
        Step::Truncate(to) => replica.truncate(Offset(to), LeaderEpoch(0)),
        Step::Delete(below) => {
            let cause = broker_core::trace::StartCause::Request;
            let end = replica.log.log_end_offset();
            replica.call(|log, ctx| {
                log.raise_start(ctx, Offset(below), end, cause);
                log.delete_old_segments(ctx, end, ReplicaRole::Leader);
            });
            while replica.deliver() {}
        }
        Step::Close => {
            replica.call(|log, ctx| log.close(ctx));
            while replica.deliver() {}
        }
    }
}

/// Runs all of `STEPS` without a crash. Returns the number of disk operations, and the records after each step.
fn undisturbed() -> (u64, Vec<Records>) {
    let disk = Disk::default();
    let mut replica = Replica::start(CrashingDisk { disk, left: u64::MAX }, config());
    let mut produced = 0;
    let mut after = vec![Records::new()];
    for step in STEPS {
        run_step(&mut replica, *step, &mut produced);
        after.push(records(&mut replica));
    }
    (u64::MAX - replica.storage.left, after)
}

pub fn between_any_two_operations() {
    let (operations, after) = undisturbed();
    assert!(operations > 60, "{operations} operations are too few to mean much");
    for left in 0..operations {
        for power_loss in 0..=POWER_LOSSES {
            crash(left, power_loss, &after);
        }
    }
}

/// Runs `STEPS` until the process dies after `left` operations, and checks the recovered log. If `power_loss` equals
/// `POWER_LOSSES`, only the process dies and the power stays on.
fn crash(left: u64, power_loss: u64, after: &[Records]) {
    let disk = Disk::default();
    let mut replica = Replica::start(CrashingDisk { disk, left }, config());
    let mut produced = 0;
    let mut steps = STEPS.iter().zip(after.windows(2)).zip(1..);
    let (step, old, new, durable, taken) = loop {
        let ((step, records), taken) = steps.next().expect("the process dies before the end");
        let durable = replica.log.flushed_end();
        run_step(&mut replica, *step, &mut produced);
        if replica.storage.left == 0 {
            break (step, &records[0], &records[1], durable, taken);
        }
    };
    let mut disk = std::mem::take(&mut replica.storage.disk);
    let has_power = power_loss == POWER_LOSSES;
    if !has_power {
        disk.lose_power(&mut Random::new(left * POWER_LOSSES + power_loss, "power"));
    }
    replica.restart(CrashingDisk { disk, left: u64::MAX });
    let found = records(&mut replica);
    let context = format!("dead after {left} operations, in {step:?}, power loss {power_loss}");

    assert!(
        found.is_sorted_by(|one, next| one.0 < next.0),
        "{context}: twice: {found:?}"
    );
    // A truncation that was not synced may be undone.
    let ever = || after.iter().take(taken + 1).flatten();
    for record in &found {
        assert!(ever().any(|known| known == record), "{context}: {record:?} never was");
    }
    let kept = old.iter().filter(|record| new.contains(record));
    for record in kept.filter(|record| has_power || record.0 < durable.0) {
        assert!(found.contains(record), "{context}: {record:?} is gone");
    }

    // The recovered log accepts new records, and they all survive the next restart.
    run_step(&mut replica, Step::Produce(1), &mut produced);
    run_step(&mut replica, Step::Close, &mut produced);
    let last = records(&mut replica);
    assert_eq!(last.len(), found.len() + 2, "{context}");
    let disk = std::mem::take(&mut replica.storage.disk);
    replica.restart(CrashingDisk { disk, left: u64::MAX });
    assert_eq!(records(&mut replica), last, "{context}");
}
