//! The times of files follow the programs' wall clocks.
//!
//! The kernel stamps files with the real time. The supervisor notes the virtual time of each change, and `stat` shows
//! that instead. Changes through a mapping, of the owner or of extended attributes are not seen.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};

use libc::timespec;
use rustix::fs::{Stat, Statx, fstat, lstat, makedev};
use rustix::io::Result;

use crate::clock::{ClockKind, Nanos, SECOND};
use crate::kernel::pointer::Ptr;
use crate::kernel::procfs;
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Slot;
use crate::supervisor::call::{Call, Step};

/// Seconds and nanoseconds since the Unix epoch.
type Timestamp = (i64, i64);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId {
    device: u64,
    inode: u64,
    /// A socket, whose creation is not noted, may get the inode of a removed file.
    kind: u32,
}

impl FileId {
    pub fn of(file: &Stat) -> FileId {
        FileId {
            device: file.st_dev,
            inode: file.st_ino,
            kind: file.st_mode & libc::S_IFMT,
        }
    }
}

/// How a call names a file: a path that is relative to a descriptor, or the descriptor itself if the path is null.
#[derive(Clone, Copy)]
pub(super) struct At(pub RawFd, pub Ptr<u8>);

impl At {
    pub fn path(path: Ptr<u8>) -> At {
        At(libc::AT_FDCWD, path)
    }

    pub fn descriptor(fd: RawFd) -> At {
        At(fd, Ptr::NULL)
    }

    fn locate(self, call: &Call) -> Result<PathBuf> {
        let At(directory, path) = self;
        Ok(procfs::locate(
            call.tracee(),
            directory,
            &call.tracee().read_path(path)?,
        ))
    }

