//! Writes every event of a trial to a file, with what a user's programs log through `tracing`.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

use crate::follow::with_lines;

/// Runs `work`, and writes its events to a new file at `path`. The events are dropped if the file cannot be written.
pub(super) fn traced<T>(path: &Path, work: impl FnOnce() -> T) -> T {
    let folder_is_there = path
        .parent()
        .is_none_or(|folder| std::fs::create_dir_all(folder).is_ok());
    let file = folder_is_there.then(|| File::create(path).ok()).flatten();
    match file.map(BufWriter::new) {
        // A full disk must not change the trial.
        Some(mut out) => with_lines(move |line| drop(writeln!(out, "{line}")), work),
        None => work(),
    }
}
