//! Turns attempts into an ordinary scenario.

use core::time::Duration;

use broker_core::random::Random;
use sim_events::checks::Check;
use sim_runner::trial::{Outcome, Word};
use sim_scenario::faults::PlannedFault;
use sim_scenario::faults::add_brokers::AddBrokers;
use sim_scenario::faults::trigger::TriggerCounter;
use sim_scenario::scaled::scaled;
use sim_scenario::scenario::{RateChange, Scenario, Time, Transactions};

use super::acls::with_authorizer;
use super::attempt::{Attempt, Sender};
use super::catalog::disks::with_ext4;
use super::subjects::with_second_instances;
use super::{Derived, Search, load, seconds, with_restarts, with_spare_broker};

/// The possible delays between a response and the fault that it triggers, in milliseconds.
const DELAYS: [u64; 7] = [0, 1, 5, 20, 60, 200, 600];
/// Clients back off for up to 30 s, and the checks wait for that on top of a session timeout.
const SETTLE: Duration = seconds(90);
const LONGEST_SETTLE: Duration = seconds(12 * 3_600);
/// How long a trial continues after a violation, so that the report can show what the program does next.
const AFTER_VIOLATION: Duration = seconds(15);
/// How long the load goes on after the last fault.
const TAIL: Duration = seconds(2);
/// The cores that a multicore program sees. With only one, a pool with a worker per core would have no races.
const CORES: u32 = 4;

impl Search {
    /// Builds the trial's scenario. The attempts within a group overlap, and the groups run one after another.
    pub(super) fn lay_out(&self, groups: Vec<Vec<usize>>, random: &mut Random) -> Derived {
        let mut scenario = with_restarts(self.base.clone());
        if groups.iter().any(|group| group.len() > 1) && random.chance(0.5) {
            scenario = with_second_instances(scenario, |name| self.scalable.contains(name));
        }
        let mut faults = Vec::new();
        let mut busy = Vec::new();
        let mut next = self.subjects.begin;
        let mut end = next;
        let mut settle = Duration::ZERO;
        let mut previous: Option<(Duration, &Attempt)> = None;
        for group in &groups {
            let single = (group.len() == 1).then(|| &self.attempts[group[0]]);
            let early = previous.and_then(|(start, attempt)| Some(start + attempt.lead_over(single?)?));
            let mut at = early.unwrap_or(next) + below(seconds(1).min(self.budget.to_begin / 4), random);
            previous = Some(at).zip(single);
            for &index in group {
                let attempt = &self.attempts[index];
                let origin = if attempt.is_at_start() { Duration::ZERO } else { at };
                faults.extend(attempt.faults.iter().map(|fault| (moved(fault, origin, random), index)));
                scenario = prepared(scenario, attempt, origin);
                let periods = attempt.busy_periods().into_iter();
                busy.extend(periods.map(|period| origin + period.start..origin + period.end));
                next = next.max(at + attempt.span());
                end = end.max(at + attempt.length);
                settle += attempt.settle;
                at += below(attempt.length.min(self.budget.to_begin), random);
            }
        }
        let duration = self.fit(&mut scenario, end, settle);
        busy.retain(|period| period.start < duration);
        load::thin(&mut scenario, &self.base, busy);
        faults.retain(|(fault, _)| fault.at < duration);
        faults.sort_by_key(|(fault, _)| fault.at);
        for (fault, _) in &mut faults {
            fault.until = fault.until.map(|until| until.min(duration));
        }
        let (faults, owners) = faults.into_iter().unzip();
        let name =
            |group: &Vec<usize>| Vec::from_iter(group.iter().map(|index| self.attempts[*index].name())).join(" + ");
        let is_recovery =
            |group: &&Vec<usize>| matches!(group[..], [index] if self.attempts[index].kind.is_combination());
        Derived {
            scenario: with_ext4(with_authorizer(Scenario { faults, ..scenario })),
            recoveries: groups.iter().filter(is_recovery).count() as u64,
            names: groups.iter().map(name).collect(),
            owners,
            groups,
        }
    }

    /// Extends the scenario past faults that end at `end`, unless its `[command]` sets its length. Returns the
    /// duration.
    pub(super) fn fit(&self, scenario: &mut Scenario, end: Duration, extra_settle: Duration) -> Duration {
        let duration = match (self.subjects.command, &mut scenario.command) {
            (Some(run), Some(command)) if run.is_load => {
                command.ends_trial = Some(false);
                end.max(run.end) + TAIL
            }
            (Some(_), _) => scenario.duration,
            (None, _) => end + TAIL,
        };
        let catch_up = match self.subjects.slowness {
            // In the worst case, a slow program has processed nothing by the end of the faults, and processes each
            // record twice.
            Some(slowness) => seconds(scaled(duration + extra_settle, 2.0 * slowness).as_secs()).min(LONGEST_SETTLE),
            None => extra_settle,
        };
        resize(scenario, duration, self.subjects.max_takeover() + SETTLE + catch_up);
        scenario.limits.after_violation.get_or_insert(AFTER_VIOLATION);
        forbid_late_failures(scenario);
        duration
    }
}

