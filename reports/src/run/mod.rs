//! The summary of a whole run: rendered for CI systems, stored as JSON, and mergeable from the summaries of shards.

use std::cmp::Reverse;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::atomic_file;
use crate::details::Details;
use crate::figures::Figure;
use crate::findings::{IdentifiedFinding, Ranking};
use crate::record_counts::RecordCounts;
use crate::requirements::{Kind, Listing, Requirement, Requirements};
use crate::summary::SummaryRow;
use crate::table::Table;
use crate::verdict::Word;
use crate::{escape, numbers};

#[cfg(feature = "junit")]
mod junit;
#[cfg(feature = "junit")]
pub use junit::{junit, junit_of_suites};
mod shards;
use grid::Grid;

pub mod grid;

/// The current version of the summary format.
pub const SCHEMA_VERSION: u32 = 1;
/// The summary's file name in a run's folder.
pub const FILE: &str = "summary.json";

/// The results of all scenarios of a run.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct RunSummary {
    pub schema_version: u32,
    /// Version and fingerprint of the program that ran the trials.
    pub build: String,
    /// The scenarios, in the order of the table.
    pub scenarios: Vec<ScenarioSummary>,
    /// One message for each trial whose rerun gave a different result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_deterministic: Vec<String>,
    /// The shards that this summary covers, as `(m, n)` for `--shard m/n`. Empty if the run was not sharded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<(u16, u16)>,
    /// The shards that are missing from a merged run, also as `(m, n)`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_shards: Vec<(u16, u16)>,
    /// The scenarios that were selected or are in the baseline but ran no trial, each with the reason.
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    pub not_run: Requirements,
    /// For a shard, a hash of the scenarios and seeds of the whole run, before it was split. Absent before 0.11.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selection: Option<String>,
}

/// The results of one scenario.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct ScenarioSummary {
    /// Identifies the parsed scenario. Summaries with equal keys are merged.
    pub key: String,
    /// The path of the scenario file, as it was given.
    pub file: String,
    /// The seeds that were run, as half-open ranges. A merged summary can have several ranges.
    pub seeds: Vec<(u64, u64)>,
    /// The scenario's row in the results table.
    pub row: SummaryRow,
    /// The failures, most informative first.
    pub failures: Vec<FailureSummary>,
}

/// The failed trials that have the same signature or, in a hunt of real programs, the same identified finding.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FailureSummary {
    /// The check and the category of the failure.
    pub signature: String,
    /// The signature for display, if the check has a descriptive name in addition to its id. In a hunt of real
    /// programs, the identity of the finding instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The verdict of these trials; absent in older summaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Word>,
    /// The id of the violated check; absent for other failures, and in older summaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// The number of failed trials.
    pub count: u64,
    /// The lowest failing seed.
    pub seed: u64,
    /// A description of the failure in `seed`, in one or more sentences.
    pub evidence: String,
    /// The command that replays `seed`.
    pub replay: String,
}

/// An error in loading or merging run summaries.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The file cannot be read.
    #[error("{path} cannot be read: {cause}")]
    Read { path: PathBuf, cause: std::io::Error },
    /// The file is not a run summary.
    #[error("{path} is no summary of a run: {cause}")]
    Format { path: PathBuf, cause: serde_json::Error },
    /// The file was written by a newer version of Trial.
    #[error("{path} has version {version}, and this program knows versions up to {SCHEMA_VERSION}")]
    Newer {
        path: PathBuf,
        /// The file's schema version.
        version: u32,
    },
    /// The summaries come from different builds, so they cannot be parts of one run.
    #[error("{path} is of build {build}, the others of {other}")]
    OtherBuild {
        path: PathBuf,
        /// The build of this summary.
        build: String,
        /// The build of the summaries merged so far.
        other: String,
    },
    /// The same trial is in two summaries.
    #[error("{path} has seed {seed} of {scenario}, which another summary has too")]
    Overlap {
        path: PathBuf,
        scenario: String,
        /// The first seed that both summaries have.
        seed: u64,
    },
}

