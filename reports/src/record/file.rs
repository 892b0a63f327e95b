//! The file `record.json`.

use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::{Invalid, RunRecord, SCHEMA_VERSION, to_json};
use crate::atomic_file;

/// An error in saving a record. Each message completes the phrase "failed to …".
#[derive(Debug, thiserror::Error)]
pub enum SaveError {
    /// The record is inconsistent.
    #[error("save {}: the record contradicts itself: {why}\nhint: this is a defect of Trial; please report it with the scenario and its seed", path.display())]
    Invalid { path: PathBuf, why: Invalid },
    /// The file could not be written.
    #[error("save {}: {source}\nhint: make room or choose another folder with --out", path.display())]
    Io { path: PathBuf, source: io::Error },
}

/// An error in loading a record. Each message completes the phrase "failed to …".
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// There is no such file.
    #[error("load {}: there is no such file\nhint: name the folder of one trial, such as trial-runs/latest/<scenario>/<seed>; passing trials leave no files unless they run with --keep", path.display())]
    Missing { path: PathBuf },
    /// The file could not be read.
    #[error("load {}: {source}\nhint: check that it is a file and that you may read it", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The file is not JSON.
    #[error("load {}: it is not JSON: {source}\nhint: records are written whole or not at all, so another program wrote or cut this file; run the trial again with --keep", path.display())]
    NotJson { path: PathBuf, source: serde_json::Error },
    /// The file is JSON, but not a run record.
    #[error("load {}: it is not a run record: {source}\nhint: the record of a trial is its file record.json", path.display())]
    NotARecord {
        path: PathBuf,
        /// The first mismatch with the record schema.
        source: serde_json::Error,
    },
    /// The file was written by a newer version of Trial.
    #[error("load {}: its schema version is {found}, and this Trial knows versions up to {SCHEMA_VERSION}\nhint: use the Trial that wrote it ({build}) or a newer one", path.display())]
    Newer {
        path: PathBuf,
        /// The file's schema version.
        found: u32,
        /// The version of Trial that wrote the file. Empty if unknown.
        build: String,
    },
    /// The record is inconsistent.
    #[error("load {}: the record contradicts itself: {why}\nhint: it was changed after it was written; run the trial again with --keep", path.display())]
    Invalid { path: PathBuf, why: Invalid },
}

/// Writes the record to `path` atomically.
pub fn save(record: &RunRecord, path: &Path) -> Result<(), SaveError> {
    record.validate().map_err(|why| SaveError::Invalid {
        path: path.to_owned(),
        why,
    })?;
    atomic_file::write(path, to_json(record).as_bytes()).map_err(|source| SaveError::Io {
        path: path.to_owned(),
        source,
    })
}

/// Reads the record at `path`.
pub fn load(path: &Path) -> Result<RunRecord, LoadError> {
    let path = path.to_owned();
    let text = match crate::encoding::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(LoadError::Missing { path }),
        Err(source) => return Err(LoadError::Io { path, source }),
    };
    // Check the version first. Otherwise a newer schema's changes would be reported as missing fields.
    let Version {
        schema_version: found,
        build,
    } = match serde_json::from_str(&text) {
        Ok(version) => version,
        Err(source) if source.is_data() => return Err(LoadError::NotARecord { path, source }),
        Err(source) => return Err(LoadError::NotJson { path, source }),
    };
    if found > SCHEMA_VERSION {
        return Err(LoadError::Newer { path, found, build });
    }
    let record: RunRecord = match serde_json::from_str(&text) {
        Ok(record) => record,
        Err(source) => return Err(LoadError::NotARecord { path, source }),
    };
    match record.validate() {
        Ok(()) => Ok(record),
        Err(why) => Err(LoadError::Invalid { path, why }),
    }
}

/// The fields that every version of the schema has.
#[derive(Deserialize)]
struct Version {
    schema_version: u32,
    #[serde(default)]
    build: String,
}
