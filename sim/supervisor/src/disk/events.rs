//! How a disk is set, and what it reports. Paths are relative to the disk's folder.

use std::path::PathBuf;

use crate::clock::Nanos;

/// How a disk behaves.
#[derive(Clone, Copy, Default, Debug)]
pub struct DiskSettings {
    /// How long a sync takes, unless it has nothing to do.
    pub sync_time: Nanos,
    /// No such sync ends.
    pub is_stuck: bool,
    /// Calls that grow a file fail with ENOSPC.
    pub is_full: bool,
    /// All changes and syncs fail with EIO.
    pub is_failing: bool,
    /// Each change is reported before any thread runs on.
    pub is_watched: bool,
    /// What undoes each change is kept. It must be set before the first.
    pub may_lose_power: bool,
    /// A power loss may also undo changes of names. It too must be set before the first.
    pub loses_names: bool,
    /// A power loss leaves a replaced file as the old or the new one, as ext4's option of this name does.
    pub auto_da_alloc: bool,
}

/// What happens on a disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskEvent {
    /// A call has made this change.
    Changed(FileChange),
    /// This change has failed with ENOSPC.
    Full(FileChange),
    /// This change has failed with EIO.
    Failed(FileChange),
    /// A sync has made changes durable. For the whole disk, the path is `.`.
    Synced(PathBuf),
    /// A sync has failed with EIO.
    SyncFailed(PathBuf),
}

/// What one call does to a file or a folder.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileChange {
    /// The name that it has at the call.
    pub path: PathBuf,
    /// What the call does.
    pub kind: ChangeKind,
}

/// The kinds of [`FileChange`].
#[derive(Clone, PartialEq, Eq, Debug)]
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
    Rename { to: PathBuf },
}

/// What a power loss has done.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Loss {
    /// The earliest first.
    pub undone: Vec<Undone>,
    /// The files that were spared: they are mapped, shared with a living host, or have a name outside the disk.
    pub unchecked: Vec<PathBuf>,
    /// The first of them that only another host's writes have saved.
    pub shared: Option<PathBuf>,
}

/// What one file has lost, or one change of names that was undone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Undone {
    /// The earliest change that was undone, if only in part.
    pub first: FileChange,
    /// When that was made.
    pub time: Nanos,
    /// How many calls were undone.
    pub calls: u64,
    /// How many of the bytes that they wrote are gone.
    pub bytes: u64,
}
