//! What undoes a change of names. A disk has one log of them, and loses a suffix, so no impossible tree arises.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, Stat, lstat, renameat_with};

/// The paths are the supervisor's, and had no symbolic link among their folders when the change was made.
pub(super) enum Inverse {
    Remove(PathBuf),
    Restore(PathBuf, Removed),
    MoveBack {
        from: PathBuf,
        to: PathBuf,
        replaced: Option<Removed>,
    },
    /// The change stays, and so do all before it.
    None,
}

/// What a name stood for.
pub(super) enum Removed {
    /// Another link to it, which also keeps its inode from being reused.
    File(PathBuf),
    EmptyFolder(Box<Metadata>),
}

impl Removed {
    /// Keeps what is about to be removed from `path`. `spare` is an unused path that programs do not see.
    pub fn keep(path: &Path, spare: PathBuf) -> io::Result<Removed> {
        let metadata = fs::symlink_metadata(path)?;
        if metadata.is_dir() {
            return Ok(Removed::EmptyFolder(Box::new(metadata)));
        }
        fs::hard_link(path, &spare).map(|()| Removed::File(spare))
    }

    fn restore(&self, path: &Path, created: &mut Vec<Stat>) -> io::Result<()> {
        match self {
            Removed::File(spare) => fs::hard_link(spare, path),
            Removed::EmptyFolder(metadata) => {
                fs::create_dir(path)?;
                created.push(lstat(path)?);
                lchown(path, Some(metadata.uid()), Some(metadata.gid()))?;
                fs::set_permissions(path, metadata.permissions())
            }
        }
    }
}

impl Drop for Removed {
    fn drop(&mut self) {
        if let Removed::File(spare) = self {
            // Otherwise it goes with the trial's folder.
            let _ = fs::remove_file(spare);
        }
    }
}

impl Inverse {
    /// Whether it would affect `path`, or a change of `path` would affect it.
    pub fn concerns(&self, path: &Path) -> bool {
        let is_related = |own: &Path| own.starts_with(path) || path.starts_with(own);
        match self {
            Inverse::Remove(own) | Inverse::Restore(own, _) => is_related(own),
            Inverse::MoveBack { from, to, .. } => is_related(from) || is_related(to),
            Inverse::None => false,
        }
    }

    /// It never replaces a file. A folder that it has to make is added to `created`.
    pub fn apply(&self, created: &mut Vec<Stat>) -> io::Result<()> {
        match self {
            Inverse::Remove(path) if fs::symlink_metadata(path)?.is_dir() => fs::remove_dir(direct(path)?),
            Inverse::Remove(path) => fs::remove_file(direct(path)?),
            Inverse::Restore(path, removed) => removed.restore(direct(path)?, created),
            Inverse::MoveBack { from, to, replaced } => {
                renameat_with(CWD, direct(to)?, CWD, direct(from)?, RenameFlags::NOREPLACE)?;
                replaced.iter().try_for_each(|replaced| replaced.restore(to, created))
            }
            Inverse::None => Err(io::ErrorKind::Unsupported.into()),
        }
    }
}

/// Refuses a path with a symbolic link among its folders, because that may lead out of the trial.
pub(super) fn direct(path: &Path) -> io::Result<&Path> {
    match path.parent() {
        Some(folder) if folder.canonicalize()? == folder => Ok(path),
        _ => Err(io::ErrorKind::InvalidInput.into()),
    }
}
