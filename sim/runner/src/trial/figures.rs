//! Adds to an outcome what is compared between seeds and between runs.

use reports::account::{Account, Count};
use reports::figures::{Figures, MeasureValue};
use reports::summary::MeasuredRange;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::measures::{Measure, Quantity, Reading};

use super::outcome::Outcome;
use super::outcome::faults::Injected;
use crate::observers::metrics::Series;

pub(super) fn add_figures(outcome: &mut Outcome, series: &Series, scenario: &Scenario, faults: &[Injected<'_>]) {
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
    for (span, whole) in &outcome.latencies {
        let latency = outcome.details.steady_latencies.get(span).unwrap_or(whole);
        figures.p99_ms.insert(*span, latency.quantile(0.99));
    }
    for (measure, measured) in scenario.measures.iter().zip(&outcome.measures) {
        let Some(value) = measured.value else { continue };
        let mut compared = MeasureValue::default();
        compared.value = value;
        compared.is_higher_better = is_higher_better(measure);
        compared.is_lag = matches!(
            measure.quantity,
            Quantity::Lag | Quantity::TimeLag | Quantity::OffsetLag
        );
        compared.definition = u32::from(matches!(
            measure.quantity,
            Quantity::Recovery | Quantity::Gap | Quantity::DeadLettered | Quantity::Redelivered
        ));
        figures.measures.insert(MeasuredRange::of(measured).0, compared);
    }
    join(&mut figures, &mut outcome.details.account);
    outcome.details.figures = figures.into();
}

/// Copies the figures of topics and groups to the account. That is summed over seeds, so the figures keep what a baseline
/// needs of each seed.
fn join(figures: &mut Figures, account: &mut Account) {
    for (name, measured) in &figures.topics {
        if let Some(topic) = account.topics.get_mut(name) {
            topic.longest_outage = measured.longest_outage;
        }
    }
    for (name, measured) in &figures.groups {
        let group = account.groups.entry(name.clone()).or_default();
        group.peak_lag = measured.peak_lag;
        group.recovery = measured.recovery;
        group.unrecovered_trials = u64::from(measured.recovery.is_some() && !measured.is_recovered);
        group.overloaded_trials = u64::from(measured.is_overloaded);
    }
    figures.anomalies = account.anomalies();
    figures.other_counts = account.nonzero(Count::UNPROCESSED);
    figures.longest_outage = account
        .topics
        .values()
        .filter_map(|topic| topic.longest_outage)
        .reduce(f64::max);
}

/// A single bound says which direction is wanted. Without one, more is better only for rates of records.
fn is_higher_better(measure: &Measure) -> Option<bool> {
    match (measure.above, measure.below) {
        (Some(_), Some(_)) => None,
        (Some(_), None) => Some(true),
        (None, Some(_)) => Some(false),
        (None, None) => match measure.quantity {
            Quantity::BytesIn | Quantity::BytesOut | Quantity::InFlight => None,
            Quantity::CrossZone => Some(false),
            Quantity::OnTime => Some(true),
            quantity => Some(quantity.reading() == Reading::Rate),
        },
    }
}
