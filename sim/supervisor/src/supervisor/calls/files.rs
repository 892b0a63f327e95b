//! Calls that open and lock files. Files stay real, except for their timestamps, their locks, and the files that reveal
//! the host's state.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{FileType, OFlags, fcntl_getfl, fcntl_setfl, fstat};
use rustix::io::{Errno, Result};

use super::file_times::{At, Change, FileTimes};
use super::file_use::{FileUse, Writer};
use super::substitutes::{self, Substitute};
use super::{disk_paths, entries, shared_memory, transfers};
use crate::kernel::pointer::Ptr;
use crate::kernel::procfs;
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Slot;
use crate::supervisor::call::{Call, Step};

/// The file in the trial's folder that holds a substitute's contents while it is being opened.
const SUBSTITUTE: &str = ".substitute";
/// A readable file that every kernel has. `stat` and `access` are redirected to it for a substitute that has no real
/// file.
const PLACEHOLDER: &str = "/proc/version";

pub(in crate::supervisor) struct Files {
    pub(super) times: FileTimes,
    /// Keyed by program name.
    pub(super) writers: BTreeMap<String, Writer>,
    inputs: BTreeSet<PathBuf>,
    outputs: BTreeSet<PathBuf>,
}

impl Files {
    /// `folder` must have just been modified, since its timestamp marks the start of the trial.
    pub fn new(folder: &Path) -> io::Result<Files> {
        Ok(Files {
            times: FileTimes::new(folder)?,
            writers: BTreeMap::new(),
            inputs: BTreeSet::new(),
            outputs: BTreeSet::new(),
        })
    }

    /// Drops the timestamps recorded for the inode of a file that the supervisor has created, since the inode may have
    /// been reused.
    pub fn forget_times(&mut self, file: &rustix::fs::Stat) {
        self.times.forget(file);
    }

    pub fn note_input(&mut self, path: PathBuf) {
        self.inputs.insert(path);
    }

    pub fn note_output(&mut self, path: PathBuf) {
        self.outputs.insert(path);
    }

    pub fn is_during_trial(&self, real: rustix::fs::Timespec) -> bool {
        (real.tv_sec, real.tv_nsec) >= self.times.started
    }

    pub fn take_use(&mut self) -> BTreeMap<String, FileUse> {
        let writers = std::mem::take(&mut self.writers);
        writers
            .into_iter()
            .map(|(name, writer)| (name, writer.summary))
            .collect()
    }

    /// The files outside the trial's folder that were read, and those that were written.
    pub fn used_outside(&self, folder: &Path) -> [BTreeSet<PathBuf>; 2] {
        [&self.inputs, &self.outputs]
            .map(|paths| paths.iter().filter(|path| !path.starts_with(folder)).cloned().collect())
    }

