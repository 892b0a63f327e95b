//! The supervisor and its loop: run the threads that are due, look at their descriptors, and jump to the next deadline.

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

/// Descriptors are looked at when no thread is due, and after this many slices even if some are.
const SLICES_PER_POLL: u32 = 16;
/// The file of the shared page, in the trial's folder.
const PAGE: &str = ".clock";

/// How programs are supervised.
#[derive(Clone, Debug)]
pub struct Options {
    /// Decides the order of threads.
    pub seed: u64,
    /// The CPU time that a thread may use without a call that lets time pass, and the virtual time that it may spin.
    pub busy_limit: Duration,
    /// Whether to use namespaces if the host allows them. Without them, process ids are translated.
    pub namespaces: bool,
}

/// One run of a command, with all its threads and children.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ProgramId(usize);

/// Why [`Supervisor::run`] returned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// The time has come.
    Time,
    /// The caller's descriptor is readable.
    Readable,
    /// [`Supervisor::take_traffic`] has something.
    Traffic,
    /// [`Supervisor::take_disk_events`] has something.
    Disk,
    /// A program's first process has ended, and its others have been killed. After SIGTERM, its last one has ended.
    Exited(ProgramId, ExitStatus),
    /// A thread never gave control back, and its process was killed. The text names the thread.
    Stuck(String),
    /// See [`Supervisor::begin_stalls`].
    Stalled(Stall),
}

/// What is left of a run.
pub struct Account {
    /// What the programs did.
    pub journal: Journal,
    /// The files that they executed, or opened only for reading. Some may not exist.
    pub inputs: BTreeSet<PathBuf>,
    /// The files outside the trial's folder that they opened for reading, the kernel's and those they wrote included.
    pub read: BTreeSet<PathBuf>,
    /// Those that they opened for writing, created, renamed or removed.
    pub written: BTreeSet<PathBuf>,
    /// Whether they ran in namespaces of their own.
    pub has_namespaces: bool,
    /// What each did with lasting files, by its name. One that wrote none may be missing.
    pub file_use: BTreeMap<String, FileUse>,
    /// What they were refused, a sentence each.
    pub warnings: Vec<String>,
    /// The addresses that they tried in vain.
    pub refused: Vec<Refusal>,
}

/// Runs programs in virtual time.
///
/// [`spawn`](Self::spawn) programs, then call [`run`](Self::run) in a loop. Between two calls no program runs, so that
/// the caller can serve their sockets and pipes. Dropping the supervisor kills them all, and so does the end of its
/// thread, however that comes.
pub struct Supervisor {
    now: Nanos,
    scheduler: Scheduler,
    stalls: stalls::Stalls,
    futexes: Futexes,
    timers: Timers,
    /// By their tags.
    timer_descriptors: Vec<calls::TimerDescriptor>,
    journal: Journal,
    programs: Vec<Program>,
    /// By the id of their main thread.
    processes: BTreeMap<ThreadId, Process>,
    threads: BTreeMap<ThreadId, Thread>,
    ids: ProcessIds,
    network: Network,
    files: Files,
    disks: Disks,
    containers: Vec<Container>,
    storage: Storage,
    segments: calls::Segments,
    /// Only a warm supervisor has them.
    snapshots: Option<Arc<Snapshots>>,
    /// The restored programs that do not run yet.
    starts: BTreeMap<ProgramId, snapshots::Start>,
    /// It is set if the only program runs to make a snapshot.
    rehearsal: Option<snapshots::Rehearsal>,
    events: VecDeque<Event>,
    warnings: Vec<refusals::Warning>,
    /// How many slices have run since descriptors were looked at. Whatever else may make one ready counts too.
    unpolled: u32,
    tracer: Tracer,
    launcher: Launcher,
    page: Page,
    emulator: Emulator,
    watchdog: Watchdog,
    /// The time at which the watchdog first interrupted the running thread, since its last progress.
    first_sample: Option<Nanos>,
    busy_limit: Nanos,
    _pinned: Option<Pinned>,
    folder: PathBuf,
    _temporary: TempDir,
}

impl Supervisor {
    /// Takes over the calling thread, which stays on one core from now on.
    ///
    /// # Panics
    /// Unless the thread comes from [`on_isolated_thread`](crate::on_isolated_thread).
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

    /// The virtual time. It may be a little later than what [`run`](Self::run) was asked for.
    pub fn now(&self) -> Nanos {
        self.now
    }

    /// An empty folder for the programs, which is removed with the supervisor.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path that programs have for that folder. In namespaces, it is the same in every run.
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

    /// Lets time pass without running anything.
    pub fn skip_to(&mut self, time: Nanos) {
        self.now = self.now.max(time);
    }

    /// Draws the order of threads from another seed from now on.
    pub fn reseed(&mut self, seed: u64) {
        self.scheduler.reseed(seed);
        self.stalls.reseed(seed);
    }

    /// Sets a program's clocks. Its timeouts follow them.
    pub fn set_clocks(&mut self, program: ProgramId, clocks: Clocks) {
        let clocks = clocks.with_monotonic_lead(self.programs[program.0].monotonic_lead, self.now);
        self.programs[program.0].clocks.change(clocks, self.now);
        self.timers
            .reschedule(|process| self.programs[self.processes[&process].program.0].clocks);
        self.recheck_waits(|thread, _| thread.program == program);
    }

    /// Adds data that came from a program to the journal, so that runs which differ only in that are told apart.
    pub fn note(&mut self, what: &'static &'static str, digest: u64) {
        self.journal.data(self.now, what, digest);
    }

    /// The caller has read, written or closed a descriptor that a program may wait for.
    pub fn touch(&mut self) {
        self.unpolled += 1;
    }

    /// Runs the programs until the time is `until`, or something happens that the caller has to act on.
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

    /// Kills what is left of the programs.
    pub fn finish(&mut self) -> Account {
        self.kill_where(|_| true);
        self.warn_of_files_outside_volumes();
        let refused = self.network.refusals();
        for refusal in &refused {
            calls::warn_of_refusal(self, refusal);
        }
        let [read, written] = self.files.used_outside(&self.launcher.folder);
        Account {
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
