//! The creation and exit of programs, processes and threads.
//!
//! An exit is completed, with every descriptor closed, before anything else runs.

use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use rustix::io::{Errno, Result};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::call::{Call, Caller};
use super::refusals::LastRefused;
use super::spins::Spinning;
use super::stalls::LastCalls;
use super::{Event, PAGE, ProgramId, Supervisor};
use crate::clock::{Clock, Clocks, NEVER, Nanos};
use crate::credentials::Credentials;
use crate::futexes::Key;
use crate::kernel::arch::{self, Registers};
use crate::kernel::procfs::{self, Status};
use crate::kernel::tracee::Tracee;
use crate::kernel::{sys, vdso};
use crate::network::HostId;
use crate::root::User;
use crate::scheduler::ThreadId;
use crate::timers::TimerId;

pub(super) struct Program {
    pub name: String,
    pub host: HostId,
    /// An index into the containers.
    pub container: Option<usize>,
    /// The user that the program starts as in its container.
    pub user: Option<User>,
    pub stop_signal: i32,
    pub cores: u32,
    pub clocks: Clocks,
    /// How far the program's monotonic clock is ahead of its host's, in nanoseconds. A restored program's clock
    /// continues from its snapshot.
    pub monotonic_lead: i64,
    /// The program's wall clock reading when it started.
    pub started: Nanos,
    /// Each program has its own random stream, so that a change to one program barely affects the others.
    pub entropy: ChaCha8Rng,
    /// The process whose exit ends the program.
    pub root: Option<ThreadId>,
    pub is_paused: bool,
    /// The program has been sent SIGTERM.
    pub is_stopping: bool,
    /// Set once the program is told to stop, if it is a database.
    pub database_stop: Option<DatabaseStop>,
    pub last_refused: LastRefused,
    /// The program's `TMPDIR`.
    pub temporary: Option<PathBuf>,
}

pub(super) struct Process {
    pub program: ProgramId,
    /// The main thread. It stays a zombie if it exits before the others.
    pub leader: Tracee,
    /// The kernel's id of the process in the programs' PID namespace.
    pub inner_id: i32,
    pidfd: Option<OwnedFd>,
    /// Another process has sent this one SIGSTOP.
    pub is_stopped: bool,
    pub next_timer: i32,
    /// The process's CPU clock: the virtual time during which one of its threads was not waiting. Only up to date while
    /// one runs.
    pub cpu: Clock,
    /// When the process's latest time slice ended.
    pub last_ran: Nanos,
}

/// Every thread is in a ptrace stop, except while [`Supervisor::run_slice`] has resumed it.
pub(super) struct Thread {
    pub caller: Caller,
    /// The kernel's id of the thread in the programs' PID namespace.
    pub inner_id: i32,
    /// The unfinished system call that the thread is trapped in.
    pub call: Option<Box<Call>>,
    /// The address of the futex that is woken when the thread exits.
    pub clear_tid: u64,
    /// The thread has created a process, whose id in the call's result has yet to be translated.
    pub is_in_clone: bool,
    /// The `vfork` child that the thread is waiting for.
    pub vfork_child: Option<ThreadId>,
    /// If false, no signal is pending for the thread, and `/proc` need not be read.
    pub may_have_signal: bool,
    /// The number of consecutive trapped calls that were zero-timeout polls and found nothing.
    pub empty_polls: u32,
    /// The number of consecutive trapped calls that were `epoll_wait`s and timed out after a millisecond.
    pub idle_ticks: u32,
    /// Only set for a thread in a container.
    pub credentials: Option<Credentials>,
    pub spinning: Spinning,
    pub last_calls: LastCalls,
}

#[derive(Clone, Copy)]
pub(super) struct DatabaseStop {
    pub at: Nanos,
    pub is_last: bool,
}

impl Supervisor {
    /// Sends SIGTERM to every process of a program, which then ends when the last of them exits. In a container, only
    /// the first process is signalled, with [`Root::stop_signal`](crate::Root::stop_signal).
    pub fn terminate(&mut self, program: ProgramId) {
        self.programs[program.0].is_stopping = true;
        let Program {
            container,
            root,
            stop_signal,
            ..
        } = self.programs[program.0];
        let mut processes = self.processes_where(|process| process.program == program);
        processes.retain(|process| container.is_none() || Some(*process) == root);
        for process in processes {
            let _ = sys::kill(self.processes[&process].leader.0, stop_signal);
            self.notice_signals(process);
        }
    }

