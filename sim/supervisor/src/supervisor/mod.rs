//! The supervisor and its main loop, which runs the threads that are due, polls their descriptors, and jumps to the
//! next deadline.

mod arguments;
mod call;
mod calls;
mod connections;
mod disks;
mod lifecycle;
mod refusals;
mod roots;
mod slice;
mod snapshots;
mod spins;
mod stalls;
mod waits;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use tempfile::TempDir;

use crate::clock::{Clocks, Nanos};
use crate::containers::{Container, Storage};
use crate::disk::Disks;
use crate::futexes::Futexes;
use crate::journal::Journal;
use crate::kernel::arch::{self, Emulator};
use crate::kernel::cpu::Pinned;
use crate::kernel::filter::Traps;
use crate::kernel::launcher::{Launch, Launcher};
use crate::kernel::tracee::Tracer;
use crate::kernel::vdso::Page;
use crate::kernel::watchdog::Watchdog;
use crate::network::{Network, Refusal};
use crate::process_ids::ProcessIds;
use crate::scheduler::{Scheduler, ThreadId};
use crate::timers::Timers;
pub use calls::FileUse;
use calls::Files;
use lifecycle::{Process, Program, Thread};
pub use snapshots::Snapshots;
pub use stalls::Stall;

/// Descriptors are polled when no thread is due, and otherwise after this many time slices.
const SLICES_PER_POLL: u32 = 16;
/// The file that backs the vDSO's data page, in the trial's folder.
const PAGE: &str = ".clock";

#[derive(Clone, Debug)]
pub struct Options {
    /// The seed for the order in which threads run.
    pub seed: u64,
    /// Limits both the CPU time that a thread may use without a call that advances virtual time, and the virtual time
    /// that it may spin.
    pub busy_limit: Duration,
    /// Whether to use namespaces if the host allows them. Without them, process ids are translated.
    pub namespaces: bool,
}

/// Identifies one run of a command, including all its threads and child processes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ProgramId(usize);

/// Why [`Supervisor::run`] returned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// Virtual time has reached `until`.
    Time,
    /// The `watched` descriptor is readable.
    Readable,
    /// [`Supervisor::take_traffic`] has new traffic.
    Traffic,
    /// [`Supervisor::take_disk_events`] has new events.
    Disk,
    /// A program's first process has exited, and its other processes have been killed. After SIGTERM, this is reported
    /// when the last process exits.
    Exited(ProgramId, ExitStatus),
    /// A thread never gave control back, and its process was killed. The text names the thread.
    Stuck(String),
    /// A thread was stalled. See [`Supervisor::begin_stalls`].
    Stalled(Stall),
}

/// The information collected during a run, returned by [`Supervisor::finish`].
pub struct RunReport {
    pub journal: Journal,
    /// The files that programs executed, or opened only for reading. Some may not exist.
    pub inputs: BTreeSet<PathBuf>,
    /// The files outside the trial's folder that programs opened for reading, including kernel files and files that
    /// they also wrote.
    pub read: BTreeSet<PathBuf>,
    /// The files outside the trial's folder that programs opened for writing, created, renamed or removed.
    pub written: BTreeSet<PathBuf>,
    /// Whether the programs ran in their own namespaces.
    pub has_namespaces: bool,
    /// Each program's use of persistent files, by program name. A program that wrote none may be absent.
    pub file_use: BTreeMap<String, FileUse>,
    /// One sentence for each thing that the supervisor refused a program.
    pub warnings: Vec<String>,
    /// The addresses that programs failed to reach.
    pub refused: Vec<Refusal>,
}

