//! Runs one thread for a time slice, until it waits or is preempted.

use rustix::io::{Errno, Result};

use super::call::{Call, Caller, Step};
use super::{Event, Supervisor, calls};
use crate::clock::{CLOCK_READ_COST, Clock, MICROSECOND, NEVER, Nanos};
use crate::kernel::arch::{self, NO_CALL, Registers, nr};
use crate::kernel::sys::Request;
use crate::kernel::tracee::{Stop, Tracee};
use crate::scheduler::ThreadId;

/// The virtual time that a trapped call takes, so that time passes in a loop of calls.
const CALL_COST: Nanos = 2 * MICROSECOND;

impl Supervisor {
    pub(super) fn run_slice(&mut self, id: ThreadId) {
        let thread = self.thread(id);
        let (caller, pending) = (thread.caller, thread.call.take());
        let has_waited = pending
            .as_ref()
            .is_some_and(|call| call.wait.is_some() && call.number != libc::SYS_sched_yield);
        self.ids.first = self
            .container(caller.program)
            .and_then(|container| container.first_process);
        let cpu = self.start_cpu_clock(caller.process, has_waited);
        self.page.set_clocks(&self.programs[caller.program.0].clocks, cpu);
        self.note_progress(caller.tracee);
        if !self.keeps_spinning(caller) && pending.is_none_or(|call| self.advance(call)) {
            self.resume(caller);
        }
        self.watchdog.watch(None);
        if let Some(process) = self.processes.get_mut(&caller.process) {
            process.last_ran = self.now;
        }
        if let Some(stuck) = self.watchdog.stuck().filter(|_| !self.threads.contains_key(&id)) {
            let event = if stuck.was_busy {
                self.busy_loop(caller, &stuck.name, self.now)
            } else {
                Event::Stuck(format!(
                    "{} ({}) is blocked at {:.3} s on something outside the trial",
                    self.journal.name(id),
                    stuck.name,
                    self.now as f64 / 1e9
                ))
            };
            self.events.clear();
            self.events.push_back(event);
        }
    }

    /// Called when a thread begins a time slice, or makes a system call that takes time.
    fn note_progress(&mut self, tracee: Tracee) {
        self.watchdog.watch(Some(tracee));
        self.page.restart_read_costs();
        self.first_sample = None;
    }

    /// Resumes the process's CPU clock. The time since the process last ran is skipped if the thread was waiting, but
    /// counts if it was only delayed and would have been computing.
    fn start_cpu_clock(&mut self, process: ThreadId, has_waited: bool) -> Clock {
        let now = self.now;
        let process = self.process(process);
        if has_waited {
            process.cpu.since += now - process.last_ran;
        }
        process.cpu
    }

    fn resume(&mut self, mut caller: Caller) {
        let mut signal = 0;
        let mut allowance = self.scheduler.charge(caller.thread, 0);
        loop {
            let _ = self.return_from_clone(caller);
            // Once the thread runs, the results of the last poll are stale.
            self.unpolled = self.unpolled.max(1);
            self.page.set_time(self.now, allowance);
            let stop = self.run_to_stop(caller, std::mem::take(&mut signal));
            let elapsed = self.page.time().saturating_sub(self.now);
            self.now += elapsed;
            self.scheduler
                .charge(caller.thread, elapsed.min(self.page.used_of(allowance)));
            let Some(stop) = stop else {
                return;
            };
            match stop {
                Stop::Trapped => {
                    let call = Registers::of(caller.tracee.0).map(|registers| Call::new(caller, registers));
                    if let Ok(call) = call
                        && !self
                            .unless_stalled(Box::new(call))
                            .is_some_and(|call| self.advance(call))
                    {
                        return;
                    }
                }
                Stop::Created { child, is_vfork } => {
                    self.created(caller, child, is_vfork);
                    if is_vfork || self.scheduler.preempts(caller.thread, self.now) {
                        return;
                    }
                }
                Stop::Executed(tracee) => {
                    self.executed(caller, tracee);
                    caller.tracee = tracee;
                    self.note_progress(tracee);
                }
                Stop::Signal(libc::SIGSEGV) if self.emulate_instruction(caller) == Ok(true) => {
                    // A loop that only reads the time stamp counter must be preempted too.
                    if allowance == 0 && self.scheduler.preempts(caller.thread, self.now) {
                        return;
                    }
                }
                Stop::Syscall => {}
                Stop::Signal(other) => {
                    let _ = self.show_sender(caller.tracee);
                    signal = other;
                }
                Stop::Ended(_) => return self.reap(caller.process),
            }
            allowance = self.scheduler.charge(caller.thread, 0);
        }
    }

