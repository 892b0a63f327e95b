//! Calls that change the entries of folders. On a host's disk they are logged, and may be refused.

use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{Stat, lstat};
use rustix::io::Result;

use super::file_times::{At, Change, change_entries};
use crate::disk::{ChangeKind, Inode, Naming, Place, Relink};
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

impl Supervisor {
    /// Fails if a fault keeps `open` from creating a file at an absolute `path`.
    pub(super) fn admit_creation(&mut self, call: &Call, path: &Path) -> Result<()> {
        if self.disks.settings(self.host_of_disk(call)).is_failing
            && let Some(place) = self.place_of_entry(call, libc::AT_FDCWD, path)
        {
            self.disks.admit(&place, &ChangeKind::Create, 0)?;
        }
        Ok(())
    }

    /// `open` has created a file. Only now is its place known, because it may have followed a link.
    pub(super) fn note_creation(&mut self, call: &mut Call, copy: &OwnedFd, file: &Stat) {
        self.disks.forget(Inode::of(file));
        if let Some(place) = self.place_of(call, copy, file)
            && let Ok(relink) = self.disks.prepare_relink(&Naming::Create(place), false)
        {
            self.finish_relink(call, relink);
        }
    }

    fn finish_relink(&mut self, call: &mut Call, relink: Relink) {
        call.ends_slice = self.disks.settings(self.host_of_disk(call)).is_watched;
        self.disks.finish_relink(relink, self.now);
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
    let place = place(supervisor, call, entry).filter(|place| inode(place).is_none());
    let path = place.as_ref().map(|place| place.path.clone());
    let step = make(supervisor, call, &[entry], change, place.map(Naming::Create), false)?;
    if change == Change::Created
        && let Some(Ok(file)) = path.map(lstat)
    {
        supervisor.disks.forget(Inode::of(&file));
    }
    Ok(step)
}

/// `unlink` and `rmdir`.
pub(super) fn remove(supervisor: &mut Supervisor, call: &mut Call, entry: At) -> Result<Step> {
    let place = place(supervisor, call, entry).filter(|place| inode(place).is_some());
    make(
        supervisor,
        call,
        &[entry],
        Change::Attributes,
        place.map(Naming::Remove),
        false,
    )
}

pub(super) fn rename(supervisor: &mut Supervisor, call: &mut Call, old: At, new: At, flags: u32) -> Result<Step> {
    let from = place(supervisor, call, old);
    let to = place(supervisor, call, new);
    // Undoing a move into the disk or out of it would change a folder outside.
    let is_final = from.is_none() || to.is_none() || flags & !libc::RENAME_NOREPLACE != 0;
    let naming = match (from, to) {
        (Some(from), Some(to)) => (inode(&from) != inode(&to)).then_some(Naming::Rename(from, to)),
        (Some(from), None) => Some(Naming::Remove(from)),
        (None, to) => to.map(Naming::Create),
    };
    make(supervisor, call, &[old, new], Change::Attributes, naming, is_final)
}

fn place(supervisor: &Supervisor, call: &Call, At(directory, path): At) -> Option<Place> {
    supervisor.place_of_entry(call, directory, &call.tracee().read_path(path).ok()?)
}

fn inode(place: &Place) -> Option<Inode> {
    lstat(&place.path).ok().as_ref().map(Inode::of)
}

fn make(
    supervisor: &mut Supervisor,
    call: &mut Call,
    entries: &[At],
    change: Change,
    naming: Option<Naming>,
    is_final: bool,
) -> Result<Step> {
    call.is_local = true;
    let relink = naming.map(|naming| supervisor.disks.prepare_relink(&naming, is_final));
    let relink = relink.transpose()?;
    let step = change_entries(supervisor, call, entries, change)?;
    if let Some(relink) = relink {
        supervisor.finish_relink(call, relink);
    }
    Ok(step)
}
