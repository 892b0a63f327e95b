//! The cache of templates: archives of a database's initial data.

use std::fs::{self, DirBuilder};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::PathBuf;
use std::{env, io};

use tempfile::NamedTempFile;

use crate::databases::Error;
use crate::databases::servers::Server;
use crate::databases::setup::{Recipe, Setup, argv};

/// How long before the start of a virtual-time trial the database setup begins, in nanoseconds.
const LEAD: u64 = 5_000_000_000;
/// Increment this whenever the same recipe produces a different template, so that cached templates are rebuilt.
const FORMAT: u32 = 2;

/// The path of the recipe's template, which is built if it is missing.
pub(crate) fn get(recipe: &Recipe<'_>, server: &Server) -> Result<PathBuf, Error> {
    let folder = cache_folder("databases").map_err(Error::Cache)?;
    let path = folder.join(format!("{}-{:016x}.tar", recipe.database.kind.name(), key(recipe)?));
    if path.exists() {
        return Ok(path);
    }
    let archive = NamedTempFile::new_in(&folder).map_err(Error::Cache)?;
    let build = |lead: u64| -> Result<Setup, Error> {
        let setup = Setup::new(recipe.start.map(|start| start.saturating_sub(lead)))?;
        (server.set_up)(recipe, &setup)?;
        Ok(setup)
    };
    let mut setup = build(LEAD)?;
    // If the scripts ran past the trial's start, rebuild with an earlier clock, so that no row is dated in the future.
    if setup.elapsed.get() > LEAD {
        setup = build(LEAD + setup.elapsed.get())?;
    }
    setup.run("tar", &argv!["tar", "-c", "-f", archive.path(), "."], b"")?;
    // Never replace a template that another process has stored and may have used, since two builds differ in their
    // random values.
    match archive.persist_noclobber(&path) {
        Err(failure) if failure.error.kind() != io::ErrorKind::AlreadyExists => Err(Error::Cache(failure.error)),
        _ => Ok(path),
    }
}

/// Creates a folder in Trial's cache.
pub fn cache_folder(name: &str) -> io::Result<PathBuf> {
    let chosen = env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    let cache = chosen.or_else(|| Some(env::home_dir()?.join(".cache")));
    let folder = cache
        .ok_or_else(|| io::Error::other("there is no home folder"))?
        .join("trial")
        .join(name);
    DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
    Ok(folder)
}

/// A hash of everything that a template depends on.
fn key(recipe: &Recipe<'_>) -> io::Result<u64> {
    let server = &recipe.installation.server;
    let executable = fs::metadata(server)?;
    let mut hasher = DefaultHasher::new();
    (FORMAT, env!("CARGO_PKG_VERSION"), rustix::process::geteuid().as_raw()).hash(&mut hasher);
    (server, executable.len(), executable.mtime()).hash(&mut hasher);
    (recipe.variables, &recipe.database.args, recipe.start).hash(&mut hasher);
    for script in &recipe.scripts {
        script.contents.hash(&mut hasher);
    }
    Ok(hasher.finish())
}
