//! Reads and writes. Those on files and on non-blocking descriptors go to the kernel at once.

use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::fs::{FileType, OFlags, fcntl_getfl, fcntl_setfl, fstat, major, minor};
use rustix::io::{Errno, Result};
use rustix::net::sockopt::{Timeout, socket_timeout};
use rustix::net::{RecvFlags, SendFlags, recv, send};

use super::host;
use crate::clock::{MICROSECOND, MILLISECOND};
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Descriptor, Step, Wait};
use crate::supervisor::waits::Wake;

/// The most bytes that the supervisor copies at a time. No datagram is larger by default.
const CHUNK: usize = 256 << 10;

/// What the first argument of a call is.
pub(super) enum Target {
    /// The kernel never blocks on it.
    Immediate,
    Random,
    /// The call has got its wait.
    Blocking,
}

/// Looks at a call's descriptor, unless that has been done.
pub(super) fn classify(supervisor: &mut Supervisor, call: &mut Call, events: PollFlags) -> Result<Target> {
    if call.wait.is_some() {
        return Ok(Target::Blocking);
    }
    let copy = match supervisor.borrow(call.caller.process, call.args[0]) {
        Ok(copy) => copy,
        // The kernel reports a bad descriptor. If a good one is out of reach and blocks, the watchdog says so.
        Err(_) => return Ok(Target::Immediate),
    };
    let (stat, is_write) = (fstat(&copy)?, events == PollFlags::OUT);
    let kind = FileType::from_raw_mode(stat.st_mode);
    match (kind, major(stat.st_rdev), minor(stat.st_rdev)) {
        (FileType::CharacterDevice, 1, 8 | 9) if !is_write => return Ok(Target::Random),
        (FileType::RegularFile | FileType::Directory | FileType::BlockDevice, ..)
        | (FileType::CharacterDevice, 1, _) => {
            if is_write {
                supervisor.note_change(call, &stat);
            }
            call.is_local = true;
            return Ok(Target::Immediate);
        }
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
    let number = call.int(0);
    call.wait = Some(Wait {
        descriptors: vec![Descriptor { number, copy, events }],
        ..Wait::until(supervisor.deadline_after(call, timeout.map(|timeout| timeout.as_nanos() as u64)))
    });
    Ok(Target::Blocking)
}

pub(super) fn read(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    if call.number == libc::SYS_read && call.args[2] == 0 {
        return Ok(Step::Pass);
    }
    match classify(supervisor, call, PollFlags::IN)? {
        Target::Immediate => return Ok(Step::Pass),
        Target::Random => {
            let (address, length) = buffers(call)?
                .into_iter()
                .find(|(_, length)| *length > 0)
                .unwrap_or_default();
            return host::fill(supervisor, call, address, length);
        }
        Target::Blocking => {}
    }
    let flags = match call.number {
        libc::SYS_recvfrom => call.int(3),
        libc::SYS_recvmsg => call.int(2),
        _ => 0,
    };
    match supervisor.wake_reason(call) {
        None => Ok(Step::Wait),
        Some(Wake::Ready) if flags & (libc::MSG_WAITALL | libc::MSG_PEEK) == libc::MSG_WAITALL => receive_all(call),
        Some(Wake::Ready) => Ok(Step::Pass),
        Some(reason) => give_up(call, reason),
    }
}

/// The kernel would block until the buffers are full, so the supervisor fills them.
fn receive_all(call: &mut Call) -> Result<Step> {
    while let Some(&(address, length)) = remaining_buffers(call)?.first() {
        let mut bytes = vec![0; length.min(CHUNK)];
        match recv(descriptor(call), &mut bytes[..], RecvFlags::DONTWAIT) {
            Ok((0, _)) => break,
            Ok((count, _)) => {
                call.tracee().write(address, &bytes[..count])?;
                call.progress += count;
            }
            Err(Errno::AGAIN) => return Ok(Step::Wait),
            Err(error) if call.progress == 0 => return Err(error),
            Err(_) => break,
        }
    }
    Ok(Step::Return(call.progress as u64))
}

/// The kernel would block until everything is written, so the supervisor writes as much as fits each time.
pub(super) fn write(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    if !matches!(classify(supervisor, call, PollFlags::OUT)?, Target::Blocking) {
        return Ok(Step::Pass);
    }
    loop {
        let mut bytes = Vec::new();
        for (address, length) in remaining_buffers(call)? {
            bytes.extend(call.tracee().read(address, length.min(CHUNK - bytes.len()))?);
        }
        let copy = descriptor(call);
        let written = match send(copy, &bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
            // Trial ignores SIGPIPE, as Rust programs do.
            Err(Errno::NOTSOCK) => without_blocking(std::slice::from_ref(copy), || rustix::io::write(copy, &bytes)),
            sent => sent,
        };
        match written {
            Ok(count) if count == bytes.len() && count < CHUNK => {
                return Ok(Step::Return((call.progress + count) as u64));
            }
            Ok(count) => call.progress += count,
            Err(Errno::AGAIN) => break,
            // The kernel repeats the error, with its signal.
            Err(Errno::PIPE) if call.progress == 0 => return Ok(Step::Pass),
            Err(error) if call.progress == 0 => return Err(error),
            Err(_) => return Ok(Step::Return(call.progress as u64)),
        }
    }
    match supervisor.wake_reason(call) {
        None | Some(Wake::Ready) => Ok(Step::Wait),
        Some(reason) => give_up(call, reason),
    }
}

fn give_up(call: &Call, reason: Wake) -> Result<Step> {
    match reason {
        _ if call.progress > 0 => Ok(Step::Return(call.progress as u64)),
        Wake::TimedOut => Err(Errno::AGAIN),
        _ => Ok(Step::Pass),
    }
}

/// The rarer transfers, which may return less than was asked for. They are tried until they succeed.
pub(super) fn bulk(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let (numbers, is_blocking) = match call.number {
        libc::SYS_sendfile => (vec![call.args[0]], true),
        libc::SYS_splice => (
            vec![call.args[0], call.args[2]],
            call.int(5) as u32 & libc::SPLICE_F_NONBLOCK == 0,
        ),
        libc::SYS_tee => (
            vec![call.args[0], call.args[1]],
            call.int(3) as u32 & libc::SPLICE_F_NONBLOCK == 0,
        ),
        libc::SYS_sendmsg => (vec![call.args[0]], true),
        _ => (vec![call.args[0]], call.int(3) & libc::MSG_DONTWAIT == 0),
    };
    let copies = numbers
        .into_iter()
        .map(|number| supervisor.borrow(call.caller.process, number));
    let copies: Vec<OwnedFd> = copies.collect::<Result<_>>()?;
    let is_blocking = is_blocking
        && copies
            .iter()
            .all(|copy| fcntl_getfl(copy).is_ok_and(|flags| !flags.contains(OFlags::NONBLOCK)));
    if supervisor.is_interrupted(call) {
        return Ok(Step::Pass);
    }
    match without_blocking(&copies, || supervisor.make(call, call.args)) {
        Err(Errno::AGAIN) if is_blocking => retry(supervisor, call),
        _ => Ok(Step::Made),
    }
}

/// Has a call that was made in vain tried again, after a pause that grows. Nothing tells when it can succeed.
pub(super) fn retry(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    wait_to_retry(supervisor, call);
    supervisor.rewind(call)
}

pub(super) fn wait_to_retry(supervisor: &Supervisor, call: &mut Call) {
    let pause = ((100 * MICROSECOND) << call.progress.min(10)).min(20 * MILLISECOND);
    call.progress += 1;
    call.wait = Some(Wait {
        ends_with_process: true,
        ..Wait::until(supervisor.deadline_after(call, Some(pause)))
    });
}

/// No program can see the flag, because none runs meanwhile.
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

/// The address and the length of each buffer of a call.
fn buffers(call: &Call) -> Result<Vec<(u64, usize)>> {
    let [_, address, count, ..] = call.args;
    let (vectors, count) = match call.number {
        libc::SYS_read | libc::SYS_write | libc::SYS_recvfrom | libc::SYS_sendto => {
            return Ok(vec![(address, count as usize)]);
        }
        libc::SYS_recvmsg | libc::SYS_sendmsg => call.tracee().read_words::<2>(address.wrapping_add(16))?.into(),
        _ => (address, count),
    };
    if count > libc::UIO_MAXIOV as u64 {
        return Err(Errno::INVAL);
    }
    let bytes = call.tracee().read(vectors, 16 * count as usize)?;
    let words: Vec<u64> = bytes
        .as_chunks()
        .0
        .iter()
        .map(|word| u64::from_le_bytes(*word))
        .collect();
    Ok(words.chunks(2).map(|vector| (vector[0], vector[1] as usize)).collect())
}

/// The same without what has been transferred.
fn remaining_buffers(call: &Call) -> Result<Vec<(u64, usize)>> {
    let mut done = call.progress;
    let rest = buffers(call)?.into_iter().map(|(address, length)| {
        let skipped = length.min(done);
        done -= skipped;
        (address.wrapping_add(skipped as u64), length - skipped)
    });
    Ok(rest.filter(|(_, length)| *length > 0).collect())
}
