//! The files of a hunt's findings, their shrinking, and the summary that names them.

use core::ops::ControlFlow;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use reports::escape::{relative_path, terminal};
use reports::run::{RunSummary, SCHEMA_VERSION, ScenarioSummary};
use reports::whole;

use super::earlier::recheck;
use super::unrepeatable::Unrepeatable;
use crate::command::diagnose::{shrink_for, with_trials};
use crate::command::shard::Shard;
use crate::command::summary::command;
use crate::command::voice::Voice;
use crate::command::wall::Stopwatch;
use crate::command::{identity, programs};
use crate::diagnose::{Shrinking, Trials, files};
use crate::hunt::Corpus;
use crate::hunt::corpus::Finding;
use crate::load::files::Loaded;
use crate::runner::Wanted;
use crate::scenario::parse::parse;
use crate::sweep::executor::Executor;
use crate::sweep::keep::{KeepError, Store};
use crate::sweep::pool::in_order;
use crate::sweep::story;
use crate::sweep::summary::{Notes, conclude, summarize};
use crate::verdict::{Word, readable};

const SHOWN_FAULTS: usize = 8;
const REAL_TIME_RERUNS: u64 = 4;
const RERUN_LINE: &str = "\nin real time, it came back in ";

/// The folders of kept trials, by scenario and seed.
type Folders = BTreeMap<(String, u64), PathBuf>;

/// Writes the findings of a hunt's scenarios.
pub struct Findings<'a> {
    scenarios: &'a [Loaded],
    store: &'a Store,
    /// The hunt's folder.
    pub folder: &'a Path,
    pub unrepeatable: &'a Unrepeatable<'a>,
    /// The signatures whose files are written, each with its scenario.
    written: BTreeSet<(String, String)>,
    /// A warning for each earlier finding that is not one of this hunt, by scenario.
    earlier: BTreeMap<&'a str, Notes>,
}

/// Runs a failure of real time again, and adds to its evidence how often it came back.
fn rerun(executor: &dyn Executor, threads: usize, (name, signature): (&str, &str), finding: &mut Finding) {
    let Ok(parsed) = parse(name, name, &finding.scenario) else {
        return;
    };
    // The files of a running trial are named after its seed, so each gets another.
    let run = |offset: &u64| executor.outcome(&parsed.scenario, finding.seed + offset, Wanted::default());
    let mut count = 0;
    in_order(threads, 1..=REAL_TIME_RERUNS, run, |_, outcome| {
        count += u64::from(outcome.judgement.signature.as_deref() == Some(signature));
        ControlFlow::Continue(())
    });
    let first = finding.evidence.split(RERUN_LINE).next().unwrap_or_default();
    finding.evidence = format!("{first}{RERUN_LINE}{count} of {REAL_TIME_RERUNS} reruns");
}

/// The evidence of a shrunk trial and its faults, which is what the author of a program needs.
fn describe(executor: &dyn Executor, shrinking: &Shrinking) -> String {
    let outcome = executor.outcome(&shrinking.scenario, shrinking.shrunk.seed, files::wanted());
    let mut lines = vec![story::evidence(&outcome)];
    if outcome.plan.is_empty() {
        lines.push("it needs no fault".to_owned());
    } else {
        lines.push("faults and failures:".to_owned());
        let bands = outcome
            .record
            .iter()
            .flat_map(|record| &record.faults)
            .take(SHOWN_FAULTS);
        lines.extend(bands.map(|band| terminal(&format!("  {:.3} to {:.3} s  {}", band.from, band.to, band.name))));
    }
    lines.extend(
        shrinking
            .bursts
            .iter()
            .map(|burst| terminal(&format!("input: {burst}"))),
    );
    // The advice is about consumed records.
    let has_source = shrinking
        .scenario
        .pipelines
        .iter()
        .any(|pipeline| pipeline.source.is_some());
    let advice = outcome
        .judgement
        .failure()
        .and_then(|failure| failure.check()?.way_out());
    lines.extend(
        advice
            .filter(|advice| !has_source && !lines[0].contains(advice))
            .map(|advice| format!("hint: {advice}")),
    );
    lines.join("\n")
}

