//! `poll`, `select` and `epoll_wait`. They are passed to the kernel once a descriptor is ready.

use std::os::fd::RawFd;

use libc::{pollfd, timespec, timeval};
use rustix::event::PollFlags;
use rustix::io::{Errno, Result};

use crate::clock::{MICROSECOND, MILLISECOND, Nanos};
use crate::kernel::arch;
use crate::kernel::pointer::Ptr;
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Time;
use crate::supervisor::call::{Call, Descriptor, Step, Wait};
use crate::supervisor::waits::Wake;

/// The most descriptors that a process can have open, by the default of `fs.nr_open`.
const MAX_DESCRIPTORS: usize = 1 << 20;
/// A thread counts as spinning after this many consecutive zero-timeout polls that find nothing.
const SPIN_THRESHOLD: u32 = 4;
/// In [`tick_delay`], a 1 ms timer's period doubles each time it has fired this many times in a row without any effect.
/// The event loop's other timers are then at most 25 % late, so a handler that sleeps keeps roughly its speed.
const TICKS_PER_DOUBLING: u32 = 4;

pub(super) fn epoll_pwait2(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    timeout: Ptr<timespec>,
    mask: Ptr<u64>,
) -> Result<Step> {
    let timeout = call.time(timeout)?;
    epoll_wait(supervisor, call, fd, timeout, mask)
}

pub(super) fn epoll_wait(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    timeout: Option<Nanos>,
    mask: Ptr<u64>,
) -> Result<Step> {
    let thread = call.caller.thread;
    let is_tick = supervisor.snapshots.is_some() && timeout == Some(MILLISECOND);
    if call.wait.is_none() {
        let timeout = if is_tick {
            Some(tick_delay(supervisor.thread(thread).idle_ticks))
        } else {
            timeout
        };
        begin(supervisor, call, [(fd, PollFlags::IN)], timeout, mask)?;
    }
    let Some(reason) = supervisor.wake_reason(call) else {
        return Ok(Step::Wait);
    };
    let has_timed_out = reason == Wake::TimedOut;
    let ticks = &mut supervisor.thread(thread).idle_ticks;
    *ticks = if is_tick && has_timed_out {
        ticks.saturating_add(1)
    } else {
        0
    };
    Ok(if has_timed_out { Step::Return(0) } else { Step::Pass })
}

/// The actual length of a 1 ms wait in a warm trial, one that uses snapshots. It grows because KafkaJS rearms a 1 ms
/// timer forever, which would dominate the trial's CPU time. Trials without snapshots keep exact timers, so no finding
/// depends on a late one.
fn tick_delay(idle_ticks: u32) -> Nanos {
    MILLISECOND << (idle_ticks / TICKS_PER_DOUBLING).min(5)
}

pub(super) fn ppoll(
    supervisor: &mut Supervisor,
    call: &mut Call,
    entries: Ptr<pollfd>,
    count: u32,
    timeout: Ptr<timespec>,
    mask: Ptr<u64>,
) -> Result<Step> {
    if call.number == arch::POLL && mask.is_null() && call.time(timeout)? == Some(0) {
        return poll(supervisor, call, entries, count, 0);
    }
    supervisor.thread(call.caller.thread).empty_polls = 0;
    if call.wait.is_none() {
        let timeout = call.time(timeout)?;
        if !begin_poll(supervisor, call, entries, count, timeout, mask)? {
            return Ok(Step::Pass);
        }
    }
    finish(supervisor, call, timeout)
}

pub(super) fn poll(
    supervisor: &mut Supervisor,
    call: &mut Call,
    entries: Ptr<pollfd>,
    count: u32,
    timeout_millis: i32,
) -> Result<Step> {
    let thread = call.caller.thread;
    if call.wait.is_none() {
        let timeout = match timeout_millis {
            0 => Some(spin_delay(supervisor.thread(thread).empty_polls)),
            _ => millis(timeout_millis),
        };
        if !begin_poll(supervisor, call, entries, count, timeout, Ptr::NULL)? {
            return Ok(Step::Pass);
        }
    }
    match supervisor.wake_reason(call) {
        None => Ok(Step::Wait),
        Some(Wake::Ready | Wake::Interrupted) => {
            supervisor.thread(thread).empty_polls = 0;
            Ok(Step::Pass)
        }
        Some(Wake::TimedOut) => {
            let empty = &mut supervisor.thread(thread).empty_polls;
            *empty = if timeout_millis == 0 {
                empty.saturating_add(1)
            } else {
                0
            };
            let mut results = entries.read_many(call.tracee(), checked_count(count)?)?;
            if results.iter().any(|entry| entry.revents != 0) {
                results.iter_mut().for_each(|entry| entry.revents = 0);
                entries.write_many(call.tracee(), &results)?;
            }
            Ok(Step::Return(0))
        }
    }
}

