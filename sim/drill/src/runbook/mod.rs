//! Writes `runbook.md`: the verified cures as steps for an operator, and the files that its commands read.
//!
//! ```text
//! procedures ─▶ changes (merged by what they change) ─▶ steps (in a safe order) ─▶ page and plans
//! ```
//!
//! The runbook depends only on `Results` and the imported files, so it can also be written for merged shards and stored
//! drills. Every change is a plain command of Kafka's tools or kubectl. The checks between commands are shell functions
//! from `checks.sh`.

mod archive;
mod cautions;
mod changes;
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

use reports::atomic_file::{self, Author, Output};

use crate::results::Results;

/// The runbook's page. It is not written if the drill found no weakness.
pub const FILE: &str = "runbook.md";
/// The scenario with the cures for single failures applied.
pub const CURED_FILE: &str = "cured.toml";
/// The subfolder for the files that the runbook's commands read.
const FOLDER: &str = "runbook";
/// The patch that applies the cures for single failures to the user's files, in `FOLDER`.
const PATCH_FILE: &str = "files.patch";
/// The patch with the remaining cures, to be applied after `PATCH_FILE`.
const OPTIONAL_PATCH_FILE: &str = "optional.patch";
const CHECKS_FILE: &str = "checks.sh";
const CHECKS: &str = include_str!("checks.sh");
/// The marker that distinguishes the generated page and checks from user files with the same names.
const MARKER: &str = "Written by `trial drill`.";

struct Runbook {
    page: String,
    /// The names and contents of the files in `FOLDER`, besides the checks: the patches, and files that start with `step-`.
    files: Vec<(String, String)>,
}

/// Writes the runbook into a drill's folder, archiving an earlier one that differs. `weaknesses` holds the weaknesses'
/// texts in numbered order.
pub(crate) fn save(results: &Results, weaknesses: &[&str], folder: &Path) -> io::Result<()> {
    let mut files = Vec::new();
    if let Some(runbook) = page::runbook(results, weaknesses, folder) {
        // Write the checks first, since they mark the folder as Trial's. Write the page last, so that it never refers
        // to a missing plan.
        files.push((Path::new(FOLDER).join(CHECKS_FILE), CHECKS.to_owned()));
        files.extend((runbook.files.into_iter()).map(|(name, text)| (Path::new(FOLDER).join(name), text)));
        files.push((FILE.into(), runbook.page));
    }
    let is_there =
        |(name, text): &(PathBuf, String)| fs::read_to_string(folder.join(name)).is_ok_and(|old| old == *text);
    if stored_files(folder).len() == files.len() && files.iter().all(is_there) {
        return Ok(());
    }
    archive(folder)?;
    (files.iter()).try_for_each(|(name, text)| atomic_file::write(&folder.join(name), text.as_bytes()))
}

/// The files by which a folder's runbook is recognised.
pub fn marked_files() -> [PathBuf; 2] {
    [FILE.into(), Path::new(FOLDER).join(CHECKS_FILE)]
}

/// The patch of the user's files in a drill's folder, if it has one.
pub fn patch_in(folder: &Path) -> Option<PathBuf> {
    Some(folder.join(FOLDER).join(PATCH_FILE)).filter(|path| path.is_file())
}

/// Moves an earlier drill's runbook to a dated subfolder, since an operator may still need its undo plans, and returns
/// that folder. The cured scenario is only copied, because the next drill may read it.
pub fn archive(folder: &Path) -> io::Result<Option<PathBuf>> {
    let cured = is_generated(&folder.join(CURED_FILE)).then(|| PathBuf::from(CURED_FILE));
    let kept = archive::keep(folder, &stored_files(folder), cured.as_slice())?;
    // Removing the folder fails harmlessly if the user has put files into it.
    let _ = kept.as_ref().map(|_| fs::remove_dir(folder.join(FOLDER)));
    Ok(kept)
}

/// The files of the runbook in `folder`, including edited ones but not files that the user added. The checks come last.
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
