//! What plots, thumbnails and the HTML report agree on: the scale of rates, start-up, peaks and marked records.

pub mod steady;

use core::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Serialize;

use crate::account::Count;
use crate::figures::Figures;
use crate::numbers::thousands;
use crate::record::{DelaySeries, RunRecord};

/// The records of one kind that a chart marks.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Anomaly {
    /// What happened to them.
    pub kind: Count,
    /// `12 lost`
    pub label: String,
    /// Whether the records are gone, and not merely doubled or out of order.
    pub is_loss: bool,
    /// When it happened, in seconds, ascending and never empty.
    pub times: Vec<f64>,
}

/// What to mark in a trial's charts, worst first.
pub fn anomalies(record: &RunRecord) -> Vec<Anomaly> {
    let account = &record.details.account;
    let mut anomalies = Vec::new();
    for &kind in Count::ANOMALIES {
        let marks = account.marks().filter(|mark| mark.kind == kind);
        let mut times: Vec<f64> = marks.map(|mark| mark.at.max(0.0).min(record.sim_seconds)).collect();
        times.sort_by(f64::total_cmp);
        if let Some(records @ 1..) = account.total(kind)
            && !times.is_empty()
        {
            anomalies.push(Anomaly {
                kind,
                label: format!("{} {}", thousands(records), kind.name()),
                is_loss: is_loss(kind),
                times,
            });
        }
    }
    anomalies
}

/// Whether such records are gone.
pub fn is_loss(kind: Count) -> bool {
    matches!(kind, Count::Lost | Count::Skipped)
}

/// Each series of delays with its name. The worst comes first: by its records that were given up, then by those that
/// remain, and then by its longest delay. The longest delay of all comes no later than second, so that legends name it.
pub fn delays(record: &RunRecord) -> Vec<(String, &DelaySeries)> {
    let all = &record.operations.delays;
    let name = |series: &DelaySeries| match &series.group {
        None => format!("{} (no reader)", series.topic),
        Some(group) if all.iter().filter(|other| other.group == series.group).count() == 1 => group.clone(),
        Some(group) => format!("{group} · {}", series.topic),
    };
    let mut named = Vec::from_iter(all.iter().map(|series| (name(series), series)));
    let longest = |series: &DelaySeries| series.longest_ms.iter().copied().max();
    named.sort_by_cached_key(|(_, series)| Reverse((sum(&series.given_up), sum(&series.remaining), longest(series))));
    if let Some(slowest @ 1..) = (0..named.len()).min_by_key(|index| Reverse(longest(named[*index].1))) {
        named[1..=slowest].rotate_right(1);
    }
    named
}

/// Records that have no delay, because they were never done.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Unfinished {
    /// `given up` or `remaining`.
    pub name: &'static str,
    /// How many there are, counted once for each group.
    pub records: u64,
    /// `12 given up`
    pub label: String,
    /// Whether they were given up, and not merely waiting at the end.
    pub is_loss: bool,
    /// From when to when they were due, in seconds: ascending, disjoint and never empty.
    pub spans: Vec<(f64, f64)>,
    /// The parts of those in which a series has no finished record at all.
    pub gaps: Vec<(f64, f64)>,
}

/// The records of these series that were given up, and those that remain, if there are any.
pub fn unfinished<'a>(all: impl Iterator<Item = &'a DelaySeries> + Clone) -> Vec<Unfinished> {
    let of_kind = |(name, is_loss)| {
        let (mut records, mut groups, mut spans, mut gaps) = (0_u64, BTreeSet::new(), Vec::new(), Vec::new());
        for series in all.clone() {
            let counts = if is_loss { &series.given_up } else { &series.remaining };
            records = records.saturating_add(sum(counts));
            for bucket in (0..counts.len()).filter(|bucket| counts[*bucket] > 0) {
                let span = [bucket, bucket + 1]
                    .map(|edge| edge as f64 * series.bucket_seconds)
                    .into();
                groups.extend(&series.group);
                spans.push(span);
                if series.longest_ms.get(bucket).is_none_or(Option::is_none) {
                    gaps.push(span);
                }
            }
        }
        // A record that was never written counts for each group that would have read it.
        let label = match groups.len() {
            0 | 1 => format!("{} {name}", thousands(records)),
            groups => format!("{} {name}, summed over {groups} groups", thousands(records)),
        };
        (records > 0).then(|| Unfinished {
            name,
            records,
            label,
            is_loss,
            spans: merged(spans),
            gaps: merged(gaps),
        })
    };
    [("given up", true), ("remaining", false)]
        .into_iter()
        .filter_map(of_kind)
        .collect()
}

fn sum(counts: &[u64]) -> u64 {
    counts.iter().copied().fold(0, u64::saturating_add)
}