    /// The files that were read but never written, except those in the trial's folder and kernel files.
    pub fn take_inputs(&mut self, folder: &Path) -> BTreeSet<PathBuf> {
        let mut inputs = std::mem::take(&mut self.inputs);
        inputs
            .retain(|path| !self.outputs.contains(path) && !path.starts_with(folder) && !procfs::is_kernel_path(path));
        inputs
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
    if let Some(substitute) = substitutes::find(supervisor, call, &path) {
        let contents = match substitute {
            Substitute::Fixed(text) => text.to_owned(),
            Substitute::Generated(generate) => generate(supervisor, call),
            Substitute::Absent => {
                if procfs::is_kernel_path(&path) && path.exists() {
                    let name = path.to_string_lossy();
                    supervisor.note_refused_probe(call, format!("the host's {}", name.escape_debug()), &[&name]);
                }
                return Err(Errno::NOENT);
            }
        };
        return open_substitute(supervisor, call, path_slot, &contents);
    }
    if path.starts_with("/proc")
        && let Some(step) = supervisor.make_in_proc(call, path_slot)
    {
        return step;
    }
    // `O_NOFOLLOW` distinguishes `shm_open` from other uses of its folder.
    if flags & libc::O_NOFOLLOW != 0
        && let Some(name) = shared_memory::private_name(supervisor, call, &path)
    {
        let private = supervisor.launcher.folder.join(name);
        return make_with_path(supervisor, call, path_slot, &private);
    }
    let is_unnamed = flags & libc::O_TMPFILE == libc::O_TMPFILE;
    if flags & (libc::O_DIRECTORY | libc::O_PATH) != 0 && !is_unnamed {
        return Ok(Step::Pass);
    }
    let existing = supervisor.status(call, directory, &path, OFlags::empty());
    if existing.is_err_and(|error| error != Errno::NOENT)
        && flags & libc::O_NOFOLLOW == 0
        && let Some(target) = supervisor.target_in_proc(call, &path)
    {
        return make_with_path(supervisor, call, path_slot, &target);
    }
    let kind = existing.map(|file| FileType::from_raw_mode(file.st_mode));
    if kind == Ok(FileType::Fifo)
        && flags & libc::O_NONBLOCK == 0
        && let Some(flags) = flags_slot
    {
        return open_fifo(supervisor, call, flags);
    }
    if flags & (libc::O_ACCMODE | libc::O_CREAT) == libc::O_RDONLY {
        if kind == Ok(FileType::RegularFile) {
            supervisor.note_input(call.caller.program, path);
        }
        return Ok(Step::Pass);
    }
    if flags & (libc::O_ACCMODE | libc::O_TRUNC) == libc::O_RDWR && kind == Ok(FileType::RegularFile) {
        supervisor.note_input(call.caller.program, path.clone());
    }
    supervisor.note_output(call.caller.program, path.clone());
    let found = (flags & (libc::O_CREAT | libc::O_TRUNC) != 0).then(|| disk_paths::open_path(call, directory, &path));
    let found = found.flatten();
    // Check both lookups: only `existing` follows the links in /proc, and only `found` follows absolute links as the
    // program would.
    let is_new = flags & libc::O_CREAT != 0 && found.is_none() && existing.is_err();
    if is_new {
        supervisor.admit_creation(call, &path)?;
    }
    let truncation = match found {
        Some(found) if flags & (libc::O_TRUNC | libc::O_EXCL) == libc::O_TRUNC => {
            supervisor.prepare_resize(call, &found, 0)?
        }
        _ => None,
    };
    let fd = supervisor.make(call, call.args)?;
    let copy = supervisor.descriptor(call, fd as RawFd)?;
    let file = fstat(&copy)?;
    if let Some(truncation) = truncation {
        supervisor.finish_edit(call, truncation);
    } else if is_new || is_unnamed {
        supervisor.note_creation(call, &copy, &file);
    }
    supervisor.note_open_for_writing(call, &path, &copy, &file);
    if is_unnamed {
        supervisor.stamp(call, &file, Change::Created);
    } else if is_new {
        supervisor.stamp(call, &file, Change::Created);
        supervisor.stamp_parent(call, directory, &path);
    } else if flags & libc::O_TRUNC != 0 {
        supervisor.stamp(call, &file, Change::Contents);
    }
    Ok(Step::Made)
}

fn open_substitute(supervisor: &mut Supervisor, call: &Call, path_slot: Slot<Ptr<u8>>, contents: &str) -> Result<Step> {
    let file = supervisor.folder.join(SUBSTITUTE);
    fs::write(&file, contents).map_err(|_| Errno::IO)?;
    // Reset the timestamps, since the inode may have been reused from another file.
    supervisor.stamp(call, &rustix::fs::stat(&file)?, Change::Created);
    let path = supervisor.launcher.folder.join(SUBSTITUTE);
    let opened = make_with_path(supervisor, call, path_slot, &path);
    let _ = fs::remove_file(file);
    opened
}

pub(super) fn access(
    supervisor: &mut Supervisor,
    call: &mut Call,
    directory: RawFd,
    path: Slot<Ptr<u8>>,
) -> Result<Step> {
    call.is_local = true;
    let args = supervisor.stat_args(call, directory, path)?;
    if args == call.args {
        return Ok(Step::Pass);
    }
    supervisor.make(call, args).map(Step::Return)
}

impl Supervisor {
    /// Rewrites the arguments of `stat` or `access`, so that they find a file exactly when `open` would.
    pub(super) fn stat_args(&self, call: &Call, directory: RawFd, slot: Slot<Ptr<u8>>) -> Result<[u64; 6]> {
        let given = call.tracee().read_path(slot.value).unwrap_or_default();
        if given.as_os_str().is_empty() {
            return Ok(call.args);
        }
        let Some(path) = procfs::absolute(call.tracee(), directory, &given) else {
            return Ok(call.args);
        };
        let other = match substitutes::find(self, call, &path) {
            Some(Substitute::Absent) => return Err(Errno::NOENT),
            Some(_) if self.status(call, directory, &path, OFlags::empty()).is_err() => Some(PLACEHOLDER.into()),
            _ => self.real_path(&given),
        };
        other.map_or(Ok(call.args), |other| call.with_path(slot, &other))
    }
}

/// `unlink`, which is also how `shm_unlink` removes an object.
pub(super) fn unlink(
    supervisor: &mut Supervisor,
    call: &mut Call,
    directory: RawFd,
    path: Slot<Ptr<u8>>,
) -> Result<Step> {
    call.is_local = true;
    match shared_memory::private_name(supervisor, call, &call.tracee().read_path(path.value)?) {
        Some(name) if supervisor.folder.join(&name).exists() => {
            let private = supervisor.launcher.folder.join(name);
            make_with_path(supervisor, call, path, &private)
        }
        _ => entries::remove(supervisor, call, At(directory, path.value)),
    }
}

/// Has the kernel execute the call on `path` instead of the path that the program gave.
fn make_with_path(supervisor: &mut Supervisor, call: &Call, slot: Slot<Ptr<u8>>, path: &Path) -> Result<Step> {
    supervisor.make(call, call.with_path(slot, path)?).map(Step::Return)
}

/// Opens a FIFO. Unlike on Linux, a reader waits for a writer in its first read instead of here.
fn open_fifo(supervisor: &mut Supervisor, call: &mut Call, flags: Slot<i32>) -> Result<Step> {
    call.is_local = false;
    if supervisor.is_interrupted(call) {
        return Ok(Step::Pass);
    }
    match supervisor.make(call, flags.replace(call.args, flags.value | libc::O_NONBLOCK)) {
        Err(Errno::NXIO) => transfers::retry(supervisor, call),
        opened => {
            let copy = supervisor.copy_descriptor(call.caller.process, opened?)?;
            fcntl_setfl(&copy, fcntl_getfl(&copy)? - OFlags::NONBLOCK)?;
            opened.map(Step::Return)
        }
    }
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
