//! A disk's settings and the events that it reports. Paths are relative to the disk's folder.

use std::path::PathBuf;

use crate::clock::Nanos;

#[derive(Clone, Copy, Default, Debug)]
pub struct DiskSettings {
    /// How long a sync takes if it has anything to write.
    pub sync_time: Nanos,
    /// Syncs that have anything to write never complete.
    pub is_stuck: bool,
    /// Calls that grow a file fail with ENOSPC.
    pub is_full: bool,
    /// All changes and syncs fail with EIO.
    pub is_failing: bool,
    /// Each change is reported before any thread continues.
    pub is_watched: bool,
    /// Undo data is kept for each change. Must be set before the first change.
    pub may_lose_power: bool,
    /// A power loss may also undo creations, removals and renames. Must be set before the first change.
    pub loses_names: bool,
    /// After a power loss, a replaced file has either its old or its new contents, as with the ext4 option of this
    /// name.
    pub auto_da_alloc: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskEvent {
    /// A system call made this change.
    Changed(FileChange),
    /// A change was rejected with ENOSPC.
    Full(FileChange),
    /// A change was rejected with EIO.
    Failed(FileChange),
    /// A sync has made changes durable. For the whole disk, the path is `.`.
    Synced(PathBuf),
    /// A sync has failed with EIO.
    SyncFailed(PathBuf),
}

/// The effect of one system call on a file or folder.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileChange {
    /// The file's path at the time of the call.
    pub path: PathBuf,
    pub kind: ChangeKind,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChangeKind {
    Write {
        offset: u64,
        length: u64,
    },
    /// Changes the file's size, in bytes.
    Resize {
        from: u64,
        to: u64,
    },
    Create,
    Remove,
    Rename {
        to: PathBuf,
    },
}

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Loss {
    /// The undone changes, earliest first.
    pub undone: Vec<Undone>,
    /// The files that were left intact because they are mapped, shared with a running host, or linked from outside the
    /// disk.
    pub unchecked: Vec<PathBuf>,
    /// The first `unchecked` file that was left intact only because another host also wrote to it.
    pub shared: Option<PathBuf>,
}

/// The data that one file lost, or one name change that was undone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Undone {
    /// The earliest change that was fully or partly undone.
    pub first: FileChange,
    /// When `first` was made.
    pub time: Nanos,
    /// The number of system calls that were undone.
    pub calls: u64,
    /// The number of written bytes that were lost.
    pub bytes: u64,
}
