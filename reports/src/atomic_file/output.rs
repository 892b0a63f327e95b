//! Checks, writes and removes one output file.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use tempfile::{NamedTempFile, TempPath};

use super::checksums::{Checksums, checksum};
use super::format::Format;
use crate::escape::printable;
use crate::secrets::redact;

/// The author of a file's current contents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Author {
    /// The file is absent or empty, or is a pipe or a device.
    Nobody,
    /// Trial wrote the file, and it is not known to have been edited.
    Trial,
    /// Trial wrote the file, but it has changed since.
    Edited,
    /// Trial did not write the file.
    Other,
}

impl Author {
    /// Fails if replacing the file would destroy someone else's work.
    pub(super) fn may_replace(self, file: &Path) -> io::Result<()> {
        let why = match self {
            Author::Nobody | Author::Trial => return Ok(()),
            Author::Edited => "has changed since Trial wrote it",
            Author::Other => "exists and is not Trial's to replace",
        };
        let name = file.to_string_lossy();
        let text = format!("{} {why}; move or delete it, or choose another place", printable(&name));
        Err(io::Error::new(io::ErrorKind::AlreadyExists, text))
    }
}

/// A file that Trial is going to write.
#[derive(Clone, Debug)]
pub struct Output {
    /// The path with symlinks resolved, unless it leads to a stream.
    path: PathBuf,
    format: Format,
    /// Whether the path is a stream such as a pipe or a device, which is written directly and never replaced or
    /// removed.
    is_stream: bool,
}

impl Output {
    /// A file whose name Trial chose.
    pub fn at(path: &Path) -> Output {
        Output::new(path, Format::Named)
    }

    /// A file that the user named with a command-line flag.
    pub fn new(path: &Path, format: Format) -> Output {
        let is_stream = fs::metadata(path).is_ok_and(|file| {
            !file.is_dir() && (!file.is_file() || path.starts_with("/dev/fd") || standard_stream(path).is_some())
        });
        let links = core::iter::successors(Some(path.to_owned()), |link| {
            Some(link.with_file_name("").join(fs::read_link(link).ok()?))
        });
        // Limit the number of links followed, since they may form a loop.
        let path = links.take(if is_stream { 1 } else { 40 }).last().unwrap_or_default();
        Output {
            path,
            format,
            is_stream,
        }
    }

    /// The author of the file's current contents.
    pub fn author(&self) -> Author {
        if self.is_stream || !self.path.exists() {
            return Author::Nobody;
        }
        Checksums::open(self.folder(), false).map_or(Author::Other, |list| self.author_in(&list))
    }

    fn author_in(&self, list: &Checksums) -> Author {
        match list.is_unchanged(self.name()) {
            _ if !self.path.exists() => Author::Nobody,
            Some(true) if self.format == Format::Named => Author::Trial,
            _ if fs::metadata(&self.path).is_ok_and(|file| file.is_file() && file.len() == 0) => Author::Nobody,
            Some(false) => Author::Edited,
            _ if self.format.recognises(&self.path) => Author::Trial,
            _ => Author::Other,
        }
    }

    /// Fails early if [`Output::write`] would refuse to write the file.
    pub fn check(&self) -> io::Result<()> {
        if self.path.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        self.author().may_replace(self.name())
    }

    /// Tests whether the file could be created, without leaving anything behind.
    pub fn probe(&self) -> io::Result<()> {
        if self.is_stream { Ok(()) } else { probe(self.folder()) }
    }

    /// See [`write`](super::write).
    pub fn write(&self, bytes: &[u8]) -> io::Result<()> {
        self.write_with(|out| out.write_all(&self.redacted(bytes)))
    }

    /// Like `write`, but `fill` writes the contents incrementally, and they are not redacted.
    pub fn write_with(&self, fill: impl FnOnce(&mut BufWriter<&File>) -> io::Result<()>) -> io::Result<()> {
        if self.is_stream {
            return filled(&self.open_to_append()?, fill);
        }
        self.replace_with(&staged(self.folder(), fill)?)
    }

    /// Replaces this file with the complete file `new`, which must be on the same file system.
    pub fn replace_with(&self, new: &Path) -> io::Result<()> {
        fs::create_dir_all(self.folder())?;
        let mut list = Checksums::open(self.folder(), true)?;
        let allowed = match self.author_in(&list).may_replace(self.name()) {
            Err(_) if self.path.is_file() && checksum(&self.path) == checksum(new) => Ok(()),
            allowed => allowed,
        };
        if allowed.is_ok() {
            list.expect(self.name(), new);
        }
        list.save().and(allowed)?;
        fs::rename(new, &self.path)
    }

