//! Finds which faults and settings a failure needs, and from which point in time it was likely.

use core::ops::ControlFlow;
use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::random::Random;
use reports::diagnosis::{FailureRate, Jump, Moment, PartRemoval, Why};
use sim_scenario::scenario::{Fork, Scenario};

use super::document::{Document, Located};
use super::{DiagnoseError, Symptom, Trials, events, explicit};
use crate::sweep::pool::in_order_until;
use crate::trial::{Outcome, Wanted};

/// The number of equal spans that the timeline is first divided into.
const SPANS: u32 = 8;
/// The maximum number of times that a span with a rise in probability is bisected.
const HALVINGS: usize = 16;
/// Replaces [`SPANS`] for real programs, as `PROGRAM_HALVINGS` replaces [`HALVINGS`].
const PROGRAM_SPANS: u32 = 4;
const PROGRAM_HALVINGS: usize = 4;
/// A span is not halved below this length.
const SHORTEST_SPAN: Duration = Duration::from_millis(20);
/// The smallest rise in failure probability that counts as a jump.
const MIN_JUMP: f64 = 0.12;
const MAX_JUMPS: usize = 4;
/// A fault or setting is tested by rerunning without it. There are enough reruns to expect this many failures if it is
/// not needed, so that luck rarely makes it seem needed.
const EXPECTED_FAILURES: u32 = 4;

/// Explains the trial of `seed`, estimating each probability from `count` reruns. Also returns the failure's signature.
pub fn why(trials: Trials<'_>, scenario: &Scenario, seed: u64, count: u32) -> Result<(String, Why), DiagnoseError> {
    why_outcome(
        trials,
        scenario,
        &trials.executor.outcome(scenario, seed, Wanted::default()),
        count,
    )
}

/// Like [`why`], for a trial that has already run.
pub fn why_outcome(
    trials: Trials<'_>,
    scenario: &Scenario,
    outcome: &Outcome,
    count: u32,
) -> Result<(String, Why), DiagnoseError> {
    let seed = outcome.seed;
    let scenario = &explicit(scenario, seed);
    let symptom = Symptom::of(outcome)?;
    let failed_at = symptom.time(outcome);
    let reruns = Reruns {
        trials,
        seed,
        symptom,
        count,
        max_events: outcome.events.saturating_mul(4) + 100_000,
    };
    let document = Document::of(scenario)?;
    let baseline = |reruns: &Reruns<'_>| reruns.chance(count, false, |round| forked(scenario, Duration::ZERO, round));
    // The timeline repeats the original trial up to each point, and so needs the original executor. The quick executor
    // suffices to tell which faults and settings are needed, if the failure occurs on it.
    let quick = trials.quick.map(|executor| Reruns {
        trials: Trials { executor, ..trials },
        ..reruns.clone()
    });
    let (baseline, sampler) = quick
        .as_ref()
        .map(|quick| (baseline(quick), quick))
        .filter(|(chance, _)| chance.failed > 0)
        .unwrap_or_else(|| (baseline(&reruns), &reruns));
    let max = reruns_to_rule_out(baseline);
    let needs = document.parts().into_iter();
    let parts = needs.filter_map(|part| sampler.without(&scenario.name, &document, part, max));
    let mut why = Why {
        baseline,
        parts: parts.collect(),
        timeline: reruns.timeline(scenario, failed_at),
        jumps: Vec::new(),
    };
    why.jumps = jumps(&why.timeline);
    events::name(&mut why.jumps, || {
        let trace = Wanted {
            trace: true,
            ..Wanted::default()
        };
        drop(trials.executor.outcome(scenario, seed, trace));
    });
    // The trace shows a triggered fault only when it fires, so add an event for when it starts waiting.
    for located in document.parts() {
        let start = located.start.as_secs_f64();
        let mut jumps = why.jumps.iter_mut();
        let jump = jumps.find(|jump| (jump.from.seconds..jump.to.seconds).contains(&start));
        if let Some(jump) = jump.filter(|_| document.get(&located.path.key_of("when")).is_some()) {
            let event = format!(
                "{start:.6}s simulator: fault waits for its trigger: {}",
                located.part.text
            );
            jump.events.insert(0, event);
        }
    }
    Ok((reruns.symptom.signature, why))
}

/// How many reruns must pass to show that a change has removed a failure whose probability was `baseline`.
pub fn reruns_to_rule_out(baseline: FailureRate) -> u32 {
    let max = baseline.trials * EXPECTED_FAILURES;
    (max / baseline.failed.max(1)).clamp(baseline.trials, max)
}

#[derive(Clone)]
struct Reruns<'a> {
    trials: Trials<'a>,
    seed: u64,
    symptom: Symptom,
    count: u32,
    /// The event limit of a rerun. Removing a setting restores its default, which may cause many more events.
    max_events: u64,
}

