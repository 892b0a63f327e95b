//! The layout of the folder in which a container's files are saved for later trials.
//!
//! The folder holds only plain files, because overlayfs whiteouts cannot be stored on another overlay.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::tree;

/// The file that lists the paths that the container removed from its image, each followed by a zero byte.
const REMOVED: &str = "removed";

/// The subfolder with the files that the container added or changed.
pub fn layer(kept: &Path) -> PathBuf {
    kept.join("layer")
}

pub fn volume(kept: &Path, index: usize) -> PathBuf {
    kept.join(format!("volume-{index}"))
}

/// The saved state of a bind mount that is not a volume: a file, or a folder with its own [`layer`] and removals.
pub fn bind_mount(kept: &Path, index: usize) -> PathBuf {
    kept.join(format!("bind-{index}"))
}

/// Records the paths that are in `image` but not in the container's `root`. Only folders in the [`layer`] need to be
/// searched.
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
