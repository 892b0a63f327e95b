//! Makes file timestamps follow the programs' virtual wall clocks.
//!
//! The kernel stamps files with the real time. The supervisor records the virtual time of each change, and `stat` shows
//! that instead. It does not see changes made through a mapping, or changes of the owner or of extended attributes.
//!
//! In a container, `stat` also shows the owner that the supervisor has recorded. A file without a recorded owner
//! appears to belong to the calling thread's user.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::RawFd;
use std::path::Path;

use libc::timespec;
use rustix::fs::{OFlags, Stat, Statx, fstat, lstat, makedev};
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
    /// The file type. It is part of the id because a socket, whose creation is not recorded, may reuse the inode of a
    /// removed file.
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

/// A file as a call names it: a path relative to a descriptor, or the descriptor itself if the path is null.
#[derive(Clone, Copy)]
pub(super) struct At(pub RawFd, pub Ptr<u8>);

impl At {
    pub fn path(path: Ptr<u8>) -> At {
        At(libc::AT_FDCWD, path)
    }

    pub fn descriptor(fd: RawFd) -> At {
        At(fd, Ptr::NULL)
    }

    pub fn stat(self, supervisor: &Supervisor, call: &Call, flags: i32) -> Result<Stat> {
        let At(fd, path) = self;
        if path.is_null() {
            fstat(supervisor.descriptor(call, fd)?)
        } else if flags & libc::AT_SYMLINK_NOFOLLOW != 0 {
            supervisor.status(call, fd, &call.tracee().read_path(path)?, OFlags::NOFOLLOW)
        } else {
            supervisor.status(call, fd, &call.tracee().read_path(path)?, OFlags::empty())
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Created,
    Contents,
    Attributes,
    /// A program has set the modification time explicitly.
    ExplicitTime,
}

pub(super) struct FileTimes {
    /// The real time at which the trial began, by the file system's clock.
    pub started: Timestamp,
    files: BTreeMap<FileId, Times>,
}

#[derive(Clone, Copy, Default)]
struct Times {
    created: Stamp,
    modified: Stamp,
    changed: Stamp,
    user: Option<u32>,
    group: Option<u32>,
}

#[derive(Clone, Copy, Default)]
enum Stamp {
    #[default]
    Unseen,
    Virtual(Nanos),
    /// A program set the time explicitly, so the kernel's value is correct.
    Explicit,
}

impl FileTimes {
    /// `folder` must have just been modified, since its timestamp marks the start of the trial.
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

    pub fn set_owner(&mut self, file: FileId, user: Option<u32>, group: Option<u32>) {
        let noted = self.files.entry(file).or_default();
        noted.user = user.or(noted.user);
        noted.group = group.or(noted.group);
    }

    fn get(&self, file: FileId) -> Times {
        self.files.get(&file).copied().unwrap_or_default()
    }
}

impl Supervisor {
    /// Records that the calling thread writes to a file.
    pub(super) fn note_change(&mut self, call: &Call, file: &Stat) {
        self.stamp(call, file, Change::Contents);
        self.note_write(call, file);
    }

    pub(super) fn stamp(&mut self, call: &Call, file: &Stat, change: Change) {
        let now = Stamp::Virtual(self.clocks(call).read(ClockKind::Wall, self.now));
        let creator = self
            .credentials(call)
            .map(|credentials| (credentials.user.effective, credentials.group.effective));
        let times = self.files.times.files.entry(FileId::of(file)).or_default();
        times.changed = now;
        match change {
            Change::Created => {
                (times.user, times.group) = creator.unzip();
                times.created = now;
                times.modified = now;
            }
            Change::Contents => times.modified = now,
            Change::ExplicitTime => times.modified = Stamp::Explicit,
            Change::Attributes => {}
        }
    }

    /// Updates the parent folder's timestamps after the entry at `path` was added or removed.
    pub(super) fn stamp_parent(&mut self, call: &Call, directory: RawFd, path: &Path) {
        if let Some(Ok(folder)) = path
            .parent()
            .map(|folder| self.status(call, directory, folder, OFlags::empty()))
        {
            self.stamp(call, &folder, Change::Contents);
        }
    }

    /// The timestamp to show. A change that the supervisor did not see during the trial gets the calling program's
    /// start time, which is the same in every run.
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
    let target = entries
        .last()
        .filter(|_| supervisor.container(call.caller.program).is_some());
    let removed = target.and_then(|entry| entry.stat(supervisor, call, libc::AT_SYMLINK_NOFOLLOW).ok());
    supervisor.make(call, call.args)?;
    // Forget the removed file, since an overlay may silently reuse its inode when it copies up a file of the image.
    if let Some(file) = removed.filter(|file| file.st_nlink == 1) {
        supervisor.files.forget_times(&file);
    }
    for entry in entries {
        let At(directory, name) = *entry;
        let name = call.tracee().read_path(name)?;
        if let Some(path) = procfs::absolute(call.tracee(), directory, &name) {
            supervisor.note_output(call.caller.program, path);
        }
        supervisor.stamp_parent(call, directory, &name);
        if let Ok(file) = supervisor.status(call, directory, &name, OFlags::NOFOLLOW) {
            supervisor.stamp(call, &file, change);
        }
    }
    Ok(Step::Made)
}

pub(super) fn stat_path(
    supervisor: &mut Supervisor,
    call: &mut Call,
    directory: RawFd,
    path: Slot<Ptr<u8>>,
    result: Ptr<Stat>,
) -> Result<Step> {
    call.is_local = true;
    let args = supervisor.stat_args(call, directory, path)?;
    stat(supervisor, call, args, result)
}

/// Shows the modification time as the access time, since earlier runs change the real one.
fn stat(supervisor: &mut Supervisor, call: &Call, args: [u64; 6], result: Ptr<Stat>) -> Result<Step> {
    let made = supervisor.make(call, args);
    if made.is_ok() {
        write_stat(supervisor, call, result.read(call.tracee())?, result)?;
    }
    if args == call.args {
        Ok(Step::Made)
    } else {
        made.map(Step::Return)
    }
}

fn write_stat(supervisor: &Supervisor, call: &Call, mut file: Stat, result: Ptr<Stat>) -> Result<()> {
    let times = supervisor.files.times.get(FileId::of(&file));
    if let Some(credentials) = supervisor.credentials(call) {
        file.st_uid = times.user.unwrap_or(credentials.user.effective);
        file.st_gid = times.group.unwrap_or(credentials.group.effective);
        // The kernel's `ctime` would reveal when the image was unpacked.
        file.st_ctime = file.st_mtime;
        file.st_ctime_nsec = file.st_mtime_nsec;
    }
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

/// `fstat`. The supervisor responds from its duplicate of the descriptor, which saves a ptrace stop.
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
        _ => stat(supervisor, call, call.args, result),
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
        stat_path(supervisor, call, fd, path, result)
    }
}

pub(super) fn statx(
    supervisor: &mut Supervisor,
    call: &mut Call,
    directory: RawFd,
    path: Slot<Ptr<u8>>,
    result: Ptr<Statx>,
) -> Result<Step> {
    call.is_local = true;
    supervisor.make(call, supervisor.stat_args(call, directory, path)?)?;
    let mut file = result.read(call.tracee())?;
    let times = supervisor.files.times.get(FileId {
        device: makedev(file.stx_dev_major, file.stx_dev_minor),
        inode: file.stx_ino,
        kind: u32::from(file.stx_mode) & libc::S_IFMT,
    });
    if let Some(credentials) = supervisor.credentials(call) {
        file.stx_uid = times.user.unwrap_or(credentials.user.effective);
        file.stx_gid = times.group.unwrap_or(credentials.group.effective);
        file.stx_btime = file.stx_mtime;
        file.stx_ctime = file.stx_mtime;
    }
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
    result.write(call.tracee(), &file).map(|()| Step::Return(0))
}