    /// Appends either all of `bytes` or none. Other writers may append to the file too.
    pub fn append(&self, bytes: &[u8]) -> io::Result<()> {
        if self.is_stream {
            return self.write(bytes);
        }
        fs::create_dir_all(self.folder())?;
        let mut list = Checksums::open(self.folder(), false)?;
        let is_listed = list.is_unchanged(self.name()) == Some(true);
        let mut file = self.open_to_append()?;
        let length = file.metadata()?.len();
        file.write_all(&self.redacted(bytes))
            .inspect_err(|_| drop(file.set_len(length)))?;
        if is_listed {
            list.expect(self.name(), &self.path);
            list.save()?;
        }
        Ok(())
    }

    /// Removes the file only if Trial wrote it and nobody has edited it.
    pub fn remove(&self) -> io::Result<()> {
        if self.is_stream || !self.folder().is_dir() {
            return Ok(());
        }
        let mut list = Checksums::open(self.folder(), false)?;
        match self.author_in(&list) {
            Author::Edited | Author::Other => return Ok(()),
            Author::Trial => fs::remove_file(&self.path)?,
            Author::Nobody => {}
        }
        if list.forget(self.name()) { list.save() } else { Ok(()) }
    }

    /// Moves the file to another path, even if Trial did not write it.
    pub fn move_to(&self, to: &Path) -> io::Result<()> {
        fs::create_dir_all(folder_of(to))?;
        fs::rename(&self.path, to)?;
        self.remove()
    }

    /// Redacts secrets, except in files that contain a scenario, including a hunt's corpus. Those already have
    /// placeholders for secrets, and must stay runnable even if another value was mistaken for a secret.
    fn redacted<'a>(&self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        let has_scenario = self.format == Format::Shrunk
            || self.path.ends_with("hunt.json")
            || self.path.extension().is_some_and(|extension| extension == "toml");
        match str::from_utf8(bytes).ok().filter(|_| !has_scenario).map(redact) {
            Some(Cow::Owned(text)) => text.into_bytes().into(),
            _ => bytes.into(),
        }
    }

    fn open_to_append(&self) -> io::Result<File> {
        let open = || File::options().append(true).create(true).open(&self.path);
        standard_stream(&self.path).map_or_else(open, Ok)
    }

    fn folder(&self) -> &Path {
        folder_of(&self.path)
    }

    fn name(&self) -> &Path {
        Path::new(self.path.file_name().unwrap_or_default())
    }
}

/// Atomically creates a file that then belongs to the user. Fails with [`io::ErrorKind::AlreadyExists`] if `path`
/// exists.
pub fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let new = staged(folder_of(path), |out| out.write_all(bytes))?;
    Ok(new.persist_noclobber(path)?)
}

/// Tests whether files can be created in `folder` or, if it does not exist, in its nearest existing ancestor.
pub fn probe(folder: &Path) -> io::Result<()> {
    let existing = folder.ancestors().find(|folder| folder.exists());
    temporary(existing.unwrap_or(Path::new("."))).map(drop)
}

fn folder_of(path: &Path) -> &Path {
    (path.parent().filter(|folder| !folder.as_os_str().is_empty())).unwrap_or(Path::new("."))
}

/// Writes a hidden temporary file with `fill`. The file is removed on drop unless it has been renamed.
fn staged(folder: &Path, fill: impl FnOnce(&mut BufWriter<&File>) -> io::Result<()>) -> io::Result<TempPath> {
    fs::create_dir_all(folder)?;
    let new = temporary(folder)?;
    filled(new.as_file(), fill)?;
    // Without the sync, a power loss could leave the new name with none of its bytes.
    new.as_file().sync_all()?;
    Ok(new.into_temp_path())
}

/// Creates a temporary file with default permissions, rather than the restrictive ones of other temporary files.
fn temporary(folder: &Path) -> io::Result<NamedTempFile> {
    (tempfile::Builder::new().prefix(".").suffix(".part")).make_in(folder, |path| File::create_new(path))
}

fn filled(file: &File, fill: impl FnOnce(&mut BufWriter<&File>) -> io::Result<()>) -> io::Result<()> {
    let mut out = BufWriter::new(file);
    fill(&mut out)?;
    out.flush()
}

/// Standard output or standard error, if `path` refers to the same file. Writing through a second handle to that file
/// would overwrite what the process prints.
#[cfg(unix)]
fn standard_stream(path: &Path) -> Option<File> {
    use std::os::fd::AsFd as _;
    use std::os::unix::fs::MetadataExt as _;

    let identity = |file: io::Result<fs::Metadata>| file.ok().map(|file| (file.dev(), file.ino()));
    let target = identity(fs::metadata(path))?;
    let streams = [io::stdout().as_fd(), io::stderr().as_fd()].map(|stream| stream.try_clone_to_owned());
    let mut streams = streams.into_iter().flatten().map(File::from);
    streams.find(|stream| identity(stream.metadata()) == Some(target))
}

#[cfg(not(unix))]
fn standard_stream(_: &Path) -> Option<File> {
    None
}
