//! One trial: a scenario and a seed in, a verdict and a record out.

use core::ops::Range;
use core::time::Duration;
use std::path::PathBuf;

use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;
use guard::Guard;
use reports::record::{FindingLine, Measured, NodeUsage, RunRecord, SCHEMA_VERSION};

use crate::check::{Checks, Finish, Judged};
use crate::faults::FaultPlan;
use crate::gauge::Gauge;
use crate::history::{At, Entry, Link, Neglect, Observer, SimTime, Traffic};
use crate::nemesis;
use crate::observers::journey::{Journey, NoSuchRecord, RecordSelector, Station};
use crate::observers::metrics::{Length, Metrics, Series, Timer};
use crate::observers::reached::Reached;
use crate::program::OwnProgram;
use crate::runner::outcome::OVER_BUDGET;
use crate::scenario::Scenario;
use crate::units::show_duration;
use crate::verdict::{Findings, Ruling, title};
use crate::world::{self, End, Report, Setup, Usage};

pub(crate) mod account;
mod fresh;
pub mod outcome;
pub(crate) mod own_checks;
#[cfg(test)]
mod tests;

pub(crate) use crate::runner::outcome::NO_CONTRACT;
pub use crate::runner::outcome::{Judgement, Outcome, Verdict};
pub use crate::verdict::Word;
pub use account::{Event as HistoryEvent, Happened, History, Partition, Read, Sent, Worked};
pub(crate) use fresh::on_fresh_thread;
pub use own_checks::View;
use own_checks::{OwnChecks, OwnWatch};

/// What is wanted besides the verdict.
#[derive(Clone, Copy, Default, Debug)]
pub struct Wanted<'a> {
    /// The run record with its series.
    pub record: bool,
    /// Every event as a line, through `tracing`.
    pub trace: bool,
    /// What it reaches: [`Outcome::reached`].
    pub reached: bool,
    /// Shows how far the trial is, and can cut it off.
    pub gauge: Option<&'a Gauge>,
}

/// Runs one trial.
#[must_use]
pub fn run(scenario: &Scenario, seed: u64, wanted: Wanted<'_>) -> Outcome {
    let scenario = &*scenario.case(seed);
    on_fresh_thread(|| run_planned(scenario, Own::NONE, seed, nemesis::plan(scenario, seed), wanted))
}

/// Runs one trial, and follows single records through it, up to where its gauge cuts it off.
///
/// # Errors
/// When no record of the trial is the one that should be followed.
pub fn follow(
    scenario: &Scenario,
    seed: u64,
    selector: RecordSelector,
    gauge: &Gauge,
) -> Result<Vec<Station>, NoSuchRecord> {
    let scenario = &*scenario.case(seed);
    let watch = Following {
        checks: standard_checks(scenario, &[]),
        journey: Journey::new(selector, world::names(scenario)),
    };
    let plan = nemesis::plan(scenario, seed);
    let setup = Setup {
        scenario,
        plan: &plan,
        seed,
        trace: false,
        gauge: Some(gauge),
    };
    let (_, watch) = world::run_with(setup, &[], watch);
    watch.journey.finish()
}

/// Follows records through a trial, which ends as it does when it is judged.
struct Following {
    checks: Checks,
    journey: Journey,
}

impl Observer for Following {
    fn fact(&mut self, at: At, node: NodeId, event: &Event) {
        self.checks.fact(at, node, event);
        self.journey.fact(at, node, event);
    }

    fn entry(&mut self, entry: &Entry) {
        self.checks.entry(entry);
        self.journey.entry(entry);
    }

    fn congested(&mut self, at: At) {
        self.checks.congested(at);
    }

    fn not_durable(&mut self, at: At, node: NodeId, partition: TopicPartition, offsets: Range<Offset>) {
        self.checks.not_durable(at, node, partition, offsets);
    }

    fn neglected(&mut self, at: At, node: NodeId, client: NodeId, how: Neglect) {
        self.checks.neglected(at, node, client, how);
    }

