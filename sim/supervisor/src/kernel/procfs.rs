//! Reads information about a traced thread from `/proc`.

use std::fs;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};
use rustix::io::{Errno, Result};

use super::tracee::Tracee;

/// The text of `/proc/TID/status`. Empty if the thread is gone.
pub struct Status(String);

impl Status {
    pub fn of(tracee: Tracee) -> Status {
        let bytes = fs::read(format!("/proc/{}/status", tracee.0)).unwrap_or_default();
        Status(String::from_utf8_lossy(&bytes).into_owned())
    }

    pub fn field(&self, name: &str) -> &str {
        let mut values = self
            .0
            .lines()
            .filter_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        values.next().unwrap_or_default().trim()
    }

    /// Parses a signal mask field, such as `SigPnd`.
    pub fn signals(&self, name: &str) -> u64 {
        u64::from_str_radix(self.field(name), 16).unwrap_or_default()
    }

    /// Parses an id field, such as `NSpid`, and returns the id in the thread's own namespace.
    pub fn inner_id(&self, name: &str) -> i32 {
        let innermost = self.field(name).split_whitespace().last();
        innermost.and_then(|id| id.parse().ok()).unwrap_or_default()
    }
}

/// The CPU time that a thread has used, in hundredths of a second.
pub fn cpu_ticks(tracee: Tracee) -> Option<u64> {
    let stat = fs::read(format!("/proc/{0}/task/{0}/stat", tracee.0)).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    // Split at the last `)`, because the thread's name, in parentheses, may contain anything.
    let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    times.map(|ticks| ticks.parse::<u64>().ok()).sum()
}

/// The absolute form of a path that a thread gives relative to a directory descriptor, or to `AT_FDCWD`.
pub fn absolute(tracee: Tracee, directory: i32, path: &Path) -> Option<PathBuf> {
    if path.is_absolute() {
        return Some(path.to_owned());
    }
    Some(descriptor_path(tracee, directory)?.join(path))
}

/// Converts a thread's path, relative to a directory descriptor or `AT_FDCWD`, to one that the supervisor can open.
pub fn locate(tracee: Tracee, directory: i32, path: &Path) -> PathBuf {
    if path.is_absolute() {
        from_outside(tracee, path)
    } else {
        descriptor_link(tracee, directory).join(path)
    }
}

pub fn descriptor_path(tracee: Tracee, fd: i32) -> Option<PathBuf> {
    fs::read_link(descriptor_link(tracee, fd)).ok()
}

fn descriptor_link(tracee: Tracee, directory: i32) -> PathBuf {
    match directory {
        libc::AT_FDCWD => format!("/proc/{}/cwd", tracee.0).into(),
        _ => format!("/proc/{}/fd/{directory}", tracee.0).into(),
    }
}

/// Converts a thread's absolute path to one that the supervisor can open, although their mounts may differ. An absolute
/// symbolic link in the path resolves against the supervisor's root, which [`open_in`] avoids.
pub fn from_outside(tracee: Tracee, path: &Path) -> PathBuf {
    Path::new(&format!("/proc/{}/root", tracee.0)).join(path.strip_prefix("/").unwrap_or(path))
}

pub fn root(tracee: Tracee) -> Result<OwnedFd> {
    rustix::fs::open(
        from_outside(tracee, Path::new("/")),
        OFlags::PATH | OFlags::CLOEXEC,
        Mode::empty(),
    )
}

/// Opens `path` with `O_PATH`, resolved as a thread with this `root` would resolve it. Does not follow the magic links
/// in `/proc`.
pub fn open_in(root: &OwnedFd, path: &Path, flags: OFlags) -> Result<OwnedFd> {
    let flags = flags | OFlags::PATH | OFlags::CLOEXEC;
    loop {
        match openat2(root, path, flags, Mode::empty(), ResolveFlags::IN_ROOT) {
            // Retry: the kernel fails to resolve `..` if anything on the host is renamed at the same time.
            Err(Errno::AGAIN) => {}
            opened => return opened,
        }
    }
}

/// The `/proc` path of one of the supervisor's own descriptors.
pub fn link_to(copy: &OwnedFd) -> PathBuf {
    format!("/proc/thread-self/fd/{}", copy.as_raw_fd()).into()
}

pub fn is_kernel_path(path: &Path) -> bool {
    ["/proc", "/sys", "/dev"].iter().any(|folder| path.starts_with(folder))
}

pub fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            plain.pop();
        } else {
            plain.push(component);
        }
    }
    plain
}

/// The numbers of a thread's open descriptors.
pub fn descriptors(tracee: Tracee) -> impl Iterator<Item = i32> {
    let entries = fs::read_dir(format!("/proc/{}/fd", tracee.0)).into_iter().flatten();
    entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

pub fn socket_inodes(tracee: Tracee) -> impl Iterator<Item = u64> {
    descriptors(tracee).filter_map(move |fd| {
        let link = descriptor_path(tracee, fd)?;
        link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    })
}

pub fn executable(tracee: Tracee) -> Option<PathBuf> {
    fs::read_link(format!("/proc/{}/exe", tracee.0)).ok()
}

/// If `address` is in a shared mapping, returns its offset within the mapping, and the fields after the permissions in
/// its line of `maps`.
fn shared_mapping(tracee: Tracee, address: u64) -> Option<(u64, String)> {
    let maps = fs::read(format!("/proc/{}/maps", tracee.0)).ok()?;
    String::from_utf8_lossy(&maps).lines().find_map(|line| {
        let mut fields = line.splitn(3, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let (start, end, is_shared) = (hex(start)?, hex(end)?, fields.next()?.ends_with('s'));
        let rest = fields.next()?;
        (is_shared && (start..end).contains(&address)).then(|| (address - start, rest.to_owned()))
    })
}

fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

/// If `address` is in a shared mapping, returns the mapped file's (device, inode) and the offset in that file.
pub fn shared_location(tracee: Tracee, address: u64) -> Option<((u64, u64), u64)> {
    let (distance, fields) = shared_mapping(tracee, address)?;
    let mut fields = fields.split(' ');
    let (offset, device) = (hex(fields.next()?)?, hex(&fields.next()?.replace(':', ""))?);
    Some(((device, fields.next()?.parse().ok()?), offset + distance))
}

/// If `address` is in a shared mapping, returns the mapped file's path as the thread sees it.
pub fn shared_file(tracee: Tracee, address: u64) -> Option<PathBuf> {
    let (_, fields) = shared_mapping(tracee, address)?;
    Some(fields[fields.find('/')?..].into())
}

/// The mask of the signals that make `fd` readable, if it is a signalfd or an epoll instance that watches signalfds.
pub fn awaited_signals(tracee: Tracee, fd: i32) -> u64 {
    let info = |fd: &str| fs::read_to_string(format!("/proc/{}/fdinfo/{fd}", tracee.0)).unwrap_or_default();
    let mask = |info: &str| {
        let mask = info.lines().find_map(|line| line.strip_prefix("sigmask:"));
        mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
            .unwrap_or(0)
    };
    let outer = info(&fd.to_string());
    let members = outer
        .lines()
        .filter_map(|line| line.strip_prefix("tfd:")?.split_whitespace().next());
    members.fold(mask(&outer), |signals, member| signals | mask(&info(member)))
}

pub fn pidfd_process(tracee: Tracee, fd: i32) -> Option<Tracee> {
    let info = fs::read_to_string(format!("/proc/{}/fdinfo/{fd}", tracee.0)).ok()?;
    info.lines()
        .find_map(|line| line.strip_prefix("Pid:")?.trim().parse().ok())
        .map(Tracee)
}
