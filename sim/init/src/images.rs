//! Finds the images of a Compose file's services.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use reports::escape::{shell_word, terminal};
use sim_import::COMPOSE_OVERRIDES;
use sim_programs::containers;
use sim_scenario::scenario::{Command, ImageName, Ready};

use super::error::Error;
use super::hosts::{Hosts, is_reserved};
use crate::Console;
use crate::deployment::Program;

/// Unpacks the images that will run, and says which will not. `files` are the Compose files.
pub(super) fn prepare(hosts: &mut Hosts, files: &[PathBuf], console: &mut dyn Console) -> Result<(), Error> {
    let is_dashboard = |program: &Program| program.image.as_ref().is_some_and(|image| image.is_dashboard);
    let (dashboards, others): (Vec<_>, Vec<_>) = hosts.programs.iter_mut().partition(|program| is_dashboard(program));
    if !others
        .iter()
        .any(|program| program.image.is_some() && program.database.is_none())
    {
        return Err(Error::NoApplication);
    }
    if !dashboards.is_empty() {
        let names = Vec::from_iter(dashboards.iter().map(|program| terminal(&program.name)));
        console.report(format!(
            "dashboards and monitoring are left as comments: {}",
            names.join(", ")
        ));
    }
    console.flush();
    let mut missing = Vec::new();
    for program in others {
        match unpack(program) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => missing.push(&*program),
            Err(error) => return Err(Error::Image(terminal(&program.name), error)),
        }
    }
    if !missing.is_empty() {
        return Err(describe_missing(&missing, files));
    }
    rename_reserved(&mut hosts.programs);
    Ok(())
}

fn unpack(program: &mut Program) -> io::Result<()> {
    let Some(image) = &mut program.image else {
        return Ok(());
    };
    let open = |name: &str| containers::image(&ImageName::parse(name).map_err(io::Error::other)?, Path::new("."));
    let unpacked = match (open(&image.name), image.other_name.take()) {
        (Err(error), Some(name)) if error.kind() == ErrorKind::NotFound => open(&name).inspect(|_| image.name = name),
        (result, _) => result,
    }?;
    if image.needs_health_check {
        let argv = unpacked.config.health_check.clone();
        program.health_check = argv.map(|argv| Ready::Command(Command::Argv(argv)));
    }
    Ok(())
}

fn describe_missing(programs: &[&Program], files: &[PathBuf]) -> Error {
    let flags = Vec::from_iter(
        files
            .iter()
            .chain(&override_file(files))
            .map(|file| format!("-f {}", shell_word(&file.to_string_lossy()))),
    );
    let mut commands = Vec::new();
    for (verb, is_built) in [("pull", false), ("build", true)] {
        let services = programs.iter().filter(|program| program.is_built == is_built);
        let names = Vec::from_iter(services.map(|program| shell_word(&program.name)));
        if !names.is_empty() {
            commands.push(format!("docker compose {} {verb} {}", flags.join(" "), names.join(" ")));
        }
    }
    let images = programs
        .iter()
        .filter_map(|program| Some(program.image.as_ref()?.name.as_str()));
    Error::MissingImages(
        terminal(&Vec::from_iter(images).join(", ")),
        terminal(&commands.join(" && ")),
    )
}

/// Trial has merged this file, but Compose does not look for it once it gets `-f`.
fn override_file(files: &[PathBuf]) -> Option<PathBuf> {
    let [file] = files else { return None };
    let has_usual_name = matches!(file.file_stem()?.to_str()?, "compose" | "docker-compose");
    let mut candidates = COMPOSE_OVERRIDES.iter().map(|name| file.with_file_name(name));
    candidates.find(|path| has_usual_name && path.is_file())
}

/// A service such as `admin` keeps its name as an alias.
fn rename_reserved(programs: &mut [Program]) {
    let renamed = |name: &String| {
        if is_reserved(name) {
            format!("service-{name}")
        } else {
            name.clone()
        }
    };
    for program in programs {
        program
            .aliases
            .extend(is_reserved(&program.name).then(|| program.name.clone()));
        program.name = renamed(&program.name);
        program.depends_on = program.depends_on.iter().map(renamed).collect();
    }
}
