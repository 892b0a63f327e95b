//! Containers: programs with a root file system of their own.
//!
//! A container is created once per trial, as an overlay of its image. The overlay is mounted in the namespace of the
//! launcher's parent, the process from which all programs are forked. Each program that enters the container gets a
//! copy of that namespace, binds the mounts, and makes the overlay its root.

mod kept;
mod storage;
pub mod tree;

use std::fs::Metadata;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use rustix::fs::Timespec;

use crate::kernel::filter;
use crate::kernel::launcher::MOUNT_POINT;
use crate::kernel::setup::Setup;
use crate::root::{Mount, Root, Source};
pub use storage::{STATE, Storage};
use storage::{launcher_path, upper_layer};

/// The subfolder of the trial's folder for temporary files, which snapshots include. Each container has its own.
pub const TEMPORARY: &str = "tmp";
const DEVICES: [&str; 6] = [
    "/dev/null",
    "/dev/zero",
    "/dev/full",
    "/dev/random",
    "/dev/urandom",
    "/dev/tty",
];
/// The links in `/dev`, each with its target in `/proc/self`.
pub const DEVICE_LINKS: [(&str, &str); 4] = [("fd", "fd"), ("stdin", "fd/0"), ("stdout", "fd/1"), ("stderr", "fd/2")];
/// Files that Docker adds to a container. The supervisor supplies their contents, but programs first check that they
/// exist.
const ADDED_FILES: [&str; 4] = ["/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/.dockerenv"];

/// A container's file system. Paths are relative to the trial's folder unless noted.
pub struct Container {
    pub name: String,
    /// The kernel's id, in the programs' namespace, of the process that appears as process 1.
    pub first_process: Option<i32>,
    pub temporary: PathBuf,
    /// The image's path on the host.
    image: PathBuf,
    overlay: PathBuf,
    devices: PathBuf,
    /// Sorted so that each mount comes before the mounts below it.
    mounts: Vec<Mounted>,
}

struct Mounted {
    given: Mount,
    /// The absolute target, without symbolic links.
    target: PathBuf,
    /// Where the mount's contents are stored. For a read-only host file, which needs no copy, this is its absolute
    /// path.
    storage: PathBuf,
}

impl Container {
    pub fn create(root: &Root, storage: &mut Storage, parent: &mut Setup<'_>) -> io::Result<Container> {
        let overlay = storage
            .overlay(parent, &root.image, root.kept.as_deref())
            .map_err(failed_to("mount", &root.image))?;
        let top = parent.outside(&launcher_path(&overlay));
        for file in ADDED_FILES {
            tree::ensure_file(&top.join(tree::resolve(&top, file.as_ref())?))?;
        }
        tree::ensure_folder(&top.join(tree::resolve(&top, "/tmp".as_ref())?), 0o1777)?;
        let devices = storage.new_folder(0o755)?;
        for (name, target) in DEVICE_LINKS {
            symlink(
                Path::new("/proc/self").join(target),
                parent.outside(&launcher_path(&devices)).join(name),
            )?;
        }

        let mut targets = Vec::new();
        for mount in &root.mounts {
            let target = tree::resolve(&top, &mount.target).map_err(failed_to("mount", &mount.target))?;
            targets.push((target, mount));
        }
        // Skip a mount on /dev/shm, which would hide the trial's folder. Deployments only add one to get more space.
        targets.retain(|(target, _)| Path::new("/").join(target) != Path::new(MOUNT_POINT));
        targets.sort_by(|(one, _), (other, _)| one.cmp(other));
        let mut mounts = Vec::new();
        for (index, (target, mount)) in targets.into_iter().enumerate() {
            let kept = root.kept.as_ref().map(|kept| kept::volume(kept, index));
            let stored = match &mount.source {
                _ if target.as_os_str().is_empty() => Err(io::Error::other("it would cover the whole image")),
                Source::Volume(name) => storage.volume(name, Some(&kept.unwrap_or_else(|| top.join(&target)))),
                Source::Host(source) if mount.is_read_only && source.is_file() => source.canonicalize(),
                Source::Host(source) => {
                    let changes = root.kept.as_ref().map(|kept| kept::bind_mount(kept, index));
                    let changes = changes.filter(|changes| changes.exists());
                    storage.substitute(parent, source, kept.as_deref(), changes.as_deref())
                }
                Source::Temporary => storage.new_folder(0o1777),
            };
            mounts.push(Mounted {
                given: mount.clone(),
                target: Path::new("/").join(target),
                storage: stored.map_err(failed_to("mount", &mount.target))?,
            });
        }
        Ok(Container {
            name: root.name.clone(),
            first_process: None,
            temporary: storage.new_folder(0o1777)?,
            image: root.image.clone(),
            overlay,
            devices,
            mounts,
        })
    }

    pub fn empty_temporary_mounts(&mut self, storage: &mut Storage) -> io::Result<()> {
        for mount in &mut self.mounts {
            if mount.given.source == Source::Temporary {
                mount.storage = storage.new_folder(0o1777)?;
            }
        }
        Ok(())
    }

