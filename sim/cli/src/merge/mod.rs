//! `trial merge`, which merges the summaries of a run's shards; and the manual page.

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
use super::publish::Publish;
use super::voice::Voice;
use super::{Host, drill, folder, hunt, summary};
use parts::Parts;

/// Puts summaries together, shows what came out, and writes what is asked for.
pub fn merge(args: &MergeArgs, host: &Host) -> Exit {
    let mut voice = Voice::new(false, false);
    if let Err(error) = folder::check_shards(&args.folders, args.shards.is_some()) {
        voice.report(error.render());
        return voice.end(Exit::Usage);
    }
    if let Err(error) = host.destinations.claim_chosen() {
        let exit = PlanError::from(error).report(&mut voice);
        return voice.end(exit);
    }
    if args.folders.iter().any(|folder| folder::is_drill(folder)) {
        return drill::merge(args, host, voice);
    }
    let mut parts = match Parts::load(&args.folders, args.shards) {
        Ok(parts) => parts,
        Err(error) => {
            let (message, hint) = (terminal(&error.to_string()), error.hint());
            voice.report(format!("error: {message}\n  hint: {hint}"));
            return voice.end(Exit::Usage);
        }
    };
    // A shard's comparison says nothing about the whole run.
    for scenario in &mut parts.whole.scenarios {
        if let Some(verdict) = &mut scenario.row.baseline {
            let was_worse = verdict.is_worse().then(|| format!("a part had {}", verdict.headline()));
            *verdict = BaselineVerdict::default();
            verdict.notes.extend(was_worse);
            let note = "a merge drops the comparisons of its parts; use `trial report --baseline` after it";
            verdict.notes.push(note.to_owned());
        }
    }
    parts.whole.not_run.retain(|one| one.kind != Kind::Baseline);
    let mut conclusion = Conclusion::of_run(&parts.whole);
    if args.shards.is_some() && !parts.whole.missing_shards.is_empty() {
        conclusion.worsen(Exit::Inconclusive);
    }
    let kept = gather(&parts, args.out.as_deref()).unwrap_or_else(|error| {
        voice.report(format!("error: failed to {error}"));
        conclusion.worsen(Exit::Internal);
        BTreeMap::new()
    });
    // A recording is replayed from its folder, which may have moved since its shard ran.
    for ScenarioSummary { row, failures, .. } in &mut parts.whole.scenarios {
        for failure in failures {
            let folder = kept.get(&(row.scenario.clone(), failure.title().to_owned()));
            if let Some(folder) = folder.filter(|folder| folder.join(RECORDING).is_file()) {
                failure.replay = summary::command("replay", folder, "", &[]);
            }
        }
    }
    let whole = &parts.whole;
    for message in &whole.not_deterministic {
        voice.report(format!("error: {message}"));
    }
    voice.say(summary::results(whole, args.verbose, &voice));
    conclusion.worsen(hunt::merge(
        &parts.folders,
        &mut parts.whole,
        args.out.as_deref(),
        &mut voice,
    ));
    let whole = &parts.whole;
    let failures = Failures::of(&whole.scenarios);
    let text = failures.text_with(|scenario, failure| {
        kept.get(&(scenario.row.scenario.clone(), failure.title().to_owned()))
            .cloned()
    });
    if !text.is_empty() {
        voice.say(format!("\n{text}"));
    }
    hunt::rank(None, whole, &mut voice);
    for grid in Grid::all(whole) {
        voice.say(format!("\n{}", grid.text()));
    }
    if let Some(out) = &args.out
        && let Err(error) = reports::plot::grids(whole, out)
    {
        voice.report(format!("error: failed to {error}"));
        conclusion.worsen(Exit::Internal);
    }
    if let Some(out) = &args.out
        && let Err(error) = merge_bands(&parts, out)
    {
        voice.report(format!("error: failed to {error}"));
        conclusion.worsen(error.exit());
    }
    for missing in whole.missing_shards_text() {
        voice.say(format!("\nincomplete: {missing}"));
    }
    let publish = Publish::new(&args.publish, args.out.as_deref(), None, host);
    voice.say(format!("\n{}", publish.index_line().unwrap_or_default()));
    if let Err(error) = publish.write(whole, &mut voice) {
        voice.report(format!("error: {error}"));
        conclusion.worsen(Exit::Internal);
    }
    let exit = conclusion.finish(args.strict, &mut voice);
    if let Some((_, first)) = failures.first() {
        voice.say(terminal(&first.replay));
    }
    voice.end(exit)
}

fn merge_bands(parts: &Parts, out: &Path) -> Result<(), BandsError> {
    let bands = Bands::load(&parts.folders)?;
    bands.save(&parts.whole, out)?;
    bands.draw(&parts.whole, out)
}

/// The folder of the first trial of each failure, by scenario and title: in its shard, or a copy of it in `out`.
fn gather(parts: &Parts, out: Option<&Path>) -> Result<BTreeMap<(String, String), PathBuf>, KeepError> {
    let mut folders = BTreeMap::new();
    for scenario in &parts.whole.scenarios {
        for failure in &scenario.failures {
            let Some(shard) = parts.keeper(scenario, failure) else {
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

/// Prints the manual page, with those of the verbs behind it.
pub fn manual() -> io::Result<()> {
    let mut command = CommandLine::command();
    command.build();
    let mut page = Vec::new();
    clap_mangen::Man::new(command.clone()).render(&mut page)?;
    for verb in command.get_subcommands().filter(|verb| verb.get_name() != "help") {
        clap_mangen::Man::new(verb.clone()).render(&mut page)?;
    }
    io::stdout().write_all(&page)
}
