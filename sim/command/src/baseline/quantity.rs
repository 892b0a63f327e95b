//! What is compared with a baseline.

use std::collections::BTreeSet;

use reports::figures::{Figure, Figures};
use reports::latency::Span;
use reports::numbers::{decimal, time};
use reports::summary::SummaryRow;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Quantity {
    Figure(Figure),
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
    /// Those that a scenario has a value for.
    pub fn of(row: &SummaryRow) -> BTreeSet<Quantity> {
        let trials = row.details.figures.trials();
        let mut all = BTreeSet::from(Figure::ALL.map(Quantity::Figure));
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
            Quantity::NotRecovered => "not recovered".to_owned(),
            Quantity::Latency(span) => format!("{} p99", span.name()),
            Quantity::Measure { name, .. } => name.clone(),
        }
    }

    pub fn values(&self, trials: &[Figures]) -> Vec<f64> {
        let value = |trial: &Figures| match self {
            // A trial that committed nothing must lower the mean.
            Quantity::Figure(Figure::Throughput) => Some(trial.throughput.unwrap_or(0.0)),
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
            Quantity::NotRecovered | Quantity::Latency(_) => Some(false),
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
            Quantity::Figure(Figure::Recovery) => 0.25,
            _ => 1e-6,
        }
    }

    pub fn show(&self, value: f64) -> String {
        match self {
            Quantity::Figure(figure) => figure.show(value),
            Quantity::NotRecovered => format!("{:.0} %", value * 100.0),
            Quantity::Latency(_) | Quantity::Measure { is_time: true, .. } => time(value),
            Quantity::Measure { .. } => decimal(value),
        }
    }
}
