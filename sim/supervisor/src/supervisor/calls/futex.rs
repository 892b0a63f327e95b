//! `futex`, on the supervisor's table.

use rustix::io::{Errno, Result};

use crate::clock::{ClockKind, Deadline};
use crate::futexes::{ANY_BITS, Key};
use crate::kernel::procfs;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step, TimeUnit, Wait};
use crate::supervisor::waits::Wake;

pub(super) fn futex(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    if call.wait.is_some() {
        return go_on_waiting(supervisor, call);
    }
    let [address, _, _, other_count, other_address, extra] = call.args;
    let operation = call.int(1) & libc::FUTEX_CMD_MASK;
    let has_bits = matches!(operation, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET);
    let bits = if has_bits { extra as u32 } else { ANY_BITS };
    let (count, other_count) = (call.int(2).max(0) as usize, other_count as u32 as usize);
    let expect = |value: u64| match call.tracee().read_u32(address)? == value as u32 {
        true => Ok(()),
        false => Err(Errno::AGAIN),
    };
    let woken = match operation {
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
            expect(call.args[2])?;
            let timeout = call.time(3, TimeUnit::Timespec)?;
            let clock = match call.int(1) & libc::FUTEX_CLOCK_REALTIME {
                0 => ClockKind::Monotonic,
                _ => ClockKind::Wall,
            };
            call.wait = Some(Wait::until(match has_bits {
                true => timeout.map(|reading| Deadline { clock, reading }),
                false => supervisor.deadline_after(call, timeout),
            }));
            supervisor.futexes.wait(call.caller.thread, key(call, address), bits);
            return go_on_waiting(supervisor, call);
        }
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => supervisor.wake_futex(key(call, address), bits, count.max(1)),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            if operation == libc::FUTEX_CMP_REQUEUE {
                expect(extra)?;
            }
            let (from, to) = (key(call, address), key(call, other_address));
            supervisor.wake_futex(from, bits, count) + supervisor.futexes.requeue(from, to, other_count)
        }
        libc::FUTEX_WAKE_OP => {
            let (new, is_met) = operate(call.tracee().read_u32(other_address)? as i32, extra as i32)?;
            call.tracee().write(other_address, &new.to_le_bytes())?;
            let other_count = if is_met { other_count.max(1) } else { 0 };
            supervisor.wake_futex(key(call, address), bits, count.max(1))
                + supervisor.wake_futex(key(call, other_address), bits, other_count)
        }
        _ => return super::refuse(supervisor, call, "a futex with priority inheritance"),
    };
    Ok(Step::Return(woken as u64))
}

fn go_on_waiting(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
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
        // The kernel would compare the deadline with its own clock.
        _ if supervisor.remaining(call).is_some() => Err(Errno::INTR),
        _ => Ok(Step::Pass),
    }
}

fn key(call: &Call, address: u64) -> Key {
    let may_be_shared = call.int(1) & libc::FUTEX_PRIVATE_FLAG == 0;
    let shared = may_be_shared.then(|| procfs::shared_location(call.tracee(), address));
    let process = call.caller.process;
    shared
        .flatten()
        .map_or(Key::Private { process, address }, |(file, offset)| Key::Shared {
            file,
            offset,
        })
}

/// The new value of `FUTEX_WAKE_OP`, and whether the old one meets its condition.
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