    fn stat(self, supervisor: &Supervisor, call: &Call, flags: i32) -> Result<Stat> {
        let At(fd, path) = self;
        if path.is_null() {
            fstat(supervisor.descriptor(call, fd)?)
        } else if flags & libc::AT_SYMLINK_NOFOLLOW != 0 {
            lstat(self.locate(call)?)
        } else {
            rustix::fs::stat(self.locate(call)?)
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Created,
    Contents,
    Attributes,
    /// A program has chosen the time of modification.
    ExplicitTime,
}

pub(super) struct FileTimes {
    /// The real time at which the trial began, by the file system's clock.
    started: Timestamp,
    files: BTreeMap<FileId, Times>,
}

#[derive(Clone, Copy, Default)]
struct Times {
    created: Stamp,
    modified: Stamp,
    changed: Stamp,
}

#[derive(Clone, Copy, Default)]
enum Stamp {
    #[default]
    Unseen,
    Virtual(Nanos),
    /// The kernel has the time that a program chose.
    Explicit,
}

impl FileTimes {
    /// `folder` has just been changed.
    pub fn new(folder: &Path) -> io::Result<FileTimes> {
        let folder = lstat(folder)?;
        Ok(FileTimes {
            started: (folder.st_mtime, folder.st_mtime_nsec as i64),
            files: BTreeMap::new(),
        })
    }

    pub fn forget(&mut self, file: &Stat) {
        self.files.remove(&FileId::of(file));
    }

    fn get(&self, file: FileId) -> Times {
        self.files.get(&file).copied().unwrap_or_default()
    }
}

impl Supervisor {
    /// Notes that the caller writes to a file.
    pub(super) fn note_change(&mut self, call: &Call, file: &Stat) {
        self.stamp(call, file, Change::Contents);
        self.note_write(call, file);
    }

    pub(super) fn stamp(&mut self, call: &Call, file: &Stat, change: Change) {
        let now = Stamp::Virtual(self.clocks(call).read(ClockKind::Wall, self.now));
        let times = self.files.times.files.entry(FileId::of(file)).or_default();
        times.changed = now;
        match change {
            Change::Created => {
                times.created = now;
                times.modified = now;
            }
            Change::Contents => times.modified = now,
            Change::ExplicitTime => times.modified = Stamp::Explicit,
            Change::Attributes => {}
        }
    }

    /// Notes that a folder has gained or lost the entry at `path`, which is a path for the supervisor.
    pub(super) fn stamp_parent(&mut self, call: &Call, path: &Path) {
        if let Some(Ok(folder)) = path.parent().map(rustix::fs::stat) {
            self.stamp(call, &folder, Change::Contents);
        }
    }

    /// A change during the trial that was not seen gets the caller's start, which is the same in every run.
    fn shown_time(&self, call: &Call, stamp: Stamp, real: Timestamp) -> Timestamp {
        let time = match stamp {
            Stamp::Virtual(time) => time,
            Stamp::Unseen if real >= self.files.times.started => self.programs[call.caller.program.0].started,
            Stamp::Unseen | Stamp::Explicit => return real,
        };
        ((time / SECOND) as i64, (time % SECOND) as i64)
    }
}

pub(super) fn change_mode(supervisor: &mut Supervisor, call: &mut Call, file: At) -> Result<Step> {
    change_attributes(supervisor, call, file, 0, Change::Attributes)
}

/// `utime` and `utimes`, for which a null pointer means the current time.
pub(super) fn set_times(supervisor: &mut Supervisor, call: &mut Call, file: At, times: Ptr<u8>) -> Result<Step> {
    let change = if times.is_null() {
        Change::Contents
    } else {
        Change::ExplicitTime
    };
    change_attributes(supervisor, call, file, 0, change)
}

pub(super) fn utimensat(
    supervisor: &mut Supervisor,
    call: &mut Call,
    file: At,
    times: Ptr<[timespec; 2]>,
    flags: i32,
) -> Result<Step> {
    let change = match times
        .read_optional(call.tracee())?
        .map(|[_, modified]| modified.tv_nsec)
    {
        None | Some(libc::UTIME_NOW) => Change::Contents,
        Some(libc::UTIME_OMIT) => Change::Attributes,
        Some(_) => Change::ExplicitTime,
    };
    change_attributes(supervisor, call, file, flags, change)
}

fn change_attributes(
    supervisor: &mut Supervisor,
    call: &mut Call,
    file: At,
    flags: i32,
    change: Change,
) -> Result<Step> {
    call.is_local = true;
    if let Ok(file) = file.stat(supervisor, call, flags) {
        supervisor.stamp(call, &file, change);
    }
    Ok(Step::Pass)
}

/// Makes a call that creates, removes or renames these entries.
pub(super) fn change_entries(supervisor: &mut Supervisor, call: &Call, entries: &[At], change: Change) -> Result<Step> {
    supervisor.make(call, call.args)?;
    for entry in entries {
        let At(directory, name) = *entry;
        let name = call.tracee().read_path(name)?;
        supervisor
            .files
            .outputs
            .extend(procfs::absolute(call.tracee(), directory, &name));
        let path = procfs::locate(call.tracee(), directory, &name);
        supervisor.stamp_parent(call, &path);
        if let Ok(file) = lstat(&path) {
            supervisor.stamp(call, &file, change);
        }
    }
    Ok(Step::Made)
}

pub(super) fn stat_path(
    supervisor: &mut Supervisor,
    call: &mut Call,
    path: Slot<Ptr<u8>>,
    result: Ptr<Stat>,
) -> Result<Step> {
    call.is_local = true;
    supervisor
        .make_in_proc(call, path)
        .unwrap_or_else(|| stat(supervisor, call, result))
}

/// The time of access, which earlier runs change, is shown as that of modification.
fn stat(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<Stat>) -> Result<Step> {
    call.is_local = true;
    if supervisor.make(call, call.args).is_ok() {
        write_stat(supervisor, call, result.read(call.tracee())?, result)?;
    }
    Ok(Step::Made)
}

fn write_stat(supervisor: &Supervisor, call: &Call, mut file: Stat, result: Ptr<Stat>) -> Result<()> {
    let times = supervisor.files.times.get(FileId::of(&file));
    for (stamp, seconds, nanoseconds) in [
        (times.modified, &mut file.st_mtime, &mut file.st_mtime_nsec),
        (times.changed, &mut file.st_ctime, &mut file.st_ctime_nsec),
    ] {
        let shown = supervisor.shown_time(call, stamp, (*seconds, *nanoseconds as i64));
        *seconds = shown.0;
        *nanoseconds = shown.1 as _;
    }
    file.st_atime = file.st_mtime;
    file.st_atime_nsec = file.st_mtime_nsec;
    result.write(call.tracee(), &file)
}

/// `fstat`. The supervisor answers from its copy of the descriptor, which saves a stop.
pub(super) fn stat_descriptor(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    result: Ptr<Stat>,
) -> Result<Step> {
    call.is_local = true;
    match supervisor.descriptor(call, fd).and_then(fstat) {
        Ok(file) if supervisor.launcher.sees_owner(&file) => {
            write_stat(supervisor, call, file, result).map(|()| Step::Return(0))
        }
        _ => stat(supervisor, call, result),
    }
}

/// `newfstatat`, which some versions of glibc also use for `fstat`.
pub(super) fn stat_at(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    path: Slot<Ptr<u8>>,
    result: Ptr<Stat>,
    flags: i32,
) -> Result<Step> {
    if flags == libc::AT_EMPTY_PATH && path.value.read(call.tracee()) == Ok(0) {
        stat_descriptor(supervisor, call, fd, result)
    } else {
        stat_path(supervisor, call, path, result)
    }
}

pub(super) fn statx(
    supervisor: &mut Supervisor,
    call: &mut Call,
    path: Slot<Ptr<u8>>,
    result: Ptr<Statx>,
) -> Result<Step> {
    call.is_local = true;
    if let Some(step) = supervisor.make_in_proc(call, path) {
        return step;
    }
    supervisor.make(call, call.args)?;
    let mut file = result.read(call.tracee())?;
    let times = supervisor.files.times.get(FileId {
        device: makedev(file.stx_dev_major, file.stx_dev_minor),
        inode: file.stx_ino,
        kind: u32::from(file.stx_mode) & libc::S_IFMT,
    });
    for (stamp, time) in [
        (times.created, &mut file.stx_btime),
        (times.modified, &mut file.stx_mtime),
        (times.changed, &mut file.stx_ctime),
    ] {
        let (seconds, nanoseconds) = supervisor.shown_time(call, stamp, (time.tv_sec, time.tv_nsec.into()));
        time.tv_sec = seconds;
        time.tv_nsec = nanoseconds as u32;
    }
    file.stx_atime = file.stx_mtime;
    result.write(call.tracee(), &file).map(|()| Step::Made)
}
