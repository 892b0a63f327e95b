//! Writes `runbook.md`: the verified cures as steps for an operator, and the files that its commands read.
//!
//! ```text
//! procedures ─▶ changes (merged by what they change) ─▶ steps (in a safe order) ─▶ page and plans
//! ```
//!
//! It reads only `Results` and the files that were imported, so merged shards and stored drills have a runbook too. Every change is a plain command of
//! Kafka's tools or of kubectl. The checks between them are the shell functions of `checks.sh`.

mod cautions;
mod changes;
mod earlier;
mod page;
mod patch;
mod replicas;
mod restarts;
mod settings;
mod steps;
mod strimzi;
#[cfg(test)]
mod tests;
mod text;

use std::path::{Path, PathBuf};
use std::{fs, io};

use reports::whole::{self, Author, Output};

use crate::results::Results;

/// The page. A drill that found no weakness has none.
pub const FILE: &str = "runbook.md";
/// The scenario with the cures of single failures.
pub const CURED_FILE: &str = "cured.toml";
/// It has the files that the commands read.
const FOLDER: &str = "runbook";
/// The patch of the user's files with the cures of single failures, in `FOLDER`.
const PATCH_FILE: &str = "files.patch";
/// The same with the other cures. It applies after the first.
const OPTIONAL_PATCH_FILE: &str = "optional.patch";
const CHECKS_FILE: &str = "checks.sh";
const CHECKS: &str = include_str!("checks.sh");
/// By it, [`whole`] tells the page and the checks from a user's files of the same names.
const MARK: &str = "Written by `trial drill`.";

struct Runbook {
    page: String,
    /// The names and contents of the files in `FOLDER`, besides the checks: the patches, and files that start with `step-`.
    files: Vec<(String, String)>,
}

/// Writes the runbook into a drill's folder, and keeps one that differs. `weaknesses` has their texts, in the order of
/// their numbers.
pub(crate) fn save(results: &Results, weaknesses: &[&str], folder: &Path) -> io::Result<()> {
    let mut files = Vec::new();
    if let Some(runbook) = page::runbook(results, weaknesses, folder) {
        // The checks come first, since they mark the folder as Trial's. The page is last, so that it never lacks a plan.
        files.push((Path::new(FOLDER).join(CHECKS_FILE), CHECKS.to_owned()));
        files.extend((runbook.files.into_iter()).map(|(name, text)| (Path::new(FOLDER).join(name), text)));
        files.push((FILE.into(), runbook.page));
    }
    let is_there =
        |(name, text): &(PathBuf, String)| fs::read_to_string(folder.join(name)).is_ok_and(|old| old == *text);
    if stored_files(folder).len() == files.len() && files.iter().all(is_there) {
        return Ok(());
    }
    set_aside(folder)?;
    (files.iter()).try_for_each(|(name, text)| whole::write(&folder.join(name), text.as_bytes()))
}

/// The files by which a folder's runbook is recognised.
pub fn marked_files() -> [PathBuf; 2] {
    [FILE.into(), Path::new(FOLDER).join(CHECKS_FILE)]
}

/// The patch of the user's files in a drill's folder, if it has one.
pub fn patch_in(folder: &Path) -> Option<PathBuf> {
    Some(folder.join(FOLDER).join(PATCH_FILE)).filter(|path| path.is_file())
}

/// Moves the runbook of an earlier drill to a dated subfolder, and returns that. An operator may still need its undo
/// plans. The cured scenario is only copied, because the next drill may read it.
pub fn set_aside(folder: &Path) -> io::Result<Option<PathBuf>> {
    let cured = is_generated(&folder.join(CURED_FILE)).then(|| PathBuf::from(CURED_FILE));
    let kept = earlier::keep(folder, &stored_files(folder), cured.as_slice())?;
    // It stays if the user has put files into it.
    let _ = kept.as_ref().map(|_| fs::remove_dir(folder.join(FOLDER)));
    Ok(kept)
}

/// The files of a folder's runbook, edited or not, without what the user has put beside them. The checks are last.
fn stored_files(folder: &Path) -> Vec<PathBuf> {
    let [page, checks] = marked_files();
    let mut files = Vec::from_iter(is_generated(&folder.join(&page)).then_some(page));
    if is_generated(&folder.join(&checks)) {
        for entry in fs::read_dir(folder.join(FOLDER)).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if (name.starts_with("step-") || [PATCH_FILE, OPTIONAL_PATCH_FILE].contains(&&*name))
                && entry.path().is_file()
            {
                files.push(Path::new(FOLDER).join(name));
            }
        }
        files.push(checks);
    }
    files
}

/// Whether a drill wrote a file, which may have been edited since.
pub fn is_generated(file: &Path) -> bool {
    matches!(Output::at(file).author(), Author::Trial | Author::Edited)
}
