//! Finds cures for one failed trial of a user's scenario, for `trial why`.
//!
//! The drill's causes are only hypotheses, so the scenario's faults can be mapped loosely to the drill's kinds of
//! failure. A cure counts only if it makes both the original seed and several reruns with fresh randomness pass,
//! because any edit shifts the timing and can hide one seed's failure by chance.

mod failures;
mod symptom;
mod text;

use core::ops::ControlFlow;
use core::time::Duration;
use std::collections::BTreeSet;

use serde::Serialize;
use sim_runner::diagnose::{Trials, explicit, forked};
use sim_runner::sweep::pool::in_order_until;
use sim_runner::trial::outcome::Limit;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;

use crate::causes::CauseSearch;
use crate::cure::{Cure, applied};
use crate::layout;
use crate::results::{Cause, Load, Row};
use symptom::Symptom;
pub use text::text;

/// The maximum number of search rounds. A cure can fall short or uncover another cause, so each round proposes further
/// cures.
const MAX_ROUNDS: usize = 4;

#[derive(Clone, PartialEq, Debug, Default, Serialize)]
pub struct Remedies {
    /// Alternative remedies, each of which removes the failure by itself.
    pub cures: Vec<Remedy>,
    /// The changes that were tried alone and did not remove the failure.
    pub rejected: Vec<Remedy>,
    /// Causes that no setting cures, reported only if `cures` is empty. Their advice has not been tested by a rerun.
    pub incurable: Vec<Cause>,
}

/// A set of changes that were tested together in a rerun, with no other changes.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Remedy {
    pub changes: Vec<Change>,
    /// The figure that failed, followed by any that got worse, measured with the original seed.
    pub figures: Vec<Figure>,
    /// The number of reruns with fresh randomness, which stop at the first failure.
    pub reruns: u32,
    /// Why the changes are not a cure, even if the first figure improved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub objection: Option<String>,
    /// Another failure of the original trial that the changes do not fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remaining_failure: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Change {
    /// The scenario tables that the change edits, such as `workers.billing`.
    pub tables: Vec<String>,
    pub cause: String,
    /// A description of the change, using the client library's names for settings.
    pub cure: String,
    pub price: Option<String>,
}

/// A measurement in the original trial and in the rerun.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Figure {
    pub what: String,
    pub unit: String,
    pub before: Option<f64>,
    pub after: Option<f64>,
}

/// Searches for cures for a failed trial, which must have been run with [`Wanted::files`]. A cure must also pass
/// `reruns` trials with fresh randomness.
pub fn find(trials: Trials<'_>, scenario: &Scenario, outcome: &Outcome, reruns: u32) -> Remedies {
    let scenario = &explicit(scenario, outcome.seed);
    // The settings of real programs are not in the scenario.
    if trials.executor.runs_programs() || scenario.is_judged_from_wire() {
        return Remedies::default();
    }
    let Some(symptom) = Limit::exceeded_by(scenario, outcome).map(Symptom) else {
        return Remedies::default();
    };
    let mut search = Search {
        trials,
        scenario,
        outcome,
        symptom,
        reruns,
        candidates: Vec::new(),
        remedies: Remedies::default(),
    };
    search.run();
    let mut remedies = search.remedies;
    if !remedies.cures.is_empty() {
        remedies.incurable.clear();
    }
    remedies
}

struct Search<'a> {
    trials: Trials<'a>,
    scenario: &'a Scenario,
    outcome: &'a Outcome,
    symptom: Symptom,
    reruns: u32,
    /// The candidate cures, applied in the order in which they were proposed.
    candidates: Vec<Candidate>,
    remedies: Remedies,
}

struct Candidate {
    cure: Cure,
    change: Change,
}

/// The result of running the scenario with some of the candidates applied.
struct Attempt {
    scenario: Scenario,
    /// The outcome with the original seed, or that of the failed rerun with fresh randomness if there was one.
    outcome: Outcome,
    remedy: Remedy,
    is_cure: bool,
}

