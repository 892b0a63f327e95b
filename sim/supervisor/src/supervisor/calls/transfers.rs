//! Reads and writes. Calls on files and on non-blocking descriptors go straight to the kernel.

use std::os::fd::{OwnedFd, RawFd};

use rustix::event::PollFlags;
use rustix::fs::{FileType, OFlags, fcntl_getfl, fcntl_setfl, fstat, major, minor};
use rustix::io::{Errno, Result};
use rustix::net::sockopt::{Timeout, socket_timeout};
use rustix::net::{RecvFlags, SendFlags, recv, send};

use super::edits::{self, Position, PreparedWrite};
use super::host;
use crate::clock::{MICROSECOND, MILLISECOND};
use crate::kernel::pointer::Ptr;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Descriptor, Step, Wait};
use crate::supervisor::waits::Wake;

/// The most bytes that the supervisor copies at a time. No datagram is larger by default.
const CHUNK: usize = 256 << 10;

/// How a call's descriptor must be handled.
pub(super) enum Target {
    /// A descriptor on which the kernel never blocks.
    Immediate,
    /// A regular file, which never blocks either.
    File(OwnedFd),
    Random,
    /// A descriptor that may block. [`Call::wait`] has been set.
    Blocking,
}

/// Classifies a call's descriptor, unless the call is already waiting.
pub(super) fn classify(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, events: PollFlags) -> Result<Target> {
    if call.wait.is_some() {
        return Ok(Target::Blocking);
    }
    let copy = match supervisor.descriptor(call, fd) {
        Ok(copy) => copy,
        // Let the kernel report a bad descriptor. If it is valid, but the supervisor cannot duplicate it, the call may
        // block in the kernel. The watchdog reports that.
        Err(_) => return Ok(Target::Immediate),
    };
    let (stat, is_write) = (fstat(&copy)?, events == PollFlags::OUT);
    let kind = FileType::from_raw_mode(stat.st_mode);
    match (kind, major(stat.st_rdev), minor(stat.st_rdev)) {
        (FileType::CharacterDevice, 1, 8 | 9) if !is_write => return Ok(Target::Random),
        (FileType::RegularFile, ..) => {
            call.is_local = true;
            return Ok(Target::File(copy));
        }
        (FileType::Directory | FileType::BlockDevice, ..) | (FileType::CharacterDevice, 1, _) => {
            call.is_local = true;
            return Ok(Target::Immediate);
        }
        (FileType::Socket, ..) => supervisor.network.before_transfer(stat.st_ino, is_write)?,
        // An eventfd does not fill up.
        (FileType::Unknown, ..) if is_write => return Ok(Target::Immediate),
        _ => {}
    }
    let (flags, wrong_mode) = (
        fcntl_getfl(&copy)?,
        if is_write { OFlags::RDONLY } else { OFlags::WRONLY },
    );
    if flags.contains(OFlags::NONBLOCK) || flags & OFlags::RWMODE == wrong_mode {
        return Ok(Target::Immediate);
    }
    let timeout = match kind {
        FileType::Socket => socket_timeout(&copy, if is_write { Timeout::Send } else { Timeout::Recv })?,
        _ => None,
    };
    call.wait = Some(Wait {
        descriptors: vec![Descriptor {
            number: fd,
            copy,
            events,
        }],
        ..Wait::until(supervisor.deadline_after(call, timeout.map(|timeout| timeout.as_nanos() as u64)))
    });
    Ok(Target::Blocking)
}

pub(super) fn read(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    buffers: Buffers,
    flags: i32,
) -> Result<Step> {
    if flags & libc::MSG_DONTWAIT != 0 || call.number == libc::SYS_read && matches!(buffers, Buffers::One(_, 0)) {
        return Ok(Step::Pass);
    }
    match classify(supervisor, call, fd, PollFlags::IN)? {
        Target::Immediate | Target::File(_) => return Ok(Step::Pass),
        Target::Random => {
            let (address, length) = buffers.remaining(call)?.first().copied().unwrap_or((Ptr::NULL, 0));
            return host::fill(supervisor, call, address.address(), length);
        }
        Target::Blocking => {}
    }
    match supervisor.wake_reason(call) {
        None => Ok(Step::Wait),
        Some(Wake::Ready) if flags & (libc::MSG_WAITALL | libc::MSG_PEEK) == libc::MSG_WAITALL => {
            receive_all(call, buffers)
        }
        Some(Wake::Ready) => Ok(Step::Pass),
        Some(reason) => give_up(call, reason),
    }
}

