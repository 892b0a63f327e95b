//! Creates the storage that containers mount: overlays, volumes and copies of files. It lasts until the trial ends.

use std::collections::BTreeMap;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::{kept, tree};
use crate::kernel::launcher::MOUNT_POINT;
use crate::kernel::setup::Setup;

/// The subfolder of the trial's folder for persistent files, including volumes.
pub const STATE: &str = "state";
/// The subfolder for everything else that containers mount.
const PRIVATE: &str = ".containers";
/// `userxattr` needs no privileges, `volatile` never syncs, and `xino` keeps the inode numbers of folders stable.
const OVERLAY_OPTIONS: &str = "userxattr,volatile,xino=on";

/// Allocates container storage. The paths that it returns are relative to the trial's folder.
pub struct Storage {
    folder: PathBuf,
    count: usize,
    /// The writable substitute for each mounted host path. Containers that mount the same path see each other's
    /// changes.
    substitutes: BTreeMap<PathBuf, PathBuf>,
    /// The trees created so far, as the supervisor's paths. Their files may reuse the inodes of deleted files, so the
    /// supervisor must drop its state for those inodes.
    pub created: Vec<PathBuf>,
}

/// Converts a path relative to the trial's folder to the launcher's absolute path.
pub fn launcher_path(path: &Path) -> PathBuf {
    Path::new(MOUNT_POINT).join(path)
}

/// The overlay's upper layer, which holds its changes.
pub fn upper_layer(overlay: &Path) -> PathBuf {
    overlay.with_file_name("upper")
}

impl Storage {
    pub fn new(folder: PathBuf) -> Storage {
        Storage {
            folder,
            count: 0,
            substitutes: BTreeMap::new(),
            created: Vec::new(),
        }
    }

    pub fn new_folder(&mut self, mode: u32) -> io::Result<PathBuf> {
        self.count += 1;
        let path = Path::new(PRIVATE).join(self.count.to_string());
        tree::ensure_folder(&self.folder.join(&path), mode)?;
        self.created.push(self.folder.join(&path));
        Ok(path)
    }

    /// Mounts a writable view of a host folder, with the saved changes in `kept` applied.
    pub fn overlay(&mut self, parent: &mut Setup<'_>, source: &Path, kept: Option<&Path>) -> io::Result<PathBuf> {
        let layers = kept.map(kept::layer).into_iter().chain([source.to_owned()]);
        let layers = layers.map(fs::canonicalize).collect::<io::Result<Vec<_>>>()?;
        let folder = self.new_folder(0o755)?;
        let overlay = folder.join("merged");
        if mount_overlay(parent, &launcher_path(&overlay), &layers).is_err() {
            // The upper layer cannot itself be on an overlay, as it is inside Docker, so retry on tmpfs. tmpfs is only
            // the fallback because before Linux 6.6 it lacks the extended attributes needed to replace a folder of the
            // image.
            parent.mount("tmpfs", &launcher_path(&folder), "")?;
            mount_overlay(parent, &launcher_path(&overlay), &layers).map_err(|cause| {
                io::Error::other(format!(
                    "this host refuses an overlay: {cause}\n  hint: use Linux 5.12 or newer, and a folder outside \
                     {MOUNT_POINT} that has no mounts below it"
                ))
            })?;
        }
        if let Some(kept) = kept {
            kept::repeat_removals(kept, &parent.outside(&launcher_path(&overlay)))?;
        }
        Ok(overlay)
    }

    pub fn volume(&mut self, name: &str, contents: Option<&Path>) -> io::Result<PathBuf> {
        let volumes = Path::new(STATE).join("volumes");
        let path = tree::resolve(&self.folder, &volumes.join(name))?;
        if !path.starts_with(&volumes) || path == volumes {
            return Err(io::Error::other(format!("`{name}` is not the name of a volume")));
        }
        let outer = self.folder.join(&path);
        if tree::is_vacant(&outer) {
            tree::ensure_folder(&outer, 0o755)?;
            if let Some(contents) = contents.filter(|contents| contents.is_dir()) {
                tree::copy(contents, &outer, &tree::modified)?;
            }
            self.created.push(outer);
        }
        Ok(path)
    }

    /// Returns the writable substitute for the host path `source`. If that becomes a volume, `contents` initializes it.
    /// Otherwise `kept` holds saved changes to apply.
    pub fn substitute(
        &mut self,
        parent: &mut Setup<'_>,
        source: &Path,
        contents: Option<&Path>,
        kept: Option<&Path>,
    ) -> io::Result<PathBuf> {
        let source = source.canonicalize().unwrap_or_else(|_| source.to_owned());
        if let Some(known) = self.substitutes.get(&source) {
            return Ok(known.clone());
        }
        let path = if tree::is_vacant(&source) {
            let name = source.file_name().unwrap_or_default().display();
            self.volume(&format!("{name}@{}", self.substitutes.len() + 1), contents)?
        } else if fs::metadata(&source)?.is_dir() {
            self.overlay(parent, &source, kept)?
        } else if source.is_file() {
            let copy = self.new_folder(0o755)?.join("file");
            tree::copy(kept.unwrap_or(&source), &self.folder.join(&copy), &tree::modified)?;
            copy
        } else {
            return Err(io::Error::other(format!(
                "{} is neither a file nor a folder\n  hint: remove this mount; a trial cannot reach the host's sockets \
                 or devices",
                source.display()
            )));
        };
        self.substitutes.insert(source, path.clone());
        Ok(path)
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        if self.count > 0 {
            tree::unlock(&self.folder);
        }
    }
}

fn mount_overlay(parent: &mut Setup<'_>, overlay: &Path, layers: &[PathBuf]) -> io::Result<()> {
    let upper = upper_layer(overlay);
    let work = overlay.with_file_name("work");
    let mode = fs::metadata(&layers[0])?.mode() | 0o700;
    for folder in [overlay, &upper, &work] {
        tree::ensure_folder(&parent.outside(folder), mode)?;
    }
    // Refer to the layers through symbolic links, since host paths may contain commas and colons, which would break the
    // mount options.
    let mut links = Vec::new();
    for (index, layer) in layers.iter().enumerate() {
        let link = overlay.with_file_name(format!("lower-{index}"));
        symlink(layer, parent.outside(&link))?;
        links.push(link.display().to_string());
    }
    let options = format!(
        "lowerdir={},upperdir={},workdir={},{OVERLAY_OPTIONS}",
        links.join(":"),
        upper.display(),
        work.display()
    );
    Ok(parent.mount("overlay", overlay, &options)?)
}
