//! What is compared with a baseline.

use std::collections::BTreeSet;

use reports::account::Count;
use reports::figures::{Figure, Figures};
use reports::latency::Span;
use reports::numbers::{decimal, time};
use reports::summary::SummaryRow;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Quantity {
    /// An anomaly of the records of this topic or group.
    Records(Count, String),
    /// The records committed per second in all topics, which was the throughput before 0.10.0.
    Writes,
    Figure(Figure),
    /// The longest time without writes in any topic.
    Outage,
    /// The share of seeds that never recovered. Their recovery times end with the trial, and so can look harmless.
    NotRecovered,
    /// The 99th percentile.
    Latency(Span),
    Measure {
        name: String,
        is_time: bool,
    },
}

impl Quantity {
    /// The figures that a scenario has a value for.
    pub fn of(row: &SummaryRow) -> BTreeSet<Quantity> {
        let trials = row.details.figures.trials();
        let mut all = BTreeSet::from(Figure::ALL.map(Quantity::Figure));
        if trials.iter().any(|trial| trial.longest_outage >= Some(1.0)) {
            all.insert(Quantity::Outage);
        }
        all.extend((!trials.iter().all(Figures::is_recovered)).then_some(Quantity::NotRecovered));
        all.extend(
            trials
                .iter()
                .flat_map(|trial| trial.p99_ms.keys().copied().map(Quantity::Latency)),
        );
        all.extend(row.measures.iter().map(|(name, range)| Quantity::Measure {
            name: name.clone(),
            is_time: range.is_time,
        }));
        all.retain(|quantity| !quantity.values(trials).is_empty());
        all
    }

    pub fn name(&self) -> String {
        match self {
            Quantity::Figure(figure) => figure.name().to_owned(),
            Quantity::Records(count, name) => format!("{} in {name}", count.name()),
            Quantity::Writes => "throughput (all writes)".to_owned(),
            Quantity::Outage => "longest outage".to_owned(),
            Quantity::NotRecovered => "not recovered".to_owned(),
            Quantity::Latency(span) => format!("{} p99", span.name()),
            Quantity::Measure { name, .. } => name.clone(),
        }
    }

    pub fn values(&self, trials: &[Figures]) -> Vec<f64> {
        let value = |trial: &Figures| match self {
            // A trial that committed nothing must lower the mean.
            Quantity::Figure(Figure::Throughput) => Some(trial.get(Figure::Throughput).unwrap_or(0.0)),
            Quantity::Writes => Some(trial.throughput.unwrap_or(0.0)),
            Quantity::Outage => trial.longest_outage,
            Quantity::Records(count, name) => {
                let records = trial.anomalies.get(count).and_then(|names| names.get(name));
                Some(records.map_or(0.0, |records| *records as f64))
            }
            Quantity::Figure(figure) => trial.get(*figure),
            Quantity::NotRecovered => Some(f64::from(!trial.is_recovered())),
            Quantity::Latency(span) => trial.p99_ms.get(span).copied(),
            Quantity::Measure { name, .. } => trial.measures.get(name).map(|measure| measure.value),
        };
        trials.iter().filter_map(value).collect()
    }

    /// None if neither direction is better.
    pub fn is_higher_better(&self, trials: &[Figures]) -> Option<bool> {
        match self {
            Quantity::Figure(figure) => Some(figure.is_higher_better()),
            Quantity::Writes => Some(true),
            Quantity::Records(..) | Quantity::Outage | Quantity::NotRecovered | Quantity::Latency(_) => Some(false),
            Quantity::Measure { name, .. } => {
                trials
                    .iter()
                    .find_map(|trial| trial.measures.get(name))?
                    .is_higher_better
            }
        }
    }

    /// A change this small is always tolerated, because any change is a large share of a baseline near zero.
    pub fn resolution(&self) -> f64 {
        match self {
            Quantity::Figure(Figure::PeakLag) | Quantity::Latency(_) | Quantity::Measure { is_time: true, .. } => 1.0,
            Quantity::Figure(Figure::Recovery) | Quantity::Outage => 0.25,
            _ => 1e-6,
        }
    }

    pub fn show(&self, value: f64) -> String {
        match self {
            Quantity::Figure(figure) => figure.show(value),
            Quantity::Writes => Figure::Throughput.show(value),
            Quantity::Outage => Figure::Recovery.show(value),
            Quantity::Records(..) => Figure::PeakLag.show(value),
            Quantity::NotRecovered => format!("{:.0} %", value * 100.0),
            Quantity::Latency(_) | Quantity::Measure { is_time: true, .. } => time(value),
            Quantity::Measure { .. } => decimal(value),
        }
    }
}