impl RunSummary {
    /// Loads the summary from a run's folder.
    pub fn load(folder: &Path) -> Result<RunSummary, RunError> {
        let path = folder.join(FILE);
        let text = match crate::encoding::read(&path) {
            Ok(text) => text,
            Err(cause) => return Err(RunError::Read { path, cause }),
        };
        match serde_json::from_str::<RunSummary>(&text) {
            Ok(summary) if summary.schema_version > SCHEMA_VERSION => Err(RunError::Newer {
                path,
                version: summary.schema_version,
            }),
            Ok(summary) => Ok(summary),
            Err(cause) => Err(RunError::Format { path, cause }),
        }
    }

    /// Writes `summary.json` and `summary.md` into a folder, creating it if needed.
    pub fn save(&self, folder: &Path) -> std::io::Result<()> {
        let mut stored = self.clone();
        for ScenarioSummary { row, .. } in &mut stored.scenarios {
            row.details.requirements = row.requirements();
        }
        let mut json = serde_json::to_string_pretty(&stored).expect("numbers and texts are JSON");
        json.push('\n');
        atomic_file::write(&folder.join(FILE), json.as_bytes())?;
        atomic_file::write(&folder.join("summary.md"), self.markdown().as_bytes())
    }

    /// Merges in the summary of another part of the run, which was loaded from `folder`.
    pub fn merge(&mut self, other: RunSummary, folder: &Path) -> Result<(), RunError> {
        if self.build != other.build {
            return Err(RunError::OtherBuild {
                path: folder.join(FILE),
                build: other.build,
                other: self.build.clone(),
            });
        }
        self.not_deterministic.extend(other.not_deterministic);
        self.shards.extend(other.shards);
        self.shards.sort_unstable();
        for scenario in other.scenarios {
            let known = self.scenarios.iter_mut().find(|known| known.key == scenario.key);
            match known {
                Some(known) => known.merge(scenario, folder)?,
                None => self.scenarios.push(scenario),
            }
        }
        self.scenarios
            .sort_by(|one, other| one.row.scenario.cmp(&other.row.scenario));
        self.not_run.merge(other.not_run);
        let scenarios = &self.scenarios;
        self.not_run
            .retain(|one| scenarios.iter().all(|ran| ran.row.scenario != one.name));
        Ok(())
    }

    /// The requirements of all scenarios, and those of the run itself.
    pub fn requirements(&self) -> Listing {
        let mut listing = Listing::of_rows(self.scenarios.iter().map(|scenario| &scenario.row));
        if self.is_single_shard() {
            listing.leave_idle_to_other_shards();
        }
        let mut own = self.not_run.clone();
        if !self.missing_shards.is_empty() {
            own.set(Requirement::open(Kind::Shards, "").unknown(self.missing_shards_text().join("; ")));
        }
        listing.add("", own);
        listing
    }

    /// Whether this summary covers only some of the run's shards.
    pub fn lacks_shards(&self) -> bool {
        self.shards.iter().any(|(_, all)| usize::from(*all) > self.shards.len())
    }

    /// Whether this is the summary of one shard, before any merge.
    pub fn is_single_shard(&self) -> bool {
        self.lacks_shards() && self.missing_shards.is_empty()
    }

    /// The worst verdict of all scenarios.
    pub fn verdict(&self) -> Word {
        let verdicts = self.scenarios.iter().map(|scenario| scenario.row.verdict);
        verdicts.max().unwrap_or(Word::Pass)
    }

    /// The ranked findings of a hunt of real programs. `None` if there are neither new nor accepted findings.
    pub fn findings(&self) -> Option<Ranking> {
        let ranking = Ranking::of(self.scenarios.iter().flat_map(|scenario| &scenario.row.findings));
        (!ranking.rows().is_empty()).then_some(ranking)
    }

    /// The scenarios whose verdict is not as expected.
    fn failed(&self) -> impl Iterator<Item = &ScenarioSummary> {
        self.scenarios
            .iter()
            .filter(|scenario| !scenario.row.verdict.is_as_expected())
    }

    /// One line for each weakness of Kafka, with its trials in all scenarios.
    pub fn weakness_lines(&self) -> Vec<String> {
        let mut total = Details::default();
        for (name, count) in self
            .scenarios
            .iter()
            .flat_map(|scenario| &scenario.row.details.weaknesses)
        {
            total.count_weakness(name, &count.link, count.trials);
        }
        total.weakness_lines().collect()
    }

