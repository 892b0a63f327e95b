//! Emulates `futex` with the supervisor's table of waiters.

use rustix::io::{Errno, Result};

use crate::clock::{ClockKind, Deadline};
use crate::futexes::{ANY_BITS, Key};
use crate::kernel::pointer::Ptr;
use crate::kernel::procfs;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Caller, Step, Wait};
use crate::supervisor::waits::Wake;

pub(super) struct Futex {
    pub word: Ptr<i32>,
    pub operation: i32,
    /// The value that a waiter expects the futex word to have, or the number of threads to wake.
    pub value: i32,
    /// For operations on two futex words, this argument is a number of threads instead.
    pub timeout: Ptr<libc::timespec>,
    pub second_word: Ptr<i32>,
    /// A bit set, an expected value or an encoded operation.
    pub extra: i32,
}

pub(super) fn futex(supervisor: &mut Supervisor, call: &mut Call, futex: Futex) -> Result<Step> {
    if call.wait.is_some() {
        return continue_wait(supervisor, call);
    }
    let caller = call.caller;
    let command = futex.operation & libc::FUTEX_CMD_MASK;
    let has_bits = matches!(command, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET);
    let bits = if has_bits { futex.extra as u32 } else { ANY_BITS };
    let count = futex.value.max(0) as usize;
    let second_count = futex.timeout.address() as u32 as usize;
    let key = |word: Ptr<i32>| key(caller, futex.operation, word.address());
    let expect = |value| {
        (futex.word.read(caller.tracee)? == value)
            .then_some(())
            .ok_or(Errno::AGAIN)
    };
    let woken = match command {
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
            expect(futex.value)?;
            let timeout = call.time(futex.timeout)?;
            let clock = match futex.operation & libc::FUTEX_CLOCK_REALTIME {
                0 => ClockKind::Monotonic,
                _ => ClockKind::Wall,
            };
            call.wait = Some(Wait::until(if has_bits {
                timeout.map(|reading| Deadline { clock, reading })
            } else {
                supervisor.deadline_after(call, timeout)
            }));
            supervisor.futexes.wait(caller.thread, key(futex.word), bits);
            return continue_wait(supervisor, call);
        }
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => supervisor.wake_futex(key(futex.word), bits, count.max(1)),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            if command == libc::FUTEX_CMP_REQUEUE {
                expect(futex.extra)?;
            }
            let from = key(futex.word);
            supervisor.wake_futex(from, bits, count)
                + supervisor.futexes.requeue(from, key(futex.second_word), second_count)
        }
        libc::FUTEX_WAKE_OP => {
            let (new, is_met) = operate(futex.second_word.read(caller.tracee)?, futex.extra)?;
            futex.second_word.write(caller.tracee, &new)?;
            let second_count = if is_met { second_count.max(1) } else { 0 };
            supervisor.wake_futex(key(futex.word), bits, count.max(1))
                + supervisor.wake_futex(key(futex.second_word), bits, second_count)
        }
        _ => return super::refuse(supervisor, call, "a futex with priority inheritance"),
    };
    Ok(Step::Return(woken as u64))
}

fn continue_wait(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let thread = call.caller.thread;
    if !supervisor.futexes.is_waiting(thread) {
        return Ok(Step::Return(0));
    }
    let Some(reason) = supervisor.wake_reason(call) else {
        return Ok(Step::Wait);
    };
    supervisor.futexes.cancel(thread);
    match reason {
        Wake::TimedOut => Err(Errno::TIMEDOUT),
        // Do not pass a timed wait to the kernel, which would compare the deadline with the real clock.
        _ if supervisor.remaining(call).is_some() => Err(Errno::INTR),
        _ => Ok(Step::Pass),
    }
}

fn key(caller: Caller, operation: i32, address: u64) -> Key {
    let may_be_shared = operation & libc::FUTEX_PRIVATE_FLAG == 0;
    let shared = may_be_shared.then(|| procfs::shared_location(caller.tracee, address));
    let process = caller.process;
    shared
        .flatten()
        .map_or(Key::Private { process, address }, |(file, offset)| Key::Shared {
            file,
            offset,
        })
}

/// Evaluates `FUTEX_WAKE_OP`. Returns the new value, and whether the old value meets the condition.
fn operate(old: i32, encoded: i32) -> Result<(i32, bool)> {
    let (operand, compared) = (encoded << 8 >> 20, encoded << 20 >> 20);
    let operand = if encoded < 0 { 1 << (operand & 31) } else { operand };
    let results = [
        operand,
        old.wrapping_add(operand),
        old | operand,
        old & !operand,
        old ^ operand,
    ];
    let conditions = [i32::eq, i32::ne, i32::lt, i32::le, i32::gt, i32::ge];
    let result = results.get((encoded >> 28 & 7) as usize).ok_or(Errno::NOSYS)?;
    let condition = conditions.get((encoded >> 24 & 15) as usize).ok_or(Errno::NOSYS)?;
    Ok((*result, condition(&old, &compared)))
}

impl Supervisor {
    pub(in crate::supervisor) fn wake_futex(&mut self, key: Key, bits: u32, count: usize) -> usize {
        let woken = self.futexes.wake(key, bits, count);
        woken.iter().for_each(|thread| self.scheduler.wake(*thread));
        woken.len()
    }
}
