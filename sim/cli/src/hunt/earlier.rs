//! Reruns the findings of earlier hunts before the search starts.

use std::collections::BTreeMap;

use reports::escape::terminal;
use reports::findings::Status;
use sim_events::checks::{Word, readable};
use sim_hunt::corpus::{EarlierFinding, Finding, ScenarioState};
use sim_hunt::{Corpus, keys};
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::describe;
use sim_runner::sweep::executor::Finished;
use sim_runner::sweep::keep::KeepError;
use sim_runner::trial::Wanted;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;

use super::findings::{Findings, file, write};
use super::search::Line;
use crate::backend::Backend;
use crate::printer::Printer;
use crate::trial_line::TrialLine;

/// The number of seeds to try before a real program's finding counts as no longer reproducing. Any change to the
/// program changes its timing, so the original seed alone may miss the bug.
const PROGRAM_SEEDS: u64 = 4;

/// An earlier finding that still fails.
struct Reproduced {
    scenario: Scenario,
    finished: Finished,
    finding: Finding,
    has_same_digest: bool,
}

impl Findings<'_> {
    /// Reruns the earlier findings. If one still fails, it becomes a finding of this hunt; otherwise it is saved to a
    /// file, with a warning. Returns whether a violation came back.
    pub fn recheck_earlier(
        &mut self,
        corpus: &mut Corpus,
        backend: &Backend<'_>,
        printer: &mut Printer,
    ) -> Result<bool, KeepError> {
        let mut has_violation = false;
        for loaded in self.scenarios {
            let hunted = corpus
                .scenarios
                .get_mut(&loaded.scenario.name)
                .expect("the corpus was rebased");
            has_violation |= self.recheck(&loaded.scenario, hunted, backend, printer)?;
        }
        self.write_new(corpus, printer)?;
        Ok(has_violation)
    }

    fn recheck(
        &mut self,
        current: &Scenario,
        hunted: &mut ScenarioState,
        backend: &Backend<'_>,
        printer: &mut Printer,
    ) -> Result<bool, KeepError> {
        let name = &current.name;
        let mut counted = BTreeMap::new();
        // The scenario key of a resumed hunt does not cover its programs, which may have been fixed since, so recheck
        // all findings.
        if backend.runs_programs() {
            hunted.retire_findings();
            counted = core::mem::take(&mut hunted.tally.failures);
        }
        let accepted = self.accepted.get(name).cloned().unwrap_or_default();
        let mut seen = core::mem::take(&mut hunted.seen);
        for row in &mut seen {
            row.finding.look_up(&accepted);
            row.status = Status::New;
            if row.finding.known.is_some() {
                row.status = Status::Known;
                row.clone().add_to(&mut hunted.seen);
            }
        }
        let mut has_violation = false;
        for index in (0..hunted.earlier.len()).rev() {
            let earlier = &mut hunted.earlier[index];
            let about = earlier.finding.about.as_ref();
            let is_accepted = about.cloned().is_some_and(|mut about| {
                about.look_up(&accepted);
                about.known.is_some()
            });
            if is_accepted || hunted.findings.contains_key(&earlier.key()) {
                continue;
            }
            printer.info(terminal(&format!(
                "{name}: checking an earlier finding: {}",
                readable(&earlier.key())
            )));
            printer.flush();
            let Reproduced {
                scenario,
                finished,
                mut finding,
                has_same_digest,
            } = match reproduce(earlier, current, &hunted.source, backend) {
                Ok(reproduced) => reproduced,
                Err(reason) => {
                    earlier.is_dormant |= !backend.is_stopped();
                    self.set_aside(name, earlier, reason)?;
                    continue;
                }
            };
            let outcome = &finished.outcome;
            // Recompute the key, since an older release may have stored the finding under its signature.
            let key = keys(outcome).remove(0);
            if hunted.findings.contains_key(&key) {
                continue;
            }
            let about = finding.about.clone();
            let row = seen.iter().find(|row| row.finding.identity.to_string() == key);
            has_violation |= outcome.judgement.word == Word::Violation;
            if let Some((signature, group)) = outcome
                .judgement
                .failure()
                .and_then(|failure| counted.remove_entry(failure))
            {
                hunted.tally.failures.insert(signature, group);
            } else if row.is_none() {
                hunted
                    .tally
                    .merge(Counters::of(outcome, finished.wall, describe::evidence));
                printer.json(&Line {
                    trial: TrialLine::of(&scenario, outcome, finished.wall),
                    mutated: true,
                    derived: None,
                    warm: false,
                    earlier: true,
                });
            }
            let is_kept = key == earlier.key() && self.kept(name, &key, earlier.finding.seed).is_some();
            if has_same_digest && finding.shrunk.is_some() && is_kept {
                finding = Finding {
                    about: about.clone(),
                    ..earlier.finding.clone()
                };
            } else {
                self.keep(&scenario, finished, has_same_digest)?;
            }
            hunted.findings.insert(key, finding);
            if let Some(row) = row {
                row.clone().add_to(&mut hunted.seen);
            } else if let Some(about) = about {
                hunted.count(&about);
            }
        }
        Ok(has_violation)
    }

    fn set_aside(&mut self, name: &str, earlier: &EarlierFinding, reason: &str) -> Result<(), KeepError> {
        let finding = &earlier.finding;
        let key = earlier.key();
        // Several earlier findings may share a key, so name the file after the scenario's text.
        let kept = write(self.folder, &format!("earlier/{name}"), &finding.scenario, finding)?;
        // Remove the finding's regular file, which only exists in a resumed hunt.
        let _ = reports::atomic_file::Output::at(&file(self.folder, name, &key)).remove();
        let title = readable(&key);
        self.warn(
            name,
            format!(
                "found earlier with seed {}: {title}; {reason}; kept as {}",
                finding.seed,
                kept.display()
            ),
        );
        Ok(())
    }
}

