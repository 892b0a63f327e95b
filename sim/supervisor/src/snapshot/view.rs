//! Tracks the files that a program has accessed in its container. Its snapshot can be restored in any container in
//! which they are unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, OFlags, fstat};

use super::sources::names;
use crate::kernel::procfs;

#[derive(Default)]
pub struct View {
    /// `None` for a missing file.
    fingerprints: BTreeMap<PathBuf, Option<Fingerprint>>,
    listings: BTreeMap<PathBuf, BTreeSet<OsString>>,
}

/// Identifies a version of a file. Unlike the inode number, it is the same in every container of an image.
#[derive(PartialEq, Eq)]
struct Fingerprint {
    mode: u32,
    /// The size and modification time (seconds, nanoseconds) of a non-empty regular file.
    contents: Option<[i64; 3]>,
}

fn fingerprint(root: &OwnedFd, path: &Path) -> Option<Fingerprint> {
    let file = fstat(procfs::open_in(root, path, OFlags::empty()).ok()?).ok()?;
    let has_contents = FileType::from_raw_mode(file.st_mode) == FileType::RegularFile && file.st_size > 0;
    Some(Fingerprint {
        mode: file.st_mode,
        contents: has_contents.then_some([file.st_size, file.st_mtime, file.st_mtime_nsec as i64]),
    })
}

fn listing(root: &OwnedFd, path: &Path) -> BTreeSet<OsString> {
    let folder = procfs::open_in(root, path, OFlags::empty());
    folder
        .map(|folder| names(&procfs::link_to(&folder)))
        .unwrap_or_default()
}

impl View {
    /// Records the file at `path`, and returns whether it exists.
    pub fn add(&mut self, root: &OwnedFd, path: &Path) -> bool {
        self.fingerprints
            .entry(path.to_owned())
            .or_insert_with(|| fingerprint(root, path))
            .is_some()
    }

    pub fn add_listing(&mut self, root: &OwnedFd, folder: &Path) {
        self.listings
            .entry(folder.to_owned())
            .or_insert_with(|| listing(root, folder));
    }

    /// The regular files that are not empty.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.fingerprints
            .iter()
            .filter_map(|(path, fingerprint)| fingerprint.as_ref()?.contents.map(|_| path))
    }

    /// Finds a recorded file or folder that is different under `root`.
    pub fn difference(&self, root: &OwnedFd) -> Option<&PathBuf> {
        let files = self
            .fingerprints
            .iter()
            .filter(|(path, seen)| fingerprint(root, path) != **seen);
        let folders = self
            .listings
            .iter()
            .filter(|(path, seen)| listing(root, path) != **seen);
        files.map(|(path, _)| path).chain(folders.map(|(path, _)| path)).next()
    }
}
