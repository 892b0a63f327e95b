//! What real programs do to their disks, and what a power loss undoes. Paths are relative to `TRIAL_STATE`.

use core::fmt;
use core::hash::{Hash, Hasher};

use reports::numbers::counted;
use serde::{Deserialize, Serialize};

/// What happens on the disk of a real program.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum DiskEvent {
    /// A call has changed a file or a name.
    Changed(FileChange),
    /// A sync has made changes durable. For the whole disk, the `path` is `.`.
    Synced { path: String },
    /// A fault has refused a `change`: with ENOSPC if the disk `is_full`, otherwise with EIO.
    Refused { change: FileChange, is_full: bool },
    /// The sync of a `path` has failed with EIO.
    SyncFailed { path: String },
    /// A power loss has `undone` changes. The `unchecked` files were spared, because they are mapped or shared.
    PowerLost {
        undone: Vec<Undone>,
        unchecked: Vec<String>,
    },
}

/// What one call does to a file or a folder.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FileChange {
    /// The name that it has at the call.
    pub path: String,
    /// What the call does.
    pub kind: ChangeKind,
}

/// The kinds of [`FileChange`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ChangeKind {
    /// It writes `length` bytes at an `offset`.
    Write { offset: u64, length: u64 },
    /// It changes the size `from` one number of bytes `to` another.
    Resize { from: u64, to: u64 },
    /// It creates the name.
    Create,
    /// It removes the name.
    Remove,
    /// It moves the file `to` another path.
    Rename { to: String },
}

/// What one file has lost, or one change of names that was undone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Undone {
    /// The earliest change that was undone, if only in part.
    pub first: FileChange,
    /// When that was made, in nanoseconds.
    pub time: u64,
    /// How many calls were undone.
    pub calls: u64,
    /// How many of the bytes that they wrote are gone.
    pub bytes: u64,
}

impl FileChange {
    /// A change of the file at `path`.
    pub fn new(path: String, kind: ChangeKind) -> FileChange {
        FileChange { path, kind }
    }
}

impl Undone {
    /// Takes the fields in their order.
    pub fn new(first: FileChange, time: u64, calls: u64, bytes: u64) -> Undone {
        Undone {
            first,
            time,
            calls,
            bytes,
        }
    }
}

/// Only the kind enters a trial's digest, because `cp` and others visit files in the order of their inodes.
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

/// A file's name may have line breaks and escape sequences.
fn quoted(path: &str) -> String {
    format!("`{}`", path.escape_debug())
}
