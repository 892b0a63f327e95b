//! Traced threads: waiting for their ptrace stops, and injecting system calls into them.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use libc::pid_t;
use rustix::io::{Errno, Result};

use super::arch::{self, Registers};
use super::sys::{self, Request};

/// A traced thread, identified by its id in the supervisor's PID namespace.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Tracee(pub pid_t);

/// Why a thread has stopped running.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stop {
    /// The thread is about to make a system call that the filter traps.
    Trapped,
    /// The thread has reached the entry or exit of a system call.
    Syscall,
    /// The thread has created a thread or process. After `vfork`, it cannot continue until the child executes a program
    /// or exits.
    Created {
        child: Tracee,
        is_vfork: bool,
    },
    /// The thread has executed a program. It is now the only thread of its process, and has taken the process's id.
    Executed(Tracee),
    /// This signal is about to be delivered to the thread.
    Signal(i32),
    Ended(ExitStatus),
}

/// Waits for the tracees of the calling thread.
#[derive(Default)]
pub struct Tracer {
    /// Stops that were reported while waiting for another thread. An exit stays here until [`Tracer::reap`] removes it.
    reported: BTreeMap<Tracee, Stop>,
}

impl Tracer {
    pub fn wait(&mut self, tracee: Tracee) -> Stop {
        loop {
            match self.reported.get(&tracee).copied() {
                Some(stop @ Stop::Ended(_)) => return stop,
                Some(stop) => {
                    self.reported.remove(&tracee);
                    return stop;
                }
                None => {}
            }
            // Wait for any thread. Waiting for only this one could hang, because the kernel reports a main thread's
            // exit only once the exits of all its other threads have been collected.
            let (reporter, stop) = match sys::wait_any() {
                Ok((tid, status)) => decode(tid, status),
                Err(Errno::INTR) => continue,
                Err(_) => return Stop::Ended(ExitStatus::from_raw(libc::SIGKILL)),
            };
            if reporter == tracee && !matches!(stop, Stop::Ended(_)) {
                return stop;
            }
            self.reported.insert(reporter, stop);
        }
    }

    /// Resumes a thread and waits for its next stop, which is [`Stop::Ended`] if it was killed in the meantime.
    pub fn resume(&mut self, tracee: Tracee, request: Request) -> Stop {
        if !self.reported.contains_key(&tracee) {
            let _ = sys::ptrace(tracee.0, request);
        }
        self.wait(tracee)
    }

    /// Makes the thread's next [`Tracer::resume`] return `stop` instead of resuming it.
    pub fn put_back(&mut self, tracee: Tracee, stop: Stop) {
        self.reported.insert(tracee, stop);
    }

    /// Waits for an exiting thread, and forgets it.
    pub fn reap(&mut self, tracee: Tracee) -> ExitStatus {
        let mut stop = self.wait(tracee);
        loop {
            if let Stop::Ended(status) = stop {
                self.reported.remove(&tracee);
                return status;
            }
            stop = self.resume(tracee, Request::Continue(0));
        }
    }

    /// Lets a trapped thread execute its system call, which must not block, and stops it at the call's exit.
    pub fn complete(&mut self, tracee: Tracee) -> Result<u64> {
        match self.resume(tracee, Request::Syscall) {
            Stop::Syscall => result(Registers::of(tracee.0)?.result()),
            _ => Err(Errno::SRCH),
        }
    }

    /// Rewinds a thread to the trap of a call that it has completed. No signal with a handler may be pending.
    pub fn rewind(&mut self, tracee: Tracee, trapped: &Registers) -> Result<()> {
        trapped.before_call().store(tracee.0)?;
        loop {
            match self.resume(tracee, Request::Continue(0)) {
                Stop::Trapped => return Ok(()),
                // Discard the signal, which has no handler. A traced thread stops even for signals that it ignores.
                Stop::Signal(_) => {}
                _ => return Err(Errno::SRCH),
            }
        }
    }
}

