//! Files stay real, except for their times, their locks, and those that tell the state of the host.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{FileType, OFlags, Stat, fcntl_getfl, fcntl_setfl, fstat, makedev};
use rustix::io::{Errno, Result};

use super::{host, transfers};
use crate::clock::{ClockKind, Nanos, SECOND};
use crate::kernel::procfs;
use crate::kernel::vdso::SCRATCH_ADDRESS;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step, TimeUnit};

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

pub(super) fn open(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    call.is_local = true;
    let (directory, path_index, flags) = match call.number {
        libc::SYS_openat => (call.int(0), 1, call.int(2)),
        libc::SYS_open => (libc::AT_FDCWD, 0, call.int(1)),
        _ => (libc::AT_FDCWD, 0, libc::O_CREAT | libc::O_WRONLY),
    };
    let tracee = call.tracee();
    let Some(path) = procfs::absolute(tracee, directory, &tracee.read_path(call.args[path_index])?) else {
        return Ok(Step::Pass);
    };
    if let Some(contents) = host::substitute(supervisor, call, &path) {
        return open_substitute(supervisor, call, path_index, &contents.ok_or(Errno::NOENT)?);
    }
    if flags & (libc::O_DIRECTORY | libc::O_PATH) != 0 {
        return Ok(Step::Pass);
    }
    let kind = rustix::fs::stat(procfs::from_outside(tracee, &path)).map(|file| FileType::from_raw_mode(file.st_mode));
    if kind == Ok(FileType::Fifo) && flags & libc::O_NONBLOCK == 0 && call.number != libc::SYS_creat {
        return open_fifo(supervisor, call, path_index + 1);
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

fn open_substitute(supervisor: &mut Supervisor, call: &Call, path_index: usize, contents: &str) -> Result<Step> {
    let file = supervisor.folder.join(SUBSTITUTE);
    fs::write(&file, contents).map_err(|_| Errno::IO)?;
    let path = supervisor.launcher.folder.join(SUBSTITUTE);
    call.tracee()
        .write(SCRATCH_ADDRESS, &[path.as_os_str().as_bytes(), &[0]].concat())?;
    let opened = supervisor.make(call, call.args_with(path_index, SCRATCH_ADDRESS));
    let _ = fs::remove_file(file);
    opened.map(Step::Return)
}

/// A reader does not wait here for a writer, but in its first read.
fn open_fifo(supervisor: &mut Supervisor, call: &mut Call, flags_index: usize) -> Result<Step> {
    call.is_local = false;
    if supervisor.is_interrupted(call) {
        return Ok(Step::Pass);
    }
    match supervisor.make(
        call,
        call.args_with(flags_index, call.args[flags_index] | libc::O_NONBLOCK as u64),
    ) {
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
pub(super) fn stat(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    call.is_local = true;
    let (tracee, result) = (call.tracee(), supervisor.make(call, call.args)?);
    let address = call.args[match call.number {
        libc::SYS_statx => 4,
        libc::SYS_newfstatat => 2,
        _ => 1,
    }];
    // Both structs begin with 18 words, in which each time takes two.
    let mut words: [u64; 18] = tracee.read_words(address)?;
    let (file, accessed, modified, others) = match call.number {
        libc::SYS_statx => (
            (makedev(words[17] as u32, (words[17] >> 32) as u32), words[4]),
            8,
            14,
            &[10, 12][..],
        ),
        _ => ((words[0], words[1]), 9, 11, &[13][..]),
    };
    let is_regular = match call.number {
        libc::SYS_statx => words[3] >> 32,
        _ => words[3],
    } as u32
        & libc::S_IFMT
        == libc::S_IFREG;
    // A folder may have the inode of a file that was removed.
    let changed = supervisor.files.changed.get(&file).copied().filter(|_| is_regular);
    let changed = changed.unwrap_or_else(|| supervisor.programs[call.caller.program.0].started);
    for &index in others.iter().chain([&modified]) {
        let real = TimeUnit::Timespec.decode([words[index], words[index + 1]]);
        if real.is_ok_and(|real| real >= supervisor.files.started) {
            words[index..index + 2].copy_from_slice(&TimeUnit::Timespec.encode(changed));
        }
    }
    words.copy_within(modified..modified + 2, accessed);
    tracee.write_words(address, &words)?;
    Ok(Step::Return(result))
}

/// `flock` and `F_SETLKW`, in their forms that do not wait.
pub(super) fn lock(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    if supervisor.is_interrupted(call) {
        return Ok(Step::Pass);
    }
    let command = match (call.number, call.int(1)) {
        (libc::SYS_flock, operation) => operation | libc::LOCK_NB,
        (_, libc::F_SETLKW) => libc::F_SETLK,
        _ => libc::F_OFD_SETLK,
    };
    match supervisor.make(call, call.args_with(1, command as u64)) {
        Err(Errno::AGAIN | Errno::ACCESS) => transfers::retry(supervisor, call),
        result => result.map(Step::Return),
    }
}

/// No fault takes a program's page cache, so syncing would only cost real time.
pub(super) fn sync(_: &mut Supervisor, call: &mut Call) -> Result<Step> {
    call.is_local = true;
    Ok(Step::Return(0))
}
