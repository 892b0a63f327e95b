//! Calls that write or resize a file. On a host's disk they are logged, and may be refused.

use std::os::fd::{OwnedFd, RawFd};

use rustix::fs::{FileType, OFlags, Stat, fcntl_getfl, fstat, tell};
use rustix::io::Result;

use super::disk_paths::open_path;
use super::syncs;
use crate::disk::{ChangeKind, DiskPath, Inode, PendingEdit};
use crate::kernel::pointer::Ptr;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

/// The most bytes that Linux transfers in one call.
const MAX_LENGTH: u64 = 0x7fff_f000;

/// The offset and flags of a write.
#[derive(Clone, Copy, Default)]
pub(super) struct Position {
    /// `None` writes at the descriptor's current offset.
    pub offset: Option<u64>,
    /// The flags of `pwritev2`.
    flags: i32,
}

impl Position {
    pub fn at(offset: u64, flags: i32) -> Position {
        let offset = (offset as i64 >= 0).then_some(offset);
        Position { offset, flags }
    }
}

/// A change on a disk that the kernel has yet to make.
pub(super) struct PreparedWrite {
    pub edit: PendingEdit,
    is_synced: bool,
}

impl Supervisor {
    /// Records that the calling thread changes a file. Returns its location if it is a regular file that is on a disk
    /// or staged.
    fn edited_location(&mut self, call: &Call, copy: &OwnedFd, file: &Stat) -> Option<DiskPath> {
        if FileType::from_raw_mode(file.st_mode) != FileType::RegularFile {
            return None;
        }
        self.note_change(call, file);
        let location = self
            .location_of(call, copy, file)
            .or_else(|| self.staged_location(call, copy));
        if location.is_none() {
            self.disks.write_back(Inode::of(file));
        }
        location
    }

    pub(super) fn prepare_write(
        &mut self,
        call: &Call,
        copy: &OwnedFd,
        position: Position,
        length: u64,
    ) -> Result<Option<PreparedWrite>> {
        let file = fstat(copy)?;
        let Some(location) = self.edited_location(call, copy, &file) else {
            return Ok(None);
        };
        let flags = fcntl_getfl(copy)?;
        if flags & OFlags::RWMODE == OFlags::RDONLY {
            return Ok(None);
        }
        let offset = match position.offset {
            // On Linux, appending overrides the offset of `pwrite`.
            _ if flags.contains(OFlags::APPEND) || position.flags & libc::RWF_APPEND != 0 => file.st_size as u64,
            Some(offset) => offset,
            None => tell(copy)?,
        };
        let is_synced =
            flags.bits() as i32 & libc::O_DSYNC != 0 || position.flags & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0;
        if is_synced && location.is_staged() {
            self.disks.write_back(Inode::of(&file));
            return Ok(None);
        }
        let length = length.min(MAX_LENGTH);
        let edit = self
            .disks
            .prepare_edit(location, &file, ChangeKind::Write { offset, length })?;
        Ok(edit.map(|edit| PreparedWrite { edit, is_synced }))
    }

    /// Logs a prepared write after the kernel has written `count` bytes.
    pub(super) fn finish_write(
        &mut self,
        call: &mut Call,
        prepared: Option<PreparedWrite>,
        count: u64,
    ) -> Result<Step> {
        let Some(PreparedWrite { mut edit, is_synced }) = prepared.filter(|_| count > 0) else {
            return Ok(Step::Made);
        };
        if let ChangeKind::Write { length, .. } = &mut edit.kind {
            *length = count;
        }
        let inode = edit.inode;
        let name = edit.location.name.clone();
        self.finish_edit(call, edit);
        if is_synced {
            return syncs::start(self, call, Some(inode), name, count);
        }
        Ok(Step::Made)
    }

    pub(super) fn prepare_resize(&mut self, call: &Call, copy: &OwnedFd, to: u64) -> Result<Option<PendingEdit>> {
        let file = fstat(copy)?;
        let from = file.st_size as u64;
        match self.edited_location(call, copy, &file) {
            Some(location) => self
                .disks
                .prepare_edit(location, &file, ChangeKind::Resize { from, to }),
            None => Ok(None),
        }
    }

