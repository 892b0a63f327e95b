//! Matches the scenarios of two runs by name, and judges each figure.

use reports::account::Amount;
use reports::figures::Figure;
use reports::numbers::counted;
use reports::run::{RunSummary, ScenarioSummary};

use super::difference::{Difference, MIN_SEEDS, Verdict};
use super::quantity::Quantity;
use super::records::{anomalies, has_run, total};
use crate::exit::Exit;

/// A run against its baseline.
pub struct Comparison {
    pub(super) rows: Vec<Row>,
    /// What was not compared, and what else the reader must know, with the scenario if it concerns only one.
    pub(super) notes: Vec<(Option<String>, String)>,
    /// As a share of the baseline's mean.
    pub(super) tolerance: f64,
    /// Of each interval.
    pub(super) confidence: f64,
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
        // Bonferroni's correction, so that a large suite does not fail by chance.
        let intervals: usize = run
            .scenarios
            .iter()
            .map(|one| Quantity::of(&one.row).len() + anomalies(&one.row).len())
            .sum();
        let mut comparison = Comparison {
            rows: Vec::new(),
            notes: run_notes(baseline, run).into_iter().map(|note| (None, note)).collect(),
            tolerance,
            confidence: 1.0 - (0.04 / intervals as f64).min(0.01),
        };
        for scenario in &run.scenarios {
            let name = &scenario.row.scenario;
            match find(baseline, name) {
                Some(stored) => comparison.add(stored, scenario),
                None => comparison.note(name, "added: the baseline has no scenario of this name"),
            }
        }
        for ScenarioSummary { row, .. } in &baseline.scenarios {
            if find(run, &row.scenario).is_none() {
                comparison.note(&row.scenario, "removed: only the baseline has it");
            }
        }
        comparison.rows.sort_by_key(|row| !row.verdict.is_worse());
        comparison
    }

    pub fn exit(&self) -> Exit {
        if self.rows.iter().any(|row| row.verdict.is_worse()) {
            Exit::Violation
        } else {
            Exit::AsExpected
        }
    }

    fn note(&mut self, scenario: &str, text: &str) {
        self.notes.push((Some(scenario.to_owned()), text.to_owned()));
    }

    fn add(&mut self, baseline: &ScenarioSummary, run: &ScenarioSummary) {
        let row = &run.row;
        let scenario = &row.scenario;
        let stored = baseline.row.details.figures.trials();
        let current = row.details.figures.trials();
        if stored.is_empty() || current.is_empty() {
            let side = if stored.is_empty() { "the baseline" } else { "this run" };
            self.note(
                scenario,
                &format!("not compared: {side} has no figures; run it again with this version"),
            );
            return;
        }
        let mut fewest = MIN_SEEDS;
        self.add_records(baseline, run);
        let mut quantities = &Quantity::of(&baseline.row) | &Quantity::of(row);
        if baseline.row.details.account.is_empty() || row.details.account.is_empty() {
            quantities.remove(&Quantity::Figure(Figure::Throughput));
            quantities.remove(&Quantity::Outage);
            quantities.insert(Quantity::Writes);
        }
        if baseline.row.details.account.is_empty() != row.details.account.is_empty()
            && quantities.remove(&Quantity::Figure(Figure::PeakLag))
        {
            self.note(
                scenario,
                "peak lag is not compared: runs before 0.10.0 sampled it, and missed short peaks",
            );
        }
        let is_recovered = !quantities.contains(&Quantity::NotRecovered);
        for quantity in quantities {
            let before = quantity.values(stored);
            let after = quantity.values(current);
            if before.is_empty() || after.is_empty() {
                let side = if after.is_empty() { "the baseline" } else { "this run" };
                self.note(
                    scenario,
                    &format!("{} is not compared: only {side} has it", quantity.name()),
                );
                continue;
            }
            let Some(is_higher_better) = quantity.is_higher_better(current) else {
                self.note(
                    scenario,
                    &format!("{} is not compared: neither direction is better", quantity.name()),
                );
                continue;
            };
            fewest = fewest.min(before.len()).min(after.len());
            let difference = Difference::of(&before, &after, self.confidence);
            let tolerated = (self.tolerance * difference.before).max(quantity.resolution());
            self.rows.push(Row {
                scenario: scenario.to_owned(),
                quantity,
                difference,
                verdict: difference.verdict(tolerated, is_higher_better),
                totals: None,
            });
        }
        if fewest < MIN_SEEDS {
            let seeds = counted(fewest as u64, "seed");
            self.note(
                scenario,
                &format!("too few seeds: one run has {seeds}, and both need {MIN_SEEDS}; use `--seeds 0..20`"),
            );
        }
        if !is_recovered {
            self.note(
                scenario,
                "some seeds did not recover, so the recovery time is a lower bound",
            );
        }
    }

    /// No tolerance applies to records that were lost, duplicated or reordered.
    fn add_records(&mut self, baseline: &ScenarioSummary, run: &ScenarioSummary) {
        let scenario = &run.row.scenario;
        let stored = baseline.row.details.figures.trials();
        let current = run.row.details.figures.trials();
        for (count, name) in &anomalies(&baseline.row) | &anomalies(&run.row) {
            let before = total(&baseline.row, count, &name);
            let after = total(&run.row, count, &name);
            let quantity = Quantity::Records(count, name);
            if baseline.row.details.account.is_empty() && !before.is_exact {
                let why = "the baseline is from before 0.10.0, and has no count for each seed";
                self.note(
                    scenario,
                    &format!("{} ({after} in all) is not compared: {why}", quantity.name()),
                );
                continue;
            }
            if after == Amount::UNKNOWN {
                self.note(
                    scenario,
                    &format!("{} is not compared: it is unknown in this run", quantity.name()),
                );
                continue;
            }
            if !before.is_exact || !after.is_exact {
                self.note(
                    scenario,
                    &format!("{} is only a lower bound in some seeds", quantity.name()),
                );
            }
            let values = quantity.values(current);
            let difference = Difference::of(&quantity.values(stored), &values, self.confidence);
            // Other seeds of the very same scenario may show a rare anomaly that the baseline's seeds have missed.
            let mut affected = current.iter().zip(&values).filter(|(_, records)| **records > 0.0);
            let may_be_chance = baseline.key == run.key && !affected.any(|(trial, _)| has_run(baseline, trial.seed));
            let verdict = if before.records == 0 && !may_be_chance {
                Verdict::New
            } else {
                difference.verdict(0.0, false)
            };
            self.rows.push(Row {
                scenario: scenario.clone(),
                quantity,
                difference,
                verdict,
                totals: Some((before, after)),
            });
        }
    }
}

pub(super) fn find<'a>(summary: &'a RunSummary, name: &str) -> Option<&'a ScenarioSummary> {
    summary.scenarios.iter().find(|scenario| scenario.row.scenario == name)
}

/// What sets the two runs apart as a whole.
fn run_notes(baseline: &RunSummary, run: &RunSummary) -> Vec<String> {
    let mut notes = Vec::new();
    if baseline.build != run.build {
        notes.push(format!(
            "the baseline is from another version of Trial ({}, now {}), which may itself cause differences",
            baseline.build, run.build
        ));
    }
    for (side, summary) in [("the baseline", baseline), ("this run", run)] {
        if summary
            .shards
            .iter()
            .any(|(_, of)| usize::from(*of) > summary.shards.len())
        {
            notes.push(format!("{side} lacks some of its shards"));
        }
    }
    notes
}
