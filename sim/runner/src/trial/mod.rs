//! One trial: a scenario and a seed in, a verdict and a record out.

use core::time::Duration;
use std::path::PathBuf;
use std::sync::OnceLock;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use guard::Guard;
use reports::details::Details;
use reports::record::{FaultBand, Measured};
use sim_check::{Checks, Contract, Distinct, Finish, Judged};
use sim_events::checks::{Check, Findings};
use sim_events::history::{At, SimTime};
use sim_scenario::faults::target::EXTERNAL;
use sim_scenario::faults::{FaultPlan, Target};
use sim_scenario::nemesis;
use sim_scenario::scenario::{Scenario, Time};
use sim_world::gauge::Gauge;
use sim_world::program::OwnProgram;
use sim_world::world::external::{self, Gateway, Site};
use sim_world::world::{self, End, Report, Setup};

use crate::follow::with_logged;
use crate::observers::causes::Causes;
use crate::observers::journey::{Journey, NoSuchRecord, RecordSelector, Station};
use crate::observers::metrics::{Conditions, Gatherer, Length, Metrics, SendTimes, Series, Stopwatch, objective};
use crate::observers::observation::Observation;
use crate::observers::reached::Reached;
use crate::observers::timeline::{self, Recorder};

mod fan_out;
mod figures;
pub mod fresh;
mod from_wire;
pub mod outcome;
pub(crate) mod own_checks;
mod record;
pub mod records;
#[cfg(test)]
mod tests;

pub use sim_events::checks::Word;

pub use crate::trace::{Event as HistoryEvent, Happened, History, Partition, Read, Sent, Worked};
use fan_out::FanOut;
pub use fresh::on_fresh_thread;
use from_wire::FromWire;
use outcome::limits::Seen;
use outcome::{Guests, IdleFault, Unenforced, Warning};
pub use outcome::{Judgement, Outcome, Verdict};
pub use own_checks::View;
use own_checks::{OwnChecks, OwnWatch};
use records::RecordTable;

/// Selects what [`run`] collects in addition to the verdict.
#[derive(Clone, Copy, Default, Debug)]
pub struct Wanted<'a> {
    /// Fill [`Outcome::record`], which has the time series for plots.
    pub record: bool,
    /// Add throughput, peak lag and recovery times to [`Outcome::details`]. `record` implies this.
    pub figures: bool,
    /// Fill [`Outcome::timeline`] with the events that the report shows. It needs `record`.
    pub timeline: bool,
    /// Log every event through `tracing`.
    pub trace: bool,
    /// Fill [`Outcome::reached`] with the kinds of event and the error codes that occurred.
    pub reached: bool,
    /// Fingerprint the trial's real programs even if it passes.
    pub fingerprint: bool,
    /// Gets what became of each record.
    #[doc(hidden)]
    pub records: Option<&'a OnceLock<RecordTable>>,
    /// Reports the trial's progress, and lets another thread stop it.
    pub gauge: Option<&'a Gauge>,
}

impl Wanted<'_> {
    /// What the files of a trial are made from.
    #[doc(hidden)]
    pub fn files() -> Wanted<'static> {
        Wanted {
            record: true,
            timeline: true,
            ..Wanted::default()
        }
    }
}

/// Runs one trial.
#[must_use]
pub fn run(scenario: &Scenario, seed: u64, wanted: Wanted<'_>) -> Outcome {
    let scenario = &*scenario.case(seed);
    on_fresh_thread(|| run_planned(scenario, Own::NONE, seed, nemesis::plan(scenario, seed), wanted))
}

