//! What came of each scenario's trials, and the table that shows it after a run.

mod anomalies;
mod baseline;
mod requirements;
mod table;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::demands::Demands;
use crate::details::{Coverage, Details};
use crate::faults::FaultTable;
use crate::findings::FindingRow;
use crate::latency::{self, Latencies};
use crate::outcome::Outcome;
use crate::record::{GroupTotals, Measured};
use crate::verdict::Word;

pub use baseline::{BaselineVerdict, Change};
pub use table::{brief_table, standard_table, table};

/// One combination of settings.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Cell {
    /// The name of the scenario that was varied.
    pub scenario: String,
    /// Its index in the grid, in which the last key changes fastest.
    pub index: usize,
    /// Each varied key with its value.
    pub settings: Vec<(String, String)>,
    /// The command that replays its first seed.
    pub replay: String,
    /// Whether the scenario has `forbid`, `at_most` or `at_least`. The bounds of its measures are in the row.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub has_bounded_checks: bool,
}

/// Anomalies of one check that the contract allows.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AllowedCount {
    /// The id of the check.
    pub check: String,
    /// Its name in words, if that is not its id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The clause of the contract that allowed the first of them, in full.
    pub clause: String,
    /// How many, over all trials.
    pub count: u64,
    /// What `count` counts, such as `records`; absent in older summaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// Short names of the clauses that allowed the earliest of them in each trial, at most [`AllowedCount::REASONS`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reasons: BTreeSet<String>,
    /// The lowest seed that showed one; absent in older summaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_seed: Option<u64>,
    /// The first of them in that seed, in a sentence.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub evidence: String,
}

impl AllowedCount {
    /// How many reasons are kept.
    pub const REASONS: usize = 8;

    /// The short name of a clause: `acks=1: the leader alone …` is known as `acks=1`.
    pub fn reason(clause: &str) -> &str {
        clause.split_once(": ").map_or(clause, |(reason, _)| reason)
    }

    /// Adds what the same check found in other trials.
    pub fn merge(&mut self, other: AllowedCount) {
        self.count += other.count;
        self.reasons.extend(other.reasons);
        while self.reasons.len() > AllowedCount::REASONS {
            self.reasons.pop_last();
        }
        if other.first_seed < self.first_seed {
            (self.first_seed, self.clause, self.evidence) = (other.first_seed, other.clause, other.evidence);
        }
    }
}

/// An anomaly that a scenario expects.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Expected {
    /// The check, as a reader sees it.
    pub check: String,
    /// How many trials showed it.
    pub trials: u64,
    /// Whether the scenario fails if none did. A single seed need not show it, nor a run that ended early.
    pub required: bool,
    /// The lowest seed that showed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_seed: Option<u64>,
}

/// The values of a measure in all trials.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct MeasuredRange {
    /// In how many trials it was measured.
    pub trials: u64,
    /// In how many it kept within its bounds.
    pub met: u64,
    /// The smallest and the largest figure, if there was any.
    pub range: Option<(f64, f64)>,
    /// Whether the figures are milliseconds.
    #[serde(default)]
    pub is_time: bool,
    /// Whether the measure has no bound, so that every trial meets it.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_unbounded: bool,
}

impl MeasuredRange {
    /// That of one trial, with figure, bounds and time as one text.
    pub fn of(measured: &Measured) -> (String, MeasuredRange) {
        let Measured {
            what, bounds, window, ..
        } = measured;
        let range = MeasuredRange {
            trials: 1,
            met: u64::from(measured.is_met == Some(true)),
            range: measured.value.map(|value| (value, value)),
            is_time: measured.unit == "ms",
            is_unbounded: bounds.is_empty(),
        };
        let bounded = format!("{what} {bounds}");
        (format!("{} {window}", bounded.trim_end()).trim_end().to_owned(), range)
    }

    /// Adds the trials of `other`.
    pub fn merge(&mut self, other: MeasuredRange) {
        self.trials += other.trials;
        self.met += other.met;
        self.is_time |= other.is_time;
        self.is_unbounded |= other.is_unbounded;
        self.range = match (self.range, other.range) {
            (Some((low, high)), Some((lower, higher))) => Some((low.min(lower), high.max(higher))),
            (mine, theirs) => mine.or(theirs),
        };
    }
}

