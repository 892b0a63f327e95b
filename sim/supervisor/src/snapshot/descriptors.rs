//! The open files of a program, and the descriptors that its processes have for them.
//!
//! To restore them, the first process opens all files under spare descriptor numbers. The other processes inherit
//! those, and then each process duplicates the ones that it needs to their original numbers.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{OwnedFd, RawFd};
use std::path::PathBuf;

use rustix::fs::{FileType, OFlags, SeekFrom, fcntl_getfl, fcntl_setfl, fstat, seek};
use rustix::io::ioctl_fionbio;
use rustix::net::sockopt::{socket_domain, socket_type};
use rustix::net::{AddressFamily, Shutdown, SocketType, getpeername, shutdown};

use super::folder::{Quota, Renaming};
use super::remote::Remote;
use super::sockets::{SocketOptions, drain, find_peer};
use crate::kernel::arch;
use crate::kernel::launcher::copy_descriptor;
use crate::kernel::procfs;
use crate::kernel::tracee::Tracee;
use crate::kernel::vdso::SCRATCH_ADDRESS;
use crate::network::{Network, Socket};

pub struct Descriptors {
    files: Vec<OpenFile>,
    /// The descriptor table of each process.
    tables: Vec<Vec<Entry>>,
    /// The spare number of the first file.
    first_spare: u64,
}

struct OpenFile {
    kind: Kind,
    flags: OFlags,
    position: u64,
    socket_options: Option<SocketOptions>,
}

enum Kind {
    /// The launcher's pipe for standard output or error, by descriptor number.
    Output(u64),
    Named(PathBuf),
    Deleted(Vec<u8>),
    /// One end of a pipe or socket pair. `peer` is the index of the file that receives what this one writes.
    End {
        queued: Vec<u8>,
        peer: Option<usize>,
    },
    Event {
        count: u64,
        is_semaphore: bool,
    },
    Epoll,
    Ip(Socket),
    UnconnectedUnix,
}

struct Entry {
    number: u64,
    file: usize,
    closes_on_exec: bool,
    /// For the first descriptor of an epoll instance: the (descriptor, events, data) of each watch.
    watches: Vec<[u64; 3]>,
}

/// A descriptor of a process that is being saved.
struct Found {
    tracee: Tracee,
    number: RawFd,
    copy: OwnedFd,
    link: PathBuf,
    /// The text of the descriptor's `fdinfo`.
    info: String,
}

impl Descriptors {
    /// `outputs` are the inodes of the pipes of standard output and standard error.
    pub fn save(
        processes: &[Tracee],
        outputs: [u64; 2],
        network: &mut Network,
        quota: &mut Quota,
    ) -> io::Result<Descriptors> {
        let mut distinct: Vec<Found> = Vec::new();
        let mut tables = Vec::new();
        for tracee in processes {
            let mut table = Vec::new();
            for number in procfs::descriptors(*tracee) {
                let found = Found::new(*tracee, number)?;
                if found.fields("lock:").next().is_some() {
                    return Err(io::Error::other(format!("it holds a lock on {}", found.link.display())));
                }
                let known = distinct.iter().position(|other| found.is_same_file(other) == Ok(true));
                table.push(Entry {
                    number: number as u64,
                    file: known.unwrap_or(distinct.len()),
                    closes_on_exec: found.field("flags:", 8) & libc::O_CLOEXEC as u64 != 0,
                    watches: if known.is_none() { found.watches()? } else { Vec::new() },
                });
                distinct.extend(known.is_none().then_some(found));
            }
            tables.push(table);
        }
        let files = distinct.iter().map(|found| found.save(outputs, network, quota));
        let mut files: Vec<OpenFile> = files.collect::<io::Result<_>>()?;
        pair_ends(&mut files, &distinct)?;
        // Start the spare numbers above all used ones, and above 8, since a file first opens at the lowest free number.
        let highest = tables.iter().flatten().map(|entry| entry.number).fold(8, u64::max);
        Ok(Descriptors {
            files,
            tables,
            first_spare: highest + 1,
        })
    }