impl Derived {
    /// A copy of this trial with more time to catch up, if `outcome` is inconclusive because `settle` ran out.
    pub fn prolonged(&self, outcome: &Outcome) -> Option<Scenario> {
        let Scenario { duration, settle, .. } = self.scenario;
        let planned = duration + settle;
        let is_undecided = outcome.judgement.word == Word::Inconclusive && !outcome.judgement.is_model_defect();
        (is_undecided && outcome.sim_seconds >= planned.as_secs_f64()).then(|| {
            let mut scenario = self.scenario.clone();
            resize(
                &mut scenario,
                duration,
                seconds(planned.as_secs() * 4).min(LONGEST_SETTLE),
            );
            scenario
        })
    }
}

/// Forbids two checks that otherwise only warn, which would let a hunt pass. A scenario that mentions either keeps its
/// own choice.
fn forbid_late_failures(scenario: &mut Scenario) {
    for check in [Check::LateFailure, Check::StuckCommit] {
        scenario.forbid_unless_named(check);
    }
}

/// A random whole number of milliseconds below `limit`, or zero if `limit` is under a millisecond.
fn below(limit: Duration, random: &mut Random) -> Duration {
    Duration::from_millis(random.below(limit.as_millis().max(1) as u64))
}

fn moved(fault: &PlannedFault, origin: Duration, random: &mut Random) -> PlannedFault {
    let mut moved = fault.clone();
    moved.at += origin;
    moved.until = fault.until.map(|until| until + origin);
    // What a program does after a Kafka response may cause no traffic to trigger on, so aim at it with a random delay.
    if let Some(TriggerCounter::ResponsesTo(..)) = fault.timing.when.as_ref().map(|trigger| &trigger.counter) {
        moved.timing.delay = Duration::from_millis(DELAYS[random.below(DELAYS.len() as u64) as usize]);
    }
    moved
}

/// Adds the input, instances and brokers needed by an attempt that begins at `origin`.
fn prepared(mut scenario: Scenario, attempt: &Attempt, origin: Duration) -> Scenario {
    let change = |at, length, rate| RateChange {
        length: Some(length),
        ..RateChange::step(origin + at, rate)
    };
    if let Some(burst) = attempt.burst {
        let (count, usual_rate, schedule) = match burst.sender {
            Sender::Producers(index) => {
                let group = &mut scenario.producers[index];
                (group.count, group.rate, &mut group.schedule)
            }
            Sender::Requests(index) => {
                let load = &mut scenario.requests[index];
                (1, load.rate.unwrap_or_default(), &mut load.schedule)
            }
        };
        let rate = f64::from(burst.records) / f64::from(count) / burst.length.as_secs_f64();
        schedule.push(change(burst.at, burst.length, rate.ceil().max(usual_rate)));
    }
    for group in &mut scenario.programs {
        if scenario.time == Some(Time::Virtual) && attempt.multicore.as_ref() == Some(&group.name) {
            group.cores.get_or_insert(CORES);
        }
    }
    if let Some(transactional) = attempt.transactional {
        let group = &mut scenario.producers[transactional.producers];
        group.config.transactional_id = Some(group.name.clone());
        group.transactions.insert(Transactions::default()).abort_rate = transactional.abort_rate;
    }
    if let Some(odd) = attempt.odd {
        odd.apply(&mut scenario);
    }
    if attempt
        .faults
        .iter()
        .any(|planned| planned.fault.of_kind::<AddBrokers>().is_some())
    {
        scenario = with_spare_broker(scenario);
    }
    with_second_instances(scenario, |name| attempt.doubled.as_deref() == Some(name))
}

/// Sets the scenario's duration, and raises `settle` to at least the given value. Drops its measures, which apply only
/// to the original duration.
fn resize(scenario: &mut Scenario, duration: Duration, settle: Duration) {
    let has_default_limit = scenario.limits.sim_time == (scenario.duration + scenario.settle) * 2;
    scenario.duration = duration;
    scenario.settle = scenario.settle.max(settle);
    let limit = (duration + scenario.settle) * 2;
    scenario.limits.sim_time = if has_default_limit {
        limit
    } else {
        scenario.limits.sim_time.max(limit)
    };
    scenario.measures.clear();
    scenario.warm_up = Duration::ZERO;
    for group in &mut scenario.producers {
        group.stop = group.stop.filter(|stop| *stop < duration);
    }
    for load in &mut scenario.requests {
        load.stop = load.stop.filter(|stop| *stop < duration);
    }
}