/// Starts the wait of a `poll`. Returns false if a descriptor is not open, which the kernel reports immediately.
fn begin_poll(
    supervisor: &Supervisor,
    call: &mut Call,
    entries: Ptr<pollfd>,
    count: u32,
    timeout: Option<Nanos>,
    mask: Ptr<u64>,
) -> Result<bool> {
    let entries = entries.read_many(call.tracee(), checked_count(count)?)?;
    let entries = entries
        .iter()
        .filter(|entry| entry.fd >= 0)
        .map(|entry| (entry.fd, PollFlags::from_bits_retain(entry.events as u16)));
    match begin(supervisor, call, entries, timeout, mask) {
        Err(Errno::BADF) => Ok(false),
        result => result.map(|()| true),
    }
}

/// How long a zero-timeout poll is delayed anyway. librdkafka spins on such polls until a deadline, for seconds if a
/// request is stuck. Without a delay, each iteration would cost more CPU time than the virtual time that it advances.
fn spin_delay(empty_polls: u32) -> Nanos {
    let spins = empty_polls.checked_sub(SPIN_THRESHOLD);
    spins.map_or(0, |spins| ((100 * MICROSECOND) << spins.min(5)).min(2 * MILLISECOND))
}

pub(super) fn select(
    supervisor: &mut Supervisor,
    call: &mut Call,
    count: u32,
    sets: [Ptr<u8>; 3],
    timeout: Ptr<timeval>,
) -> Result<Step> {
    select_with_mask(supervisor, call, count, sets, timeout, Ptr::NULL)
}

pub(super) fn pselect(
    supervisor: &mut Supervisor,
    call: &mut Call,
    count: u32,
    sets: [Ptr<u8>; 3],
    timeout: Ptr<timespec>,
    mask_address: Ptr<u64>,
) -> Result<Step> {
    let mask = mask_address.read_optional(call.tracee())?.map_or(Ptr::NULL, Ptr::new);
    select_with_mask(supervisor, call, count, sets, timeout, mask)
}

fn select_with_mask(
    supervisor: &mut Supervisor,
    call: &mut Call,
    count: u32,
    sets: [Ptr<u8>; 3],
    timeout: Ptr<impl Time>,
    mask: Ptr<u64>,
) -> Result<Step> {
    if call.wait.is_none() {
        let count = checked_count(count)?;
        let mut entries = Vec::new();
        for (set, events) in sets.into_iter().zip([PollFlags::IN, PollFlags::OUT, PollFlags::PRI]) {
            if !set.is_null() {
                let bits = set.read_many(call.tracee(), count.div_ceil(8))?;
                let members = (0..count).filter(|fd| bits[fd / 8] >> (fd % 8) & 1 == 1);
                entries.extend(members.map(|fd| (fd as RawFd, events)));
            }
        }
        let timeout = call.time(timeout)?;
        begin(supervisor, call, entries, timeout, mask)?;
    }
    finish(supervisor, call, timeout)
}

fn begin(
    supervisor: &Supervisor,
    call: &mut Call,
    entries: impl IntoIterator<Item = (i32, PollFlags)>,
    timeout: Option<Nanos>,
    mask: Ptr<u64>,
) -> Result<()> {
    let descriptors = entries.into_iter().map(|(number, events)| {
        let copy = supervisor.descriptor(call, number)?;
        Ok(Descriptor { number, copy, events })
    });
    call.wait = Some(Wait {
        descriptors: descriptors.collect::<Result<_>>()?,
        mask: mask.read_optional(call.tracee())?,
        ..Wait::until(supervisor.deadline_after(call, timeout))
    });
    Ok(())
}

/// Finishes a call whose timeout is passed by pointer. Writes back the remaining virtual time, where the kernel would
/// write real time.
fn finish(supervisor: &mut Supervisor, call: &mut Call, timeout: Ptr<impl Time>) -> Result<Step> {
    let Some(reason) = supervisor.wake_reason(call) else {
        return Ok(Step::Wait);
    };
    let Some(remaining) = supervisor.remaining(call) else {
        return Ok(Step::Pass);
    };
    if reason == Wake::TimedOut {
        return match timeout.write(call.tracee(), &Time::from_nanos(0)) {
            Ok(()) => Ok(Step::Pass),
            // The timeout is read-only and cannot be zeroed, so the kernel would really wait. Report the timeout here.
            Err(_) => Ok(Step::Return(0)),
        };
    }
    let _ = supervisor.make(call, call.args);
    let _ = timeout.write(call.tracee(), &Time::from_nanos(remaining));
    Ok(Step::Made)
}

/// Converts a timeout in milliseconds. A negative value means no timeout.
pub(super) fn millis(timeout: i32) -> Option<Nanos> {
    u64::try_from(timeout).ok().map(|millis| millis * MILLISECOND)
}

fn checked_count(count: u32) -> Result<usize> {
    Some(count as usize)
        .filter(|count| *count <= MAX_DESCRIPTORS)
        .ok_or(Errno::INVAL)
}