/// Runs programs in virtual time.
///
/// [`spawn`](Self::spawn) programs, then call [`run`](Self::run) in a loop. No program runs between two calls, so the
/// caller can serve their sockets and pipes. Dropping the supervisor kills all programs, as does the exit of its thread
/// for any reason.
pub struct Supervisor {
    now: Nanos,
    scheduler: Scheduler,
    stalls: stalls::Stalls,
    futexes: Futexes,
    timers: Timers,
    /// The timerfds, indexed by the tag that `sys::set_timer_tag` stored in each.
    timer_descriptors: Vec<calls::TimerDescriptor>,
    journal: Journal,
    programs: Vec<Program>,
    /// Keyed by the id of the process's main thread.
    processes: BTreeMap<ThreadId, Process>,
    threads: BTreeMap<ThreadId, Thread>,
    ids: ProcessIds,
    network: Network,
    files: Files,
    disks: Disks,
    containers: Vec<Container>,
    storage: Storage,
    segments: calls::Segments,
    /// Only set by [`Supervisor::start_warm`].
    snapshots: Option<Arc<Snapshots>>,
    /// The programs that have been restored from a snapshot but are not running yet.
    starts: BTreeMap<ProgramId, snapshots::Startup>,
    /// Set if this supervisor only runs one program in order to make a snapshot.
    rehearsal: Option<snapshots::Rehearsal>,
    events: VecDeque<Event>,
    warnings: Vec<refusals::Warning>,
    /// The number of time slices since descriptors were last polled. Anything else that may make a descriptor ready
    /// also increments it.
    unpolled: u32,
    tracer: Tracer,
    launcher: Launcher,
    page: Page,
    emulator: Emulator,
    watchdog: Watchdog,
    /// The virtual time at which the watchdog first interrupted the running thread since its last progress.
    first_sample: Option<Nanos>,
    busy_limit: Nanos,
    _pinned: Option<Pinned>,
    folder: PathBuf,
    _temporary: TempDir,
}

impl Supervisor {
    /// Starts a supervisor on the calling thread, which is pinned to one core from now on.
    ///
    /// # Panics
    /// If the thread was not started by [`on_isolated_thread`](crate::on_isolated_thread).
    pub fn start(options: &Options) -> io::Result<Supervisor> {
        Supervisor::start_trapping(options, Traps::None)
    }

    fn start_trapping(options: &Options, traps: Traps) -> io::Result<Supervisor> {
        let watchdog = Watchdog::start(options.busy_limit)?;
        let pinned = Pinned::new();
        // Programs may change their user, so the inner folder is open to all. The outer one keeps other users out.
        let mut builder = tempfile::Builder::new();
        let temporary = builder
            .prefix("trial-")
            .permissions(PermissionsExt::from_mode(0o700))
            .tempdir()?;
        let folder = temporary.path().canonicalize()?.join("shared");
        fs::create_dir(&folder)?;
        fs::set_permissions(&folder, PermissionsExt::from_mode(0o1777))?;
        let page = Page::create(&folder.join(PAGE))?;
        let files = Files::new(&folder)?;
        let mut tracer = Tracer::default();
        let launcher = Launcher::start(&mut tracer, &folder, options.namespaces, traps)?;
        arch::prepare_tracer_thread();
        Ok(Supervisor {
            now: 0,
            scheduler: Scheduler::new(options.seed),
            stalls: stalls::Stalls::new(options.seed),
            futexes: Futexes::default(),
            timers: Timers::default(),
            timer_descriptors: Vec::new(),
            journal: Journal::default(),
            programs: Vec::new(),
            processes: BTreeMap::new(),
            threads: BTreeMap::new(),
            network: Network::new(
                temporary.path().file_name().unwrap_or_default(),
                crate::kernel::sys::interface_addresses(),
            ),
            files,
            disks: Disks::new(temporary.path().to_owned()),
            containers: Vec::new(),
            storage: Storage::new(folder.clone()),
            segments: calls::Segments::default(),
            snapshots: None,
            starts: BTreeMap::new(),
            rehearsal: None,
            events: VecDeque::new(),
            warnings: Vec::new(),
            unpolled: 0,
            ids: ProcessIds::new(launcher.traps >= Traps::Ids),
            launcher,
            tracer,
            page,
            emulator: Emulator::default(),
            watchdog,
            first_sample: None,
            busy_limit: options.busy_limit.as_nanos().try_into().unwrap_or(Nanos::MAX),
            _pinned: pinned,
            folder,
            _temporary: temporary,
        })
    }

    /// The virtual time. It may be slightly later than the `until` given to [`run`](Self::run).
    pub fn now(&self) -> Nanos {
        self.now
    }

    /// The trial's folder, which starts empty and is removed when the supervisor is dropped.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The trial's folder as programs see it. With namespaces, this path is the same in every run.
    pub fn inner_folder(&self) -> &Path {
        &self.launcher.folder
    }

    /// Starts a program, whose random numbers come from `seed`. Returns the pipes of its standard output and error too.
    pub fn spawn(&mut self, launch: &Launch, seed: u64, clocks: Clocks) -> io::Result<(ProgramId, [OwnedFd; 2])> {
        let container = self.container_for(launch)?;
        let (tracee, pipes) = self.launch(launch, container)?;
        let program = self.add_program(launch, container, seed, clocks);
        let root = self.adopt(tracee, program, None);
        self.programs[program.0].root = Some(root);
        self.prepare_executable(root);
        Ok((program, pipes))
    }

