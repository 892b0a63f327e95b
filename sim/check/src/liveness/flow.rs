//! overload: compares the rate at which records arrive with the rate at which they are processed.

use reports::units::show_small;
use sim_events::history::{At, SimTime};

use crate::model::Partition;
use crate::model::witness::{Line, format_witness};
use crate::verdict::{Check, Clause, Finding};

/// The records that arrived in some partitions: their number, and the first and last commit times.
#[derive(Default)]
pub(crate) struct Flow {
    records: u64,
    first: At,
    last: At,
}

impl Flow {
    /// Measures the inflow to these partitions.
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

    /// The arrival rate in records per second.
    pub fn rate(&self) -> f64 {
        let seconds = (self.last.time.0 - self.first.time.0) as f64 / 1e9;
        self.records as f64 / seconds.max(1e-3)
    }

    /// The finding that `who` is too slow, although it processes `work` records per second without a pause.
    pub fn overload(&self, who: &str, work: f64, waits_for: &str, now: At) -> Finding {
        let (inflow, outflow) = (two_digits(self.rate()), two_digits(work));
        let summary = format!("{inflow} records/s come in for {who} and {outflow}/s are processed");
        let line = |at, text| Line { at, text };
        Finding {
            check: Check::Overload,
            clause: Some(Clause::Overload),
            ruling: Clause::Overload.with(format_args!("{inflow}/s arrive and {outflow}/s are processed")),
            shape: "records come in faster than they are processed".to_owned(),
            evidence: format!("{summary}; {waits_for}"),
            at: now,
            witness: format_witness(vec![
                line(self.first, format!("the first of {} records came in", self.records)),
                line(self.last, format!("the last of them came in: {inflow}/s")),
                line(now, format!("{who} was still working without a pause: {outflow}/s")),
            ]),
        }
    }
}

/// Whether a consumer may receive `records` records of one partition while its other partitions wait. It drains one
/// fetch at a time, and the next fetch may have arrived by then.
pub(crate) fn may_be_one_round(partition: &Partition, records: u64, fetch_bytes: u32) -> bool {
    partition.committed_log.batches.iter().any(|batch| {
        // A fetch returns at least one batch, however large it is.
        let batches_per_fetch = u64::from(fetch_bytes / batch.size.max(1)).max(1);
        records <= 2 * batches_per_fetch * (batch.next.0 - batch.base.0) as u64
    })
}

/// The commit time and record count of each batch, counting only records that programs can see.
fn batches(partition: &Partition) -> impl Iterator<Item = (At, u64)> + '_ {
    let committed_log = &partition.committed_log;
    let batches = committed_log
        .batches
        .iter()
        .zip(committed_log.commits.iter())
        .map(|(batch, commit)| {
            let records = committed_log.records.between(batch.base, batch.next);
            let count = records
                .filter(|record| record.visible && !record.is_probe && record.status.is_effective())
                .count() as u64;
            (commit.at, count)
        });
    batches.filter(|(_, count)| *count > 0)
}

/// Rounds a rate to two significant digits, so that similar trials give the same text.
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
