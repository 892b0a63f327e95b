//! Handles threads that spin without a system call until another thread has run.
//!
//! The watchdog interrupts a thread that computes for a long time, and the thread is then single-stepped for a while.
//! If its state repeats, only another thread or a signal can end the loop, and the moment of the interruption does not
//! matter. The thread is parked at a fixed point of the loop, so the trial stays deterministic. From then on it runs
//! one iteration at a time, while virtual time passes. A thread that was merely computing continues unaffected.
//!
//! A loop that counts its iterations never repeats its state. It is parked if it keeps executing `pause`, or once it
//! reaches the busy limit. Its count then differs between runs.

use core::time::Duration;
use std::collections::BTreeSet;

use super::call::Caller;
use super::{Event, Supervisor};
use crate::clock::{MILLISECOND, Nanos, SECOND};
use crate::kernel::procfs::Status;
use crate::kernel::stepper::Stepper;
use crate::kernel::watchdog::Sample;
use crate::scheduler::ThreadId;

/// The maximum number of instructions per iteration for a loop to be recognised.
const MAX_PERIOD: usize = 1_024;
/// A cycle must repeat for this many instructions to be confirmed. If the loop changed a counter in memory, the CPU
/// flags would differ between iterations by then.
const CONFIRMING_STEPS: usize = 128;
/// A counting loop is a spin-wait if this many consecutive samples find `pause`. A single sample may hit a bounded spin
/// by chance.
const PAUSING_SAMPLES: u32 = 3;
/// A loop is reported as endless if it has spun for this long when its process exits.
const ENDLESS_AT_EXIT: Nanos = 500 * MILLISECOND;
/// The busy limit of a database during the trial's final stop. Earlier stops use the full limit, so that a slow machine
/// does not make the database lose data.
const LAST_STOP_LIMIT: Duration = Duration::from_millis(500);
/// How long a suspected calibration loop is delayed. Such loops rarely need to measure a longer time than this.
const CALIBRATION: Nanos = 2 * SECOND;

/// The spin detection state of a thread.
#[derive(Default)]
pub(super) struct Spinning {
    parked: Option<Loop>,
    /// The name that the thread has given itself.
    name: String,
    pausing_samples: u32,
    /// The virtual time of the thread's latest sample.
    sampled_at: Nanos,
    /// The thread has reached the busy limit before, and gets no second chance.
    was_overdue: bool,
    /// The thread has been delayed as a calibration loop, which happens only once.
    was_held: bool,
}

struct Loop {
    addresses: BTreeSet<u64>,
    steps_per_iteration: usize,
}

impl Loop {
    /// Detects a loop whose state repeats, and leaves the thread in the smallest of those states, so that the position
    /// is deterministic.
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
            steps_per_iteration: cycle.len(),
        })
    }

    /// Detects a loop that stays within the same instructions. If their order is the same in every iteration, leaves
    /// the thread at a fixed one, so that the moment of the interruption does not decide which locks it holds.
    fn counting(stepper: &mut Stepper<'_>) -> Option<Loop> {
        let trace = (0..2 * MAX_PERIOD).map(|_| Some(stepper.step()?.address));
        let trace = trace.collect::<Option<Vec<u64>>>()?;
        if let Some(period) = (1..=MAX_PERIOD).find(|period| trace.starts_with(&trace[*period..])) {
            // Compare whole iterations, since an address may occur several times in one.
            let start = (0..period).min_by_key(|index| &trace[*index..index + period])?;
            let position = (trace.len() - 1) % period;
            for _ in 0..(start + period - position) % period {
                stepper.step()?;
            }
        }
        let found = Loop {
            addresses: trace.into_iter().collect(),
            steps_per_iteration: MAX_PERIOD / 2,
        };
        found.run_iteration(stepper).then_some(found)
    }

    /// Runs one iteration, and returns whether the thread is still in the loop.
    fn run_iteration(&self, stepper: &mut Stepper<'_>) -> bool {
        (0..self.steps_per_iteration).all(|_| {
            stepper
                .step()
                .is_some_and(|state| self.addresses.contains(&state.address))
        })
    }
}

impl Supervisor {
    /// Delays a thread that has reached the busy limit while reading the clock, and returns whether it did so. This
    /// ends a calibration loop that must measure a longer time than any clock read costs (see
    /// `clock::UNEVEN_READ_COSTS`).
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
            // No other thread or timer could end the loop.
            return false;
        }
        let Some(mut stepper) = Stepper::new(&mut self.tracer, caller.tracee) else {
            return false;
        };
        let spinning = &mut self.threads.get_mut(&caller.thread).expect("it is running").spinning;
        // Allow one step per millisecond computed. A step costs microseconds, so this adds little to a real
        // computation.
        let max_period = MAX_PERIOD.min(sample.computed.as_millis() as usize);
        spinning.parked = Loop::repeating(&mut stepper, max_period);
        // If the thread has read the clock since its last sample, it is in a new spin, so restart the count. .NET does
        // this when it measures how long `pause` takes.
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

    /// Whether to kill an interrupted thread because it keeps a database from stopping.
    pub(super) fn gives_up_on(&mut self, caller: Caller, sample: Sample) -> bool {
        let is_last = self.programs[caller.program.0]
            .database_stop
            .is_some_and(|stop| stop.is_last);
        (sample.is_overdue || is_last && sample.computed >= LAST_STOP_LIMIT) && self.excuse_loop(caller, self.now)
    }

    /// Returns whether a busy loop began while its database was stopping. Warns about it unless this is the trial's
    /// final stop.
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

    /// Runs one iteration of a parked thread's loop. Returns false if the thread has left the loop or was not parked.
    pub(super) fn keeps_spinning(&mut self, caller: Caller) -> bool {
        let Some(parked) = self.thread(caller.thread).spinning.parked.take() else {
            return false;
        };
        if self.scheduler.time_spun(caller.thread) >= self.busy_limit {
            self.report_endless_loop(caller.thread);
            self.kill(caller.program);
            return true;
        }
        if !Stepper::new(&mut self.tracer, caller.tracee).is_some_and(|mut stepper| parked.run_iteration(&mut stepper))
        {
            return false;
        }
        self.thread(caller.thread).spinning.parked = Some(parked);
        self.scheduler.spin(caller.thread, self.now);
        true
    }

    /// Reports an endless loop whose program is stopped before it reaches the busy limit.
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
