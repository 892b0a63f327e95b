//! Matches the scenarios of two runs by name, and judges each figure.

use reports::figures::{Figure, Figures};
use reports::numbers::counted;
use reports::run::{RunSummary, ScenarioSummary};

use super::difference::{Difference, MIN_SEEDS, Verdict};
use crate::exit::Exit;

/// A run against its baseline.
pub struct Comparison {
    pub(super) rows: Vec<Row>,
    /// What was not compared, and what else the reader must know.
    pub(super) notes: Vec<String>,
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
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Quantity {
    Figure(Figure),
    /// The share of seeds that never recovered. Their recovery times end with the trial, and so can look harmless.
    NotRecovered,
}

impl Comparison {
    pub(super) fn of(baseline: &RunSummary, run: &RunSummary, tolerance: f64) -> Comparison {
        // Bonferroni's correction, so that a large suite does not fail by chance.
        let intervals = run.scenarios.len() * Quantity::all().count();
        let mut comparison = Comparison {
            rows: Vec::new(),
            notes: run_notes(baseline, run),
            tolerance,
            confidence: 1.0 - (0.04 / intervals as f64).min(0.01),
        };
        for ScenarioSummary { row, .. } in &run.scenarios {
            let name = &row.scenario;
            match find(baseline, name) {
                Some(stored) => comparison.add(name, stored.row.details.figures.trials(), row.details.figures.trials()),
                None => comparison.note(name, "added: the baseline has no scenario of this name"),
            }
        }
        for ScenarioSummary { row, .. } in &baseline.scenarios {
            if find(run, &row.scenario).is_none() {
                comparison.note(&row.scenario, "removed: only the baseline has it");
            }
        }
        comparison
    }

    pub fn exit(&self) -> Exit {
        if self.count(Verdict::Worse) > 0 {
            Exit::Violation
        } else {
            Exit::AsExpected
        }
    }

    pub(super) fn count(&self, verdict: Verdict) -> usize {
        self.rows.iter().filter(|row| row.verdict == verdict).count()
    }

    fn note(&mut self, scenario: &str, text: &str) {
        self.notes.push(format!("{scenario}: {text}"));
    }

    fn add(&mut self, scenario: &str, stored: &[Figures], current: &[Figures]) {
        if stored.is_empty() || current.is_empty() {
            let side = if stored.is_empty() { "the baseline" } else { "this run" };
            self.note(
                scenario,
                &format!("not compared: {side} has no figures; run it again with this version"),
            );
            return;
        }
        let mut fewest = MIN_SEEDS;
        let is_recovered = stored.iter().chain(current).all(Figures::is_recovered);
        for quantity in Quantity::all().filter(|quantity| *quantity != Quantity::NotRecovered || !is_recovered) {
            let before = quantity.values(stored);
            let after = quantity.values(current);
            if before.is_empty() != after.is_empty() {
                let side = if after.is_empty() { "the baseline" } else { "this run" };
                self.note(
                    scenario,
                    &format!("{} is not compared: only {side} has it", quantity.name()),
                );
            }
            if before.is_empty() || after.is_empty() {
                continue;
            }
            fewest = fewest.min(before.len()).min(after.len());
            let difference = Difference::of(&before, &after, self.confidence);
            let tolerated = (self.tolerance * difference.before).max(quantity.resolution());
            let is_higher_better = matches!(quantity, Quantity::Figure(figure) if figure.is_higher_better());
            self.rows.push(Row {
                scenario: scenario.to_owned(),
                quantity,
                difference,
                verdict: difference.verdict(tolerated, is_higher_better),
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
}

impl Quantity {
    fn all() -> impl Iterator<Item = Quantity> {
        Figure::ALL
            .into_iter()
            .map(Quantity::Figure)
            .chain([Quantity::NotRecovered])
    }

    pub fn name(self) -> &'static str {
        match self {
            Quantity::Figure(figure) => figure.name(),
            Quantity::NotRecovered => "not recovered",
        }
    }

    fn values(self, trials: &[Figures]) -> Vec<f64> {
        let value = |trial: &Figures| match self {
            // A trial that committed nothing must lower the mean.
            Quantity::Figure(Figure::Throughput) => Some(trial.throughput.unwrap_or(0.0)),
            Quantity::Figure(figure) => trial.get(figure),
            Quantity::NotRecovered => Some(f64::from(!trial.is_recovered())),
        };
        trials.iter().filter_map(value).collect()
    }

    /// A change this small is always tolerated, because any change is a large share of a baseline near zero.
    fn resolution(self) -> f64 {
        match self {
            Quantity::Figure(Figure::PeakLag) => 1.0,
            Quantity::Figure(Figure::Recovery) => 0.25,
            _ => 1e-6,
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