impl<'a> Findings<'a> {
    pub fn new(
        scenarios: &'a [Loaded],
        store: &'a Store,
        folder: &'a Path,
        unrepeatable: &'a Unrepeatable<'a>,
    ) -> Findings<'a> {
        Findings {
            scenarios,
            store,
            folder,
            unrepeatable,
            written: BTreeSet::new(),
            earlier: BTreeMap::new(),
        }
    }

    /// Runs the earlier findings again. Each that does not count for this hunt gets a file of its own, and a warning.
    pub fn recheck_earlier(&mut self, corpus: &mut Corpus, executor: &dyn Executor) -> Result<(), KeepError> {
        for Loaded { scenario, .. } in self.scenarios {
            let hunted = corpus
                .scenarios
                .get_mut(&scenario.name)
                .expect("the corpus was rebased");
            for earlier in hunted.earlier.clone() {
                let Err(why) = recheck(&earlier, scenario, hunted, executor) else {
                    continue;
                };
                // Several may have one signature, so the file is named after its text.
                let file = self.write(
                    &format!("earlier/{}", scenario.name),
                    &earlier.finding.scenario,
                    &earlier.finding,
                )?;
                let (title, seed) = (readable(&earlier.signature), earlier.finding.seed);
                let warning = format!(
                    "found earlier with seed {seed}: {title}; {why}; kept as {}",
                    file.display()
                );
                self.earlier.entry(&scenario.name).or_default().important.push(warning);
            }
        }
        Ok(())
    }

    /// Writes the findings that have no file yet, and announces new signatures. Returns whether there were any.
    pub fn write_new(&mut self, corpus: &Corpus, voice: &mut Voice) -> Result<bool, KeepError> {
        let before = self.written.len();
        for name in self.scenarios.iter().map(|loaded| &loaded.scenario.name) {
            for (signature, finding) in &corpus.scenarios[name].findings {
                let is_known = self.written.iter().any(|(known, _)| known == signature);
                if !self.written.insert((signature.clone(), name.clone())) {
                    continue;
                }
                let file = self.write(name, signature, finding)?;
                if !is_known {
                    voice.remark(terminal(&format!("found {}: {}", readable(signature), file.display())));
                    voice.flush();
                }
            }
        }
        Ok(self.written.len() > before)
    }

    /// Keeps the trial of each signature's first finding, which is the one that the summary shows. With a `budget`, it also
    /// shrinks those that are not shrunk yet, each for an equal share of the time that is left.
    pub fn keep(
        &self,
        corpus: &mut Corpus,
        executor: &dyn Executor,
        threads: usize,
        budget: Option<Duration>,
        voice: &mut Voice,
    ) -> Result<Folders, KeepError> {
        let mut first: Vec<&(String, String)> = self.written.iter().collect();
        first.dedup_by_key(|(signature, _)| signature);
        let (mut folders, stopwatch) = (Folders::new(), Stopwatch::start());
        for (index, (signature, name)) in first.iter().enumerate() {
            let hunted = corpus.scenarios.get_mut(name);
            let finding = hunted.and_then(|hunted| hunted.findings.get_mut(signature));
            let finding = finding.expect("it was written from the corpus");
            let time = budget.filter(|_| finding.shrunk.is_none());
            let time = time.map(|budget| budget.saturating_sub(stopwatch.elapsed()) / (first.len() - index) as u32);
            if !executor.is_deterministic() {
                rerun(executor, threads, (name, signature), finding);
            }
            with_trials(executor, threads, |trials| {
                self.keep_one(trials, (name, finding), time, &mut folders, voice)
            })?;
            self.write(name, signature, finding)?;
        }
        Ok(folders)
    }

    /// Runs a finding again from its text, for its files.
    fn keep_one(
        &self,
        trials: Trials<'_>,
        (name, finding): (&str, &mut Finding),
        time: Option<Duration>,
        folders: &mut Folders,
        voice: &mut Voice,
    ) -> Result<(), KeepError> {
        if let Some(folder) = self.unrepeatable.folder(name, finding.seed) {
            folders.insert((name.to_owned(), finding.seed), folder);
            return Ok(());
        }
        let mut warn = |error: String| {
            voice.report(format!(
                "warning: a finding in {} is not shrunk: {error}",
                terminal(name)
            ))
        };
        let scenario = match parse(name, name, &finding.scenario) {
            Ok(parsed) => parsed.scenario,
            Err(error) => {
                warn(error.render(false));
                return Ok(());
            }
        };
        if !trials.executor.is_deterministic() {
            return Ok(());
        }
        let finished = trials.executor.finished(&scenario, finding.seed, files::wanted());
        // Mutations of one case share its seed, and so its folder. A panic leaves nothing to write.
        let id = (name.to_owned(), finding.seed);
        let has_folder = !folders.contains_key(&id) && finished.outcome.judgement.word != Word::Error;
        let folder = has_folder
            .then(|| self.store.keep_finished(&scenario, &finished, true))
            .transpose()?;
        match time.map(|time| shrink_for(trials, &scenario, finding.seed, time)) {
            None => {}
            Some(Err(error)) => warn(error.to_string()),
            Some(Ok((shrinking, _))) => {
                if let Some(folder) = &folder {
                    files::keep_shrunk(trials, folder, &shrinking, self.store.has_plots())?;
                }
                if trials.executor.runs_programs() {
                    finding.evidence = describe(trials.executor, &shrinking);
                }
                finding.shrunk = Some(shrinking.shrunk.scenario);
            }
        }
        folders.extend(folder.map(|folder| (id, folder)));
        Ok(())
    }

    /// The summary of the corpus's trials, in which each failure is replayed from its finding's file.
    pub fn summary(&self, corpus: &Corpus, shard: Option<Shard>) -> RunSummary {
        let of_scenario = |Loaded { scenario, path, .. }: &Loaded| {
            let notes = self.earlier.get(&*scenario.name).cloned().unwrap_or_default();
            let hunted = &corpus.scenarios[&scenario.name];
            if hunted.tally.trials == 0 && notes.important.is_empty() {
                return None;
            }
            let mut summary = ScenarioSummary {
                key: hunted.key.clone(),
                file: path.display().to_string(),
                ..summarize(scenario, &notes, &hunted.tally, false, |_| String::new())
            };
            for failure in &mut summary.failures {
                if let Some(finding) = hunted.findings.get(&failure.signature) {
                    (failure.seed, failure.evidence) = (finding.seed, finding.evidence.clone());
                    let file = self.file(&scenario.name, &failure.signature);
                    failure.replay = match self.unrepeatable.folder(&scenario.name, finding.seed) {
                        Some(recorded) => command("replay", &recorded, "", &[]),
                        None => command("replay", &file, programs::exec_flag(scenario), &[]),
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
            not_deterministic: self.unrepeatable.differences(),
            shards: shard.map(Shard::numbers).into_iter().collect(),
            missing_shards: Vec::new(),
        }
    }

    /// `findings/SCENARIO-HASH.toml`.
    fn file(&self, scenario: &str, signature: &str) -> PathBuf {
        let mut name = relative_path(scenario).into_os_string();
        name.push(format!("-{}.toml", &identity::hash([signature])[..8]));
        self.folder.join("findings").join(name)
    }

    fn write(&self, scenario: &str, signature: &str, finding: &Finding) -> Result<PathBuf, KeepError> {
        let path = self.file(scenario, signature);
        let text = finding.shrunk.as_ref().unwrap_or(&finding.scenario);
        let made = std::fs::create_dir_all(path.parent().unwrap_or(self.folder));
        match made.and_then(|()| whole::write(&path, text.as_bytes())) {
            Ok(()) => Ok(path),
            Err(cause) => Err(KeepError::Io { path, cause }),
        }
    }
}
