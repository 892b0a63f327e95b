//! `trial init --exec`: runs a service a few times, and writes the scenario that it fits.
//!
//! The first run is against an empty cluster. Each further one has the topics and the records that the last suggested.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use reports::escape::{file_name, terminal};

use super::draft::{Draft, Values};
use super::inference::{id_candidates, refined};
use super::{refuse_existing, scenario_path, write};
use crate::command::exit::Exit;
use crate::command::live::RealTime;
use crate::command::plan::PlanError;
use crate::command::programs;
use crate::command::virtual_time::{self, VirtualTime};
use crate::command::voice::Voice;
use crate::runner::{Outcome, Wanted};
use crate::scenario::{Scenario, Time, samples};
use crate::sweep::executor::Executor;
use crate::sweep::keep::Store;
use crate::sweep::story;

const MOST_RUNS: usize = 12;
/// How many fields of the user's records are tried as their id.
const MOST_CANDIDATES: usize = 3;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error("no command is given\n  hint: put it after `--`, as in `trial init --exec -- python3 billing.py`")]
    NoCommand,
    #[error("cannot use {0}: {1}\n  hint: give a UTF-8 file with one JSON value a line")]
    Records(String, String),
    #[error("failed to {0} {1}: {2}")]
    Io(&'static str, String, std::io::Error),
    #[error(
        "the service never reached the cluster: {0}\n  hint: it finds the brokers in the variable KAFKA_BOOTSTRAP_SERVERS"
    )]
    Silent(String),
}

/// Writes the scenario of the service that `command` starts. `records` is a JSON Lines file of its inputs.
pub fn init_service(path: &Path, records: Option<&Path>, real_time: bool, command: &[OsString]) -> Exit {
    let (mut voice, file) = (Voice::new(false, false), scenario_path(path));
    if file.exists() {
        let exit = refuse_existing(&file, &mut voice);
        return voice.end(exit);
    }
    let exit = match infer(
        &file,
        records,
        real_time || !virtual_time::IS_SUPPORTED,
        command,
        &mut voice,
    ) {
        Ok(draft) => write(
            path,
            &draft.text("20s", "90s"),
            ["hunt", " --exec --for 2m"],
            &mut voice,
        ),
        Err(Error::Plan(error)) => {
            voice.report(error.render(voice.terminal));
            error.exit()
        }
        Err(error) => {
            voice.report(format!("error: {error}"));
            Exit::Usage
        }
    };
    voice.end(exit)
}