/// Runs one trial, and follows single records through it until `gauge` stops it.
pub fn follow(
    scenario: &Scenario,
    programs: &[OwnProgram],
    seed: u64,
    selector: RecordSelector,
    gauge: Option<&Gauge>,
) -> Result<Vec<Station>, NoSuchRecord> {
    let scenario = &*scenario.case(seed);
    let wanted = Wanted {
        gauge,
        ..Wanted::default()
    };
    let (own, names) = (Own { programs, checks: None }, world::names(scenario, programs));
    let observers = FanOut {
        journey: Some(Journey::new(selector, names.clone())),
        ..observers(scenario, own, names, wanted)
    };
    let (_, observers) = simulate(
        scenario,
        programs,
        seed,
        &nemesis::plan(scenario, seed),
        wanted,
        observers,
    );
    observers.journey.expect("it was set above").finish()
}

/// Runs a trial that is not deterministic: `leak` gives something that the seed does not decide, such as the order of a
/// randomly seeded map, and moves every fault by that, at most a microsecond. It proves that comparing digests finds
/// such a leak.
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
    let (mut outcome, skips_events) = run_attending(scenario, own, seed, plan, wanted, &[]);
    if skips_events
        && let Some((record, timeline)) = outcome.record.as_ref().zip(outcome.timeline.as_ref())
        && let Some(moments) = timeline::missing_moments(record, timeline)
    {
        // The seed repeats, so a second run can record what led to the findings. The gauge may cut it off earlier.
        let again = || run_attending(scenario, own, seed, outcome.plan.clone(), wanted, &moments).0;
        let again = on_fresh_thread(again);
        if again.digest == outcome.digest {
            outcome.timeline = again.timeline;
        }
    }
    outcome
}

/// Runs a trial whose timeline has the routine events around `moments`. Also returns whether it skips others.
fn run_attending(
    scenario: &Scenario,
    own: Own<'_>,
    seed: u64,
    plan: FaultPlan,
    wanted: Wanted<'_>,
    moments: &[At],
) -> (Outcome, bool) {
    let names = world::names(scenario, own.programs);
    let mut observers = observers(scenario, own, names.clone(), wanted);
    // A trace and a user's code would notice a second run.
    let can_repeat = !wanted.trace && own.programs.is_empty() && own.checks.is_none();
    let timeline = observers.timeline.as_mut().filter(|_| can_repeat);
    let skips_events = timeline.is_some_and(|timeline| timeline.skip_quiet_spans(scenario, &plan, moments));
    let is_logged = observers.timeline.is_some() && !own.programs.is_empty();
    let run = || simulate(scenario, own.programs, seed, &plan, wanted, observers);
    let (mut ran, logged) = if is_logged {
        with_logged(run)
    } else {
        (run(), Vec::new())
    };
    if let Some(timeline) = &mut ran.1.timeline {
        timeline.add_logged(logged);
    }
    let guests = if own.checks.is_some() {
        Guests::Rust
    } else {
        Guests::None
    };
    let outcome = conclude(scenario, guests, &names, (seed, plan), wanted, ran, None);
    (outcome, skips_events)
}

/// Gives the findings about real programs their identities.
pub type Identify = fn(&mut Outcome, &Scenario, &[Distinct], &Report);

/// What a trial with real clients has besides.
struct RealClients {
    observation: Box<Observation>,
    identify: Identify,
}