    pub(super) fn finish_edit(&mut self, call: &mut Call, edit: PendingEdit) {
        call.ends_slice = self.disks.settings(edit.location.host).is_watched && !edit.location.is_staged();
        self.disks.finish_edit(edit, self.now);
    }

    fn make_edit(&mut self, call: &mut Call, edit: Option<PendingEdit>) -> Result<Step> {
        let Some(edit) = edit else { return Ok(Step::Pass) };
        self.make(call, call.args)?;
        self.finish_edit(call, edit);
        Ok(Step::Made)
    }
}

/// `write`, `pwrite` and their vectored variants.
pub(super) fn write(
    supervisor: &mut Supervisor,
    call: &mut Call,
    copy: &OwnedFd,
    position: Position,
    length: u64,
) -> Result<Step> {
    let Some(prepared) = supervisor.prepare_write(call, copy, position, length)? else {
        return Ok(Step::Pass);
    };
    if prepared.is_synced || supervisor.disks.settings(prepared.edit.location.host).is_watched {
        let count = supervisor.make(call, call.args)?;
        return supervisor.finish_write(call, Some(prepared), count);
    }
    // Log the write without waiting for its result, which would cost a second ptrace stop for every write. If the write
    // fails, undoing it later changes nothing.
    supervisor.finish_edit(call, prepared.edit);
    Ok(Step::Pass)
}

pub(super) fn truncate(supervisor: &mut Supervisor, call: &mut Call, path: Ptr<u8>, size: u64) -> Result<Step> {
    call.is_local = true;
    let Some(file) = open_path(call, libc::AT_FDCWD, &call.tracee().read_path(path)?) else {
        return Ok(Step::Pass);
    };
    let edit = supervisor.prepare_resize(call, &file, size)?;
    supervisor.make_edit(call, edit)
}

pub(super) fn truncate_descriptor(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, size: u64) -> Result<Step> {
    call.is_local = true;
    let Ok(copy) = supervisor.descriptor(call, fd) else {
        return Ok(Step::Pass);
    };
    let edit = supervisor.prepare_resize(call, &copy, size)?;
    supervisor.make_edit(call, edit)
}

pub(super) fn allocate(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    mode: i32,
    offset: u64,
    length: u64,
) -> Result<Step> {
    call.is_local = true;
    let Ok(copy) = supervisor.descriptor(call, fd) else {
        return Ok(Step::Pass);
    };
    let file = fstat(&copy)?;
    let Some(location) = supervisor.edited_location(call, &copy, &file) else {
        return Ok(Step::Pass);
    };
    let size = file.st_size as u64;
    let limit = if mode & libc::FALLOC_FL_KEEP_SIZE == 0 {
        u64::MAX
    } else {
        size
    };
    let end = offset.saturating_add(length).min(limit);
    let kind = match mode & !libc::FALLOC_FL_KEEP_SIZE {
        0 => ChangeKind::Resize {
            from: size,
            to: end.max(size),
        },
        libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_ZERO_RANGE => ChangeKind::Write {
            offset,
            length: end.saturating_sub(offset),
        },
        _ => {
            // The other modes move the file's bytes, which the log cannot undo.
            supervisor.disks.write_back(Inode::of(&file));
            return Ok(Step::Pass);
        }
    };
    let edit = supervisor.disks.prepare_edit(location, &file, kind)?;
    supervisor.make_edit(call, edit)
}

/// A shared, writable `mmap` of a file.
pub(super) fn map(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd) -> Result<Step> {
    call.is_local = true;
    if let Ok(file) = supervisor.descriptor(call, fd).and_then(fstat) {
        let host = supervisor.host_of_disk(call);
        supervisor.disks.note_mapping(host, Inode::of(&file));
    }
    Ok(Step::Pass)
}
