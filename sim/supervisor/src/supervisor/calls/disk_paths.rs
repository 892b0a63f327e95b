//! Maps a program's descriptor or path to a location on its host's disk. No other disk code knows about the program's
//! mounts.
//!
//! The kernel resolves every path, so symbolic links and `..` are followed to their real targets.

use std::fs;
use std::os::fd::{OwnedFd, RawFd};
use std::path::{Path, PathBuf};

use rustix::fs::{OFlags, Stat, fstat, lstat, stat};
use rustix::io::{Errno, Result};

use crate::containers::DEVICE_LINKS;
use crate::disk::{DiskPath, Inode};
use crate::kernel::procfs::{self, link_to};
use crate::network::HostId;
use crate::supervisor::Supervisor;
use crate::supervisor::call::Call;

impl Supervisor {
    pub(super) fn host_of_disk(&self, call: &Call) -> HostId {
        self.programs[call.caller.program.0].host
    }

    /// The `stat` of the file that the calling thread names. The only supported flag is `NOFOLLOW`.
    pub(super) fn status(&self, call: &Call, directory: RawFd, path: &Path, flags: OFlags) -> Result<Stat> {
        let tracee = call.tracee();
        let outside = if self.container(call.caller.program).is_none() {
            procfs::locate(tracee, directory, path)
        } else if let Some(relative) = below_proc_self(path) {
            Path::new("/proc").join(tracee.0.to_string()).join(relative)
        } else {
            let path = procfs::absolute(tracee, directory, path).ok_or(Errno::BADF)?;
            return fstat(procfs::open_in(&procfs::root(tracee)?, &path, flags)?);
        };
        if flags.contains(OFlags::NOFOLLOW) {
            lstat(outside)
        } else {
            stat(outside)
        }
    }

    /// Converts a canonical path of the calling thread to the supervisor's path, if it is in the trial's folder or in a
    /// volume.
    fn outer_path(&self, call: &Call, inner: &Path) -> Option<PathBuf> {
        Some(match inner.strip_prefix(&self.launcher.folder) {
            Ok(shared) => self.folder.join(shared),
            Err(_) => self
                .folder
                .join(self.container(call.caller.program)?.volume_path(inner)?),
        })
    }

    /// The calling thread's path of an open file, if the file is in its container's writable layer or in a bind mount.
    pub(super) fn path_outside_volumes(&self, call: &Call, copy: &OwnedFd) -> Option<PathBuf> {
        self.container(call.caller.program)?;
        let inner = fs::read_link(link_to(copy)).ok()?;
        self.outer_path(call, &inner).is_none().then_some(inner)
    }

    /// The disk location of an open file or folder, whose `stat` is `file`.
    pub(super) fn location_of(&self, call: &Call, copy: &OwnedFd, file: &Stat) -> Option<DiskPath> {
        let inner = fs::read_link(link_to(copy)).ok()?;
        let location = self
            .disks
            .location(self.host_of_disk(call), self.outer_path(call, &inner)?)?;
        // Check that the path still names this file, since a descriptor outlives its name.
        (Inode::of(&lstat(&location.path).ok()?) == Inode::of(file)).then_some(location)
    }

    /// The staged location of an open file that has no name on the disk, such as one in `TMPDIR` or opened with
    /// `O_TMPFILE`. Moving it onto the disk later does not sync it.
    pub(super) fn staged_location(&self, call: &Call, copy: &OwnedFd) -> Option<DiskPath> {
        let host = self.host_of_disk(call);
        if !self.disks.settings(host).may_lose_power {
            return None;
        }
        let path = link_to(copy);
        let is_in_trial = self.outer_path(call, &fs::read_link(&path).ok()?).is_some();
        let name = PathBuf::new();
        is_in_trial.then_some(DiskPath { host, path, name })
    }

    /// The disk location of a directory entry, which need not exist. A final symbolic link is not followed.
    pub(super) fn location_of_entry(&self, call: &Call, directory: RawFd, path: &Path) -> Option<DiskPath> {
        let folder = open_path(call, directory, path.parent()?)?;
        let folder = self.location_of(call, &folder, &fstat(&folder).ok()?)?;
        self.disks.location(folder.host, folder.path.join(path.file_name()?))
    }
}

/// The part of `path` below `/proc/self`, including through the links in `/dev`. For the supervisor, `/proc/self` would
/// be the wrong process.
fn below_proc_self(path: &Path) -> Option<PathBuf> {
    if let Ok(relative) = path.strip_prefix("/proc/self") {
        return Some(relative.to_owned());
    }
    let device = path.strip_prefix("/dev").ok()?;
    DEVICE_LINKS.iter().find_map(|(name, target)| {
        let rest = device.strip_prefix(name).ok()?;
        Some(Path::new(target).iter().chain(rest).collect())
    })
}

/// Opens `path` with `O_PATH`, resolved as the calling thread would resolve it.
pub(super) fn open_path(call: &Call, directory: RawFd, path: &Path) -> Option<OwnedFd> {
    let path = procfs::absolute(call.tracee(), directory, path)?;
    procfs::open_in(&procfs::root(call.tracee()).ok()?, &path, OFlags::empty()).ok()
}
