//! What comes in against what is worked off: overload.

use reports::units::show_small;
use sim_events::history::{At, SimTime};

use crate::model::Partition;
use crate::model::witness::{Line, shown};
use crate::verdict::{Check, Clause, Finding};

/// What came into topics.
#[derive(Default)]
pub(crate) struct Flow {
    records: u64,
    first: At,
    last: At,
}

impl Flow {
    /// What came into these partitions.
    pub fn to<'a>(partitions: impl Iterator<Item = &'a Partition>) -> Flow {
        let mut flow = Flow::default();
        for partition in partitions {
            for (at, count) in batches(partition) {
                if flow.records == 0 || at < flow.first {
                    flow.first = at;
                }
                flow.records += count;
                flow.last = flow.last.max(at);
            }
        }
        flow
    }

    /// How many records came into a partition from `from` until `to`.
    pub fn between(partition: &Partition, from: At, to: SimTime) -> u64 {
        let within = batches(partition).filter(|(at, _)| from <= *at && at.time < to);
        within.map(|(_, count)| count).sum()
    }

    /// In records a second.
    pub fn rate(&self) -> f64 {
        let seconds = (self.last.time.0 - self.first.time.0) as f64 / 1e9;
        self.records as f64 / seconds.max(1e-3)
    }

    /// `who` processes `work` records a second, without a pause, and that is too few.
    pub fn overload(&self, who: &str, work: f64, waits_for: &str, now: At) -> Finding {
        let (come, go) = (two_digits(self.rate()), two_digits(work));
        let said = format!("{come} records/s come in for {who} and {go}/s are processed");
        let line = |at, text| Line { at, text };
        Finding {
            check: Check::Overload,
            clause: Some(Clause::Overload),
            ruling: Clause::Overload.with(format_args!("{come}/s arrive and {go}/s are processed")),
            shape: "records come in faster than they are processed".to_owned(),
            evidence: format!("{said}; {waits_for}"),
            at: now,
            witness: shown(vec![
                line(self.first, format!("the first of {} records came in", self.records)),
                line(self.last, format!("the last of them came in: {come}/s")),
                line(now, format!("{who} was still working without a pause: {go}/s")),
            ]),
        }
    }
}

/// Whether a consumer may get so many records of a partition while its other partitions wait. It drains one fetch at a
/// time, and the next may be there by then.
pub(crate) fn may_be_one_turn(partition: &Partition, records: u64, fetch_bytes: u32) -> bool {
    partition.ledger.batches.iter().any(|batch| {
        // A fetch returns at least one batch, however large it is.
        let batches_per_fetch = u64::from(fetch_bytes / batch.size.max(1)).max(1);
        records <= 2 * batches_per_fetch * (batch.next.0 - batch.base.0) as u64
    })
}

/// When each batch for programs was committed, and how many records it has.
fn batches(partition: &Partition) -> impl Iterator<Item = (At, u64)> + '_ {
    let ledger = &partition.ledger;
    let batches = ledger.batches.iter().zip(ledger.commits.iter()).map(|(batch, commit)| {
        let records = ledger.records.between(batch.base, batch.next);
        let count = records
            .filter(|record| record.visible && !record.is_probe && record.status.is_effective())
            .count() as u64;
        (commit.at, count)
    });
    batches.filter(|(_, count)| *count > 0)
}

/// A rate to two digits, so that trials of one kind say the same.
fn two_digits(rate: f64) -> String {
    let mut scale = 1.0;
    while rate / scale >= 100.0 {
        scale *= 10.0;
    }
    let rounded = libm::round(rate / scale) * scale;
    match rate {
        ..10.0 => show_small(rate, 2),
        _ => format!("{rounded:.0}"),
    }
}

#[cfg(test)]
mod tests {
    use super::two_digits;

    #[test]
    fn rates_have_two_digits() {
        for (rate, text) in [
            (0.33, "0.33"),
            (0.0277, "0.028"),
            (0.0, "0"),
            (9.96, "10.0"),
            (12.4, "12"),
            (99.6, "100"),
            (118.4, "120"),
            (12_345.0, "12000"),
        ] {
            assert_eq!(two_digits(rate), text);
        }
    }
}
