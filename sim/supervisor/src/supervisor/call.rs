//! A trapped system call, and what can become of it.

use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::io::{Errno, Result};

use super::ProgramId;
use crate::clock::{Deadline, MICROSECOND, Nanos, SECOND};
use crate::kernel::sys::Registers;
use crate::kernel::tracee::{Tracee, arguments};
use crate::scheduler::ThreadId;

/// A thread, and what it belongs to.
#[derive(Clone, Copy)]
pub(super) struct Caller {
    pub thread: ThreadId,
    pub tracee: Tracee,
    /// The id of its process's first thread.
    pub process: ThreadId,
    pub program: ProgramId,
}

/// A call is handled again each time its thread is scheduled, until it is finished. A wake-up may thus be spurious.
pub(super) struct Call {
    pub caller: Caller,
    pub number: i64,
    pub args: [u64; 6],
    /// As they were at the trap.
    pub registers: Registers,
    /// What it waits for, once that is known.
    pub wait: Option<Wait>,
    /// The bytes that have been transferred, or the attempts that have failed.
    pub progress: usize,
    /// It only touches files. Such calls take no time and never switch threads, so caches on disk do not change a run.
    pub is_local: bool,
    /// It has been counted and charged.
    pub is_counted: bool,
    /// It could have gone ahead, but its thread was pre-empted.
    pub was_deferred: bool,
}

/// What a handler decides. An error is returned to the program.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// The kernel makes the call, which cannot block now. The handler has done nothing that it cannot do again.
    Pass,
    /// The call returns this.
    Return(u64),
    /// The kernel has made the call, and its result stands.
    Made,
    /// The thread waits for [`Call::wait`].
    Wait,
    /// The thread has ended.
    Gone,
}

/// What ends a wait, besides a signal that the thread handles.
#[derive(Default)]
pub(super) struct Wait {
    pub deadline: Option<Deadline>,
    pub descriptors: Vec<Descriptor>,
    /// Whether a descriptor was ready at the last poll.
    pub was_ready: Option<bool>,
    /// The signals that are blocked meanwhile, if the call has a mask of its own.
    pub mask: Option<u64>,
    /// The signals that it takes, although they are blocked.
    pub signals: u64,
    /// A signal is pending that ends it.
    pub has_signal: bool,
    /// The end of any process may end it.
    pub ends_with_process: bool,
}

pub(super) struct Descriptor {
    /// The program's number for it.
    pub number: i32,
    pub copy: OwnedFd,
    pub events: PollFlags,
}

impl Wait {
    pub fn until(deadline: Option<Deadline>) -> Wait {
        Wait {
            deadline,
            ..Wait::default()
        }
    }
}

/// The two forms in which calls give a time: seconds and a fraction.
#[derive(Clone, Copy)]
pub(super) enum TimeUnit {
    Timespec = 1,
    Timeval = MICROSECOND as isize,
}

impl TimeUnit {
    pub fn decode(self, [seconds, fraction]: [u64; 2]) -> Result<Nanos> {
        let is_valid = seconds as i64 >= 0 && fraction as i64 >= 0 && (fraction < SECOND || self as u64 > 1);
        let nanos = seconds
            .saturating_mul(SECOND)
            .saturating_add(fraction.saturating_mul(self as u64));
        is_valid.then_some(nanos).ok_or(Errno::INVAL)
    }

    pub fn encode(self, time: Nanos) -> [u64; 2] {
        [time / SECOND, time % SECOND / self as u64]
    }
}

impl Call {
    pub fn new(caller: Caller, registers: Registers) -> Call {
        Call {
            caller,
            number: registers.orig_rax as i64,
            args: arguments(&registers),
            registers,
            wait: None,
            progress: 0,
            is_local: false,
            is_counted: false,
            was_deferred: false,
        }
    }

    pub fn tracee(&self) -> Tracee {
        self.caller.tracee
    }

    /// An argument of the type `int`, whose upper half is undefined.
    pub fn int(&self, index: usize) -> i32 {
        self.args[index] as i32
    }

    /// The time that an argument points to; `None` for a null pointer.
    pub fn time(&self, index: usize, unit: TimeUnit) -> Result<Option<Nanos>> {
        match self.args[index] {
            0 => Ok(None),
            address => unit.decode(self.tracee().read_words(address)?).map(Some),
        }
    }

    /// The set of signals at an address; `None` for a null pointer.
    pub fn signal_set(&self, address: u64) -> Result<Option<u64>> {
        let set = (address != 0).then(|| self.tracee().read_words(address));
        Ok(set.transpose()?.map(|[set]| set))
    }

    /// The arguments with one replaced.
    pub fn args_with(&self, index: usize, value: u64) -> [u64; 6] {
        let mut args = self.args;
        args[index] = value;
        args
    }
}
