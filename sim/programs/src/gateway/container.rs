//! What a command has if it runs from a container image.

use std::path::PathBuf;

/// A root of its own, with its user and its variables.
#[derive(Clone, Debug)]
pub struct Container {
    /// Commands with one name see the same files.
    pub name: String,
    /// The unpacked image.
    pub image: PathBuf,
    /// What a cached first start has written.
    pub first_start: Option<PathBuf>,
    /// Its user.
    pub uid: u32,
    /// Its primary group.
    pub gid: u32,
    /// Its supplementary groups.
    pub groups: Vec<u32>,
    /// Its volumes and bind mounts.
    pub mounts: Vec<Mount>,
    /// These take the place of the host's.
    pub variables: Vec<(String, String)>,
    /// How many of the command's first words are the image's. `${NAME}` is not replaced in those.
    pub words_of_image: usize,
    /// The signal that stops it.
    pub stop_signal: i32,
}

/// A volume or a bind mount.
#[derive(Clone, Debug)]
pub struct Mount {
    /// What is mounted.
    pub source: MountSource,
    /// Where.
    pub target: PathBuf,
    /// Whether writes fail.
    pub is_read_only: bool,
}

/// What a [`Mount`] shows.
#[derive(Clone, Debug)]
pub enum MountSource {
    /// The trial's volume of this name.
    Volume(String),
    /// A file or a folder of the host. Changes to it stay in the trial.
    Host(PathBuf),
}
