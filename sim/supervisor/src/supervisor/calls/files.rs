//! Files stay real, except for their times, their locks, and those that tell the state of the host.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{FileType, OFlags, Stat, Statx, fcntl_getfl, fcntl_setfl, fstat, makedev};
use rustix::io::{Errno, Result};

use super::{host, transfers};
use crate::clock::{ClockKind, Nanos, SECOND};
use crate::kernel::pointer::Ptr;
use crate::kernel::procfs;
use crate::kernel::vdso::SCRATCH_ADDRESS;
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Slot;
use crate::supervisor::call::{Call, Step};

/// The file in the trial's folder that holds a substitute's contents while it is opened.
const SUBSTITUTE: &str = ".substitute";

pub(in crate::supervisor) struct Files {
    /// The real time at which the trial began, by the file system's clock.
    started: Nanos,
    /// The virtual wall time of the last change of each file, by device and inode.
    changed: BTreeMap<(u64, u64), Nanos>,
    inputs: BTreeSet<PathBuf>,
    outputs: BTreeSet<PathBuf>,
}

impl Files {
    /// `folder` has just been changed.
    pub fn new(folder: &Path) -> io::Result<Files> {
        let metadata = fs::metadata(folder)?;
        Ok(Files {
            started: metadata.mtime() as u64 * SECOND + metadata.mtime_nsec() as u64,
            changed: BTreeMap::new(),
            inputs: BTreeSet::new(),
            outputs: BTreeSet::new(),
        })
    }

    pub fn note_input(&mut self, path: PathBuf) {
        self.inputs.insert(path);
    }

    /// The files that were only read, outside of the trial's folder and the kernel's.
    pub fn take_inputs(&mut self, folder: &Path) -> BTreeSet<PathBuf> {
        let excluded = [folder, Path::new("/proc"), Path::new("/sys"), Path::new("/dev")];
        let mut inputs = std::mem::take(&mut self.inputs);
        inputs.retain(|path| !self.outputs.contains(path) && !excluded.iter().any(|folder| path.starts_with(folder)));
        inputs
    }
}

impl Supervisor {
    pub(super) fn note_change(&mut self, call: &Call, file: &Stat) {
        let time = self.clocks(call).read(ClockKind::Wall, self.now);
        self.files.changed.insert((file.st_dev, file.st_ino), time);
    }
}

/// `open` and `openat`, or `creat` if there are no flags.
pub(super) fn open(
    supervisor: &mut Supervisor,
    call: &mut Call,
    directory: RawFd,
    path_slot: Slot<Ptr<u8>>,
    flags_slot: Option<Slot<i32>>,
) -> Result<Step> {
    call.is_local = true;
    let flags = flags_slot.map_or(libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, |slot| slot.value);
    let tracee = call.tracee();
    let Some(path) = procfs::absolute(tracee, directory, &tracee.read_path(path_slot.value)?) else {
        return Ok(Step::Pass);
    };
    if let Some(contents) = host::substitute(supervisor, call, &path) {
        return open_substitute(supervisor, call, path_slot, &contents.ok_or(Errno::NOENT)?);
    }
    if flags & (libc::O_DIRECTORY | libc::O_PATH) != 0 {
        return Ok(Step::Pass);
    }
    let kind = rustix::fs::stat(procfs::from_outside(tracee, &path)).map(|file| FileType::from_raw_mode(file.st_mode));
    if kind == Ok(FileType::Fifo)
        && flags & libc::O_NONBLOCK == 0
        && let Some(flags) = flags_slot
    {
        return open_fifo(supervisor, call, flags);
    }
    if flags & (libc::O_ACCMODE | libc::O_CREAT) == libc::O_RDONLY {
        if kind == Ok(FileType::RegularFile) {
            supervisor.files.inputs.insert(path);
        }
        return Ok(Step::Pass);
    }
    supervisor.files.outputs.insert(path);
    let fd = supervisor.make(call, call.args)?;
    if kind.is_err() || flags & libc::O_TRUNC != 0 {
        supervisor.note_change(call, &fstat(supervisor.borrow(call.caller.process, fd)?)?);
    }
    Ok(Step::Return(fd))
}

fn open_substitute(supervisor: &mut Supervisor, call: &Call, path_slot: Slot<Ptr<u8>>, contents: &str) -> Result<Step> {
    let file = supervisor.folder.join(SUBSTITUTE);
    fs::write(&file, contents).map_err(|_| Errno::IO)?;
    let path = supervisor.launcher.folder.join(SUBSTITUTE);
    call.tracee()
        .write(SCRATCH_ADDRESS, &[path.as_os_str().as_bytes(), &[0]].concat())?;
    let opened = supervisor.make(call, path_slot.replace(call.args, Ptr::new(SCRATCH_ADDRESS)));
    let _ = fs::remove_file(file);
    opened.map(Step::Return)
}

