//! `trial init`: writes a scenario and the JSON Schema. The scenario is the starter template, an import of a
//! deployment's settings, or is inferred from running a service.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use broker_core::config::Library;
use reports::{atomic_file, escape};
use sim_discover::{Console, Error, Inputs, infer, sources};
use sim_import::{Options, import, normal};
use sim_scenario::scenario::schema;

use super::args::{InitArgs, SCENARIO_FILE};
use super::exit::Exit;
use super::plan::PlanError;
use super::printer::Printer;

/// The schema's file name. It must match the first line of [`STARTER`].
const SCHEMA_FILE: &str = "trial.schema.json";

const STARTER: &str = include_str!("starter.toml");

/// Writes a scenario to `path`, or into it unless it ends in `.toml`. No existing file is replaced.
pub fn init(path: &Path, from: &[PathBuf], client: Option<&str>, profiles: &[String]) -> Exit {
    let mut printer = Printer::new(false, false);
    if from.is_empty() {
        let exit = write(path, STARTER, ["run", ""], &mut printer);
        return printer.end(exit);
    }
    let options = Options {
        client: client.and_then(Library::named),
        profiles,
        read: &sources::read_file,
    };
    let imported = sources::read_all(from).map_err(|error| vec![error]);
    let exit = match imported.and_then(|sources| import(&sources, &path_to_working_dir(path), options)) {
        Ok(import) => {
            import
                .summary
                .iter()
                .for_each(|line| printer.say(escape::terminal(line)));
            import
                .warnings
                .iter()
                .for_each(|warning| printer.report(format!("warning: {warning}")));
            write(path, &import.scenario, ["drill", ""], &mut printer)
        }
        Err(errors) => {
            errors
                .iter()
                .for_each(|error| printer.report(format!("error: {error}")));
            Exit::Usage
        }
    };
    printer.end(exit)
}

/// The relative path from the scenario's folder to the working directory.
fn path_to_working_dir(path: &Path) -> String {
    let current = std::env::current_dir().unwrap_or_default();
    let scenario = normal(&current.join(scenario_path(path)));
    let folder = scenario.parent().unwrap_or(&current);
    let relative = sim_programs::portable::relative(folder, &current).unwrap_or(current);
    match relative.to_string_lossy() {
        text if text.is_empty() => ".".to_owned(),
        text => text.into_owned(),
    }
}

/// Infers and writes a scenario for the programs that `command` and `--program` start, or else for the services'
/// container images.
pub fn init_service(args: &InitArgs, command: &[OsString]) -> Exit {
    let mut printer = Printer::new(false, false);
    let file = scenario_path(&args.path);
    if file.exists() {
        let exit = refuse_existing(&file, &mut printer);
        return printer.end(exit);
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
    let exit = match infer(&file, &inputs, command, super::signals::interruption(), &mut printer) {
        Ok(text) => write(&args.path, &text, ["hunt", " --exec --for 2m"], &mut printer),
        Err(Error::Load(error)) => {
            let error = PlanError::from(error);
            printer.report(error.render(printer.terminal));
            error.exit()
        }
        Err(error) => {
            printer.report(format!("error: {error}"));
            if matches!(error, Error::Interrupted) {
                Exit::Inconclusive
            } else {
                Exit::Usage
            }
        }
    };
    printer.end(exit)
}

impl Console for Printer {
    fn say(&mut self, text: String) {
        Printer::say(self, text);
    }

    fn progress(&mut self, text: String) {
        Printer::info(self, text);
    }

    fn report(&mut self, text: String) {
        Printer::report(self, text);
    }

    fn flush(&mut self) {
        Printer::flush(self);
    }
}

/// Writes the scenario and its schema, and suggests a command. `usage` holds that command's text before and after the
/// file name.
fn write(path: &Path, scenario_text: &str, usage: [&str; 2], printer: &mut Printer) -> Exit {
    let show = |path: &Path| escape::terminal(&path.to_string_lossy());
    let scenario = scenario_path(path);
    let schema = scenario.with_file_name(SCHEMA_FILE);
    let schema_text = format!("{:#}\n", schema::schema());

    let files = [(&scenario, scenario_text), (&schema, &schema_text)];
    for (file, text) in files {
        if fs::read(file).is_ok_and(|old| old == text.as_bytes()) {
            continue;
        }
        match (!file.exists()).then(|| atomic_file::create(file, text.as_bytes())) {
            Some(Ok(())) => printer.say(format!("wrote {}", show(file))),
            None if *file == scenario => return refuse_existing(file, printer),
            None => printer.say(format!(
                "kept {}, which differs from this version's schema; `trial schema` prints that",
                show(file)
            )),
            Some(Err(error)) => {
                printer.report(format!(
                    "error: failed to write {}: {error}\n  hint: make room, or name a folder that you can write to",
                    show(file)
                ));
                return Exit::of_write(&error);
            }
        }
    }
    let file_name = scenario.to_string_lossy();
    printer.say(format!(
        "run it with: trial {} {}{}",
        usage[0],
        escape::shell_word(&file_name),
        usage[1]
    ));
    Exit::AsExpected
}

fn refuse_existing(file: &Path, printer: &mut Printer) -> Exit {
    let file = escape::terminal(&file.to_string_lossy());
    printer.report(format!(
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
