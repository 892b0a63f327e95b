//! `trial init --exec`: runs a service a few times, and writes the scenario that it fits.
//!
//! The first run is against an empty cluster. Each further one has the topics, records and databases that the last
//! suggested. Once nothing changes, the service's throughput is measured, and its sink is looked for.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use reports::escape::terminal;
use sim_engine::observers::observation::Refused;
use sim_engine::sweep::story;
use sim_scenario::scenario::{Match, samples};

use super::draft::{Draft, Values, is_for_dead_letters};
use super::error::{Error, failed};
use super::inference::{id_candidates, refined};
use super::runs::{Run, Runner};
use super::sinks::{SqlClient, column_with_ids};
use super::{ids, rate, refuse_existing, scenario_path, start, write};
use crate::args::InitArgs;
use crate::exit::Exit;
use crate::plan::PlanError;
use crate::voice::Voice;
use crate::{portable, virtual_time};

const MOST_RUNS: usize = 24;
/// How many refused addresses are tried as a broker's.
const MOST_ADDRESSES: usize = 3;
/// How many fields of the user's records are tried as their id.
const MOST_CANDIDATES: usize = 3;

/// Writes the scenario of the service that `command` starts.
pub fn init_service(args: &InitArgs, command: &[OsString]) -> Exit {
    let mut voice = Voice::new(false, false);
    let file = scenario_path(&args.path);
    if file.exists() {
        let exit = refuse_existing(&file, &mut voice);
        return voice.end(exit);
    }
    let exit = match infer(&file, args, command, &mut voice) {
        Ok(draft) => write(
            &args.path,
            &draft.text(draft.duration(20), "90s"),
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

fn text(path: &Path) -> Result<String, PlanError> {
    path.to_str()
        .map(str::to_owned)
        .ok_or_else(|| PlanError::NotUnicode(path.display().to_string()))
}

fn infer(file: &Path, args: &InitArgs, command: &[OsString], voice: &mut Voice) -> Result<Draft, Error> {
    let command = command.iter().map(|word| text(Path::new(word)));
    let mut draft = start::draft(args, command.collect::<Result<_, _>>()?, voice)?;
    let here = env::current_dir()
        .and_then(fs::canonicalize)
        .map_err(failed("find", Path::new(".")))?;
    draft.directory = Some(text(&here)?);
    draft.is_real_time = args.real_time || !virtual_time::IS_SUPPORTED;
    let records = match &args.records {
        Some(path) => take_records(&mut draft, path)?,
        None => String::new(),
    };

    let mut runner = Runner::new(voice)?;
    let run = explore(&mut draft, &records, &mut runner)?;
    for Refused {
        program, host, port, ..
    } in &run.observation.refused
    {
        runner.voice.report(format!(
            "warning: {} was refused at {}:{port}, where no program listens\n  \
             hint: start that server with `--program 'NAME=COMMAND'`, with its host as NAME, or use `--real-time`",
            terminal(program),
            terminal(host)
        ));
    }
    if !draft.inputs.is_empty() && run.client.early_exit.is_none() {
        fit_rate(&mut draft, &run, &mut runner)?;
        find_sink(&mut draft, &mut runner)?;
    }
    runner.is_exploring = false;
    let last = runner.run(&draft, "to check the result")?;
    // A file with the service's databases is worth having, even if it cannot log in to them yet.
    if last.client.steps.is_empty() && last.client.early_exit.is_some() && draft.hosts.databases().next().is_none() {
        let why = Some(story::evidence(&last.finished.outcome)).filter(|evidence| !evidence.is_empty());
        return Err(Error::Silent(why.unwrap_or_else(|| "it exited".to_owned())));
    }
    report(&draft, &last, runner.voice);
    relocate(&mut draft, file)?;
    Ok(draft)
}

/// Makes the user's records the draft's values, and returns their text.
fn take_records(draft: &mut Draft, records: &Path) -> Result<String, Error> {
    let path = records.canonicalize().map_err(failed("read", records))?;
    let unusable = |why: String| Error::Records(terminal(&records.to_string_lossy()), why);
    // UTF-16 may take twice the bytes. A file that is cut off here is still too large.
    let limit = 4 * samples::MOST_BYTES as u64;
    let mut bytes = Vec::new();
    let read = File::open(&path).and_then(|file| file.take(limit).read_to_end(&mut bytes));
    read.map_err(failed("read", records))?;
    let content = sim_scenario::encoding::decode(&bytes).ok_or_else(|| unusable("it is not a text file".to_owned()))?;
    samples::templates(&content, None).map_err(unusable)?;
    draft.values = Values::File {
        path: text(&path)?,
        id_field: None,
    };
    Ok(content)
}

/// Refines the draft until a run shows nothing new, and returns that run.
fn explore(draft: &mut Draft, records: &str, runner: &mut Runner<'_>) -> Result<Run, Error> {
    let mut candidates = id_candidates(records).into_iter().take(MOST_CANDIDATES);
    let mut next_candidate = |draft: &mut Draft| {
        if let (Values::File { id_field, .. }, Some(candidate)) = (&mut draft.values, candidates.next()) {
            draft.id_template = ids::template(records, &candidate);
            *id_field = Some(candidate);
        }
    };
    next_candidate(draft);
    let mut run = runner.run(draft, &summary(draft))?;
    for _ in 1..MOST_RUNS {
        let mut next = refined(draft, &run);
        if next == *draft && run.client.steps.is_empty() {
            find_broker(&mut next, &run, runner)?;
        }
        if next == *draft && next.matches.is_none() && !next.outputs.is_empty() {
            next_candidate(&mut next);
        }
        if next == *draft {
            break;
        }
        for Refused {
            program, host, port, ..
        } in &run.observation.refused
        {
            runner
                .voice
                .remark(terminal(&format!("  {program} was refused at {host}:{port}")));
        }
        *draft = next;
        run = runner.run(draft, &summary(draft))?;
    }
    Ok(run)
}

/// Tries whether a service that has not reached the cluster expects a broker at an address that was refused.
fn find_broker(draft: &mut Draft, run: &Run, runner: &mut Runner<'_>) -> Result<(), Error> {
    for Refused { host, port, .. } in run.observation.refused.iter().take(MOST_ADDRESSES) {
        let mut attempt = draft.clone();
        attempt.hosts.add_broker(host, *port);
        let run = runner.run(&attempt, &format!("with a broker at {host}:{port}"))?;
        if !run.client.steps.is_empty() {
            draft.hosts.add_broker(host, *port);
        }
    }
    Ok(())
}

/// Lowers the rate for a slow service. `usual` is a run at the default rate.
fn fit_rate(draft: &mut Draft, usual: &Run, runner: &mut Runner<'_>) -> Result<(), Error> {
    let overloaded = Draft {
        rate: Some(rate::OVERLOAD),
        ..draft.clone()
    };
    let run = runner.run_for(rate::OVERLOAD_DURATION, &overloaded, "to measure its throughput")?;
    // A service that commits once a poll may not finish a large one in time.
    let Some(throughput) = [&run, usual].into_iter().find_map(|run| rate::throughput(draft, run)) else {
        return Ok(());
    };
    draft.rate = rate::sustainable(throughput);
    if let Some(rate) = draft.rate {
        runner.voice.remark(format!(
            "  it handles {throughput:.1} records a second, so it is sent {rate}"
        ));
    }
    Ok(())
}

/// Looks in the SQL databases for the ids of a service that writes no topic.
fn find_sink(draft: &mut Draft, runner: &mut Runner<'_>) -> Result<(), Error> {
    if draft.inputs.len() != 1 || !draft.outputs.is_empty() {
        return Ok(());
    }
    let clients = Vec::from_iter(draft.hosts.databases().filter_map(SqlClient::of));
    for client in clients {
        // Only the sink's output is used, not the verdict on it.
        let dumping = Draft {
            sink: Some(client.dump()),
            matches: Some((Match::Value, Match::Value)),
            ..draft.clone()
        };
        let run = runner.run(&dumping, "to look for the inputs' ids in its database")?;
        let dump = run.sink_output();
        if let Some((field, query)) = column_with_ids(&dump, &draft.values.id_fields(), &run.records(&draft.inputs)) {
            draft.sink = Some(client.query(query));
            draft.matches = Some((field.clone(), field));
            break;
        }
    }
    Ok(())
}

fn summary(draft: &Draft) -> String {
    let list =
        |topics: &std::collections::BTreeSet<String>| Vec::from_iter(topics.iter().map(String::as_str)).join(", ");
    let topics = match (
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
    };
    let databases = draft
        .hosts
        .databases()
        .map(|(program, database)| format!("{} at {}:{}", database.kind.word(), program.name, database.port));
    Vec::from_iter([topics].into_iter().chain(databases)).join("; ")
}

fn report(draft: &Draft, last: &Run, voice: &mut Voice) {
    const ALL_REJECTED: &str =
        "The service wrote only dead letters. Give it records that it accepts with `--records FILE`.";
    let writes = &last.client.writes;
    let has_only_dead_letters = !writes.is_empty() && writes.iter().all(|(topic, _)| is_for_dead_letters(topic));
    let mut warnings = Vec::from_iter(draft.gap().map(|gap| {
        let reason = if has_only_dead_letters { ALL_REJECTED } else { gap };
        format!("warning: the pipeline is left as a comment, so no output will be checked. {reason}")
    }));
    let mut hints = Vec::from_iter(draft.missing_topic().map(|topic| {
        format!(
            "  hint: {topic} is probably missing. The service asks for the list of all topics, so Trial cannot see \
             which it needs; name it with `--topic NAME`"
        )
    }));
    let outcome = &last.finished.outcome;
    if !outcome.judgement.word.is_as_expected() {
        warnings.push(format!(
            "warning: without faults, the verdict is `{}`: {}",
            outcome.judgement.word,
            story::evidence(outcome)
        ));
        if hints.is_empty() {
            hints.push(
                "  hint: if that is no bug, give it your own records with `--records FILE`, or declare a `filter`"
                    .to_owned(),
            );
        }
    }
    if !warnings.is_empty() && draft.hosts.databases().next().is_some() {
        hints.push(
            "  hint: a database gets its tables from `--sql FILE`, and its users from `env` or `--from compose.yml`"
                .to_owned(),
        );
    }
    for line in warnings.into_iter().chain(hints) {
        voice.report(line);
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
        |path: &str| text(&portable::relative(&from, Path::new(path)).unwrap_or_else(|| PathBuf::from(path)));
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
