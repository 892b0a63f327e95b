//! The folder in which a container's files are kept for later trials.
//!
//! It holds plain files only. An overlay's own marks for removed files cannot be stored on another overlay.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::tree;

/// The paths that the container has removed from its image, each followed by a zero byte.
const REMOVED: &str = "removed";

/// The files that it has added to its image, or changed.
pub fn layer(kept: &Path) -> PathBuf {
    kept.join("layer")
}

pub fn volume(kept: &Path, index: usize) -> PathBuf {
    kept.join(format!("volume-{index}"))
}

/// For a bind mount that is no volume: the file, or a folder with a [`layer`] and removals of its own.
pub fn bind_mount(kept: &Path, index: usize) -> PathBuf {
    kept.join(format!("bind-{index}"))
}

/// Notes what `image` has and the container's `root` lacks. The [`layer`] has every folder in which they differ.
pub fn save_removals(kept: &Path, image: &Path, root: &Path) -> io::Result<()> {
    let mut removed = Vec::new();
    let mut folders = vec![PathBuf::new()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(image.join(&folder))? {
            let path = folder.join(entry?.file_name());
            if fs::symlink_metadata(root.join(&path)).is_err() {
                removed.push([path.as_os_str().as_bytes(), &[0]].concat());
            } else if is_folder(&layer(kept).join(&path)) && is_folder(&image.join(&path)) {
                folders.push(path);
            }
        }
    }
    removed.sort();
    fs::write(kept.join(REMOVED), removed.concat())
}

pub fn repeat_removals(kept: &Path, root: &Path) -> io::Result<()> {
    for path in fs::read(kept.join(REMOVED))?.split(|byte| *byte == 0) {
        let path = Path::new(OsStr::from_bytes(path));
        let Some((folder, name)) = path.parent().zip(path.file_name()) else {
            continue;
        };
        let path = root.join(tree::resolve(root, folder)?).join(name);
        if is_folder(&path) {
            fs::remove_dir_all(path)?;
        } else if fs::symlink_metadata(&path).is_ok() {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn is_folder(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_dir())
}
