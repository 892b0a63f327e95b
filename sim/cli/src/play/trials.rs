//! Handles the page's requests by running trials.

use core::ops::ControlFlow;
use core::time::Duration;
use std::path::Path;

use reports::html::page::severity_class;
use reports::latency::Span;
use reports::numbers::thousands;
use reports::record::RunRecord;
use reports::record_counts::{Count, RecordCounts};
use reports::units::show_duration;
use serde::Deserialize;
use serde_json::{Value, json};
use sim_runner::sweep::executor::Executor;
use sim_runner::sweep::keep::meaning;
use sim_runner::sweep::pool::in_order;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::faults::Target;
use sim_scenario::faults::create_partitions::CreatePartitions;
use sim_scenario::faults::reassign::{Plan, Reassign};
use sim_scenario::scenario::{Expectation, Scenario};
use sim_world::gauge::Gauge;

use super::controls::Change;
use super::history::{Draft, History};
use super::text::{self, Refusal, download_name, read};
use crate::args::Seed;
use crate::plan::{needs_exec, threads};
use crate::summary::command;
use crate::trial::Simulator;

const SEEDS: u64 = 20;
/// The counts that the page compares.
const COUNTS: [Count; 11] = [
    Count::Acknowledged,
    Count::Failed,
    Count::NotSent,
    Count::Lost,
    Count::Duplicated,
    Count::Reordered,
    Count::Processed,
    Count::Skipped,
    Count::Repeated,
    Count::OutOfOrder,
    Count::DeadLettered,
];

pub(super) type Work = fn(&PageRequest, Simulator, &Gauge) -> Result<Reply, Refusal>;

#[derive(Deserialize)]
pub(super) struct PageRequest {
    name: String,
    text: String,
    seed: String,
    history: Option<History>,
    change: Option<Change>,
    /// How many seeds to try.
    count: Option<u64>,
}

pub(super) struct Reply {
    pub json: Value,
    pub report: Option<String>,
}

/// Applies the change, and runs no trial.
pub(super) fn edit(request: &PageRequest, _: Simulator, _: &Gauge) -> Result<Reply, Refusal> {
    let json = json!(request.draft()?);
    Ok(Reply { json, report: None })
}

/// Applies the change, and runs one trial.
pub(super) fn run(request: &PageRequest, simulator: Simulator, gauge: &Gauge) -> Result<Reply, Refusal> {
    let seed = request.seed()?;
    let draft = request.draft()?;
    let Draft { text, scenario, .. } = &draft;
    let mut notes = Vec::new();
    if let Some(seed) = text::fixed_seed(text) {
        notes.push(format!(
            "The text has the values that seed {seed} drew, so other seeds no longer vary them."
        ));
    }
    if scenario.expect != Expectation::Pass || scenario.compare.is_some() {
        notes.push("The page judges one trial at a time. Only `trial run` checks `expect` and `compare`.".to_owned());
    }
    let case = scenario.case(seed);
    check(&case)?;
    let options = Wanted {
        gauge: Some(gauge),
        ..Wanted::files()
    };
    let outcome = simulator.outcome(scenario, seed, options);
    let Some(record) = outcome.record.as_ref().filter(|_| gauge.reason().is_none()) else {
        return Err(format!("the trial did not finish: {}", outcome.judgement.evidence).into());
    };
    notes.extend(outcome.warnings.iter().map(ToString::to_string));
    notes.extend(outcome.details.requirements.not_checked().map(ToString::to_string));
    let file = download_name(&request.name);
    let faults = case.faults.iter().map(|planned| {
        let mut text = planned.fault.text(&Target::to_string);
        if planned.timing.when.is_some() {
            text += ", once its condition holds";
        }
        if let Some(period) = planned.timing.every {
            text += &format!(", every {}", show_duration(period));
        }
        json!({ "text": text, "at": planned.at.as_secs_f64(), "until": planned.until.map(|end| end.as_secs_f64()) })
    });
    let first = (seed - seed % SEEDS).min(u64::MAX - SEEDS);
    let seeds = text::kept_seeds(&scenario.seeds, &(first..first + SEEDS));
    let mut json = summary(&outcome, costs(&outcome, record, &case));
    if let (Value::Object(fields), Value::Object(of_draft)) = (&mut json, json!(draft)) {
        fields.extend(of_draft);
    }
    json["faults"] = faults.collect();
    json["curves"] = curves(record);
    json["first_seed"] = first.to_string().into();
    json["file"] = json!({
        "name": file,
        "text": text::with_seeds(text, &seeds),
        "seeds": format!("{}..{}", seeds.start, seeds.end),
    });
    json["notes"] = notes.into();
    json["command"] = command("run", Path::new(&file), &format!(" --seed {seed}"), &[]).into();
    let report = reports::html::trial::playable(record, outcome.timeline.as_deref(), meaning);
    Ok(Reply {
        json,
        report: Some(report),
    })
}

