//! How a caller describes a program's own root file system.

use std::path::PathBuf;

/// The root file system of a container.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Root {
    /// Launches with the same name share a container. The first one decides its `image`, `kept` and `mounts`.
    pub name: String,
    /// An unpacked container image, which is never changed. Its files belong to the supervisor's user.
    pub image: PathBuf,
    /// What [`Supervisor::keep_root`](crate::Supervisor::keep_root) has written for the same image and mounts.
    pub kept: Option<PathBuf>,
    /// Who the program appears to run as.
    pub user: User,
    /// The signal that asks it to stop.
    pub stop_signal: i32,
    /// In any order.
    pub mounts: Vec<Mount>,
}

/// A user of a container. The default is root.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct User {
    /// The user's id.
    pub uid: u32,
    /// The primary group.
    pub gid: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
}

/// A file or folder that covers a path of the image.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mount {
    /// The path in the container, which is created if it is missing.
    pub target: PathBuf,
    /// What is there.
    pub source: Source,
    /// Whether writes fail.
    pub is_read_only: bool,
}

/// What a mount holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Source {
    /// The folder `volumes/NAME` in [`STATE`](crate::STATE). If it is empty, it gets what the image has at the target.
    Volume(String),
    /// A file or folder of the host. Changes stay in the trial. A missing or empty folder becomes a volume.
    Host(PathBuf),
    /// A folder that is empty whenever the container starts.
    Temporary,
}