/// Runs one trial with real clients, or its replay, on this thread. `scenario` is the case of the seed.
pub fn run_real(
    scenario: &Scenario,
    seed: u64,
    site: &Site,
    gateway: &mut dyn Gateway,
    wanted: Wanted<'_>,
    identify: Identify,
) -> Outcome {
    let (mut plan, names) = (nemesis::plan(scenario, seed), external::names(scenario));
    let clients = external::real_clients(scenario);
    let (command, instances) = clients.split_first().expect("the command has a node");
    let mut contract = Contract::of(scenario, &names).with_real_clients(scenario, *command, instances);
    contract.has_real_brokers = gateway.has_real_brokers();
    let mut observers = FanOut {
        checks: with_records(Checks::of(&contract), scenario, wanted),
        ..observers(scenario, Own::NONE, names.clone(), wanted)
    };
    if let Some(send_times) = &mut observers.send_times {
        let host_start = scenario.wall_clock.filter(|_| scenario.time != Some(Time::Virtual));
        send_times.set_real_clients(&clients, host_start);
    }
    let mut observers = FromWire::new(observers, scenario.cluster.first_client());
    let real = names.iter().filter(|(node, _)| contract.real_clients.contains(node));
    observers.observation = Some(Observation::of(
        real.map(|(node, name)| (*node, name.clone())).collect(),
    ));
    let (report, injected, mut observers) =
        external::run(setup(scenario, seed, &plan, wanted), site, gateway, observers);
    plan.extend(injected);
    let observation = Box::new(observers.observation.take().expect("it was set above"));
    let mut observers = observers.finish();
    let output = gateway.take_output();
    if let Some(timeline) = &mut observers.timeline {
        timeline.add_printed(&output);
    }
    observers.checks.set_output(output);
    let ran = (report, observers);
    let guests = Guests::RealClients;
    let real = RealClients { observation, identify };
    conclude(scenario, guests, &names, (seed, plan), wanted, ran, Some(real))
}

