//! Runs a program alone until the point at which its snapshot is taken.

use core::time::Duration;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;

use rustix::fs::OFlags;
use rustix::net::AddressFamily;
use rustix::net::sockopt::socket_domain;

use super::contacts::{Access, Rehearsal};
use super::snapshot::{Recipe, RehearsalResult, Snapshot};
use super::{TEMPORARY, placeholder, renamed};
use crate::clock::{Clock, Clocks, MILLISECOND, Nanos, SECOND};
use crate::kernel::filter::Traps;
use crate::kernel::launcher::{Launch, candidates, copy_descriptor, on_isolated_thread};
use crate::kernel::{procfs, sys};
use crate::snapshot::folder::Renaming;
use crate::snapshot::sources::Sources;
use crate::supervisor::{Event, Options, Supervisor};

/// A program is saved after this many [`STEP`]s without a file access, because a server may only wait for clients, and
/// never make a system call that ends the rehearsal.
const IDLE_STEPS: usize = 10;
const STEP: Nanos = 25 * MILLISECOND;
const MAX_STEPS: u64 = 200;
/// How long a name lookup may take.
const LOOKUP: Nanos = 2 * MILLISECOND;
/// A program is saved once it has printed this many bytes, because its output must fit into a pipe on restore.
const MAX_OUTPUT: usize = 256 << 10;
/// A startup with fewer file-related calls is about as cheap as a restore, so it gets no snapshot. Calls are counted
/// because CPU time varies between runs.
const MIN_FILE_CALLS: usize = 400;
/// Files larger than this many bytes are not searched for the name of the seed variable. They are runtimes, such as the
/// JDK's modules.
const MAX_SEARCHED: u64 = 32 << 20;
/// Each snapshot has its own range of process ids (above those of cold-started programs) and its own range of ephemeral
/// ports.
const FIRST_ID: usize = 10_000_000;
const IDS_PER_SNAPSHOT: usize = 10_000;
const FIRST_PORT_OFFSET: usize = 16_000;
const PORTS_PER_SNAPSHOT: usize = 16;
const UPTIME: Nanos = 1_000 * SECOND;

pub(super) fn rehearse(recipe: &Recipe) -> RehearsalResult {
    let options = Options {
        seed: recipe.number as u64,
        busy_limit: Duration::from_nanos(recipe.busy_limit),
        namespaces: recipe.has_namespaces,
    };
    let mut sources = Sources::default();
    let snapshot = on_isolated_thread(thread::Builder::new().name("rehearsal".to_owned()), || {
        let mut supervisor = Supervisor::start_trapping(&options, Traps::Rehearsal)?;
        supervisor.rehearsal = Some(Rehearsal::default());
        let snapshot = supervisor.make_snapshot(recipe);
        sources = std::mem::take(&mut supervisor.rehearsal().sources);
        snapshot
    });
    RehearsalResult { snapshot, sources }
}

impl Supervisor {
    fn make_snapshot(&mut self, recipe: &Recipe) -> io::Result<Snapshot> {
        fs::create_dir(self.folder.join(TEMPORARY))?;
        self.set_topology(recipe.topology.clone());
        self.ids
            .continue_after((FIRST_ID + recipe.number * IDS_PER_SNAPSHOT) as i32);
        self.network
            .skip_ports(FIRST_PORT_OFFSET + recipe.number * PORTS_PER_SNAPSHOT);
        let new = self.folder_name();
        let launch = renamed(
            &recipe.launch,
            &Renaming {
                old: &placeholder(new),
                new,
            },
        );
        for executable in candidates(&launch).into_iter().filter(|_| launch.root.is_none()) {
            let directory = launch.directory.as_deref().unwrap_or(Path::new("."));
            self.rehearsal().sources.add(&directory.join(executable));
        }
        let clocks = Clocks {
            monotonic: Clock::starting_at(UPTIME + recipe.number as u64 * SECOND),
            wall: Clock::starting_at(recipe.wall),
        };
        let (program, pipes) = self.spawn(&launch, recipe.number as u64, clocks)?;
        let pipes = pipes.map(File::from);
        let output = self.run_to_contact(&pipes)?;
        let rehearsal = self.rehearsal();
        if rehearsal.file_calls < MIN_FILE_CALLS {
            let contact = rehearsal.contact.as_deref().unwrap_or("waits");
            return Err(io::Error::other(format!(
                "it does too little before it {contact} to gain from a snapshot"
            )));
        }
        if launch.root.is_some() {
            self.finish_view(&launch, recipe.seed_variable)?;
        }
        let inodes = [pipes[0].metadata()?.ino(), pipes[1].metadata()?.ino()];
        let snapshot = self.save(output, inodes, recipe.max_size)?;
        for file in snapshot.processes.iter().flat_map(|process| process.memory.files()) {
            if !file.starts_with(&self.launcher.folder)
                && let Some(file) = self.host_path(program, file)
            {
                self.rehearsal().sources.add(&file);
            }
        }
        match snapshot.inputs.iter().find(|file| mentions(file, recipe.seed_variable)) {
            Some(file) => Err(uses(file, recipe.seed_variable)),
            None => Ok(snapshot),
        }
    }

