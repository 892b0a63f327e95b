//! Starts a program from its snapshot. Each process executes its real binary, and injected system calls restore the
//! rest of its state.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::OwnedFd;

use rustix::fs::{fstat, lstat};

use super::snapshot::{SavedProcess, SavedWait, Snapshot};
use crate::clock::{ClockKind, Clocks, Deadline, NEVER, Nanos};
use crate::futexes::Key;
use crate::kernel::arch::Registers;
use crate::kernel::launcher::Launch;
use crate::kernel::sys;
use crate::kernel::tracee::Tracee;
use crate::kernel::{procfs, vdso};
use crate::network::{BACKLOG, HostId, Socket, State};
use crate::scheduler::ThreadId;
use crate::snapshot::folder::Renaming;
use crate::snapshot::remote::Remote;
use crate::supervisor::call::{Call, Descriptor, Wait};
use crate::supervisor::{PAGE, ProgramId, Supervisor};

const THREAD: i32 = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM;
const DEFAULT_PIPE_SIZE: usize = 64 << 10;

/// The simulated startup of a restored program. The program stays frozen for as long as its real startup took, so that
/// it joins the trial at the same time as after a cold start. Only then does it print its output and listen.
pub(in crate::supervisor) struct Startup {
    ends: Deadline,
    output: Vec<(File, Vec<u8>)>,
    /// The listening sockets, each with its inode.
    listeners: Vec<(OwnedFd, u64)>,
}

/// The threads of each process created so far, which are not in the supervisor's tables yet.
type Created = Vec<Vec<Tracee>>;

impl Supervisor {
    /// Cleans up completely on failure, so that the program can fall back to a cold start.
    pub(super) fn restore(
        &mut self,
        snapshot: &Snapshot,
        launch: &Launch,
        seed: u64,
        clocks: Clocks,
    ) -> io::Result<(ProgramId, [OwnedFd; 2])> {
        let container = self.container_for(launch)?;
        let temporary = self.temporary_folder(container);
        if let Some(name) = snapshot
            .temporary_names
            .iter()
            .find(|name| lstat(temporary.join(name)).is_ok())
        {
            return Err(io::Error::other(format!(
                "it was saved without `{}` in TMPDIR",
                name.display()
            )));
        }
        let mut created = Created::new();
        let (start, pipes) = self
            .rebuild(snapshot, launch, container, &mut created)
            .inspect_err(|_| {
                for threads in created.iter().rev() {
                    let _ = sys::kill(threads[0].0, libc::SIGKILL);
                    for thread in threads.iter().rev() {
                        self.tracer.reap(*thread);
                    }
                }
                snapshot.temporary_files.remove(&temporary);
            })?;

        let lead = snapshot.started.wrapping_sub(clocks.monotonic.at(self.now)) as i64;
        let program = self.add_program(launch, container, seed, clocks.with_monotonic_lead(lead, self.now));
        self.programs[program.0].monotonic_lead = lead;
        let mut ids = BTreeMap::new();
        for (saved, threads) in snapshot.processes.iter().zip(created) {
            self.adopt_restored(program, saved, &threads, &mut ids);
        }
        for &(id, address, bits) in &snapshot.futex_waiters {
            let process = self.thread(ids[&id]).caller.process;
            self.futexes.wait(ids[&id], Key::Private { process, address }, bits);
        }
        snapshot
            .inputs
            .iter()
            .for_each(|path| self.files.note_input(path.clone()));
        snapshot
            .warnings
            .iter()
            .for_each(|warning| self.add_warning(warning.clone()));
        self.starts.insert(program, start);
        self.apply_pauses();
        Ok((program, pipes))
    }

