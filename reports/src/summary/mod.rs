//! The aggregated results of each scenario's trials, and the table that shows them after a run.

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

/// One combination of settings in a `--vary` grid.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Cell {
    /// The name of the scenario that was varied.
    pub scenario: String,
    /// The cell's index in the grid, in which the last key changes fastest.
    pub index: usize,
    /// Each varied key with its value.
    pub settings: Vec<(String, String)>,
    /// The command that replays the cell's first seed.
    pub replay: String,
    /// Whether the scenario has `forbid`, `at_most` or `at_least`. The bounds of measures are stored in the row
    /// instead.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub has_bounded_checks: bool,
}

/// Anomalies of one check that the contract allows.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AllowedCount {
    /// The id of the check.
    pub check: String,
    /// The check's descriptive name, if it differs from the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The full text of the contract clause that allowed the first anomaly.
    pub clause: String,
    /// The number of anomalies over all trials.
    pub count: u64,
    /// The unit of `count`, such as `records`. Absent in older summaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// The short names of the clauses that allowed each trial's earliest anomaly. At most [`AllowedCount::REASONS`] are
    /// kept.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reasons: BTreeSet<String>,
    /// The lowest seed that had such an anomaly. Absent in older summaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_seed: Option<u64>,
    /// A sentence that describes the first anomaly in `first_seed`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub evidence: String,
}

impl AllowedCount {
    /// The maximum number of entries in `reasons`.
    pub const REASONS: usize = 8;

    /// The short name of a clause, which is the part before the colon: `acks=1` for `acks=1: the leader alone …`.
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
    /// The check's display name.
    pub check: String,
    /// The number of trials that showed the anomaly.
    pub trials: u64,
    /// Whether the scenario fails if no trial showed the anomaly. False for a single seed, and for a run that ended
    /// early.
    pub required: bool,
    /// The lowest seed that showed the anomaly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_seed: Option<u64>,
}

/// The values of a measure in all trials.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct MeasuredRange {
    /// The number of trials that had the measure.
    pub trials: u64,
    /// The number of trials in which the measure stayed within its bounds.
    pub met: u64,
    /// The min and max value, if there were any values.
    pub range: Option<(f64, f64)>,
    /// Whether the values are milliseconds.
    #[serde(default)]
    pub is_time: bool,
    /// Whether the measure has no bound, so that every trial meets it.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_unbounded: bool,
}

impl MeasuredRange {
    /// The range of a single trial, with a name that combines the measured quantity, its bounds and its time window.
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

/// The aggregated results of one scenario's trials.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct SummaryRow {
    pub scenario: String,
    /// What the scenario teaches; may be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub teaches: String,
    pub trials: u64,
    pub verdict: Word,
    /// Text for the verdict: a failure's signature and share of trials, a reason, or what did not occur. May be empty.
    pub detail: String,
    /// The anomalies that the contract allowed.
    pub allowed: Vec<AllowedCount>,
    /// Simulated seconds of all trials.
    pub sim_seconds: f64,
    /// The wall time of each trial, summed up, in seconds.
    pub wall_seconds: f64,
    /// Records whose send succeeded, in all trials.
    pub records: u64,
    /// Records whose send failed for certain.
    pub failed: u64,
    /// Records whose send ended with an unknown outcome.
    pub unknown: u64,
    /// The totals of all consumer groups over all trials.
    pub groups: GroupTotals,
    /// The range of each measure, with a name that combines its quantity, bounds and time window.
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
    /// The notes from `details` without which the result is easily misread.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub important_notes: Vec<String>,
    /// What the trials did not test.
    #[serde(default, skip_serializing_if = "Coverage::is_empty")]
    pub coverage: Coverage,
    /// The faults that a hunt has derived, and which of them were tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub derived: Option<FaultTable>,
    /// The findings of a hunt of real programs, ranked. Each new one is also a failure, with its identity as the title.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<FindingRow>,
    /// The grid cell, if the row comes from `--vary`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cell: Option<Cell>,
    /// A hash of everything that determines the trials, except the seeds and the build. Absent with real programs,
    /// whose code is not part of the scenario, and before 0.11.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
    /// The scenario's faults, load and requirements, which let a baseline comparison detect a weaker test. Absent
    /// before 0.13.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demands: Option<Demands>,
    /// The comparison with the run that `--baseline` named. It does not affect `verdict`, which describes only the
    /// trials.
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

    /// The outcome over all trials. Record counts are totals, and the recovery is the longest.
    pub fn outcome(&self) -> Outcome {
        Outcome::new(self.verdict, &self.details)
    }

    /// The expected anomalies whose absence fails the scenario.
    pub fn missing(&self) -> Vec<&str> {
        let missing = self.expected.iter().filter(|one| one.required && one.trials == 0);
        missing.map(|one| one.check.as_str()).collect()
    }

    /// Whether the verdict is as expected and no requirement is left unchecked.
    pub fn has_passed(&self) -> bool {
        self.verdict.is_as_expected() && self.requirements().not_checked().next().is_none()
    }

    /// Sentences about anything unusual in the scenario or its trials. Doubts about a requirement are not included;
    /// they are in that requirement's status.
    pub fn caveats(&self) -> Vec<String> {
        [self.important_notes.clone(), self.coverage.warnings(self.trials)].concat()
    }

    /// The `caveats` of a scenario that has not passed, since they may explain its result. Empty if it has passed.
    pub fn warnings(&self) -> Vec<String> {
        if self.has_passed() { Vec::new() } else { self.caveats() }
    }

    /// Merges in other trials of the same scenario: sums the figures, and keeps the worse verdict with its detail.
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
