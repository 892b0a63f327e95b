//! Tells whether the programs of two trials are the same.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use crate::command::identity;
use crate::runner::outcome::ProgramFiles;

/// A file's device and inode, and when that last changed.
type Version = (u64, u64, (i64, i64));

/// A JDK has hundreds of megabytes, and shrinking asks hundreds of times.
static KNOWN: Mutex<BTreeMap<Version, u64>> = Mutex::new(BTreeMap::new());

/// Only contents count, so that another checkout gives the same digest.
pub(super) fn of(inputs: &BTreeSet<PathBuf>) -> ProgramFiles {
    let files: Vec<_> = inputs.iter().filter_map(|path| Some((path, hash(path)?))).collect();
    let hashes: BTreeSet<String> = files.iter().map(|(_, (hash, _))| hash.to_string()).collect();
    let newest = files.iter().max_by_key(|(_, (_, modified))| *modified);
    ProgramFiles {
        digest: identity::hash(hashes.iter().map(String::as_str)),
        newest: newest.map(|(path, _)| path.components().collect()),
    }
}

/// The hash of a file's contents, and when they were modified.
fn hash(path: &Path) -> Option<(u64, (i64, i64))> {
    let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    let version = (
        metadata.dev(),
        metadata.ino(),
        (metadata.ctime(), metadata.ctime_nsec()),
    );
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    let hash = match known.get(&version) {
        Some(hash) => *hash,
        None => File::open(path).and_then(identity::fingerprint).ok()?,
    };
    known.insert(version, hash);
    Some((hash, (metadata.mtime(), metadata.mtime_nsec())))
}