/// Runs consecutive seeds, starting at the requested one.
pub(super) fn try_seeds(request: &PageRequest, simulator: Simulator, gauge: &Gauge) -> Result<Reply, Refusal> {
    let count = request.count.unwrap_or(SEEDS).min(SEEDS);
    let first = request.seed()?.min(u64::MAX - count);
    let scenario = read(&request.name, &request.text)?;
    let seeds = first..first + count;
    for seed in seeds.clone() {
        check(&scenario.case(seed))?;
    }
    let options = Wanted {
        figures: true,
        gauge: Some(gauge),
        ..Wanted::default()
    };
    let mut trials = Vec::new();
    let trial = |seed: &u64| summary(&simulator.outcome(&scenario, *seed, options), Vec::new());
    in_order(threads(None), seeds, trial, |_, summary| {
        trials.push(summary);
        match gauge.reason() {
            Some(_) => ControlFlow::Break(()),
            None => ControlFlow::Continue(()),
        }
    });
    Ok(Reply {
        json: json!({ "trials": trials }),
        report: None,
    })
}

impl PageRequest {
    fn draft(&self) -> Result<Draft, Refusal> {
        Draft::new(
            &self.name,
            &self.text,
            self.history.as_ref(),
            self.change.as_ref(),
            self.seed()?,
        )
    }

    fn seed(&self) -> Result<u64, Refusal> {
        let Seed(seed) = self.seed.parse().map_err(|error| format!("{error}"))?;
        Ok(seed)
    }
}

/// Rejects a scenario that needs a program or a file, or is too large to watch.
pub(super) fn check(scenario: &Scenario) -> Result<(), String> {
    if needs_exec(scenario) || !scenario.requests.is_empty() {
        return Err(
            "`trial play` starts no programs\n  hint: use `trial run --exec`; its report has the picture too".into(),
        );
    }
    if !scenario.schemas.is_empty()
        || scenario
            .producers
            .iter()
            .any(|producers| producers.values_file.is_some())
    {
        return Err("`trial play` reads no schemas or files of values\n  hint: remove them, or use `trial run`".into());
    }
    let mut reassignments = scenario
        .faults
        .iter()
        .filter_map(|planned| planned.fault.of_kind::<Reassign>());
    if reassignments.any(|reassign| matches!(reassign.plan, Plan::File(_))) {
        return Err(
            "the page reads no files, so it cannot follow a plan's `file`\n  hint: write the plan as `partitions`"
                .into(),
        );
    }
    let (mut records, mut bytes, mut clients) = (0.0, 0.0, 0.0);
    for producers in &scenario.producers {
        let sent = producers.records(Duration::ZERO, scenario.duration);
        records += sent;
        bytes += sent * f64::from(producers.record_size);
        clients += f64::from(producers.count);
    }
    let consumers = scenario.consumers.iter().map(|group| group.count);
    let workers = scenario.workers.iter().map(|group| scenario.max_workers(group));
    clients += consumers.chain(workers).map(f64::from).sum::<f64>();
    let replicas = scenario.topics.iter().map(|topic| {
        let additions = scenario
            .faults
            .iter()
            .filter_map(|planned| planned.fault.of_kind::<CreatePartitions>());
        let sizes = additions
            .filter(|added| added.topic == topic.name)
            .map(|added| added.partitions);
        f64::from(sizes.fold(topic.partitions, u32::max)) * f64::from(topic.replication_factor)
    });
    let cluster = &scenario.cluster;
    for (what, requested, max) in [
        (
            "brokers",
            f64::from(cluster.brokers) + f64::from(cluster.spare_brokers),
            50,
        ),
        ("replicas", replicas.sum(), 5_000),
        ("clients", clients, 300),
        ("records", records, 500_000),
        ("MB of records", bytes / 1e6, 500),
        ("seconds", scenario.duration.as_secs_f64(), 3_600),
        (
            "GiB of `limits.memory`",
            scenario.limits.memory as f64 / f64::from(1 << 30),
            3,
        ),
    ] {
        if requested > max as f64 {
            return Err(format!(
                "the scenario has {} {what}, and `trial play` runs at most {}\n  hint: make it smaller, or use `trial run`",
                thousands(requested.ceil() as u64),
                thousands(max)
            ));
        }
    }
    Ok(())
}

