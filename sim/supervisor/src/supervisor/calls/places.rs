//! Finds where a program's descriptor or path is on its host's disk. Nothing else about disks knows its mounts.
//!
//! The kernel resolves every path, so links and `..` count for where they lead.

use std::fs;
use std::os::fd::{OwnedFd, RawFd};
use std::path::{Path, PathBuf};

use rustix::fs::{OFlags, Stat, fstat, lstat, stat};
use rustix::io::{Errno, Result};

use crate::containers::DEVICE_LINKS;
use crate::disk::{Inode, Place};
use crate::kernel::procfs::{self, link_to};
use crate::network::HostId;
use crate::supervisor::Supervisor;
use crate::supervisor::call::Call;

impl Supervisor {
    pub(super) fn host_of_disk(&self, call: &Call) -> HostId {
        self.programs[call.caller.program.0].host
    }

    /// The status of the file that the caller names. The only flag is `NOFOLLOW`.
    pub(super) fn status(&self, call: &Call, directory: RawFd, path: &Path, flags: OFlags) -> Result<Stat> {
        let tracee = call.tracee();
        let outside = if self.container(call.caller.program).is_none() {
            procfs::locate(tracee, directory, path)
        } else if let Some(own) = below_own_process(path) {
            Path::new("/proc").join(tracee.0.to_string()).join(own)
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

    /// The supervisor's path for a canonical path of the caller, if that is in the trial's folder or in a volume.
    fn outer_path(&self, call: &Call, inner: &Path) -> Option<PathBuf> {
        Some(match inner.strip_prefix(&self.launcher.folder) {
            Ok(shared) => self.folder.join(shared),
            Err(_) => self
                .folder
                .join(self.container(call.caller.program)?.volume_path(inner)?),
        })
    }

    /// The caller's path for an open file in its container's writable layer, or in a bind mount.
    pub(super) fn path_outside_volumes(&self, call: &Call, copy: &OwnedFd) -> Option<PathBuf> {
        self.container(call.caller.program)?;
        let inner = fs::read_link(link_to(copy)).ok()?;
        self.outer_path(call, &inner).is_none().then_some(inner)
    }

    /// The place of an open file or folder, whose status is `file`.
    pub(super) fn place_of(&self, call: &Call, copy: &OwnedFd, file: &Stat) -> Option<Place> {
        let inner = fs::read_link(link_to(copy)).ok()?;
        let place = self
            .disks
            .place(self.host_of_disk(call), self.outer_path(call, &inner)?)?;
        // A descriptor outlives its name.
        (Inode::of(&lstat(&place.path).ok()?) == Inode::of(file)).then_some(place)
    }

    /// For an open file that has no name on the disk, as in `TMPDIR` or with `O_TMPFILE`. Giving it one syncs nothing.
    pub(super) fn staged_place(&self, call: &Call, copy: &OwnedFd) -> Option<Place> {
        let host = self.host_of_disk(call);
        if !self.disks.settings(host).may_lose_power {
            return None;
        }
        let path = link_to(copy);
        let is_own = self.outer_path(call, &fs::read_link(&path).ok()?).is_some();
        let name = PathBuf::new();
        is_own.then_some(Place { host, path, name })
    }

    /// The place of a folder's entry, which need not exist. If it is a symbolic link, that is not followed.
    pub(super) fn place_of_entry(&self, call: &Call, directory: RawFd, path: &Path) -> Option<Place> {
        let folder = reach(call, directory, path.parent()?)?;
        let folder = self.place_of(call, &folder, &fstat(&folder).ok()?)?;
        self.disks.place(folder.host, folder.path.join(path.file_name()?))
    }
}

/// What a path names in `/proc/self`, which means another process to the supervisor.
fn below_own_process(path: &Path) -> Option<PathBuf> {
    if let Ok(own) = path.strip_prefix("/proc/self") {
        return Some(own.to_owned());
    }
    let device = path.strip_prefix("/dev").ok()?;
    DEVICE_LINKS.iter().find_map(|(name, target)| {
        let rest = device.strip_prefix(name).ok()?;
        Some(Path::new(target).iter().chain(rest).collect())
    })
}

/// A descriptor that only names what the caller would open at `path`.
pub(super) fn reach(call: &Call, directory: RawFd, path: &Path) -> Option<OwnedFd> {
    let path = procfs::absolute(call.tracee(), directory, path)?;
    procfs::open_in(&procfs::root(call.tracee()).ok()?, &path, OFlags::empty()).ok()
}
