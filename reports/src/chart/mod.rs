//! Chart logic shared by plots, thumbnails and the HTML report: rate axes, start-up, peaks and anomaly markers.

pub mod smoothing;

use core::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Serialize;

use crate::figures::Figures;
use crate::numbers::thousands;
use crate::record::{DelaySeries, RunRecord};
use crate::record_counts::Count;

/// One kind of anomaly to mark in a chart.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Anomaly {
    pub kind: Count,
    /// A label such as `12 lost`.
    pub label: String,
    /// Whether the records are gone, rather than merely duplicated or out of order.
    pub is_loss: bool,
    /// When the anomalies happened, in seconds. Ascending and never empty.
    pub times: Vec<f64>,
}

/// The anomalies to mark in a trial's charts, worst first.
pub fn anomalies(record: &RunRecord) -> Vec<Anomaly> {
    let counts = &record.details.account;
    let mut anomalies = Vec::new();
    for &kind in Count::ANOMALIES {
        let marks = counts.marks().filter(|mark| mark.kind == kind);
        let mut times: Vec<f64> = marks.map(|mark| mark.at.max(0.0).min(record.sim_seconds)).collect();
        times.sort_by(f64::total_cmp);
        if let Some(records @ 1..) = counts.total(kind)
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

/// Whether records with this kind of anomaly are gone.
pub fn is_loss(kind: Count) -> bool {
    matches!(kind, Count::Lost | Count::Skipped)
}

/// Each delay series with its name, worst first: by records given up, then by records remaining, then by longest delay.
/// The series with the longest delay is moved up to at least second place, so that even a short legend names it.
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

/// Records that have no delay value, because they were never finished.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Unfinished {
    /// `given up` or `remaining`.
    pub name: &'static str,
    /// The number of records, counted once per group.
    pub records: u64,
    /// A label such as `12 given up`.
    pub label: String,
    /// Whether the records were given up, rather than still waiting at the end.
    pub is_loss: bool,
    /// The periods in which the records were due, in seconds. Ascending, disjoint and never empty.
    pub spans: Vec<(f64, f64)>,
    /// The parts of `spans` in which a series has no finished record at all.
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

/// Sorts spans, and merges those that overlap or touch.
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

/// A sort key that puts the worst trial last: its most severe kind of anomaly, the number of records of that kind, then
/// its peak lag.
pub fn severity(trial: &Figures) -> (Option<Reverse<Count>>, u64, Option<u64>) {
    let worst = trial.anomalies.first_key_value();
    let records = worst.map_or(0, |(_, counts)| counts.values().copied().fold(0, u64::saturating_add));
    (worst.map(|(kind, _)| Reverse(*kind)), records, trial.peak_lag)
}

/// The end of start-up, in seconds. Never later than the time of the peak lag, so that the start-up of a late group
/// cannot hide another group's peak.
pub fn start_up(record: &RunRecord) -> f64 {
    let figures = record.details.figures.trials().first();
    figures.map_or(0.0, |figures| {
        figures.from.min(figures.peak_lag_at.unwrap_or(f64::MAX)).max(0.0)
    })
}

/// The time at which the load ended, if the trial continues long enough afterwards that a draining backlog could be
/// mistaken for a recovery.
pub fn load_end(record: &RunRecord) -> Option<f64> {
    record.healed_at.filter(|at| *at < 0.9 * record.sim_seconds)
}

/// The highest value of a lag series among the buckets that end after start-up.
pub fn peak_after_start_up(record: &RunRecord, values: &[u64]) -> u64 {
    let first = (start_up(record) / record.bucket_seconds) as usize;
    let mut values = values.iter().skip(first).copied();
    // The first bucket can include part of start-up. Ignore it if it exceeds the trial's peak lag, since it then shows
    // the start-up backlog.
    let at_start = values
        .next()
        .filter(|lag| peak_lag(record).is_none_or(|peak| *lag <= peak));
    values.chain(at_start).max().unwrap_or(0)
}

/// The peak lag that the terminal prints.
pub fn peak_lag(record: &RunRecord) -> Option<u64> {
    record.details.figures.trials().first()?.peak_lag
}

/// The rate of a series under normal conditions, at the highest load that producers sustain for a few buckets.
///
/// `offered` is the producers' send rate. A burst in `offered` is part of the scenario, whereas a spike only in `rates`
/// is a catch-up.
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

/// The maximum of a rate axis: the peak, unless the peak is a spike so high that an outage would look flat.
pub fn rate_axis(peak: f64, normal: f64) -> f64 {
    if normal > 0.0 && peak > 3.0 * normal {
        2.0 * normal
    } else {
        peak
    }
}

/// The `rate_axis` for the given series of one trial.
pub fn rate_axis_of<'a>(record: &RunRecord, series: impl IntoIterator<Item = &'a [f64]>) -> f64 {
    let mut peak: f64 = 0.0;
    // The axis must cover the highest rate that the scenario asks for, even if the producers failed to send that fast.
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