fn failed(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Error {
    let path = terminal(&path.to_string_lossy());
    move |cause| Error::Io(what, path, cause)
}

fn text(path: &Path) -> Result<String, PlanError> {
    path.to_str()
        .map(str::to_owned)
        .ok_or_else(|| PlanError::NotUnicode(path.display().to_string()))
}

fn infer(
    file: &Path,
    records: Option<&Path>,
    is_real_time: bool,
    command: &[OsString],
    voice: &mut Voice,
) -> Result<Draft, Error> {
    let command: Vec<String> = command
        .iter()
        .map(|word| text(Path::new(word)))
        .collect::<Result<_, _>>()?;
    let here = env::current_dir()
        .and_then(fs::canonicalize)
        .map_err(failed("find", Path::new(".")))?;
    let mut draft = Draft {
        name: program_name(&command).ok_or(Error::NoCommand)?,
        command,
        directory: Some(text(&here)?),
        is_real_time,
        ..Draft::default()
    };
    let scratch = tempfile::tempdir().map_err(failed("create a folder in", &env::temp_dir()))?;
    let mut candidates = Vec::new();
    if let Some(records) = records {
        let path = records.canonicalize().map_err(failed("read", records))?;
        draft.values = Values::File {
            path: text(&path)?,
            id_field: None,
        };
        let (mut lines, limit) = (String::new(), samples::MOST_BYTES as u64 + 1);
        let read = File::open(&path).and_then(|file| file.take(limit).read_to_string(&mut lines));
        read.map_err(failed("read", records))?;
        samples::templates(&lines, None).map_err(|why| Error::Records(terminal(&records.to_string_lossy()), why))?;
        candidates = id_candidates(&lines);
        candidates.truncate(MOST_CANDIDATES);
    }
    let (mut candidates, store) = (candidates.into_iter(), Store::at(&scratch.path().join("runs")));
    let mut next_candidate = |draft: &mut Draft| {
        if let (Values::File { id_field, .. }, Some(candidate)) = (&mut draft.values, candidates.next()) {
            *id_field = Some(candidate);
        }
    };
    next_candidate(&mut draft);
    let executor: Box<dyn Executor> = match is_real_time {
        true => Box::new(RealTime::quiet(&store)),
        false => Box::new(VirtualTime::new()?),
    };
    let mut last = None;
    for number in 1..=MOST_RUNS {
        voice.remark(format!("run {number}: {}", terminal(&summary(&draft))));
        voice.flush();
        let outcome = executor.outcome(&load(&draft, scratch.path())?, 0, Wanted::default());
        let observation = outcome.observation.as_deref();
        let client = observation.and_then(|observation| observation.clients.get(&format!("{}/1", draft.name)));
        let Some((observation, client)) = observation
            .zip(client)
            .filter(|(_, client)| !client.steps.is_empty() || client.early_exit.is_none())
        else {
            let why = Some(story::evidence(&outcome)).filter(|evidence| !evidence.is_empty());
            return Err(Error::Silent(why.unwrap_or_else(|| "it exited".to_owned())));
        };
        let mut next = refined(&draft, observation, client);
        if next == draft && next.matches.is_none() && !next.outputs.is_empty() {
            next_candidate(&mut next);
        }
        last = Some(outcome);
        if core::mem::replace(&mut draft, next) == draft {
            break;
        }
    }
    report(&draft, last.as_ref(), voice);
    relocate(&mut draft, file)?;
    Ok(draft)
}

/// The scenario of a short run, in which a failure ends the program.
fn load(draft: &Draft, folder: &Path) -> Result<Scenario, Error> {
    let file = folder.join("draft.toml");
    // Until it reads a topic, nothing says when it is ready.
    let duration = if draft.inputs.is_empty() { "15s" } else { "6s" };
    fs::write(&file, draft.text(duration, "30s")).map_err(failed("write", &file))?;
    let time = if draft.is_real_time { Time::Real } else { Time::Virtual };
    let mut scenario = programs::load_in(time, &file, &[])?.scenario;
    scenario.programs[0].restart = None;
    Ok(scenario)
}

/// The name of the script, class or executable.
fn program_name(command: &[String]) -> Option<String> {
    let mut files = command.iter().skip(1).filter(|word| Path::new(word).is_file());
    let path = Path::new(files.next().or(command.first())?);
    let name = file_name(&path.file_stem().unwrap_or_default().to_string_lossy());
    let is_plain = name.starts_with(char::is_alphabetic)
        && name
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
    let is_free = !["external", "admin", "probe"].contains(&&*name) && !name.starts_with("input-");
    Some(if is_plain && is_free {
        name
    } else {
        "service".to_owned()
    })
}

fn summary(draft: &Draft) -> String {
    let list =
        |topics: &std::collections::BTreeSet<String>| Vec::from_iter(topics.iter().map(String::as_str)).join(", ");
    match (
        draft.topics.is_empty(),
        draft.inputs.is_empty(),
        draft.outputs.is_empty(),
    ) {
        (true, ..) => "with an empty cluster".to_owned(),
        (_, true, _) => format!("with {}", list(&draft.topics)),
        (_, _, true) => format!("with records in {}", list(&draft.inputs)),
        _ => format!(
            "with records in {}, which lead to {}",
            list(&draft.inputs),
            list(&draft.outputs)
        ),
    }
}

fn report(draft: &Draft, last: Option<&Outcome>, voice: &mut Voice) {
    if let Some(gap) = draft.gap() {
        voice.report(format!("warning: the pipeline is left as a comment. {gap}"));
    }
    if let Some(outcome) = last.filter(|outcome| !outcome.judgement.word.is_as_expected()) {
        voice.report(format!(
            "warning: without faults, the verdict is `{}`: {}\n  hint: if that is no bug, give it your own records with \
             `--records FILE`, or declare a `filter`",
            outcome.judgement.word,
            story::evidence(outcome)
        ));
    }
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
        |path: &str| text(&programs::relative(&from, Path::new(path)).unwrap_or_else(|| PathBuf::from(path)));
    draft.directory = draft
        .directory
        .as_deref()
        .map(relative)
        .transpose()?
        .filter(|directory| !directory.is_empty());
    if let Values::File { path, .. } = &mut draft.values {
        *path = relative(path)?;
    }
    Ok(())
}