    /// Opens all files in the first process. Returns a copy of each IP socket's descriptor, with its saved network
    /// state.
    pub fn open(&self, remote: &mut Remote<'_>, renaming: &Renaming<'_>) -> io::Result<Vec<(OwnedFd, &Socket)>> {
        let mut sockets = Vec::new();
        for (index, file) in self.files.iter().enumerate() {
            if let Some(fd) = self.create(remote, index, renaming)? {
                self.keep(remote, fd, index)?;
            }
            let copy = remote.copy_descriptor(self.spare(index))?;
            if !file.flags.contains(OFlags::PATH) {
                fcntl_setfl(&copy, file.flags)?;
            }
            if file.position != 0 || matches!(file.kind, Kind::Deleted(_)) {
                seek(&copy, SeekFrom::Start(file.position))?;
            }
            if let Some(options) = &file.socket_options {
                options.restore(&copy)?;
            }
            if let Kind::Ip(socket) = &file.kind {
                sockets.push((copy, socket));
            }
        }
        Ok(sockets)
    }

    /// Gives a process its own descriptors, and closes the spare ones.
    pub fn assign(&self, remote: &mut Remote<'_>, process: usize) -> io::Result<()> {
        remote.call(libc::SYS_close_range, &[0, self.first_spare - 1])?;
        for entry in &self.tables[process] {
            let flags = if entry.closes_on_exec { libc::O_CLOEXEC } else { 0 };
            remote.call(libc::SYS_dup3, &[self.spare(entry.file), entry.number, flags as u64])?;
        }
        for entry in &self.tables[process] {
            for &[fd, events, data] in &entry.watches {
                let event = remote.put(&arch::epoll_event(events, data))?;
                remote.call(
                    libc::SYS_epoll_ctl,
                    &[entry.number, libc::EPOLL_CTL_ADD as u64, fd, event],
                )?;
            }
        }
        Ok(remote.close_from(self.first_spare)?)
    }

    fn spare(&self, file: usize) -> u64 {
        self.first_spare + file as u64
    }

    fn keep(&self, remote: &mut Remote<'_>, fd: u64, file: usize) -> rustix::io::Result<()> {
        remote.call(libc::SYS_dup3, &[fd, self.spare(file)])?;
        remote.call(libc::SYS_close, &[fd]).map(drop)
    }

    /// Creates the file at `index` and returns its descriptor. Returns `None` if it was already created along with its
    /// peer.
    fn create(&self, remote: &mut Remote<'_>, index: usize, renaming: &Renaming<'_>) -> io::Result<Option<u64>> {
        const UNIX_STREAM: [u64; 4] = [libc::AF_UNIX as u64, libc::SOCK_STREAM as u64, 0, SCRATCH_ADDRESS];
        let file = &self.files[index];
        Ok(Some(match &file.kind {
            Kind::Output(stream) => remote.call(libc::SYS_dup, &[*stream])?,
            Kind::Named(path) => remote.open(&renaming.path(path), file.flags.bits() as i32)?,
            Kind::Deleted(contents) => {
                let fd = remote.call(libc::SYS_memfd_create, &[remote.put(b"deleted\0")?])?;
                fill(remote, fd, &renaming.bytes(contents))?;
                fd
            }
            Kind::Event { count, is_semaphore } => {
                let fd = remote.call(libc::SYS_eventfd2, &[0, u64::from(*is_semaphore)])?;
                fill(remote, fd, &count.to_le_bytes())?;
                fd
            }
            Kind::Epoll => remote.call(libc::SYS_epoll_create1, &[0])?,
            Kind::Ip(socket) if socket.is_udp => {
                remote.call(libc::SYS_socket, &[libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64])?
            }
            Kind::Ip(_) | Kind::UnconnectedUnix => remote.call(libc::SYS_socket, &UNIX_STREAM)?,
            Kind::End { queued, .. } => {
                let other = self.other_end(index);
                if other.is_some_and(|other| other < index) {
                    return Ok(None);
                }
                let mut ends: [u32; 2] = match file.socket_options {
                    Some(_) => remote.query(libc::SYS_socketpair, &UNIX_STREAM)?,
                    None => remote.query(libc::SYS_pipe2, &[SCRATCH_ADDRESS])?,
                };
                if file.flags.contains(OFlags::WRONLY) {
                    ends.reverse();
                }
                let [own_fd, other_fd] = ends.map(u64::from);
                fill(remote, other_fd, queued)?;
                match other {
                    Some(other) => {
                        fill(remote, own_fd, self.files[other].queued())?;
                        for (end, fd) in [(file, own_fd), (&self.files[other], other_fd)] {
                            if end.socket_options.is_some() && end.peer().is_none() {
                                shutdown(remote.copy_descriptor(fd)?, Shutdown::Write)?;
                            }
                        }
                        self.keep(remote, other_fd, other)?;
                    }
                    None => _ = remote.call(libc::SYS_close, &[other_fd])?,
                }
                own_fd
            }
        }))
    }

