//! Makes what containers mount: overlays, volumes and copies. They last for the trial.

use std::collections::BTreeMap;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::{kept, tree};
use crate::kernel::launcher::MOUNT_POINT;
use crate::kernel::setup::Setup;

/// The subfolder of the trial's folder for lasting files. Volumes are in it.
pub const STATE: &str = "state";
/// The subfolder for all else that containers mount.
const PRIVATE: &str = ".containers";
/// `userxattr` needs no privileges, `volatile` never syncs, and `xino` keeps the inode numbers of folders stable.
const OVERLAY_OPTIONS: &str = "userxattr,volatile,xino=on";

/// The paths that it returns are relative to the trial's folder.
pub struct Storage {
    folder: PathBuf,
    count: usize,
    /// What stands for each file or folder of the host. Containers that mount the same one see each other's changes.
    stand_ins: BTreeMap<PathBuf, PathBuf>,
    /// The supervisor's paths of the trees that it has made, whose inodes may have been those of other files.
    pub created: Vec<PathBuf>,
}

/// The path that the launcher has for one in the trial's folder.
pub fn inner(path: &Path) -> PathBuf {
    Path::new(MOUNT_POINT).join(path)
}

/// The layer that has the changes to an overlay.
pub fn upper_layer(overlay: &Path) -> PathBuf {
    overlay.with_file_name("upper")
}

impl Storage {
    pub fn new(folder: PathBuf) -> Storage {
        Storage {
            folder,
            count: 0,
            stand_ins: BTreeMap::new(),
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

    /// A writable view of a folder of the host, with the changes that were `kept`.
    pub fn overlay(&mut self, parent: &mut Setup<'_>, source: &Path, kept: Option<&Path>) -> io::Result<PathBuf> {
        let layers = kept.map(kept::layer).into_iter().chain([source.to_owned()]);
        let layers = layers.map(fs::canonicalize).collect::<io::Result<Vec<_>>>()?;
        let folder = self.new_folder(0o755)?;
        let overlay = folder.join("merged");
        if mount_overlay(parent, &inner(&overlay), &layers).is_err() {
            // An overlay, as in Docker, cannot hold an upper layer. tmpfs comes second, because before Linux 6.6 it
            // lacks the attributes with which a folder of the image can be replaced.
            parent.mount("tmpfs", &inner(&folder), "")?;
            mount_overlay(parent, &inner(&overlay), &layers).map_err(|cause| {
                io::Error::other(format!(
                    "this host refuses an overlay: {cause}\n  hint: use Linux 5.12 or newer, and a folder outside \
                     {MOUNT_POINT} that has no mounts below it"
                ))
            })?;
        }
        if let Some(kept) = kept {
            kept::repeat_removals(kept, &parent.outside(&inner(&overlay)))?;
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

    /// `contents` is what it holds if it becomes a volume, and `kept` has the changes to any other.
    pub fn stand_in(
        &mut self,
        parent: &mut Setup<'_>,
        source: &Path,
        contents: Option<&Path>,
        kept: Option<&Path>,
    ) -> io::Result<PathBuf> {
        let source = source.canonicalize().unwrap_or_else(|_| source.to_owned());
        if let Some(known) = self.stand_ins.get(&source) {
            return Ok(known.clone());
        }
        let path = if tree::is_vacant(&source) {
            let name = source.file_name().unwrap_or_default().display();
            self.volume(&format!("{name}@{}", self.stand_ins.len() + 1), contents)?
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
        self.stand_ins.insert(source, path.clone());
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
    // Links keep the host's paths, with their commas and colons, out of the options.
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
