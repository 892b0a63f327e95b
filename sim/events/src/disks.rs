//! The disk operations of real programs, and the changes that a power loss undoes. Paths are relative to `TRIAL_STATE`.

use core::fmt;
use core::hash::{Hash, Hasher};

use reports::numbers::counted;
use serde::{Deserialize, Serialize};

/// An event on the disk of a real program.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum DiskEvent {
    /// A system call changed a file or a directory entry.
    Changed(FileChange),
    /// A sync made changes durable. `path` is `.` if the whole disk was synced.
    Synced { path: String },
    /// A fault rejected a change, with ENOSPC if `is_full` is set and otherwise with EIO.
    Refused { change: FileChange, is_full: bool },
    /// A sync of `path` failed with EIO.
    SyncFailed { path: String },
    /// A power loss reverted the changes in `undone`. The files in `unchecked` were left alone, because they are
    /// memory-mapped or shared.
    PowerLost {
        undone: Vec<Undone>,
        unchecked: Vec<String>,
    },
}

/// The effect of one system call on a file or directory.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FileChange {
    /// The file's path at the time of the call.
    pub path: String,
    pub kind: ChangeKind,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ChangeKind {
    /// Writes `length` bytes at `offset`.
    Write { offset: u64, length: u64 },
    /// Changes the file's size, in bytes.
    Resize { from: u64, to: u64 },
    /// Creates the directory entry.
    Create,
    /// Removes the directory entry.
    Remove,
    /// Moves the file to the path `to`.
    Rename { to: String },
}

/// The data that one file lost in a power loss, or one change of a directory entry that was reverted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Undone {
    /// The earliest change that was fully or partly undone.
    pub first: FileChange,
    /// The time of `first`, in nanoseconds.
    pub time: u64,
    /// The number of system calls that were undone.
    pub calls: u64,
    /// The number of written bytes that were lost.
    pub bytes: u64,
}

impl FileChange {
    pub fn new(path: String, kind: ChangeKind) -> FileChange {
        FileChange { path, kind }
    }
}

impl Undone {
    pub fn new(first: FileChange, time: u64, calls: u64, bytes: u64) -> Undone {
        Undone {
            first,
            time,
            calls,
            bytes,
        }
    }
}

/// Only the variant is hashed into a trial's digest. Paths would make it vary between runs, because tools such as `cp`
/// visit files in inode order.
impl Hash for DiskEvent {
    fn hash<H: Hasher>(&self, state: &mut H) {
        core::mem::discriminant(self).hash(state);
    }
}

/// Completes a sentence whose subject is the program.
impl fmt::Display for DiskEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DiskEvent::Changed(change) => write!(f, "made {change}"),
            DiskEvent::Synced { path } => write!(f, "synced {}", quoted(path)),
            DiskEvent::Refused { change, is_full: true } => write!(f, "got ENOSPC for {change}"),
            DiskEvent::Refused { change, is_full: false } => write!(f, "got EIO for {change}"),
            DiskEvent::SyncFailed { path } => write!(f, "got EIO for the sync of {}", quoted(path)),
            DiskEvent::PowerLost { undone, unchecked } => {
                match undone.first() {
                    Some(earliest) => write!(f, "lost power, which undid {}", earliest.first)?,
                    None => f.write_str("lost power, which undid nothing")?,
                }
                let calls: u64 = undone.iter().map(|file| file.calls).sum();
                if calls > 1 {
                    write!(f, " and {}", counted(calls - 1, "later change"))?;
                }
                match &unchecked[..] {
                    [] => Ok(()),
                    [only] => write!(f, " (not checked: {})", quoted(only)),
                    [first, rest @ ..] => write!(f, " (not checked: {} and {} more)", quoted(first), rest.len()),
                }
            }
        }
    }
}

impl fmt::Display for FileChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = quoted(&self.path);
        let bytes = |count: &u64| counted(*count, "byte");
        match &self.kind {
            ChangeKind::Write { offset, length } => {
                write!(f, "the write of {} at offset {offset} of {path}", bytes(length))
            }
            ChangeKind::Resize { from, to } if to < from => write!(f, "the truncation of {path} to {}", bytes(to)),
            ChangeKind::Resize { to, .. } => write!(f, "the extension of {path} to {}", bytes(to)),
            ChangeKind::Create => write!(f, "the creation of {path}"),
            ChangeKind::Remove => write!(f, "the removal of {path}"),
            ChangeKind::Rename { to } => write!(f, "the renaming of {path} to {}", quoted(to)),
        }
    }
}

/// Quotes and escapes a path, which may contain line breaks and escape sequences.
fn quoted(path: &str) -> String {
    format!("`{}`", path.escape_debug())
}
