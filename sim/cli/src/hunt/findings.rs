//! Writes the files of a hunt's findings, and builds the summary that refers to them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use reports::atomic_file;
use reports::escape::{relative_path, terminal};
use reports::findings::{FindingRow, Status};
use reports::requirements::{self, Kind, NEMESIS, Requirement};
use reports::run::{FailureSummary, RunSummary, ScenarioSummary};
use sim_events::checks::{Check, Word, readable};
use sim_hunt::corpus::{Finding, ScenarioState};
use sim_hunt::{Corpus, keys};
use sim_runner::load::files::Loaded;
use sim_runner::sweep::accepting::Known;
use sim_runner::sweep::executor::Finished;
use sim_runner::sweep::identity;
use sim_runner::sweep::keep::{KeepError, Store, keep_finished_in};
use sim_runner::sweep::summary::{Notes, conclude, summarize};
use sim_runner::trial::Outcome;
use sim_runner::trial::outcome::{Limit, Signature, identified};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::{Scenario, Time};

use super::unconfirmed;
use crate::plan;
use crate::printer::Printer;
use crate::shard::Shard;
use crate::summary::{command, run_summary};

/// A scenario's name and the [key](keys) of a failure.
type Key = (String, String);

/// Writes the findings of a hunt's scenarios.
pub struct Findings<'a> {
    pub scenarios: &'a [Loaded],
    pub accepted: &'a Known,
    pub store: &'a Store,
    /// The hunt's output folder.
    pub folder: &'a Path,
    /// The cold-start trial of each finding.
    pub trials: BTreeMap<Key, KeptTrial>,
    /// For each nondeterministic finding, how its second run differed from the first.
    pub differences: BTreeMap<Key, String>,
    /// The findings whose files have been written, as (failure key, scenario name).
    written: BTreeSet<(String, String)>,
    warnings: BTreeMap<String, Notes>,
}

pub struct KeptTrial {
    pub outcome: Outcome,
    pub folder: Option<PathBuf>,
    /// Whether a second run produced the same digest.
    pub has_repeated: bool,
}

