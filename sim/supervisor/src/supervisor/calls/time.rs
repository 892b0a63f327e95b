//! Clocks, sleeps and timers.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, Result};

use crate::clock::{ClockKind, Deadline, SECOND};
use crate::kernel::sys;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step, TimeUnit, Wait};
use crate::supervisor::waits::Wake;
use crate::timers::{Expired, Key, Notification, Setting, TimerId};

/// Programs normally use the vDSO instead.
pub(super) fn read_clock(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let (tracee, [first, second, ..]) = (call.tracee(), call.args);
    let read = |clock| supervisor.clocks(call).read(clock, supervisor.now);
    match call.number {
        libc::SYS_clock_gettime => {
            tracee.write_words(second, &TimeUnit::Timespec.encode(read(ClockKind::from_id(first))))?
        }
        libc::SYS_gettimeofday => {
            tracee.write_optional(first, &TimeUnit::Timeval.encode(read(ClockKind::Wall)))?;
            tracee.write_optional(second, &[0])?;
        }
        _ => {
            let seconds = read(ClockKind::Wall) / SECOND;
            return tracee.write_optional(first, &[seconds]).map(|()| Step::Return(seconds));
        }
    }
    Ok(Step::Return(0))
}

pub(super) fn sleep(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let (index, is_absolute) = match call.number {
        libc::SYS_nanosleep => (0, false),
        _ => (2, call.int(1) & libc::TIMER_ABSTIME != 0),
    };
    if call.wait.is_none() {
        let (clock, reading) = (
            ClockKind::from_id(call.args[0]),
            call.time(index, TimeUnit::Timespec)?.ok_or(Errno::FAULT)?,
        );
        call.wait = Some(Wait::until(match is_absolute {
            true => Some(Deadline { clock, reading }),
            false => supervisor.deadline_after(call, Some(reading.max(1))),
        }));
    }
    match supervisor.wake_reason(call) {
        None => Ok(Step::Wait),
        Some(Wake::TimedOut) => Ok(Step::Return(0)),
        Some(_) if is_absolute => Err(Errno::INTR),
        Some(_) => {
            let remaining = TimeUnit::Timespec.encode(supervisor.remaining(call).unwrap_or(0));
            call.tracee().write_optional(call.args[index + 1], &remaining)?;
            Err(Errno::INTR)
        }
    }
}

/// The shortest sleep. A thread that yields waits for another, which may in turn wait for time to pass.
pub(super) fn yield_now(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    if call.wait.is_some() {
        return Ok(Step::Return(0));
    }
    call.wait = Some(Wait::until(supervisor.deadline_after(call, Some(1))));
    Ok(Step::Wait)
}

/// `alarm`, `setitimer` and `getitimer`. Timers of CPU time never expire.
pub(super) fn interval_timer(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let key = (call.caller.process, TimerId::Alarm);
    if supervisor.timers.get_mut(key).is_none() {
        let notification = Notification {
            signal: libc::SIGALRM,
            thread: None,
            value: 0,
        };
        supervisor.timers.create(key, ClockKind::Monotonic, Some(notification));
    }
    if call.number == libc::SYS_alarm {
        let value = u64::from(call.args[0] as u32) * SECOND;
        let old = exchange(supervisor, call, key, Some(Setting { value, interval: 0 }), false)?;
        return Ok(Step::Return(old.value.div_ceil(SECOND)));
    }
    let (new, old_address) = match call.number {
        libc::SYS_getitimer => (None, call.args[1]),
        _ if call.args[1] == 0 => (Some(Setting::default()), call.args[2]),
        _ => (Some(read_setting(call, call.args[1], TimeUnit::Timeval)?), call.args[2]),
    };
    let old = match call.int(0) {
        libc::ITIMER_REAL => exchange(supervisor, call, key, new, false)?,
        _ => Setting::default(),
    };
    write_setting(call, old_address, old, TimeUnit::Timeval)
}

pub(super) fn create_timer(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let process = supervisor.process(call.caller.process);
    let id = process.next_timer;
    process.next_timer += 1;
    // A `sigevent` has the value, the signal, how to notify, and the thread.
    let [value, how, thread] = match call.args[1] {
        0 => [id as u64, libc::SIGALRM as u64, 0],
        event => call.tracee().read_words(event)?,
    };
    let thread = match (how >> 32) as i32 {
        libc::SIGEV_THREAD_ID => Some(supervisor.thread_with_inner_id(thread as i32).ok_or(Errno::INVAL)?),
        _ => None,
    };
    let is_cpu_time = matches!(
        call.int(0),
        ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID
    );
    let is_silent = is_cpu_time || (how >> 32) as i32 == libc::SIGEV_NONE;
    let notification = (!is_silent).then_some(Notification {
        signal: how as i32,
        thread,
        value,
    });
    supervisor.timers.create(
        (call.caller.process, TimerId::Posix(id)),
        ClockKind::from_id(call.args[0]),
        notification,
    );
    call.tracee()
        .write(call.args[2], &id.to_le_bytes())
        .map(|()| Step::Return(0))
}

pub(super) fn delete_timer(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let key = timer_key(call);
    supervisor.timers.get_mut(key).ok_or(Errno::INVAL)?;
    supervisor.timers.remove_where(|other| other == key);
    Ok(Step::Return(0))
}

