//! Starts installed database servers on fresh state, for the `database` key of a program.
//!
//! Creating a database takes seconds, so that happens once, outside of any trial, and the result is cached as an
//! archive: the template. Every trial, the first included, runs the same command, which unpacks the template into
//! `TRIAL_STATE` and executes the server.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use sim_scenario::scenario::{Database, DatabaseKind};

use crate::databases::installation::Installation;
use crate::databases::{Error, scripts, servers, setup, template};

/// The shell script that starts a server. Its arguments are the template, a command that syncs the unpacked files, and
/// the server's command. The data folder gets its final name only once it is complete, so a crash during unpacking does
/// no harm. Stale `.pid` files of a killed server are removed, since another process may have that id by now.
const LAUNCHER: &str = r#"set -e
data=$TRIAL_STATE/databases/$TRIAL_PROGRAM
if [ ! -d "$data" ]; then
    mkdir -p "$data.new"
    tar -x -m -b 2048 -f "$1" -C "$data.new"
    "$2"
    mv "$data.new" "$data"
else
    rm -f "$data"/*.pid
fi
cd "$data"
shift 2
exec "$@""#;

/// A server that is ready to be started.
pub struct Prepared {
    /// The command that starts each instance.
    pub argv: Vec<OsString>,
    /// The archive that the command unpacks.
    pub template: PathBuf,
    /// The scripts that went into the template.
    pub scripts: Vec<PathBuf>,
}

/// Finds the server, and builds its template unless that is cached. `variables` is the program's `env`, and `init`
/// paths are relative to `directory`. In virtual time, `start` is the wall clock at time 0 in nanoseconds, and the
/// scripts run just before it.
pub fn prepare(
    database: &Database,
    variables: &BTreeMap<String, String>,
    directory: &Path,
    start: Option<u64>,
) -> Result<Prepared, Error> {
    let server = servers::of(database.kind);
    let recipe = setup::Recipe {
        database,
        variables,
        start: start.filter(|_| !database.init.is_empty()),
        scripts: scripts::read(&database.init, directory, server.extension)?,
        log_options: server.log_options,
        installation: Installation::find(server.executables, server.package)?,
    };
    let template = template::get(&recipe, server)?;
    let mut argv = Vec::from(["sh", "-c", LAUNCHER, database.kind.name()].map(OsString::from));
    argv.push(template.clone().into());
    // Skip `sync` in real time, which has no power losses, and where it would flush the whole machine.
    argv.push(if start.is_some() { "sync" } else { ":" }.into());
    argv.extend((server.command)(&recipe)?);
    argv.extend(recipe.args());
    let scripts = recipe
        .scripts
        .into_iter()
        .flat_map(|script| [vec![script.path], script.included].concat())
        .collect();
    Ok(Prepared {
        argv,
        template,
        scripts,
    })
}

/// Checks that the server is installed, without starting it.
pub fn check_installed(kind: DatabaseKind) -> Result<(), Error> {
    let server = servers::of(kind);
    Installation::find(server.executables, server.package).map(drop)
}

/// Checks the scripts at `path`. Returns the `init` entries for the usable ones, and an error for each of the others.
pub fn usable_scripts(kind: DatabaseKind, path: &str) -> (Vec<String>, Vec<Error>) {
    let extension = servers::of(kind).extension;
    let mut usable = Vec::new();
    let mut errors = Vec::new();
    for file in scripts::files(Path::new(path), extension).unwrap_or_else(|_| vec![path.into()]) {
        let entry = [file.display().to_string()];
        match scripts::read(&entry, Path::new(""), extension) {
            Ok(_) => usable.extend(entry),
            Err(error) => errors.push(error),
        }
    }
    // If all are usable, list the folder itself, which also covers scripts that are added later.
    (
        if errors.is_empty() {
            vec![path.to_owned()]
        } else {
            usable
        },
        errors,
    )
}
