//! Clocks and sleeps. Programs normally read the clocks through the vDSO instead.
//!
//! A process's CPU clocks stand still while it waits.

use libc::{clockid_t, timespec, timeval};
use rustix::io::{Errno, Result};

use crate::clock::{ClockKind, Deadline, SECOND};
use crate::kernel::pointer::Ptr;
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Time;
use crate::supervisor::call::{Call, Step, Wait};
use crate::supervisor::waits::Wake;

pub(super) fn clock_gettime(
    supervisor: &mut Supervisor,
    call: &mut Call,
    clock: clockid_t,
    result: Ptr<timespec>,
) -> Result<Step> {
    let reading = if ClockKind::is_cpu_time(clock) {
        supervisor.processes[&call.caller.process].cpu.at(supervisor.now)
    } else {
        supervisor.clocks(call).read(ClockKind::from_id(clock), supervisor.now)
    };
    result.write(call.tracee(), &Time::from_nanos(reading))?;
    Ok(Step::Return(0))
}

pub(super) fn gettimeofday(
    supervisor: &mut Supervisor,
    call: &mut Call,
    result: Ptr<timeval>,
    zone: Ptr<[i32; 2]>,
) -> Result<Step> {
    let reading = supervisor.clocks(call).read(ClockKind::Wall, supervisor.now);
    result.write_optional(call.tracee(), &Time::from_nanos(reading))?;
    zone.write_optional(call.tracee(), &[0, 0])?;
    Ok(Step::Return(0))
}

pub(super) fn time(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<u64>) -> Result<Step> {
    let seconds = supervisor.clocks(call).read(ClockKind::Wall, supervisor.now) / SECOND;
    result.write_optional(call.tracee(), &seconds)?;
    Ok(Step::Return(seconds))
}

pub(super) fn sleep(
    supervisor: &mut Supervisor,
    call: &mut Call,
    clock: clockid_t,
    flags: i32,
    time: Ptr<timespec>,
    remaining: Ptr<timespec>,
) -> Result<Step> {
    let is_absolute = flags & libc::TIMER_ABSTIME != 0;
    if call.wait.is_none() {
        let clock = ClockKind::from_id(clock);
        let reading = time.read(call.tracee())?.to_nanos()?;
        call.wait = Some(Wait::until(if is_absolute {
            Some(Deadline { clock, reading })
        } else {
            supervisor.deadline_after(call, Some(reading.max(1)))
        }));
    }
    match supervisor.wake_reason(call) {
        None => Ok(Step::Wait),
        Some(Wake::TimedOut) => Ok(Step::Return(0)),
        Some(_) if is_absolute => Err(Errno::INTR),
        Some(_) => {
            let left = supervisor.remaining(call).unwrap_or(0);
            remaining.write_optional(call.tracee(), &Time::from_nanos(left))?;
            Err(Errno::INTR)
        }
    }
}

/// Treats `sched_yield` as the shortest possible sleep, since the thread waits for another one, which may itself be
/// waiting for time to pass.
pub(super) fn yield_now(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    if call.wait.is_some() {
        return Ok(Step::Return(0));
    }
    call.wait = Some(Wait::until(supervisor.deadline_after(call, Some(1))));
    Ok(Step::Wait)
}
