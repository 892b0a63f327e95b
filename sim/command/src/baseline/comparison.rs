//! Matches the scenarios of two runs by name, and judges each figure.

use std::collections::BTreeSet;

use reports::account::Amount;
use reports::numbers::counted;
use reports::run::{RunSummary, ScenarioSummary};

use super::common::{self, Common, Selection};
use super::difference::Difference;
use super::quantity::{Kind, Quantity};
use super::samples::{Edit, MANY_SEEDS, Verdict};
use crate::exit::Exit;

/// A run against its baseline.
pub struct Comparison {
    pub(super) rows: Vec<Row>,
    /// What was not compared, and what else the reader must know, with the scenario if it concerns only one.
    pub(super) notes: Vec<(Option<String>, String)>,
    /// The scenarios of which something was left out.
    pub(super) partial: BTreeSet<String>,
    /// Those that only the baseline has.
    pub(super) removed: Vec<String>,
    /// As a share of the baseline's mean.
    pub(super) tolerance: f64,
}

pub(super) struct Row {
    pub scenario: String,
    pub quantity: Quantity,
    pub difference: Difference,
    pub verdict: Verdict,
    /// For a count of records: its sum over the seeds of the baseline, and of this run.
    pub totals: Option<(Amount, Amount)>,
}

impl Comparison {
    pub(super) fn of(baseline: &RunSummary, run: &RunSummary, tolerance: f64) -> Comparison {
        let names = baseline.scenarios.iter().map(|scenario| scenario.row.scenario.clone());
        let removed = Vec::from_iter(names.filter(|name| find(run, name).is_none()));
        let mut comparison = Comparison {
            rows: Vec::new(),
            partial: BTreeSet::new(),
            notes: run_notes(baseline, run, &removed)
                .into_iter()
                .map(|note| (None, note))
                .collect(),
            removed,
            tolerance,
        };
        let mut matched = Vec::new();
        for scenario in &run.scenarios {
            let name = &scenario.row.scenario;
            let Some(stored) = find(baseline, name) else {
                comparison.note(
                    name,
                    "added: the baseline has no scenario of this name, so it is not compared",
                );
                continue;
            };
            let Selection {
                figures,
                mut notes,
                is_partial,
            } = common::select(&stored.row, &scenario.row, tolerance);
            let is_run = |seed: u64| {
                scenario
                    .seeds
                    .iter()
                    .any(|(from, until)| (*from..*until).contains(&seed))
            };
            let dropped = stored
                .failures
                .iter()
                .find(|failure| !is_run(failure.seed) && scenario.failures.is_empty());
            notes.extend(
                dropped.map(|failure| format!("seed {} failed in the baseline, and was not run", failure.seed)),
            );
            if is_partial || dropped.is_some() || run.lacks_shards() {
                comparison.partial.insert(name.clone());
            }
            if figures.is_empty() && notes.is_empty() {
                notes.push("not compared: neither run has a figure, since no records were written".to_owned());
            }
            for note in notes {
                comparison.note(name, &note);
            }
            let samples = figures.iter().map(|figure| &figure.samples);
            let edit = Edit::of(samples, is_same_scenario(stored, scenario), baseline.build == run.build);
            matched.push((name, figures, edit));
        }

        // Bonferroni's correction, so that a large suite does not fail by chance.
        let intervals: usize = matched.iter().map(|(_, figures, _)| figures.len()).sum();
        let confidence = 1.0 - (0.04 / intervals as f64).min(0.01);
        for (name, figures, edit) in matched {
            comparison.judge(name, figures, &edit, confidence);
        }
        comparison.rows.sort_by_key(|row| !row.verdict.is_worse());
        comparison
    }

    pub fn exit(&self) -> Exit {
        if self.rows.iter().any(|row| row.verdict.is_worse()) {
            Exit::Violation
        } else if self.rows.iter().any(Row::is_judged) {
            Exit::AsExpected
        } else {
            Exit::Inconclusive
        }
    }

