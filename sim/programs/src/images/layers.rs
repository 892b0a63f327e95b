//! Applies an image's layers to one folder.
//!
//! No write can escape that folder, because the kernel is never given a symlink to follow. [`paths::resolve`] resolves
//! the links in an entry's parent path, and any existing file with the entry's name is removed first. No other process
//! writes to the folder meanwhile.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
use tar::EntryType;

use crate::images::blobs::{BUFFER, MAX_HEADER, Metered};
use crate::images::cache::Limits;
use crate::images::digest::{self, Hashing};
use crate::images::error::Error;
use crate::images::{compression, paths};

const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &str = ".wh..wh..opq";
/// Enough zeros to complete a block, and to mark the end of an archive.
const PADDING: u64 = 1_024;

/// A root file system under construction. All its paths are relative, and pass through no symlink.
pub(crate) struct Tree<'a> {
    root: &'a Path,
    limits: Limits,
    /// The mode and mtime of each path. They are applied last, since a folder's mtime changes with its contents.
    attributes: BTreeMap<PathBuf, Attributes>,
    /// The paths that the current layer has written, and their ancestors. A layer's whiteouts hide only files of lower
    /// layers.
    written: BTreeSet<PathBuf>,
    bytes: u64,
    files: u64,
}

#[derive(Clone, Copy)]
struct Attributes {
    /// `None` for a symlink.
    mode: Option<u32>,
    /// The mtime in seconds. It must be preserved, since Python compares it with the time in a module's bytecode.
    modified: i64,
}

/// The attributes of a folder that has no tar entry of its own.
const IMPLIED: Attributes = Attributes {
    mode: Some(0o755),
    modified: 0,
};