    /// A summary such as `1 of 3 scenarios failed, and 2 worse than the baseline; 1 requirement not checked`.
    pub fn headline(&self) -> String {
        let all = numbers::counted(self.scenarios.len() as u64, "scenario");
        let compared = self.scenarios.iter().filter_map(|one| one.row.baseline.as_ref());
        let verdict = match (
            self.failed().count(),
            compared.filter(|verdict| verdict.is_worse()).count(),
        ) {
            (0, 0) => format!("{all} as expected"),
            (failed, 0) => format!("{failed} of {all} failed"),
            (0, worse) => format!("{worse} of {all} worse than the baseline"),
            (failed, worse) => format!("{failed} of {all} failed, and {worse} worse than the baseline"),
        };
        verdict + &self.requirements().caveat()
    }

    /// The summary as Markdown, for the page of a CI job.
    pub fn markdown(&self) -> String {
        let trials: u64 = self.scenarios.iter().map(|scenario| scenario.row.trials).sum();
        let mut text = format!("## trial: {}\n\n", self.headline());
        let trials = numbers::counted(trials, "trial");
        let _ = writeln!(text, "{trials}, build {}\n", escape::markdown_code(&self.build));
        for missing in self.missing_shards_text() {
            let _ = writeln!(text, "**Incomplete:** {missing}\n");
        }
        if let Some(findings) = self.findings() {
            let _ = writeln!(
                text,
                "**Findings:** {}\n\n{}",
                findings.headline(),
                findings.table().markdown()
            );
            for note in findings.notes() {
                let _ = writeln!(text, "{}\n", escape::markdown(&note));
            }
        }
        text.push_str("| scenario | outcome | trials | records | sim time | |\n|---|---|---:|---:|---:|---|\n");
        for ScenarioSummary { row, .. } in &self.scenarios {
            let (mark, unmark) = if row.verdict.is_as_expected() {
                ("", "")
            } else {
                ("**", "**")
            };
            let detail = (!row.detail.is_empty()).then(|| row.detail.clone());
            let notes = Vec::from_iter(
                detail
                    .into_iter()
                    .chain(row.record_lines())
                    .chain(row.details.checked_line()),
            );
            let _ = writeln!(
                text,
                "| {} | {mark}{}{unmark} | {} | {} | {:.0} s | {} |",
                escape::markdown(&row.scenario),
                escape::markdown(&row.outcome().to_string()),
                row.trials,
                numbers::short(row.records),
                row.sim_seconds,
                escape::markdown(&notes.join("; "))
            );
        }
        text.push_str(&self.requirements().markdown());
        for grid in Grid::all(self) {
            let _ = write!(text, "\n{}", grid.markdown());
        }
        text.push_str(&self.figures_table());
        text.push_str(&self.records_markdown());
        for ScenarioSummary { row, .. } in &self.scenarios {
            let Some(verdict) = &row.baseline else { continue };
            let name = escape::markdown(&row.scenario);
            let _ = writeln!(text, "\n**{name} against the baseline:** {}", verdict.headline());
            for line in verdict.lines() {
                let _ = writeln!(text, "- {}", escape::markdown(line));
            }
        }
        for line in self.weakness_lines() {
            let _ = writeln!(text, "\n{}", escape::markdown(&line));
        }
        for message in &self.not_deterministic {
            let _ = writeln!(text, "\n**Error:** {}", escape::markdown(message));
        }
        for ScenarioSummary { row, .. } in &self.scenarios {
            for warning in row.warnings() {
                let warning = escape::markdown(&format!("{}: {warning}", row.scenario));
                let _ = writeln!(text, "\n**Warning:** {warning}");
            }
        }
        for scenario in self.failed() {
            let _ = writeln!(text, "\n### {}\n", escape::markdown(&scenario.row.scenario));
            if scenario.failures.is_empty() {
                let _ = writeln!(text, "{}", escape::markdown(&scenario.row.detail));
            }
            for failure in &scenario.failures {
                let FailureSummary { count, seed, .. } = failure;
                let of = scenario.row.trials;
                let _ = writeln!(
                    text,
                    "- **{}**: {count} of {of} trials, first seed {seed}",
                    escape::markdown(failure.title())
                );
                for line in failure.evidence.lines() {
                    let _ = writeln!(text, "  {}  ", escape::markdown(line));
                }
                let _ = writeln!(text, "  {}", escape::markdown_code(&failure.replay));
            }
        }
        for ScenarioSummary { row, .. } in &self.scenarios {
            if let Some(table) = &row.derived {
                let _ = writeln!(text, "\n**{}:** {}", escape::markdown(&row.scenario), table.markdown());
            }
        }
        text
    }