    fn note(&mut self, scenario: &str, text: &str) {
        self.notes.push((Some(scenario.to_owned()), text.to_owned()));
    }

    fn judge(&mut self, scenario: &str, figures: Vec<Common>, edit: &Edit, confidence: f64) {
        let seeds = figures.iter().map(|figure| figure.samples.fewest_seeds()).min();
        if let Some(seeds) = seeds.filter(|seeds| *seeds < MANY_SEEDS) {
            let seeds = counted(seeds as u64, "seed");
            self.note(
                scenario,
                &format!("with {seeds}, only large changes show; use `--seeds 0..20` for both runs"),
            );
        }
        for figure in figures {
            let name = figure.quantity.name();
            let mut is_new = false;
            if let Some((before, after)) = figure.totals {
                is_new = before.records == 0;
                if !before.is_exact || !after.is_exact {
                    self.note(scenario, &format!("{name} is only a lower bound in some seeds"));
                }
            }
            if figure.quantity.kind == Kind::NotRecovered && figure.quantity.part.is_none() {
                self.note(
                    scenario,
                    "some seeds did not recover, so the recovery time is a lower bound",
                );
                // A lower bound can hide any increase, unless the whole trial is the same as before.
                let mut seeds = figure.samples.after.iter();
                if seeds.any(|(seed, not_recovered)| *not_recovered > 0.0 && edit.may_have_changed(*seed)) {
                    self.partial.insert(scenario.to_owned());
                }
            }
            let (difference, mut verdict) = figure.samples.judge(edit, is_new, confidence);
            // However few the seeds, a harm that is gone is no worse.
            if verdict == Verdict::TooFewSeeds && figure.totals.is_some_and(|(_, after)| after == Amount::exact(0)) {
                verdict = Verdict::Better;
            }
            if verdict == Verdict::TooFewSeeds {
                self.note(
                    scenario,
                    &format!("{name} has changed, but the seeds are too few to judge it"),
                );
            }
            if let Verdict::Unclear(seed) = verdict {
                let advice = "which may be chance; run more seeds, and the same in both runs";
                self.note(
                    scenario,
                    &format!("{name} is far beyond the baseline in seed {seed}, {advice}"),
                );
            }
            self.rows.push(Row {
                scenario: scenario.to_owned(),
                quantity: figure.quantity,
                difference,
                verdict,
                totals: figure.totals,
            });
        }
    }
}

impl Row {
    /// Whether fewer records came to harm.
    pub fn is_gain(&self) -> bool {
        let is_gone = |(before, after): (Amount, Amount)| before.records > 0 && after == Amount::exact(0);
        self.totals
            .is_some_and(|totals| self.verdict == Verdict::Better || is_gone(totals))
    }

    pub fn is_judged(&self) -> bool {
        !matches!(self.verdict, Verdict::TooFewSeeds | Verdict::Unclear(_))
    }
}

fn is_same_scenario(baseline: &ScenarioSummary, run: &ScenarioSummary) -> bool {
    baseline.key == run.key || (run.row.fingerprint.is_some() && run.row.fingerprint == baseline.row.fingerprint)
}

pub(super) fn find<'a>(summary: &'a RunSummary, name: &str) -> Option<&'a ScenarioSummary> {
    summary.scenarios.iter().find(|scenario| scenario.row.scenario == name)
}

/// What sets the two runs apart as a whole.
fn run_notes(baseline: &RunSummary, run: &RunSummary, removed: &[String]) -> Vec<String> {
    let mut notes = Vec::new();
    if baseline.build != run.build {
        notes.push(format!(
            "the baseline is from another version of Trial ({}, now {}), which may itself cause differences",
            baseline.build, run.build
        ));
    }
    // A removed scenario has no row in this run, so the rows of the others carry the note.
    if !removed.is_empty() {
        notes.push(format!("{}: removed: only in the baseline", removed.join(", ")));
    }
    for (side, summary) in [("the baseline", baseline), ("this run", run)] {
        if summary.lacks_shards() {
            notes.push(format!("{side} lacks some of its shards"));
        }
    }
    notes
}
