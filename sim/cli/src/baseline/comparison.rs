//! Matches the scenarios of two runs by name, and judges each figure.

use std::collections::{BTreeMap, BTreeSet};

use reports::demands::WEAKENING_HINT;
use reports::record_counts::Amount;
use reports::run::{RunSummary, ScenarioSummary};

use super::common::{self, CommonFigure, Selection};
use super::difference::Difference;
use super::parts::Part;
use super::quantity::{Kind, Quantity};
use super::records;
use super::samples::{Edit, Verdict};
use crate::exit::Exit;

const MORE_SEEDS: &str = "use `--seeds 0..20` for both runs";

/// The result of comparing a run with its baseline.
#[derive(Default)]
pub struct Comparison {
    pub(super) rows: Vec<Row>,
    /// Doubts and other notes for the user, as (scenario name, text). The name is `None` for a note about the whole
    /// run.
    pub(super) notes: Vec<(Option<String>, String)>,
    /// The scenarios that could only be compared in part, because some figure may be worse but cannot be compared.
    pub(super) partial: BTreeSet<String>,
    /// The scenarios whose `allow` accepts the doubts of the comparison, each with the reason that it gives.
    pub(super) accepted: BTreeMap<String, String>,
    /// The scenarios that only this run has.
    pub(super) added: BTreeSet<String>,
    /// The scenarios that only the baseline has.
    pub(super) removed: Vec<String>,
    /// The tolerated worsening, as a fraction of the baseline's mean.
    pub(super) tolerance: f64,
}

/// A scenario that both runs have.
struct Matched<'a> {
    run: &'a ScenarioSummary,
    figures: Vec<CommonFigure>,
    edit: Edit,
    is_harder: bool,
    keeps_design: bool,
    has_new_producer: bool,
}

pub(super) struct Row {
    pub scenario: String,
    pub quantity: Quantity,
    pub difference: Difference,
    pub verdict: Verdict,
    /// If the figure is a record count: its total over all seeds, as (baseline, this run).
    pub totals: Option<(Amount, Amount)>,
}

impl Comparison {
    pub(super) fn of(baseline: &RunSummary, run: &RunSummary, tolerance: f64) -> Comparison {
        let names = baseline.scenarios.iter().map(|scenario| scenario.row.scenario.clone());
        let removed = Vec::from_iter(names.filter(|name| find(run, name).is_none()));
        let mut comparison = Comparison {
            removed,
            tolerance,
            ..Comparison::default()
        };
        let mut matched = Vec::new();
        for scenario in &run.scenarios {
            let name = &scenario.row.scenario;
            for (side, summary) in [("the baseline", baseline), ("this run", run)] {
                if summary.lacks_shards() {
                    let text = format!("{side} lacks some of its shards; run `trial merge` on all of them first");
                    comparison.doubt(name, &text);
                }
            }
            if let Some(stored) = find(baseline, name) {
                matched.push(comparison.select(stored, scenario, baseline.build == run.build));
            } else {
                comparison.added.insert(name.clone());
                comparison.note(name, "added: the baseline has no scenario of this name");
            }
        }

        // Bonferroni's correction, so that a large suite does not fail by chance.
        let intervals: usize = matched.iter().map(|scenario| scenario.figures.len()).sum();
        let confidence = 1.0 - (0.04 / intervals as f64).min(0.01);
        for scenario in matched {
            comparison.judge(scenario, confidence);
        }
        comparison.rows.sort_by_key(|row| !row.verdict.is_worse());
        // A removed scenario has no row in this run, so attach the note to the whole run.
        if !comparison.removed.is_empty() {
            let names = comparison.removed.join(", ");
            let note = format!("{names}: removed: only in the baseline");
            comparison.notes.push((None, note));
        }
        if baseline.build != run.build && comparison.exit() == Exit::Violation {
            let note = format!(
                "the baseline is from another version of Trial ({}, now {}), which may itself cause differences",
                baseline.build, run.build
            );
            comparison.notes.push((None, note));
        }
        comparison
    }

    pub fn exit(&self) -> Exit {
        if self.rows.iter().any(|row| row.verdict.is_worse()) {
            Exit::Violation
        } else if self.rows.iter().any(|row| row.verdict.is_judged()) || !self.accepted.is_empty() {
            Exit::AsExpected
        } else {
            Exit::Inconclusive
        }
    }

    fn note(&mut self, scenario: &str, text: &str) {
        self.notes.push((Some(scenario.to_owned()), text.to_owned()));
    }

    /// Marks a scenario as only partly compared. `text` should tell the user how to resolve the doubt.
    fn doubt(&mut self, scenario: &str, text: &str) {
        self.partial.insert(scenario.to_owned());
        self.note(scenario, text);
    }

