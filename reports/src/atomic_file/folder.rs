//! Replaces or removes the folder of a trial, while preserving the user's files in it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use walkdir::WalkDir;

use super::checksums::{self, Checksums, checksum};
use super::output::{Author, Output};

/// This file marks a folder as a trial, so it is removed first and added last.
const RECORD: &str = "record.json";

/// Replaces Trial's files in `folder` with the files of the sibling folder `new`. If that would overwrite any other
/// file, nothing is changed.
pub fn replace_folder(folder: &Path, new: &Path) -> io::Result<()> {
    // Lock the parent folder, since two commands may save the same trial at once. Errors are ignored, because not every
    // system can lock a folder.
    let lock = File::open(new.join("..")).inspect(|parent| drop(parent.lock()));
    let replaced = replace(folder, new);
    let _ = lock.map(|parent| parent.unlock());
    replaced
}

fn replace(folder: &Path, new: &Path) -> io::Result<()> {
    let mut added = files(new)?;
    let old = authors(folder, &added)?;
    for (name, author) in old.iter().filter(|(_, author)| *author != Author::Trial) {
        if added.contains(name) && *author != Author::Nobody {
            if checksum(&folder.join(name)) != checksum(&new.join(name)) {
                author.may_replace(name)?;
            }
            added.remove(name);
        }
    }
    remove(folder, &old)?;

    let is_shared = folder.exists();
    let mut list = Checksums::open(if is_shared { folder } else { new }, true)?;
    for name in &added {
        list.expect(name, &new.join(name));
    }
    list.save()?;
    if !is_shared {
        return fs::rename(new, folder);
    }
    let (record, others): (Vec<_>, Vec<_>) = added.iter().partition(|name| *name == Path::new(RECORD));
    for name in others.into_iter().chain(record) {
        let file = folder.join(name);
        fs::create_dir_all(file.with_file_name(""))?;
        fs::rename(new.join(name), file)?;
    }
    fs::remove_dir_all(new)
}

/// Removes Trial's files from the folder of a trial, and the folder if it has no others.
pub fn remove_folder(folder: &Path) -> io::Result<()> {
    remove(folder, &authors(folder, &BTreeSet::new())?)
}

fn remove(folder: &Path, files: &[(PathBuf, Author)]) -> io::Result<()> {
    let ours = files.iter().filter(|(_, author)| *author == Author::Trial);
    let (record, others): (Vec<_>, Vec<_>) = ours.map(|(name, _)| name).partition(|name| *name == Path::new(RECORD));
    for name in record.into_iter().chain(others) {
        let file = folder.join(name);
        fs::remove_file(&file)?;
        // A subfolder may have its own checksum list.
        Output::at(&file).remove()?;
        let mut list = Checksums::open(folder, false)?;
        if list.forget(name) {
            list.save()?;
        }
        // `remove_dir` removes only empty folders.
        let _ = (name.ancestors().skip(1)).try_for_each(|above| fs::remove_dir(folder.join(above)));
    }
    Ok(())
}

/// Each file in and below a folder, with its author. `added` lists the files of the trial that will replace the folder.
fn authors(folder: &Path, added: &BTreeSet<PathBuf>) -> io::Result<Vec<(PathBuf, Author)>> {
    if !folder.exists() {
        return Ok(Vec::new());
    }
    let of_file = |name: PathBuf| match folder.join(&name) {
        file if file.is_symlink() => (name, Author::Other),
        file => (name, Output::at(&file).author()),
    };
    let mut authors = Vec::from_iter(files(folder)?.into_iter().map(of_file));
    let list = Checksums::open(folder, false)?;
    let scenario = (PathBuf::from("scenario.toml"), Author::Trial);
    let is_unlisted_trial = authors.contains(&scenario) && list.is_unchanged(&scenario.0).is_none();
    for (name, author) in &mut authors {
        // The output of programs and tests has no recognisable format, so identify it by name.
        let is_log = added.contains(name) && name.extension().is_some_and(|ending| ending == "log");
        let is_output = is_log
            || ["state", "story.txt", "trace.txt"]
                .iter()
                .any(|known| name.starts_with(known));
        *author = match (*author, list.is_unchanged(name)) {
            (Author::Other | Author::Nobody, Some(true)) => Author::Trial,
            (Author::Other | Author::Nobody, None) if is_unlisted_trial && is_output => Author::Trial,
            (Author::Other, Some(false)) => Author::Edited,
            (author, _) => author,
        };
    }
    Ok(authors)
}

/// The relative paths of all files in and below a folder, except checksum lists. Links are not followed.
fn files(folder: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let mut found = BTreeSet::new();
    for entry in WalkDir::new(folder).min_depth(1) {
        let entry = entry?;
        if !entry.file_type().is_dir() && entry.file_name() != checksums::FILE {
            found.extend(entry.path().strip_prefix(folder).map(Path::to_owned));
        }
    }
    Ok(found)
}
