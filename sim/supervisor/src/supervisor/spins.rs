//! Threads that spin, without a system call, until another has run.
//!
//! The watchdog interrupts a thread that computes for long, and it is stepped through some instructions. If its state
//! repeats, only another thread or a signal can end its loop, and it does not matter when it was interrupted. It is
//! parked at a fixed point of the loop, so the seed still repeats the trial. From then on it gets one turn of the loop
//! at a time, while virtual time passes. A thread that was merely computing goes on as if nothing had happened.
//!
//! A loop that counts its turns never repeats its state. It is parked if it keeps executing `pause`, or once it has
//! reached the busy limit. Its count then differs between runs.

use core::time::Duration;
use std::collections::BTreeSet;

use super::call::Caller;
use super::{Event, Supervisor};
use crate::clock::{MILLISECOND, Nanos, SECOND};
use crate::kernel::procfs::Status;
use crate::kernel::stepper::Stepper;
use crate::kernel::watchdog::Sample;
use crate::scheduler::ThreadId;

/// The most instructions in a turn of a loop that is recognised.
const MAX_PERIOD: usize = 1_024;
/// A cycle must hold for this many instructions. A counter in memory shows in the flags by then.
const CONFIRMING_STEPS: usize = 128;
/// A loop that counts is a spin-wait if this many samples in a row meet `pause`. A bounded spin may meet one by chance.
const PAUSING_SAMPLES: u32 = 3;
/// A loop is taken for endless if its process ends after it has spun for this long.
const ENDLESS_AT_EXIT: Nanos = 500 * MILLISECOND;
/// The busy limit of a database after the trial's last stop. Before that, a slow host must not cost it its data.
const LAST_STOP_LIMIT: Duration = Duration::from_millis(500);
/// Calibration loops rarely want their work to take longer.
const CALIBRATION: Nanos = 2 * SECOND;

/// What is known of a thread's spinning.
#[derive(Default)]
pub(super) struct Spinning {
    parked: Option<Loop>,
    /// The name that the thread has given itself.
    name: String,
    pausing_samples: u32,
    /// The time of its latest sample.
    sampled_at: Nanos,
    /// It has reached the busy limit before, and gets no second chance.
    was_overdue: bool,
    /// It has been taken for a calibration loop, which happens only once.
    was_held: bool,
}

struct Loop {
    addresses: BTreeSet<u64>,
    steps_per_turn: usize,
}

impl Loop {
    /// Finds a loop whose state repeats, and leaves the thread in the least of its states.
    fn repeating(stepper: &mut Stepper<'_>, max_period: usize) -> Option<Loop> {
        let locals = stepper.locals()?;
        let mut cycle = vec![stepper.state()];
        while stepper.step()? != cycle[0] {
            if cycle.len() >= max_period {
                return None;
            }
            cycle.push(stepper.state());
        }
        for index in 1..=CONFIRMING_STEPS.next_multiple_of(cycle.len()) {
            stepper.step().filter(|state| *state == cycle[index % cycle.len()])?;
        }
        if stepper.locals()? != locals {
            return None;
        }
        for _ in 0..(0..cycle.len()).min_by_key(|index| cycle[*index])? {
            stepper.step()?;
        }
        Some(Loop {
            addresses: cycle.iter().map(|state| state.address).collect(),
            steps_per_turn: cycle.len(),
        })
    }

    /// Finds a loop that keeps to the same instructions. If they come in the same order in every turn, it leaves the
    /// thread at a fixed one, so that the moment of the interruption does not decide which locks the thread holds.
    fn counting(stepper: &mut Stepper<'_>) -> Option<Loop> {
        let trace = (0..2 * MAX_PERIOD).map(|_| Some(stepper.step()?.address));
        let trace = trace.collect::<Option<Vec<u64>>>()?;
        if let Some(period) = (1..=MAX_PERIOD).find(|period| trace.starts_with(&trace[*period..])) {
            // An address may occur several times in a turn, so whole turns are compared.
            let start = (0..period).min_by_key(|index| &trace[*index..index + period])?;
            let position = (trace.len() - 1) % period;
            for _ in 0..(start + period - position) % period {
                stepper.step()?;
            }
        }
        let found = Loop {
            addresses: trace.into_iter().collect(),
            steps_per_turn: MAX_PERIOD / 2,
        };
        found.turn(stepper).then_some(found)
    }

    /// Returns whether the thread is still in the loop afterwards.
    fn turn(&self, stepper: &mut Stepper<'_>) -> bool {
        (0..self.steps_per_turn).all(|_| {
            stepper
                .step()
                .is_some_and(|state| self.addresses.contains(&state.address))
        })
    }
}

impl Supervisor {
    /// Lets time pass for a thread that has reached the busy limit although it reads the clock, and returns whether it
    /// does. That ends a calibration loop for which no step of the clock is long enough.
    ///
    /// Only CPU time tells such a loop from ordinary work, and that differs between runs. So this is a last resort.
    pub(super) fn hold_if_calibrating(&mut self, caller: Caller, sample: Sample) -> bool {
        let now = self.page.time();
        let has_read_clock = *self.first_sample.get_or_insert(now) < now;
        if !sample.is_overdue || !has_read_clock || self.thread(caller.thread).spinning.was_held {
            return false;
        }
        self.thread(caller.thread).spinning.was_held = true;
        self.scheduler
            .wait(caller.thread, now, self.now + CALIBRATION + MILLISECOND);
        self.warn(format!(
            "{} reached `limits.busy` while it timed a computation, which takes no virtual time; Trial let {} s pass, \
             so the seed may not repeat the trial",
            self.journal.name(caller.thread),
            CALIBRATION / SECOND
        ));
        true
    }