    fn rebuild(
        &mut self,
        snapshot: &Snapshot,
        launch: &Launch,
        container: Option<usize>,
        created: &mut Created,
    ) -> io::Result<(Startup, [OwnedFd; 2])> {
        let folder_name = self.folder_name().to_vec();
        let renaming = Renaming {
            old: &snapshot.folder_name,
            new: &folder_name,
        };
        for path in snapshot
            .temporary_files
            .restore(&self.temporary_folder(container), &renaming)?
        {
            self.forget_inode(&path);
        }
        let bare = Launch {
            argv: vec![renaming.path(&snapshot.processes[0].state.executable).into()],
            environment: BTreeMap::new(),
            ..launch.clone()
        };
        let page = self.launcher.folder.join(PAGE);
        let may_differ = container.is_some_and(|index| !self.containers[index].is_pristine());
        let (root, pipes) = self.launch(&bare, container)?;
        created.push(vec![root]);
        if may_differ && let Some(path) = snapshot.view.difference(&procfs::root(root)?) {
            return Err(io::Error::other(format!(
                "{} has changed in its container",
                path.display()
            )));
        }
        vdso::install(&mut self.tracer, root, &page, [0; 16])?;

        let mut remote = Remote::new(&mut self.tracer, root)?;
        let mut output = Vec::new();
        for (fd, printed) in (1..).zip(&snapshot.output) {
            if printed.len() > DEFAULT_PIPE_SIZE {
                remote.call(libc::SYS_fcntl, &[fd, libc::F_SETPIPE_SZ as u64, printed.len() as u64])?;
            }
            output.push((remote.copy_descriptor(fd)?.into(), renaming.bytes(printed)));
        }
        let sockets = snapshot.descriptors.open(&mut remote, &renaming)?;
        let start = Startup {
            ends: Deadline {
                clock: ClockKind::Monotonic,
                reading: snapshot.saved,
            },
            output,
            listeners: self.bind_restored(sockets, launch.host)?,
        };

        for (index, saved) in snapshot.processes.iter().enumerate() {
            if let Some(parent) = saved.parent {
                let child = Remote::new(&mut self.tracer, created[parent][0])?.create(libc::SIGCHLD)?;
                created.push(vec![child]);
                let mut remote = Remote::new(&mut self.tracer, child)?;
                if saved.leads_session {
                    remote.call(libc::SYS_setsid, &[])?;
                } else if saved.group == index {
                    remote.call(libc::SYS_setpgid, &[0, 0])?;
                }
                remote.execute(&renaming.path(&saved.state.executable))?;
                vdso::install(&mut self.tracer, child, &page, [0; 16])?;
            }
        }
        // Set process groups in a second pass, because a process may be older than its group's leader.
        for (index, saved) in snapshot.processes.iter().enumerate() {
            if saved.group != index {
                let group = procfs::Status::of(created[saved.group][0]).inner_id("NSpid");
                Remote::new(&mut self.tracer, created[index][0])?.call(libc::SYS_setpgid, &[0, group as u64])?;
            }
        }
        for (index, (saved, threads)) in snapshot.processes.iter().zip(created).enumerate() {
            let mut remote = Remote::new(&mut self.tracer, threads[0])?;
            saved.memory.restore(&mut remote, &renaming)?;
            snapshot.descriptors.assign(&mut remote, index)?;
            saved.state.restore(&mut remote, &renaming)?;
            while threads.len() < saved.threads.len() {
                threads.push(remote.create(THREAD)?);
            }
            for (thread, tracee) in saved.threads.iter().zip(threads) {
                thread.state.restore(&mut self.tracer, *tracee, thread.clear_tid)?;
            }
        }
        Ok((start, pipes))
    }

    /// Registers restored IP sockets with the network, and returns those that were listening.
    fn bind_restored(&mut self, sockets: Vec<(OwnedFd, &Socket)>, host: HostId) -> io::Result<Vec<(OwnedFd, u64)>> {
        let mut listeners = Vec::new();
        for (socket, saved) in sockets {
            let inode = fstat(&socket)?.st_ino;
            self.network.emulate_ip(&socket, saved.is_udp, saved.is_ipv6)?;
            self.network.socket(inode).options.clone_from(&saved.options);
            if let Some(address) = saved.local {
                self.network.bind(&socket, inode, host, address)?;
            }
            if saved.state == State::Listening {
                rustix::net::listen(&socket, BACKLOG)?;
                listeners.push((socket, inode));
            }
        }
        Ok(listeners)
    }

    /// Takes over a restored process, and adds its threads to `ids`, keyed by the thread ids that the program sees.
    fn adopt_restored(
        &mut self,
        program: ProgramId,
        saved: &SavedProcess,
        tracees: &[Tracee],
        ids: &mut BTreeMap<i32, ThreadId>,
    ) {
        let mut process = None;
        for (thread, tracee) in saved.threads.iter().zip(tracees) {
            let id = self.adopt(*tracee, program, process);
            self.process(*process.get_or_insert(id)).cpu.reading = saved.cpu_time;
            self.programs[program.0].root.get_or_insert(id);
            self.ids.assign(self.threads[&id].inner_id, thread.id);
            self.thread(id).clear_tid = thread.clear_tid;
            self.thread(id).call = thread
                .wait
                .as_ref()
                .map(|wait| self.restore_call(id, wait, thread.state.registers));
            ids.insert(thread.id, id);
        }
    }

    fn restore_call(&self, thread: ThreadId, saved: &SavedWait, registers: Registers) -> Box<Call> {
        let mut call = Call::new(self.threads[&thread].caller, registers);
        call.transferred = saved.transferred;
        let descriptors = saved.descriptors.iter().map(|&(number, events)| {
            let copy = self.descriptor(&call, number).ok()?;
            Some(Descriptor { number, copy, events })
        });
        // If another thread has closed a descriptor meanwhile, the call is restarted and reports the error.
        call.wait = descriptors.collect::<Option<_>>().map(|descriptors| Wait {
            descriptors,
            mask: saved.mask,
            signals: saved.signals,
            ends_with_process: saved.ends_with_process,
            ..Wait::until(saved.deadline)
        });
        Box::new(call)
    }

    /// Unfreezes the programs whose simulated startup has ended, and returns the time at which the next startup ends.
    pub(in crate::supervisor) fn finish_starts(&mut self) -> Nanos {
        loop {
            let running = self.starts.iter().filter(|(id, _)| !self.programs[id.0].is_paused);
            let ends = running.map(|(id, start)| (self.programs[id.0].clocks.when(start.ends), *id));
            let program = match ends.min() {
                None => return NEVER,
                Some((time, _)) if time > self.now => return time,
                Some((_, program)) => program,
            };
            let start = self.starts.remove(&program).expect("it was just found");
            for (mut pipe, printed) in start.output {
                // The pipe is empty and large enough, so this fails only if nobody reads it.
                let _ = pipe.write_all(&printed);
            }
            for (socket, inode) in start.listeners {
                let host = self.programs[program.0].host;
                self.network
                    .listen(&socket, inode, host)
                    .expect("the socket is bound and unused");
            }
            self.apply_pauses();
            self.touch();
        }
    }
}
