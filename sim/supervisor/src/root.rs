//! The types with which a caller describes a container's root file system.

use std::path::PathBuf;

/// The root file system of a container.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Root {
    /// Launches with the same name share a container. The first launch decides its `image`, `kept` and `mounts`.
    pub name: String,
    /// An unpacked container image, which is never changed. Its files belong to the supervisor's user.
    pub image: PathBuf,
    /// A folder of changes to start from, which [`Supervisor::keep_root`](crate::Supervisor::keep_root) saved for the
    /// same image and mounts.
    pub kept: Option<PathBuf>,
    /// The user that the program appears to run as.
    pub user: User,
    /// The signal that asks the program to stop.
    pub stop_signal: i32,
    /// The mounts, in any order.
    pub mounts: Vec<Mount>,
}

/// A user of a container. The default is root.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct User {
    pub uid: u32,
    /// The primary group.
    pub gid: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
}

/// A file or folder that is mounted over a path of the image.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mount {
    /// The path in the container, which is created if it is missing.
    pub target: PathBuf,
    pub source: Source,
    pub is_read_only: bool,
}

/// The source of a mount.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Source {
    /// The folder `volumes/NAME` in [`STATE`](crate::STATE). If empty, it is initialized with the image's contents at
    /// the target.
    Volume(String),
    /// A file or folder of the host. Changes are only visible within the trial. A missing or empty folder becomes a
    /// volume.
    Host(PathBuf),
    /// A folder that is empty whenever the container starts.
    Temporary,
}
