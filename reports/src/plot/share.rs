//! Share groups: records in flight, redeliveries and dead letters.

use super::operations::{Chart, Line, Unit, line};
use crate::record::{GroupSeries, RunRecord, ShareSeries};

pub const CHARTS: &[Chart] = &[IN_FLIGHT, REDELIVERIES, DEAD_LETTERS];

const IN_FLIGHT: Chart = Chart {
    file: "in-flight",
    title: "In flight",
    subtitle: "from the start offsets on",
    unit: Unit::Records,
    lines: |record| {
        lines(record, |share| {
            vec![("", &share.in_flight), (": acquired", &share.acquired)]
        })
    },
};

const REDELIVERIES: Chart = Chart {
    file: "redeliveries",
    title: "Redeliveries",
    subtitle: "so far, per share group",
    unit: Unit::Records,
    lines: |record| lines(record, |share| vec![("", &share.redelivered)]),
};

const DEAD_LETTERS: Chart = Chart {
    file: "dead-letters",
    title: "Dead letters",
    subtitle: "so far, per share group",
    unit: Unit::Records,
    lines: |record| {
        lines(record, |share| {
            vec![("", &share.dead_letters), (": dropped", &share.dropped)]
        })
    },
};

/// A suffix to append to the group's name in the line's label, and the line's values.
type Part<'a> = (&'static str, &'a Vec<u64>);

fn lines(record: &RunRecord, parts: fn(&ShareSeries) -> Vec<Part<'_>>) -> Vec<Line> {
    let mut lines = Vec::new();
    for share in &record.operations.share_groups {
        for (suffix, values) in parts(share) {
            lines.push(line(&format!("{}{suffix}", share.group), values));
        }
    }
    lines
}

/// The share series of a group, unless it is a consumer group.
pub fn series<'a>(record: &'a RunRecord, group: &GroupSeries) -> Option<&'a ShareSeries> {
    record
        .operations
        .share_groups
        .iter()
        .find(|share| share.group == group.group)
}

/// The rows that a comparison shows below the lag. For a consumer group, the same rows show its retry and dead-letter
/// topics.
pub fn compared(record: &RunRecord) -> [(&'static str, Vec<Line>); 4] {
    let mut rows = ["In flight", "Retries", "Dead letters", "Dropped"].map(|title| (title, Vec::new()));
    let so_far = |rates: &[f64]| {
        let totals = rates.iter().scan(0.0_f64, |total, rate| {
            *total += rate * record.bucket_seconds;
            Some(total.round() as u64)
        });
        totals.collect::<Vec<u64>>()
    };
    for group in &record.groups {
        let retried = so_far(&group.retried);
        let given_up = so_far(&group.dead_lettered);
        let values = match series(record, group) {
            Some(share) => [
                &share.in_flight,
                &share.redelivered,
                &share.dead_letters,
                &share.dropped,
            ]
            .map(Some),
            None if group.totals.dead_lettered > 0 => [None, Some(&retried), Some(&given_up), None],
            None => [None, Some(&retried), None, Some(&given_up)],
        };
        for ((_, lines), values) in rows.iter_mut().zip(values) {
            lines.extend(values.map(|values| line(&group.group, values)));
        }
    }
    rows
}