impl Reruns<'_> {
    /// Counts how many of `count` reruns fail. With `stops_at_failure`, stops at the first failure.
    fn chance(&self, count: u32, stops_at_failure: bool, scenario: impl Fn(u32) -> Scenario + Sync) -> FailureRate {
        let fails = |round: &u32| {
            let mut scenario = scenario(*round);
            scenario.limits.events = scenario.limits.events.min(self.max_events);
            let outcome = self.trials.executor.outcome(&scenario, self.seed, Wanted::default());
            self.symptom.is_shown_by(&outcome)
        };
        let mut chance = FailureRate::default();
        let is_last = |has_failed: &bool| *has_failed && stops_at_failure;
        in_order_until(self.trials.threads, 0..count, fails, is_last, |_, has_failed| {
            chance.trials += 1;
            chance.failed += u32::from(has_failed);
            match has_failed && stops_at_failure {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        });
        chance
    }

    /// Reruns the trial without one part: first with the original randomness, then with fresh randomness from the
    /// part's start. `None` if the scenario is invalid without the part.
    fn without(&self, name: &str, document: &Document, located: Located, count: u32) -> Option<PartRemoval> {
        let mut document = document.clone();
        document.remove(&located.path);
        let scenario = document.read(name, self.trials.programs).ok()?;
        let without = self.chance(count, true, |round| match round {
            0 => scenario.clone(),
            _ => forked(&scenario, located.start, round),
        });
        Some(PartRemoval {
            part: located.part,
            without,
            is_needed: without.failed == 0,
        })
    }

    /// Estimates the failure probability at equal intervals, and at finer ones where it rises.
    fn timeline(&self, scenario: &Scenario, failed_at: Duration) -> Vec<Moment> {
        let chance_from = |time: Duration| {
            self.chance(self.count, false, |round| {
                forked_with_random_faults(scenario, time, round)
            })
        };
        // Spread the samples over the scenario's duration only, because a failure to recover is reported long after the
        // last fault.
        let eventful = failed_at.min(scenario.duration);
        let end = failed_at + Duration::from_micros(1);
        let (spans, halvings) = match self.trials.executor.runs_programs() {
            true => (PROGRAM_SPANS, PROGRAM_HALVINGS),
            false => (SPANS, HALVINGS),
        };
        let times = (0..spans).map(|span| eventful * span / spans);
        let times = times.chain((eventful < failed_at).then_some(eventful)).chain([end]);
        let mut chances: BTreeMap<Duration, FailureRate> = times.map(|time| (time, chance_from(time))).collect();
        for _ in 0..halvings {
            let spans = chances.iter().zip(chances.iter().skip(1));
            let spans = spans.map(|((from, before), (to, after))| (after.share() - before.share(), *from, *to));
            let spans = spans.filter(|(rise, from, to)| *rise >= MIN_JUMP && *to - *from > SHORTEST_SPAN);
            // Long spans come first, so that every jump is narrowed down.
            let Some((_, from, to)) = spans.max_by_key(|(_, from, to)| *to - *from) else {
                break;
            };
            let middle = (from + to) / 2;
            chances.insert(middle, chance_from(middle));
        }
        let moments = chances.into_iter().map(|(time, chance)| Moment {
            seconds: time.as_secs_f64(),
            chance,
        });
        moments.collect()
    }
}

/// A scenario that repeats the trial until `at`, and uses fresh randomness from then on.
pub fn forked(scenario: &Scenario, at: Duration, round: u32) -> Scenario {
    let seed = Random::new(round.into(), "rerun").next_u64();
    Scenario {
        fork: Some(Fork { at, seed }),
        ..scenario.clone()
    }
}

/// Like [`forked`], but each fault planned for after `at` occurs in only half of the reruns. A given rerun makes the
/// same choices for every `at`, which keeps noise out of the differences between points in time.
fn forked_with_random_faults(scenario: &Scenario, at: Duration, round: u32) -> Scenario {
    let mut random = Random::new(round.into(), "faults of a rerun");
    let mut rerun = forked(scenario, at, round);
    rerun.faults.retain(|fault| random.chance(0.5) || fault.at < at);
    rerun
}

/// The largest rises between neighbouring moments, in order of time.
fn jumps(timeline: &[Moment]) -> Vec<Jump> {
    let rise = |jump: &Jump| jump.to.chance.share() - jump.from.chance.share();
    let spans = timeline.iter().zip(timeline.iter().skip(1)).map(|(&from, &to)| Jump {
        from,
        to,
        events: Vec::new(),
    });
    let mut jumps: Vec<Jump> = spans.filter(|jump| rise(jump) >= MIN_JUMP).collect();
    jumps.sort_by(|a, b| rise(b).total_cmp(&rise(a)));
    jumps.truncate(MAX_JUMPS);
    jumps.sort_by(|a, b| a.from.seconds.total_cmp(&b.from.seconds));
    jumps
}
