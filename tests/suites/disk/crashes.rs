//! A process that dies between any two operations of its disk leaves the old records or the new ones: never both, never neither.

use broker_core::disk::{DiskError, DiskOp, DiskReply};
use broker_core::log::LogConfig;
use broker_core::protocol::BatchBuilder;
use broker_core::random::Random;
use broker_core::trace::ReplicaRole;
use broker_core::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence};
use sim_world::world::Disk;
use tests::replica::{Replica, Storage};

/// What a power loss leaves is drawn so often for each operation.
const POWER_LOSSES: u64 = 6;

/// A disk whose process dies after some more operations that change something.
struct Dying {
    disk: Disk,
    left: u64,
}

impl Storage for Dying {
    fn carry_out(&mut self, what: DiskOp) -> Result<Option<DiskReply>, DiskError> {
        if !matches!(what, DiskOp::List | DiskOp::Read { .. }) {
            if self.left == 0 {
                return Ok(None);
            }
            self.left -= 1;
        }
        Ok(self.disk.carry_out(what))
    }
}

/// Offset, key and value of each record.
type Records = Vec<(i64, Vec<u8>, Vec<u8>)>;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// So many batches of two records each.
    Produce(u8),
    Flush,
    Clean,
    Truncate(i64),
    /// Everything below is deleted, if it is in a segment of its own.
    Delete(i64),
    Close,
}

/// Rolls, cuts at a segment's border and within one, cleans what was merged before, and ends in good order.
const STORY: &[Step] = &[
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

fn records(replica: &mut Replica<Dying>) -> Records {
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

fn take(replica: &mut Replica<Dying>, step: Step, produced: &mut u8) {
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

/// The operations of the whole story, and the records after each step.
fn undisturbed() -> (u64, Vec<Records>) {
    let disk = Disk::default();
    let mut replica = Replica::start(Dying { disk, left: u64::MAX }, config());
    let mut produced = 0;
    let mut after = vec![Records::new()];
    for step in STORY {
        take(&mut replica, *step, &mut produced);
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

/// Plays the story until the process dies. The last of the `power_loss`es is none: then only the process has died.
fn crash(left: u64, power_loss: u64, after: &[Records]) {
    let disk = Disk::default();
    let mut replica = Replica::start(Dying { disk, left }, config());
    let mut produced = 0;
    let mut steps = STORY.iter().zip(after.windows(2)).zip(1..);
    let (step, old, new, durable, taken) = loop {
        let ((step, records), taken) = steps.next().expect("the process dies before the end");
        let durable = replica.log.flushed_end();
        take(&mut replica, *step, &mut produced);
        if replica.storage.left == 0 {
            break (step, &records[0], &records[1], durable, taken);
        }
    };
    let mut disk = std::mem::take(&mut replica.storage.disk);
    let has_power = power_loss == POWER_LOSSES;
    if !has_power {
        disk.lose_power(&mut Random::new(left * POWER_LOSSES + power_loss, "power"));
    }
    replica.restart(Dying { disk, left: u64::MAX });
    let found = records(&mut replica);
    let scene = format!("dead after {left} operations, in {step:?}, power loss {power_loss}");

    assert!(
        found.is_sorted_by(|one, next| one.0 < next.0),
        "{scene}: twice: {found:?}"
    );
    // A cut that no sync has made durable may be undone.
    let ever = || after.iter().take(taken + 1).flatten();
    for record in &found {
        assert!(ever().any(|known| known == record), "{scene}: {record:?} never was");
    }
    let kept = old.iter().filter(|record| new.contains(record));
    for record in kept.filter(|record| has_power || record.0 < durable.0) {
        assert!(found.contains(record), "{scene}: {record:?} is gone");
    }

    // It goes on, and what it has now outlives the next end.
    take(&mut replica, Step::Produce(1), &mut produced);
    take(&mut replica, Step::Close, &mut produced);
    let last = records(&mut replica);
    assert_eq!(last.len(), found.len() + 2, "{scene}");
    let disk = std::mem::take(&mut replica.storage.disk);
    replica.restart(Dying { disk, left: u64::MAX });
    assert_eq!(records(&mut replica), last, "{scene}");
}
