//! `trial merge`, which merges the summaries of a run's shards. Also prints the man page.

mod parts;

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::CommandFactory as _;
use reports::escape::terminal;
use reports::requirements::Kind;
use reports::run::ScenarioSummary;
use reports::run::grid::Grid;
use reports::summary::BaselineVerdict;
use sim_programs::RECORDING;
use sim_runner::sweep::failures::Failures;
use sim_runner::sweep::keep::{KeepError, copy_trial};

use super::args::{CommandLine, MergeArgs};
use super::bands::{Bands, BandsError};
use super::conclusion::Conclusion;
use super::exit::Exit;
use super::plan::PlanError;
use super::printer::Printer;
use super::publish::Publish;
use super::{Host, drill, folder, hunt, summary};
use parts::Parts;

/// Merges the shards' summaries, prints the result, and writes the requested outputs.
pub fn merge(args: &MergeArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(false, false);
    if let Err(error) = folder::check_shards(&args.folders, args.shards.is_some()) {
        printer.report(error.render());
        return printer.end(Exit::Usage);
    }
    if let Err(error) = host.destinations.claim_chosen() {
        let exit = PlanError::from(error).report(&mut printer);
        return printer.end(exit);
    }
    if args.folders.iter().any(|folder| folder::is_drill(folder)) {
        return drill::merge(args, host, printer);
    }
    let mut parts = match Parts::load(&args.folders, args.shards) {
        Ok(parts) => parts,
        Err(error) => {
            let (message, hint) = (terminal(&error.to_string()), error.hint());
            printer.report(format!("error: {message}\n  hint: {hint}"));
            return printer.end(Exit::Usage);
        }
    };
    // Drop each shard's baseline comparison, which says nothing about the whole run.
    for scenario in &mut parts.merged.scenarios {
        if let Some(verdict) = &mut scenario.row.baseline {
            let was_worse = verdict.is_worse().then(|| format!("a part had {}", verdict.headline()));
            *verdict = BaselineVerdict::default();
            verdict.notes.extend(was_worse);
            let note = "a merge drops the comparisons of its parts; use `trial report --baseline` after it";
            verdict.notes.push(note.to_owned());
        }
    }
    parts.merged.not_run.retain(|one| one.kind != Kind::Baseline);
    let mut conclusion = Conclusion::of_run(&parts.merged);
    if args.shards.is_some() && !parts.merged.missing_shards.is_empty() {
        conclusion.worsen(Exit::Inconclusive);
    }
    let kept = gather(&parts, args.out.as_deref()).unwrap_or_else(|error| {
        printer.report(format!("error: failed to {error}"));
        conclusion.worsen(Exit::Internal);
        BTreeMap::new()
    });
    // A recording is replayed from its folder, which may have moved since its shard ran.
    for ScenarioSummary { row, failures, .. } in &mut parts.merged.scenarios {
        for failure in failures {
            let folder = kept.get(&(row.scenario.clone(), failure.title().to_owned()));
            if let Some(folder) = folder.filter(|folder| folder.join(RECORDING).is_file()) {
                failure.replay = summary::command("replay", folder, "", &[]);
            }
        }
    }
    let merged = &parts.merged;
    for message in &merged.not_deterministic {
        printer.report(format!("error: {message}"));
    }
    printer.say(summary::results(merged, args.verbose, &printer));
    conclusion.worsen(hunt::merge(
        &parts.folders,
        &mut parts.merged,
        args.out.as_deref(),
        &mut printer,
    ));
    let merged = &parts.merged;
    let failures = Failures::of(&merged.scenarios);
    let text = failures.text_with(|scenario, failure| {
        kept.get(&(scenario.row.scenario.clone(), failure.title().to_owned()))
            .cloned()
    });
    if !text.is_empty() {
        printer.say(format!("\n{text}"));
    }
    hunt::rank(None, merged, &mut printer);
    for grid in Grid::all(merged) {
        printer.say(format!("\n{}", grid.text()));
    }
    if let Some(out) = &args.out
        && let Err(error) = reports::plot::grids(merged, out)
    {
        printer.report(format!("error: failed to {error}"));
        conclusion.worsen(Exit::Internal);
    }
    if let Some(out) = &args.out
        && let Err(error) = merge_bands(&parts, out)
    {
        printer.report(format!("error: failed to {error}"));
        conclusion.worsen(error.exit());
    }
    for missing in merged.missing_shards_text() {
        printer.say(format!("\nincomplete: {missing}"));
    }
    let publish = Publish::new(&args.publish, args.out.as_deref(), None, host);
    printer.say(format!("\n{}", publish.index_line().unwrap_or_default()));
    if let Err(error) = publish.write(merged, &mut printer) {
        printer.report(format!("error: {error}"));
        conclusion.worsen(Exit::Internal);
    }
    let exit = conclusion.finish(args.strict, &mut printer);
    if let Some((_, first)) = failures.first() {
        printer.say(terminal(&first.replay));
    }
    printer.end(exit)
}

fn merge_bands(parts: &Parts, out: &Path) -> Result<(), BandsError> {
    let bands = Bands::load(&parts.folders)?;
    bands.save(&parts.merged, out)?;
    bands.draw(&parts.merged, out)
}

/// Finds the folder of each failure's first trial, copying it to `out` if given. The result is keyed by (scenario,
/// failure title).
fn gather(parts: &Parts, out: Option<&Path>) -> Result<BTreeMap<(String, String), PathBuf>, KeepError> {
    let mut folders = BTreeMap::new();
    for scenario in &parts.merged.scenarios {
        for failure in &scenario.failures {
            let Some(shard) = parts.shard_with_trial(scenario, failure) else {
                continue;
            };
            let trial = scenario.trial_path(failure, shard);
            let kept = shard.join(&trial);
            let copy = out.map(|out| out.join(&trial));
            if let Some(copy) = &copy {
                copy_trial(&kept, copy)?;
            }
            folders.insert(
                (scenario.row.scenario.clone(), failure.title().to_owned()),
                copy.unwrap_or(kept),
            );
        }
    }
    Ok(folders)
}

/// Prints the man page, followed by those of the subcommands.
pub fn manual() -> io::Result<()> {
    let mut command = CommandLine::command();
    command.build();
    let mut page = Vec::new();
    clap_mangen::Man::new(command.clone()).render(&mut page)?;
    for subcommand in command
        .get_subcommands()
        .filter(|subcommand| subcommand.get_name() != "help")
    {
        clap_mangen::Man::new(subcommand.clone()).render(&mut page)?;
    }
    io::stdout().write_all(&page)
}