/// The figures that batching and compression affect, formatted as additional counts.
fn costs(outcome: &Outcome, record: &RunRecord, case: &Scenario) -> Vec<Value> {
    let is_producer = |node: &str| {
        let name = node.strip_prefix("client ").and_then(|client| client.rsplit_once('/'));
        name.is_some_and(|(name, _)| case.producers.iter().any(|group| group.name == name))
    };
    let of_producers = record.usage.iter().filter(|usage| is_producer(&usage.node));
    let kilobytes = of_producers.map(|usage| usage.sent_bytes).sum::<u64>() / 1_000;
    let figures = outcome.details.figures.trials().first();
    let latency = figures.and_then(|figures| figures.p99_ms.get(&Span::Publish));
    let cost =
        |name, value| json!({ "name": name, "records": value, "is_exact": true, "is_anomaly": false, "is_cost": true });
    vec![
        cost("kB produced", json!(kilobytes)),
        cost("ack p99, ms", json!(latency.map(|milliseconds| milliseconds.round()))),
    ]
}

fn summary(outcome: &Outcome, costs: Vec<Value>) -> Value {
    let record_counts: &RecordCounts = &outcome.details.account;
    let mut counts = Vec::new();
    for count in COUNTS
        .into_iter()
        .filter(|count| record_counts.amounts(*count).next().is_some())
    {
        counts.push(json!({
            "name": count.name(),
            "records": record_counts.total(count),
            "is_exact": record_counts.sum(count).is_exact,
            "is_anomaly": Count::ANOMALIES.contains(&count),
        }));
    }
    let peak_lag = outcome
        .details
        .figures
        .trials()
        .first()
        .and_then(|figures| figures.peak_lag);
    counts.push(json!({ "name": "peak lag", "records": peak_lag, "is_exact": true, "is_anomaly": false }));
    counts.extend(costs);
    let result = reports::outcome::Outcome::new(outcome.judgement.word, &outcome.details);
    json!({
        "seed": outcome.seed.to_string(),
        "outcome": result.to_string(),
        "severity": severity_class(result.severity),
        "verdict": outcome.judgement.word,
        "digest": format!("{:016x}", outcome.digest),
        "counts": counts,
    })
}

/// The rate of committed records, and the lag of all readers together.
fn curves(record: &RunRecord) -> Value {
    let of_consumers = record.lag.iter().filter(|lag| !record.is_in_group(&lag.consumer));
    let of_groups = record.groups.iter().flat_map(|group| &group.lag);
    let mut lag = vec![0; record.throughput.committed.len()];
    for series in of_consumers
        .map(|lag| &lag.records)
        .chain(of_groups.map(|lag| &lag.records))
    {
        for (sum, records) in lag.iter_mut().zip(series) {
            *sum += records;
        }
    }
    json!({ "step": record.bucket_seconds, "committed": record.throughput.committed, "lag": lag })
}