/// One scenario's trials.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct SummaryRow {
    /// The scenario's name.
    pub scenario: String,
    /// What the scenario teaches; may be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub teaches: String,
    /// How many trials were run.
    pub trials: u64,
    /// How they ended.
    pub verdict: Word,
    /// What to know besides the verdict: the signature and its share, the reason, what is missing. May be empty.
    pub detail: String,
    /// What the contract allowed.
    pub allowed: Vec<AllowedCount>,
    /// Simulated seconds of all trials.
    pub sim_seconds: f64,
    /// The wall time of each trial, summed up, in seconds.
    pub wall_seconds: f64,
    /// Records whose send was answered ok, in all trials.
    pub records: u64,
    /// Records whose send failed for certain.
    pub failed: u64,
    /// Records whose send ended with an unknown outcome.
    pub unknown: u64,
    /// What consumer groups did, in all trials.
    pub groups: GroupTotals,
    /// The values of the measures, each with figure, bounds and time.
    pub measures: Vec<(String, MeasuredRange)>,
    /// How long records took, in all trials.
    #[serde(default)]
    pub latencies: Latencies,
    /// Records that consumers got, in all trials; absent in older summaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consumed: Option<u64>,
    /// The anomalies that the scenario expects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expected: Vec<Expected>,
    /// The notes among the details without which the result is easily misread.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub important_notes: Vec<String>,
    /// What was not put to the test.
    #[serde(default, skip_serializing_if = "Coverage::is_empty")]
    pub coverage: Coverage,
    /// The faults that a hunt has derived, and which of them were tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub derived: Option<FaultTable>,
    /// The findings of a hunt of real programs, ranked. Each new one is also a failure, with its identity as the title.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<FindingRow>,
    /// The settings that `--vary` gave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cell: Option<Cell>,
    /// A hash of all that decides its trials, except the seeds and the build. Absent with real programs, whose code is
    /// not part of the scenario, and before 0.11.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
    /// Its faults, load and requirements, by which a baseline notices a weaker test. Absent before 0.13.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demands: Option<Demands>,
    /// How it compares with the run that `--baseline` named. `verdict` describes the trials alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<BaselineVerdict>,
    /// Notes on the scenario, why requests failed, and how records were compressed.
    #[serde(flatten)]
    pub details: Details,
}

impl SummaryRow {
    /// The row of a scenario without trials.
    pub fn new(scenario: &str) -> SummaryRow {
        SummaryRow {
            scenario: scenario.to_owned(),
            teaches: String::new(),
            trials: 0,
            verdict: Word::Pass,
            detail: String::new(),
            allowed: Vec::new(),
            sim_seconds: 0.0,
            wall_seconds: 0.0,
            records: 0,
            failed: 0,
            unknown: 0,
            groups: GroupTotals::default(),
            measures: Vec::new(),
            latencies: Latencies::new(),
            consumed: Some(0),
            expected: Vec::new(),
            important_notes: Vec::new(),
            coverage: Coverage::default(),
            derived: None,
            findings: Vec::new(),
            cell: None,
            fingerprint: None,
            demands: None,
            baseline: None,
            details: Details::default(),
        }
    }

    /// The outcome of all its trials. Records are totals, and the recovery is the longest.
    pub fn outcome(&self) -> Outcome {
        Outcome::new(self.verdict, &self.details)
    }

    /// The expected anomalies whose absence fails the scenario.
    pub fn missing(&self) -> Vec<&str> {
        let missing = self.expected.iter().filter(|one| one.required && one.trials == 0);
        missing.map(|one| one.check.as_str()).collect()
    }

    /// Whether it came out as expected, and no requirement is left unchecked.
    pub fn has_passed(&self) -> bool {
        self.verdict.is_as_expected() && self.requirements().not_checked().next().is_none()
    }

    /// What is odd about the scenario or its trials, a sentence each. None of it is about a requirement: a doubt about one is
    /// that requirement's status.
    pub fn remarks(&self) -> Vec<String> {
        [self.important_notes.clone(), self.coverage.warnings(self.trials)].concat()
    }

    /// The remarks, unless it has passed. They may explain any other result.
    pub fn warnings(&self) -> Vec<String> {
        if self.has_passed() { Vec::new() } else { self.remarks() }
    }

    /// Adds other trials of the same scenario: figures are summed up, the worse verdict and its detail stay.
    pub fn merge(&mut self, other: SummaryRow) {
        if other.verdict > self.verdict {
            self.verdict = other.verdict;
            self.detail = other.detail;
        }
        self.trials += other.trials;
        for allowed in other.allowed {
            match self.allowed.iter_mut().find(|known| known.check == allowed.check) {
                Some(known) => known.merge(allowed),
                None => self.allowed.push(allowed),
            }
        }
        self.sim_seconds += other.sim_seconds;
        self.wall_seconds += other.wall_seconds;
        self.records += other.records;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.groups += other.groups;
        self.consumed = self.consumed.zip(other.consumed).map(|(mine, theirs)| mine + theirs);
        for (mine, theirs) in self.expected.iter_mut().zip(other.expected) {
            mine.trials += theirs.trials;
            mine.required |= theirs.required;
            mine.first_seed = mine.first_seed.into_iter().chain(theirs.first_seed).min();
        }
        for note in other.important_notes {
            if !self.important_notes.contains(&note) {
                self.important_notes.push(note);
            }
        }
        self.coverage.merge(other.coverage);
        if let Some(table) = other.derived {
            self.derived.get_or_insert_default().merge(table);
        }
        for finding in other.findings {
            finding.add_to(&mut self.findings);
        }
        self.details.merge(other.details);
        latency::add(&mut self.latencies, &other.latencies);
        for (measure, range) in other.measures {
            match self.measures.iter_mut().find(|(known, _)| *known == measure) {
                Some((_, known)) => known.merge(range),
                None => self.measures.push((measure, range)),
            }
        }
    }
}
