//! Saves the files that a program has written in its trial's folder, and rewrites that folder's name on restore.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use crate::kernel::sys;

/// Replaces the old trial folder's name with the new one. Without namespaces, programs see a different path in each
/// trial. The paths differ only in one random name of fixed length, so it can be replaced wherever a program has stored
/// it.
pub struct Renaming<'a> {
    pub old: &'a [u8],
    pub new: &'a [u8],
}

impl Renaming<'_> {
    pub fn bytes(&self, bytes: &[u8]) -> Vec<u8> {
        let mut renamed = bytes.to_vec();
        for offset in occurrences(bytes, self.old) {
            renamed[offset..][..self.new.len()].copy_from_slice(self.new);
        }
        renamed
    }

    pub fn path(&self, path: &Path) -> PathBuf {
        OsString::from_vec(self.bytes(path.as_os_str().as_bytes())).into()
    }
}

/// The offsets at which `pattern` occurs. An empty pattern never matches.
pub fn occurrences(bytes: &[u8], pattern: &[u8]) -> Vec<usize> {
    let mut offsets = Vec::new();
    let mut start = 0;
    while !pattern.is_empty()
        && let Some(offset) = sys::find(&bytes[start..], pattern)
    {
        offsets.push(start + offset);
        start += offset + pattern.len();
    }
    offsets
}

/// The contents of a folder. A subfolder comes before its entries.
pub struct Tree(Vec<Entry>);

struct Entry {
    relative_path: PathBuf,
    permissions: Permissions,
    /// `None` for a folder.
    contents: Option<Vec<u8>>,
}

/// Enforces a snapshot's size limit by counting bytes before they are copied.
pub struct Quota {
    pub used: usize,
    pub limit: usize,
}

impl Quota {
    pub fn take(&mut self, bytes: u64) -> io::Result<()> {
        self.used = self.used.saturating_add(bytes as usize);
        if self.used > self.limit {
            let limit = self.limit >> 20;
            return Err(io::Error::other(format!(
                "its snapshot would be larger than {limit} MiB"
            )));
        }
        Ok(())
    }

    pub fn read(&mut self, file: &Path) -> io::Result<Vec<u8>> {
        self.take(fs::metadata(file)?.len())?;
        fs::read(file)
    }
}

impl Tree {
    pub fn save(root: &Path, quota: &mut Quota) -> io::Result<Tree> {
        let mut entries = Vec::new();
        let mut folders = vec![PathBuf::new()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(root.join(&folder))? {
                let entry = entry?;
                let metadata = entry.metadata()?;
                let relative_path = folder.join(entry.file_name());
                if metadata.is_dir() {
                    folders.push(relative_path.clone());
                }
                entries.push(Entry {
                    relative_path,
                    permissions: metadata.permissions(),
                    contents: metadata.is_file().then(|| quota.read(&entry.path())).transpose()?,
                });
            }
        }
        Ok(Tree(entries))
    }

    /// Recreates the tree under `root`, and returns the created paths.
    pub fn restore(&self, root: &Path, renaming: &Renaming<'_>) -> io::Result<Vec<PathBuf>> {
        let paths: Vec<PathBuf> = self.0.iter().map(|entry| root.join(&entry.relative_path)).collect();
        for (entry, path) in self.0.iter().zip(&paths) {
            match &entry.contents {
                Some(contents) => fs::write(path, renaming.bytes(contents))?,
                None => fs::create_dir(path)?,
            }
        }
        for (entry, path) in self.0.iter().zip(&paths).rev() {
            fs::set_permissions(path, entry.permissions.clone())?;
        }
        Ok(paths)
    }

    /// Undoes a complete or partial [`Tree::restore`].
    pub fn remove(&self, root: &Path) {
        for entry in self.0.iter().rev() {
            let path = root.join(&entry.relative_path);
            let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir(&path));
        }
    }
}
