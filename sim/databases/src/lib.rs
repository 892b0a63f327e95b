//! Starts installed database servers on fresh state, for the `database` key of a program.
//!
//! Creating a database takes seconds, so that happens once, outside of any trial, and the result is cached as an
//! archive: the template. Every trial, the first included, runs the same command, which unpacks the template into
//! `TRIAL_STATE` and executes the server.
//!
//! Internal to Trial: depend on `sim`, which re-exports what is stable.
#![forbid(unsafe_code)]

mod installation;
mod scripts;
mod servers;
mod setup;
mod template;

pub use template::cache_folder;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use reports::escape::terminal;
use sim_scenario::scenario::{Database, DatabaseKind};

use installation::Installation;

/// Takes the template and the server's command. Only a complete folder gets its final name, so a kill while it is
/// unpacked does no harm. A killed server leaves its process id behind, which another process may have by now.
const LAUNCHER: &str = r#"set -e
data=$TRIAL_STATE/databases/$TRIAL_PROGRAM
if [ ! -d "$data" ]; then
    mkdir -p "$data.new"
    tar -x -m -b 2048 -f "$1" -C "$data.new"
    mv "$data.new" "$data"
else
    rm -f "$data"/*.pid
fi
cd "$data"
shift
exec "$@""#;

/// Why a server cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An executable was not found.
    #[error("`{executable}` is not installed\n  hint: install {package}, or add its folder to PATH")]
    Missing {
        /// Its name.
        executable: &'static str,
        /// What provides it.
        package: &'static str,
    },
    /// An entry of `init` is unusable.
    #[error(
        "cannot use {}: {cause}\n  hint: `init` lists `.{extension}` files, or folders of them",
        shown(path)
    )]
    Script {
        /// The file or folder.
        path: PathBuf,
        /// What is wrong with it.
        cause: io::Error,
        /// The extension of this server's scripts.
        extension: &'static str,
    },
    /// A step of the setup failed.
    #[error("{step} failed:\n{output}\n  hint: check the program's `init`, `args` and `env`")]
    Step {
        /// The tool or the script.
        step: String,
        /// The last lines that it printed.
        output: String,
    },
    /// The template cannot be stored.
    #[error("cannot write to the cache: {0}\n  hint: set XDG_CACHE_HOME to a folder that you can write to")]
    Cache(io::Error),
    /// The host refused a temporary file or a process.
    #[error("{0}")]
    Io(#[from] io::Error),
}

fn shown(path: &Path) -> String {
    terminal(&path.to_string_lossy())
}

/// A server that is ready to be started.
pub struct Prepared {
    /// The command of each instance.
    pub argv: Vec<OsString>,
    /// The archive that the command unpacks.
    pub template: PathBuf,
    /// The scripts that went into the template.
    pub scripts: Vec<PathBuf>,
}

/// Finds the server, and builds its template unless that is cached. `variables` is the program's `env`, and
/// `directory` is where its `init` paths start.
///
/// # Errors
/// When the server is not installed, or its setup fails.
pub fn prepare(database: &Database, variables: &BTreeMap<String, String>, directory: &Path) -> Result<Prepared, Error> {
    let server = servers::of(database.kind);
    let recipe = setup::Recipe {
        database,
        variables,
        scripts: scripts::read(&database.init, directory, server.extension)?,
        installation: Installation::find(server.executables, server.package)?,
    };
    let template = template::get(&recipe, server)?;
    let mut argv = Vec::from(["sh", "-c", LAUNCHER, database.kind.word()].map(OsString::from));
    argv.push(template.clone().into());
    argv.extend((server.command)(&recipe)?);
    argv.extend(database.args.iter().map(OsString::from));
    let scripts = recipe.scripts.into_iter().map(|script| script.path).collect();
    Ok(Prepared {
        argv,
        template,
        scripts,
    })
}

/// Looks for a server without starting it.
///
/// # Errors
/// What to install.
pub fn check_installed(kind: DatabaseKind) -> Result<(), Error> {
    let server = servers::of(kind);
    Installation::find(server.executables, server.package).map(drop)
}

/// Reads an entry of `init` without running it.
///
/// # Errors
/// Why it cannot be used.
pub fn check_scripts(kind: DatabaseKind, path: &str) -> Result<(), Error> {
    scripts::read(&[path.to_owned()], Path::new(""), servers::of(kind).extension).map(drop)
}
