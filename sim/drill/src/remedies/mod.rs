//! The cures for one failed trial of a user's scenario, which `trial why` prints.
//!
//! The drill's causes are only hypotheses, so the scenario's faults may be mapped generously to the drill's kinds of
//! failure. A cure counts only if the user's own scenario and seed pass with it, and so do reruns with fresh randomness:
//! any edit moves the timing, and so can hide a failure of one seed by chance.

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

/// A cure can fall short, or uncover another cause. Further cures are then proposed, in up to this many rounds.
const ROUNDS: usize = 4;

#[derive(Clone, PartialEq, Debug, Default, Serialize)]
pub struct Remedies {
    /// Each of these removes the failure by itself.
    pub cures: Vec<Remedy>,
    /// The changes that were tried alone and did not.
    pub rejected: Vec<Remedy>,
    /// The causes that no setting cures, if there is no cure. No rerun has tried their advice.
    pub incurable: Vec<Cause>,
}

/// Changes that were rerun together, and with nothing else.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Remedy {
    pub changes: Vec<Change>,
    /// The figure that failed, and then those that got worse, in the trial of the same seed.
    pub figures: Vec<Figure>,
    /// The reruns with fresh randomness. They stop at the first that fails.
    pub reruns: u32,
    /// Why it is no cure, although its first figure may suggest so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub objection: Option<String>,
    /// Another failure of the original trial, which the changes leave.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remaining_failure: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Change {
    /// The tables of the scenario that it edits: `workers.billing`.
    pub tables: Vec<String>,
    pub cause: String,
    /// Settings have the names of the client's library.
    pub cure: String,
    pub price: Option<String>,
}

/// A figure of the original trial and of the rerun.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Figure {
    pub what: String,
    pub unit: String,
    pub before: Option<f64>,
    pub after: Option<f64>,
}

/// Searches for cures of a failed trial, whose outcome has [`Wanted::files`]. A cure must also pass `reruns` trials with
/// fresh randomness.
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
    /// In the order in which they were proposed, which is also that in which they are applied.
    candidates: Vec<Candidate>,
    remedies: Remedies,
}

struct Candidate {
    cure: Cure,
    change: Change,
}

/// The scenario with some of the candidates.
struct Attempt {
    scenario: Scenario,
    /// That of the same seed, or else of the rerun with fresh randomness that failed.
    outcome: Outcome,
    remedy: Remedy,
    is_cure: bool,
}

impl Search<'_> {
    /// Tries each new candidate alone, and then all that are known together.
    fn run(&mut self) {
        let (scenario, outcome) = (self.scenario, self.outcome);
        let mut latest: Option<Attempt> = None;
        for _ in 0..ROUNDS {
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
            // A cure for another cause may do harm, which the next step removes together with that cure.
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
        // A further step of a setting replaces the one that fell short.
        let change = &attempt.remedy.changes[0];
        rejected
            .retain(|remedy| (&remedy.changes[0].tables, &remedy.changes[0].cause) != (&change.tables, &change.cause));
        if attempt.is_cure {
            cures.push(attempt.remedy.clone());
        } else {
            rejected.push(attempt.remedy.clone());
        }
    }

    /// Adds the drill's cures for what a trial shows.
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
        // The cause of a further step must quote the user's value, and not that of the first step.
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

    /// Leaves out each candidate that the others do not need. `whole` is the attempt with all of them.
    fn minimal(&self, mut chosen: Vec<usize>, whole: &Attempt) -> Option<Remedy> {
        let mut best = whole.is_cure.then(|| whole.remedy.clone());
        for index in chosen.clone() {
            let others = Vec::from_iter(chosen.iter().copied().filter(|other| *other != index));
            // Each has been tried alone.
            if others.len() > 1
                && let Some(attempt) = self.attempt(&others)
                && attempt.is_cure
            {
                (chosen, best) = (others, Some(attempt.remedy));
            }
        }
        best
    }

    /// `None` if the candidates contradict each other, or the rest of the scenario.
    fn attempt(&self, chosen: &[usize]) -> Option<Attempt> {
        let candidates = || chosen.iter().map(|index| &self.candidates[*index]);
        let edited = applied(self.scenario, candidates().map(|candidate| &candidate.cure));
        let scenario = parse(&edited.name, &edited.name, &edited.write().to_string())
            .ok()?
            .scenario;
        let run = |scenario: &Scenario, wanted| self.trials.executor.outcome(scenario, self.outcome.seed, wanted);
        let mut outcome = run(&scenario, Wanted::files());
        let mut remedy = Remedy {
            changes: candidates().map(|candidate| candidate.change.clone()).collect(),
            figures: self.symptom.figures(&scenario, self.outcome, &outcome),
            reruns: 0,
            objection: symptom::objection(self.outcome, &outcome),
            remaining_failure: None,
        };
        let mut is_cure = remedy.objection.is_none() && self.symptom.0.is_kept_in(&outcome);
        if is_cure {
            let judgement = &outcome.judgement;
            remedy.remaining_failure = judgement.failure().map(|failure| failure.readable());
            let failed = self.first_failing_rerun(&scenario);
            remedy.reruns = failed.map_or(self.reruns, |turn| turn + 1);
            if let Some(turn) = failed {
                is_cure = false;
                remedy.objection = Some("it fails again with fresh randomness".to_owned());
                outcome = run(&forked(&scenario, Duration::ZERO, turn), Wanted::files());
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
        let fails = |turn: &u32| {
            let rerun = forked(scenario, Duration::ZERO, *turn);
            !limit.is_kept_in(&executor.outcome(&rerun, seed, Wanted::default()))
        };
        let mut first = None;
        let is_last = |has_failed: &bool| *has_failed;
        in_order_until(
            self.trials.threads,
            0..self.reruns,
            fails,
            is_last,
            |turn, has_failed| {
                if has_failed {
                    first = Some(turn);
                    return ControlFlow::Break(());
                }
                ControlFlow::Continue(())
            },
        );
        first
    }
}

/// The tables in which two scenarios differ, named as `why` names those of its settings.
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
