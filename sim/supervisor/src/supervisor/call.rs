//! A trapped system call, and the possible outcomes of handling it.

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

/// The thread that makes a system call, with its process and program.
#[derive(Clone, Copy)]
pub(super) struct Caller {
    pub thread: ThreadId,
    pub tracee: Tracee,
    /// The id of the process's main thread.
    pub process: ThreadId,
    pub program: ProgramId,
}

/// A trapped system call. It is handled again each time its thread is scheduled, until it is finished, so wake-ups may
/// be spurious.
pub(super) struct Call {
    pub caller: Caller,
    pub number: i64,
    pub args: [u64; 6],
    /// The registers at the time of the trap.
    pub registers: Registers,
    /// What the call is waiting for, once that is known.
    pub wait: Option<Wait>,
    /// The bytes that have been transferred so far.
    pub transferred: usize,
    /// How often the call has been tried and would have blocked.
    pub attempts: usize,
    /// The call only touches files. Such calls take no time and never switch threads, so that a run is the same whether
    /// or not a program finds its cache files on disk.
    pub is_local: bool,
    /// The call has been added to the journal and charged to its thread.
    pub is_counted: bool,
    /// The call could have proceeded, but its thread was preempted.
    pub was_deferred: bool,
    /// The call probed for an optional feature, and was refused.
    pub is_refused: bool,
    /// The sync that the call is waiting for. The rest of the call is done.
    pub sync: Option<PendingSync>,
    /// The call has changed a watched disk, which must be reported before any thread continues.
    pub ends_slice: bool,
}

pub(super) struct PendingSync {
    /// The file to sync. `None` syncs the whole disk.
    pub file: Option<Inode>,
    pub name: PathBuf,
    pub covered: Sequence,
    pub started: Nanos,
    /// The call's return value if the sync succeeds.
    pub result: u64,
}

/// A handler's decision on a system call. If the handler returns an error instead, the program gets it as `errno`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// Pass the call to the kernel, since it cannot block now. The handler must be safe to run again.
    Pass,
    /// Return this value to the program.
    Return(u64),
    /// The kernel has already executed the call. Keep its result.
    Made,
    /// The thread waits for [`Call::wait`].
    Wait,
    /// The thread has exited.
    Gone,
}

/// The conditions that end a wait, besides a signal that the thread handles.
#[derive(Default)]
pub(super) struct Wait {
    pub deadline: Option<Deadline>,
    pub descriptors: Vec<Descriptor>,
    /// Whether a descriptor was ready at the last poll.
    pub was_ready: Option<bool>,
    /// The signals blocked during the wait, if the call has its own mask.
    pub mask: Option<u64>,
    /// The signals that the call accepts even though they are blocked.
    pub signals: u64,
    /// A signal that ends the wait is pending.
    pub has_signal: bool,
    /// The exit of any process may end the wait.
    pub ends_with_process: bool,
}

pub(super) struct Descriptor {
    /// The descriptor's number in the program.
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

    /// The call's arguments, with the path in `slot` replaced by `path`.
    pub fn with_path(&self, slot: Slot<Ptr<u8>>, path: &Path) -> Result<[u64; 6]> {
        let scratch = Ptr::new(SCRATCH_ADDRESS);
        scratch.write_many(self.tracee(), &[path.as_os_str().as_bytes(), &[0]].concat())?;
        Ok(slot.replace(self.args, scratch))
    }

    pub fn tracee(&self) -> Tracee {
        self.caller.tracee
    }

    /// Reads the time that an argument points to. `None` for a null pointer.
    pub fn time(&self, time: Ptr<impl Time>) -> Result<Option<Nanos>> {
        time.read_optional(self.tracee())?.map(Time::to_nanos).transpose()
    }
}