    fn other_end(&self, index: usize) -> Option<usize> {
        let writer = || self.files.iter().position(|file| file.peer() == Some(index));
        self.files[index].peer().or_else(writer)
    }
}

impl OpenFile {
    fn peer(&self) -> Option<usize> {
        if let Kind::End { peer, .. } = self.kind {
            peer
        } else {
            None
        }
    }

    fn queued(&self) -> &[u8] {
        if let Kind::End { queued, .. } = &self.kind {
            queued
        } else {
            &[]
        }
    }
}

/// Writes `bytes` to a remote descriptor. Fails instead of blocking if they do not fit.
fn fill(remote: &Remote<'_>, fd: u64, bytes: &[u8]) -> io::Result<()> {
    let copy = remote.copy_descriptor(fd)?;
    ioctl_fionbio(&copy, true)?;
    File::from(copy).write_all(bytes)
}

fn pair_ends(files: &mut [OpenFile], found: &[Found]) -> io::Result<()> {
    let ends: Vec<usize> = (0..files.len())
        .filter(|index| matches!(files[*index].kind, Kind::End { .. }))
        .collect();
    for &index in &ends {
        let others = ends.iter().copied().filter(|other| *other != index);
        let is_writer = |end: usize| files[end].flags.contains(OFlags::WRONLY);
        let receiver = if files[index].socket_options.is_some() {
            find_peer(&found[index].copy, others.map(|other| (other, &found[other].copy)))
        } else {
            let mut same_pipe = others.filter(|other| found[*other].link == found[index].link);
            if same_pipe.clone().any(|other| is_writer(other) == is_writer(index)) {
                return Err(io::Error::other("it has opened a pipe twice"));
            }
            same_pipe.next().filter(|_| is_writer(index))
        };
        if let Kind::End { peer, .. } = &mut files[index].kind {
            *peer = receiver;
        }
    }
    Ok(())
}

impl Found {
    fn new(tracee: Tracee, number: RawFd) -> io::Result<Found> {
        Ok(Found {
            tracee,
            number,
            copy: copy_descriptor(tracee, number)?,
            link: procfs::descriptor_path(tracee, number).unwrap_or_default(),
            info: fs::read_to_string(format!("/proc/{}/fdinfo/{number}", tracee.0))?,
        })
    }

    fn fields(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.info
            .lines()
            .filter_map(move |line| line.strip_prefix(name))
            .map(str::trim)
    }

    fn field(&self, name: &'static str, radix: u32) -> u64 {
        self.fields(name)
            .find_map(|value| u64::from_str_radix(value, radix).ok())
            .unwrap_or(0)
    }

