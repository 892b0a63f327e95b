//! The quantities that are compared with a baseline.

use std::collections::{BTreeMap, BTreeSet};

use reports::figures::{Figure, Figures, Percentiles, Recovery};
use reports::latency::Span;
use reports::numbers::{decimal, time};
use reports::record_counts::{Amount, Count};
use reports::summary::SummaryRow;

use super::parts::{Part, Side};
use super::records;
use super::samples::{OutlierPolicy, Scale};

/// A figure of a scenario, or of one of its topics or groups.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Quantity {
    pub kind: Kind,
    pub part: Option<Part>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// A count of records that should not grow.
    Records(Count),
    /// The records committed per second in all topics, which was the throughput before 0.10.0.
    Writes,
    Figure(Figure),
    /// The recovery time from one entry of `[[faults]]`. In the scenario's overall recovery, a slower fault would hide
    /// it.
    FaultRecovery(String),
    /// The longest time without writes.
    Outage,
    /// The share of seeds that never recovered. Their recovery times are cut off at the end of the trial, and so can
    /// look harmless.
    NotRecovered,
    /// The 99th percentile of a latency.
    Latency(Span),
    /// A group's delay, from when a record is due until it is processed.
    Delay(Percentile),
    /// A topic's publish latency.
    Publish(Percentile),
    /// One producer's publish latency, which the topic's figure would hide among the other producers.
    Producer(Percentile),
    Measure {
        name: String,
        is_time: bool,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Percentile {
    P50,
    P99,
}

impl Percentile {
    fn of(self, percentiles: Percentiles) -> f64 {
        match self {
            Percentile::P50 => percentiles.p50_ms,
            Percentile::P99 => percentiles.p99_ms,
        }
    }
}

impl Quantity {
    /// The figures that either run has, except counts that are zero and outages below a second.
    pub fn all(baseline: &SummaryRow, run: &SummaryRow) -> BTreeSet<Quantity> {
        let mut kinds = BTreeSet::from(Figure::ALL.map(Kind::Figure));
        kinds.extend([Kind::Writes, Kind::Outage, Kind::NotRecovered]);
        let mut entries = BTreeSet::new();
        for row in [baseline, run] {
            for trial in row.details.figures.trials() {
                entries.extend(trial.recoveries.iter().map(|recovery| &recovery.entry));
                kinds.extend(trial.p99_ms.keys().copied().map(Kind::Latency));
            }
            kinds.extend(row.measures.iter().map(|(name, range)| Kind::Measure {
                name: name.clone(),
                is_time: range.is_time,
            }));
        }
        // With a single fault, its recovery equals the scenario's and needs no figure of its own.
        let faults = entries.iter().copied().flatten().filter(|_| entries.len() > 1);
        let faults = Vec::from_iter(faults.cloned().map(Kind::FaultRecovery));
        kinds.extend(faults.clone());
        let (mut topics, mut groups) = Part::all(baseline, run);
        let has_several = topics.len() > 1 || groups.len() > 1;
        let has_several_groups = groups.len() > 1;
        // A new topic or group has no counterpart in the baseline and would distort the scenario's totals, so those are
        // dropped. Summaries from before 0.10.0 list no topics or groups, so nothing counts as new against them.
        let has_added = !baseline.details.account.is_empty() && topics.iter().chain(&groups).any(|part| part.is_added);
        if has_added {
            kinds.retain(|kind| matches!(kind, Kind::Measure { name, .. } if !name.contains("()")));
            topics.retain(|part| !part.is_added);
            groups.retain(|part| !part.is_added);
        }
        let mut all = BTreeSet::from_iter(kinds.into_iter().map(|kind| Quantity { kind, part: None }));

        let of_each = |kind: Kind, parts: &[Part]| {
            Vec::from_iter(parts.iter().map(|part| Quantity {
                kind: kind.clone(),
                part: Some(part.clone()),
            }))
        };
        // With a single topic and group, their figures would only repeat the scenario's.
        if has_several || has_added {
            all.extend(of_each(Kind::Outage, &topics));
            all.extend(of_each(Kind::Figure(Figure::PeakLag), &groups));
            all.extend(of_each(Kind::Figure(Figure::Recovery), &groups));
            all.extend(of_each(Kind::NotRecovered, &groups));
            all.extend(of_each(Kind::Figure(Figure::Throughput), &groups));
            all.extend(of_each(Kind::Delay(Percentile::P99), &groups));
            all.extend(of_each(Kind::Publish(Percentile::P99), &topics));
        }
        for fault in faults.into_iter().filter(|_| has_several_groups || has_added) {
            all.extend(of_each(fault, &groups));
        }
        all.extend(of_each(Kind::Delay(Percentile::P50), &groups));
        all.extend(of_each(Kind::Publish(Percentile::P50), &topics));
        let producers = Part::producers(baseline, run);
        if producers.len() > 1 {
            all.extend(of_each(Kind::Producer(Percentile::P50), &producers));
            all.extend(of_each(Kind::Producer(Percentile::P99), &producers));
        }
        for &count in Count::ANOMALIES.iter().chain(Count::UNPROCESSED) {
            let parts = if records::is_topic_count(count) {
                &topics
            } else {
                &groups
            };
            all.extend(of_each(Kind::Records(count), parts));
        }
        all.retain(|quantity| {
            quantity.is_shown_by(baseline, Side::Baseline)
                || quantity.is_shown_by(run, Side::Run)
                || quantity.has_become_unknown(baseline, run)
        });
        all
    }

    /// Whether this is a record count that is exact in the baseline but unknown in this run.
    pub fn has_become_unknown(&self, baseline: &SummaryRow, run: &SummaryRow) -> bool {
        let (Kind::Records(count), Some(part)) = (&self.kind, &self.part) else {
            return false;
        };
        let before = part.names(Side::Baseline);
        let was_counted = baseline
            .details
            .account
            .amounts(*count)
            .any(|(name, amount)| amount.is_exact && before.iter().any(|known| known == name));
        was_counted && records::total(run, *count, part.names(Side::Run)) == Amount::UNKNOWN
    }

    fn is_shown_by(&self, row: &SummaryRow, side: Side) -> bool {
        let highest = || self.values(row, side).into_values().reduce(f64::max);
        match (&self.kind, &self.part) {
            (Kind::Records(count), Some(part)) => records::total(row, *count, part.names(side)).records > 0,
            (Kind::Outage | Kind::NotRecovered, _) | (Kind::FaultRecovery(_), Some(_)) => highest() >= Some(1.0),
            (Kind::Writes | Kind::Figure(Figure::Throughput), _) => {
                let trials = row.details.figures.trials();
                trials.iter().any(|trial| trial.throughput.is_some())
            }
            _ => highest().is_some(),
        }
    }

    pub fn name(&self) -> String {
        let kind = match &self.kind {
            Kind::Figure(figure) => figure.name(),
            Kind::Records(count) => count.name(),
            Kind::Writes => "throughput (all writes)",
            Kind::FaultRecovery(fault) => &format!("recovery from {fault}"),
            Kind::Delay(Percentile::P50) => "delay p50",
            Kind::Delay(Percentile::P99) => "delay p99",
            Kind::Publish(Percentile::P50) | Kind::Producer(Percentile::P50) => "publish p50",
            Kind::Publish(Percentile::P99) | Kind::Producer(Percentile::P99) => "publish p99",
            Kind::Outage => "longest outage",
            Kind::NotRecovered => "not recovered",
            Kind::Latency(span) => &format!("{} p99", span.name()),
            Kind::Measure { name, .. } => name,
        };
        match &self.part {
            Some(part) if matches!(self.kind, Kind::Producer(_)) => format!("{kind} of {part}"),
            Some(part) => format!("{kind} in {part}"),
            None => kind.to_owned(),
        }
    }

    /// The quantity's values, keyed by seed. Seeds without a value are omitted.
    pub fn values(&self, row: &SummaryRow, side: Side) -> BTreeMap<u64, f64> {
        let mut values = BTreeMap::new();
        for trial in row.details.figures.trials() {
            let value = match &self.part {
                None => self.kind.of_trial(trial),
                Some(part) => {
                    let each = part
                        .names(side)
                        .iter()
                        .filter_map(|name| self.kind.of_part(trial, name));
                    match self.kind {
                        Kind::Records(_) => Some(each.fold(0.0, |sum, records| sum + records)),
                        Kind::Figure(Figure::Throughput) => each.reduce(|sum, rate| sum + rate),
                        _ => each.reduce(f64::max),
                    }
                }
            };
            values.extend(value.map(|value| (trial.seed, value)));
        }
        values
    }
}

/// The longest recovery from one entry of `[[faults]]`. An entry with `every` repeats, and so has several recoveries.
fn longest_recovery(trial: &Figures, entry: &str, seconds: impl Fn(&Recovery) -> f64) -> Option<f64> {
    let recoveries = trial
        .recoveries
        .iter()
        .filter(|recovery| recovery.entry.as_deref() == Some(entry));
    recoveries.map(seconds).reduce(f64::max)
}

impl Kind {
    fn of_trial(&self, trial: &Figures) -> Option<f64> {
        match self {
            // Count a trial that committed nothing as 0 instead of omitting it, so that it lowers the mean.
            Kind::Figure(Figure::Throughput) => Some(trial.get(Figure::Throughput).unwrap_or(0.0)),
            Kind::Writes => Some(trial.throughput.unwrap_or(0.0)),
            Kind::Outage => trial.longest_outage,
            Kind::Figure(figure) => trial.get(*figure),
            Kind::NotRecovered => Some(f64::from(!trial.is_recovered())),
            Kind::Latency(span) => trial.p99_ms.get(span).copied(),
            Kind::Measure { name, .. } => trial.measures.get(name).map(|measure| measure.value),
            Kind::FaultRecovery(entry) => longest_recovery(trial, entry, |recovery| recovery.seconds),
            Kind::Records(_) | Kind::Delay(_) | Kind::Publish(_) | Kind::Producer(_) => None,
        }
    }

    /// The value for the topic, group or producer called `name`.
    fn of_part(&self, trial: &Figures, name: &str) -> Option<f64> {
        match self {
            Kind::Records(count) => {
                let names = trial.anomalies.get(count).or(trial.other_counts.get(count))?;
                names.get(name).map(|records| *records as f64)
            }
            Kind::Outage => trial.topics.get(name)?.longest_outage,
            Kind::Figure(Figure::PeakLag) => trial.groups.get(name)?.peak_lag.map(|records| records as f64),
            Kind::Figure(Figure::Throughput) => trial.groups.get(name)?.throughput,
            Kind::Figure(Figure::Recovery) => trial.groups.get(name)?.recovery,
            Kind::FaultRecovery(entry) => longest_recovery(trial, entry, |recovery| match trial.groups.len() {
                1 if trial.groups.contains_key(name) => recovery.seconds,
                _ => recovery.groups.get(name).copied().unwrap_or(0.0),
            })
            .filter(|_| trial.groups.contains_key(name)),
            Kind::Delay(percentile) => Some(percentile.of(trial.groups.get(name)?.delay?)),
            Kind::Publish(percentile) => Some(percentile.of(trial.topics.get(name)?.publish?)),
            Kind::Producer(percentile) => Some(percentile.of(*trial.producers.get(name)?)),
            Kind::NotRecovered => Some(f64::from(!trial.groups.get(name)?.is_recovered)),
            _ => None,
        }
    }

    /// The thresholds for judging this kind of figure, or `None` if neither direction is better.
    pub fn scale(&self, trials: &[Figures], tolerance: f64) -> Option<Scale> {
        let is_higher_better = match self {
            Kind::Figure(figure) => figure.is_higher_better(),
            Kind::Writes => true,
            Kind::Measure { name, .. } => {
                let measure = trials.iter().find_map(|trial| trial.measures.get(name))?;
                measure.is_higher_better?
            }
            _ => false,
        };
        let (resolution, slack, outlier) = match self {
            // Ignore outliers: any timing change alters which transactions `abort_rate` aborts, and each has many
            // records.
            Kind::Records(Count::Aborted) if trials.iter().any(|trial| trial.aborts_at_random) => {
                (1e-6, 5.0, OutlierPolicy::Ignored)
            }
            // Whether a few records are in flight when a process dies, or when the trial ends, is a matter of timing.
            Kind::Records(Count::Failed | Count::Repeated | Count::Remaining | Count::Aborted) => {
                (1e-6, 5.0, OutlierPolicy::IfPaired)
            }
            Kind::Records(_) => (1e-6, 5.0, OutlierPolicy::Fails),
            Kind::Figure(Figure::PeakLag) => (1.0, 10.0, OutlierPolicy::IfPaired),
            Kind::Figure(Figure::Recovery) | Kind::FaultRecovery(_) => (0.25, 2.0, OutlierPolicy::IfPaired),
            Kind::Outage => (0.25, 1.0, OutlierPolicy::IfPaired),
            Kind::Latency(_)
            | Kind::Delay(_)
            | Kind::Publish(_)
            | Kind::Producer(_)
            | Kind::Measure { is_time: true, .. } => (1.0, 5.0, OutlierPolicy::Ignored),
            Kind::Measure { .. } => (1e-6, 5.0, OutlierPolicy::Ignored),
            Kind::NotRecovered | Kind::Writes | Kind::Figure(_) => (1e-6, 0.5, OutlierPolicy::Ignored),
        };
        Some(Scale {
            is_higher_better,
            tolerance: if matches!(self, Kind::Records(_)) {
                0.0
            } else {
                tolerance
            },
            resolution,
            slack,
            outlier,
        })
    }

    pub fn show(&self, value: f64) -> String {
        match self {
            Kind::Figure(figure) => figure.show(value),
            Kind::Writes => Figure::Throughput.show(value),
            Kind::Outage | Kind::FaultRecovery(_) => Figure::Recovery.show(value),
            Kind::Records(_) => Figure::PeakLag.show(value),
            Kind::NotRecovered => format!("{:.0} %", value * 100.0),
            Kind::Latency(_)
            | Kind::Delay(_)
            | Kind::Publish(_)
            | Kind::Producer(_)
            | Kind::Measure { is_time: true, .. } => time(value),
            Kind::Measure { .. } => decimal(value),
        }
    }
}