    /// Examines a thread that the watchdog has interrupted, and returns whether it has been parked.
    pub(super) fn park_if_spinning(&mut self, caller: Caller, sample: Sample) -> bool {
        let threads = self
            .threads
            .values()
            .filter(|thread| thread.caller.program == caller.program);
        if threads.count() == 1 && !self.timers.is_armed(caller.process) {
            // Nothing could end its loop.
            return false;
        }
        let Some(mut stepper) = Stepper::new(&mut self.tracer, caller.tracee) else {
            return false;
        };
        let spinning = &mut self.threads.get_mut(&caller.thread).expect("it is running").spinning;
        // A step costs microseconds, so one for each millisecond adds little to a computation.
        let max_period = MAX_PERIOD.min(sample.computed.as_millis() as usize);
        spinning.parked = Loop::repeating(&mut stepper, max_period);
        // A thread that has read the clock since its last sample is not in the same spin. .NET times `pause` this way.
        if spinning.sampled_at != self.page.time() {
            spinning.sampled_at = self.page.time();
            spinning.pausing_samples = 0;
        }
        spinning.pausing_samples = if stepper.has_paused {
            spinning.pausing_samples + 1
        } else {
            0
        };
        let is_last_chance = sample.is_overdue && !spinning.was_overdue;
        spinning.was_overdue |= sample.is_overdue;
        if spinning.parked.is_none() && (is_last_chance || spinning.pausing_samples >= PAUSING_SAMPLES) {
            spinning.parked = Loop::counting(&mut stepper);
        }
        if spinning.parked.is_none() {
            return false;
        }
        spinning.name = Status::of(caller.tracee).field("Name").to_owned();
        spinning.pausing_samples = 0;
        self.scheduler.begin_spin(caller.thread, self.now);
        drop(stepper);
        self.release_stalled(caller.process);
        true
    }

    /// Whether an interrupted thread is to be killed, because it keeps a database from stopping.
    pub(super) fn gives_up_on(&mut self, caller: Caller, sample: Sample) -> bool {
        let is_last = self.programs[caller.program.0]
            .database_stop
            .is_some_and(|stop| stop.is_last);
        (sample.is_overdue || is_last && sample.computed >= LAST_STOP_LIMIT) && self.excuse_loop(caller, self.now)
    }

    /// Returns whether a loop began while its database was stopping, and warns if the trial goes on after that.
    fn excuse_loop(&mut self, caller: Caller, since: Nanos) -> bool {
        let program = &self.programs[caller.program.0];
        let Some(stop) = program.database_stop.filter(|stop| stop.at <= since) else {
            return false;
        };
        if !stop.is_last {
            self.warn(format!(
                "{} reached `limits.busy` while it shut down, so it was killed, and may have lost buffered writes",
                program.name
            ));
        }
        true
    }

    /// Gives a parked thread one turn of its loop, and returns false if it has left the loop or was not parked.
    pub(super) fn keeps_spinning(&mut self, caller: Caller) -> bool {
        let Some(parked) = self.thread(caller.thread).spinning.parked.take() else {
            return false;
        };
        if self.scheduler.time_spun(caller.thread) >= self.busy_limit {
            self.report_endless_loop(caller.thread);
            self.kill(caller.program);
            return true;
        }
        if !Stepper::new(&mut self.tracer, caller.tracee).is_some_and(|mut stepper| parked.turn(&mut stepper)) {
            return false;
        }
        self.thread(caller.thread).spinning.parked = Some(parked);
        self.scheduler.spin(caller.thread, self.now);
        true
    }

    /// An endless loop must not go unnoticed because its program was stopped before the busy limit.
    pub(super) fn report_if_still_spinning(&mut self, thread: ThreadId) {
        if self.thread(thread).spinning.parked.is_some() && self.scheduler.time_spun(thread) >= ENDLESS_AT_EXIT {
            self.report_endless_loop(thread);
        }
    }

    fn report_endless_loop(&mut self, thread: ThreadId) {
        let since = self.scheduler.spinning_since(thread);
        if self.excuse_loop(self.threads[&thread].caller, since) {
            return;
        }
        let thread = &self.threads[&thread];
        let event = self.busy_loop(thread.caller, &thread.spinning.name, since);
        self.events.push_front(event);
    }

    pub(super) fn busy_loop(&self, caller: Caller, name: &str, since: Nanos) -> Event {
        let refusal = self
            .refusal_before(caller.program, since)
            .map(|clause| format!(" ({clause})"));
        Event::Stuck(format!(
            "{} ({name}) is in a busy loop at {:.3} s: it does not wait, sleep or read the clock{}",
            self.journal.name(caller.thread),
            since as f64 / 1e9,
            refusal.unwrap_or_default()
        ))
    }
}
