//! The list of the files that Trial wrote to a folder, with their checksums.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::Xxh3Default;

pub(super) const FILE: &str = ".trial-checksums";

/// A folder's checksum list. Locked until dropped, because several commands and threads may share a folder.
pub(super) struct Checksums {
    path: PathBuf,
    /// `None` if the folder has no list, or the list belongs to another user.
    file: Option<File>,
    /// The checksums of each file, keyed by name. The new checksum is added beside the old one before a file is
    /// replaced, so the file matches the list even if the process is killed.
    entries: BTreeMap<String, Vec<u64>>,
}

impl Checksums {
    /// Opens and locks a folder's list. If `creates` is set, a missing list is created.
    pub fn open(folder: &Path, creates: bool) -> io::Result<Checksums> {
        use io::ErrorKind::{NotFound, PermissionDenied, ReadOnlyFilesystem};

        let path = folder.join(FILE);
        let open = || File::options().read(true).write(true).create(creates).open(&path);
        // Ignore a symlink: the list is modified in place, and a link could point to any file.
        let mut file = match (!path.is_symlink()).then(open).transpose() {
            Err(error) if matches!(error.kind(), NotFound | PermissionDenied | ReadOnlyFilesystem) => None,
            opened => opened?,
        };
        let mut bytes = Vec::new();
        if let Some(file) = &mut file {
            // Not every file system has locks.
            let _ = file.lock();
            file.read_to_end(&mut bytes)?;
        }
        let mut entries = BTreeMap::<_, Vec<_>>::new();
        for line in String::from_utf8_lossy(&bytes).lines() {
            if let Some((sum, name)) = line.split_once(' ')
                && let Ok(sum) = u64::from_str_radix(sum, 16)
            {
                entries.entry(name.to_owned()).or_default().push(sum);
            }
        }
        Ok(Checksums { path, file, entries })
    }

    /// Whether a file still has the contents that Trial wrote, or `None` if it is not listed. `name` is relative to the
    /// folder.
    pub fn is_unchanged(&self, name: &Path) -> Option<bool> {
        let sums = self.entries.get(&key(name))?;
        Some(sums.contains(&checksum(&self.path.with_file_name("").join(name))))
    }

    /// Records the checksum of the file `new`, which is about to replace the file `name`.
    pub fn expect(&mut self, name: &Path, new: &Path) {
        let old = self.path.with_file_name("").join(name);
        let mut sums = Vec::from_iter(old.exists().then(|| checksum(&old)));
        sums.push(checksum(new));
        sums.dedup();
        self.entries.insert(key(name), sums);
    }

    /// Removes a file from the list, and returns whether it was listed.
    pub fn forget(&mut self, name: &Path) -> bool {
        self.entries.remove(&key(name)).is_some()
    }

    /// Writes the list, or removes its file if the list is empty.
    pub fn save(&mut self) -> io::Result<()> {
        let Some(file) = &mut self.file else { return Ok(()) };
        if self.entries.is_empty() {
            // Ignore errors: a command that held the lock earlier may have removed the file.
            let _ = fs::remove_file(&self.path);
            return Ok(());
        }
        let lines =
            (self.entries.iter()).flat_map(|(name, sums)| sums.iter().map(move |sum| format!("{sum:016x} {name}\n")));
        let text = String::from_iter(lines);
        // Grow the file first, so that a full disk cannot cut off an entry.
        let missing = (text.len() as u64).saturating_sub(file.seek(SeekFrom::End(0))?);
        file.write_all(&vec![b'\n'; missing as usize])?;
        file.rewind()?;
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)
    }
}

impl Drop for Checksums {
    fn drop(&mut self) {
        // Unlock explicitly, since closing would not release the lock while a forked process also has the file open.
        let _ = self.file.as_ref().map(File::unlock);
    }
}

fn key(name: &Path) -> String {
    name.to_string_lossy().escape_debug().to_string()
}

/// A file's checksum. Anything other than a readable regular file has the checksum of an empty file.
pub(super) fn checksum(path: &Path) -> u64 {
    let mut hasher = Xxh3Default::new();
    if fs::symlink_metadata(path).is_ok_and(|file| file.is_file())
        && let Ok(mut file) = File::open(path)
    {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = file.read(&mut buffer) {
            hasher.update(&buffer[..count]);
        }
    }
    hasher.digest()
}