/// The descriptor is real, but never armed. The supervisor sets its count of expirations.
pub(super) fn create_descriptor(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let fd = supervisor.make(call, call.args)?;
    let key = (call.caller.process, TimerId::Descriptor(fd as i32));
    supervisor.timers.create(key, ClockKind::from_id(call.args[0]), None);
    Ok(Step::Return(fd))
}

pub(super) fn set_timer(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let (key, new) = (timer_key(call), read_setting(call, call.args[2], TimeUnit::Timespec)?);
    if call.number == libc::SYS_timerfd_settime {
        let timer = supervisor.borrow(call.caller.process, call.args[0])?;
        if supervisor.timers.get_mut(key).is_none() {
            return super::refuse(
                supervisor,
                call,
                "a timerfd under another descriptor than it was created with",
            );
        }
        // Setting a count of 0 is not allowed, and setting any shows that the kernel can.
        if sys::set_timer_ticks(&timer, 1).is_err() {
            return super::refuse(
                supervisor,
                call,
                "a timerfd on a kernel without CONFIG_CHECKPOINT_RESTORE",
            );
        }
        take_ticks(&timer)?;
    }
    let old = exchange(supervisor, call, key, Some(new), call.int(1) & libc::TIMER_ABSTIME != 0)?;
    write_setting(call, call.args[3], old, TimeUnit::Timespec)
}

pub(super) fn get_timer(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let setting = exchange(supervisor, call, timer_key(call), None, false)?;
    write_setting(call, call.args[1], setting, TimeUnit::Timespec)
}

fn timer_key(call: &Call) -> Key {
    let id = match call.number {
        libc::SYS_timerfd_settime | libc::SYS_timerfd_gettime => TimerId::Descriptor(call.int(0)),
        _ => TimerId::Posix(call.int(0)),
    };
    (call.caller.process, id)
}

/// Returns the setting of a timer, and gives it the `new` one.
fn exchange(
    supervisor: &mut Supervisor,
    call: &Call,
    key: Key,
    new: Option<Setting>,
    is_absolute: bool,
) -> Result<Setting> {
    let (clocks, now) = (*supervisor.clocks(call), supervisor.now);
    let timer = supervisor.timers.get_mut(key).ok_or(Errno::INVAL)?;
    let old = timer.setting(now, &clocks);
    if let Some(new) = new {
        timer.set(new, is_absolute, now, &clocks);
    }
    Ok(old)
}

fn read_setting(call: &Call, address: u64, unit: TimeUnit) -> Result<Setting> {
    let words: [u64; 4] = call.tracee().read_words(address)?;
    Ok(Setting {
        interval: unit.decode([words[0], words[1]])?,
        value: unit.decode([words[2], words[3]])?,
    })
}

fn write_setting(call: &Call, address: u64, setting: Setting, unit: TimeUnit) -> Result<Step> {
    let words = [unit.encode(setting.interval), unit.encode(setting.value)];
    call.tracee()
        .write_optional(address, words.as_flattened())
        .map(|()| Step::Return(0))
}

/// Reads the count of a timer descriptor, which resets it.
fn take_ticks(timer: &std::os::fd::OwnedFd) -> Result<u64> {
    let mut ticks = [0; 8];
    if poll(&mut [PollFd::new(timer, PollFlags::IN)], Some(&Timespec::default()))? > 0 {
        rustix::io::read(timer, &mut ticks)?;
    }
    Ok(u64::from_le_bytes(ticks))
}

impl Supervisor {
    pub(in crate::supervisor) fn fire_timers(&mut self) {
        while let Some(expired) = self.timers.expire(self.now, |process| {
            self.programs[self.processes[&process].program.0].clocks
        }) {
            self.unpolled += 1;
            // The descriptor has been closed, or the thread has ended.
            if self.fire(&expired).is_err() {
                self.timers.remove_where(|key| key == expired.key);
            }
        }
    }

    fn fire(&mut self, expired: &Expired) -> Result<()> {
        let (process, id) = expired.key;
        let pid = self.process(process).leader.0;
        match (id, expired.notification) {
            (TimerId::Descriptor(fd), _) => {
                let timer = self.borrow(process, fd as u64)?;
                // The number may be that of another kind of descriptor by now, which must not be read.
                let link = std::fs::read_link(format!("/proc/{pid}/fd/{fd}")).unwrap_or_default();
                if link.as_os_str() != "anon_inode:[timerfd]" {
                    return Err(Errno::BADF);
                }
                return sys::set_timer_ticks(&timer, take_ticks(&timer)? + expired.count);
            }
            (_, None) => {}
            (TimerId::Alarm, Some(Notification { signal, .. })) => sys::kill(pid, signal)?,
            (TimerId::Posix(id), Some(Notification { signal, thread, value })) => {
                let tid = thread
                    .map(|thread| self.threads.get(&thread).ok_or(Errno::SRCH))
                    .transpose()?;
                sys::send_timer_signal(pid, tid.map(|thread| thread.caller.tracee.0), signal, id, value)?;
                thread.into_iter().for_each(|thread| self.notice_thread_signals(thread));
            }
        }
        self.notice_signals(process);
        Ok(())
    }
}
