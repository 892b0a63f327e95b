//! A cache of folders with a size limit, which several processes may share.
//!
//! Entries are built and deleted under the name [`PARTIAL`], so all other entries are complete, even if a process is
//! killed.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use indicatif::HumanBytes;
use walkdir::WalkDir;

use crate::images::digest;
use crate::images::error::Error;

/// The format version in every entry's name. Increment it when the contents of entries change; old entries are then
/// evicted eventually.
const FORMAT: u32 = 1;
/// This file is locked while an entry is built or evicted.
const LOCK: &str = "lock";
const PARTIAL: &str = "partial";
/// The file that holds an entry's size. Users of the entry hold a shared lock on it, and its mtime is the time of last
/// use.
const SIZE: &str = "size";

/// The size limits of an image and of the cache.
#[derive(Clone, Copy)]
pub struct Limits {
    /// The maximum total size of the uncompressed files in all layers of an image.
    pub image_bytes: u64,
    /// The maximum number of files in all layers of an image.
    pub image_files: u64,
    /// The maximum total size of all entries on disk.
    pub cache_bytes: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            image_bytes: 16 << 30,
            image_files: 1_000_000,
            cache_bytes: 20 << 30,
        }
    }
}

/// The on-disk cache of unpacked images.
pub struct Cache {
    pub(crate) folder: PathBuf,
    pub(crate) limits: Limits,
}

/// A folder in the cache, which is not evicted while this value lives.
#[derive(Debug)]
pub struct Entry {
    pub folder: PathBuf,
    _lock: File,
}

impl Cache {
    /// The `folder` must exist.
    pub fn new(folder: PathBuf, limits: Limits) -> Cache {
        Cache { folder, limits }
    }

    /// The entry for a key. If there is none, `build` fills an empty folder, and must not use the cache.
    pub fn get_or_build(&self, key: &str, build: impl FnOnce(&Path) -> Result<(), Error>) -> Result<Entry, Error> {
        if let Some(entry) = self.get(key) {
            return Ok(entry);
        }
        let lock = File::create(self.folder.join(LOCK))?;
        lock.lock()?;
        if let Some(entry) = self.get(key) {
            return Ok(entry);
        }
        let partial = self.folder.join(PARTIAL);
        remove(&partial)?;
        let built = partial.join("new");
        fs::create_dir_all(&built)?;
        let result = build(&built).and_then(|()| self.admit(&built, key));
        remove(&partial)?;
        result
    }

    pub(crate) fn get(&self, key: &str) -> Option<Entry> {
        Entry::open(self.path(key)).ok()
    }

    fn path(&self, key: &str) -> PathBuf {
        self.folder
            .join(format!("v{FORMAT}-{:.32}", digest::of(key.as_bytes())))
    }

    fn admit(&self, built: &Path, key: &str) -> Result<Entry, Error> {
        let size = size_of_tree(built)?;
        fs::write(built.join(SIZE), size.to_string())?;
        self.evict_for(size)?;
        // Clear the target first, since an interrupted `rm -r` of the cache may have left part of an entry there.
        remove(&self.path(key))?;
        fs::rename(built, self.path(key))?;
        Ok(Entry::open(self.path(key))?)
    }

    /// Removes the least recently used entries that nobody holds, until `needed` bytes fit.
    fn evict_for(&self, needed: u64) -> Result<(), Error> {
        let full = || Error::CacheFull(HumanBytes(self.limits.cache_bytes).to_string());
        let budget = self.limits.cache_bytes.checked_sub(needed).ok_or_else(full)?;
        let describe = |folder: PathBuf| {
            let file = folder.join(SIZE);
            let size: u64 = fs::read_to_string(&file).ok()?.parse().ok()?;
            Some((file.metadata().ok()?.modified().ok()?, size, folder))
        };
        let mut entries = Vec::from_iter(fs::read_dir(&self.folder)?.filter_map(|item| describe(item.ok()?.path())));
        entries.sort();
        let mut total: u64 = entries.iter().map(|(_, size, _)| size).sum();
        for (_, size, folder) in entries {
            let lock = File::options().write(true).open(folder.join(SIZE))?;
            if total > budget && lock.try_lock().is_ok() {
                let evicted = self.folder.join(PARTIAL).join("old");
                fs::rename(folder, &evicted)?;
                remove(&evicted)?;
                total -= size;
            }
        }
        if total > budget { Err(full()) } else { Ok(()) }
    }
}

impl Entry {
    #[expect(clippy::disallowed_types, reason = "the time of use only decides what is evicted")]
    fn open(folder: PathBuf) -> io::Result<Entry> {
        let lock = File::open(folder.join(SIZE))?;
        lock.lock_shared()?;
        // The entry may have been evicted while we waited for the lock.
        if folder.join(SIZE).metadata()?.ino() != lock.metadata()?.ino() {
            return Err(io::ErrorKind::NotFound.into());
        }
        // Ignore errors, so that a read-only cache can still be used.
        let _ = lock.set_modified(std::time::SystemTime::now());
        Ok(Entry { folder, _lock: lock })
    }
}

fn remove(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

fn size_of_tree(top: &Path) -> io::Result<u64> {
    const BLOCK: u64 = 4096;
    let mut size = 0;
    for entry in WalkDir::new(top).min_depth(1) {
        let metadata = entry?.path().symlink_metadata()?;
        size += match metadata.is_dir() {
            true => BLOCK,
            false => metadata.len().next_multiple_of(BLOCK) / metadata.nlink().max(1),
        };
    }
    Ok(size)
}
