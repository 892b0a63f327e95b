//! Shrinks the first failure of each signature at the end of a run.

use core::time::Duration;
use std::path::Path;

use reports::escape::terminal;
use reports::html::trial::REPORT;
use reports::numbers::{counted, thousands};
use reports::run::FailureSummary;
use sim_events::checks::Word;
use sim_runner::diagnose;
use sim_runner::diagnose::files::{SCENARIO, keep_shrunk};
use sim_runner::sweep::engine::SweepResult;
use sim_runner::sweep::failures::Failures;
use sim_runner::sweep::wall::Stopwatch;
use sim_scenario::scenario::Scenario;

use super::Run;
use crate::plan::exec_flag;
use crate::printer::Printer;
use crate::summary::command;

impl Run<'_> {
    /// Shrinks the stored failures, giving each an equal share of the remaining time. Errors here do not affect the
    /// run's result.
    pub(super) fn shrink(&self, failures: &Failures<'_>, swept: &SweepResult, printer: &mut Printer) {
        if self.plan.shrink_for.is_zero() || self.is_interrupted() {
            return;
        }
        // Skip inconclusive trials: they hit a limit, and so would most of the smaller candidates.
        let firsts = failures
            .each_first()
            .filter(|(_, first)| first.verdict() != Word::Inconclusive);
        let kept = Vec::from_iter(firsts.filter_map(|(name, first)| {
            let index = self.index_of(name)?;
            Some((index, first, swept.folders.get(&(index, first.seed))?))
        }));
        let stopwatch = Stopwatch::start();
        for (done, (index, first, folder)) in kept.iter().enumerate() {
            printer.flush();
            let time = self.plan.shrink_for.saturating_sub(stopwatch.elapsed()) / (kept.len() - done) as u32;
            let scenario = &self.plan.scenarios[*index].0.scenario;
            let lines = if self.executor.is_deterministic() && !swept.unrepeatable.contains(&(*index, first.seed)) {
                self.shrink_one(scenario, first, folder, time)
            } else {
                Err("only its recording repeats it".into())
            };
            let lines = lines.unwrap_or_else(|error| vec![format!("not shrunk: {}", first.title()), error.to_string()]);
            let lines: Vec<String> = lines.iter().map(|line| terminal(line)).collect();
            if !lines.is_empty() {
                printer.say(format!("\n{}", lines.join("\n  ")));
            }
        }
    }

    /// Shrinks one failure, and returns the lines to print. There are none if the trial did not get smaller.
    fn shrink_one(
        &self,
        scenario: &Scenario,
        first: &FailureSummary,
        folder: &Path,
        time: Duration,
    ) -> Result<Vec<String>, Box<dyn core::error::Error>> {
        let stopwatch = Stopwatch::start();
        let shrinking = diagnose::shrink(self.shrinker, scenario, first.seed, &|_| {
            stopwatch.elapsed() < time && !self.is_interrupted()
        })?;
        let files = keep_shrunk(self.shrinker, folder, &shrinking, self.store.has_plots())?;
        let (before, after) = (shrinking.shrunk.before, shrinking.shrunk.after);
        if after.faults >= before.faults && after.events >= before.events {
            return Ok(Vec::new());
        }
        let unfinished = if shrinking.shrunk.is_minimal {
            ""
        } else {
            ", when the time was up"
        };
        Ok(vec![
            format!("shrunk: {}", first.title()),
            format!(
                "from {} to {}, and from {} to {}{unfinished}",
                before.faults,
                counted(after.faults, "fault"),
                thousands(before.events),
                counted(after.events, "event"),
            ),
            files.folder.join(REPORT).display().to_string(),
            command("replay", &files.folder.join(SCENARIO), exec_flag(scenario), &[]),
        ])
    }

    /// The `shrink` or `why` command for a failure, or `None` if its seed does not reproduce it.
    pub(super) fn diagnosis_command(
        &self,
        subcommand: &str,
        swept: &SweepResult,
        scenario: &str,
        seed: u64,
    ) -> Option<String> {
        let index = self.index_of(scenario).filter(|_| self.executor.is_deterministic())?;
        if self.executor.runs_programs() {
            let folder = swept
                .folders
                .get(&(index, seed))
                .filter(|_| !swept.unrepeatable.contains(&(index, seed)))?;
            return Some(command(subcommand, folder, &format!(" --seed {seed} --exec"), &[]));
        }
        let (loaded, _) = &self.plan.scenarios[index];
        Some(command(
            subcommand,
            &loaded.path,
            &format!(" --seed {seed}"),
            &self.plan.overrides_of(loaded).arguments(),
        ))
    }
}
