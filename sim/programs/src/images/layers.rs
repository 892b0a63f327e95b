//! Applies an image's layers to one folder.
//!
//! No write leaves that folder, because the kernel is never given a link to follow: [`paths::resolve`] follows those on
//! the way to an entry, and whatever has the entry's own name is removed first. Nobody else writes there meanwhile.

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

use crate::images::blobs::{BUFFER, LARGEST_HEADER, Metered};
use crate::images::cache::Limits;
use crate::images::digest::{self, Hashing};
use crate::images::error::Error;
use crate::images::{compression, paths};

const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &str = ".wh..wh..opq";
/// Enough zeros to complete a block, and to mark the end of an archive.
const PADDING: u64 = 1_024;

/// A root that is being built. Its paths are relative, and lead through no link.
pub(crate) struct Tree<'a> {
    root: &'a Path,
    limits: Limits,
    /// These are applied last, since a folder's time changes with its contents.
    attributes: BTreeMap<PathBuf, Attributes>,
    /// What the current layer has written, with the folders above. Its whiteouts hide only the layers below it.
    written: BTreeSet<PathBuf>,
    bytes: u64,
    files: u64,
}

#[derive(Clone, Copy)]
struct Attributes {
    /// A link has none.
    mode: Option<u32>,
    /// Python compares this with the time in a module's bytecode.
    modified: i64,
}

/// Of a folder that has no entry of its own.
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
        let allowance = Cell::new(LARGEST_HEADER);
        // `umoci insert` ends a layer with the last byte of its last file.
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
            allowance.set(LARGEST_HEADER);
        }
        // The digest covers the padding too.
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
        let path = self.place(&entry.path()?)?;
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
            let original = self.place(&entry.link_name()?.unwrap_or_default())?;
            self.link(&original, &path)
        } else {
            self.write(entry, &path)
        };
        result.map_err(|cause| match Error::of_reading(cause) {
            Error::Io(cause) => Error::Unpack(path, cause),
            damage => damage,
        })
    }

    /// Follows the links in all of a name but its last part.
    fn place(&self, name: &Path) -> Result<PathBuf, Error> {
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
            // The oldest format has no type for folders.
            EntryType::Regular if entry.path_bytes().ends_with(b"/") => EntryType::Directory,
            kind => kind,
        };
        // Trial's user owns every file. It must be able to read and delete them, and none may run with its rights.
        let mode = match kind {
            EntryType::Directory => {
                if !self.is_folder(path) {
                    self.make_room(path)?;
                    fs::create_dir(file)?;
                }
                Some((header.mode()? & 0o3777) | 0o700)
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                self.make_room(path)?;
                io::copy(entry, &mut File::create_new(file)?)?;
                Some((header.mode()? & 0o777) | 0o400)
            }
            EntryType::Symlink => {
                self.make_room(path)?;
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
        self.make_room(path)?;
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

    /// Frees a name, and creates the folders above it.
    fn make_room(&mut self, path: &Path) -> io::Result<()> {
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

    /// A path, if it exists, and all below it. Folders come before their contents.
    fn subtree(&self, top: &Path) -> Vec<PathBuf> {
        let following = self.attributes.range(top.to_owned()..).map(|(path, _)| path);
        following.take_while(|path| path.starts_with(top)).cloned().collect()
    }

    fn is_folder(&self, path: &Path) -> bool {
        fs::symlink_metadata(self.root.join(path)).is_ok_and(|metadata| metadata.is_dir())
    }
}