impl Tree<'_> {
    pub fn create(root: &Path, limits: Limits) -> io::Result<Tree<'_>> {
        fs::create_dir(root)?;
        Ok(Tree {
            root,
            limits,
            attributes: BTreeMap::from([(PathBuf::new(), IMPLIED)]),
            written: BTreeSet::new(),
            bytes: 0,
            files: 0,
        })
    }

    pub fn apply(&mut self, blob: impl Read, expected_digest: &str) -> Result<(), Error> {
        self.written.clear();
        let mut stream = BufReader::with_capacity(BUFFER, Hashing::new(compression::decompress(blob)?));
        let allowance = Cell::new(MAX_HEADER);
        // Append zeros, since `umoci insert` ends a layer right after the last byte of its last file.
        let padding = Cell::new(PADDING);
        let padded = Metered(&mut stream, &allowance).chain(Metered(io::repeat(0).take(PADDING), &padding));
        for entry in tar::Archive::new(padded).entries()? {
            let mut entry = entry.map_err(Error::of_reading)?;
            self.count(entry.size())?;
            allowance.set(entry.size());
            self.add(&mut entry)?;
            io::copy(&mut entry, &mut io::sink()).map_err(Error::of_reading)?;
            if padding.get() < PADDING {
                return Err(Error::Damaged(format!("the layer {expected_digest:?} is cut short")));
            }
            allowance.set(MAX_HEADER);
        }
        // Read to the end, since the digest also covers the archive's padding.
        io::copy(&mut Metered(&mut stream, &allowance), &mut io::sink()).map_err(Error::of_reading)?;
        if digest::digits(expected_digest) != Some(stream.into_inner().finish().as_str()) {
            return Err(Error::Damaged(format!(
                "the layer {expected_digest:?} does not match its digest"
            )));
        }
        Ok(())
    }

    pub fn finish(self) -> io::Result<()> {
        for (path, attributes) in self.attributes {
            let file = self.root.join(&path);
            if let Some(mode) = attributes.mode {
                fs::set_permissions(&file, Permissions::from_mode(mode))?;
            }
            let time = Timespec {
                tv_sec: attributes.modified,
                tv_nsec: 0,
            };
            let times = Timestamps {
                last_access: time,
                last_modification: time,
            };
            utimensat(CWD, &file, &times, AtFlags::SYMLINK_NOFOLLOW)?;
        }
        Ok(())
    }

    fn count(&mut self, size: u64) -> Result<(), Error> {
        self.bytes = self.bytes.saturating_add(size);
        self.files += 1;
        if self.bytes > self.limits.image_bytes {
            return Err(Error::beyond_bytes(self.limits.image_bytes));
        }
        if self.files > self.limits.image_files {
            return Err(Error::TooLarge(format!("{} files", self.limits.image_files)));
        }
        Ok(())
    }

    fn add(&mut self, entry: &mut tar::Entry<'_, impl Read>) -> Result<(), Error> {
        let path = self.resolve_name(&entry.path()?)?;
        let Some((folder, name)) = path.parent().zip(path.file_name()) else {
            return Ok(());
        };
        let result = if name == OPAQUE {
            self.hide_contents(folder)
        } else if let Some(hidden) = name.as_bytes().strip_prefix(WHITEOUT) {
            if matches!(hidden, b"" | b"." | b"..") {
                return Err(Error::Escape(path));
            }
            self.hide(&folder.join(OsStr::from_bytes(hidden)))
        } else if entry.header().entry_type().is_hard_link() {
            let original = self.resolve_name(&entry.link_name()?.unwrap_or_default())?;
            self.link(&original, &path)
        } else {
            self.write(entry, &path)
        };
        result.map_err(|cause| match Error::of_reading(cause) {
            Error::Io(cause) => Error::Unpack(path, cause),
            damage => damage,
        })
    }

    /// Resolves the symlinks in an entry's name, except for its last component.
    fn resolve_name(&self, name: &Path) -> Result<PathBuf, Error> {
        if name.iter().any(|part| part == "..") {
            return Err(Error::Escape(name.to_owned()));
        }
        let Some((folder, last)) = name.parent().zip(name.file_name()) else {
            return Ok(PathBuf::new());
        };
        let folder = paths::resolve(self.root, folder).map_err(|cause| Error::Unpack(name.to_owned(), cause))?;
        Ok(folder.join(last))
    }

    fn write(&mut self, entry: &mut tar::Entry<'_, impl Read>, path: &Path) -> io::Result<()> {
        let header = entry.header().clone();
        let file = self.root.join(path);
        let kind = match header.entry_type() {
            // The oldest tar format has no entry type for folders.
            EntryType::Regular if entry.path_bytes().ends_with(b"/") => EntryType::Directory,
            kind => kind,
        };
        // The user who runs Trial owns every file and must be able to read and delete it. Setuid is cleared, so that no
        // file runs with that user's rights.
        let mode = match kind {
            EntryType::Directory => {
                if !self.is_folder(path) {
                    self.clear_path(path)?;
                    fs::create_dir(file)?;
                }
                Some((header.mode()? & 0o3777) | 0o700)
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                self.clear_path(path)?;
                io::copy(entry, &mut File::create_new(file)?)?;
                Some((header.mode()? & 0o777) | 0o400)
            }
            EntryType::Symlink => {
                self.clear_path(path)?;
                symlink(entry.link_name()?.unwrap_or_default(), file)?;
                None
            }
            // Devices and FIFOs are left out.
            _ => return self.remove(path),
        };
        let attributes = Attributes {
            mode,
            modified: header.mtime().map_or(0, |seconds| seconds as i64),
        };
        self.record(path, attributes);
        Ok(())
    }

    fn link(&mut self, original: &Path, path: &Path) -> io::Result<()> {
        self.clear_path(path)?;
        let attributes = self.attributes.get(original).copied();
        let attributes = attributes.ok_or_else(|| io::Error::other("a hard link leads to no file of the image"))?;
        fs::hard_link(self.root.join(original), self.root.join(path))?;
        self.record(path, attributes);
        Ok(())
    }

    fn record(&mut self, path: &Path, attributes: Attributes) {
        self.attributes.insert(path.to_owned(), attributes);
        for ancestor in path.ancestors() {
            if !self.written.insert(ancestor.to_owned()) {
                break;
            }
        }
    }

    /// Removes whatever is at `path`, and creates its parent folders.
    fn clear_path(&mut self, path: &Path) -> io::Result<()> {
        self.remove(path)?;
        let missing = Vec::from_iter(path.ancestors().skip(1).take_while(|folder| !self.is_folder(folder)));
        for folder in missing.into_iter().rev() {
            self.remove(folder)?;
            fs::create_dir(self.root.join(folder))?;
            self.attributes.insert(folder.to_owned(), IMPLIED);
            self.files += 1;
        }
        Ok(())
    }

    fn hide(&mut self, path: &Path) -> io::Result<()> {
        if self.written.contains(path) {
            self.hide_contents(path)
        } else {
            self.remove(path)
        }
    }

    fn hide_contents(&mut self, folder: &Path) -> io::Result<()> {
        for path in self.subtree(folder) {
            if path != folder && !self.written.contains(&path) {
                self.remove(&path)?;
            }
        }
        Ok(())
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        for path in self.subtree(path).iter().rev() {
            if self.is_folder(path) {
                fs::remove_dir(self.root.join(path))?;
            } else {
                fs::remove_file(self.root.join(path))?;
            }
            self.attributes.remove(path);
        }
        Ok(())
    }

    /// `top`, if it exists, and all paths below it. Folders come before their contents.
    fn subtree(&self, top: &Path) -> Vec<PathBuf> {
        let following = self.attributes.range(top.to_owned()..).map(|(path, _)| path);
        following.take_while(|path| path.starts_with(top)).cloned().collect()
    }

    fn is_folder(&self, path: &Path) -> bool {
        fs::symlink_metadata(self.root.join(path)).is_ok_and(|metadata| metadata.is_dir())
    }
}