/// Judges a trial that has run.
fn conclude(
    scenario: &Scenario,
    guests: Guests,
    names: &SortedMap<NodeId, String>,
    (seed, plan): (u64, FaultPlan),
    wanted: Wanted<'_>,
    (report, mut observers): (Report, FanOut),
    real: Option<RealClients>,
) -> Outcome {
    let (mut observation, identify) = real.map(|real| (real.observation, real.identify)).unzip();
    let first_fault = report
        .faults
        .iter()
        .filter(|fault| fault.fired)
        .map(|fault| fault.from)
        .min();
    let (times, untimed) = match observers.send_times {
        Some(send_times) => send_times.finish(observers.timer.finish(), &mut observers.checks),
        None => (observers.timer.finish(), Vec::new()),
    };
    let (latencies, waits) = (times.latencies(), times.waits.clone());
    let model = observers.checks.view();
    let mut series = observers
        .metrics
        .map(|metrics| metrics.finish(model, conditions(scenario, &plan, &report), report.sim_time, times));
    let needs_sends = series.as_ref().is_some_and(Series::needs_sends);
    let checks = observers.checks.with_records(|records| records.sends |= needs_sends);
    let mut judged = checks.with_first_fault(first_fault).finish(Finish {
        settled: report.end == End::Settled,
        cut_off: match &report.end {
            End::Limit(limit) => Some(limit.clone()),
            End::Settled | End::NotSettled(_) => None,
        },
        logs: &report.logs,
    });
    if let Some(series) = &mut series {
        let mut records = core::mem::take(&mut judged.records);
        series.add_records(&mut records);
        if let Some(table) = wanted.records {
            table.get_or_init(|| RecordTable::new(records, &judged.load.unsent, series, names));
        }
    }
    if let Some(observation) = &mut observation {
        observation.compared.clone_from(&judged.compared);
    }
    if let Some(own) = observers.own {
        own.finish(&mut judged.findings);
    }
    let undecided = apply_allowances(scenario, &report, &mut judged);
    let length = Length {
        duration: scenario.duration,
        end: report.sim_time,
        is_cut_off: matches!(report.end, End::Limit(_)),
    };
    let measures = series
        .as_ref()
        .map_or_else(Vec::new, |series| measure(scenario, series, length));
    // A measure with a value was judged as far as it can be. Its requirement says that it is not checked.
    let open_measure = measures
        .iter()
        .find(|measured| measured.is_met.is_none() && measured.value.is_none());
    let open_measure = open_measure.map(|measured| format!("a measure could not be judged: {}", measured.evidence));
    let unjudged = undecided.clone();
    let undecided = undecided.or(open_measure);
    let verdict = Verdict::of(&judged.findings, undecided.clone());

    let mut warnings = warnings(scenario, &plan, &report, &judged, &observers.causes, names);
    warnings.extend(untimed.iter().map(|topic| Warning::NotChecked(topic.to_string())));
    warnings.extend(Unenforced::all(scenario, guests).map(Warning::Unenforced));

    let reached = observers
        .reached
        .map(|reached| reached.finish(judged.over_budget.is_some()));
    let mut details = observers.causes.details(&judged.account);
    details.checked = judged.checked.take();
    details.account = judged.account;
    details.slow_shutdown.clone_from(&report.slow_shutdown);
    note_findings(&mut details, &judged.findings);
    let seen = Seen {
        findings: &judged.findings,
        measured: &measures,
        account: &details.account,
        is_cut_off: length.is_cut_off,
    };
    let judgement = Judgement::without(scenario, seen, &verdict, |_| false);
    let failed_check = judgement
        .cause
        .as_ref()
        .and_then(outcome::Signature::check)
        .filter(|_| !judgement.word.is_as_expected());
    details.failed_check = failed_check.map(|check| check.words().unwrap_or(check.id()).to_owned());
    let mut outcome = Outcome {
        seed,
        judgement,
        verdict,
        findings: judged.findings,
        plan,
        idle_faults: warnings
            .iter()
            .filter_map(Warning::idle_fault)
            .map(ToString::to_string)
            .collect(),
        untested: warnings.iter().map(ToString::to_string).collect(),
        warnings,
        details,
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
        reached: reached.unwrap_or_default(),
        record: None,
        timeline: None,
        programs: None,
        fired: report.faults.iter().map(|fault| fault.fired).collect(),
        observation,
        identities: Default::default(),
    };
    outcome.identities.is_cut_off = length.is_cut_off;
    let activity = &observers.causes.activity;
    let clients = clients(names);
    let faults = outcome::faults::injected(
        scenario,
        &outcome.plan,
        &report.faults,
        activity,
        &judged.load,
        &clients,
    );
    let trial = outcome::requirements::Trial {
        faults: &faults,
        activity,
        pending: outcome::pending::Pending {
            scenario,
            plan: &outcome.plan,
            results: &report.faults,
            waits: &waits,
            account: &outcome.details.account,
        },
        scenario,
        outcome: &outcome,
        guests,
        undecided: unjudged.as_deref(),
        distinct: &judged.distinct,
        compared: &judged.compared,
        invariants: &judged.invariants,
    };
    outcome.details.requirements = trial.requirements();
    if let Some(identify) = identify {
        outcome.identities.undecided = undecided;
        identify(&mut outcome, scenario, &judged.distinct, &report);
        let focused = outcome.identities.focused().and_then(|one| one.finding.as_ref());
        let distinct = judged.distinct.into_iter().find(|one| Some(&one.finding) == focused);
        judged.sequences.splice(..0, distinct.and_then(|one| one.sequence));
    }
    if let Some(series) = series.as_ref().filter(|_| wanted.figures || wanted.record) {
        figures::add_figures(&mut outcome, series, scenario, &faults);
    }
    if let Some(series) = series.filter(|_| wanted.record) {
        let record = record::record_of(scenario, &outcome, judged.totals, &judged.load, &report, series);
        outcome.timeline = observers
            .timeline
            .map(|recorder| Box::new(recorder.finish(&record, &judged.sequences, &judged.lost)));
        outcome.record = Some(record);
    }
    if wanted.timeline {
        outcome.details.replicas = observers.causes.replicas();
    }
    outcome
}

