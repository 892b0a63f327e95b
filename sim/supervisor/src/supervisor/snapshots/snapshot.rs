//! The inputs and the contents of a snapshot.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::os::fd::RawFd;
use std::path::PathBuf;

use rustix::event::PollFlags;

use crate::clock::{Deadline, Nanos};
use crate::kernel::launcher::Launch;
use crate::network::Topology;
use crate::snapshot::descriptors::Descriptors;
use crate::snapshot::folder::Tree;
use crate::snapshot::memory::Memory;
use crate::snapshot::process::{ProcessState, ThreadState};
use crate::snapshot::sources::Sources;
use crate::snapshot::view::View;
use crate::supervisor::refusals::Warning;

/// All the inputs of a rehearsal, and so the cache key of its snapshot.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Recipe {
    pub launch: Launch,
    /// Unique to each instance and incarnation in a trial. Determines random numbers, process ids and ephemeral ports.
    pub number: usize,
    /// The wall-clock time at which the program starts.
    pub wall: Nanos,
    pub topology: Topology,
    pub has_namespaces: bool,
    pub busy_limit: Nanos,
    pub max_size: usize,
    pub seed_variable: &'static str,
}

/// The result of a rehearsal. Failures are cached too, so that they are not repeated.
pub(super) struct RehearsalResult {
    pub snapshot: io::Result<Snapshot>,
    pub sources: Sources,
}

pub(super) struct Snapshot {
    /// A parent comes before its children.
    pub processes: Vec<SavedProcess>,
    pub descriptors: Descriptors,
    /// The thread id, address and bitset of each futex waiter, the longest waiting first.
    pub futex_waiters: Vec<(i32, u64, u32)>,
    pub temporary_files: Tree,
    /// The names in the temporary folder that the program looked up or created. None of them existed beforehand.
    pub temporary_names: BTreeSet<OsString>,
    pub view: View,
    pub folder_name: Vec<u8>,
    /// The program's standard output and standard error so far.
    pub output: [Vec<u8>; 2],
    /// The program's monotonic clock when it was started, and when it was saved.
    pub started: Nanos,
    pub saved: Nanos,
    pub inputs: BTreeSet<PathBuf>,
    pub warnings: Vec<Warning>,
    /// In bytes.
    pub size: usize,
}

pub(super) struct SavedProcess {
    /// An index into [`Snapshot::processes`].
    pub parent: Option<usize>,
    /// The index of the leader of its process group.
    pub group: usize,
    /// Whether the process leads a session. If not, it is in its parent's session.
    pub leads_session: bool,
    pub state: ProcessState,
    pub memory: Memory,
    pub cpu_time: Nanos,
    /// The main thread comes first.
    pub threads: Vec<SavedThread>,
}

pub(super) struct SavedThread {
    /// The thread id that the program sees.
    pub id: i32,
    pub state: ThreadState,
    pub clear_tid: u64,
    pub wait: Option<SavedWait>,
}

/// A system call in which a thread is blocked.
pub(super) struct SavedWait {
    pub transferred: usize,
    pub deadline: Option<Deadline>,
    pub descriptors: Vec<(RawFd, PollFlags)>,
    pub mask: Option<u64>,
    pub signals: u64,
    pub ends_with_process: bool,
}
