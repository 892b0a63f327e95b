//! Tracks the host files that a program has accessed. Its snapshot stays valid as long as none of them changes.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

#[derive(Default)]
pub struct Sources {
    versions: BTreeMap<OsString, Version>,
    /// The entry names of each folder that the program has listed.
    listings: BTreeMap<PathBuf, BTreeSet<OsString>>,
}

#[derive(PartialEq, Eq)]
enum Version {
    Missing,
    /// A folder's timestamps are ignored, since they change with entries that the program may never access.
    Folder {
        inode: u64,
    },
    File {
        inode: u64,
        size: u64,
        changed: (i64, i64),
    },
}

impl Version {
    fn of(path: &Path) -> Version {
        match fs::metadata(path) {
            Err(_) => Version::Missing,
            Ok(folder) if folder.is_dir() => Version::Folder { inode: folder.ino() },
            Ok(file) => Version::File {
                inode: file.ino(),
                size: file.size(),
                changed: (file.ctime(), file.ctime_nsec()),
            },
        }
    }
}

pub(super) fn names(folder: &Path) -> BTreeSet<OsString> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name()).collect()
}

impl Sources {
    pub fn add(&mut self, path: &Path) {
        self.versions.entry(path.into()).or_insert_with(|| Version::of(path));
    }

    pub fn add_listing(&mut self, folder: &Path) {
        self.listings.entry(folder.to_owned()).or_insert_with(|| names(folder));
    }

    pub fn are_current(&self) -> bool {
        let mut versions = self.versions.iter();
        versions.all(|(path, version)| Version::of(path.as_ref()) == *version)
            && self.listings.iter().all(|(folder, listed)| names(folder) == *listed)
    }
}
