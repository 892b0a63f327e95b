//! Prints and publishes a run's results after its trials have finished.

use std::io;

use reports::escape::terminal;
use reports::numbers::{counted, thousands};
use reports::requirements::{Kind, Listing, Requirement};
use reports::run::grid::Grid;
use reports::run::{RunSummary, ScenarioSummary};
use sim_runner::sweep::counters::Group;
use sim_runner::sweep::engine::SweepResult;
use sim_runner::sweep::executor::RunError;
use sim_runner::sweep::failures::Failures;
use sim_runner::sweep::keep::report_line;
use sim_runner::sweep::summary::summarize;
use sim_runner::sweep::{demands, describe, identity};
use sim_runner::trial::Outcome;

use super::{Collected, Run};
use crate::args::SweepArgs;
use crate::conclusion::{Conclusion, print_not_checked};
use crate::exit::Exit;
use crate::plan::{Mode, not_run};
use crate::printer::Printer;
use crate::publish::Publish;
use crate::shard::Shard;
use crate::summary::{command, digest_flag, results, run_summary};
use crate::verdict::{RunKind, verdict_text};

/// The subcommands that are suggested for a failure, besides `replay`.
const DIAGNOSES: [&str; 2] = ["why", "shrink"];

impl Run<'_> {
    pub(super) fn report(
        &self,
        mut swept: SweepResult,
        collected: &Collected,
        mut publish: Publish,
        args: &SweepArgs,
        printer: &mut Printer,
    ) -> Exit {
        let baseline = &args.baseline;
        self.draw_comparisons(collected, &mut swept.errors);
        let mut summary = self.summary(&swept);
        self.note_unrun(&mut summary, &swept);
        if let Some(folder) = publish.folder.as_ref().filter(|_| self.plan.plots)
            && let Err(error) = reports::plot::grids(&summary, folder)
        {
            swept.errors.push(RunError::Internal(format!("failed to {error}")));
        }
        if let Some(folder) = &publish.folder
            && let Err(error) = self.write_bands(&summary, &swept, collected, baseline, folder)
        {
            swept.errors.push(RunError::Internal(format!("failed to {error}")));
        }
        publish.comparison = baseline.judge(&mut summary);
        let mut conclusion = Conclusion::of_run(&summary);
        if let Some(comparison) = &publish.comparison {
            conclusion.worsen(comparison.exit());
        }
        for problem in &swept.errors {
            printer.report(format!("error: {problem}"));
            if let RunError::Internal(_) = problem {
                conclusion.worsen(Exit::Internal);
            }
        }
        if let Some(error) = &swept.error {
            let exit = report_error(error, printer);
            if summary.scenarios.is_empty() {
                return exit;
            }
            conclusion.worsen(exit);
        }
        let failures = Failures::of(&summary.scenarios);
        let mut commands = Vec::new();
        match &collected.single {
            Some(outcome) => {
                self.print_trial(outcome, &summary.scenarios[0], &swept, &publish, printer);
                print_not_checked(&Listing::of(summary.not_run.clone()), printer);
                self.shrink(&failures, &swept, printer);
            }
            None => {
                self.print_table(&summary, &swept, collected, &publish, printer);
                if let Some((name, first)) = failures.first() {
                    commands.extend(
                        DIAGNOSES
                            .iter()
                            .filter_map(|subcommand| self.diagnosis_command(subcommand, &swept, name, first.seed)),
                    );
                }
                commands.extend(match failures.first() {
                    Some((_, first)) => Some(first.replay.clone()),
                    None => self.repeat_missing(&summary),
                });
            }
        }
        if let Err(error) = publish.write(&summary, printer) {
            printer.report(format!("error: {error}"));
            conclusion.worsen(Exit::Internal);
        }
        let exit = conclusion.finish(args.strict, printer);
        commands.iter().for_each(|command| printer.say(command));
        exit
    }

    fn print_trial(
        &self,
        outcome: &Outcome,
        summary: &ScenarioSummary,
        swept: &SweepResult,
        publish: &Publish,
        printer: &mut Printer,
    ) {
        printer.info(describe::results(outcome));
        if self.is_verbose || !summary.row.has_passed() {
            printer.info(describe::notes(outcome));
            let notes = summary.row.important_notes.iter();
            for warning in notes.filter(|note| !outcome.details.notes.contains(note)) {
                printer.say(terminal(&format!("warning: {warning}")));
            }
        } else {
            outcome
                .details
                .assumptions()
                .for_each(|note| printer.info(terminal(note)));
        }
        // Skip the unchecked requirements that are already printed with the trial's results or the baseline comparison.
        let mut others = summary.row.requirements();
        others.retain(|one| {
            one.kind != Kind::Baseline && outcome.details.requirements.get(one.kind, &one.name).is_none()
        });
        print_not_checked(&Listing::of(others), printer);
        if let Some(comparison) = &publish.comparison {
            printer.say(comparison.text());
        }
        let mut lines = Vec::from_iter(publish.index_line());
        if let Some(folder) = swept.folders.get(&(0, outcome.seed)) {
            lines.push(terminal(&format!("files: {}", folder.display())));
            lines.extend(report_line(folder));
            for subcommand in DIAGNOSES.iter().filter(|_| outcome.judgement.failure().is_some()) {
                let command = self.diagnosis_command(subcommand, swept, &summary.row.scenario, outcome.seed);
                lines.extend(command.map(|command| format!("{subcommand}: {command}")));
            }
            lines.push(format!(
                "replay: {}",
                self.replay(swept, 0, outcome.seed, Some(outcome.digest))
            ));
        }
        printer.info(lines.join("\n"));
        printer.say(verdict_text(
            &self.plan.scenarios[0].0.scenario,
            outcome,
            RunKind::First,
        ));
        let missing = summary.row.missing();
        if !missing.is_empty() {
            printer.say(format!("expected, but found in no trial: {}", missing.join(", ")));
        }
    }

    fn print_table(
        &self,
        summary: &RunSummary,
        swept: &SweepResult,
        collected: &Collected,
        publish: &Publish,
        printer: &mut Printer,
    ) {
        printer.say(results(summary, self.is_verbose, printer));
        for line in self.footnotes(swept, collected) {
            printer.say(line);
        }
        let failures = Failures::of(&summary.scenarios);
        let folder = |name: &str, seed| swept.folders.get(&(self.index_of(name)?, seed)).cloned();
        let text = failures.text(folder);
        if !text.is_empty() {
            printer.say(format!("\n{text}"));
        }
        self.shrink(&failures, swept, printer);
        for grid in Grid::all(summary) {
            printer.say(format!("\n{}", grid.text()));
        }
        if let Some(comparison) = &publish.comparison {
            printer.say(format!("\n{}", comparison.text()));
        }
        let failed = failures.first().and_then(|(name, first)| folder(name, first.seed));
        let only = match &summary.scenarios[..] {
            [ScenarioSummary { row, .. }] => {
                let shown = row
                    .expected
                    .iter()
                    .find_map(|expected| folder(&row.scenario, expected.first_seed?));
                shown.or_else(|| swept.folders.values().next().cloned())
            }
            _ => None,
        };
        let mut ending = Vec::from_iter(publish.index_line());
        ending.extend(failed.or(only).and_then(|folder| report_line(&folder)));
        printer.say(format!("\n{}", ending.join("\n")));
    }

    /// The command that runs a trial again: from its seed, or else from its recording.
    pub(super) fn replay(&self, swept: &SweepResult, scenario: usize, seed: u64, digest: Option<u64>) -> String {
        let digest = digest.map(digest_flag).unwrap_or_default();
        if self.executor.runs_programs() {
            // Replay from the stored folder, whose scenario has the command and identifies the programs.
            let is_repeatable = self.executor.is_deterministic() && !swept.unrepeatable.contains(&(scenario, seed));
            let flags = if is_repeatable {
                format!(" --seed {seed} --exec{digest}")
            } else {
                String::new()
            };
            let folder = swept.folders.get(&(scenario, seed));
            return folder.map_or_else(String::new, |folder| command("replay", folder, &flags, &[]));
        }
        let (loaded, _) = &self.plan.scenarios[scenario];
        command(
            "replay",
            &loaded.path,
            &format!(" --seed {seed}"),
            &self.plan.overrides_of(loaded).arguments(),
        ) + &digest
    }

    /// Plots the scenarios that share a `compare` value side by side, for the index.
    fn draw_comparisons(&self, collected: &Collected, problems: &mut Vec<RunError>) {
        for (name, records) in collected.compared.iter().filter(|(_, records)| records.len() > 1) {
            if let Err(error) = self.store.compare(name, records) {
                problems.push(RunError::Internal(format!("failed to {error}")));
            }
        }
    }

    fn summary(&self, swept: &SweepResult) -> RunSummary {
        let plan = &self.plan;
        let ran = swept
            .scenario_counters
            .iter()
            .enumerate()
            .filter(|(_, counters)| counters.trials > 0);
        let scenarios = ran.map(|(index, counters)| {
            let (loaded, seeds) = &plan.scenarios[index];
            let is_complete = match self.executor.runs_programs() {
                false => plan.mode != Mode::One && counters.trials == seeds.end - seeds.start,
                // With real programs, no seed is known to show an expected anomaly. So require the anomaly to appear in
                // the trials that ran, however few, unless one of them failed.
                true => counters.failures.is_empty(),
            };
            let replay = |seed| self.replay(swept, index, seed, counters.digest(seed));
            let mut summary = ScenarioSummary {
                key: self.keys[index].clone(),
                file: loaded.path.display().to_string(),
                // Results are processed in seed order, so a run that ended early has run a prefix of its seeds.
                seeds: vec![(seeds.start, seeds.start + counters.trials)],
                ..summarize(&loaded.scenario, &self.notes[index], counters, is_complete, replay)
            };
            let demands = summary.row.demands.insert(demands::of(&loaded.scenario));
            if self.executor.runs_programs() {
                demands.design.clear();
            } else {
                summary.row.fingerprint = Some(identity::scenario_fingerprint(loaded));
            }
            if let Some((cell, _)) = plan.cells.get(&loaded.scenario.name) {
                summary.row.cell.insert(cell.clone()).replay = replay(seeds.start);
            }
            summary
        });
        let not_deterministic = swept.errors.iter().filter_map(|problem| match problem {
            RunError::NotDeterministic(message) => Some(message.clone()),
            RunError::Internal(_) => None,
        });
        RunSummary {
            not_deterministic: not_deterministic.collect(),
            shards: plan.shard.map(Shard::numbers).into_iter().collect(),
            selection: plan.selection.clone(),
            not_run: plan.skipped.clone(),
            ..run_summary(identity::build(), scenarios.collect())
        }
    }

    /// Notes the scenarios whose trials were left out by an interruption, or for lack of time.
    fn note_unrun(&self, summary: &mut RunSummary, swept: &SweepResult) {
        if self.plan.fail_fast && !summary.verdict().is_as_expected() {
            return;
        }
        let planned = || self.plan.scenarios.iter().zip(&swept.scenario_counters);
        let unrun = planned().filter(|(_, counters)| counters.trials == 0);
        let unrun = not_run(
            unrun.map(|((loaded, _), _)| loaded),
            "the run ended before its first trial",
        );
        summary.not_run.merge(unrun);
        let begun = planned().filter(|(_, counters)| counters.trials > 0);
        for (((_, seeds), counters), ScenarioSummary { row, .. }) in begun.zip(&mut summary.scenarios) {
            if counters.trials < seeds.end - seeds.start && !matches!(self.plan.mode, Mode::For(_)) {
                let requirement = Requirement::open(Kind::Scenario, "").unknown("the run ended before its last seed");
                row.details.requirements.set(requirement);
            }
        }
    }

    /// Footnotes on where the trials that were run, verified or kept differ from the plan.
    fn footnotes(&self, swept: &SweepResult, collected: &Collected) -> Vec<String> {
        let plan = &self.plan;
        let mut lines = Vec::new();
        let trials = || swept.scenario_counters.iter().map(|counters| counters.trials);
        let ran: u64 = trials().sum();
        if let Mode::For(_) = plan.mode {
            let (min, max) = (trials().min().unwrap_or(0), trials().max().unwrap_or(0));
            let from = if min < max {
                format!("{} to ", thousands(min))
            } else {
                String::new()
            };
            lines.push(format!("ran {from}{} per scenario", counted(max, "seed")));
        } else if ran < plan.trials() {
            let left = counted(plan.trials() - ran, "trial");
            let why = match () {
                () if swept.error.is_some() => "an error ended the run",
                () if collected.ended_early => "the first failure ended the run",
                () => "the run was interrupted",
            };
            lines.push(format!("{left} not run: {why}"));
        }
        if collected.verified > 0 {
            let verified = counted(collected.verified, "trial");
            let other = if self.executor.runs_programs() {
                "run"
            } else {
                "process"
            };
            lines.push(format!("{verified} compared with the same in a second {other}"));
        }
        if plan.mode == Mode::Sweep && plan.plots && plan.out.is_none() && collected.curves.is_empty() {
            lines.push("add `--out DIR` to plot throughput and lag over these seeds".to_owned());
        }
        if plan.reached {
            lines.push(format!("\n{}\n", collected.reach));
        }
        if swept.not_kept > 0 && !plan.keep {
            lines.push(format!(
                "files of {} are not kept (at most {} per signature, --keep-at-most {}): any of them can be run again \
                 by its seed",
                counted(swept.not_kept, "more failing trial"),
                Group::SEEDS,
                plan.keep_at_most
            ));
        }
        lines
    }

    /// The command that reruns the first scenario whose expected anomaly was not found.
    fn repeat_missing(&self, summary: &RunSummary) -> Option<String> {
        let missed = summary
            .scenarios
            .iter()
            .find(|scenario| !self.executor.runs_programs() && !scenario.row.missing().is_empty())?;
        let (loaded, seeds) = &self.plan.scenarios[self.index_of(&missed.row.scenario)?];
        let flags = match self.plan.mode {
            Mode::Sweep => format!(" --seeds {}..{}", seeds.start, seeds.end),
            Mode::PerScenario | Mode::One | Mode::For(_) => String::new(),
        };
        Some(command(
            "run",
            &loaded.path,
            &flags,
            &self.plan.overrides_of(loaded).arguments(),
        ))
    }

    pub(super) fn index_of(&self, scenario: &str) -> Option<usize> {
        self.plan
            .scenarios
            .iter()
            .position(|(loaded, _)| loaded.scenario.name == scenario)
    }
}

/// Prints why the executor could not run a trial.
pub(crate) fn report_error(error: &io::Error, printer: &mut Printer) -> Exit {
    let (hint, exit) = match error.kind() {
        io::ErrorKind::AddrInUse => (
            "\n  hint: choose other ports with --port and --control-port; 0 picks free ones",
            Exit::Usage,
        ),
        io::ErrorKind::AddrNotAvailable => ("\n  hint: --bind takes an address of this machine", Exit::Usage),
        io::ErrorKind::InvalidInput => ("\n  hint: each broker needs a port, from --port on", Exit::Usage),
        io::ErrorKind::InvalidData => ("", Exit::Usage),
        _ => ("", Exit::Internal),
    };
    printer.report(format!("error: {}{hint}", terminal(&error.to_string())));
    exit
}