    fn settled(&self, _now: At) -> Result<(), Vec<String>> {
        self.checks.settled()
    }

    fn is_settled(&self, now: At) -> bool {
        self.checks.is_settled(now)
    }
}

/// Runs a trial that is not deterministic: `leak` gives something that the seed does not decide, such as the order of a
/// randomly seeded map, and moves every fault by that, at most a microsecond. It proves that comparing digests finds
/// such a leak.
#[must_use]
pub fn run_with_leak(scenario: &Scenario, seed: u64, leak: fn() -> u64) -> Outcome {
    let mut plan = nemesis::plan(scenario, seed);
    for planned in &mut plan {
        planned.at += Duration::from_nanos(leak() % 1_000);
    }
    on_fresh_thread(|| run_planned(scenario, Own::NONE, seed, plan, Wanted::default()))
}

/// The programs and checks of a user.
#[derive(Clone, Copy)]
pub(crate) struct Own<'a> {
    pub(crate) programs: &'a [OwnProgram],
    /// None without code of a user.
    pub(crate) checks: Option<&'a OwnChecks>,
}

impl Own<'_> {
    const NONE: Own<'static> = Own {
        programs: &[],
        checks: None,
    };
}

pub(crate) fn run_planned(
    scenario: &Scenario,
    own: Own<'_>,
    seed: u64,
    plan: FaultPlan,
    wanted: Wanted<'_>,
) -> Outcome {
    let Own { programs, checks } = own;
    let names = world::names_with(scenario, programs);
    let clients = clients(&names);
    let has_series = wanted.record || !scenario.measures.is_empty();
    let watch = Watch {
        checks: standard_checks(scenario, programs),
        own: checks.map(|checks| OwnWatch::new(checks, &names)),
        timer: Timer::new(SimTime::after(scenario.warm_up), clients.clone(), has_series),
        reached: wanted.reached.then(Reached::default),
        metrics: has_series.then(|| Metrics::new(Metrics::BUCKET, clients).with_names(names)),
    };
    let setup = Setup {
        scenario,
        plan: &plan,
        seed,
        trace: wanted.trace,
        gauge: wanted.gauge,
    };
    let readable: Vec<PathBuf> = programs.iter().flat_map(|program| program.readable.clone()).collect();
    let guard = Guard::new(&readable);
    let (report, watch) = world::run_with(setup, programs, watch);
    drop(guard);
    let mut judged = watch.checks.finish(Finish {
        settled: report.end == End::Settled,
        cut_off: match &report.end {
            End::Limit(limit) => Some(limit.clone()),
            End::Settled | End::NotSettled(_) => None,
        },
        logs: &report.logs,
    });
    if let Some(own) = watch.own {
        own.finish(&mut judged.findings);
    }
    // Findings about clients say why it did not settle.
    let end = match report.end {
        End::NotSettled(_) if judged.is_explained => &End::Settled,
        ref end => end,
    };
    let verdict = verdict(&judged.findings, end);
    let times = watch.timer.finish();
    let latencies = times.latencies();
    let series = watch.metrics.map(|metrics| metrics.finish(report.sim_time, times));
    let length = Length {
        duration: scenario.duration,
        end: report.sim_time,
        is_cut_off: matches!(report.end, End::Limit(_)),
    };
    let measured = |series: &Series| {
        scenario
            .measures
            .iter()
            .map(|measure| series.measured(measure, length))
            .collect()
    };
    let measures: Vec<Measured> = series.as_ref().map_or_else(Vec::new, measured);
    let judgement = Judgement::of(scenario, &judged.findings, &verdict, &measures);
    let idle_faults = idle_faults(&report);
    let untested = untested(&idle_faults, &judged);
    let record = series.filter(|_| wanted.record);
    let record = record.map(|series| {
        record_of(
            scenario,
            seed,
            &judgement,
            &judged,
            &report,
            (&measures, &untested),
            series,
        )
    });
    Outcome {
        seed,
        verdict,
        judgement,
        idle_faults,
        untested,
        digest: report.digest,
        events: report.events,
        sim_seconds: report.sim_time.seconds(),
        records_acked: judged.totals.acked,
        records_failed: judged.totals.failed,
        records_unknown: judged.totals.unknown,
        records_consumed: judged.totals.consumed,
        groups: judged.groups,
        measures,
        latencies,
        reached: watch
            .reached
            .map(|reached| reached.finish(judged.over_budget.is_some()))
            .unwrap_or_default(),
        findings: judged.findings,
        plan,
        record,
    }
}

