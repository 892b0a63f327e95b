//! Interval timers, POSIX timers and timerfds. CPU-time timers never expire.

use std::os::fd::{OwnedFd, RawFd};

use libc::{clockid_t, sigevent, timespec, timeval};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, Result};

use crate::clock::{ClockKind, SECOND};
use crate::kernel::pointer::Ptr;
use crate::kernel::procfs;
use crate::kernel::sys::{self, TimerSetting};
use crate::scheduler::ThreadId;
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Time;
use crate::supervisor::call::{Call, Step};
use crate::timers::{Expired, Key, Notification, Setting, TimerId};

type SettingPtr<T> = Ptr<TimerSetting<T>>;

/// A timerfd. The supervisor keeps no duplicate of it, since that would keep it in epoll sets after the program closes
/// it.
#[derive(Clone, Copy)]
pub(in crate::supervisor) struct TimerDescriptor {
    clock: ClockKind,
    /// The process and descriptor number at which the timerfd was last seen.
    holder: (ThreadId, RawFd),
}

const ALARM: Notification = Notification {
    signal: libc::SIGALRM,
    thread: None,
    value: 0,
};

pub(super) fn alarm(supervisor: &mut Supervisor, call: &mut Call, seconds: u32) -> Result<Step> {
    let value = u64::from(seconds) * SECOND;
    let old = exchange_alarm(supervisor, call, Some(Setting { value, interval: 0 }))?;
    Ok(Step::Return(old.value.div_ceil(SECOND)))
}

/// `setitimer`, or `getitimer` if there is no `new` setting.
pub(super) fn interval_timer(
    supervisor: &mut Supervisor,
    call: &mut Call,
    kind: i32,
    new: Option<SettingPtr<timeval>>,
    old: SettingPtr<timeval>,
) -> Result<Step> {
    let new = if new.is_some_and(Ptr::is_null) {
        Some(Setting::default())
    } else {
        read_setting(call, new)?
    };
    let setting = match kind {
        libc::ITIMER_REAL => exchange_alarm(supervisor, call, new)?,
        _ => Setting::default(),
    };
    write_setting(call, old, setting)
}

fn exchange_alarm(supervisor: &mut Supervisor, call: &Call, new: Option<Setting>) -> Result<Setting> {
    let key = (call.caller.process, TimerId::Alarm);
    if supervisor.timers.get_mut(key).is_none() {
        supervisor.timers.create(key, ClockKind::Monotonic, Some(ALARM));
    }
    exchange(supervisor, call, key, new, 0)
}

pub(super) fn create(
    supervisor: &mut Supervisor,
    call: &mut Call,
    clock: clockid_t,
    event: Ptr<sigevent>,
    result: Ptr<i32>,
) -> Result<Step> {
    let process = supervisor.process(call.caller.process);
    let id = process.next_timer;
    process.next_timer += 1;
    let notification = match event.read_optional(call.tracee())? {
        _ if ClockKind::is_cpu_time(clock) => None,
        None => Some(Notification {
            value: id as u64,
            ..ALARM
        }),
        Some(event) if event.sigev_notify == libc::SIGEV_NONE => None,
        Some(event) => {
            let tid = (event.sigev_notify == libc::SIGEV_THREAD_ID).then_some(event.sigev_notify_thread_id);
            let thread = tid.map(|tid| supervisor.thread_with_inner_id(tid).ok_or(Errno::INVAL));
            Some(Notification {
                signal: event.sigev_signo,
                thread: thread.transpose()?,
                value: event.sigev_value.sival_ptr as u64,
            })
        }
    };
    let key = (call.caller.process, TimerId::Posix(id));
    supervisor.timers.create(key, ClockKind::from_id(clock), notification);
    result.write(call.tracee(), &id).map(|()| Step::Return(0))
}

pub(super) fn delete(supervisor: &mut Supervisor, call: &mut Call, id: i32) -> Result<Step> {
    let key = (call.caller.process, TimerId::Posix(id));
    supervisor.timers.get_mut(key).ok_or(Errno::INVAL)?;
    supervisor.timers.remove_where(|other| other == key);
    Ok(Step::Return(0))
}

/// `timer_settime`, or `timer_gettime` if there is no `new` setting.
pub(super) fn posix_timer(
    supervisor: &mut Supervisor,
    call: &mut Call,
    id: i32,
    flags: i32,
    new: Option<SettingPtr<timespec>>,
    old: SettingPtr<timespec>,
) -> Result<Step> {
    let key = (call.caller.process, TimerId::Posix(id));
    let setting = exchange(supervisor, call, key, read_setting(call, new)?, flags)?;
    write_setting(call, old, setting)
}