impl<'a> Findings<'a> {
    pub fn new(scenarios: &'a [Loaded], accepted: &'a Known, store: &'a Store, folder: &'a Path) -> Findings<'a> {
        Findings {
            scenarios,
            accepted,
            store,
            folder,
            trials: BTreeMap::new(),
            differences: BTreeMap::new(),
            written: BTreeSet::new(),
            warnings: BTreeMap::new(),
        }
    }

    /// The findings so far, as (scenario name, failure key), ordered by failure key.
    pub fn known(&self) -> impl Iterator<Item = Key> {
        self.written.iter().map(|(key, name)| (name.clone(), key.clone()))
    }

    /// Whether a trial has a failure that is not yet a finding of its scenario.
    pub fn is_new(&self, scenario: &str, outcome: &Outcome) -> bool {
        let mut keys = keys(outcome).into_iter();
        keys.any(|key| !self.written.contains(&(key, scenario.to_owned())))
    }

    pub fn warn(&mut self, scenario: &str, warning: String) {
        self.warnings
            .entry(scenario.to_owned())
            .or_default()
            .important
            .push(warning);
    }

    /// Writes the findings that have no file yet, and prints each key the first time that any scenario has it.
    pub fn write_new(&mut self, corpus: &Corpus, printer: &mut Printer) -> Result<(), KeepError> {
        for name in self.scenarios.iter().map(|loaded| &loaded.scenario.name) {
            for (key, finding) in &corpus.scenarios[name].findings {
                let is_known = self.written.iter().any(|(known, _)| known == key);
                if !self.written.insert((key.clone(), name.clone())) {
                    continue;
                }
                let file = write(self.folder, name, key, finding)?;
                if !is_known {
                    printer.info(terminal(&format!("found {}: {}", readable(key), file.display())));
                    for line in finding.evidence.lines() {
                        printer.info(terminal(&format!("  {line}")));
                    }
                    printer.flush();
                }
            }
        }
        Ok(())
    }

    /// Stores a trial from the search if its report is about a finding that it was the first to show. For other
    /// findings, a later rerun is stored instead. A real-time trial cannot be rerun, so it is always stored.
    pub fn keep_confirmed(
        &mut self,
        scenario: &Scenario,
        cold: Finished,
        has_repeated: bool,
        corpus: &Corpus,
    ) -> Result<(), KeepError> {
        let outcome = &cold.outcome;
        let findings = &corpus.scenarios[&scenario.name].findings;
        let is_first = keys(outcome)
            .first()
            .and_then(|key| findings.get(key))
            .is_some_and(|finding| finding.seed == outcome.seed);
        if is_first && outcome.identities.focused().is_none() {
            self.keep(scenario, cold, has_repeated)?;
        } else if scenario.time == Some(Time::Real) {
            self.store.keep_finished(scenario, &cold, true)?;
        }
        Ok(())
    }

    /// Stores a cold trial, with its report, under the finding that its verdict is about.
    pub fn keep(&mut self, scenario: &Scenario, mut finished: Finished, has_repeated: bool) -> Result<(), KeepError> {
        let outcome = &finished.outcome;
        let Some(key) = keys(outcome).into_iter().next() else {
            return Ok(());
        };
        // The folder named after the seed may be taken: findings of one trial share a seed, and so do mutations of one
        // case. A trial that panicked has nothing to write.
        let [per_finding, per_seed] = self.folders(&scenario.name, &key, outcome.seed);
        let is_taken = per_finding.is_dir() || self.trials.values().any(|kept| kept.folder.as_ref() == Some(&per_seed));
        let folder = if is_taken && outcome.identities.headline().is_some() {
            keep_finished_in(&per_finding, scenario, &finished, self.store.has_plots())?;
            Some(per_finding)
        } else if !is_taken && (outcome.judgement.word != Word::Error || finished.scratch.is_some()) {
            Some(self.store.keep_finished(scenario, &finished, true)?)
        } else {
            None
        };
        finished.outcome.focus(scenario, &key);
        let outcome = finished.outcome;
        self.trials.insert(
            (scenario.name.clone(), key),
            KeptTrial {
                outcome,
                folder,
                has_repeated,
            },
        );
        Ok(())
    }

    /// The folder of a finding's trial, if it has one.
    pub fn kept(&self, scenario: &str, key: &str, seed: u64) -> Option<PathBuf> {
        self.folders(scenario, key, seed)
            .into_iter()
            .find(|folder| folder.is_dir())
    }

    /// The two possible folders of a finding's trial, `SEED-ID` and `SEED`, as in [`ScenarioSummary::trial_path`].
    fn folders(&self, scenario: &str, key: &str, seed: u64) -> [PathBuf; 2] {
        [format!("{seed}-{}", id(key)), seed.to_string()]
            .map(|name| self.folder.join(relative_path(scenario)).join(name))
    }

    /// Summarizes the corpus's trials. Each failure's replay command uses the file of its finding.
    pub fn summary(&self, corpus: &Corpus, shard: Option<Shard>) -> RunSummary {
        let of_scenario = |Loaded { scenario, path, .. }: &Loaded| {
            let name = &scenario.name;
            let notes = self.warnings.get(name).cloned().unwrap_or_default();
            let hunted = &corpus.scenarios[name];
            let has_result = hunted.tally.trials > 0 || !hunted.unconfirmed.is_empty() || hunted.derived.is_some();
            if !has_result && notes.important.is_empty() {
                return None;
            }
            let mut summary = ScenarioSummary {
                key: hunted.key.clone(),
                file: path.display().to_string(),
                ..summarize(scenario, &notes, &hunted.tally, false, |_| String::new())
            };
            // Drop the figures: a hunt's trials have different faults, and only the stored ones have figures.
            summary.row.details.figures = Default::default();
            if scenario.cases.is_none() {
                // Report the limits that no trial checked. Skip this if the scenario draws values from the seed, since
                // a drawn bound has a different name in each trial.
                for limit in Limit::all(scenario) {
                    let known = &mut summary.row.details.requirements;
                    if limit.result(known).is_none() {
                        known.set(limit.open().idle("no trial of the hunt had it; `trial run` checks it"));
                    }
                }
            }
            let requirements = &mut summary.row.details.requirements;
            // If lost writes are forbidden only by the hunt's default, list that requirement only when it was missed.
            requirements.retain(|one| {
                let is_default = one.kind == Kind::Forbid && one.name == Check::LostWrite.title();
                !(scenario.forbids_loss_by_default && is_default) || one.status == requirements::Status::Missed
            });
            let has_faults = !scenario.faults.is_empty() || scenario.nemesis.is_some() || hunted.derived.is_some();
            // Some of Trial's self-tests have no faults on purpose.
            if !has_faults && !scenario.self_test && scenario.undrawn_faults.is_empty() {
                let reason = "the hunt had no fault to try; add `[nemesis]` to draw faults from the seed";
                requirements.set(Requirement::open(Kind::Fault, NEMESIS).idle(reason));
            }
            requirements.accept(&scenario.accepted);
            summary.row.derived = hunted.derived.as_ref().map(|searched| searched.table.clone());
            self.list_findings(&mut summary, hunted);
            for (key, failure) in keyed_failures(&mut summary) {
                if let Some(finding) = hunted.findings.get(&key) {
                    failure.seed = finding.seed;
                    failure.evidence.clone_from(&finding.evidence);
                    let needs_recording = scenario.time == Some(Time::Real)
                        || self.differences.contains_key(&(name.clone(), key.clone()));
                    let file = file(self.folder, name, &key);
                    failure.replay = match self.kept(name, &key, finding.seed).filter(|_| needs_recording) {
                        Some(recorded) => command("replay", &recorded, "", &[]),
                        None => command("replay", &file, plan::exec_flag(scenario), &[]),
                    };
                }
            }
            unconfirmed::report(hunted, &mut summary);
            conclude(&mut summary);
            Some(summary)
        };
        let untried = self
            .scenarios
            .iter()
            .filter(|loaded| corpus.scenarios[&loaded.scenario.name].tally.trials == 0);
        RunSummary {
            not_run: plan::not_run(untried, "the hunt ended before its first trial"),
            not_deterministic: self.differences.values().cloned().collect(),
            shards: shard.map(Shard::numbers).into_iter().collect(),
            ..run_summary(
                identity::build(),
                self.scenarios.iter().filter_map(of_scenario).collect(),
            )
        }
    }

    /// Lists the findings about real programs. Each new one is reported as a failure, instead of its trial's signature.
    fn list_findings(&self, summary: &mut ScenarioSummary, hunted: &ScenarioState) {
        let Some(accepted) = self.accepted.get(&summary.row.scenario) else {
            return;
        };
        summary.row.findings.clone_from(&hunted.seen);
        let by_former_step = hunted.seen.iter().filter(|row| row.finding.is_known_by_former_step);
        let in_use = Vec::from_iter(by_former_step.filter_map(|row| row.finding.former()));
        let mut entries = Vec::new();
        for (identity, reason) in accepted.iter().filter(|(identity, _)| !in_use.contains(identity)) {
            let mut unseen = FindingRow {
                finding: identified(identity.clone()),
                ..FindingRow::default()
            };
            unseen.finding.known = Some(reason.clone());
            entries.push(unseen);
        }
        FindingRow::add_all(entries, &mut summary.row.findings);
        let lacks_identity = |finding: &Finding| finding.about.is_none();
        summary
            .failures
            .retain(|failure| hunted.findings.get(&failure.signature).is_some_and(lacks_identity));
        for row in hunted.seen.iter().filter(|row| row.status == Status::New) {
            let signature = Signature::from(row.finding.signature.clone());
            summary.failures.push(FailureSummary {
                signature: signature.to_string(),
                title: Some(row.finding.identity.to_string()),
                verdict: Some(signature.verdict()),
                check: signature.check().map(|check| check.id().to_owned()),
                count: row.trials,
                seed: 0,
                evidence: String::new(),
                replay: String::new(),
            });
        }
        if summary.failures.is_empty() && !hunted.seen.is_empty() {
            summary.failures.extend(untested(summary));
        }
    }
}

