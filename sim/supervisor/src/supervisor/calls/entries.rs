//! Calls that change the entries of folders. On a host's disk they are logged, and may be refused.

use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{Stat, lstat};
use rustix::io::Result;

use super::file_times::{At, Change, change_entries};
use crate::disk::{ChangeKind, DiskPath, Inode, NameChange, NameOp};
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

impl Supervisor {
    /// Fails if a disk fault prevents `open` from creating a file at the absolute `path`.
    pub(super) fn admit_creation(&mut self, call: &Call, path: &Path) -> Result<()> {
        if self.disks.settings(self.host_of_disk(call)).is_failing
            && let Some(location) = self.location_of_entry(call, libc::AT_FDCWD, path)
        {
            self.disks.admit(&location, &ChangeKind::Create, 0)?;
        }
        Ok(())
    }

    /// Logs a file that `open` has created. Its location is only known afterwards, because `open` may have followed a
    /// link.
    pub(super) fn note_creation(&mut self, call: &mut Call, copy: &OwnedFd, file: &Stat) {
        self.disks.forget(Inode::of(file));
        if let Some(location) = self.location_of(call, copy, file)
            && let Ok(name_change) = self.disks.prepare_name_change(&NameOp::Create(location), false)
        {
            self.finish_name_change(call, name_change);
        }
    }

    fn finish_name_change(&mut self, call: &mut Call, name_change: NameChange) {
        call.ends_slice = self.disks.settings(self.host_of_disk(call)).is_watched;
        self.disks.finish_name_change(name_change, self.now);
    }
}

/// `mkdir`, `mknod` and `symlink`.
pub(super) fn create(supervisor: &mut Supervisor, call: &mut Call, entry: At) -> Result<Step> {
    add(supervisor, call, entry, Change::Created)
}

pub(super) fn link(supervisor: &mut Supervisor, call: &mut Call, entry: At) -> Result<Step> {
    add(supervisor, call, entry, Change::Attributes)
}

fn add(supervisor: &mut Supervisor, call: &mut Call, entry: At, change: Change) -> Result<Step> {
    let position = location(supervisor, call, entry).filter(|position| inode(position).is_none());
    let path = position.as_ref().map(|position| position.path.clone());
    let step = make(supervisor, call, &[entry], change, position.map(NameOp::Create), false)?;
    if change == Change::Created
        && let Some(Ok(file)) = path.map(lstat)
    {
        supervisor.disks.forget(Inode::of(&file));
    }
    Ok(step)
}

/// `unlink` and `rmdir`.
pub(super) fn remove(supervisor: &mut Supervisor, call: &mut Call, entry: At) -> Result<Step> {
    let position = location(supervisor, call, entry).filter(|position| inode(position).is_some());
    make(
        supervisor,
        call,
        &[entry],
        Change::Attributes,
        position.map(NameOp::Remove),
        false,
    )
}

pub(super) fn rename(supervisor: &mut Supervisor, call: &mut Call, old: At, new: At, flags: u32) -> Result<Step> {
    let from = location(supervisor, call, old);
    let to = location(supervisor, call, new);
    // A power loss never undoes a move into or out of the disk, since that would change a folder outside the disk.
    let is_final = from.is_none() || to.is_none() || flags & !libc::RENAME_NOREPLACE != 0;
    let operation = match (from, to) {
        (Some(from), Some(to)) => (inode(&from) != inode(&to)).then_some(NameOp::Rename(from, to)),
        (Some(from), None) => Some(NameOp::Remove(from)),
        (None, to) => to.map(NameOp::Create),
    };
    make(supervisor, call, &[old, new], Change::Attributes, operation, is_final)
}

fn location(supervisor: &Supervisor, call: &Call, At(directory, path): At) -> Option<DiskPath> {
    supervisor.location_of_entry(call, directory, &call.tracee().read_path(path).ok()?)
}

fn inode(location: &DiskPath) -> Option<Inode> {
    lstat(&location.path).ok().as_ref().map(Inode::of)
}

fn make(
    supervisor: &mut Supervisor,
    call: &mut Call,
    entries: &[At],
    change: Change,
    operation: Option<NameOp>,
    is_final: bool,
) -> Result<Step> {
    call.is_local = true;
    let name_change = operation.map(|operation| supervisor.disks.prepare_name_change(&operation, is_final));
    let name_change = name_change.transpose()?;
    let step = change_entries(supervisor, call, entries, change)?;
    if let Some(name_change) = name_change {
        supervisor.finish_name_change(call, name_change);
    }
    Ok(step)
}
