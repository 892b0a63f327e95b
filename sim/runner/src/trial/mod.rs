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
use sim_world::world::external::{self, Gateway, GatewayLocation};
use sim_world::world::{self, End, Report, Setup};

use crate::follow::with_logged;
use crate::observers::causes::Causes;
use crate::observers::journey::{Journey, JourneyStep, NoSuchRecord, RecordSelector};
use crate::observers::metrics::{BUCKET, Conditions, Gatherer, Length, SendTimes, Series, Stopwatch, objective};
use crate::observers::observation::Observation;
use crate::observers::reached::Reached;
use crate::observers::timeline::{self, Recorder};

mod fan_out;
mod figures;
pub mod fresh;
mod from_wire;
pub mod outcome;
mod record;
pub mod records;
#[cfg(test)]
mod tests;
pub(crate) mod user_checks;

pub use sim_events::checks::Word;

pub use crate::trace::{Event as HistoryEvent, Happened, History, Partition, Read, Sent, Worked};
use fan_out::FanOut;
pub use fresh::on_fresh_thread;
use from_wire::FromWire;
use outcome::limits::LimitInputs;
use outcome::{ExtraClients, IdleFault, Unenforced, Warning};
pub use outcome::{Judgement, Outcome, Verdict};
use records::RecordTable;
pub use user_checks::View;
use user_checks::{UserCheckRunner, UserChecks};

/// Selects what [`run`] collects in addition to the verdict.
#[derive(Clone, Copy, Default, Debug)]
pub struct Wanted<'a> {
    /// Fill [`Outcome::record`], which has the time series for plots.
    pub record: bool,
    /// Add throughput, peak lag and recovery times to [`Outcome::details`]. `record` implies this.
    pub figures: bool,
    /// Fill [`Outcome::timeline`] with the events that the report shows. Requires `record`.
    pub timeline: bool,
    /// Log every event through `tracing`.
    pub trace: bool,
    /// Fill [`Outcome::reached`] with the kinds of event and the error codes that occurred.
    pub reached: bool,
    /// Fingerprint the trial's real programs even if it passes.
    pub fingerprint: bool,
    /// If set, receives the outcome of each record.
    #[doc(hidden)]
    pub records: Option<&'a OnceLock<RecordTable>>,
    /// Reports the trial's progress, and lets another thread stop it.
    pub gauge: Option<&'a Gauge>,
}

impl Wanted<'_> {
    /// The options that collect everything needed to write a trial's files.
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
pub fn run(scenario: &Scenario, seed: u64, options: Wanted<'_>) -> Outcome {
    let scenario = &*scenario.case(seed);
    on_fresh_thread(|| run_planned(scenario, UserCode::NONE, seed, nemesis::plan(scenario, seed), options))
}

/// Runs one trial, and follows single records through it until `gauge` stops it.
pub fn follow(
    scenario: &Scenario,
    programs: &[OwnProgram],
    seed: u64,
    selector: RecordSelector,
    gauge: Option<&Gauge>,
) -> Result<Vec<JourneyStep>, NoSuchRecord> {
    let scenario = &*scenario.case(seed);
    let options = Wanted {
        gauge,
        ..Wanted::default()
    };
    let (user, names) = (UserCode { programs, checks: None }, world::names(scenario, programs));
    let observers = FanOut {
        journey: Some(Journey::new(selector, names.clone())),
        ..observers(scenario, user, names, options)
    };
    let (_, observers) = simulate(
        scenario,
        programs,
        seed,
        &nemesis::plan(scenario, seed),
        options,
        observers,
    );
    observers.journey.expect("it was set above").finish()
}

/// Runs a deliberately nondeterministic trial, to test that comparing digests detects this. `leak` returns a value that
/// the seed does not control, such as the order of a randomly seeded map, and every fault is delayed by that value, at
/// most a microsecond.
pub fn run_with_leak(scenario: &Scenario, seed: u64, leak: fn() -> u64) -> Outcome {
    let mut plan = nemesis::plan(scenario, seed);
    for planned in &mut plan {
        planned.at += Duration::from_nanos(leak() % 1_000);
    }
    on_fresh_thread(|| run_planned(scenario, UserCode::NONE, seed, plan, Wanted::default()))
}