    /// Detects duplicates by toggling a status flag, which duplicates share. `kcmp` would work too, but not every host
    /// has it.
    fn is_same_file(&self, other: &Found) -> rustix::io::Result<bool> {
        if self.link != other.link {
            return Ok(false);
        }
        let own_flags = fcntl_getfl(&self.copy)?;
        let other_flags = fcntl_getfl(&other.copy)?;
        fcntl_setfl(&self.copy, own_flags ^ OFlags::NONBLOCK)?;
        let has_changed = fcntl_getfl(&other.copy)? != other_flags;
        fcntl_setfl(&self.copy, own_flags).map(|()| has_changed)
    }

    fn watches(&self) -> io::Result<Vec<[u64; 3]>> {
        let parse = |line: &str| {
            let hex = |text| u64::from_str_radix(text, 16).ok();
            let [fd, _, events, _, data, _, inode, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
                return None;
            };
            let fd: RawFd = fd.parse().ok()?;
            let is_open =
                fstat(copy_descriptor(self.tracee, fd).ok()?).ok()?.st_ino == hex(inode.strip_prefix("ino:")?)?;
            is_open.then_some([fd as u64, hex(events)?, hex(data)?])
        };
        let watches: Option<Vec<_>> = self.fields("tfd:").map(parse).collect();
        let mut watches = watches.ok_or_else(|| io::Error::other("it polls a descriptor that it has closed"))?;
        // Sort, because the kernel lists watches in the order of its own memory addresses.
        watches.sort_unstable();
        Ok(watches)
    }

    fn save(&self, outputs: [u64; 2], network: &mut Network, quota: &mut Quota) -> io::Result<OpenFile> {
        let stat = fstat(&self.copy)?;
        let flags = fcntl_getfl(&self.copy)?;
        let file_type = FileType::from_raw_mode(stat.st_mode);
        let end = |queued| Kind::End { queued, peer: None };
        let kind = match (file_type, self.link.to_str().unwrap_or_default()) {
            (_, "anon_inode:[eventpoll]") => Kind::Epoll,
            (_, "anon_inode:[eventfd]") => Kind::Event {
                count: self.field("eventfd-count:", 16),
                is_semaphore: self.field("eventfd-semaphore:", 10) != 0,
            },
            (FileType::Fifo, link) if link.starts_with("pipe:") => {
                match outputs.iter().position(|inode| *inode == stat.st_ino) {
                    Some(stream) => Kind::Output(1 + stream as u64),
                    None if flags.contains(OFlags::WRONLY) => end(Vec::new()),
                    None => end(drain(&self.copy)?),
                }
            }
            (FileType::Socket, _) => match network.inode(&self.copy)? {
                Some(inode) => Kind::Ip(std::mem::take(network.socket(inode))),
                None if socket_domain(&self.copy)? != AddressFamily::UNIX
                    || socket_type(&self.copy)? != SocketType::STREAM =>
                {
                    return Err(io::Error::other("it has a datagram socket open"));
                }
                None if getpeername(&self.copy).is_err() => Kind::UnconnectedUnix,
                None => end(drain(&self.copy)?),
            },
            (FileType::RegularFile, _) if stat.st_nlink == 0 => {
                Kind::Deleted(quota.read(format!("/proc/{}/fd/{}", self.tracee.0, self.number).as_ref())?)
            }
            (FileType::RegularFile | FileType::Directory | FileType::CharacterDevice, _)
                if self.link.is_absolute() && !self.link.starts_with("/proc") =>
            {
                Kind::Named(self.link.clone())
            }
            _ => return Err(io::Error::other(format!("it has {} open", self.link.display()))),
        };
        Ok(OpenFile {
            kind,
            flags,
            position: self.field("pos:", 10),
            socket_options: (file_type == FileType::Socket)
                .then(|| SocketOptions::save(&self.copy))
                .transpose()?,
        })
    }
}