/// Emulates `MSG_WAITALL`. The kernel would block until the buffers are full, so the supervisor fills them itself.
fn receive_all(call: &mut Call, buffers: Buffers) -> Result<Step> {
    while let Some(&(address, length)) = buffers.remaining(call)?.first() {
        let mut bytes = vec![0; length.min(CHUNK)];
        match recv(descriptor(call), &mut bytes[..], RecvFlags::DONTWAIT) {
            Ok((0, _)) => break,
            Ok((count, _)) => {
                address.write_many(call.tracee(), &bytes[..count])?;
                call.transferred += count;
            }
            Err(Errno::AGAIN) => return Ok(Step::Wait),
            Err(error) if call.transferred == 0 => return Err(error),
            Err(_) => break,
        }
    }
    Ok(Step::Return(call.transferred as u64))
}

pub(super) fn write(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, buffers: Buffers) -> Result<Step> {
    write_at(supervisor, call, fd, buffers, Position::default())
}

pub(super) fn write_at(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    buffers: Buffers,
    position: Position,
) -> Result<Step> {
    match classify(supervisor, call, fd, PollFlags::OUT)? {
        Target::File(copy) => {
            let lengths = buffers.remaining(call)?.into_iter().map(|(_, length)| length as u64);
            edits::write(supervisor, call, &copy, position, lengths.fold(0, u64::saturating_add))
        }
        // The kernel refuses an offset for a pipe or a socket.
        Target::Blocking if position.offset.is_none() => write_all(supervisor, call, buffers),
        Target::Blocking | Target::Immediate | Target::Random => Ok(Step::Pass),
    }
}

/// The kernel would block until everything is written, so the supervisor writes as much as fits each time.
fn write_all(supervisor: &mut Supervisor, call: &mut Call, buffers: Buffers) -> Result<Step> {
    loop {
        let bytes = buffers.gather(call, CHUNK)?;
        let copy = descriptor(call);
        let written = match send(copy, &bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
            // Writing to a broken pipe here is safe, because Trial ignores SIGPIPE, as Rust programs do by default.
            Err(Errno::NOTSOCK) => without_blocking(std::slice::from_ref(copy), || rustix::io::write(copy, &bytes)),
            sent => sent,
        };
        match written {
            Ok(count) if count == bytes.len() && count < CHUNK => {
                return Ok(Step::Return((call.transferred + count) as u64));
            }
            Ok(count) => call.transferred += count,
            Err(Errno::AGAIN) => break,
            // Pass the call on, so that the kernel returns the error and raises SIGPIPE in the program.
            Err(Errno::PIPE) if call.transferred == 0 => return Ok(Step::Pass),
            Err(error) if call.transferred == 0 => return Err(error),
            Err(_) => return Ok(Step::Return(call.transferred as u64)),
        }
    }
    match supervisor.wake_reason(call) {
        None | Some(Wake::Ready) => Ok(Step::Wait),
        Some(reason) => give_up(call, reason),
    }
}

fn give_up(call: &Call, reason: Wake) -> Result<Step> {
    match reason {
        _ if call.transferred > 0 => Ok(Step::Return(call.transferred as u64)),
        Wake::TimedOut => Err(Errno::AGAIN),
        _ => Ok(Step::Pass),
    }
}

pub(super) fn messages(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, flags: i32) -> Result<Step> {
    transfer_with_retry(supervisor, call, &[fd], flags & libc::MSG_DONTWAIT == 0)
}

/// The destination of a copying call: a descriptor, an optional offset, and the maximum number of bytes.
#[derive(Clone, Copy)]
pub(super) struct Destination(pub RawFd, pub Ptr<u64>, pub u64);

impl Destination {
    fn prepare(self, supervisor: &mut Supervisor, call: &Call) -> Result<Option<PreparedWrite>> {
        let Destination(fd, offset, length) = self;
        let offset = offset.read_optional(call.tracee())?;
        let position = offset.map_or_else(Position::default, |offset| Position::at(offset, 0));
        supervisor.prepare_write(call, &supervisor.descriptor(call, fd)?, position, length)
    }
}

pub(super) fn copy_range(supervisor: &mut Supervisor, call: &mut Call, to: Destination) -> Result<Step> {
    call.is_local = true;
    let prepared = to.prepare(supervisor, call)?;
    let count = supervisor.make(call, call.args)?;
    supervisor.finish_write(call, prepared, count)
}

pub(super) fn send_file(supervisor: &mut Supervisor, call: &mut Call, to: Destination) -> Result<Step> {
    let prepared = to.prepare(supervisor, call)?;
    try_transfer(supervisor, call, &[to.0], true, prepared)
}