/// A user's programs and checks.
#[derive(Clone, Copy)]
pub(crate) struct UserCode<'a> {
    pub(crate) programs: &'a [OwnProgram],
    /// `None` if the trial has no user code.
    pub(crate) checks: Option<&'a UserChecks>,
}

impl UserCode<'_> {
    const NONE: UserCode<'static> = UserCode {
        programs: &[],
        checks: None,
    };
}

pub(crate) fn run_planned(
    scenario: &Scenario,
    user: UserCode<'_>,
    seed: u64,
    plan: FaultPlan,
    options: Wanted<'_>,
) -> Outcome {
    let (mut outcome, skips_events) = run_recording_around(scenario, user, seed, plan, options, &[]);
    if skips_events
        && let Some((record, timeline)) = outcome.record.as_ref().zip(outcome.timeline.as_ref())
        && let Some(moments) = timeline::missing_moments(record, timeline)
    {
        // The trial is deterministic, so a second run can record what led to the findings. The gauge may stop that run
        // early, hence the digest check.
        let again = || run_recording_around(scenario, user, seed, outcome.plan.clone(), options, &moments).0;
        let again = on_fresh_thread(again);
        if again.digest == outcome.digest {
            outcome.timeline = again.timeline;
        }
    }
    outcome
}

/// Runs a trial whose timeline records the routine events around `moments`. Also returns whether it skipped others.
fn run_recording_around(
    scenario: &Scenario,
    user: UserCode<'_>,
    seed: u64,
    plan: FaultPlan,
    options: Wanted<'_>,
    moments: &[At],
) -> (Outcome, bool) {
    let names = world::names(scenario, user.programs);
    let mut observers = observers(scenario, user, names.clone(), options);
    // Skipped events need a second run to recover, which would print a trace twice or run a user's code twice.
    let can_repeat = !options.trace && user.programs.is_empty() && user.checks.is_none();
    let timeline = observers.timeline.as_mut().filter(|_| can_repeat);
    let skips_events = timeline.is_some_and(|timeline| timeline.skip_quiet_spans(scenario, &plan, moments));
    let is_logged = observers.timeline.is_some() && !user.programs.is_empty();
    let run = || simulate(scenario, user.programs, seed, &plan, options, observers);
    let (mut ran, logged) = if is_logged {
        with_logged(run)
    } else {
        (run(), Vec::new())
    };
    if let Some(timeline) = &mut ran.1.timeline {
        timeline.add_logged(logged);
    }
    let client_kind = if user.checks.is_some() {
        ExtraClients::Rust
    } else {
        ExtraClients::None
    };
    let outcome = conclude(scenario, client_kind, &names, (seed, plan), options, ran, None);
    (outcome, skips_events)
}

/// A function that assigns identities to the findings about real programs.
pub type Identify = fn(&mut Outcome, &Scenario, &[Distinct], &Report);

/// The additional state of a trial with real clients.
struct RealClients {
    observation: Box<Observation>,
    identify: Identify,
}

