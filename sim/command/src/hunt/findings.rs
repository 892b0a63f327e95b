//! The files of a hunt's findings, and the summary that names them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use reports::escape::{relative_path, terminal};
use reports::run::{RunSummary, SCHEMA_VERSION, ScenarioSummary};
use reports::whole;
use sim_engine::load::files::Loaded;
use sim_engine::runner::Outcome;
use sim_engine::sweep::executor::Finished;
use sim_engine::sweep::identity;
use sim_engine::sweep::keep::{KeepError, Store};
use sim_engine::sweep::summary::{Notes, conclude, summarize};
use sim_history::verdict::{Word, readable};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::{Scenario, Time};

use crate::plan;
use crate::search::corpus::Finding;
use crate::search::{Corpus, signature};
use crate::shard::Shard;
use crate::summary::command;
use crate::voice::Voice;

/// A scenario's name and a signature.
type Key = (String, String);

/// Writes the findings of a hunt's scenarios.
pub struct Findings<'a> {
    pub scenarios: &'a [Loaded],
    pub store: &'a Store,
    /// The hunt's folder.
    pub folder: &'a Path,
    /// The cold trials of the findings.
    pub trials: BTreeMap<Key, Kept>,
    /// How the second run of a finding differed from the first.
    pub differences: BTreeMap<Key, String>,
    /// The signatures whose files are written, each with its scenario.
    written: BTreeSet<(String, String)>,
    unconfirmed: BTreeSet<Key>,
    warnings: BTreeMap<String, Notes>,
}

pub struct Kept {
    pub outcome: Outcome,
    pub folder: Option<PathBuf>,
    /// Whether a second run has had the same digest.
    pub has_repeated: bool,
}