    fn add_program(&mut self, launch: &Launch, container: Option<usize>, seed: u64, clocks: Clocks) -> ProgramId {
        let program = ProgramId(self.programs.len());
        self.journal.add_program(&launch.name);
        self.programs.push(Program {
            name: launch.name.clone(),
            host: launch.host,
            container,
            user: launch.root.as_ref().map(|root| root.user.clone()),
            stop_signal: launch.root.as_ref().map_or(libc::SIGTERM, |root| root.stop_signal),
            cores: launch.cores.clamp(1, u64::BITS),
            clocks,
            monotonic_lead: 0,
            started: clocks.wall.at(self.now),
            entropy: ChaCha8Rng::seed_from_u64(seed),
            root: None,
            is_paused: false,
            is_stopping: false,
            database_stop: None,
            last_refused: refusals::LastRefused::default(),
            temporary: launch.environment.get(OsStr::new("TMPDIR")).map(PathBuf::from),
        });
        program
    }

    /// Advances virtual time without running anything.
    pub fn skip_to(&mut self, time: Nanos) {
        self.now = self.now.max(time);
    }

    /// Reseeds the random choice of thread order and stalls.
    pub fn reseed(&mut self, seed: u64) {
        self.scheduler.reseed(seed);
        self.stalls.reseed(seed);
    }

    /// Sets a program's clocks, and adjusts its pending timeouts to them.
    pub fn set_clocks(&mut self, program: ProgramId, clocks: Clocks) {
        let clocks = clocks.with_monotonic_lead(self.programs[program.0].monotonic_lead, self.now);
        self.programs[program.0].clocks.change(clocks, self.now);
        self.timers
            .reschedule(|process| self.programs[self.processes[&process].program.0].clocks);
        self.recheck_waits(|thread, _| thread.program == program);
    }

    /// Adds a digest of data from a program to the journal, so that runs that differ only in that data can be told
    /// apart.
    pub fn note(&mut self, what: &'static &'static str, digest: u64) {
        self.journal.data(self.now, what, digest);
    }

    /// Tells the supervisor that its caller has read, written or closed a descriptor that a program may be waiting for.
    pub fn touch(&mut self) {
        self.unpolled += 1;
    }

    /// Runs the programs until virtual time `until`, or until an event needs the caller's attention.
    pub fn run(&mut self, until: Nanos, watched: BorrowedFd<'_>) -> Event {
        loop {
            if self.disks.has_events() {
                return Event::Disk;
            }
            if let Some(event) = self.events.pop_front() {
                return event;
            }
            if self.network.has_traffic() {
                return Event::Traffic;
            }
            if self.now > until {
                return Event::Time;
            }
            self.fire_timers();
            let next_start = self.finish_starts();
            let due = self.scheduler.next_due().min(next_start);
            let must_poll = self.unpolled >= SLICES_PER_POLL || (self.unpolled > 0 && due > self.now);
            if must_poll {
                self.relay();
                if self.poll(watched) {
                    return Event::Readable;
                }
            } else if let Some(thread) = self.scheduler.pick(self.now) {
                self.run_slice(thread);
                self.unpolled += 1;
            } else {
                let next = due.min(self.timers.next_due());
                self.now = next.min(until);
                if next > until {
                    return Event::Time;
                }
            }
        }
    }

    /// Kills the remaining programs, and reports on the run.
    pub fn finish(&mut self) -> RunReport {
        self.kill_where(|_| true);
        self.warn_of_files_outside_volumes();
        let refused = self.network.refusals();
        for refusal in &refused {
            calls::warn_of_refusal(self, refusal);
        }
        let [read, written] = self.files.used_outside(&self.launcher.folder);
        RunReport {
            read,
            written,
            has_namespaces: self.launcher.has_namespaces,
            refused,
            journal: std::mem::take(&mut self.journal),
            file_use: self.files.take_use(),
            inputs: self.files.take_inputs(&self.launcher.folder),
            warnings: self.take_warnings(),
        }
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // After a panic the tables may be wrong, and the end of the thread kills every tracee anyway.
        if !std::thread::panicking() {
            self.kill_where(|_| true);
            self.launcher.stop(&mut self.tracer);
        }
    }
}