/// Runs one trial with real clients, or its replay, on this thread. `scenario` must be the case for `seed`.
pub fn run_real(
    scenario: &Scenario,
    seed: u64,
    location: &GatewayLocation,
    gateway: &mut dyn Gateway,
    options: Wanted<'_>,
    identify: Identify,
) -> Outcome {
    let (mut plan, names) = (nemesis::plan(scenario, seed), external::names(scenario));
    let clients = external::real_clients(scenario);
    let (command, instances) = clients.split_first().expect("the command has a node");
    let mut contract = Contract::of(scenario, &names).with_real_clients(scenario, *command, instances);
    contract.has_real_brokers = gateway.has_real_brokers();
    let mut observers = FanOut {
        checks: with_records(Checks::of(&contract), scenario, options),
        ..observers(scenario, UserCode::NONE, names.clone(), options)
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
        external::run(setup(scenario, seed, &plan, options), location, gateway, observers);
    plan.extend(injected);
    let observation = Box::new(observers.observation.take().expect("it was set above"));
    let mut observers = observers.finish();
    let output = gateway.take_output();
    if let Some(timeline) = &mut observers.timeline {
        timeline.add_printed(&output);
    }
    observers.checks.set_output(output);
    let ran = (report, observers);
    let client_kind = ExtraClients::RealClients;
    let real = RealClients { observation, identify };
    conclude(scenario, client_kind, &names, (seed, plan), options, ran, Some(real))
}

/// Judges a trial that has run.
fn conclude(
    scenario: &Scenario,
    client_kind: ExtraClients,
    names: &SortedMap<NodeId, String>,
    (seed, plan): (u64, FaultPlan),
    options: Wanted<'_>,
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
        if let Some(table) = options.records {
            table.get_or_init(|| RecordTable::new(records, &judged.load.unsent, series, names));
        }
    }
    if let Some(observation) = &mut observation {
        observation.compared.clone_from(&judged.compared);
    }
    if let Some(user) = observers.own {
        user.finish(&mut judged.findings);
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
    // Only a measure without a value makes the trial inconclusive. An undecided measure with a value is reported as a
    // requirement that was not checked.
    let open_measure = measures
        .iter()
        .find(|measured| measured.is_met.is_none() && measured.value.is_none());
    let open_measure = open_measure.map(|measured| format!("a measure could not be judged: {}", measured.evidence));
    let unjudged = undecided.clone();
    let undecided = undecided.or(open_measure);
    let verdict = Verdict::of(&judged.findings, undecided.clone());

    let mut warnings = warnings(scenario, &plan, &report, &judged, &observers.causes, names);
    warnings.extend(untimed.iter().map(|topic| Warning::NotChecked(topic.to_string())));
    warnings.extend(Unenforced::all(scenario, client_kind).map(Warning::Unenforced));

    let reached = observers
        .reached
        .map(|reached| reached.finish(judged.over_budget.is_some()));
    let mut details = observers.causes.details(&judged.counts);
    details.checked = judged.checked.take();
    details.account = judged.counts;
    details.slow_shutdown.clone_from(&report.slow_shutdown);
    note_findings(&mut details, &judged.findings);
    let seen = LimitInputs {
        findings: &judged.findings,
        measured: &measures,
        counts: &details.account,
        is_cut_off: length.is_cut_off,
    };
    let judgement = Judgement::ignoring_accepted(scenario, seen, &verdict, |_| false);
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
        pending: outcome::pending::PendingHarm {
            scenario,
            plan: &outcome.plan,
            results: &report.faults,
            waits: &waits,
            counts: &outcome.details.account,
        },
        scenario,
        outcome: &outcome,
        extra_clients: client_kind,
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
    if let Some(series) = series.as_ref().filter(|_| options.figures || options.record) {
        figures::add_figures(&mut outcome, series, scenario, &faults);
    }
    if let Some(series) = series.filter(|_| options.record) {
        let record = record::record_of(scenario, &outcome, judged.totals, &judged.load, &report, series);
        outcome.timeline = observers
            .timeline
            .map(|recorder| Box::new(recorder.finish(&record, &judged.sequences, &judged.lost)));
        outcome.record = Some(record);
    }
    if options.timeline {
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
    // If a stall is allowed, it also explains why the program never catches up.
    let is_explained = judged.is_explained || has_stalled;
    match &report.end {
        End::Limit(limit) => Some(limit.clone()),
        _ if judged.undecided.is_some() => judged.undecided.take(),
        // An explained failure to settle is not inconclusive, because findings about the clients already say why.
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

/// Warnings about what the trial left untested.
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
    if judged.guaranteed == 0 && judged.totals.consumed == 0 {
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
        to: if planned.fault.is_transient() {
            fault.from
        } else {
            fault.to
        }
        .seconds(),
    });
    Conditions::of(scenario, bands.collect())
}

fn observers(scenario: &Scenario, user: UserCode<'_>, names: SortedMap<NodeId, String>, options: Wanted<'_>) -> FanOut {
    let clients = clients(&names);
    let has_series = options.record || !scenario.measures.is_empty();
    let zones = names
        .iter()
        .filter_map(|(node, name)| Some((*node, scenario.zone_of(name)?.to_owned())));
    let zones = zones.collect();
    let warm_up = SimTime::after(scenario.warm_up);
    let is_from_wire = scenario.is_judged_from_wire();
    let tolerated = scenario.allow.iter().chain(scenario.expect.names());
    FanOut {
        checks: with_records(standard_checks(scenario, user.programs, &names), scenario, options),
        tolerated: tolerated.filter_map(|name| Check::from_name(name)).collect(),
        timer: Stopwatch::new(warm_up, clients.clone(), has_series || is_from_wire)
            .until(SimTime::after(scenario.duration)),
        send_times: is_from_wire.then(|| SendTimes::new(warm_up, clients.clone())),
        causes: Causes::default(),
        own: user.checks.map(|checks| UserCheckRunner::new(checks, &names)),
        reached: options.reached.then(Reached::default),
        timeline: (options.record && options.timeline).then(|| Recorder::new(names.clone(), scenario)),
        metrics: has_figures(scenario, options).then(|| {
            Gatherer::new(BUCKET, clients)
                .with_names(names)
                .with_zones(zones)
                .with_details(options.record, &scenario.measures)
        }),
        journey: None,
    }
}

fn has_figures(scenario: &Scenario, options: Wanted<'_>) -> bool {
    options.record || options.figures || options.records.is_some() || !scenario.measures.is_empty()
}

/// Configures the checks to track the per-record data that the figures and the CSV export need.
fn with_records(checks: Checks, scenario: &Scenario, options: Wanted<'_>) -> Checks {
    checks.with_records(|records| {
        records.delays = has_figures(scenario, options);
        let measures = scenario.measures.iter();
        records.objectives = measures
            .filter_map(|measure| objective(measure, SimTime::after(scenario.warm_up)))
            .collect();
        records.sends = options.records.is_some();
        records.readings = options.records.is_some();
    })
}

/// Runs the simulated world, with a guard that isolates programs from the real system.
fn simulate(
    scenario: &Scenario,
    programs: &[OwnProgram],
    seed: u64,
    plan: &FaultPlan,
    options: Wanted<'_>,
    observers: FanOut,
) -> (Report, FanOut) {
    let setup = setup(scenario, seed, plan, options);
    let readable: Vec<PathBuf> = programs.iter().flat_map(|program| program.readable.clone()).collect();
    let _guard = Guard::new(&readable);
    if !scenario.is_judged_from_wire() {
        return world::run(setup, programs, observers);
    }
    let observers = FromWire::new(observers, scenario.cluster.first_client());
    let (report, observers) = world::run(setup, programs, observers);
    (report, observers.finish())
}

fn setup<'a>(scenario: &'a Scenario, seed: u64, plan: &'a FaultPlan, options: Wanted<'a>) -> Setup<'a> {
    Setup {
        scenario,
        plan,
        seed,
        trace: options.trace,
        gauge: options.gauge,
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

/// The standard checks. A user's program is judged as a worker if it declares that it drains topics.
fn standard_checks(scenario: &Scenario, user: &[OwnProgram], names: &SortedMap<NodeId, String>) -> Checks {
    let mut judged = scenario.clone();
    judged.workers.extend(user.iter().filter_map(OwnProgram::promise));
    Checks::new(&judged, names).with_user_programs(!user.is_empty())
}

/// Maps each client node to the name of its group of programs.
fn clients(names: &SortedMap<NodeId, String>) -> SortedMap<NodeId, String> {
    // A program is called `<group>/<number>`, and so are its clients; servers belong to no group.
    let group = |name: &String| match name.split_once('/') {
        Some((group, _)) => Some(group.to_owned()),
        None => (name == EXTERNAL).then(|| name.clone()),
    };
    let groups = names.iter().filter_map(|(id, name)| Some((*id, group(name)?)));
    groups.collect()
}
