//! Turns a failure into an ordinary scenario.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::AcksSetting;
use reports::requirements::{self, Requirement, Requirements};
use sim_events::checks::Check;
use sim_runner::trial::outcome::{Limit, unmodelled_options};
use sim_scenario::scenario::measures::{Aggregate, Quantity};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::{CommitMode, Expectation, Measure, Scenario};
use sim_scenario::toml_file::error::ScenarioError;

use crate::clients::commits_record_in_progress;
use crate::disk_model::DiskModel;
use crate::failure::Failure;
use crate::faults::{MIN_PROCESSING, Script, UNREPLICATED};
use crate::kind::Kind;
use crate::layout::has_quorum;
use crate::load;
use crate::results::Load;
use crate::timing::{OUTLAST, Timeouts, has_short_retention, usual_delay};

/// The time for groups to form and commit the burst of `load::prime`, excluding `group.initial.rebalance.delay.ms`.
const START_UP: Duration = Duration::from_secs(18);
/// Normal lag and latency are measured for this long before the failure.
const CALM: Duration = Duration::from_secs(10);
/// A burst that is sent within this time after a failure begins joins the transaction that is open at that moment.
const ONSET: Duration = Duration::from_millis(10);
/// The load continues for this long after the failure.
const LOAD_AFTER_FAILURE: Duration = Duration::from_secs(25);

/// The scenario from which all cases derive: without faults, and with a steady load on every topic. Requirements that
/// it drops are added to `unchecked`.
pub(crate) fn base(scenario: &Scenario, notes: &mut Vec<String>, unchecked: &mut Requirements) -> Scenario {
    let mut base = Scenario {
        faults: Vec::new(),
        undrawn_faults: Vec::new(),
        nemesis: None,
        failure: None,
        compare: None,
        cases: None,
        expect: Expectation::Pass,
        at_least: BTreeMap::new(),
        counts_at_least: BTreeMap::new(),
        warm_start: true,
        warm_up: START_UP + Duration::from_millis(scenario.cluster.config.group_initial_rebalance_delay_ms),
        ..scenario.clone()
    };
    load::make_steady(&mut base);
    if scenario
        .producers
        .iter()
        .any(|producers| !producers.schedule.is_empty())
    {
        notes.push(
            "the table is for steady loads: each producer's mean rate, or its last rate if that is higher".into(),
        );
    }
    let unwritten = load::add_missing_producers(&mut base);
    load::hold_autoscalers(&mut base, notes);
    for option in unmodelled_options(scenario) {
        unchecked.set(option);
    }
    if !unwritten.is_empty() {
        base.assumed
            .push("topics without a producer are written with the Java client's defaults, such as acks=all".into());
    }
    // Check retention more often: brokers do so every five minutes by default, and a real failure can come at any point
    // of that cycle.
    if base.topics.iter().any(has_short_retention) {
        let interval = &mut base.cluster.config.log_retention_check_interval_ms;
        *interval = (*interval).min(CALM.as_millis() as u64);
    }
    let first_fault = scenario
        .faults
        .iter()
        .map(|fault| fault.at)
        .min()
        .unwrap_or(Duration::MAX);
    base.measures.clear();
    for measure in &scenario.measures {
        if measure.below.is_none() && measure.above.is_none() {
            continue;
        }
        let ends_early = measure
            .until
            .is_some_and(|until| until < scenario.duration || until == measure.from);
        let grows_with_time = matches!(
            measure.quantity,
            Quantity::Retried | Quantity::DeadLettered | Quantity::Stored | Quantity::Members | Quantity::MemberSeconds
        );
        if grows_with_time {
            notes.push(format!(
                "{measure} depends on the file's own duration, so only `trial run` checks it"
            ));
        } else if measure.from > first_fault || ends_early {
            let requirement = Requirement::open(requirements::Kind::Measure, measure.to_string());
            let reason = "it depends on the file's own timeline; remove its `from`, `until` or `at`";
            unchecked.set(requirement.unknown(reason));
        } else {
            base.measures.push(Measure {
                from: base.warm_up,
                until: None,
                ..measure.clone()
            });
        }
    }
    if !scenario.expect.names().is_empty() || scenario.at_least.len() + scenario.counts_at_least.len() > 0 {
        notes.push("`expect` and `at_least` are about the file's own faults, so only `trial run` checks them".into());
    }
    base
}

/// The time at which the failure begins.
pub(crate) fn start(base: &Scenario) -> Duration {
    base.warm_up + CALM
}

