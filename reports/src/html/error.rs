//! Errors in drawing a report, and file helpers that return them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::atomic_file;
use crate::record::LoadError;

/// An error in drawing a report. Each message completes the phrase "failed to …".
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The trial's record is missing or invalid.
    #[error(transparent)]
    Record(#[from] LoadError),
    /// A file or folder cannot be read.
    #[error("read {}: {cause}", path.display())]
    Read { path: PathBuf, cause: io::Error },
    /// A file does not have the expected content.
    #[error("read {}: {why}\nhint: remove the file to draw the report without it", path.display())]
    Format { path: PathBuf, why: String },
    /// A file was written by a newer version of Trial.
    #[error(
        "read {}: it has format {found}, and this Trial knows formats up to {known}\nhint: use the Trial that wrote it",
        path.display()
    )]
    Newer {
        path: PathBuf,
        /// The file's format version.
        found: u32,
        /// The newest format version that this build can read.
        known: u32,
    },
    #[error("write {}: {cause}", path.display())]
    Write { path: PathBuf, cause: io::Error },
}

/// Reads a text file. `None` if it does not exist.
pub(crate) fn read(path: &Path) -> Result<Option<String>, Error> {
    match crate::encoding::read(path) {
        Ok(text) => Ok(Some(text)),
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(cause) => Err(Error::Read {
            path: path.to_owned(),
            cause,
        }),
    }
}

/// Reads a JSON file whose `format` must be at most `known`. `None` if the file does not exist.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path, known: u32) -> Result<Option<T>, Error> {
    #[derive(Deserialize)]
    struct Versioned {
        format: u32,
    }
    let Some(text) = read(path)? else { return Ok(None) };
    let invalid = |cause: serde_json::Error| Error::Format {
        path: path.to_owned(),
        why: cause.to_string(),
    };
    let found = serde_json::from_str::<Versioned>(&text).map_err(invalid)?.format;
    if found > known {
        let path = path.to_owned();
        return Err(Error::Newer { path, found, known });
    }
    serde_json::from_str(&text).map_err(invalid)
}

/// The sorted names of a folder's entries, without hidden ones. Empty if the folder does not exist.
pub(crate) fn list(folder: &Path) -> Result<Vec<String>, Error> {
    let names = fs::read_dir(folder).and_then(|entries| {
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names.collect::<io::Result<Vec<_>>>()
    });
    match names {
        Ok(mut names) => {
            names.retain(|name| !name.starts_with('.'));
            names.sort();
            Ok(names)
        }
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(cause) => Err(Error::Read {
            path: folder.to_owned(),
            cause,
        }),
    }
}

/// Writes a file atomically, and returns its path.
pub(crate) fn write(path: PathBuf, text: &str) -> Result<PathBuf, Error> {
    match atomic_file::write(&path, text.as_bytes()) {
        Ok(()) => Ok(path),
        Err(cause) => Err(Error::Write { path, cause }),
    }
}
