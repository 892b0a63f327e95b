//! The container of a command that runs from an image.

use std::path::PathBuf;

/// A private root file system, with its user and its variables.
#[derive(Clone, Debug)]
pub struct Container {
    /// Commands whose containers have the same name see the same files.
    pub name: String,
    /// The unpacked image.
    pub image: PathBuf,
    /// The folder with the files that a cached first start wrote.
    pub first_start: Option<PathBuf>,
    pub uid: u32,
    pub gid: u32,
    /// The supplementary group ids.
    pub groups: Vec<u32>,
    pub mounts: Vec<Mount>,
    /// The container's environment, which replaces the host's.
    pub variables: Vec<(String, String)>,
    /// The number of leading words in the command that come from the image. `${NAME}` is not replaced in them.
    pub image_arg_count: usize,
    pub stop_signal: i32,
}

/// A volume or a bind mount.
#[derive(Clone, Debug)]
pub struct Mount {
    pub source: MountSource,
    /// The mount point inside the container.
    pub target: PathBuf,
    pub is_read_only: bool,
}

#[derive(Clone, Debug)]
pub enum MountSource {
    /// The trial's volume of this name.
    Volume(String),
    /// A file or a folder of the host. Changes to it are only visible inside the trial.
    Host(PathBuf),
}
