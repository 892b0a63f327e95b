//! A trapped system call, and what can become of it.

use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::event::PollFlags;
use rustix::io::Result;

use super::ProgramId;
use super::arguments::{Slot, Time};
use crate::clock::{Deadline, Nanos};
use crate::disk::{Inode, Sequence};
use crate::kernel::arch::Registers;
use crate::kernel::pointer::Ptr;
use crate::kernel::tracee::Tracee;
use crate::kernel::vdso::SCRATCH_ADDRESS;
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
    /// The bytes that have been transferred so far.
    pub transferred: usize,
    /// How often the call has been tried and would have blocked.
    pub attempts: usize,
    /// It only touches files. Such calls take no time and never switch threads, so caches on disk do not change a run.
    pub is_local: bool,
    /// It has been counted and charged.
    pub is_counted: bool,
    /// It could have gone ahead, but its thread was pre-empted.
    pub was_deferred: bool,
    /// It is a probe that has been refused.
    pub is_refused: bool,
    /// The sync that it waits for. All else about it is done.
    pub sync: Option<Syncing>,
    /// It has changed a watched disk, which the supervisor's caller must learn before any thread runs on.
    pub ends_slice: bool,
}

pub(super) struct Syncing {
    /// Without one, the whole disk is synced.
    pub file: Option<Inode>,
    pub name: PathBuf,
    pub covered: Sequence,
    pub started: Nanos,
    /// What the call returns if the sync succeeds.
    pub result: u64,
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

impl Call {
    pub fn new(caller: Caller, registers: Registers) -> Call {
        Call {
            caller,
            number: registers.number(),
            args: registers.arguments(),
            registers,
            wait: None,
            transferred: 0,
            attempts: 0,
            is_local: false,
            is_counted: false,
            was_deferred: false,
            is_refused: false,
            sync: None,
            ends_slice: false,
        }
    }

    /// Its arguments, with another path in `slot`.
    pub fn with_path(&self, slot: Slot<Ptr<u8>>, path: &Path) -> Result<[u64; 6]> {
        let scratch = Ptr::new(SCRATCH_ADDRESS);
        scratch.write_many(self.tracee(), &[path.as_os_str().as_bytes(), &[0]].concat())?;
        Ok(slot.replace(self.args, scratch))
    }

    pub fn tracee(&self) -> Tracee {
        self.caller.tracee
    }

    /// The time that an argument points to; `None` for a null pointer.
    pub fn time(&self, time: Ptr<impl Time>) -> Result<Option<Nanos>> {
        time.read_optional(self.tracee())?.map(Time::to_nanos).transpose()
    }
}
