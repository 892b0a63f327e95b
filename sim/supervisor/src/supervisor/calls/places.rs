//! Finds where a program's descriptor or path is on its host's disk. Nothing else about disks knows its mounts.
//!
//! The kernel resolves every path, so links and `..` count for where they lead.

use std::fs;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, ResolveFlags, Stat, fstat, lstat, openat2};

use crate::disk::{Inode, Place};
use crate::kernel::procfs;
use crate::network::HostId;
use crate::supervisor::Supervisor;
use crate::supervisor::call::Call;

impl Supervisor {
    pub(super) fn host_of_disk(&self, call: &Call) -> HostId {
        self.programs[call.caller.program.0].host
    }

    /// The supervisor's path for a canonical path of programs, if that is in the trial's folder.
    fn outer_path(&self, inner: &Path) -> Option<PathBuf> {
        Some(self.folder.join(inner.strip_prefix(&self.launcher.folder).ok()?))
    }

    /// The place of an open file or folder, whose status is `file`.
    pub(super) fn place_of(&self, call: &Call, copy: &OwnedFd, file: &Stat) -> Option<Place> {
        let inner = fs::read_link(link_to(copy)).ok()?;
        let place = self.disks.place(self.host_of_disk(call), self.outer_path(&inner)?)?;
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
        let is_own = fs::read_link(&path).ok()?.starts_with(&self.launcher.folder);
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

fn link_to(copy: &OwnedFd) -> PathBuf {
    format!("/proc/thread-self/fd/{}", copy.as_raw_fd()).into()
}

/// A descriptor that only names what the caller would open at `path`.
pub(super) fn reach(call: &Call, directory: RawFd, path: &Path) -> Option<OwnedFd> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let root = procfs::from_outside(call.tracee(), Path::new("/"));
    let root = rustix::fs::open(root, flags, Mode::empty()).ok()?;
    let path = procfs::absolute(call.tracee(), directory, path)?;
    loop {
        match openat2(&root, &path, flags, Mode::empty(), ResolveFlags::IN_ROOT) {
            // The kernel gives up on `..` if anything on the host is renamed meanwhile.
            Err(rustix::io::Errno::AGAIN) => {}
            opened => return opened.ok(),
        }
    }
}