/// A reader does not wait here for a writer, but in its first read.
fn open_fifo(supervisor: &mut Supervisor, call: &mut Call, flags: Slot<i32>) -> Result<Step> {
    call.is_local = false;
    if supervisor.is_interrupted(call) {
        return Ok(Step::Pass);
    }
    match supervisor.make(call, flags.replace(call.args, flags.value | libc::O_NONBLOCK)) {
        Err(Errno::NXIO) => transfers::retry(supervisor, call),
        opened => {
            let copy = supervisor.borrow(call.caller.process, opened?)?;
            fcntl_setfl(&copy, fcntl_getfl(&copy)? - OFlags::NONBLOCK)?;
            opened.map(Step::Return)
        }
    }
}

/// Replaces the times that lie within the trial. The time of access, which earlier runs change, is that of
/// modification.
pub(super) fn stat(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<libc::stat>) -> Result<Step> {
    call.is_local = true;
    supervisor.make(call, call.args)?;
    let mut file = result.read(call.tracee())?;
    let shown = |time| shown_time(supervisor, call, (file.st_dev, file.st_ino), file.st_mode, time);
    (file.st_mtime, file.st_mtime_nsec) = shown((file.st_mtime, file.st_mtime_nsec));
    (file.st_ctime, file.st_ctime_nsec) = shown((file.st_ctime, file.st_ctime_nsec));
    file.st_atime = file.st_mtime;
    file.st_atime_nsec = file.st_mtime_nsec;
    result.write(call.tracee(), &file).map(|()| Step::Made)
}

pub(super) fn statx(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<Statx>) -> Result<Step> {
    call.is_local = true;
    supervisor.make(call, call.args)?;
    let mut file = result.read(call.tracee())?;
    let id = (makedev(file.stx_dev_major, file.stx_dev_minor), file.stx_ino);
    for time in [&mut file.stx_btime, &mut file.stx_ctime, &mut file.stx_mtime] {
        let (seconds, nanoseconds) = shown_time(
            supervisor,
            call,
            id,
            file.stx_mode.into(),
            (time.tv_sec, time.tv_nsec.into()),
        );
        time.tv_sec = seconds;
        time.tv_nsec = nanoseconds as u32;
    }
    file.stx_atime = file.stx_mtime;
    result.write(call.tracee(), &file).map(|()| Step::Made)
}

fn shown_time(supervisor: &Supervisor, call: &Call, file: (u64, u64), mode: u32, real: (i64, i64)) -> (i64, i64) {
    let split = |time: Nanos| ((time / SECOND) as i64, (time % SECOND) as i64);
    if real < split(supervisor.files.started) {
        return real;
    }
    // A folder may have the inode of a file that was removed.
    let changed = supervisor
        .files
        .changed
        .get(&file)
        .filter(|_| mode & libc::S_IFMT == libc::S_IFREG);
    split(*changed.unwrap_or(&supervisor.programs[call.caller.program.0].started))
}

pub(super) fn lock_file(supervisor: &mut Supervisor, call: &mut Call, operation: Slot<i32>) -> Result<Step> {
    let args = operation.replace(call.args, operation.value | libc::LOCK_NB);
    try_lock(supervisor, call, args)
}

/// The filter traps `fcntl` only for `F_SETLKW` and `F_OFD_SETLKW`.
pub(super) fn lock_range(supervisor: &mut Supervisor, call: &mut Call, command: Slot<i32>) -> Result<Step> {
    let without_waiting = match command.value {
        libc::F_SETLKW => libc::F_SETLK,
        _ => libc::F_OFD_SETLK,
    };
    let args = command.replace(call.args, without_waiting);
    try_lock(supervisor, call, args)
}

fn try_lock(supervisor: &mut Supervisor, call: &mut Call, args: [u64; 6]) -> Result<Step> {
    if supervisor.is_interrupted(call) {
        return Ok(Step::Pass);
    }
    match supervisor.make(call, args) {
        Err(Errno::AGAIN | Errno::ACCESS) => transfers::retry(supervisor, call),
        result => result.map(Step::Return),
    }
}

/// No fault takes a program's page cache, so syncing would only cost real time.
pub(super) fn sync(_: &mut Supervisor, call: &mut Call) -> Result<Step> {
    call.is_local = true;
    Ok(Step::Return(0))
}
