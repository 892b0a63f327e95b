//! After the search, reruns and shrinks each finding.

use core::ops::ControlFlow;
use core::time::Duration;

use reports::escape::terminal;
use reports::numbers::counted;
use sim_events::checks::readable;
use sim_hunt::Corpus;
use sim_hunt::corpus::Finding;
use sim_runner::diagnose::{Shrinking, files};
use sim_runner::sweep::describe;
use sim_runner::sweep::keep::KeepError;
use sim_runner::sweep::pool::in_order;
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;

use super::Error;
use super::budget::Budget;
use super::findings::{Findings, KeptTrial, write};
use crate::backend::Backend;
use crate::printer::Printer;
use crate::trial::with_trials;

const SHOWN_FAULTS: usize = 8;
const REAL_TIME_RERUNS: u64 = 4;
const RERUN_LINE: &str = "\nin real time, it came back in ";

impl Findings<'_> {
    /// Reruns and shrinks the findings while the `budget` lasts. Each gets an equal share of the remaining time.
    pub fn shrink(
        &mut self,
        corpus: &mut Corpus,
        backend: &Backend<'_>,
        budget: &Budget,
        printer: &mut Printer,
    ) -> Result<(), Error> {
        let mut first: Vec<(String, String)> = self.known().collect();
        first.dedup_by(|(_, one), (_, other)| one == other);
        let stopwatch = Stopwatch::start();
        let total = budget.for_shrinking();
        let mut unshrunk = 0;
        for (index, (name, signature)) in first.iter().enumerate() {
            let finding = corpus
                .scenarios
                .get_mut(name)
                .and_then(|hunted| hunted.findings.get_mut(signature));
            let finding = finding.expect("it was written from the corpus");
            let time = total.map(|total| total.saturating_sub(stopwatch.elapsed()) / (first.len() - index) as u32);
            match parse(name, name, &finding.scenario).map(|parsed| parsed.scenario) {
                Err(error) => warn(name, &error.render(false), printer),
                Ok(scenario) if backend.is_real_time() => count_reruns(backend, &scenario, signature, finding),
                Ok(_) if finding.shrunk.is_some() && self.kept(name, signature, finding.seed).is_some() => {}
                Ok(_) if budget.left() == Some(Duration::ZERO) => unshrunk += u64::from(finding.shrunk.is_none()),
                Ok(scenario) => {
                    let rerun = Stopwatch::start();
                    self.repeat(backend, &scenario, signature, finding)?;
                    // Reserve time for two more trials: the one still running when shrinking ends, and the confirmation
                    // of its result.
                    let spare = budget
                        .left()
                        .unwrap_or(Duration::MAX)
                        .saturating_sub(rerun.elapsed() * 2);
                    match time {
                        _ if finding.shrunk.is_some() || backend.is_stopped() => {}
                        Some(time) if !spare.is_zero() => {
                            self.shrink_one(backend, &scenario, (signature, finding), time.min(spare), printer)?;
                        }
                        _ => unshrunk += 1,
                    }
                }
            }
            write(self.folder, name, signature, finding)?;
            corpus.save(self.folder)?;
        }
        if unshrunk > 0 && total.is_some() {
            let findings = counted(unshrunk, "finding");
            printer.info(format!(
                "`--for` left no time to shrink {findings}; use `trial shrink FILE --exec`, or `--shrink-for`"
            ));
        }
        Ok(())
    }

    /// Reruns a finding from its text: to write its files if it is simulated, or to check that it repeats if it has
    /// real programs.
    fn repeat(
        &mut self,
        backend: &Backend<'_>,
        scenario: &Scenario,
        signature: &str,
        finding: &mut Finding,
    ) -> Result<(), KeepError> {
        let key = (scenario.name.clone(), signature.to_owned());
        let seed = finding.seed;
        let first = self.trials.get_mut(&key);
        if first.as_ref().is_some_and(|first| first.has_repeated) || backend.runs_programs() && backend.is_stopped() {
            return Ok(());
        }
        let options = if first.is_some() {
            Wanted::default()
        } else {
            Wanted::files()
        };
        let second = backend.cold().finished(scenario, seed, options);
        let recorded = scenario.failure.as_ref().map_or("", |failure| &failure.digest);
        let digest = first
            .as_ref()
            .map_or(recorded.to_owned(), |first| format!("{:016x}", first.outcome.digest));
        if !backend.runs_programs() || digest == format!("{:016x}", second.outcome.digest) {
            match first {
                Some(first) => first.has_repeated = true,
                None => self.keep(scenario, second, true)?,
            }
            return Ok(());
        }
        // The digests differ. More runs show whether the first run merely filled a cache, or something is really
        // nondeterministic.
        let checked = backend.checking().finished(scenario, seed, Wanted::files());
        let difference = match checked.difference() {
            _ if backend.is_stopped() => return Ok(()),
            Some(difference) => difference.to_owned(),
            None if has_failure(&checked.outcome, signature) => {
                *finding = Finding::new(scenario, &checked.outcome, signature);
                self.trials.remove(&key);
                return self.keep(scenario, checked, true);
            }
            None => format!(
                "{}, seed {seed} is not deterministic: digest {digest}, then {:016x} ({}); only its recording \
                 repeats it",
                terminal(&scenario.name),
                second.outcome.digest,
                second.outcome.judgement.word,
            ),
        };
        self.differences.insert(key, difference);
        Ok(())
    }

    fn shrink_one(
        &self,
        backend: &Backend<'_>,
        scenario: &Scenario,
        (signature, finding): (&str, &mut Finding),
        time: Duration,
        printer: &mut Printer,
    ) -> Result<(), KeepError> {
        let kept = self.trials.get(&(scenario.name.clone(), signature.to_owned()));
        let Some(KeptTrial { outcome, folder, .. }) = kept.filter(|kept| kept.has_repeated) else {
            warn(&scenario.name, "its seed does not repeat it", printer);
            return Ok(());
        };
        printer.info(terminal(&format!(
            "shrinking {}; Ctrl-C keeps the smallest file so far",
            readable(signature)
        )));
        printer.flush();
        let shrinking = match backend.shrink(scenario, outcome, time, printer) {
            Ok(shrinking) => shrinking,
            Err(error) => {
                warn(&scenario.name, &error.to_string(), printer);
                return Ok(());
            }
        };
        if let Some(folder) = folder {
            with_trials(&*backend.cold(), backend.threads, |trials| {
                files::keep_shrunk(trials, folder, &shrinking, self.store.has_plots())
            })?;
        }
        if !shrinking.shrunk.is_minimal {
            printer.info("the shrunk file may not be minimal; `trial shrink` can go on from it");
        }
        if backend.runs_programs() {
            finding.evidence = describe(&shrinking);
        }
        finding.shrunk = Some(shrinking.shrunk.scenario);
        Ok(())
    }
}

