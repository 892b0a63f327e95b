//! Reads the scripts that `init` names.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::Error;

/// The official images also run these files of a folder, so skipping them would silently leave out part of a schema.
const UNSUPPORTED: [&str; 5] = ["sh", "gz", "xz", "zst", "bz2"];
/// Every trial reads the scripts to see whether they have changed.
const MAX_BYTES: u64 = 16 << 20;

pub(crate) struct Script {
    pub path: PathBuf,
    pub contents: Vec<u8>,
}

pub(crate) fn read(init: &[String], directory: &Path, extension: &'static str) -> Result<Vec<Script>, Error> {
    let unusable = |path: &Path, cause| Error::Script {
        path: path.to_owned(),
        cause,
        extension,
    };
    let mut scripts = Vec::new();
    for entry in init.iter().map(|entry| directory.join(entry)) {
        for path in files(&entry, extension).map_err(|cause| unusable(&entry, cause))? {
            let contents = contents(&path).map_err(|cause| unusable(&path, cause))?;
            scripts.push(Script { path, contents });
        }
    }
    Ok(scripts)
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension()
        .is_some_and(|found| extensions.iter().any(|extension| found == *extension))
}

/// The file itself, or a folder's scripts in the order of their names.
fn files(path: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = fs::read_dir(path)?
        .map(|entry| Ok(entry?.path()))
        .collect::<io::Result<Vec<_>>>()?;
    files.retain(|file| has_extension(file, &[extension]) || has_extension(file, &UNSUPPORTED));
    files.sort();
    Ok(files)
}

fn contents(path: &Path) -> io::Result<Vec<u8>> {
    if has_extension(path, &UNSUPPORTED) {
        return Err(io::Error::other("shell scripts and compressed files are not run"));
    }
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > MAX_BYTES {
        return Err(io::Error::other(format!(
            "it is not a file of at most {} MiB",
            MAX_BYTES >> 20
        )));
    }
    let bytes = fs::read(path)?;
    Ok(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).to_vec())
}
