//! Simulates syncs, which never reach the kernel. A sync takes virtual time, covers the changes made before it started,
//! and makes them durable when it ends.

use std::os::fd::{OwnedFd, RawFd};
use std::path::PathBuf;

use rustix::fs::fstat;
use rustix::io::{Errno, Result};

use super::disk_paths::open_path;
use crate::disk::{DiskEvent, Inode};
use crate::kernel::procfs;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, PendingSync, Step, Wait};

/// `fsync` and `fdatasync`.
pub(super) fn file(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd) -> Result<Step> {
    call.is_local = true;
    match supervisor.descriptor(call, fd) {
        Ok(copy) => sync_file(supervisor, call, &copy),
        Err(_) => Ok(Step::Return(0)),
    }
}

/// `sync` and `syncfs`.
pub(super) fn all(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    call.is_local = true;
    start(supervisor, call, None, ".".into(), 0)
}

/// `sync_file_range` guarantees no durability, so it does nothing.
pub(super) fn range(_: &mut Supervisor, call: &mut Call) -> Result<Step> {
    call.is_local = true;
    Ok(Step::Return(0))
}

/// The filter traps `msync` only with `MS_SYNC`.
pub(super) fn mapping(supervisor: &mut Supervisor, call: &mut Call, address: u64) -> Result<Step> {
    call.is_local = true;
    let path = procfs::shared_file(call.tracee(), address);
    match path.and_then(|path| open_path(call, libc::AT_FDCWD, &path)) {
        Some(file) => sync_file(supervisor, call, &file),
        None => Ok(Step::Pass),
    }
}

fn sync_file(supervisor: &mut Supervisor, call: &mut Call, copy: &OwnedFd) -> Result<Step> {
    let file = fstat(copy)?;
    supervisor.note_write(call, &file);
    let Some(location) = supervisor.location_of(call, copy, &file) else {
        supervisor.disks.write_back(Inode::of(&file));
        return Ok(Step::Return(0));
    };
    start(supervisor, call, Some(Inode::of(&file)), location.name, 0)
}

/// Starts a sync of `file`, or of the whole disk if that is `None`. When the sync ends, the call returns `result`.
pub(super) fn start(
    supervisor: &mut Supervisor,
    call: &mut Call,
    file: Option<Inode>,
    name: PathBuf,
    result: u64,
) -> Result<Step> {
    let host = supervisor.host_of_disk(call);
    // A sync with nothing to write takes no time, which matters because a recovering database syncs each of its files.
    if !supervisor.disks.is_dirty(host, file, supervisor.now) && !supervisor.disks.settings(host).is_failing {
        return Ok(Step::Return(result));
    }
    let sync = PendingSync {
        file,
        name,
        covered: supervisor.disks.latest(),
        started: supervisor.now,
        result,
    };
    resume(supervisor, call, sync)
}

pub(super) fn resume(supervisor: &mut Supervisor, call: &mut Call, sync: PendingSync) -> Result<Step> {
    let host = supervisor.host_of_disk(call);
    let settings = supervisor.disks.settings(host);
    let remaining = settings.sync_time.saturating_sub(supervisor.now - sync.started);
    if settings.is_stuck || remaining > 0 {
        call.is_local = false;
        call.sync = Some(sync);
        call.wait = Some(Wait {
            // No signal interrupts a wait for the disk.
            mask: Some(u64::MAX),
            ..Wait::until(supervisor.deadline_after(call, (!settings.is_stuck).then_some(remaining)))
        });
        return Ok(Step::Wait);
    }
    if settings.is_failing {
        supervisor.disks.report(host, DiskEvent::SyncFailed(sync.name));
        return Err(Errno::IO);
    }
    supervisor.disks.sync(host, sync.file, sync.covered);
    supervisor.disks.report(host, DiskEvent::Synced(sync.name));
    Ok(Step::Return(sync.result))
}
