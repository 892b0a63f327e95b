//! Reads the text of one scenario file, from the disk or from the binary.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use reports::encoding;
use sim_scenario::toml_file::MAX_FILE_BYTES;
use sim_scenario::toml_file::error::ScenarioError;

use super::shipped;

pub(super) fn read(path: &Path) -> Result<String, ScenarioError> {
    if let Some(text) = shipped::filter(path).and_then(shipped::text) {
        return Ok(text.to_owned());
    }
    encoding::decode(&read_bytes(path, MAX_FILE_BYTES)?).map_err(|cause| ScenarioError::NotUtf8 {
        path: show(path),
        cause: cause.to_string(),
    })
}

/// Reads a file of at most `limit` bytes. The size is checked first, and the read is capped too.
pub(super) fn read_bytes(path: &Path, limit: u64) -> Result<Vec<u8>, ScenarioError> {
    let failed = |error: io::Error| unreadable(path, &error);
    let too_large = |bytes| ScenarioError::TooLarge {
        path: show(path),
        bytes,
        limit,
    };
    let metadata = fs::metadata(path).map_err(failed)?;
    if metadata.is_dir() {
        return Err(ScenarioError::IsAFolder { path: show(path) });
    }
    if !metadata.is_file() {
        return Err(ScenarioError::NotAFile { path: show(path) });
    }
    if metadata.len() > limit {
        return Err(too_large(metadata.len()));
    }
    let mut bytes = Vec::new();
    File::open(path)
        .map_err(failed)?
        .take(limit + 1)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    if bytes.len() as u64 > limit {
        return Err(too_large(bytes.len() as u64));
    }
    Ok(bytes)
}

/// The canonical path of `file`. A dangling path is returned unresolved, so that reading it reports the error.
pub(super) fn canonical(file: &Path) -> PathBuf {
    let beside = |file: &Path| Some(fs::canonicalize(file.parent()?).ok()?.join(file.file_name()?));
    let followed = fs::canonicalize(file).ok();
    followed.or_else(|| beside(file)).unwrap_or_else(|| file.to_owned())
}

/// The error for a path that cannot be read.
pub(super) fn unreadable(path: &Path, error: &io::Error) -> ScenarioError {
    match error.kind() {
        io::ErrorKind::NotFound if path.is_symlink() => ScenarioError::Unreadable {
            path: show(path),
            cause: "it is a link to what does not exist".to_owned(),
        },
        io::ErrorKind::NotFound => ScenarioError::Missing {
            path: show(path),
            shipped: shipped::meant_by(&show(path)),
        },
        _ => ScenarioError::Unreadable {
            path: show(path),
            cause: error.to_string(),
        },
    }
}

pub(super) fn show(path: &Path) -> String {
    path.display().to_string()
}