pub(super) fn splice(
    supervisor: &mut Supervisor,
    call: &mut Call,
    from: RawFd,
    to: Destination,
    flags: u32,
) -> Result<Step> {
    let prepared = to.prepare(supervisor, call)?;
    try_transfer(
        supervisor,
        call,
        &[from, to.0],
        flags & libc::SPLICE_F_NONBLOCK == 0,
        prepared,
    )
}

/// Handles the rarer transfer calls, which may transfer less than requested, by retrying them until they succeed.
pub(super) fn transfer_with_retry(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fds: &[RawFd],
    is_blocking: bool,
) -> Result<Step> {
    try_transfer(supervisor, call, fds, is_blocking, None)
}

fn try_transfer(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fds: &[RawFd],
    is_blocking: bool,
    prepared: Option<PreparedWrite>,
) -> Result<Step> {
    let copies = fds.iter().map(|fd| supervisor.descriptor(call, *fd));
    let copies: Vec<OwnedFd> = copies.collect::<Result<_>>()?;
    let is_blocking = is_blocking
        && copies
            .iter()
            .all(|copy| fcntl_getfl(copy).is_ok_and(|flags| !flags.contains(OFlags::NONBLOCK)));
    if supervisor.is_interrupted(call) {
        if let Some(prepared) = prepared {
            // The kernel may write some data before it delivers the signal. The undo log would miss that write, so make
            // the file's changes durable instead.
            supervisor.disks.write_back(prepared.edit.inode);
        }
        return Ok(Step::Pass);
    }
    match without_blocking(&copies, || supervisor.make(call, call.args)) {
        Err(Errno::AGAIN) if is_blocking => retry(supervisor, call),
        result => supervisor.finish_write(call, prepared, result.unwrap_or(0)),
    }
}

/// Retries a call that would block, with exponential backoff, since nothing signals when it can succeed.
pub(super) fn retry(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let pause = ((100 * MICROSECOND) << call.attempts.min(10)).min(20 * MILLISECOND);
    call.attempts += 1;
    call.wait = Some(Wait {
        ends_with_process: true,
        ..Wait::until(supervisor.deadline_after(call, Some(pause)))
    });
    supervisor.rewind(call)
}

/// Runs `work` with `O_NONBLOCK` temporarily set on `copies`. No program can see the flag, because none runs meanwhile.
pub(super) fn without_blocking<T>(copies: &[OwnedFd], work: impl FnOnce() -> Result<T>) -> Result<T> {
    let before: Vec<OFlags> = copies.iter().map(fcntl_getfl).collect::<Result<_>>()?;
    let set = |added: OFlags| {
        copies
            .iter()
            .zip(&before)
            .try_for_each(|(copy, flags)| fcntl_setfl(copy, *flags | added))
    };
    set(OFlags::NONBLOCK)?;
    let result = work();
    set(OFlags::empty()).and(result)
}

fn descriptor(call: &Call) -> &OwnedFd {
    &call
        .wait
        .as_ref()
        .expect("the call is classified as blocking")
        .descriptors[0]
        .copy
}

/// The memory that a call reads into or writes from.
#[derive(Clone, Copy)]
pub(super) enum Buffers {
    One(Ptr<u8>, usize),
    Vectors(Ptr<libc::iovec>, usize),
}

impl Buffers {
    pub fn of(message: &libc::msghdr) -> Buffers {
        Buffers::Vectors(Ptr::new(message.msg_iov as u64), message.msg_iovlen as _)
    }

    /// Up to `limit` of the bytes that the call has not transferred yet.
    pub fn gather(self, call: &Call, limit: usize) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for (address, length) in self.remaining(call)? {
            bytes.extend(address.read_many(call.tracee(), length.min(limit - bytes.len()))?);
        }
        Ok(bytes)
    }

    /// The address and the length of each part that the call has not transferred yet.
    fn remaining(self, call: &Call) -> Result<Vec<(Ptr<u8>, usize)>> {
        let all = match self {
            Buffers::One(address, length) => vec![(address, length)],
            Buffers::Vectors(_, count) if count > libc::UIO_MAXIOV as usize => return Err(Errno::INVAL),
            Buffers::Vectors(vectors, count) => {
                let vectors = vectors.read_many(call.tracee(), count)?.into_iter();
                vectors
                    .map(|vector| (Ptr::new(vector.iov_base as u64), vector.iov_len))
                    .collect()
            }
        };
        let mut done = call.transferred;
        let rest = all.into_iter().map(|(address, length)| {
            let skipped = length.min(done);
            done -= skipped;
            (address.at(skipped), length - skipped)
        });
        Ok(rest.filter(|(_, length)| *length > 0).collect())
    }
}
