//! Archives the files of earlier runbooks in `earlier/TIME`.

use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{fs, io};

use chrono::DateTime;
use reports::atomic_file::{self, Output};

const FOLDER: &str = "earlier";

/// Archives files of `folder` by moving or copying them to a subfolder, which is returned if any were moved. The
/// subfolder is named after the files' modification time. An existing one with identical files is reused, as when CI
/// repeats a drill.
pub(super) fn keep(folder: &Path, moved: &[PathBuf], copied: &[PathBuf]) -> io::Result<Option<PathBuf>> {
    let Some(first) = moved.first().or(copied.first()) else {
        return Ok(None);
    };
    let has = |kept: &Path, name: &PathBuf| {
        fs::read(kept.join(name)).is_ok_and(|bytes| fs::read(folder.join(name)).is_ok_and(|current| current == bytes))
    };
    let known = fs::read_dir(folder.join(FOLDER)).into_iter().flatten().flatten();
    let same = (known.map(|entry| entry.path())).find(|kept| moved.iter().chain(copied).all(|name| has(kept, name)));
    let kept = same.map_or_else(|| dated(folder, first), Ok)?;
    for name in copied.iter().filter(|name| !has(&kept, name)) {
        atomic_file::create(&kept.join(name), &fs::read(folder.join(name))?)?;
    }
    for name in moved {
        Output::at(&folder.join(name)).move_to(&kept.join(name))?;
    }
    Ok(moved.first().map(|_| kept))
}

/// An unused subfolder path, named after the modification time of `file`.
fn dated(folder: &Path, file: &Path) -> io::Result<PathBuf> {
    let written = fs::metadata(folder.join(file))?.modified()?;
    let seconds = written.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let time = DateTime::from_timestamp(seconds.cast_signed(), 0).unwrap_or_default();
    let name = time.format("%Y-%m-%dT%H-%M-%SZ").to_string();
    let names = [name.clone()]
        .into_iter()
        .chain((2..).map(|number| format!("{name}-{number}")));
    let mut paths = names.map(|name| folder.join(FOLDER).join(name));
    Ok(paths.find(|path| !path.exists()).expect("the numbers do not end"))
}