/// Sorts spans, and joins those that touch.
fn merged(mut spans: Vec<(f64, f64)>) -> Vec<(f64, f64)> {
    spans.sort_by(|one, other| one.0.total_cmp(&other.0));
    spans.dedup_by(|next, kept| {
        let touches = next.0 <= kept.1;
        if touches {
            kept.1 = kept.1.max(next.1);
        }
        touches
    });
    spans
}

/// Sorts the worst trial last: by its gravest kind of anomaly, the number of those, and then its peak lag.
pub fn severity(trial: &Figures) -> (Option<Reverse<Count>>, u64, Option<u64>) {
    let gravest = trial.anomalies.first_key_value();
    let records = gravest.map_or(0, |(_, counts)| counts.values().copied().fold(0, u64::saturating_add));
    (gravest.map(|(kind, _)| Reverse(*kind)), records, trial.peak_lag)
}

/// When start-up ended, in seconds. A group that starts late does not put another group's peak into it.
pub fn start_up(record: &RunRecord) -> f64 {
    let figures = record.details.figures.trials().first();
    figures.map_or(0.0, |figures| {
        figures.from.min(figures.peak_lag_at.unwrap_or(f64::MAX)).max(0.0)
    })
}

/// When the load ended, if so much of the trial follows that a draining backlog could pass for a recovery.
pub fn load_end(record: &RunRecord) -> Option<f64> {
    record.healed_at.filter(|at| *at < 0.9 * record.sim_seconds)
}

/// The highest of a series of lag in the buckets that end after start-up.
pub fn peak_after_start_up(record: &RunRecord, values: &[u64]) -> u64 {
    let first = (start_up(record) / record.bucket_seconds) as usize;
    let mut values = values.iter().skip(first).copied();
    // Start-up can end within the first of them. A lag above the trial's peak is then the backlog of start-up.
    let at_start = values
        .next()
        .filter(|lag| peak_lag(record).is_none_or(|peak| *lag <= peak));
    values.chain(at_start).max().unwrap_or(0)
}

/// The peak lag that the terminal prints.
pub fn peak_lag(record: &RunRecord) -> Option<u64> {
    record.details.figures.trials().first()?.peak_lag
}

/// The rate that a series has while all is well, at the highest load that producers keep up for a few buckets.
///
/// `offered` is what they sent. A burst in it is part of the scenario, whereas a spike in `rates` alone is a catch-up.
pub fn normal_rate(rates: &[f64], offered: &[f64]) -> f64 {
    const SUSTAINED: usize = 4;
    let lowest = |window: &[f64]| window.iter().copied().fold(f64::MAX, f64::min);
    let highest_load = offered.windows(SUSTAINED).map(lowest).fold(0.0, f64::max);
    let burst = usual_rate(offered).map_or(1.0, |usual| (highest_load / usual).max(1.0));
    usual_rate(rates).unwrap_or(0.0) * burst
}

/// The upper quartile of the buckets that have records.
fn usual_rate(rates: &[f64]) -> Option<f64> {
    let mut active: Vec<f64> = rates.iter().copied().filter(|rate| *rate > 0.0).collect();
    active.sort_by(f64::total_cmp);
    active.get(active.len() * 3 / 4).copied()
}

/// Where an axis of rates ends: at the peak, unless that is a spike which would flatten an outage.
pub fn rate_axis(peak: f64, normal: f64) -> f64 {
    if normal > 0.0 && peak > 3.0 * normal {
        2.0 * normal
    } else {
        peak
    }
}

/// The same for these series of one trial.
pub fn rate_axis_of<'a>(record: &RunRecord, series: impl IntoIterator<Item = &'a [f64]>) -> f64 {
    let mut peak: f64 = 0.0;
    // A burst in the schedule is part of the scenario, even if the producers held it back.
    let mut normal = record.operations.offered.iter().copied().fold(0.0, f64::max);
    for rates in series {
        peak = rates.iter().copied().fold(peak, f64::max);
        normal = normal.max(normal_rate(rates, &record.throughput.produced));
    }
    rate_axis(peak, normal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_catch_up_is_clipped_but_a_burst_of_load_is_not() {
        let with = |middle: &[f64]| [&[100.0; 40], middle, &[100.0; 20]].concat();
        let steady = with(&[100.0; 6]);
        let spike = with(&[0.0, 0.0, 0.0, 0.0, 0.0, 600.0]);
        let burst = with(&[600.0; 6]);
        let axis = |rates: &[f64], offered: &[f64]| rate_axis(600.0, normal_rate(rates, offered));
        assert_eq!(axis(&spike, &steady), 200.0);
        assert_eq!(
            axis(&spike, &spike),
            200.0,
            "the wire shows sends only after the outage"
        );
        assert_eq!(axis(&burst, &steady), 200.0);
        assert_eq!(axis(&burst, &burst), 600.0);
        assert_eq!(axis(&[], &[]), 600.0);
    }
}