/// The planned faults that never took effect: which, on which nodes, and when.
fn idle_faults(report: &Report) -> Vec<String> {
    let idle = report.faults.iter().filter(|fault| !fault.fired);
    let lines = idle.map(|fault| {
        let at = show_duration(Duration::from_nanos(fault.from.0));
        format!("{} at {at}", fault.name)
    });
    lines.collect()
}

/// What a good verdict does not say.
fn untested(idle_faults: &[String], judged: &Judged) -> Vec<String> {
    let faults = idle_faults.iter().map(|fault| format!("{fault} took no effect"));
    let has_contract = judged.promised > 0 || judged.totals.consumed > 0;
    let contract = (!has_contract).then(|| NO_CONTRACT.to_owned());
    let budget = judged.over_budget.as_ref().map(|how| format!("{OVER_BUDGET} {how}"));
    faults.chain(contract).chain(budget).collect()
}

/// Everybody who watches a trial.
struct Watch {
    checks: Checks,
    own: Option<OwnWatch>,
    timer: Timer,
    reached: Option<Reached>,
    metrics: Option<Metrics>,
}

impl Observer for Watch {
    fn fact(&mut self, at: At, node: NodeId, event: &Event) {
        self.checks.fact(at, node, event);
        self.timer.fact(event);
        if let Some(reached) = &mut self.reached {
            reached.fact(event);
        }
        if let Some(own) = &mut self.own {
            own.fact(event);
        }
        if let Some(metrics) = &mut self.metrics {
            metrics.fact(at, node, event);
        }
    }

    fn entry(&mut self, entry: &Entry) {
        self.checks.entry(entry);
        self.timer.entry(entry);
        if let Some(reached) = &mut self.reached {
            reached.entry(&entry.what);
        }
        if let Some(own) = &mut self.own {
            own.entry(entry);
        }
        if let Some(metrics) = &mut self.metrics {
            metrics.entry(entry);
        }
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        self.checks.traffic(at, link, traffic);
        if let (Some(reached), Traffic::Returned(_, response)) = (&mut self.reached, traffic) {
            reached.answer(response);
        }
    }

    fn look(&mut self, at: At, awaited: &[NodeId], hindered: &[NodeId]) {
        self.checks.look(at, awaited, hindered);
    }

    fn segments(&mut self, node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]) {
        self.checks.segments(node, segments);
    }

    fn spins(&mut self, at: At, node: NodeId, wakes: u32) {
        self.checks.spins(at, node, wakes);
    }

    fn stored(&mut self, at: At, node: NodeId, bytes: u64, segments: u64) {
        if let Some(metrics) = &mut self.metrics {
            metrics.stored(at, node, bytes, segments);
        }
    }

    fn congested(&mut self, at: At) {
        self.checks.congested(at);
    }

    fn not_durable(&mut self, at: At, node: NodeId, partition: TopicPartition, offsets: Range<Offset>) {
        self.checks.not_durable(at, node, partition, offsets);
    }

    fn neglected(&mut self, at: At, node: NodeId, client: NodeId, how: Neglect) {
        self.checks.neglected(at, node, client, how);
    }

    fn settled(&self, _now: At) -> Result<(), Vec<String>> {
        self.checks.settled()
    }

    fn is_settled(&self, now: At) -> bool {
        self.checks.is_settled(now)
    }
}