    /// The topics and the groups of all scenarios, worst first.
    pub fn record_tables(&self) -> Vec<Table> {
        let rows = self.scenarios.iter().map(|scenario| &scenario.row);
        RecordCounts::joint_tables(&Vec::from_iter(rows.map(|row| (&*row.scenario, &row.details.account))))
    }

    fn records_markdown(&self) -> String {
        /// The rows shown per table. There is a limit because CI systems cap the size of a job's summary page.
        const MAX_ROWS: usize = 50;
        let mut text = String::new();
        for mut table in self.record_tables() {
            let omitted = table.rows.len().saturating_sub(MAX_ROWS);
            table.rows.truncate(MAX_ROWS);
            let _ = write!(text, "\n{}", table.markdown());
            if omitted > 0 {
                let _ = writeln!(text, "\n`{FILE}` has {omitted} more.");
            }
        }
        if !text.is_empty() {
            let _ = writeln!(text, "\n{}", RecordCounts::LEGEND);
        }
        text
    }

    /// The headline figures in Markdown; empty if no scenario has any.
    fn figures_table(&self) -> String {
        let mut rows = String::new();
        for ScenarioSummary { row, .. } in &self.scenarios {
            let cells = Figure::ALL.map(|figure| row.details.figures.text(figure));
            if cells.iter().any(Option::is_some) {
                let cells = cells.map(Option::unwrap_or_default).join(" | ");
                let _ = writeln!(rows, "| {} | {cells} |", escape::markdown(&row.scenario));
            }
        }
        if rows.is_empty() {
            return rows;
        }
        let head = Figure::ALL.map(Figure::name).join(" | ");
        format!("\n| scenario | {head} |\n|---|---:|---:|---:|\n{rows}")
    }

    /// GitHub workflow annotations: one for each failed scenario, which GitHub shows beside its file.
    pub fn annotations(&self) -> String {
        let mut text = String::new();
        for missing in self.missing_shards_text() {
            let _ = writeln!(text, "::warning title=incomplete run::{missing}");
        }
        for line in self.requirements().not_checked_lines() {
            let _ = writeln!(text, "::warning title=not checked::{}", escape::github_data(&line));
        }
        for scenario in self.failed() {
            let row = &scenario.row;
            let kind = if row.verdict == Word::Inconclusive {
                "warning"
            } else {
                "error"
            };
            let mut message = format!("{}: {}", row.verdict, row.detail);
            if let Some(failure) = scenario.failures.first() {
                let _ = write!(message, "\n{}\n{}", failure.evidence, failure.replay);
            }
            let (file, title) = (
                escape::github_property(&scenario.file),
                escape::github_property(&row.scenario),
            );
            let _ = writeln!(
                text,
                "::{kind} file={file},line=1,title={title}::{}",
                escape::github_data(&message)
            );
        }
        text
    }
}