    /// Like [`Supervisor::terminate`], but a busy loop during the shutdown only kills this program, as the end of its
    /// grace period would. That produces a warning, unless `is_last` marks this as the trial's final stop.
    ///
    /// This is needed for MongoDB: while a replica set shuts down, its oplog thread throws and catches exceptions until
    /// another thread sets a flag. That loop makes no system call, and has too many instructions for `spins` to detect
    /// it.
    pub fn terminate_database(&mut self, program: ProgramId, is_last: bool) {
        self.programs[program.0].database_stop = Some(DatabaseStop { at: self.now, is_last });
        self.terminate(program);
    }

    /// Kills a program immediately. Its exit is not reported.
    pub fn kill(&mut self, program: ProgramId) {
        self.programs[program.0].root = None;
        self.starts.remove(&program);
        self.kill_where(|process| process.program == program);
    }

    /// Pauses or resumes a program. Its clocks keep running.
    pub fn set_paused(&mut self, program: ProgramId, is_paused: bool) {
        self.programs[program.0].is_paused = is_paused;
        self.apply_pauses();
    }

    pub(super) fn apply_pauses(&mut self) {
        for Thread { caller, .. } in self.threads.values() {
            let is_paused = self.programs[caller.program.0].is_paused
                || self.processes[&caller.process].is_stopped
                || self.starts.contains_key(&caller.program);
            self.scheduler.set_paused(caller.thread, is_paused);
        }
    }

    pub(super) fn processes_where(&self, matches: impl Fn(&Process) -> bool) -> Vec<ThreadId> {
        let processes = self.processes.iter().filter(|(_, process)| matches(process));
        processes.map(|(id, _)| *id).collect()
    }

    /// The threads of a process, oldest first. The first is the main thread while that is alive.
    pub(super) fn threads_of(&self, process: ThreadId) -> Vec<Caller> {
        let callers = self.threads.range(process..).map(|(_, thread)| thread.caller);
        callers.filter(|caller| caller.process == process).collect()
    }

    pub(super) fn thread(&mut self, id: ThreadId) -> &mut Thread {
        self.threads.get_mut(&id).expect("the thread is alive")
    }

    pub(super) fn process(&mut self, id: ThreadId) -> &mut Process {
        self.processes.get_mut(&id).expect("the process is alive")
    }

    /// Duplicates a descriptor of the calling process into the supervisor.
    pub(super) fn descriptor(&self, call: &Call, fd: RawFd) -> Result<OwnedFd> {
        self.copy_descriptor(call.caller.process, fd as u64)
    }

    /// Duplicates a descriptor of `process` into the supervisor.
    pub(super) fn copy_descriptor(&self, process: ThreadId, fd: u64) -> Result<OwnedFd> {
        let pidfd = self.processes.get(&process).and_then(|process| process.pidfd.as_ref());
        match pidfd_getfd(pidfd.ok_or(Errno::SRCH)?, fd as i32, PidfdGetfdFlags::empty()) {
            // The main thread has exited. Since Linux 6.9, another thread's pidfd can be used instead.
            Err(Errno::SRCH) => {
                let tracee = self.threads_of(process).first().ok_or(Errno::SRCH)?.tracee;
                let flags = PidfdFlags::from_bits_retain(libc::PIDFD_THREAD);
                let pidfd = pidfd_open(Pid::from_raw(tracee.0).ok_or(Errno::SRCH)?, flags)?;
                pidfd_getfd(pidfd, fd as i32, PidfdGetfdFlags::empty())
            }
            borrowed => borrowed,
        }
    }