impl Search<'_> {
    /// In each round, tries every new candidate alone, and then all candidates together.
    fn run(&mut self) {
        let (scenario, outcome) = (self.scenario, self.outcome);
        let mut latest: Option<Attempt> = None;
        for _ in 0..MAX_ROUNDS {
            let known = self.candidates.len();
            match &latest {
                Some(attempt) => self.propose(&attempt.scenario, &attempt.outcome),
                None => self.propose(scenario, outcome),
            }
            if self.candidates.len() == known {
                return;
            }
            for index in known..self.candidates.len() {
                latest = self.attempt(&[index]);
                if let Some(attempt) = &latest {
                    self.note(attempt);
                }
            }
            if !self.remedies.cures.is_empty() {
                return;
            }
            let all = Vec::from_iter(0..self.candidates.len());
            if all.len() > 1 {
                latest = self.attempt(&all);
            }
            // Minimise even if the combination is not a cure: an unneeded candidate may be doing harm, and dropping it
            // removes that harm.
            if let Some(attempt) = &latest
                && self.symptom.0.is_kept_in(&attempt.outcome)
                && let Some(remedy) = self.minimal(all, attempt)
            {
                return self.remedies.cures.push(remedy);
            }
        }
    }

    fn note(&mut self, attempt: &Attempt) {
        let Remedies { cures, rejected, .. } = &mut self.remedies;
        // A stronger change of the same setting replaces the earlier one that fell short.
        let change = &attempt.remedy.changes[0];
        rejected
            .retain(|remedy| (&remedy.changes[0].tables, &remedy.changes[0].cause) != (&change.tables, &change.cause));
        if attempt.is_cure {
            cures.push(attempt.remedy.clone());
        } else {
            rejected.push(attempt.remedy.clone());
        }
    }

    /// Adds the cures that the drill proposes for the harms in `outcome` as candidates.
    fn propose(&mut self, scenario: &Scenario, outcome: &Outcome) {
        let mut placed = scenario.clone();
        if outcome.timeline.is_some() {
            layout::pin(&mut placed, outcome);
        }
        let cells = self.symptom.cells(scenario, outcome);
        let mut effects = Vec::new();
        for failure in failures::of(scenario, outcome, &cells) {
            let mut row = Row::new(failure.kind, String::new(), Load::Full, String::new());
            row.cells.clone_from(&cells);
            for cell in &row.cells {
                let causes = CauseSearch {
                    scenario: &placed,
                    failure: &failure,
                    row: &row,
                    cell,
                };
                for cure in causes.find() {
                    if cure.cause.advice.is_some() && !self.remedies.incurable.contains(&cure.cause) {
                        self.remedies.incurable.push(cure.cause.clone());
                    }
                    // Many cells and failures lead to the same edit.
                    let effect = applied(scenario, [&cure]);
                    if effect != *scenario && !effects.contains(&effect) {
                        self.add(cure, edited_tables(scenario, &effect));
                        effects.push(effect);
                    }
                }
            }
        }
    }

    fn add(&mut self, cure: Cure, tables: Vec<String>) {
        let Some(text) = cure.cause.cure.clone() else { return };
        // If this setting was changed before, keep the earlier cause, which quotes the user's original value.
        let mut earlier = self.candidates.iter();
        let earlier =
            earlier.find(|known| known.change.tables == tables && known.cure.cause.setting == cure.cause.setting);
        let change = Change {
            cause: earlier.map_or(&cure.cause.text, |known| &known.change.cause).clone(),
            tables,
            cure: text,
            price: cure.cause.price.clone(),
        };
        if self.candidates.iter().all(|known| known.change != change) {
            self.candidates.push(Candidate { cure, change });
        }
    }

    /// Drops each candidate that is not needed for the cure. `full` is the attempt with all of `chosen`.
    fn minimal(&self, mut chosen: Vec<usize>, full: &Attempt) -> Option<Remedy> {
        let mut best = full.is_cure.then(|| full.remedy.clone());
        for index in chosen.clone() {
            let others = Vec::from_iter(chosen.iter().copied().filter(|other| *other != index));
            // Single candidates have already been tried.
            if others.len() > 1
                && let Some(attempt) = self.attempt(&others)
                && attempt.is_cure
            {
                (chosen, best) = (others, Some(attempt.remedy));
            }
        }
        best
    }

    /// Reruns the trial with the chosen candidates. Returns `None` if they contradict each other or the rest of the
    /// scenario.
    fn attempt(&self, chosen: &[usize]) -> Option<Attempt> {
        let candidates = || chosen.iter().map(|index| &self.candidates[*index]);
        let edited = applied(self.scenario, candidates().map(|candidate| &candidate.cure));
        let scenario = parse(&edited.name, &edited.name, &edited.write().to_string())
            .ok()?
            .scenario;
        let run = |scenario: &Scenario, options| self.trials.executor.outcome(scenario, self.outcome.seed, options);
        let mut outcome = run(&scenario, Wanted::files());
        let mut remedy = Remedy {
            changes: candidates().map(|candidate| candidate.change.clone()).collect(),
            figures: self.symptom.figures(&scenario, self.outcome, &outcome),
            reruns: 0,
            objection: symptom::rejection_reason(self.outcome, &outcome),
            remaining_failure: None,
        };
        let mut is_cure = remedy.objection.is_none() && self.symptom.0.is_kept_in(&outcome);
        if is_cure {
            let judgement = &outcome.judgement;
            remedy.remaining_failure = judgement.failure().map(|failure| failure.readable());
            let failed = self.first_failing_rerun(&scenario);
            remedy.reruns = failed.map_or(self.reruns, |round| round + 1);
            if let Some(round) = failed {
                is_cure = false;
                remedy.objection = Some("it fails again with fresh randomness".to_owned());
                outcome = run(&forked(&scenario, Duration::ZERO, round), Wanted::files());
            }
        }
        Some(Attempt {
            scenario,
            outcome,
            remedy,
            is_cure,
        })
    }

    fn first_failing_rerun(&self, scenario: &Scenario) -> Option<u32> {
        let (executor, limit, seed) = (self.trials.executor, &self.symptom.0, self.outcome.seed);
        let fails = |round: &u32| {
            let rerun = forked(scenario, Duration::ZERO, *round);
            !limit.is_kept_in(&executor.outcome(&rerun, seed, Wanted::default()))
        };
        let mut first = None;
        let is_last = |has_failed: &bool| *has_failed;
        in_order_until(
            self.trials.threads,
            0..self.reruns,
            fails,
            is_last,
            |round, has_failed| {
                if has_failed {
                    first = Some(round);
                    return ControlFlow::Break(());
                }
                ControlFlow::Continue(())
            },
        );
        first
    }
}

/// The tables in which two scenarios differ, named as in the rest of the output of `trial why`.
fn edited_tables(before: &Scenario, after: &Scenario) -> Vec<String> {
    fn edited<T: PartialEq>(table: &str, before: &[T], after: &[T], name: fn(&T) -> &String) -> BTreeSet<String> {
        let entries = after.iter().filter(|entry| !before.contains(entry));
        entries.map(|entry| format!("{table}.{}", name(entry))).collect()
    }
    let mut tables = Vec::new();
    if before.cluster != after.cluster || before.internal_topics != after.internal_topics {
        tables.push("cluster".to_owned());
    }
    if before.quotas != after.quotas {
        tables.push("quotas".to_owned());
    }
    tables.extend(edited("topics", &before.topics, &after.topics, |topic| &topic.name));
    tables.extend(edited("producers", &before.producers, &after.producers, |producers| {
        &producers.name
    }));
    tables.extend(edited("workers", &before.workers, &after.workers, |workers| {
        &workers.name
    }));
    tables
}