impl ScenarioSummary {
    /// Derives the row's verdict and detail from the failures and from what the scenario expects. Also sorts the
    /// failures, most severe first, keeping the order of ties.
    pub fn conclude(&mut self) {
        let ranking = Ranking::of(&self.row.findings);
        self.failures
            .sort_by_cached_key(|failure| (Reverse(failure.verdict()), ranking.position(failure.title())));
        let noun = if ranking.rows().is_empty() {
            "other signature"
        } else {
            "other finding"
        };
        let row = &mut self.row;
        let trials = numbers::thousands(row.trials);
        let failed = self.failures.split_first().map(|(first, others)| {
            let others = match others.len() {
                0 => String::new(),
                others => format!(", and {}", numbers::counted(others as u64, noun)),
            };
            let (title, count, seed) = (first.title(), numbers::thousands(first.count), first.seed);
            (
                first.verdict(),
                format!("{title}: {count} of {trials}, first seed {seed}{others}"),
            )
        });
        let found = row.expected.iter().map(|one| match one.trials {
            0 => format!("{} is expected, but these seeds do not show it", one.check),
            count => format!("{} in {} of {trials}", one.check, numbers::thousands(count)),
        });
        let found = found.collect::<Vec<_>>().join(", ");
        let missing = row.missing();
        let otherwise = if !missing.is_empty() {
            (Word::Missed, format!("{} was never found", missing.join(", ")))
        } else if row.expected.is_empty() && matches!(row.verdict, Word::Found | Word::Missed) {
            // Older summaries do not list the expected anomalies, so keep the verdict that they stored.
            (row.verdict, row.detail.clone())
        } else if row.expected.iter().any(|one| one.trials > 0) {
            (Word::Found, found)
        } else if row.allowed.is_empty() && row.findings.iter().all(|finding| finding.trials == 0) {
            (Word::Pass, found)
        } else {
            (Word::Allowed, found)
        };
        let failed = failed.filter(|(verdict, _)| *verdict >= otherwise.0);
        (row.verdict, row.detail) = failed.unwrap_or(otherwise);
    }

    /// The finding that a failure stands for, in a hunt of real programs.
    pub fn finding_of(&self, failure: &FailureSummary) -> Option<&IdentifiedFinding> {
        let mut findings = self.row.findings.iter().map(|row| &row.finding);
        findings.find(|finding| finding.identity.to_string() == failure.title())
    }

    /// The key that groups failures with the same cause: the identity of the failure's finding, or else its signature.
    pub fn key_of<'a>(&self, failure: &'a FailureSummary) -> &'a str {
        if self.finding_of(failure).is_some() {
            failure.title()
        } else {
            &failure.signature
        }
    }

    /// The folder of a failure's first trial, relative to the `run` folder. A trial has a folder for each of its
    /// findings: `SEED` for the first, and `SEED-ID` for the others.
    pub fn trial_path(&self, failure: &FailureSummary, run: &Path) -> PathBuf {
        let trials = escape::relative_path(&self.row.scenario);
        let own = self
            .finding_of(failure)
            .map(|finding| trials.join(format!("{}-{}", failure.seed, finding.id)));
        own.filter(|own| own.parent() == Some(&trials) && run.join(own).is_dir())
            .unwrap_or_else(|| trials.join(failure.seed.to_string()))
    }

    fn merge(&mut self, other: ScenarioSummary, folder: &Path) -> Result<(), RunError> {
        for (from, to) in &other.seeds {
            if let Some((begin, _)) = self.seeds.iter().find(|(begin, end)| from < end && begin < to) {
                return Err(RunError::Overlap {
                    path: folder.join(FILE),
                    scenario: other.row.scenario,
                    seed: *from.max(begin),
                });
            }
        }
        if other.seeds.first() < self.seeds.first() {
            // A `--vary` cell's replay command names its first seed, so keep the cell of the part with the lowest
            // seeds.
            self.row.cell.clone_from(&other.row.cell);
        }
        self.seeds.extend(other.seeds);
        self.seeds.sort_unstable();
        self.row.merge(other.row);
        for failure in other.failures {
            match self
                .failures
                .iter()
                .position(|known| self.key_of(known) == self.key_of(&failure))
            {
                Some(index) => {
                    let known = &mut self.failures[index];
                    let count = known.count + failure.count;
                    if failure.seed < known.seed {
                        *known = failure;
                    }
                    known.count = count;
                }
                None => self.failures.push(failure),
            }
        }
        self.conclude();
        Ok(())
    }
}

impl FailureSummary {
    /// The verdict of the trials with this signature.
    pub fn verdict(&self) -> Word {
        self.verdict.unwrap_or_else(|| Word::of_failure(&self.signature))
    }

    /// The signature for display.
    pub fn title(&self) -> &str {
        self.title.as_deref().unwrap_or(&self.signature)
    }
}

#[cfg(test)]
mod tests;
