//! Tracks which drivers of built-in clients ([`crate::program::driver`]) are ready to be stepped.

use std::collections::VecDeque;

use sim_events::history::SimTime;

use crate::program::driver::{Driver, WaitFor};

/// The drivers of all built-in clients, and the queue of those that are ready.
pub(super) struct Drivers {
    /// Indexed by program.
    running: Vec<Option<DriverState>>,
    ready: VecDeque<usize>,
}

pub(super) struct DriverState {
    pub(super) driver: Box<dyn Driver>,
    pub(super) pause: WaitFor,
    /// Whether the driver has been woken, and not stepped yet.
    pub(super) is_due: bool,
    /// Whether the driver is suspended, because its process is paused or its program is stuck.
    is_suspended: bool,
}

impl Drivers {
    pub(super) fn new(programs: usize) -> Drivers {
        Drivers {
            running: (0..programs).map(|_| None).collect(),
            ready: VecDeque::new(),
        }
    }

    /// Installs the driver of a new incarnation. Its first step follows as soon as the current event is handled.
    pub(super) fn start(&mut self, program: usize, driver: Box<dyn Driver>) {
        self.running[program] = Some(DriverState {
            driver,
            pause: WaitFor::END,
            is_due: false,
            is_suspended: false,
        });
        self.make_due(program);
    }

    /// Drops a program's driver without any cleanup.
    pub(super) fn kill(&mut self, program: usize) {
        self.running[program] = None;
    }

    /// Suspends a program's driver until [`Drivers::resume`].
    pub(super) fn pause(&mut self, program: usize) {
        if let Some(running) = &mut self.running[program] {
            running.is_suspended = true;
        }
    }

    /// Resumes a suspended driver, and queues it if it was woken meanwhile.
    pub(super) fn resume(&mut self, program: usize) {
        if let Some(running) = &mut self.running[program] {
            running.is_suspended = false;
            if running.is_due {
                self.ready.push_back(program);
            }
        }
    }

    /// Wakes a program's driver if it is waiting for an event from its client.
    pub(super) fn notify(&mut self, program: usize) {
        if self.running[program]
            .as_ref()
            .is_some_and(|running| running.pause.on_event)
        {
            self.make_due(program);
        }
    }

    /// Wakes all drivers that are waiting for an event.
    pub(super) fn notify_all(&mut self) {
        for program in 0..self.running.len() {
            self.notify(program);
        }
    }

    /// Fires a driver's timer. Returns false if the driver is no longer waiting for this time.
    pub(super) fn fire_timer(&mut self, program: usize, now: SimTime) -> bool {
        let Some(running) = &mut self.running[program] else {
            return false;
        };
        if running.pause.until != Some(now) {
            return false;
        }
        running.pause.until = None;
        self.make_due(program);
        true
    }

    /// Wakes a driver, whatever it is waiting for.
    pub(super) fn make_due(&mut self, program: usize) {
        if let Some(running) = &mut self.running[program]
            && !running.is_due
        {
            running.is_due = true;
            if !running.is_suspended {
                self.ready.push_back(program);
            }
        }
    }

    /// Whether any driver may be ready.
    #[inline]
    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// The next driver to step, with its program's index.
    #[inline]
    pub(super) fn next(&mut self) -> Option<(usize, &mut DriverState)> {
        while let Some(program) = self.ready.pop_front() {
            let is_ready = |running: &DriverState| running.is_due && !running.is_suspended;
            if self.running[program].as_ref().is_some_and(is_ready) {
                return Some((program, self.running[program].as_mut()?));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::shared_state::SharedState;

    /// A driver that always returns the given wait condition.
    struct Waits(WaitFor);

    impl Driver for Waits {
        fn step(&mut self, _: &mut SharedState) -> WaitFor {
            self.0
        }
    }

    /// Creates one driver that has taken its first step, and is waiting for `pause`.
    fn one(pause: WaitFor) -> Drivers {
        let mut drivers = Drivers::new(2);
        drivers.start(1, Box::new(Waits(pause)));
        let (program, running) = drivers.next().expect("it takes a first step");
        running.is_due = false;
        running.pause = pause;
        assert_eq!(program, 1);
        assert!(drivers.next().is_none());
        drivers
    }

    #[test]
    fn a_driver_is_ready_once_for_what_it_waits_for() {
        let later = SimTime(5);
        let notify = WaitFor::event();
        let both = WaitFor {
            until: Some(later),
            on_event: true,
        };
        let timer = WaitFor::until(later);
        let fires = |drivers: &mut Drivers| assert!(drivers.fire_timer(1, later));
        let misfires = |drivers: &mut Drivers| assert!(!drivers.fire_timer(1, SimTime(4)));
        let news = |drivers: &mut Drivers| drivers.notify(1);
        check_ready("its time", timer, fires, true);
        check_ready("another time", timer, misfires, false);
        check_ready("news, but it waits for a time", timer, news, false);
        check_ready("news", notify, news, true);
        check_ready("news for all", both, Drivers::notify_all, true);
        check_ready("news of another", notify, |drivers| drivers.notify(0), false);
        check_ready("news, but it has ended", WaitFor::END, news, false);
        let paused = |drivers: &mut Drivers| {
            drivers.pause(1);
            drivers.notify(1);
        };
        check_ready("news, but it is still", notify, paused, false);
        let killed = |drivers: &mut Drivers| {
            drivers.notify(1);
            drivers.kill(1);
        };
        check_ready("news, but it was killed", notify, killed, false);
    }

    /// Asserts that after `act`, a waiting driver is queued exactly once if `is_ready`, and otherwise not at all.
    fn check_ready(name: &str, pause: WaitFor, act: impl FnOnce(&mut Drivers), is_ready: bool) {
        let mut drivers = one(pause);
        act(&mut drivers);
        let next = drivers.next().map(|(_, running)| running.is_due = false);
        assert_eq!(next.is_some(), is_ready, "{name}");
        assert!(drivers.next().is_none(), "{name}: twice");
    }

    #[test]
    fn what_happens_while_it_is_still_is_not_lost() {
        let mut drivers = one(WaitFor::until(SimTime(5)));
        drivers.pause(1);
        assert!(drivers.fire_timer(1, SimTime(5)));
        assert!(drivers.next().is_none());
        drivers.resume(1);
        assert!(drivers.next().is_some());
    }
}
