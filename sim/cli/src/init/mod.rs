//! `trial init`: writes a scenario, and its schema. It is the starter, has the settings of a deployment, or
//! describes a service that was watched.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use broker_core::config::Library;
use reports::{escape, whole};
use sim_discover::{Console, Error, Inputs, infer, sources};
use sim_import::{Options, import, normal};
use sim_scenario::scenario::schema;

use super::args::{InitArgs, SCENARIO_FILE};
use super::exit::Exit;
use super::plan::PlanError;
use super::voice::Voice;

/// The schema's file name, as the first line of [`STARTER`] has it.
const SCHEMA_FILE: &str = "trial.schema.json";

const STARTER: &str = include_str!("starter.toml");

/// Writes a scenario to `path`, or into it unless it ends in `.toml`. No existing file is replaced.
pub fn init(path: &Path, from: &[PathBuf], client: Option<&str>, profiles: &[String]) -> Exit {
    let mut voice = Voice::new(false, false);
    if from.is_empty() {
        let exit = write(path, STARTER, ["run", ""], &mut voice);
        return voice.end(exit);
    }
    let options = Options {
        client: client.and_then(Library::named),
        profiles,
        read: &sources::read_file,
    };
    let imported = sources::read_all(from).map_err(|error| vec![error]);
    let exit = match imported.and_then(|sources| import(&sources, &way_back(path), options)) {
        Ok(import) => {
            import.summary.iter().for_each(|line| voice.say(escape::terminal(line)));
            import
                .warnings
                .iter()
                .for_each(|warning| voice.report(format!("warning: {warning}")));
            write(path, &import.scenario, ["drill", ""], &mut voice)
        }
        Err(errors) => {
            errors.iter().for_each(|error| voice.report(format!("error: {error}")));
            Exit::Usage
        }
    };
    voice.end(exit)
}

/// The path from the folder of the scenario at `path` to the working directory.
fn way_back(path: &Path) -> String {
    let current = std::env::current_dir().unwrap_or_default();
    let scenario = normal(&current.join(scenario_path(path)));
    let folder = scenario.parent().unwrap_or(&current);
    let way = sim_programs::portable::relative(folder, &current).unwrap_or(current);
    match way.to_string_lossy() {
        text if text.is_empty() => ".".to_owned(),
        text => text.into_owned(),
    }
}

/// Writes the scenario of the programs that `command` and `--program` start, or else of the services' images.
pub fn init_service(args: &InitArgs, command: &[OsString]) -> Exit {
    let mut voice = Voice::new(false, false);
    let file = scenario_path(&args.path);
    if file.exists() {
        let exit = refuse_existing(&file, &mut voice);
        return voice.end(exit);
    }
    let inputs = Inputs {
        from: args.from.clone(),
        profile: args.profile.clone(),
        request: args.request.clone(),
        records: args.records.clone(),
        real_time: args.real_time,
        topic: args.topic.clone(),
        sql: args.sql.clone(),
        migrate: args.migrate.clone(),
        seed_sql: args.seed_sql.clone(),
        seed_command: args.seed_command.clone(),
        program: args.program.clone(),
        service: args.service.clone(),
    };
    let exit = match infer(&file, &inputs, command, super::signals::interruption(), &mut voice) {
        Ok(text) => write(&args.path, &text, ["hunt", " --exec --for 2m"], &mut voice),
        Err(Error::Load(error)) => {
            let error = PlanError::from(error);
            voice.report(error.render(voice.terminal));
            error.exit()
        }
        Err(error) => {
            voice.report(format!("error: {error}"));
            if matches!(error, Error::Interrupted) {
                Exit::Inconclusive
            } else {
                Exit::Usage
            }
        }
    };
    voice.end(exit)
}

impl Console for Voice {
    fn say(&mut self, text: String) {
        Voice::say(self, text);
    }

    fn remark(&mut self, text: String) {
        Voice::remark(self, text);
    }

    fn report(&mut self, text: String) {
        Voice::report(self, text);
    }

    fn flush(&mut self) {
        Voice::flush(self);
    }
}

/// `usage` is the command to suggest, before and after the file.
fn write(path: &Path, scenario_text: &str, usage: [&str; 2], voice: &mut Voice) -> Exit {
    let show = |path: &Path| escape::terminal(&path.to_string_lossy());
    let scenario = scenario_path(path);
    let schema = scenario.with_file_name(SCHEMA_FILE);
    let schema_text = format!("{:#}\n", schema::schema());

    let files = [(&scenario, scenario_text), (&schema, &schema_text)];
    for (file, text) in files {
        if fs::read(file).is_ok_and(|old| old == text.as_bytes()) {
            continue;
        }
        match (!file.exists()).then(|| whole::create(file, text.as_bytes())) {
            Some(Ok(())) => voice.say(format!("wrote {}", show(file))),
            None if *file == scenario => return refuse_existing(file, voice),
            None => voice.say(format!(
                "kept {}, which differs from this version's schema; `trial schema` prints that",
                show(file)
            )),
            Some(Err(error)) => {
                voice.report(format!(
                    "error: failed to write {}: {error}\n  hint: make room, or name a folder that you can write to",
                    show(file)
                ));
                return Exit::of_write(&error);
            }
        }
    }
    let word = scenario.to_string_lossy();
    voice.say(format!(
        "run it with: trial {} {}{}",
        usage[0],
        escape::shell_word(&word),
        usage[1]
    ));
    Exit::AsExpected
}

fn refuse_existing(file: &Path, voice: &mut Voice) -> Exit {
    let file = escape::terminal(&file.to_string_lossy());
    voice.report(format!(
        "error: {file} already exists\n  hint: name another file, as in `trial init other.toml`"
    ));
    Exit::Usage
}

fn scenario_path(path: &Path) -> PathBuf {
    if path.extension().is_some_and(|extension| extension == "toml") && !path.is_dir() {
        path.to_owned()
    } else {
        path.join(SCENARIO_FILE)
    }
}
