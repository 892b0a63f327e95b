//! Lists the files that a test or a command has written.

use std::path::{Path, PathBuf};

use walkdir::WalkDir;

/// The files and links in and below a folder, sorted by path. Links to folders are not followed.
pub fn below(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = WalkDir::new(folder).min_depth(1).sort_by_file_name().into_iter();
    let entries = entries.map(|entry| entry.expect("the folder can be listed"));
    entries
        .filter(|entry| !entry.file_type().is_dir())
        .map(walkdir::DirEntry::into_path)
}
