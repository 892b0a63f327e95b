//! The one-off jobs that can run on the host.
//!
//! A command that was written for a container may install packages or delete folders. So only calls of network clients
//! are taken, such as the `curl` that registers a connector. This guards against accidents, and is no sandbox.

use std::path::Path;

use sim_import::compose::{Member, Mount, Project, file_name};
use sim_scenario::scenario::Command;

use super::environment::{escape, is_always_set};
use super::{is_in_host_name, is_installed};

const TOOLS: &str = "cat curl grep jq mariadb mongosh mysql nc pg_isready psql redis-cli seq sleep";
const BUILT_IN: &str = ": [ [[ } break done echo exit fi printf set test true";
const SHELLS: &str = "sh bash";

/// The job's command, with the host's paths for its mounts. `None` if it needs its container.
pub(super) fn on_host(member: &Member, project: &Project<'_>) -> Option<Command> {
    let mut argv = member.argv.clone();
    let mut commands = member.commands.clone();
    // This image has its tool as its entry point.
    if member.product() == "curl" && argv.first()?.starts_with('-') {
        argv.insert(0, "curl".to_owned());
        commands = vec![argv.clone()];
    }
    // A mounted script need not be executable.
    if Path::new(argv.first()?)
        .extension()
        .is_some_and(|extension| extension == "sh")
    {
        argv.insert(0, "bash".to_owned());
    }
    let is_shell = is_among(SHELLS, file_name(&argv[0]));
    if member.is_built()
        || member.service.get("working_dir").is_some()
        || !is_installed(&argv[0])
        || !commands.iter().all(|command| is_harmless(command))
    {
        return None;
    }
    // The paths inside a mounted script cannot be replaced.
    let stated = Vec::from_iter(argv.iter().flat_map(|word| parts(word)).filter_map(path_in));
    let mut used = commands
        .iter()
        .flatten()
        .flat_map(|word| parts(word))
        .filter_map(path_in);
    if !used.all(|path| stated.contains(&path)) {
        return None;
    }
    let mounts = Mount::all(&member.service, project);
    let relocate = |part: &str| {
        let Some(path) = path_in(part) else {
            return Some(part.to_owned());
        };
        let (mount, rest) = mounts.iter().find_map(|mount| Some((mount, mount.rest_of(path)?)))?;
        let mut source = mount.source(project)?;
        source.extend(rest);
        let source = source.to_str().filter(|source| source.chars().all(is_in_path))?;
        Some(part.replacen(path, source, 1))
    };
    for word in &mut argv[1..] {
        *word = parts(word).map(relocate).collect::<Option<String>>()?;
        if !is_shell {
            *word = escape(word, |name| is_always_set(name) || member.variables.contains_key(name));
        }
    }
    Some(Command::Argv(argv))
}

fn is_among(names: &str, name: &str) -> bool {
    names.split(' ').any(|other| other == name)
}

/// Whether a simple command, and each that it substitutes, only calls a known tool and writes no file.
fn is_harmless(command: &[String]) -> bool {
    let line = command.join(" ").replace("$((", "").replace("> ", ">");
    let writes = [">", " -o ", " --output ", " -O"].iter().any(|mark| {
        let mut targets = line.split(mark).skip(1);
        targets.any(|target| !target.starts_with('&') && !target.starts_with("/dev/null"))
    });
    let is_known = |text: &str| {
        let tool = text
            .split([' ', ')'])
            .find(|word| !is_among(" until while !", word) && !word.contains('='));
        tool.is_none_or(|tool| is_among(BUILT_IN, tool) || is_among(TOOLS, tool) && is_installed(tool))
    };
    let chains = line
        .split_once("$(")
        .is_some_and(|(_, rest)| rest.contains([';', '|', '\n']) || rest.contains("&&"));
    !writes && !chains && !line.contains('`') && line.split("$(").all(is_known)
}

fn is_in_path(letter: char) -> bool {
    is_in_host_name(letter) || letter == '/'
}

/// Splits a text wherever a path may start.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive([' ', '\n', '@', '<', '=', '"', '\''])
}

/// The path of the container with which a part starts.
fn path_in(part: &str) -> Option<&str> {
    let path = part.split(|letter| !is_in_path(letter)).next()?;
    (path.starts_with('/') && path != "/dev/null").then_some(path)
}
