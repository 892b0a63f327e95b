//! The files that a program has looked at in its container. Its snapshot fits a container in which they look the same.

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
    looks: BTreeMap<PathBuf, Option<Look>>,
    listings: BTreeMap<PathBuf, BTreeSet<OsString>>,
}

/// Unlike its inode, this is the same for a file in every container of an image.
#[derive(PartialEq, Eq)]
struct Look {
    mode: u32,
    /// The size and the time of modification of a regular file that is not empty.
    contents: Option<[i64; 3]>,
}

fn look(root: &OwnedFd, path: &Path) -> Option<Look> {
    let file = fstat(procfs::open_in(root, path, OFlags::empty()).ok()?).ok()?;
    let has_contents = FileType::from_raw_mode(file.st_mode) == FileType::RegularFile && file.st_size > 0;
    Some(Look {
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
    /// Returns whether the file exists.
    pub fn add(&mut self, root: &OwnedFd, path: &Path) -> bool {
        self.looks
            .entry(path.to_owned())
            .or_insert_with(|| look(root, path))
            .is_some()
    }

    pub fn add_listing(&mut self, root: &OwnedFd, folder: &Path) {
        self.listings
            .entry(folder.to_owned())
            .or_insert_with(|| listing(root, folder));
    }

    /// The regular files that are not empty.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.looks
            .iter()
            .filter_map(|(path, look)| look.as_ref()?.contents.map(|_| path))
    }

    /// A path that looks different below this root.
    pub fn difference(&self, root: &OwnedFd) -> Option<&PathBuf> {
        let files = self.looks.iter().filter(|(path, seen)| look(root, path) != **seen);
        let folders = self
            .listings
            .iter()
            .filter(|(path, seen)| listing(root, path) != **seen);
        files.map(|(path, _)| path).chain(folders.map(|(path, _)| path)).next()
    }
}