    /// Resumes a thread and hides the watchdog's interruptions, whose timing differs between runs. Returns `None` if
    /// the thread was delayed as a calibration loop or parked as spinning.
    fn run_to_stop(&mut self, caller: Caller, mut signal: i32) -> Option<Stop> {
        let tracee = caller.tracee;
        loop {
            let request = Request::Continue(std::mem::take(&mut signal));
            match self.watchdog.interruptible(|| self.tracer.resume(tracee, request)) {
                (Stop::Signal(libc::SIGSTOP), Some(sample)) if self.gives_up_on(caller, sample) => {
                    signal = libc::SIGKILL
                }
                (Stop::Signal(libc::SIGSTOP), Some(sample)) if self.hold_if_calibrating(caller, sample) => return None,
                (Stop::Signal(libc::SIGSTOP), Some(sample)) if self.park_if_spinning(caller, sample) => return None,
                // There is no terminal, and so no job control.
                (Stop::Signal(libc::SIGSTOP), _) => {}
                (Stop::Trapped, Some(_)) => {
                    // The watchdog's signal is still pending and would interrupt the call, so rewind the thread to take
                    // the signal first.
                    let _ = Registers::of(tracee.0).and_then(|registers| self.tracer.rewind(tracee, &registers));
                    return Some(Stop::Trapped);
                }
                (stop, _) => return Some(stop),
            }
        }
    }

    fn spend(&mut self, thread: ThreadId, time: Nanos) {
        self.now += time;
        self.scheduler.charge(thread, time);
    }

    /// Handles a system call, and returns whether its thread keeps running.
    fn advance(&mut self, mut call: Box<Call>) -> bool {
        let Caller {
            thread,
            tracee,
            program,
            ..
        } = call.caller;
        if call.number != arch::POLL {
            self.thread(thread).empty_polls = 0;
        }
        if !matches!(
            call.number,
            nr::SYS_epoll_wait | libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2
        ) {
            self.thread(thread).idle_ticks = 0;
        }
        let name = calls::name(call.number);
        let handled = if self.rehearsal.is_some() {
            self.rehearse_call(&mut call)
        } else {
            calls::handle(self, &mut call)
        };
        // A call that failed from a disk fault must take time, or a program that retries it would never see the fault
        // end.
        call.is_local &= !matches!(handled, Err(Errno::NOSPC | Errno::IO));
        let step = handled.unwrap_or_else(|error| Step::Return(-error.raw_os_error() as u64));
        if !call.is_local && !std::mem::replace(&mut call.is_counted, true) {
            self.journal.call(self.now, thread, name, calls::size(&call));
            self.programs[program.0].last_refused.note_call(&call, step);
            if step != Step::Gone {
                self.spend(thread, CALL_COST);
                self.note_progress(tracee);
            }
        }
        match step {
            Step::Gone => return false,
            Step::Wait => {
                let deadline = call.wait.as_ref().and_then(|wait| wait.deadline);
                let due = deadline.map_or(NEVER, |deadline| self.programs[program.0].clocks.when(deadline));
                self.scheduler.wait(thread, self.now, due);
                self.thread(thread).call = Some(call);
                return false;
            }
            Step::Return(value) => {
                let mut registers = call.registers;
                registers.set_number(NO_CALL);
                registers.set_result(value);
                let _ = registers.store(tracee.0);
            }
            Step::Pass | Step::Made => {}
        }
        if call.ends_slice {
            self.scheduler.wake_first(thread);
            return false;
        }
        if call.is_local || call.was_deferred || !self.scheduler.preempts(thread, self.now) {
            return true;
        }
        if step == Step::Pass {
            // Handle the call again later, since another thread may consume what made it ready.
            call.was_deferred = true;
            self.thread(thread).call = Some(call);
        }
        false
    }

    /// Has the kernel execute the call with `args`. The call must not block. The handler must then return
    /// [`Step::Return`] or call [`Supervisor::rewind`], either of which restores the original arguments.
    pub(super) fn make(&mut self, call: &Call, args: [u64; 6]) -> Result<u64> {
        if args != call.args {
            call.registers.with_arguments(args).store(call.tracee().0)?;
        }
        self.tracer.complete(call.tracee())
    }

    /// Undoes [`Supervisor::make`] for a call that had no effect, so that the thread can wait.
    pub(super) fn rewind(&mut self, call: &Call) -> Result<Step> {
        self.tracer.rewind(call.tracee(), &call.registers).map(|()| Step::Wait)
    }

    /// Emulates an instruction that the supervisor has made fault. Returns false if the fault is the program's own.
    fn emulate_instruction(&mut self, caller: Caller) -> Result<bool> {
        let mut registers = Registers::of(caller.tracee.0)?;
        let code = caller.tracee.read_u32(registers.instruction_pointer())?;
        let counter = || {
            self.now += CLOCK_READ_COST;
            self.scheduler.charge(caller.thread, CLOCK_READ_COST);
            self.programs[caller.program.0].clocks.monotonic.at(self.now)
        };
        if !self.emulator.execute(code, &mut registers, counter) {
            return Ok(false);
        }
        registers.store(caller.tracee.0).map(|()| true)
    }
}
