//! [`Run`] and [`Sweep`]: the results that a user's test gets from one trial and from many.

use core::fmt;
use core::ops::Deref;
use std::collections::BTreeMap;
use std::path::PathBuf;

use reports::escape::terminal;
use reports::numbers::counted;
use reports::requirements::{Listing, Requirements};
use reports::run::ScenarioSummary;
use reports::units::show_count;

use crate::sweep::describe::{describe, listed_evidence};
use crate::sweep::failures::Failures;
use crate::sweep::keep::report_line;
use crate::trial::Outcome;

/// The line of a failure message that precedes the replay command.
const HINT: &str = "hint: add TRIAL_SHRINK=1 for a minimal scenario, TRIAL_WHY=1 for what the failure needs, or \
    TRIAL_FOLLOW=NAME for the events of one client, group, partition or record (`uid:17`)";

/// A finished trial: its [`Outcome`], and the folder of its files.
#[derive(Clone, Debug)]
pub struct Run {
    /// The trial's verdict, findings and counts.
    pub outcome: Outcome,
    /// The folder of the trial's files, if they were kept.
    pub folder: Option<PathBuf>,
    /// Errors outside the trial itself, such as a failure to write its files.
    pub(super) errors: Vec<String>,
    /// One line per requirement that was not checked. Empty unless the trial is strict.
    pub(super) doubts: Vec<String>,
    pub(super) replay: String,
}

/// The results of running a range of seeds. `Display` prints a report of the failures.
#[derive(Clone, Debug)]
pub struct Sweep {
    pub(super) summary: ScenarioSummary,
    /// The folders of failed trials, by seed.
    pub(super) folders: BTreeMap<u64, PathBuf>,
    pub(super) errors: Vec<String>,
    /// One line per requirement that was not checked. Empty unless the trial is strict.
    pub(super) doubts: Vec<String>,
}

impl Deref for Run {
    type Target = Outcome;

    fn deref(&self) -> &Outcome {
        &self.outcome
    }
}

impl Run {
    /// Asserts that the trial came out as its scenario expects, and that it checked every requirement.
    ///
    /// # Panics
    /// If it did not. The message has the findings, the folder of the files, and the command that reproduces the
    /// failure.
    pub fn assert_pass(&self) -> &Run {
        let is_good = self.judgement.word.is_as_expected() && self.errors.is_empty() && self.doubts.is_empty();
        assert!(is_good, "{}", self.failure());
        self
    }

    /// Returns a readable summary of the trial: its faults, its findings with their witnesses, and its verdict.
    #[must_use]
    pub fn story(&self) -> String {
        let files = self
            .folder
            .as_ref()
            .map(|folder| terminal(&format!("files: {}", folder.display())) + "\n");
        format!(
            "seed {}\n{}{}\n{} events, {:.3} simulated s, {} records acknowledged, {} consumed, digest {:016x}\n{}",
            self.seed,
            describe(self),
            terminal(&self.judgement.headline()),
            show_count(self.events),
            self.sim_seconds,
            show_count(self.records_acked),
            show_count(self.records_consumed),
            self.digest,
            files.unwrap_or_default()
        )
    }

    fn failure(&self) -> String {
        let evidence = listed_evidence(self);
        let folder = self.folder.iter().map(|folder| folder.display().to_string());
        let details = evidence
            .lines()
            .map(str::to_owned)
            .chain(self.errors.clone())
            .chain(self.doubts.clone())
            .chain(folder)
            .chain(self.folder.as_deref().and_then(report_line));
        let details: String = details.map(|line| terminal(&format!("  {line}")) + "\n").collect();
        let headline = match self.judgement.word.is_as_expected() && !self.doubts.is_empty() {
            true => "inconclusive".to_owned(),
            false => terminal(&self.judgement.headline()),
        };
        format!("seed {}: {headline}\n{details}{HINT}\n{}", self.seed, self.replay)
    }
}

impl Sweep {
    /// The number of trials that were run.
    #[must_use]
    pub fn trials(&self) -> u64 {
        self.summary.row.trials
    }

    /// The number of trials that did not come out as the scenario expects.
    #[must_use]
    pub fn failed(&self) -> u64 {
        self.summary.failures.iter().map(|failure| failure.count).sum()
    }

    /// The failures as `(signature, number of trials, first seed)`, sorted by signature.
    pub fn signatures(&self) -> impl Iterator<Item = (&str, u64, u64)> {
        let failures = self.summary.failures.iter();
        let mut failures: Vec<_> = failures
            .map(|one| (one.signature.as_str(), one.count, one.seed))
            .collect();
        failures.sort_unstable();
        failures.into_iter()
    }

    /// How each requirement of the scenario ended: met, missed or not checked.
    #[must_use]
    pub fn requirements(&self) -> Requirements {
        self.summary.row.requirements()
    }

    /// Asserts that all trials came out as the scenario expects, and that together they checked every requirement.
    ///
    /// # Panics
    /// If one did not. The message groups the failures by signature, each with its count, share, first seed and
    /// evidence. It ends with the command that reproduces the first one.
    pub fn assert_pass(&self) -> &Sweep {
        let is_good = self.summary.row.verdict.is_as_expected() && self.errors.is_empty() && self.doubts.is_empty();
        assert!(is_good, "{self}");
        self
    }
}

impl fmt::Display for Sweep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let row = &self.summary.row;
        let (name, trials) = (terminal(&row.scenario), counted(row.trials, "trial"));
        match self.failed() {
            0 if row.verdict.is_as_expected() && !self.doubts.is_empty() => write!(f, "{name}: {trials} inconclusive")?,
            0 if row.verdict.is_as_expected() => write!(f, "{name}: {trials} as expected")?,
            0 => writeln!(f, "{name}: {trials} without an anomaly that the scenario expects")?,
            failed => writeln!(f, "{name}: {} of {trials} failed", show_count(failed))?,
        }
        let failures = Failures::of(core::slice::from_ref(&self.summary));
        f.write_str(&failures.text(|_, seed| self.folders.get(&seed).cloned()))?;
        let warnings = row.warnings().into_iter().map(|warning| format!("warning: {warning}"));
        let warnings = warnings.chain(Listing::of(row.requirements()).not_checked_text());
        let errors = self.errors.iter().map(|error| format!("error: {error}"));
        for line in row.details.lines().into_iter().chain(warnings).chain(errors) {
            write!(f, "\n{}", terminal(&line))?;
        }
        let Some((_, first)) = failures.first() else {
            return Ok(());
        };
        if let Some(line) = self.folders.get(&first.seed).and_then(|folder| report_line(folder)) {
            write!(f, "\n{line}")?;
        }
        write!(f, "\n{HINT}\n{}", first.replay)
    }
}