    /// Moves a new process into the container, and creates its working directory.
    pub fn enter(&mut self, child: &mut Setup<'_>, directory: Option<&Path>) -> io::Result<()> {
        let root = launcher_path(&self.overlay);
        child.unshare_mounts()?;
        bind(child, &root, &launcher_path(&self.devices), "/dev".as_ref(), 0)?;
        let kernel_paths = DEVICES.into_iter().chain(["/proc", "/sys"]).map(Path::new);
        for path in kernel_paths.filter(|path| path.exists()) {
            bind(child, &root, path, path, libc::MS_REC)?;
        }
        bind(child, &root, MOUNT_POINT.as_ref(), MOUNT_POINT.as_ref(), 0)?;
        bind(
            child,
            &root,
            &launcher_path(&self.temporary),
            &launcher_path(TEMPORARY.as_ref()),
            0,
        )?;
        for mount in &mut self.mounts {
            mount.target = bind(child, &root, &launcher_path(&mount.storage), &mount.given.target, 0)?;
        }
        if let Some(directory) = directory {
            let top = child.outside(&root);
            tree::resolve(&top, directory)
                .and_then(|resolved| tree::ensure_folder(&top.join(resolved), 0o755))
                .map_err(failed_to("create", directory))?;
        }
        child.pivot(&root)?;
        for mount in self.mounts.iter().filter(|mount| mount.given.is_read_only) {
            child.make_read_only(&mount.target)?;
        }
        child.set_umask(0o022)?;
        child.limit_capabilities()?;
        Ok(child.add_filter(&filter::for_containers())?)
    }

    pub fn mount_points(&self) -> impl Iterator<Item = &PathBuf> {
        self.mounts.iter().map(|mount| &mount.target)
    }

    /// Saves the container's changes to its image and mounts in `to`. `folder` is the trial's folder as seen in the
    /// mount namespace of the launcher's parent.
    pub fn keep(&self, folder: &Path, to: &Path, time: &dyn Fn(&Metadata) -> Timespec) -> io::Result<()> {
        let copy = |from: &Path, to: &Path| {
            let from = folder.join(tree::resolve(folder, from)?);
            tree::unlock(&from);
            tree::copy(&from, to, time)
        };
        let copy_changes = |overlay: &Path, source: &Path, to: &Path| {
            copy(&upper_layer(overlay), &kept::layer(to))?;
            kept::save_removals(to, source, &folder.join(overlay))
        };
        copy_changes(&self.overlay, &self.image, to)?;
        for (index, Mounted { given, storage, .. }) in self.mounts.iter().enumerate() {
            match &given.source {
                _ if storage.starts_with(STATE) => copy(storage, &kept::volume(to, index))?,
                _ if given.is_read_only => {}
                Source::Host(source) if source.is_dir() => copy_changes(storage, source, &kept::bind_mount(to, index))?,
                Source::Host(_) => copy(storage, &kept::bind_mount(to, index))?,
                Source::Volume(_) | Source::Temporary => {}
            }
        }
        Ok(())
    }

    /// Whether the container is sure to hold only its image's files: it has no mounts, and no process has run in it.
    pub fn is_pristine(&self) -> bool {
        self.first_process.is_none() && self.mounts.is_empty()
    }

    /// Maps a container path inside a volume to a path in the trial's folder.
    pub fn volume_path(&self, path: &Path) -> Option<PathBuf> {
        let (mount, rest) = self.mount_of(path)?;
        mount
            .storage
            .starts_with(STATE)
            .then(|| mount.storage.iter().chain(rest).collect())
    }

    /// Maps a container path inside a bind mount to the original path on the host.
    pub fn host_path(&self, path: &Path) -> Option<PathBuf> {
        let (mount, rest) = self.mount_of(path)?;
        match &mount.given.source {
            Source::Host(source) if !mount.storage.starts_with(STATE) => Some(source.iter().chain(rest).collect()),
            _ => None,
        }
    }

    /// Whether `path` is on a temporary mount, which a restart empties.
    pub fn is_temporary(&self, path: &Path) -> bool {
        self.mount_of(path)
            .is_some_and(|(mount, _)| mount.given.source == Source::Temporary)
    }

    fn mount_of<'a>(&self, path: &'a Path) -> Option<(&Mounted, &'a Path)> {
        self.mounts.iter().rev().find_map(|mount| {
            let rest = path
                .strip_prefix(&mount.target)
                .or_else(|_| path.strip_prefix(&mount.given.target));
            Some((mount, rest.ok()?))
        })
    }
}

/// Bind-mounts `source` at `target` below the future `root`, and returns `target` with symbolic links resolved.
fn bind(child: &mut Setup<'_>, root: &Path, source: &Path, target: &Path, flags: u64) -> io::Result<PathBuf> {
    let top = child.outside(root);
    let mut mount = || {
        let resolved = tree::resolve(&top, target)?;
        if child.outside(source).is_dir() {
            tree::ensure_folder(&top.join(&resolved), 0o755)?;
        } else {
            tree::ensure_file(&top.join(&resolved))?;
        }
        child.bind(source, &root.join(&resolved), flags)?;
        Ok(Path::new("/").join(resolved))
    };
    mount().map_err(failed_to("mount", target))
}

fn failed_to(action: &str, path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |cause| io::Error::other(format!("failed to {action} {}: {cause}", path.display()))
}