/// The checks, to which programs of a user are workers if they promise what workers do.
fn standard_checks(scenario: &Scenario, own: &[OwnProgram]) -> Checks {
    let mut judged = scenario.clone();
    judged.workers.extend(own.iter().filter_map(OwnProgram::promise));
    Checks::new(&judged, &world::names_with(scenario, own)).with_own_programs(!own.is_empty())
}

/// The group of programs that each client node is of.
fn clients(names: &SortedMap<NodeId, String>) -> SortedMap<NodeId, String> {
    // A program is called `<group>/<number>`, and so are its clients; servers belong to no group.
    let group = |name: &String| name.split_once('/').map(|(group, _)| group.to_owned());
    let groups = names.iter().filter_map(|(id, name)| Some((*id, group(name)?)));
    groups.collect()
}

/// A violation outweighs a limit: what was seen before the cut was seen.
pub(crate) fn verdict(findings: &Findings, end: &End) -> Verdict {
    if let Some(worst) = findings.worst() {
        return Verdict::Violation {
            signature: worst.signature(),
        };
    }
    match end {
        End::Limit(limit) => Verdict::Inconclusive { reason: limit.clone() },
        End::NotSettled(missing) => Verdict::Inconclusive {
            reason: format!("it did not settle after the heal: {}", missing.join("; ")),
        },
        End::Settled => Verdict::Pass,
    }
}

fn record_of(
    scenario: &Scenario,
    seed: u64,
    judgement: &Judgement,
    judged: &Judged,
    report: &Report,
    (measures, untested): (&[Measured], &[String]),
    series: Series,
) -> RunRecord {
    let findings = finding_lines(&judged.findings);
    RunRecord {
        schema_version: SCHEMA_VERSION,
        build: env!("CARGO_PKG_VERSION").to_owned(),
        scenario: scenario.name.clone(),
        teaches: scenario.teaches.clone(),
        seed,
        verdict: judgement.word,
        signature: judgement.signature.clone(),
        title: judgement.signature.as_deref().and_then(title),
        evidence: judgement.evidence.clone(),
        digest: format!("{:016x}", report.digest),
        sim_seconds: report.sim_time.seconds(),
        events: report.events,
        totals: judged.totals,
        findings,
        measures: measures.to_vec(),
        untested: untested.to_vec(),
        usage: usage(scenario, report, &series),
        faults: series.faults,
        bucket_seconds: series.bucket_seconds,
        healed_at: series.healed_at,
        throughput: series.throughput,
        lag: series.lag,
        groups: series
            .groups
            .into_iter()
            .map(reports::record::GroupSeries::with_bounded_owners)
            .collect(),
        storage: series.storage,
        disk_size: scenario.cluster.hardware.disk_size,
        latencies: series.latencies,
    }
}

/// What the nodes' hardware did, as shares of the time from the first record until load and faults ended.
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

/// One line for each check and kind of ruling, with the first finding of that kind as its evidence.
fn finding_lines(findings: &Findings) -> Vec<FindingLine> {
    let mut lines: Vec<FindingLine> = Vec::new();
    for finding in findings.kept() {
        let (ruling, because, count) = match &finding.ruling {
            Ruling::Violation => ("violation", None, findings.violations(finding.check)),
            Ruling::Allowed(clause) => ("allowed", Some(clause.clone()), findings.allowed(finding.check)),
            Ruling::Unknown(reason) => ("unknown", Some(reason.clone()), findings.unknown(finding.check)),
        };
        let check = finding.check.id();
        if lines.iter().any(|line| line.check == check && line.ruling == ruling) {
            continue;
        }
        lines.push(FindingLine {
            check: check.to_owned(),
            name: finding.check.words().map(str::to_owned),
            ruling: ruling.to_owned(),
            because,
            count,
            evidence: finding.evidence.clone(),
            step: finding.at.step,
            time_ns: finding.at.time.0,
            witness: finding.witness.clone(),
        });
    }
    lines
}
