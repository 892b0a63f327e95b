//! Finds the images of a Compose file's services.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use reports::escape::{shell_word, terminal};
use sim_import::compose::{OVERRIDES, file_name};
use sim_programs::containers;
use sim_scenario::scenario::{Command, ImageName, ProgramGroup, Ready};

use super::error::Error;
use super::hosts::is_reserved;
use crate::Console;
use crate::deployment::{Program, escape, is_always_set};
use crate::group::GroupExt;

/// Unpacks the images that will run, and reports the services that will not. `files` are the Compose files.
pub(super) fn prepare(programs: &mut [Program], files: &[PathBuf], console: &mut dyn Console) -> Result<(), Error> {
    let (dashboards, others): (Vec<_>, Vec<_>) = programs.iter_mut().partition(|program| program.is_commented_out);
    if !others
        .iter()
        .any(|program| program.group.image.is_some() && program.group.database.is_none())
    {
        return Err(Error::NoApplication);
    }
    if !dashboards.is_empty() {
        let names = Vec::from_iter(dashboards.iter().map(|program| terminal(&program.group.name)));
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
            Err(error) => return Err(Error::Image(terminal(&program.group.name), error)),
        }
    }
    if !missing.is_empty() {
        return Err(describe_missing(&missing, files));
    }
    rename_reserved(programs);
    Ok(())
}

fn unpack(program: &mut Program) -> io::Result<()> {
    let Some(image) = &mut program.group.image else {
        return Ok(());
    };
    let open = |name: &ImageName| containers::image(name, Path::new("."));
    let unpacked = match (open(image), program.other_image.take()) {
        (Err(error), Some(name)) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotConnected) => {
            open(&name).inspect(|_| *image = name)
        }
        (result, _) => result,
    }?;
    if program.needs_health_check
        && let Some(argv) = &unpacked.config.health_check
    {
        program.group.ready = Some(Ready::Command(Command::Argv(argv.clone())));
    }
    keep_literal(&mut program.group, &unpacked.config.entrypoint, &unpacked.config.env);
    Ok(())
}

/// Escapes each `${NAME}` that a trial would substitute but Docker would not. `entrypoint` and `env` come from the
/// image.
fn keep_literal(group: &mut ProgramGroup, entrypoint: &[String], env: &[(String, String)]) {
    let is_in_image = |name: &str| env.iter().any(|(other, _)| other == name);
    for (_, value) in &mut group.env {
        // Escape the names that only the image defines. `Environment::copy` has already escaped all other set names.
        *value = escape(value, |name| {
            is_in_image(name) && !is_always_set(name) && std::env::var_os(name).is_none()
        });
    }
    let is_shell = |word: &String| matches!(file_name(word), "sh" | "ash" | "bash" | "dash" | "ksh" | "zsh");
    let command: &mut [String] = match &mut group.command {
        Command::Argv(words) => words,
        Command::Shell(_) => &mut [],
    };
    let argv = [group.entrypoint.as_deref().unwrap_or(entrypoint), command].concat();
    // A trial does not substitute in the arguments of `sh -c`, so they need no escaping.
    if !argv
        .windows(2)
        .any(|pair| is_shell(&pair[0]) && pair[1].starts_with('-'))
    {
        let is_set =
            |name: &str| is_in_image(name) || is_always_set(name) || group.env.iter().any(|(other, _)| other == name);
        for word in group.entrypoint.iter_mut().flatten().chain(command) {
            *word = escape(word, is_set);
        }
    }
}

fn describe_missing(programs: &[&Program], files: &[PathBuf]) -> Error {
    let flags = Vec::from_iter(
        files
            .iter()
            .chain(&override_file(files))
            .map(|file| format!("-f {}", shell_word(&file.to_string_lossy()))),
    );
    let mut commands = Vec::new();
    for (subcommand, is_built) in [("pull", false), ("build", true)] {
        let services = programs.iter().filter(|program| program.is_built == is_built);
        let names = Vec::from_iter(services.map(|program| shell_word(&program.group.name)));
        if !names.is_empty() {
            commands.push(format!(
                "docker compose {} {subcommand} {}",
                flags.join(" "),
                names.join(" ")
            ));
        }
    }
    let images = programs
        .iter()
        .filter_map(|program| Some(program.group.image.as_ref()?.to_string()));
    Error::MissingImages(
        terminal(&Vec::from_iter(images).join(", ")),
        terminal(&commands.join(" && ")),
    )
}

/// The override file that Trial merged implicitly. Compose needs it spelled out as soon as any `-f` is given.
fn override_file(files: &[PathBuf]) -> Option<PathBuf> {
    let [file] = files else { return None };
    let has_usual_name = matches!(file.file_stem()?.to_str()?, "compose" | "docker-compose");
    let mut candidates = OVERRIDES.iter().map(|name| file.with_file_name(name));
    candidates.find(|path| has_usual_name && path.is_file())
}

/// Renames services with a reserved name such as `admin`. The original name stays as an alias.
fn rename_reserved(programs: &mut [Program]) {
    let renamed = |name: &String| {
        if is_reserved(name) {
            format!("service-{name}")
        } else {
            name.clone()
        }
    };
    for Program { group, .. } in programs {
        let name = group.name.clone();
        group.name = renamed(&name);
        group.add_alias(&name);
        for other in std::mem::take(&mut group.depends_on) {
            group.depend_on(&renamed(&other));
        }
    }
}