    fn select<'a>(&mut self, baseline: &ScenarioSummary, run: &'a ScenarioSummary, is_same_build: bool) -> Matched<'a> {
        let name = &run.row.scenario;
        let Selection {
            figures,
            mut doubts,
            weakenings,
            is_harder,
        } = common::select(&baseline.row, &run.row, self.tolerance);
        let is_run = |seed: u64| run.seeds.iter().any(|(from, until)| (*from..*until).contains(&seed));
        let mut failed = baseline.failures.iter().map(|failure| failure.seed);
        if let Some(seed) = failed.find(|seed| !is_run(*seed) && run.failures.is_empty()) {
            doubts.push(format!("seed {seed} failed in the baseline; include it in `--seeds`"));
        }
        if !weakenings.is_empty() {
            doubts.push(format!(
                "the test is weaker: {}; {WEAKENING_HINT}",
                weakenings.join("; ")
            ));
        }
        if figures.is_empty() && doubts.is_empty() {
            doubts.push("neither run has a figure, since no records were written; add a producer".to_owned());
        }
        for doubt in doubts {
            self.doubt(name, &doubt);
        }
        let demands = run.row.demands.as_ref().zip(baseline.row.demands.as_ref());
        if let Some(reason) = demands.and_then(|(now, before)| now.acceptance(before, !weakenings.is_empty())) {
            self.accepted.insert(name.clone(), reason.clone());
        }
        let samples = figures.iter().map(|figure| &figure.samples);
        Matched {
            run,
            edit: Edit::of(samples, is_same_scenario(baseline, run), is_same_build),
            figures,
            is_harder,
            keeps_design: demands.is_some_and(|(now, before)| now.keeps_design_of(before)),
            has_new_producer: Part::producers(&baseline.row, &run.row)
                .iter()
                .any(|part| part.is_added),
        }
    }

    fn judge(&mut self, matched: Matched<'_>, confidence: f64) {
        let Matched { run, figures, edit, .. } = matched;
        let scenario = &run.row.scenario;
        let is_only_harder = matched.is_harder && matched.keeps_design;
        // If a trial never recovered, its recovery time is only a lower bound and can hide a regression. Suspect one if
        // some figure of the same seed got worse.
        let mut trials = run.row.details.figures.trials().iter();
        let may_hide = trials.any(|trial| {
            let mut samples = figures.iter().map(|figure| &figure.samples);
            !trial.is_recovered()
                && edit.may_have_changed(trial.seed)
                && samples.any(|one| one.may_be_worse_in(trial.seed))
        });
        if let Some(advice) = run
            .row
            .details
            .figures
            .recovery_advice()
            .filter(|_| may_hide && !is_only_harder)
        {
            self.doubt(
                scenario,
                &format!("some seeds did not recover, and may be worse: {advice}"),
            );
        }
        let mut is_worse = false;
        for figure in figures {
            let name = figure.quantity.name();
            let is_new = figure.totals.is_some_and(|(before, _)| before.records == 0);
            let (difference, mut verdict) = figure.samples.judge(&edit, is_new, confidence);
            // More load normally excuses worse figures, and a new producer counts as more load. But it has its own
            // settings, so its lost or duplicated records may still be a real regression.
            let is_of_new_producer = matched.has_new_producer
                && matches!(figure.quantity.kind, Kind::Records(count) if records::is_topic_count(count));
            let is_red = verdict.is_worse() || !verdict.is_judged();
            match verdict {
                _ if is_red && is_only_harder && !is_of_new_producer => verdict = Verdict::HarderTest,
                Verdict::TooFewSeeds => {
                    self.doubt(
                        scenario,
                        &format!("{name} may be worse, but the seeds are too few; {MORE_SEEDS}"),
                    );
                }
                Verdict::Unclear(seed) => {
                    let text =
                        format!("{name} is far beyond the baseline in seed {seed}, maybe by chance; {MORE_SEEDS}");
                    self.doubt(scenario, &text);
                }
                _ => is_worse |= verdict.is_worse(),
            }
            self.rows.push(Row {
                scenario: scenario.to_owned(),
                quantity: figure.quantity,
                difference,
                verdict,
                totals: figure.totals,
            });
        }
        if is_worse && matched.is_harder && !is_only_harder {
            let text = "it also has more faults or load, which may be the cause; store a baseline with those first";
            self.note(scenario, text);
        }
    }
}

impl Row {
    /// Whether a count of harmed records (lost, duplicated and so on) has improved.
    pub fn is_gain(&self) -> bool {
        let is_gone = |(before, after): (Amount, Amount)| before.records > 0 && after == Amount::exact(0);
        self.totals
            .is_some_and(|totals| self.verdict == Verdict::Better || is_gone(totals))
    }
}

fn is_same_scenario(baseline: &ScenarioSummary, run: &ScenarioSummary) -> bool {
    baseline.key == run.key || (run.row.fingerprint.is_some() && run.row.fingerprint == baseline.row.fingerprint)
}

pub(super) fn find<'a>(summary: &'a RunSummary, name: &str) -> Option<&'a ScenarioSummary> {
    summary.scenarios.iter().find(|scenario| scenario.row.scenario == name)
}