fn has_failure(outcome: &Outcome, key: &str) -> bool {
    sim_hunt::keys(outcome).iter().any(|other| other == key)
}

fn warn(scenario: &str, reason: &str, printer: &mut Printer) {
    printer.report(format!(
        "warning: a finding in {} is not shrunk: {reason}",
        terminal(scenario)
    ));
}

/// Reruns a real-time failure, and adds to its evidence how often it recurred.
fn count_reruns(backend: &Backend<'_>, scenario: &Scenario, signature: &str, finding: &mut Finding) {
    let executor = backend.cold();
    // The files of a running trial are named after its seed, so each rerun needs a different seed.
    let run = |offset: &u64| executor.outcome(scenario, finding.seed + offset, Wanted::default());
    let mut count = 0;
    in_order(backend.threads, 1..=REAL_TIME_RERUNS, run, |_, outcome| {
        count += u64::from(has_failure(&outcome, signature));
        ControlFlow::Continue(())
    });
    if !backend.is_stopped() {
        let first = finding.evidence.split(RERUN_LINE).next().unwrap_or_default();
        finding.evidence = format!("{first}{RERUN_LINE}{count} of {REAL_TIME_RERUNS} reruns");
    }
}

/// Describes a shrunk trial for the program's author: its evidence and its faults.
fn describe(shrinking: &Shrinking) -> String {
    let outcome = &shrinking.finished.outcome;
    let mut lines = vec![describe::evidence(outcome)];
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
    let bursts = shrinking.bursts.iter();
    lines.extend(bursts.map(|burst| terminal(&format!("input: {burst}"))));
    // The check's advice assumes that the input is consumed records, so omit it if a pipeline has another source.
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