/// Allows the checks that the scenario names, and returns why the trial is inconclusive, if it is.
fn apply_allowances(scenario: &Scenario, report: &Report, judged: &mut Judged) -> Option<String> {
    let has_stalled = scenario.is_judged_from_wire() && judged.findings.violations(Check::StalledConsumer) > 0;
    for check in scenario.allow.iter().filter_map(|id| Check::from_name(id)) {
        judged.findings.allow(check, "`allow` names this check");
    }
    // Where a stall is allowed, so is that the program never catches up.
    let is_explained = judged.is_explained || has_stalled;
    match &report.end {
        End::Limit(limit) => Some(limit.clone()),
        _ if judged.undecided.is_some() => judged.undecided.take(),
        // If it is explained, findings about clients say why it did not settle.
        End::NotSettled(missing) if !is_explained => {
            Some(format!("it did not settle after the heal: {}", missing.join("; ")))
        }
        End::NotSettled(_) | End::Settled => None,
    }
}

fn measure(scenario: &Scenario, series: &Series, length: Length) -> Vec<Measured> {
    let measured = |measure| {
        if scenario.is_judged_from_wire() {
            series.measured_from_wire(measure, length)
        } else {
            series.measured(measure, length)
        }
    };
    scenario.measures.iter().map(measured).collect()
}

/// What the trial left untested.
fn warnings(
    scenario: &Scenario,
    plan: &FaultPlan,
    report: &Report,
    judged: &Judged,
    causes: &Causes,
    names: &SortedMap<NodeId, String>,
) -> Vec<Warning> {
    let mut warnings = idle_faults(plan, report);
    warnings.extend(report.absences.iter().cloned().map(Warning::Absent));
    warnings.extend(report.cold_start.clone().map(Warning::ColdStart));
    warnings.extend(report.failed_commands.iter().cloned().map(Warning::FailedCommand));
    if judged.promised == 0 && judged.totals.consumed == 0 {
        warnings.push(Warning::NoContract);
    }
    if !matches!(report.end, End::Limit(_)) {
        let starved = causes.starved(scenario, &clients(names));
        warnings.extend(starved.iter().map(|name| Warning::NotConsumed(name.to_string())));
    }
    warnings.extend(judged.over_budget.clone().map(Warning::OverBudget));
    warnings.extend(judged.warnings.iter().cloned().map(Warning::Pipeline));
    warnings.extend(judged.unchecked.iter().cloned().map(Warning::NotChecked));
    warnings
}

fn note_findings(details: &mut Details, findings: &Findings) {
    for weakness in findings.weaknesses() {
        details.count_weakness(weakness.name(), weakness.link(), 1);
    }
    for (check, rule) in findings.violated_rules() {
        let rules = details.violated_rules.entry(check.id().to_owned()).or_default();
        rules.insert(rule.to_owned());
    }
}

fn conditions(scenario: &Scenario, plan: &FaultPlan, report: &Report) -> Conditions {
    let fired = report.faults.iter().zip(plan).filter(|(fault, _)| fault.fired);
    let bands = fired.map(|(fault, planned)| FaultBand {
        name: fault.name.clone(),
        from: fault.from.seconds(),
        to: if planned.fault.is_over_at_once() {
            fault.from
        } else {
            fault.to
        }
        .seconds(),
    });
    Conditions::of(scenario, bands.collect())
}

fn observers(scenario: &Scenario, own: Own<'_>, names: SortedMap<NodeId, String>, wanted: Wanted<'_>) -> FanOut {
    let clients = clients(&names);
    let has_series = wanted.record || !scenario.measures.is_empty();
    let zones = names
        .iter()
        .filter_map(|(node, name)| Some((*node, scenario.zone_of(name)?.to_owned())));
    let zones = zones.collect();
    let warm_up = SimTime::after(scenario.warm_up);
    let is_from_wire = scenario.is_judged_from_wire();
    let tolerated = scenario.allow.iter().chain(scenario.expect.names());
    FanOut {
        checks: with_records(standard_checks(scenario, own.programs, &names), scenario, wanted),
        tolerated: tolerated.filter_map(|name| Check::from_name(name)).collect(),
        timer: Stopwatch::new(warm_up, clients.clone(), has_series || is_from_wire)
            .until(SimTime::after(scenario.duration)),
        send_times: is_from_wire.then(|| SendTimes::new(warm_up, clients.clone())),
        causes: Causes::default(),
        own: own.checks.map(|checks| OwnWatch::new(checks, &names)),
        reached: wanted.reached.then(Reached::default),
        timeline: (wanted.record && wanted.timeline).then(|| Recorder::new(names.clone(), scenario)),
        metrics: has_figures(scenario, wanted).then(|| {
            Gatherer::new(Metrics::BUCKET, clients)
                .with_names(names)
                .with_zones(zones)
                .with_details(wanted.record, &scenario.measures)
        }),
        journey: None,
    }
}

