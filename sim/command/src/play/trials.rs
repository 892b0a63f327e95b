//! Answers the page's questions with trials.

use core::ops::ControlFlow;
use core::time::Duration;
use std::path::Path;

use reports::account::{Account, Count};
use reports::numbers::thousands;
use reports::record::RunRecord;
use serde::Deserialize;
use serde_json::{Value, json};
use sim_engine::runner::{Outcome, Wanted};
use sim_engine::sweep::executor::Executor;
use sim_engine::sweep::keep::meaning;
use sim_engine::sweep::luck;
use sim_engine::sweep::pool::in_order;
use sim_history::units::show_duration;
use sim_scenario::faults::Target;
use sim_scenario::faults::create_partitions::CreatePartitions;
use sim_scenario::faults::reassign::{Plan, Reassign};
use sim_scenario::scenario::{Expectation, Scenario};
use sim_world::gauge::Gauge;

use super::controls::{self, Change};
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

pub(super) type Work = fn(&Question, Simulator, &Gauge) -> Result<Reply, Refusal>;

#[derive(Deserialize)]
pub(super) struct Question {
    name: String,
    text: String,
    seed: String,
    change: Option<Change>,
}

pub(super) struct Reply {
    pub json: Value,
    pub report: Option<String>,
}

/// Applies the change, and runs one trial.
pub(super) fn run(question: &Question, simulator: Simulator, gauge: &Gauge) -> Result<Reply, Refusal> {
    let seed = question.seed()?;
    let mut text = question.text.clone();
    let mut scenario = read(&question.name, &text)?;
    let (mut differences, mut notes) = (Vec::new(), Vec::new());
    if let Some(change) = &question.change {
        let before = scenario.case(seed);
        let after = controls::changed(&before, change)?;
        let rewritten = text::write(&after);
        differences = text::differences(&text::write(&before), &rewritten);
        // A new requirement must not take away the draws that would break it.
        text = text::with_forbid(&text, &after.forbid);
        if before.forbid == after.forbid || !text::gives(&text, seed, &after) {
            text = match text::fixed_seed(&question.text).or(text::has_draws(&scenario).then_some(seed)) {
                Some(seed) => text::with_fixed_seed(&rewritten, seed),
                None => rewritten,
            };
        }
        scenario = read(&question.name, &text).map_err(|refusal| refusal.error)?;
    }
    if let Some(seed) = text::fixed_seed(&text) {
        notes.push(format!(
            "The text has the values that seed {seed} drew, so other seeds no longer vary them."
        ));
    }
    if scenario.expect != Expectation::Pass || scenario.compare.is_some() {
        notes.push("The page judges one trial at a time. Only `trial run` checks `expect` and `compare`.".to_owned());
    }
    let case = scenario.case(seed);
    check(&case)?;
    let wanted = Wanted {
        gauge: Some(gauge),
        ..Wanted::files()
    };
    let outcome = simulator.outcome(&scenario, seed, wanted);
    let Some(record) = outcome.record.as_ref().filter(|_| gauge.reason().is_none()) else {
        return Err(format!("the trial did not finish: {}", outcome.judgement.evidence).into());
    };
    notes.extend(outcome.warnings.iter().map(ToString::to_string));
    notes.extend(outcome.details.requirements.not_checked().map(ToString::to_string));
    notes.extend(luck::notes(&scenario, &outcome.details.requirements));
    let file = download_name(&question.name);
    let faults = case.faults.iter().map(|planned| {
        let mut text = planned.fault.text(&Target::to_string);
        if planned.occasions.when.is_some() {
            text += ", once its condition holds";
        }
        if let Some(period) = planned.occasions.every {
            text += &format!(", every {}", show_duration(period));
        }
        json!({ "text": text, "at": planned.at.as_secs_f64(), "until": planned.until.map(|end| end.as_secs_f64()) })
    });
    let mut json = summary(&outcome);
    json["controls"] = json!(controls::of(&case));
    json["faults"] = faults.collect();
    json["curves"] = curves(record);
    json["file"] = json!({ "name": file, "text": text::with_seed(&text, &scenario, seed) });
    json["differences"] = differences.into();
    json["notes"] = notes.into();
    json["command"] = command("run", Path::new(&file), &format!(" --seed {seed}"), &[]).into();
    json["text"] = text.into();
    let report = reports_html::trial::playable(record, outcome.timeline.as_deref(), meaning);
    Ok(Reply {
        json,
        report: Some(report),
    })
}

/// Runs the trials of this seed and the next.
pub(super) fn try_seeds(question: &Question, simulator: Simulator, gauge: &Gauge) -> Result<Reply, Refusal> {
    let first = question.seed()?.min(u64::MAX - SEEDS);
    let scenario = read(&question.name, &question.text)?;
    let seeds = first..first + SEEDS;
    for seed in seeds.clone() {
        check(&scenario.case(seed))?;
    }
    let wanted = Wanted {
        figures: true,
        gauge: Some(gauge),
        ..Wanted::default()
    };
    let mut trials = Vec::new();
    let trial = |seed: &u64| summary(&simulator.outcome(&scenario, *seed, wanted));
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

impl Question {
    fn seed(&self) -> Result<u64, Refusal> {
        let Seed(seed) = self.seed.parse().map_err(|error| format!("{error}"))?;
        Ok(seed)
    }
}

/// Refuses what needs a program or a file, or is too large to watch.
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
    let workers = scenario.workers.iter().map(|group| group.count);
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
    for (what, asked, most) in [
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
        if asked > most as f64 {
            return Err(format!(
                "the scenario has {} {what}, and `trial play` runs at most {}\n  hint: make it smaller, or use `trial run`",
                thousands(asked.ceil() as u64),
                thousands(most)
            ));
        }
    }
    Ok(())
}

fn summary(outcome: &Outcome) -> Value {
    let account: &Account = &outcome.details.account;
    let mut counts = Vec::new();
    for count in COUNTS
        .into_iter()
        .filter(|count| account.amounts(*count).next().is_some())
    {
        counts.push(json!({
            "name": count.name(),
            "records": account.total(count),
            "is_exact": account.sum(count).is_exact,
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
    json!({
        "seed": outcome.seed.to_string(),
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
