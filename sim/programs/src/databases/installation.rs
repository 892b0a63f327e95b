//! Finds a server and its tools on the host.

use std::cmp::Reverse;
use std::os::unix::fs::PermissionsExt;
use std::path::{self, PathBuf};
use std::{env, fs};

use crate::databases::Error;

pub(crate) struct Installation {
    /// The server's executable. Links are not resolved, because Redis acts on the name that it was started by.
    pub server: PathBuf,
    package: &'static str,
}

impl Installation {
    pub fn find(names: &[&'static str], package: &'static str) -> Result<Installation, Error> {
        let server = search(None, names, package)?;
        Ok(Installation { server, package })
    }

    /// A tool with one of these names, preferably of the server's own version.
    pub fn tool(&self, names: &[&'static str]) -> Result<PathBuf, Error> {
        let folder = self.server.canonicalize()?.with_file_name("");
        search(Some(folder), names, self.package)
    }
}

/// Searches the folder `first`, then `PATH`, then the folders outside `PATH` where distributions install servers.
pub(crate) fn search(first: Option<PathBuf>, names: &[&'static str], package: &'static str) -> Result<PathBuf, Error> {
    let path = env::var_os("PATH").unwrap_or_default();
    let folders = first
        .into_iter()
        .chain(env::split_paths(&path))
        .chain(versions("/usr/lib/postgresql", ""))
        .chain(versions("/usr", "pgsql-"))
        .chain(["/usr/sbin", "/usr/libexec"].map(PathBuf::from));
    let is_executable =
        |path: &PathBuf| fs::metadata(path).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0);
    let found = folders
        .flat_map(|folder| names.iter().map(move |name| folder.join(name)))
        .find(is_executable);
    Ok(path::absolute(found.ok_or(Error::Missing {
        executable: names[0],
        package,
    })?)?)
}

/// The folders `parent/<prefix><version>/bin`, the newest first.
fn versions(parent: &str, prefix: &str) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    let mut found = Vec::from_iter(entries.filter_map(|entry| {
        let version: u32 = entry.file_name().to_str()?.strip_prefix(prefix)?.parse().ok()?;
        Some((Reverse(version), entry.path().join("bin")))
    }));
    found.sort();
    found.into_iter().map(|(_, folder)| folder)
}