fn has_figures(scenario: &Scenario, wanted: Wanted<'_>) -> bool {
    wanted.record || wanted.figures || wanted.records.is_some() || !scenario.measures.is_empty()
}

/// Has the checks note what the figures and the export need to know of each record.
fn with_records(checks: Checks, scenario: &Scenario, wanted: Wanted<'_>) -> Checks {
    checks.with_records(|records| {
        records.delays = has_figures(scenario, wanted);
        let measures = scenario.measures.iter();
        records.objectives = measures
            .filter_map(|measure| objective(measure, SimTime::after(scenario.warm_up)))
            .collect();
        records.sends = wanted.records.is_some();
        records.readings = wanted.records.is_some();
    })
}

/// Runs the world, with programs cut off from the real one.
fn simulate(
    scenario: &Scenario,
    programs: &[OwnProgram],
    seed: u64,
    plan: &FaultPlan,
    wanted: Wanted<'_>,
    observers: FanOut,
) -> (Report, FanOut) {
    let setup = setup(scenario, seed, plan, wanted);
    let readable: Vec<PathBuf> = programs.iter().flat_map(|program| program.readable.clone()).collect();
    let _guard = Guard::new(&readable);
    if !scenario.is_judged_from_wire() {
        return world::run(setup, programs, observers);
    }
    let (report, observers) = world::run(
        setup,
        programs,
        FromWire::new(observers, scenario.cluster.first_client()),
    );
    (report, observers.finish())
}

fn setup<'a>(scenario: &'a Scenario, seed: u64, plan: &'a FaultPlan, wanted: Wanted<'a>) -> Setup<'a> {
    Setup {
        scenario,
        plan,
        seed,
        trace: wanted.trace,
        gauge: wanted.gauge,
    }
}

/// The planned faults that never took effect.
fn idle_faults(plan: &FaultPlan, report: &Report) -> Vec<Warning> {
    let idle = report.faults.iter().zip(plan).filter(|(fault, _)| !fault.fired);
    let idle = idle.map(|(fault, planned)| IdleFault {
        name: format!("{} at {}", fault.name, fault.from),
        planned: format!(
            "{} at {}",
            planned.fault.text(&Target::to_string),
            SimTime::after(planned.at)
        ),
        is_reached: !matches!(report.end, End::Limit(_)) || fault.from <= report.sim_time,
    });
    idle.map(Warning::IdleFault).collect()
}

/// The checks, to which programs of a user are workers if they promise what workers do.
fn standard_checks(scenario: &Scenario, own: &[OwnProgram], names: &SortedMap<NodeId, String>) -> Checks {
    let mut judged = scenario.clone();
    judged.workers.extend(own.iter().filter_map(OwnProgram::promise));
    Checks::new(&judged, names).with_own_programs(!own.is_empty())
}

/// The group of programs that each client node is of.
fn clients(names: &SortedMap<NodeId, String>) -> SortedMap<NodeId, String> {
    // A program is called `<group>/<number>`, and so are its clients; servers belong to no group.
    let group = |name: &String| match name.split_once('/') {
        Some((group, _)) => Some(group.to_owned()),
        None => (name == EXTERNAL).then(|| name.clone()),
    };
    let groups = names.iter().filter_map(|(id, name)| Some((*id, group(name)?)));
    groups.collect()
}