    /// Registers a stopped thread as part of `process`, or as a new process if that is `None`.
    pub(super) fn adopt(&mut self, tracee: Tracee, program: ProgramId, process: Option<ThreadId>) -> ThreadId {
        let (id, inner_id) = (self.journal.add_thread(program.0), Status::of(tracee).inner_id("NSpid"));
        self.ids.add(inner_id);
        let process = process.unwrap_or(id);
        self.processes.entry(process).or_insert_with(|| Process {
            program,
            leader: tracee,
            inner_id,
            pidfd: Pid::from_raw(tracee.0).and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok()),
            is_stopped: false,
            next_timer: 0,
            cpu: Clock {
                since: self.now,
                ..Clock::starting_at(0)
            },
            last_ran: self.now,
        });
        let thread = Thread {
            caller: Caller {
                thread: id,
                tracee,
                process,
                program,
            },
            inner_id,
            call: None,
            clear_tid: 0,
            is_in_clone: false,
            vfork_child: None,
            may_have_signal: false,
            empty_polls: 0,
            idle_ticks: 0,
            credentials: self.programs[program.0].user.as_ref().map(Credentials::of),
            spinning: Spinning::default(),
            last_calls: LastCalls::default(),
        };
        self.threads.insert(id, thread);
        self.scheduler.add(id);
        id
    }

    pub(super) fn created(&mut self, parent: Caller, child: Tracee, is_vfork: bool) {
        self.tracer.wait(child);
        let clone = Registers::of(parent.tracee.0).ok();
        let clone = clone.filter(|registers| registers.number() == libc::SYS_clone);
        let with_flag = |flag: i32| clone.filter(|registers| registers.arguments()[0] & flag as u64 != 0);
        let id = self.adopt(
            child,
            parent.program,
            with_flag(libc::CLONE_THREAD).map(|_| parent.process),
        );
        self.thread(id).clear_tid = with_flag(libc::CLONE_CHILD_CLEARTID)
            .map_or(0, |registers| registers.arguments()[arch::CHILD_TID_ARGUMENT]);
        // Only translate the id of a new process. C libraries need the kernel's ids for threads, and programs get the
        // translated ones from `gettid`.
        self.thread(parent.thread).is_in_clone = with_flag(libc::CLONE_THREAD).is_none();
        if let Some(registers) = &clone {
            self.store_shown_id(id, registers);
        }
        self.thread(id).credentials = self.thread(parent.thread).credentials.clone();
        if is_vfork {
            self.thread(parent.thread).vfork_child = Some(id);
            self.scheduler.wait(parent.thread, self.now, NEVER);
        }
    }

    /// Handles a thread's `execve`. The kernel has ended the other threads, and given this one the main thread's id.
    pub(super) fn executed(&mut self, caller: Caller, tracee: Tracee) {
        for other in self
            .threads_of(caller.process)
            .into_iter()
            .filter(|other| other.thread != caller.thread)
        {
            if other.tracee != tracee {
                self.tracer.reap(other.tracee);
            }
            self.forget(other.thread);
        }
        let inner_id = self.process(caller.process).inner_id;
        let thread = self.thread(caller.thread);
        (thread.caller.tracee, thread.inner_id, thread.clear_tid) = (tracee, inner_id, 0);
        if let Some(credentials) = &mut thread.credentials {
            credentials.execute();
        }
        self.timers
            .remove_where(|(process, timer)| process == caller.process && matches!(timer, TimerId::Posix(_)));
        self.programs[caller.program.0].last_refused.note_execution();
        self.release_vfork_parent(caller.thread);
        let _ = self.tracer.complete(tracee);
        self.prepare_executable(caller.thread);
    }

    /// Installs the vDSO after `execve`. If that fails, the process is killed, since it must not run with real clocks.
    pub(super) fn prepare_executable(&mut self, id: ThreadId) {
        let Caller { tracee, program, .. } = self.thread(id).caller;
        let mut random = [0; 16];
        self.programs[program.0].entropy.fill_bytes(&mut random);
        let executable = procfs::executable(tracee).unwrap_or_default();
        if let Err(error) = vdso::install(&mut self.tracer, tracee, &self.launcher.folder.join(PAGE), random) {
            let (name, path) = (&self.programs[program.0].name, executable.display());
            self.warn(format!(
                "{name}: {path} cannot run in virtual time and was killed: {error}; it must be a readable {} \
                 executable that sees the trial's folder",
                arch::NAME
            ));
            let _ = sys::kill(tracee.0, libc::SIGKILL);
        }
        self.note_input(program, executable);
    }

    /// Lets a thread that is trapped in `exit` finish exiting.
    pub(super) fn exit_thread(&mut self, caller: Caller) {
        let _ = sys::ptrace(caller.tracee.0, sys::Request::Continue(0));
        if self.threads_of(caller.process).len() == 1 {
            return self.reap(caller.process);
        }
        if caller.tracee == self.process(caller.process).leader {
            // A main thread's exit is only reported after the other threads', so poll until it is a zombie.
            while Status::of(caller.tracee)
                .field("State")
                .starts_with(|state| state != 'Z')
            {
                std::thread::yield_now();
            }
        } else {
            self.tracer.reap(caller.tracee);
        }
        let (process, address) = (caller.process, self.thread(caller.thread).clear_tid);
        self.forget(caller.thread);
        // Wake joining threads here, since the kernel's own wake-up does not reach the supervisor's futex table.
        self.wake_futex(Key::Private { process, address }, crate::futexes::ANY_BITS, usize::MAX);
        self.wake_shared_futexes();
    }

    pub(super) fn kill_where(&mut self, matches: impl Fn(&Process) -> bool) {
        // Search again each time, since killing one process may end others.
        while let Some(&process) = self.processes_where(&matches).first() {
            let _ = sys::kill(self.processes[&process].leader.0, libc::SIGKILL);
            self.reap(process);
        }
    }

    /// Waits for an exiting process, and notifies the other processes.
    pub(super) fn reap(&mut self, id: ThreadId) {
        let Process { program, leader, .. } = *self.process(id);
        for caller in self.threads_of(id) {
            self.report_if_still_spinning(caller.thread);
            if caller.tracee != leader {
                self.tracer.reap(caller.tracee);
            }
            self.forget(caller.thread);
        }
        let status = self.tracer.reap(leader);
        if status.success() {
            self.programs[program.0].last_refused.note_success(id);
        }
        self.processes.remove(&id);
        self.launcher.collect_zombies(&mut self.tracer);
        self.timers.remove_where(|(process, _)| process == id);
        self.unpolled += 1;
        if self.programs[program.0].root == Some(id) {
            // A container ends with its process 1, unless that died of the stop signal. Linux would not have delivered
            // that signal to a real process 1 without a handler.
            let Program {
                container,
                is_stopping,
                stop_signal,
                ..
            } = self.programs[program.0];
            let goes_on = is_stopping && (container.is_none() || status.signal() == Some(stop_signal));
            match self.processes_where(|process| process.program == program).first() {
                // Keep the program alive: a shell dies of SIGTERM at once, while the service that it started is still
                // shutting down.
                Some(&oldest) if goes_on => self.programs[program.0].root = Some(oldest),
                _ => {
                    self.kill(program);
                    self.events.push_back(Event::Exited(program, status));
                }
            }
        }
        self.reap_killed();
        self.wake_shared_futexes();
        self.recheck_waits(|_, wait| wait.ends_with_process);
        for process in self.processes_where(|_| true) {
            self.notice_signals(process);
        }
    }

    /// Reaps the processes that a program or the kernel has killed with SIGKILL.
    pub(super) fn reap_killed(&mut self) {
        while let Some(thread) = self.threads.values().find(|thread| thread.caller.tracee.is_dying()) {
            self.reap(thread.caller.process);
        }
    }

    /// Wakes all waiters on shared futexes, since spurious wake-ups are legal. The kernel marks a dead thread's robust
    /// mutexes, but cannot wake the waiters that the supervisor holds.
    fn wake_shared_futexes(&mut self) {
        for thread in self.futexes.wake_shared() {
            self.scheduler.wake(thread);
        }
    }

    fn forget(&mut self, id: ThreadId) {
        self.threads.remove(&id);
        self.scheduler.remove(id);
        self.futexes.cancel(id);
        self.release_vfork_parent(id);
    }

    fn release_vfork_parent(&mut self, child: ThreadId) {
        for thread in self.threads.values_mut() {
            if thread.vfork_child.take_if(|awaited| *awaited == child).is_some() {
                self.scheduler.wake(thread.caller.thread);
            }
        }
    }
}
