//! Builds the [`RunRecord`] of a trial.

use core::time::Duration;

use reports::record::{FaultBand, GroupSeries, NodeUsage, RunRecord, SCHEMA_VERSION, Totals};
use sim_events::history::{OfferedLoad, SimTime};
use sim_scenario::scenario::Scenario;
use sim_world::world::{Report, Usage};

use super::outcome::{Outcome, Signature};
use crate::observers::metrics::Series;

/// The record of a trial that has this outcome.
pub(super) fn record_of(
    scenario: &Scenario,
    outcome: &Outcome,
    totals: Totals,
    load: &OfferedLoad,
    report: &Report,
    mut series: Series,
) -> RunRecord {
    series.operations.misses = series.misses(scenario, &outcome.measures, report.sim_time);
    series.operations.delays = series.delay_series();
    series.operations.other_faults = other_faults(outcome, report, &series.faults);
    if let Some(figures) = outcome.details.figures.trials().first() {
        series.operations.close_ups = series.close_ups(&figures.recoveries);
    }
    if !load.unsent.is_empty() {
        series.operations.offered = offered_rates(scenario, load, &series);
    }
    let judgement = &outcome.judgement;
    RunRecord {
        schema_version: SCHEMA_VERSION,
        build: env!("CARGO_PKG_VERSION").to_owned(),
        scenario: scenario.name.clone(),
        teaches: scenario.teaches.clone(),
        seed: outcome.seed,
        verdict: judgement.word,
        signature: judgement.signature.clone(),
        title: judgement.cause.as_ref().and_then(Signature::title),
        evidence: judgement.evidence.clone(),
        digest: format!("{:016x}", report.digest),
        sim_seconds: report.sim_time.seconds(),
        events: report.events,
        totals,
        findings: outcome.finding_lines(),
        measures: outcome.measures.clone(),
        untested: outcome.untested.clone(),
        details: outcome.details.clone(),
        usage: usage(scenario, report, &series),
        faults: series.faults,
        bucket_seconds: series.bucket_seconds,
        healed_at: series.healed_at,
        throughput: series.throughput,
        lag: series.lag,
        groups: series
            .groups
            .into_iter()
            .map(GroupSeries::with_bounded_owners)
            .collect(),
        storage: series.storage,
        stable: series.stable,
        operations: series.operations,
        disk_size: scenario.cluster.hardware.disk_size,
        latencies: series.latencies,
    }
}

/// The mean rate in each bucket according to the producers' schedules.
fn offered_rates(scenario: &Scenario, load: &OfferedLoad, series: &Series) -> Vec<f64> {
    let bucket_start = |bucket: usize| {
        let time = SimTime::after(Duration::from_secs_f64(bucket as f64 * series.bucket_seconds));
        let within_load = time.max(load.period.start).min(load.period.end);
        Duration::from_nanos(within_load.0).saturating_sub(load.origin)
    };
    let mut rates = Vec::new();
    for bucket in 0..series.throughput.produced.len() {
        let (from, until) = (bucket_start(bucket), bucket_start(bucket + 1));
        let mut records = 0.0;
        for producers in &scenario.producers {
            records += producers.records(from, until);
        }
        rates.push(records / series.bucket_seconds);
    }
    rates
}

/// The faults that took effect, but for which the history has no band that starts at the same time.
fn other_faults(outcome: &Outcome, report: &Report, bands: &[FaultBand]) -> Vec<FaultBand> {
    let mut others = Vec::new();
    for (fault, planned) in report.faults.iter().zip(&outcome.plan) {
        let from = fault.from.seconds();
        if fault.fired && bands.binary_search_by(|band| band.from.total_cmp(&from)).is_err() {
            let is_instant = planned.fault.why_no_duration().is_some();
            others.push(FaultBand {
                name: fault.name.clone(),
                from,
                to: if is_instant { from } else { fault.to.seconds().max(from) },
            });
        }
    }
    others
}

/// The nodes' hardware utilisation, as fractions of the time from the first record until load and faults ended.
fn usage(scenario: &Scenario, report: &Report, series: &Series) -> Vec<NodeUsage> {
    let produced = &series.throughput.produced;
    let first = produced.iter().position(|rate| *rate > 0.0).unwrap_or(0) as f64 * series.bucket_seconds;
    let end = scenario.duration.as_secs_f64().min(report.sim_time.seconds());
    let seconds = (end - first).max(series.bucket_seconds);
    let network = scenario.cluster.hardware.nic_bytes_per_sec as f64 * seconds;
    let share = |nanos: u64| (nanos as f64 / 1e9 / seconds).min(1.0);
    let of_node = |(node, usage): &(String, Usage)| NodeUsage {
        node: node.clone(),
        messages: usage.messages,
        sent_bytes: usage.sent_bytes,
        received_bytes: usage.received_bytes,
        cpu: share(usage.cpu),
        writes: share(usage.writes),
        network_threads: share(usage.network_threads),
        io_threads: share(usage.io_threads),
        disk: share(usage.disk),
        network_out: (usage.sent_bytes as f64 / network).min(1.0),
        network_in: (usage.received_bytes as f64 / network).min(1.0),
    };
    report.usage.iter().map(of_node).collect()
}