/// Decodes a `waitpid` status into the thread that it concerns and its stop.
fn decode(tid: pid_t, status: i32) -> (Tracee, Stop) {
    let other = || Tracee(sys::event_message(tid).map_or(tid, |other| other as pid_t));
    let stop = match status >> 16 {
        _ if !libc::WIFSTOPPED(status) => Stop::Ended(ExitStatus::from_raw(status)),
        libc::PTRACE_EVENT_SECCOMP => Stop::Trapped,
        libc::PTRACE_EVENT_EXEC => return (other(), Stop::Executed(Tracee(tid))),
        0 if libc::WSTOPSIG(status) == libc::SIGTRAP | 0x80 => Stop::Syscall,
        0 => Stop::Signal(libc::WSTOPSIG(status)),
        event => Stop::Created {
            child: other(),
            is_vfork: event == libc::PTRACE_EVENT_VFORK,
        },
    };
    (Tracee(tid), stop)
}

fn result(value: u64) -> Result<u64> {
    match value as i64 {
        error @ -4095..0 => Err(Errno::from_raw_os_error(-error as i32)),
        _ => Ok(value),
    }
}

impl Tracee {
    /// Whether the thread is at a [`Stop::Created`], so that its call has not returned yet.
    pub fn is_creating(self) -> Result<bool> {
        let mut event = 0;
        sys::change_signal_info(self.0, |[_, _, code, ..]| event = *code >> 8)?;
        Ok([
            libc::PTRACE_EVENT_FORK,
            libc::PTRACE_EVENT_VFORK,
            libc::PTRACE_EVENT_CLONE,
        ]
        .contains(&event))
    }

    /// Whether the thread has left its ptrace stop. If no thread has been resumed, this means that it was killed.
    pub fn is_dying(self) -> bool {
        sys::event_message(self.0).is_err()
    }
}

/// Injects system calls into a thread that is stopped outside a system call. No other thread of its process may run
/// meanwhile.
pub struct Injector<'a> {
    tracer: &'a mut Tracer,
    tracee: Tracee,
    saved: Registers,
    /// The original code that was overwritten with the system call instruction.
    saved_code: u64,
    /// The process that the last call created.
    created: Option<Tracee>,
}

impl<'a> Injector<'a> {
    pub fn new(tracer: &'a mut Tracer, tracee: Tracee) -> Result<Injector<'a>> {
        let saved = Registers::of(tracee.0)?;
        let [saved_code] = tracee.read_words(saved.instruction_pointer())?;
        let (address, word) = (saved.instruction_pointer(), arch::CALL_INSTRUCTION);
        sys::ptrace(tracee.0, Request::Poke { address, word })?;
        Ok(Injector {
            tracer,
            tracee,
            saved,
            saved_code,
            created: None,
        })
    }

    pub fn registers(&self) -> &Registers {
        &self.saved
    }

    pub fn call(&mut self, number: i64, given: &[u64]) -> Result<u64> {
        let mut arguments = [0; 6];
        arguments[..given.len()].copy_from_slice(given);
        let mut registers = self.saved.with_arguments(arguments);
        registers.prepare_call(number);
        registers.store(self.tracee.0)?;
        let mut has_entered = false;
        loop {
            match self.tracer.resume(self.tracee, Request::Syscall) {
                Stop::Syscall if has_entered => return result(Registers::of(self.tracee.0)?.result()),
                Stop::Syscall => has_entered = true,
                Stop::Created { child, .. } => self.created = Some(child),
                Stop::Trapped | Stop::Executed(_) | Stop::Signal(_) => {}
                Stop::Ended(_) => return Err(Errno::SRCH),
            }
        }
    }

    /// Forks, and returns the stopped child.
    pub fn fork(&mut self) -> Result<Tracee> {
        self.create(libc::SIGCHLD)
    }

    /// Creates a process or thread with `clone`, and returns it stopped.
    pub fn create(&mut self, clone_flags: i32) -> Result<Tracee> {
        self.call(libc::SYS_clone, &[clone_flags as u64])?;
        let child = self.created.take().ok_or(Errno::CHILD)?;
        self.tracer.wait(child);
        self.saved.store(child.0)?;
        Ok(child)
    }

    /// Restores the original code and registers.
    pub fn finish(self) -> Result<()> {
        let (address, word) = (self.saved.instruction_pointer(), self.saved_code);
        sys::ptrace(self.tracee.0, Request::Poke { address, word })?;
        self.saved.store(self.tracee.0)
    }

    /// Restores only the registers, leaving the process ready for further injected calls.
    pub fn suspend(self) -> Result<()> {
        self.saved.store(self.tracee.0)
    }
}