/// Returns an inconclusive failure if some pipeline was never checked. A known crash or stall excuses unfinished work,
/// but such a hunt must not pass.
fn untested(summary: &ScenarioSummary) -> Option<FailureSummary> {
    let checked = summary.row.details.checked.as_ref()?;
    let fewest = checked.comparisons().iter().map(|one| one.counts.total).min()?;
    (fewest == 0).then(|| FailureSummary {
        signature: Signature::Inconclusive("known findings left an output unchecked".to_owned()).to_string(),
        title: None,
        verdict: Some(Word::Inconclusive),
        check: None,
        count: summary.row.trials,
        seed: 0,
        evidence: checked.to_string(),
        replay: command("run", Path::new(&summary.file), " --exec", &[]),
    })
}

fn keyed_failures(summary: &mut ScenarioSummary) -> impl Iterator<Item = (String, &mut FailureSummary)> {
    let failures = summary.failures.iter();
    let keys = Vec::from_iter(failures.map(|failure| summary.key_of(failure).to_owned()));
    keys.into_iter().zip(&mut summary.failures)
}

/// Writes the findings of merged shards to `out`. If a seed reproduces a finding, its replay command is pointed at the
/// new file.
pub fn write_merged(corpus: &Corpus, run: &mut RunSummary, out: &Path) -> Result<(), KeepError> {
    for summary in &mut run.scenarios {
        let name = &summary.row.scenario.clone();
        for (key, failure) in keyed_failures(summary) {
            let Some(finding) = corpus.scenarios.get(name).and_then(|hunted| hunted.findings.get(&key)) else {
                continue;
            };
            let file = write(out, name, &key, finding)?;
            if let Ok(parsed) = parse(name, name, finding.text())
                && parsed.scenario.time != Some(Time::Real)
                && run.not_deterministic.is_empty()
            {
                failure.replay = command("replay", &file, plan::exec_flag(&parsed.scenario), &[]);
            }
        }
    }
    Ok(())
}

/// A short hash of a failure key. If the key is a finding's identity, this equals the finding's `id`.
pub fn id(key: &str) -> String {
    identity::hash([key])[..8].to_owned()
}

/// The path of a finding's file: `findings/SCENARIO-ID.toml` in the hunt's folder.
pub fn file(folder: &Path, scenario: &str, key: &str) -> PathBuf {
    let mut name = relative_path(scenario).into_os_string();
    name.push(format!("-{}.toml", id(key)));
    folder.join("findings").join(name)
}

pub fn write(folder: &Path, scenario: &str, key: &str, finding: &Finding) -> Result<PathBuf, KeepError> {
    let path = file(folder, scenario, key);
    atomic_file::write(&path, finding.text().as_bytes()).map_err(KeepError::at(&path))?;
    Ok(path)
}
