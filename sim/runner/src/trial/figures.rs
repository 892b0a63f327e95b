//! Adds the figures that are compared between seeds and between runs to an outcome.

use reports::figures::{Figures, MeasureValue};
use reports::record_counts::{Count, RecordCounts};
use reports::summary::MeasuredRange;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::measures::{Measure, MetricKind, Quantity};

use super::outcome::Outcome;
use super::outcome::faults::InjectedFault;
use crate::observers::metrics::Series;

pub(super) fn add_figures(outcome: &mut Outcome, series: &Series, scenario: &Scenario, faults: &[InjectedFault<'_>]) {
    let mut figures = series.figures(outcome.seed);
    let mut faults = Vec::from_iter(faults);
    faults.sort_by_key(|fault| fault.fired.from);
    for (recovery, fault) in figures.recoveries.iter_mut().zip(faults) {
        recovery.entry = fault.entry_name(scenario);
    }
    for workers in &scenario.workers {
        let inputs = figures.inputs.entry(workers.group.clone()).or_default();
        inputs.extend(workers.topics.iter().cloned());
    }
    for consumers in &scenario.consumers {
        figures
            .inputs
            .insert(consumers.name.clone(), [consumers.topic.clone()].into());
    }
    let of_producers = scenario.producers.iter().map(|producers| &producers.transactions);
    let mut transactions = of_producers.chain(scenario.workers.iter().map(|workers| &workers.transactions));
    figures.aborts_at_random = transactions.any(|spec| spec.as_ref().is_some_and(|spec| spec.abort_rate > 0.0));
    figures.has_ambiguous_calls = scenario
        .services
        .iter()
        .any(|service| service.failure * service.ambiguous > 0.0);
    outcome.details.steady_latencies = series.times.steady_latencies(figures.from);
    for (span, overall) in &outcome.latencies {
        let latency = outcome.details.steady_latencies.get(span).unwrap_or(overall);
        figures.p99_ms.insert(*span, latency.quantile(0.99));
    }
    for (measure, measured) in scenario.measures.iter().zip(&outcome.measures) {
        let Some(value) = measured.value else { continue };
        let compared = MeasureValue {
            value,
            is_higher_better: is_higher_better(measure),
            is_lag: matches!(
                measure.quantity,
                Quantity::Lag | Quantity::TimeLag | Quantity::OffsetLag
            ),
            definition: u32::from(matches!(
                measure.quantity,
                Quantity::Recovery | Quantity::Gap | Quantity::DeadLettered | Quantity::Redelivered
            )),
        };
        figures.measures.insert(MeasuredRange::of(measured).0, compared);
    }
    join(&mut figures, &mut outcome.details.account);
    outcome.details.figures = figures.into();
}

/// Copies outages, lags and recovery times to `counts`, and the anomaly counts to `figures`. `counts` is later summed
/// over seeds, so `figures` keeps the per-seed values that a baseline needs.
fn join(figures: &mut Figures, counts: &mut RecordCounts) {
    for (name, measured) in &figures.topics {
        if let Some(topic) = counts.topics.get_mut(name) {
            topic.longest_outage = measured.longest_outage;
        }
    }
    for (name, measured) in &figures.groups {
        let group = counts.groups.entry(name.clone()).or_default();
        group.peak_lag = measured.peak_lag;
        group.recovery = measured.recovery;
        group.unrecovered_trials = u64::from(measured.recovery.is_some() && !measured.is_recovered);
        group.overloaded_trials = u64::from(measured.is_overloaded);
    }
    figures.anomalies = counts.anomalies();
    figures.other_counts = counts.nonzero(Count::UNPROCESSED);
    figures.longest_outage = counts
        .topics
        .values()
        .filter_map(|topic| topic.longest_outage)
        .reduce(f64::max);
}

/// Whether higher values of a measure are better. A single bound gives the direction. Without bounds, more is better
/// only for record rates and `on_time`.
fn is_higher_better(measure: &Measure) -> Option<bool> {
    match (measure.above, measure.below) {
        (Some(_), Some(_)) => None,
        (Some(_), None) => Some(true),
        (None, Some(_)) => Some(false),
        (None, None) => match measure.quantity {
            Quantity::BytesIn | Quantity::BytesOut | Quantity::InFlight => None,
            Quantity::CrossZone => Some(false),
            Quantity::OnTime => Some(true),
            quantity => Some(quantity.metric_kind() == MetricKind::Rate),
        },
    }
}
