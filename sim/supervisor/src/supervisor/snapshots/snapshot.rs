//! What a snapshot is made from, and what it holds.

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

/// All that a rehearsal gets.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Recipe {
    pub launch: Launch,
    /// Differs for all instances and lives of a trial. Random numbers, process ids and free ports follow from it.
    pub number: usize,
    /// What the wall clock shows at the start.
    pub wall: Nanos,
    pub topology: Topology,
    pub has_namespaces: bool,
    pub busy_limit: Nanos,
    pub max_size: usize,
    pub seed_variable: &'static str,
}

/// The result of a rehearsal. A refusal is kept too, so that it is paid for once.
pub(super) struct Rehearsed {
    pub snapshot: io::Result<Snapshot>,
    pub sources: Sources,
}

pub(super) struct Snapshot {
    /// A parent comes before its children.
    pub processes: Vec<SavedProcess>,
    pub descriptors: Descriptors,
    /// The threads that wait on futexes, the longest waiting first: the id, the address and the bits of each.
    pub futex_waiters: Vec<(i32, u64, u32)>,
    pub temporary_files: Tree,
    /// The names in the temporary folder that the program has looked for or created. It found none of them there.
    pub temporary_names: BTreeSet<OsString>,
    pub view: View,
    pub folder_name: Vec<u8>,
    /// What it has written to standard output and standard error.
    pub output: [Vec<u8>; 2],
    /// What its monotonic clock showed when it was started, and when it was saved.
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
    /// Otherwise it is in its parent's session.
    pub leads_session: bool,
    pub state: ProcessState,
    pub memory: Memory,
    pub cpu_time: Nanos,
    /// The main thread comes first.
    pub threads: Vec<SavedThread>,
}

pub(super) struct SavedThread {
    /// The id that the program knows it by.
    pub id: i32,
    pub state: ThreadState,
    pub clear_tid: u64,
    pub wait: Option<SavedWait>,
}

/// A call in which a thread waits.
pub(super) struct SavedWait {
    pub transferred: usize,
    pub deadline: Option<Deadline>,
    pub descriptors: Vec<(RawFd, PollFlags)>,
    pub mask: Option<u64>,
    pub signals: u64,
    pub ends_with_process: bool,
}