/// Reruns the shrunk scenario of a finding, and its original if that fails to reproduce it. `source` identifies the
/// source of the `current` scenario.
fn reproduce(
    earlier: &EarlierFinding,
    current: &Scenario,
    source: &str,
    backend: &Backend<'_>,
) -> Result<Reproduced, &'static str> {
    let rerun = |text: &str, seeds: u64| {
        const UNREADABLE: &str = "this build cannot read its scenario";
        let mut scenario = parse(&current.name, &current.name, text)
            .map_err(|_| UNREADABLE)?
            .scenario;
        let failure = scenario.failure.clone().ok_or(UNREADABLE)?;
        if scenario.quirks.iter().any(|quirk| !current.quirks.contains(quirk)) {
            return Err("it was found with other quirks");
        }
        // An edit by the user may have fixed the scenario. Assume an edit only within one release, since shipped
        // scenarios also change between releases.
        if earlier.source != source && failure.version == env!("CARGO_PKG_VERSION") {
            return Err("the scenario has changed since");
        }
        let command = |scenario: &Scenario| scenario.command.as_ref().map(|command| command.run.clone());
        if command(&scenario) != command(current) {
            return Err("it was found with another command");
        }
        scenario.allow.extend_from_slice(&current.allow);
        let mut reason = "its seed no longer reproduces it";
        for offset in 0..seeds {
            let finished = backend
                .cold()
                .finished(&scenario, failure.seed.wrapping_add(offset), Wanted::files());
            let outcome = &finished.outcome;
            match keys(outcome).first() {
                _ if backend.is_stopped() => return Err("the hunt was interrupted before it was checked"),
                None if !outcome.identities.all.is_empty() => reason = "its trial now has only known findings",
                None => {}
                Some(_) if !outcome.reproduces(&failure) => reason = "its trial now fails differently",
                Some(key) => {
                    let mut finding = Finding::new(&scenario, outcome, key);
                    if offset == 0 && *key == earlier.key() {
                        text.clone_into(&mut finding.scenario);
                    }
                    finding.shrunk =
                        (earlier.finding.shrunk.as_deref() == Some(text)).then(|| finding.scenario.clone());
                    let has_same_digest = outcome.failure(key).digest == failure.digest;
                    return Ok(Reproduced {
                        scenario,
                        finished,
                        finding,
                        has_same_digest,
                    });
                }
            }
        }
        Err(reason)
    };
    let finding = &earlier.finding;
    if backend.runs_programs() && earlier.is_dormant {
        return rerun(finding.text(), 1);
    }
    match rerun(finding.text(), if backend.runs_programs() { PROGRAM_SEEDS } else { 1 }) {
        Err(_) if finding.text() != finding.scenario => rerun(&finding.scenario, 1),
        result => result,
    }
}
