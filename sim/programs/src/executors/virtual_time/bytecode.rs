//! Precompiles the Python virtual environments of a scenario's commands, before the first trial.
//!
//! Programs in virtual time write no bytecode, since a run that loads a module differs from one that compiles it. uv
//! and Poetry install no bytecode either, so without this step every start would compile every library.

use std::collections::BTreeSet;
use std::env;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};
use std::sync::{Mutex, PoisonError};

use reports::escape::terminal;

use crate::gateway::Command;

/// The compile script. It prints a line if it has work to do.
const SCRIPT: &str = include_str!("bytecode.py");
const CONFIG: &str = "pyvenv.cfg";
/// Tools that run a command in the project's `.venv`.
const RUNNERS: [&str; 3] = ["uv", "poetry", "pdm"];

static VISITED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Compiles each environment that the commands use, once. Other trials block meanwhile, so that none sees partial
/// bytecode.
pub(super) fn prepare(commands: &[Option<Command>]) {
    if env::var_os("PYTHONDONTWRITEBYTECODE").is_some_and(|value| !value.is_empty()) {
        return;
    }
    let mut visited = VISITED.lock().unwrap_or_else(PoisonError::into_inner);
    let on_host = commands.iter().flatten().filter(|command| command.container.is_none());
    for environment in on_host.flat_map(environments) {
        if visited.insert(environment.clone()) {
            // Ignore errors: without bytecode, the programs only start more slowly.
            let _ = compile(&environment);
        }
    }
}

/// The virtual environments whose executables a command names. Arguments are split into words, since one may be a shell
/// command line.
fn environments(command: &Command) -> BTreeSet<PathBuf> {
    let directory = command.directory.as_deref().unwrap_or(Path::new("."));
    let locate = |word: &str| {
        if RUNNERS.contains(&word) {
            Some(directory.join(".venv/bin/python"))
        } else if word.contains('/') {
            Some(directory.join(word))
        } else {
            which::which(word).ok()
        }
    };
    let arguments = command.argv.iter().filter_map(|argument| argument.to_str());
    let words = arguments.flat_map(|argument| argument.split_whitespace().chain([argument]));
    words
        .filter_map(|word| locate(word)?.parent()?.parent()?.canonicalize().ok())
        .filter(|folder| folder.join(CONFIG).is_file())
        .collect()
}

fn compile(environment: &Path) -> io::Result<()> {
    // Take a file lock, since another Trial process may be compiling the same environment.
    let config = File::open(environment.join(CONFIG))?;
    config.lock()?;
    let mut python = process::Command::new(environment.join("bin/python"))
        .args(["-I", "-B", "-c", SCRIPT])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    if python
        .stdout
        .as_mut()
        .is_some_and(|output| output.read_exact(&mut [0]).is_ok())
    {
        let name = terminal(&environment.to_string_lossy());
        let _ = writeln!(io::stderr(), "note: compiling the Python packages of {name}, once");
    }
    python.wait_with_output().map(drop)
}
