//! The entry point of `trial init --exec`: runs a deployment a few times, and infers a scenario that describes it.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::{env, fs};

use reports::escape::terminal;
use sim_programs::executors::virtual_time;
use sim_programs::programs::path_text;
use sim_runner::sweep::describe;
use sim_scenario::scenario::Request;

use super::analysis::Reception;
use super::error::{Error, failed};
use super::knowledge::Knowledge;
use super::load::Load;
use super::records::Records;
use super::runs::{Journal, Run, Runner};
use super::search::Search;
use super::{Console, Inputs, first_starts, report, start};

/// Infers the text of the scenario to be saved as `file`. Setting `interrupted` stops the current run and the search.
pub fn infer(
    file: &Path,
    args: &Inputs,
    command: &[OsString],
    interrupted: Arc<AtomicBool>,
    console: &mut dyn Console,
) -> Result<String, Error> {
    let command = command.iter().map(|word| path_text(Path::new(word)));
    let mut draft = start::draft(args, command.collect::<Result<_, _>>()?, console)?;
    let here = env::current_dir()
        .and_then(fs::canonicalize)
        .map_err(failed("find", Path::new(".")))?;
    draft.directory = Some(path_text(&here)?);
    first_starts::reuse(&mut draft, &here);
    draft.is_real_time = args.real_time || !virtual_time::IS_SUPPORTED;
    if draft.is_real_time {
        let replaced = std::mem::take(&mut draft.hosts.replaced);
        for program in draft
            .hosts
            .programs
            .iter()
            .filter(|program| replaced.is_registry_in(&program.command.argv()))
        {
            console.report(format!(
                "warning: the command of {} names the schema registry, which has another address in real time\n  \
                 hint: write `${{SCHEMA_REGISTRY_URL}}` there",
                terminal(&program.name)
            ));
        }
    }
    if let Some(path) = &args.records {
        draft.records = Records::read(path)?;
    }
    let mut knowledge = Knowledge {
        draft,
        ..Knowledge::default()
    };
    knowledge.topics.provided.extend(args.topic.clone());

    let folder = here.join(file).with_file_name("");
    fs::create_dir_all(&folder).map_err(failed("create", &folder))?;
    let journal = Journal::beside(file)?;
    let runner = Runner::new(&journal, interrupted, console)?;
    let text = Search::run(knowledge, runner).and_then(|search| conclude(search, &folder));
    if journal.folder.exists() {
        let kept = if text.is_ok() { "" } else { "an unchecked draft and " };
        console.progress(terminal(&format!(
            "kept {kept}the programs' logs in {}",
            journal.folder.display()
        )));
    }
    text
}

/// Reports the search's results, and returns the scenario's text, with paths relative to `folder`.
fn conclude(search: Search<'_>, folder: &Path) -> Result<String, Error> {
    let Search {
        runner,
        mut knowledge,
        run,
        analysis,
    } = search;
    let draft = &mut knowledge.draft;
    if let Some(failure) = run.failure_of(|program| draft.is_job(program)) {
        return Err(Error::Job(failure));
    }
    if let (Some(load), Reception::Refused { .. }) = (&draft.load, analysis.reception) {
        return Err(refusal(load, &run));
    }
    let exited = run.programs(|client| client.early_exit.is_some());
    // Give up only if there are no databases. A scenario that has them is useful even if the service cannot log in yet.
    if !analysis.has_reached_cluster
        && exited.contains(&draft.hosts.programs[0].name)
        && draft.hosts.databases().next().is_none()
    {
        return Err(Error::Silent(run.failure().unwrap_or_else(|| "it exited".to_owned())));
    }
    if draft.pipelines.is_empty() {
        draft.caveats.gap = Some(report::missing_flow_reason(draft, &analysis, &run));
    }
    let text = draft.file_in(folder)?;
    let warnings = report::report(&knowledge, &run, runner.console);
    runner.journal.close(warnings > 0);
    Ok(text)
}

/// The error for a load none of whose requests was accepted.
fn refusal(load: &Load, run: &Run) -> Error {
    let mut lines = Vec::from_iter(run.failure());
    let Some(result) = run.last_refusal() else {
        lines.extend(run.output(Request::HOST).lines().last().map(terminal));
        if lines.is_empty() {
            lines.push(describe::evidence(&run.finished.outcome));
        }
        return Error::Unsent(lines.join("\n  "));
    };
    let response = match result.status {
        Some(status) => format!("status {status}: {}", result.body.trim()),
        None => format!("no response: {}", result.error.as_deref().unwrap_or_default()),
    };
    if let (Some(300..400), Some(location)) = (result.status, &result.location) {
        return Error::Redirected(terminal(&load.title(&result.name)), terminal(location));
    }
    lines.insert(0, terminal(&response));
    Error::Refused(terminal(&load.title(&result.name)), lines.join("\n  "))
}
