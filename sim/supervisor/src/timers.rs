//! The table of interval timers, POSIX timers and timer descriptors.

use std::collections::BTreeMap;

use crate::clock::{ClockKind, Clocks, Deadline, NEVER, Nanos};
use crate::scheduler::ThreadId;

/// Identifies a timer by its process's main thread and its id within the process.
pub(crate) type Key = (ThreadId, TimerId);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum TimerId {
    /// The timer of `alarm` and `setitimer`.
    Alarm,
    Posix(i32),
    /// A timerfd, identified by the tag from `sys::set_timer_tag`. Processes can share a timerfd, so it is stored under
    /// its program's first process.
    Descriptor(u32),
}

/// The signal that a timer sends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Notification {
    pub signal: i32,
    /// The thread to signal. `None` signals the process.
    pub thread: Option<ThreadId>,
    pub value: u64,
}

/// The time until a timer expires, which is 0 if it is not armed, and its interval.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Setting {
    pub value: Nanos,
    pub interval: Nanos,
}

#[derive(Default)]
pub(crate) struct Timers(BTreeMap<Key, Timer>);

pub(crate) struct Timer {
    clock: ClockKind,
    notification: Option<Notification>,
    expiry: Option<Deadline>,
    interval: Nanos,
    /// The virtual time of `expiry`.
    due: Nanos,
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Expired {
    pub key: Key,
    pub notification: Option<Notification>,
    /// The number of intervals that have elapsed.
    pub count: u64,
}

impl Timers {
    /// Adds a timer that is not armed, or replaces the one with this key.
    pub fn create(&mut self, key: Key, clock: ClockKind, notification: Option<Notification>) {
        let timer = Timer {
            clock,
            notification,
            expiry: None,
            interval: 0,
            due: NEVER,
        };
        self.0.insert(key, timer);
    }

    pub fn get_mut(&mut self, key: Key) -> Option<&mut Timer> {
        self.0.get_mut(&key)
    }

    pub fn remove_where(&mut self, matches: impl Fn(Key) -> bool) {
        self.0.retain(|key, _| !matches(*key));
    }

    /// Drops disarmed timerfds. The supervisor does not see descriptors being closed, so the table would otherwise keep
    /// growing.
    pub fn forget_idle_descriptors(&mut self) {
        self.0
            .retain(|(_, id), timer| timer.expiry.is_some() || !matches!(id, TimerId::Descriptor(_)));
    }

    pub fn is_armed(&self, process: ThreadId) -> bool {
        self.0
            .iter()
            .any(|((owner, _), timer)| *owner == process && timer.expiry.is_some())
    }

    pub fn next_due(&self) -> Nanos {
        self.0.values().map(|timer| timer.due).min().unwrap_or(NEVER)
    }

    /// Recomputes the due times after the clocks have changed. `clocks` returns the clocks of a process.
    pub fn reschedule(&mut self, clocks: impl Fn(ThreadId) -> Clocks) {
        for ((process, _), timer) in &mut self.0 {
            timer.arm(timer.expiry, &clocks(*process));
        }
    }

    /// Expires one timer that is due, and rearms it if it has an interval.
    pub fn expire(&mut self, now: Nanos, clocks: impl Fn(ThreadId) -> Clocks) -> Option<Expired> {
        let (key, timer) = self.0.iter_mut().find(|(_, timer)| timer.due <= now)?;
        let (expiry, clocks) = (timer.expiry?, clocks(key.0));
        let late = clocks.read(expiry.clock, now).saturating_sub(expiry.reading);
        let count = 1 + late.checked_div(timer.interval).unwrap_or(0);
        let reading = expiry.reading.saturating_add(count.saturating_mul(timer.interval));
        timer.arm((timer.interval > 0).then_some(Deadline { reading, ..expiry }), &clocks);
        Some(Expired {
            key: *key,
            notification: timer.notification,
            count,
        })
    }
}

impl Timer {
    pub fn setting(&self, now: Nanos, clocks: &Clocks) -> Setting {
        Setting {
            value: self.expiry.map_or(0, |expiry| clocks.remaining(expiry, now).max(1)),
            interval: self.interval,
        }
    }

    pub fn set(&mut self, setting: Setting, is_absolute: bool, now: Nanos, clocks: &Clocks) {
        let expiry = match is_absolute {
            true => Deadline {
                clock: self.clock,
                reading: setting.value,
            },
            false => clocks.after(now, setting.value),
        };
        self.interval = setting.interval;
        self.arm((setting.value > 0).then_some(expiry), clocks);
    }

    fn arm(&mut self, expiry: Option<Deadline>, clocks: &Clocks) {
        self.expiry = expiry;
        self.due = expiry.map_or(NEVER, |expiry| clocks.when(expiry));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Clock;

    const KEY: Key = (ThreadId(0), TimerId::Alarm);
    const CLOCKS: Clocks = Clocks {
        monotonic: Clock::starting_at(1_000),
        wall: Clock::starting_at(50_000),
    };

    fn armed(value: Nanos, interval: Nanos, is_absolute: bool) -> Timers {
        let mut timers = Timers::default();
        timers.create(KEY, ClockKind::Wall, None);
        let timer = timers.get_mut(KEY).unwrap();
        timer.set(Setting { value, interval }, is_absolute, 0, &CLOCKS);
        timers
    }

    #[test]
    fn a_periodic_timer_counts_the_intervals_that_it_missed() {
        let mut timers = armed(100, 30, false);
        assert_eq!(timers.expire(99, |_| CLOCKS), None);
        assert_eq!(timers.expire(175, |_| CLOCKS).unwrap().count, 3);
        assert_eq!(timers.next_due(), 190);
    }

    #[test]
    fn a_timer_without_an_interval_expires_once() {
        let mut timers = armed(100, 0, false);
        assert_eq!(timers.expire(500, |_| CLOCKS).unwrap().count, 1);
        assert_eq!(timers.next_due(), NEVER);
    }

    #[test]
    fn an_absolute_timer_follows_its_clock() {
        let mut timers = armed(50_400, 0, true);
        assert_eq!(timers.next_due(), 400);
        let wall = Clock::starting_at(50_300);
        timers.reschedule(|_| Clocks { wall, ..CLOCKS });
        assert_eq!(timers.next_due(), 100);
    }
}
