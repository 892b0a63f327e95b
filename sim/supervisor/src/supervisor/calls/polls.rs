//! `poll`, `select` and `epoll_wait`. The kernel makes them once a descriptor is ready.

use rustix::event::PollFlags;
use rustix::io::{Errno, Result};

use crate::clock::{MICROSECOND, MILLISECOND, Nanos};
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Descriptor, Step, TimeUnit, Wait};
use crate::supervisor::waits::Wake;

/// More than a process can have open, by the default of `fs.nr_open`.
const MAX_DESCRIPTORS: usize = 1 << 20;
/// A thread spins if this many polls in a row find nothing, and do not wait.
const SPINNING: u32 = 4;

pub(super) fn epoll_wait(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    if call.wait.is_none() {
        let timeout = match call.number {
            libc::SYS_epoll_pwait2 => call.time(3, TimeUnit::Timespec)?,
            _ => millis(call.int(3)),
        };
        let mask = if call.number == libc::SYS_epoll_wait {
            0
        } else {
            call.args[4]
        };
        begin(supervisor, call, [(call.int(0), PollFlags::IN)], timeout, mask)?;
    }
    Ok(match supervisor.wake_reason(call) {
        None => Step::Wait,
        Some(Wake::TimedOut) => Step::Return(0),
        Some(Wake::Ready | Wake::Interrupted) => Step::Pass,
    })
}

pub(super) fn poll(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let (is_ppoll, thread) = (call.number == libc::SYS_ppoll, call.caller.thread);
    if call.wait.is_none() {
        let (timeout, mask) = match is_ppoll {
            true => (call.time(2, TimeUnit::Timespec)?, call.args[3]),
            false if call.int(2) == 0 => (Some(spin_delay(supervisor.thread(thread).empty_polls)), 0),
            false => (millis(call.int(2)), 0),
        };
        let entries = call.tracee().read(call.args[0], 8 * count(call.args[1])?)?;
        let entries = entries.as_chunks().0.iter().map(|entry| u64::from_le_bytes(*entry));
        let entries = entries.map(|entry| (entry as i32, PollFlags::from_bits_retain((entry >> 32) as u16)));
        if begin(supervisor, call, entries.filter(|(fd, _)| *fd >= 0), timeout, mask) == Err(Errno::BADF) {
            // The kernel reports that descriptor at once.
            return Ok(Step::Pass);
        }
    }
    if is_ppoll {
        return finish(supervisor, call, 2, TimeUnit::Timespec);
    }
    match supervisor.wake_reason(call) {
        None => Ok(Step::Wait),
        Some(Wake::Ready | Wake::Interrupted) => {
            supervisor.thread(thread).empty_polls = 0;
            Ok(Step::Pass)
        }
        Some(Wake::TimedOut) => {
            let empty = &mut supervisor.thread(thread).empty_polls;
            *empty = if call.int(2) == 0 { empty.saturating_add(1) } else { 0 };
            let mut entries = call.tracee().read(call.args[0], 8 * count(call.args[1])?)?;
            if entries.chunks(8).any(|entry| entry[6..] != [0, 0]) {
                entries.chunks_mut(8).for_each(|entry| entry[6..].fill(0));
                call.tracee().write(call.args[0], &entries)?;
            }
            Ok(Step::Return(0))
        }
    }
}

/// How long a poll with a zero timeout waits all the same. librdkafka spins on such polls until a deadline, for seconds
/// if a request is stuck. Each turn would cost more CPU time than it lets virtual time pass.
fn spin_delay(empty_polls: u32) -> Nanos {
    let turns = empty_polls.checked_sub(SPINNING);
    turns.map_or(0, |turns| ((100 * MICROSECOND) << turns.min(5)).min(2 * MILLISECOND))
}

pub(super) fn select(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let is_pselect = call.number == libc::SYS_pselect6;
    let unit = if is_pselect {
        TimeUnit::Timespec
    } else {
        TimeUnit::Timeval
    };
    if call.wait.is_none() {
        let (count, mut entries) = (count(call.args[0])?, Vec::new());
        for (&set, events) in call.args[1..]
            .iter()
            .zip([PollFlags::IN, PollFlags::OUT, PollFlags::PRI])
        {
            if set != 0 {
                let bits = call.tracee().read(set, count.div_ceil(8))?;
                let members = (0..count).filter(|fd| bits[fd / 8] >> (fd % 8) & 1 == 1);
                entries.extend(members.map(|fd| (fd as i32, events)));
            }
        }
        // The last argument points to the address of the mask.
        let mask = call.signal_set(if is_pselect { call.args[5] } else { 0 })?;
        let timeout = call.time(4, unit)?;
        begin(supervisor, call, entries, timeout, mask.unwrap_or(0))?;
    }
    finish(supervisor, call, 4, unit)
}

fn begin(
    supervisor: &Supervisor,
    call: &mut Call,
    entries: impl IntoIterator<Item = (i32, PollFlags)>,
    timeout: Option<Nanos>,
    mask_address: u64,
) -> Result<()> {
    let descriptors = entries.into_iter().map(|(number, events)| {
        let copy = supervisor.borrow(call.caller.process, number as u64)?;
        Ok(Descriptor { number, copy, events })
    });
    call.wait = Some(Wait {
        descriptors: descriptors.collect::<Result<_>>()?,
        mask: call.signal_set(mask_address)?,
        ..Wait::until(supervisor.deadline_after(call, timeout))
    });
    Ok(())
}

/// Ends a call whose timeout is in memory. The kernel would write back what is left of it in real time.
fn finish(supervisor: &mut Supervisor, call: &mut Call, timeout: usize, unit: TimeUnit) -> Result<Step> {
    let Some(reason) = supervisor.wake_reason(call) else {
        return Ok(Step::Wait);
    };
    let Some(remaining) = supervisor.remaining(call) else {
        return Ok(Step::Pass);
    };
    let address = call.args[timeout];
    if reason == Wake::TimedOut {
        return match call.tracee().write_words(address, &[0, 0]) {
            Ok(()) => Ok(Step::Pass),
            // It is in read-only memory.
            Err(_) => Ok(Step::Return(0)),
        };
    }
    let _ = supervisor.make(call, call.args);
    let _ = call.tracee().write_words(address, &unit.encode(remaining));
    Ok(Step::Made)
}

/// A negative timeout is none.
fn millis(timeout: i32) -> Option<Nanos> {
    u64::try_from(timeout).ok().map(|millis| millis * MILLISECOND)
}

fn count(argument: u64) -> Result<usize> {
    Some(argument as u32 as usize)
        .filter(|count| *count <= MAX_DESCRIPTORS)
        .ok_or(Errno::INVAL)
}