    /// Records the executables, which the kernel opened for the program, and searches the container's files for the
    /// seed variable.
    fn finish_view(&mut self, launch: &Launch, seed_variable: &str) -> io::Result<()> {
        let caller = self.threads.values().next().ok_or(io::ErrorKind::NotFound)?.caller;
        let directory = launch.directory.as_deref().unwrap_or(Path::new("/"));
        let mut executables = candidates(launch);
        let processes = self.processes.values();
        executables.extend(processes.filter_map(|process| procfs::executable(process.leader)));
        for executable in executables {
            if let Some(contact) = self.container_contact(caller, &directory.join(executable), Access::Read) {
                return Err(io::Error::other(format!("it {contact}")));
            }
        }
        let root = procfs::root(caller.tracee)?;
        for path in self.rehearsal().view.files() {
            let file = procfs::open_in(&root, path, OFlags::empty())?;
            if mentions(&procfs::link_to(&file), seed_variable) {
                return Err(uses(path, seed_variable));
            }
        }
        Ok(())
    }

    /// Returns what the program has printed.
    fn run_to_contact(&mut self, pipes: &[File; 2]) -> io::Result<[Vec<u8>; 2]> {
        let (never_readable, _writer) = io::pipe()?;
        pipes
            .iter()
            .try_for_each(|pipe| rustix::io::ioctl_fionbio(pipe, true))?;
        let mut output = [Vec::new(), Vec::new()];
        let mut idle_steps = 0;
        for step in 1..=MAX_STEPS {
            let calls_before = self.rehearsal().file_calls;
            match self.run_step(step * STEP, never_readable.as_fd()) {
                Event::Exited(..) => return Err(io::Error::other("it exits without touching the trial")),
                Event::Stuck(reason) => return Err(io::Error::other(reason)),
                Event::Time | Event::Readable | Event::Stalled(_) | Event::Traffic | Event::Disk => {}
            }
            for (mut pipe, printed) in pipes.iter().zip(&mut output) {
                // An error only means that the pipe is empty now.
                let _ = pipe.read_to_end(printed);
            }
            self.touch();
            idle_steps += usize::from(self.rehearsal().file_calls == calls_before);
            let is_verbose = output.iter().any(|printed| printed.len() > MAX_OUTPUT);
            if self.rehearsal().contact.is_some() || idle_steps == IDLE_STEPS || is_verbose {
                break;
            }
        }
        Ok(output)
    }

    /// Runs one step, and extends it while a name lookup holds a netlink socket, which cannot be saved. Meanwhile,
    /// threads that have reached a call that ends the rehearsal stay blocked.
    fn run_step(&mut self, until: Nanos, watched: BorrowedFd<'_>) -> Event {
        let mut event = self.run(until, watched);
        let deadline = self.now + LOOKUP;
        while event == Event::Time && self.now < deadline && self.has_netlink_socket() {
            event = self.run(self.now + LOOKUP / 50, watched);
        }
        event
    }

    fn has_netlink_socket(&self) -> bool {
        self.processes.values().any(|process| {
            let mut copies =
                procfs::descriptors(process.leader).filter_map(|fd| copy_descriptor(process.leader, fd).ok());
            copies.any(|copy| socket_domain(copy) == Ok(AddressFamily::NETLINK))
        })
    }
}

fn uses(file: &Path, variable: &str) -> io::Error {
    io::Error::other(format!("{} uses {variable}", file.display()))
}

fn mentions(file: &Path, text: &str) -> bool {
    fs::metadata(file).is_ok_and(|metadata| metadata.len() <= MAX_SEARCHED)
        && fs::read(file).is_ok_and(|bytes| sys::find(&bytes, text.as_bytes()).is_some())
}