/// A scenario with only the start-up and the fault-free period of `base`, which shows its layout and its latencies.
pub(crate) fn calm(base: &Scenario, load: Load) -> Result<Scenario, ScenarioError> {
    let mut scenario = base.clone();
    if load == Load::Probe {
        load::make_probing(&mut scenario);
        load::prime(&mut scenario, start(base));
    }
    scenario.measures.clear();
    finish(scenario, "calm", start(base) + CALM / 2)
}

pub(crate) struct Case {
    pub scenario: Scenario,
    pub failure: Failure,
    /// The load that the case runs under. A probing load that equals the user's own counts as `Full`.
    pub load: Load,
    pub is_primed: bool,
    /// The user's limits that apply. The scenario also has the drill's own criteria.
    pub limits: Vec<Limit>,
    /// The user's nonzero limits, which cannot be judged under a probing load.
    pub waived: Vec<Limit>,
    /// The disk model, if `scenario` is a scale model of a filling disk.
    pub disk_model: Option<DiskModel>,
}

impl Case {
    pub fn new(
        base: &Scenario,
        failure: &Failure,
        load: Load,
        name: &str,
        owners: &BTreeSet<String>,
    ) -> Result<Case, ScenarioError> {
        let kind = failure.kind;
        if kind == Kind::DiskFills
            && let Some(model) = DiskModel::of(base)
        {
            return Ok(Case {
                scenario: model.scenario(base, name)?,
                failure: failure.clone(),
                load: Load::Full,
                is_primed: false,
                limits: Vec::new(),
                waived: Vec::new(),
                disk_model: Some(model),
            });
        }
        let start = start(base);
        let mut scenario = with_load(base, kind, load);
        let is_primed = load == Load::Probe;
        let load = if scenario == *base { Load::Full } else { Load::Probe };
        if is_primed {
            load::prime(&mut scenario, start);
        }
        match kind {
            Kind::HotKey => load::add_hot_key(&mut scenario, base.warm_up),
            Kind::DoubleLoad => load::double(&mut scenario, base.warm_up),
            // Enforce a minimum processing time, or the crash could never hit while a record is being processed.
            Kind::ConsumerCrash => {
                for workers in scenario
                    .workers
                    .iter_mut()
                    .filter(|workers| commits_record_in_progress(workers))
                {
                    workers.processing = workers.processing.max(MIN_PROCESSING);
                }
            }
            _ => {}
        }
        // Switch to dedicated controllers: a broker that is also a voter has no separate link on which to delay only
        // its metadata.
        let cluster = &mut scenario.cluster;
        if failure.has_slow_metadata && cluster.dedicated_controllers == 0 && has_quorum(cluster, 1) {
            cluster.dedicated_controllers = std::mem::take(&mut cluster.combined_controllers);
        }
        let mut waived = Limit::all(&scenario);
        waived.retain(|limit| load == Load::Probe && limit.amount > 0);
        if load == Load::Probe || kind.is_severe() {
            scenario.measures.clear();
            // Keep the limits of zero, since harm that must never happen counts under any load.
            scenario.at_most.retain(|_, max| *max == 0 && !kind.is_severe());
            scenario.counts_at_most.retain(|_, max| *max == 0 && !kind.is_severe());
        }
        if kind.tests_capacity() || kind == Kind::SurvivorLoad {
            scenario
                .measures
                .retain(|measure| measure.quantity != Quantity::Recovery);
        }
        let script = Script::of(failure, &scenario, start, owners);
        let aftermath = if kind.tests_capacity() || kind == Kind::SurvivorLoad {
            Duration::ZERO
        } else {
            LOAD_AFTER_FAILURE
        };
        scenario.faults = script.faults;
        scenario.teaches = format!("What happens when {} {}.", failure.target(), kind.verb());
        let mut limits = Limit::all(&scenario);
        limits.retain(|_| !kind.is_severe());
        require_survival(&mut scenario, kind);
        Ok(Case {
            scenario: finish(scenario, name, script.end + aftermath)?,
            failure: failure.clone(),
            load,
            is_primed,
            limits,
            waived,
            disk_model: None,
        })
    }
}

/// The loads under which a kind of failure is tried. A probing load cannot show that a limit is kept.
pub(crate) fn loads(base: &Scenario, kind: Kind, wants_full: bool) -> &'static [Load] {
    let has_bounds = !Limit::all(base).is_empty();
    let has_real_load = base.producers.iter().any(|producers| !producers.assumed_rate);
    let has_lag_to_show = has_real_load && !load::busy_readers(base).is_empty() && load::affordable_share(base) >= 1.0;
    let needs_full = (wants_full || has_bounds || has_lag_to_show) && !kind.is_severe();
    if kind.tests_capacity() || matches!(kind, Kind::SurvivorLoad | Kind::DiskFills) {
        &[Load::Full]
    } else if needs_full && with_load(base, kind, Load::Probe) != *base {
        &[Load::Probe, Load::Full]
    } else {
        &[Load::Probe]
    }
}

