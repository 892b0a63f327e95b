//! Undoes creations, removals and renames. A disk has a single log of them and only loses a suffix of it, so the
//! resulting tree is always one that existed.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, Stat, lstat, renameat_with};

/// The operation that undoes a name change. Its paths are as the supervisor sees them, and had no symbolic links among
/// their parent folders when the change was made.
pub(super) enum NameUndo {
    Remove(PathBuf),
    Restore(PathBuf, Removed),
    MoveBack {
        from: PathBuf,
        to: PathBuf,
        replaced: Option<Removed>,
    },
    /// The change cannot be undone, and so neither can any earlier one.
    None,
}

/// A removed file or folder, kept so that it can be restored.
pub(super) enum Removed {
    /// A spare hard link to the file, which also keeps its inode from being reused.
    File(PathBuf),
    EmptyFolder(Box<Metadata>),
}

impl Removed {
    /// Preserves the file or folder that is about to be removed from `path`. `spare` is an unused path that programs
    /// cannot see.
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
            // If this fails, the link is removed along with the trial's folder.
            let _ = fs::remove_file(spare);
        }
    }
}

impl NameUndo {
    /// Whether this operation would affect `path`, or be affected by a change to `path`.
    pub fn concerns(&self, path: &Path) -> bool {
        let is_related = |undo_path: &Path| undo_path.starts_with(path) || path.starts_with(undo_path);
        match self {
            NameUndo::Remove(undo_path) | NameUndo::Restore(undo_path, _) => is_related(undo_path),
            NameUndo::MoveBack { from, to, .. } => is_related(from) || is_related(to),
            NameUndo::None => false,
        }
    }

    /// Performs the undo, never replacing an existing file. Folders that it recreates are added to `created`.
    pub fn apply(&self, created: &mut Vec<Stat>) -> io::Result<()> {
        match self {
            NameUndo::Remove(path) if fs::symlink_metadata(path)?.is_dir() => fs::remove_dir(without_symlinks(path)?),
            NameUndo::Remove(path) => fs::remove_file(without_symlinks(path)?),
            NameUndo::Restore(path, removed) => removed.restore(without_symlinks(path)?, created),
            NameUndo::MoveBack { from, to, replaced } => {
                renameat_with(
                    CWD,
                    without_symlinks(to)?,
                    CWD,
                    without_symlinks(from)?,
                    RenameFlags::NOREPLACE,
                )?;
                replaced.iter().try_for_each(|replaced| replaced.restore(to, created))
            }
            NameUndo::None => Err(io::ErrorKind::Unsupported.into()),
        }
    }
}

/// Rejects a path that has a symbolic link among its parent folders, because the link may lead out of the trial.
pub(super) fn without_symlinks(path: &Path) -> io::Result<&Path> {
    match path.parent() {
        Some(folder) if folder.canonicalize()? == folder => Ok(path),
        _ => Err(io::ErrorKind::InvalidInput.into()),
    }
}