impl<'a> Findings<'a> {
    pub fn new(scenarios: &'a [Loaded], store: &'a Store, folder: &'a Path) -> Findings<'a> {
        Findings {
            scenarios,
            store,
            folder,
            trials: BTreeMap::new(),
            differences: BTreeMap::new(),
            written: BTreeSet::new(),
            unconfirmed: BTreeSet::new(),
            warnings: BTreeMap::new(),
        }
    }

    /// The findings so far, ordered by signature.
    pub fn known(&self) -> impl Iterator<Item = Key> {
        self.written
            .iter()
            .map(|(signature, name)| (name.clone(), signature.clone()))
    }

    /// Whether a trial failed in a way that its scenario has no finding for.
    pub fn is_new(&self, scenario: &str, outcome: &Outcome) -> bool {
        signature(outcome).is_some_and(|signature| !self.written.contains(&(signature.to_owned(), scenario.to_owned())))
    }

    pub fn warn(&mut self, scenario: &str, warning: String) {
        self.warnings
            .entry(scenario.to_owned())
            .or_default()
            .important
            .push(warning);
    }

    /// Writes the findings that have no file yet, and prints those of new signatures.
    pub fn write_new(&mut self, corpus: &Corpus, voice: &mut Voice) -> Result<(), KeepError> {
        for name in self.scenarios.iter().map(|loaded| &loaded.scenario.name) {
            for (signature, finding) in &corpus.scenarios[name].findings {
                let is_known = self.written.iter().any(|(known, _)| known == signature);
                if !self.written.insert((signature.clone(), name.clone())) {
                    continue;
                }
                let file = write(self.folder, name, signature, finding)?;
                if !is_known {
                    voice.remark(terminal(&format!("found {}: {}", readable(signature), file.display())));
                    for line in finding.evidence.lines() {
                        voice.remark(terminal(&format!("  {line}")));
                    }
                    voice.flush();
                }
            }
        }
        Ok(())
    }

    /// Keeps the cold trial of a finding, with its report.
    pub fn keep(&mut self, scenario: &Scenario, finished: Finished, has_repeated: bool) -> Result<(), KeepError> {
        let outcome = &finished.outcome;
        let Some(signature) = signature(outcome).map(str::to_owned) else {
            return Ok(());
        };
        // Mutations of one case share its seed, and so its folder. A panic leaves nothing to write.
        let is_taken = self
            .trials
            .iter()
            .any(|((name, _), kept)| *name == scenario.name && kept.outcome.seed == outcome.seed);
        let has_folder = !is_taken && (outcome.judgement.word != Word::Error || finished.scratch.is_some());
        let folder = has_folder
            .then(|| self.store.keep_finished(scenario, &finished, true))
            .transpose()?;
        self.trials.insert(
            (scenario.name.clone(), signature),
            Kept {
                outcome: finished.outcome,
                folder,
                has_repeated,
            },
        );
        Ok(())
    }

    /// Warns of a warm failure that no cold trial had, once for each signature.
    pub fn keep_unconfirmed(&mut self, scenario: &Scenario, warm: &Finished, seeds: u64) -> Result<(), KeepError> {
        let headline = warm.outcome.judgement.headline();
        if self.unconfirmed.insert((scenario.name.clone(), headline.clone())) {
            let folder = self.store.keep_finished(scenario, warm, false)?;
            let warning = format!(
                "a trial that started from snapshots failed ({headline}), but {seeds} cold ones with its faults \
                 passed; its recording is in {}, and `--no-snapshots` hunts without them",
                folder.display()
            );
            self.warn(&scenario.name, warning);
        }
        Ok(())
    }

    /// The folder of a trial, if it has one.
    pub fn kept(&self, scenario: &str, seed: u64) -> Option<PathBuf> {
        Some(self.folder.join(relative_path(scenario)).join(seed.to_string())).filter(|folder| folder.is_dir())
    }

    /// The summary of the corpus's trials, in which each failure is replayed from its finding's file.
    pub fn summary(&self, corpus: &Corpus, shard: Option<Shard>) -> RunSummary {
        let of_scenario = |Loaded { scenario, path, .. }: &Loaded| {
            let name = &scenario.name;
            let notes = self.warnings.get(name).cloned().unwrap_or_default();
            let hunted = &corpus.scenarios[name];
            if hunted.tally.trials == 0 && notes.important.is_empty() && hunted.derived.is_none() {
                return None;
            }
            let mut summary = ScenarioSummary {
                key: hunted.key.clone(),
                file: path.display().to_string(),
                ..summarize(scenario, &notes, &hunted.tally, false, |_| String::new())
            };
            // The trials of a hunt have different faults, and only the kept ones have figures.
            summary.row.details.figures = Default::default();
            summary.row.derived = hunted.derived.as_ref().map(|searched| searched.table.clone());
            for failure in &mut summary.failures {
                if let Some(finding) = hunted.findings.get(&failure.signature) {
                    failure.seed = finding.seed;
                    failure.evidence.clone_from(&finding.evidence);
                    let needs_recording = scenario.time == Some(Time::Real)
                        || self
                            .differences
                            .contains_key(&(name.clone(), failure.signature.clone()));
                    let file = file(self.folder, name, &failure.signature);
                    failure.replay = match self.kept(name, finding.seed).filter(|_| needs_recording) {
                        Some(recorded) => command("replay", &recorded, "", &[]),
                        None => command("replay", &file, plan::exec_flag(scenario), &[]),
                    };
                }
            }
            conclude(&mut summary);
            Some(summary)
        };
        RunSummary {
            schema_version: SCHEMA_VERSION,
            build: identity::build().to_owned(),
            scenarios: self.scenarios.iter().filter_map(of_scenario).collect(),
            not_deterministic: self.differences.values().cloned().collect(),
            shards: shard.map(Shard::numbers).into_iter().collect(),
            missing_shards: Vec::new(),
        }
    }
}

/// Writes the findings of merged shards to `out`, and has the summary replay them from there if a seed can.
pub fn write_merged(corpus: &Corpus, whole: &mut RunSummary, out: &Path) -> Result<(), KeepError> {
    for ScenarioSummary { row, failures, .. } in &mut whole.scenarios {
        let name = &row.scenario;
        for failure in failures {
            let Some(finding) = corpus
                .scenarios
                .get(name)
                .and_then(|hunted| hunted.findings.get(&failure.signature))
            else {
                continue;
            };
            let file = write(out, name, &failure.signature, finding)?;
            if let Ok(parsed) = parse(name, name, finding.text())
                && parsed.scenario.time != Some(Time::Real)
                && whole.not_deterministic.is_empty()
            {
                failure.replay = command("replay", &file, plan::exec_flag(&parsed.scenario), &[]);
            }
        }
    }
    Ok(())
}

/// `findings/SCENARIO-HASH.toml` in a hunt's folder.
pub fn file(folder: &Path, scenario: &str, signature: &str) -> PathBuf {
    let mut name = relative_path(scenario).into_os_string();
    name.push(format!("-{}.toml", &identity::hash([signature])[..8]));
    folder.join("findings").join(name)
}

pub fn write(folder: &Path, scenario: &str, signature: &str, finding: &Finding) -> Result<PathBuf, KeepError> {
    let path = file(folder, scenario, signature);
    let made = std::fs::create_dir_all(path.parent().unwrap_or(folder));
    match made.and_then(|()| whole::write(&path, finding.text().as_bytes())) {
        Ok(()) => Ok(path),
        Err(cause) => Err(KeepError::Io { path, cause }),
    }
}