fn with_load(base: &Scenario, kind: Kind, load: Load) -> Scenario {
    let mut scenario = base.clone();
    if load == Load::Probe {
        load::make_probing(&mut scenario);
        if kind.hits_servers() {
            load::send_at_once(&mut scenario);
        }
        if matches!(
            kind,
            Kind::BrokerCrash
                | Kind::ZoneCrash
                | Kind::ControllerCrash
                | Kind::ControllerDiskLoss
                | Kind::DiskLoss
                | Kind::BrokerCut
                | Kind::ZoneCut
        ) {
            load::aim_at(&mut scenario, start(base), UNREPLICATED, |producers| {
                producers.config.acks != AcksSetting::All
            });
        }
        if matches!(kind, Kind::RollingRestart | Kind::EphemeralStorage) {
            let every = Timeouts::of(&scenario).failover(kind) + OUTLAST;
            load::aim_at_handovers(&mut scenario, start(base), every);
        } else if kind.hits_servers() && !kind.is_severe() {
            // Send a burst as the failure begins. A transactional producer that is caught in a commit would otherwise
            // just wait, with no record that could expire.
            load::aim_at(&mut scenario, start(base), ONSET, |producers| {
                producers.config.transactional_id.is_some() && load::gives_up_early(&producers.config)
            });
        }
        if kind == Kind::ConsumerCrash {
            // Send a burst, so that a backlog keeps the member busy until its next background commit.
            let at_risk = base
                .workers
                .iter()
                .filter(|workers| commits_record_in_progress(workers));
            let inputs = BTreeSet::from_iter(at_risk.flat_map(|workers| &workers.topics));
            load::aim_at(&mut scenario, start(base), UNREPLICATED, |producers| {
                producers.topics.iter().any(|topic| inputs.contains(topic))
            });
        }
    }
    scenario
}

/// Adds the drill's criteria to the scenario, so that `replay` and `confirm` fail whenever the drill's result does.
fn require_survival(scenario: &mut Scenario, kind: Kind) {
    let mut checks = vec![
        Check::LostWrite,
        Check::Duplicate,
        Check::NonmonotonicSend,
        Check::PollSkip,
    ];
    if scenario.topics.iter().any(has_short_retention) {
        checks.push(Check::DeletedUnread);
    }
    if kind.hits_consumers() {
        checks.push(Check::SkippedProcessing);
    }
    for check in checks {
        let id = check.id().to_owned();
        if !scenario.forbid.contains(&id) && !scenario.allow.contains(&id) && !scenario.at_most.contains_key(&check) {
            scenario.forbid.push(id);
        }
    }
    if kind.tests_capacity() {
        return;
    }
    let failover = Timeouts::of(scenario).failover(kind);
    let mut bounds = BTreeMap::from([((Quantity::PublishLatency, None), failover)]);
    let busy = load::busy_readers(scenario);
    for workers in &scenario.workers {
        if workers.commit != CommitMode::None && !busy.contains_key(&workers.group) {
            bounds.insert(
                (Quantity::TimeLag, Some(workers.group.clone())),
                failover + usual_delay(workers),
            );
        }
    }
    for ((quantity, of), bound) in bounds {
        scenario.measures.push(Measure {
            quantity,
            of,
            below: Some(bound.as_millis() as f64),
            above: None,
            from: scenario.warm_up,
            until: None,
            aggregate: Some(Aggregate::Max),
            sustained: None,
        });
    }
}

/// Sets the scenario's time limits, then writes and reparses it. That validates it, and ensures that the stored file
/// reproduces the trial.
fn finish(mut scenario: Scenario, name: &str, duration: Duration) -> Result<Scenario, ScenarioError> {
    scenario.duration = duration;
    // Raise a short `settle`, which was chosen for the file's own faults.
    scenario.settle = scenario.settle.max(Duration::from_secs(180));
    scenario.wait_for_timers = true;
    // Raise the limits, which were chosen for the file's own duration. The trial of a hung consumer lasts many times
    // longer.
    scenario.limits.memory = scenario.limits.memory.max(3 << 30);
    scenario.limits.sim_time = (duration + scenario.settle) * 2;
    Ok(parse(name, name, &scenario.write().to_string())?.scenario)
}
