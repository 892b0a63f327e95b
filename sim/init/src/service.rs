//! `trial init --exec`: runs a deployment a few times, and writes the scenario that it fits.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{env, fs};

use reports::escape::terminal;
use sim_engine::sweep::story;
use sim_history::verdict::Check;
use sim_programs::{portable, virtual_time};
use sim_scenario::scenario::Guarantee;

use super::draft::{Draft, Purpose};
use super::error::{Error, failed, path_text};
use super::explore::explore;
use super::inference::overpartitioned;
use super::places::Survey;
use super::records::Records;
use super::runs::{Run, Runner};
use super::{pipelines, report, start};
use crate::Console;
use crate::Inputs;

/// The text of the scenario that belongs at `file`.
pub fn infer(file: &Path, args: &Inputs, command: &[OsString], console: &mut dyn Console) -> Result<String, Error> {
    let command = command.iter().map(|word| path_text(Path::new(word)));
    let mut draft = start::draft(args, command.collect::<Result<_, _>>()?, console)?;
    let here = env::current_dir()
        .and_then(fs::canonicalize)
        .map_err(failed("find", Path::new(".")))?;
    draft.directory = Some(path_text(&here)?);
    draft.is_real_time = args.real_time || !virtual_time::IS_SUPPORTED;
    if let Some(path) = &args.records {
        draft.records = Records::read(path)?;
    }

    let mut runner = Runner::new(console)?;
    let (mut run, mut survey) = explore(&mut draft, &mut runner)?;
    let explored = draft.clone();
    let mut last = propose(&mut draft, &survey, &run, &mut runner)?;
    if !withdraw(&mut draft.clone(), &last).is_empty() {
        draft = Draft {
            is_thorough: true,
            topic_settings: draft.topic_settings,
            ..explored
        };
        (run, survey) = explore(&mut draft, &mut runner)?;
        last = propose(&mut draft, &survey, &run, &mut runner)?;
    }
    while let withdrawn @ [_, ..] = &withdraw(&mut draft, &last)[..] {
        runner.console.report(format!(
            "warning: these pipelines did not hold without faults, and are left as comments:\n  {}\n  {}\n  \
             hint: if one should hold, that is a bug; uncomment it to see the finding",
            withdrawn.join("\n  "),
            story::evidence(&last.finished.outcome)
        ));
        last = runner.run(&draft, Purpose::Check, "to check the others")?;
    }
    draft.repeats_outputs = last.finished.outcome.findings.found(Check::NeedlessRepeat) > 0;
    let has_exited = run
        .programs(|client| client.early_exit.is_some())
        .contains(&draft.hosts.programs[0].name);
    // A file with the service's databases is worth having, even if it cannot log in to them yet.
    if !run.has_reached_cluster() && has_exited && draft.hosts.databases().next().is_none() {
        return Err(Error::Silent(run.failure().unwrap_or_else(|| "it exited".to_owned())));
    }
    report::report(&draft, &survey, &run, &last, runner.console);
    relocate(&mut draft, file)?;
    Ok(draft.text(Purpose::File))
}

/// Adds the pipelines of a survey, and runs the scenario as it will be written.
fn propose(draft: &mut Draft, survey: &Survey, run: &Run, runner: &mut Runner<'_>) -> Result<Run, Error> {
    pipelines::propose(draft, survey, run);
    if draft.pipelines.is_empty() {
        draft.gap = Some(report::gap(draft, survey, run));
    }
    let last = runner.run(draft, Purpose::Check, "to check the result")?;
    // Until this run, a topic may have been auto-created with one partition.
    let topics = overpartitioned(draft, &last);
    if topics.is_empty() {
        return Ok(last);
    }
    let summary = format!("to check it with one partition in {}", report::joined(&topics));
    draft.topic_settings.unpartitioned.extend(topics);
    runner.run(draft, Purpose::Check, &summary)
}

/// Turns the pipelines that a run has refuted into comments, and describes them. A crash or a stall refutes none.
fn withdraw(draft: &mut Draft, run: &Run) -> Vec<String> {
    let has_found = |check| run.finished.outcome.findings.violations(check) > 0;
    let mut withdrawn = Vec::new();
    let mut outputs = BTreeSet::new();
    let held = draft.pipelines.iter_mut().filter(|pipeline| !pipeline.has_failed);
    for (pipeline, counts) in held.zip(&run.observation.compared) {
        let lacks_ids = pipeline.searched_input.iter().any(|topic| !outputs.contains(topic));
        let has_lost = has_found(Check::MissingOutput) && counts.matched + counts.dead_letters < counts.total;
        let has_repeated = has_found(Check::DuplicateOutput) && counts.repeated > 0;
        pipeline.has_failed = lacks_ids
            || has_lost && pipeline.guarantee != Guarantee::AtMostOnce
            || has_repeated && pipeline.guarantee != Guarantee::AtLeastOnce;
        if pipeline.has_failed {
            withdrawn.push(format!(
                "{}: {} of {}",
                terminal(&pipeline.title),
                counts.matched,
                counts.total
            ));
        } else {
            outputs.extend(pipeline.outputs.clone());
        }
    }
    if draft.held().next().is_none() {
        draft
            .gap
            .get_or_insert_with(|| "No pipeline held without faults.".to_owned());
    }
    withdrawn
}

/// Makes the draft's paths relative to its file.
fn relocate(draft: &mut Draft, file: &Path) -> Result<(), Error> {
    let folder = file
        .parent()
        .filter(|folder| *folder != Path::new(""))
        .unwrap_or(Path::new("."));
    let from = fs::create_dir_all(folder)
        .and_then(|()| folder.canonicalize())
        .map_err(failed("create", folder))?;
    let relative =
        |path: &str| path_text(&portable::relative(&from, Path::new(path)).unwrap_or_else(|| PathBuf::from(path)));
    draft.directory = draft
        .directory
        .as_deref()
        .map(relative)
        .transpose()?
        .filter(|directory| !directory.is_empty());
    if let Records::File { path, .. } = &mut draft.records {
        *path = relative(path)?;
    }
    Ok(())
}