/// `timerfd_create`. The descriptor is real but never armed: the supervisor sets its expiration count directly.
pub(super) fn create_descriptor(supervisor: &mut Supervisor, call: &mut Call, clock: clockid_t) -> Result<Step> {
    let fd = supervisor.make(call, call.args)?;
    sys::set_timer_tag(
        supervisor.descriptor(call, fd as RawFd)?,
        supervisor.timer_descriptors.len() as u32,
    )?;
    supervisor.timer_descriptors.push(TimerDescriptor {
        clock: ClockKind::from_id(clock),
        holder: (call.caller.process, fd as RawFd),
    });
    Ok(Step::Return(fd))
}

/// `timerfd_settime`, or `timerfd_gettime` if there is no `new` setting.
pub(super) fn descriptor(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    flags: i32,
    new: Option<SettingPtr<timespec>>,
    old: SettingPtr<timespec>,
) -> Result<Step> {
    let new = read_setting(call, new)?;
    let timer = supervisor.descriptor(call, fd)?;
    let tag = sys::timer_tag(&timer)?;
    let root = supervisor.programs[call.caller.program.0].root.ok_or(Errno::SRCH)?;
    let key = (root, TimerId::Descriptor(tag));
    if supervisor.timers.get_mut(key).is_none() {
        let clock = supervisor
            .timer_descriptors
            .get(tag as usize)
            .ok_or(Errno::INVAL)?
            .clock;
        supervisor.timers.forget_idle_descriptors();
        supervisor.timers.create(key, clock, None);
    }
    if new.is_some() {
        // Check that the kernel supports setting the count, then read it to reset it, since a count of 0 cannot be set.
        if sys::set_timer_ticks(&timer, 1).is_err() {
            return super::refuse(
                supervisor,
                call,
                "a timerfd on a kernel without CONFIG_CHECKPOINT_RESTORE",
            );
        }
        take_ticks(&timer)?;
    }
    let setting = exchange(supervisor, call, key, new, flags)?;
    write_setting(call, old, setting)
}

/// Returns a timer's current setting, and replaces it with `new` if given.
fn exchange(supervisor: &mut Supervisor, call: &Call, key: Key, new: Option<Setting>, flags: i32) -> Result<Setting> {
    let clocks = *supervisor.clocks(call);
    let timer = supervisor.timers.get_mut(key).ok_or(Errno::INVAL)?;
    let old = timer.setting(supervisor.now, &clocks);
    if let Some(new) = new {
        timer.set(new, flags & libc::TIMER_ABSTIME != 0, supervisor.now, &clocks);
    }
    Ok(old)
}

fn read_setting(call: &Call, setting: Option<SettingPtr<impl Time>>) -> Result<Option<Setting>> {
    let Some(setting) = setting else {
        return Ok(None);
    };
    let setting = setting.read(call.tracee())?;
    Ok(Some(Setting {
        interval: setting.interval.to_nanos()?,
        value: setting.value.to_nanos()?,
    }))
}

fn write_setting(call: &Call, result: SettingPtr<impl Time>, setting: Setting) -> Result<Step> {
    let setting = TimerSetting {
        interval: Time::from_nanos(setting.interval),
        value: Time::from_nanos(setting.value),
    };
    result.write_optional(call.tracee(), &setting).map(|()| Step::Return(0))
}

/// Reads a timerfd's expiration count, which resets it.
fn take_ticks(timer: &OwnedFd) -> Result<u64> {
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
            // Remove the timer if its descriptor has been closed or its thread has exited.
            if self.fire(&expired).is_err() {
                self.timers.remove_where(|key| key == expired.key);
            }
        }
    }

    /// Finds a timerfd by its tag: first where it was last seen, then in all processes of the program.
    fn find_timer_descriptor(&mut self, root: ThreadId, tag: u32) -> Option<OwnedFd> {
        let program = self.processes[&root].program;
        let processes = self.processes.iter().filter(|(_, process)| process.program == program);
        let others = processes.flat_map(|(id, process)| procfs::descriptors(process.leader).map(|fd| (*id, fd)));
        let last_seen = self.timer_descriptors[tag as usize].holder;
        let (holder, timer) = [last_seen].into_iter().chain(others).find_map(|(process, fd)| {
            let copy = self.copy_descriptor(process, fd as u64).ok()?;
            (sys::timer_tag(&copy) == Ok(tag)).then_some(((process, fd), copy))
        })?;
        self.timer_descriptors[tag as usize].holder = holder;
        Some(timer)
    }

    fn fire(&mut self, expired: &Expired) -> Result<()> {
        let (process, id) = expired.key;
        let pid = self.process(process).leader.0;
        match (id, expired.notification) {
            (TimerId::Descriptor(tag), _) => {
                let timer = self.find_timer_descriptor(process, tag).ok_or(Errno::BADF)?;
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
