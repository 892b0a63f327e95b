//! Traced threads: their stops, and system calls made in their name.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use libc::pid_t;
use rustix::io::{Errno, Result};

use super::arch::{self, Registers};
use super::sys::{self, Request};

/// A traced thread, by the id that it has for the supervisor.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Tracee(pub pid_t);

/// Why a thread no longer runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stop {
    /// It is about to make a call that the filter traps.
    Trapped,
    /// It was stepped to the entry or the exit of a call.
    Stepped,
    /// It has created a thread or a process. After `vfork` it cannot go on until the child executes or ends.
    Created {
        child: Tracee,
        is_vfork: bool,
    },
    /// It has executed a program. It is the only thread of its process now, and has the process's id.
    Executed(Tracee),
    /// It is about to get this signal.
    Signal(i32),
    Ended(ExitStatus),
}

/// Waits for the tracees of the calling thread.
#[derive(Default)]
pub struct Tracer {
    /// Stops that were reported while another thread was waited for. An end stays until it is forgotten.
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
            // Waiting for this thread alone would hang: a main thread is reported only after the others.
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

    /// Resumes a thread. If it has been killed meanwhile, the result says so.
    pub fn resume(&mut self, tracee: Tracee, request: Request) -> Stop {
        if !self.reported.contains_key(&tracee) {
            let _ = sys::ptrace(tracee.0, request);
        }
        self.wait(tracee)
    }

    /// Has the next [`Tracer::resume`] of a thread return this stop, instead of resuming it.
    pub fn put_back(&mut self, tracee: Tracee, stop: Stop) {
        self.reported.insert(tracee, stop);
    }

    /// Waits for a thread that is ending, and forgets it.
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

    /// Has a trapped thread make a call, which must not block, and stops it afterwards.
    pub fn complete(&mut self, tracee: Tracee) -> Result<u64> {
        match self.resume(tracee, Request::Step) {
            Stop::Stepped => result(Registers::of(tracee.0)?.result()),
            _ => Err(Errno::SRCH),
        }
    }

    /// Takes a thread back to the trap of a call that it has completed. No signal with a handler may be pending.
    pub fn rewind(&mut self, tracee: Tracee, trapped: &Registers) -> Result<()> {
        trapped.before_call().store(tracee.0)?;
        loop {
            match self.resume(tracee, Request::Continue(0)) {
                Stop::Trapped => return Ok(()),
                // A traced thread stops even for the signals that it ignores.
                Stop::Signal(_) => {}
                _ => return Err(Errno::SRCH),
            }
        }
    }
}

/// The thread that a status is about, and its stop.
fn decode(tid: pid_t, status: i32) -> (Tracee, Stop) {
    let other = || Tracee(sys::event_message(tid).map_or(tid, |other| other as pid_t));
    let stop = match status >> 16 {
        _ if !libc::WIFSTOPPED(status) => Stop::Ended(ExitStatus::from_raw(status)),
        libc::PTRACE_EVENT_SECCOMP => Stop::Trapped,
        libc::PTRACE_EVENT_EXEC => return (other(), Stop::Executed(Tracee(tid))),
        0 if libc::WSTOPSIG(status) == libc::SIGTRAP | 0x80 => Stop::Stepped,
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
    /// Whether its stop is [`Stop::Created`], so that its call has yet to return.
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

    /// Whether it is no longer stopped. While no thread has been resumed, that means that it was killed.
    pub fn is_dying(self) -> bool {
        sys::event_message(self.0).is_err()
    }
}

/// Makes system calls in a thread that is stopped outside of one, while no other thread of its process runs.
pub struct Injector<'a> {
    tracer: &'a mut Tracer,
    tracee: Tracee,
    saved: Registers,
    /// The code that the call instruction has replaced.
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
            match self.tracer.resume(self.tracee, Request::Step) {
                Stop::Stepped if has_entered => return result(Registers::of(self.tracee.0)?.result()),
                Stop::Stepped => has_entered = true,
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

    /// The same for any kind of process or thread.
    pub fn create(&mut self, clone_flags: i32) -> Result<Tracee> {
        self.call(libc::SYS_clone, &[clone_flags as u64])?;
        let child = self.created.take().ok_or(Errno::CHILD)?;
        self.tracer.wait(child);
        self.saved.store(child.0)?;
        Ok(child)
    }

    /// Puts the code and the registers back.
    pub fn finish(self) -> Result<()> {
        let (address, word) = (self.saved.instruction_pointer(), self.saved_code);
        sys::ptrace(self.tracee.0, Request::Poke { address, word })?;
        self.saved.store(self.tracee.0)
    }

    /// Leaves the process where it can take further injected calls.
    pub fn suspend(self) -> Result<()> {
        self.saved.store(self.tracee.0)
    }
}
