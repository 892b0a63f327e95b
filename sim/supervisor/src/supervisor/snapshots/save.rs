//! Saves the program of a rehearsal as a snapshot.

use std::io;

use super::snapshot::{SavedProcess, SavedThread, SavedWait, Snapshot};
use crate::kernel::procfs::Status;
use crate::kernel::sys::ChildInfo;
use crate::kernel::tracee::Tracee;
use crate::kernel::vdso::SCRATCH_ADDRESS;
use crate::scheduler::ThreadId;
use crate::snapshot::descriptors::Descriptors;
use crate::snapshot::folder::{Quota, Tree};
use crate::snapshot::memory::Memory;
use crate::snapshot::process::{ProcessState, ThreadState};
use crate::snapshot::remote::Remote;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Caller};

impl Supervisor {
    /// `pipes` are the inodes of the pipes that carried `output`. The program cannot continue after it is saved.
    pub(super) fn save(&mut self, output: [Vec<u8>; 2], pipes: [u64; 2], max_size: usize) -> io::Result<Snapshot> {
        let mut quota = Quota {
            used: 0,
            limit: max_size,
        };
        let leaders: Vec<Tracee> = self.processes.values().map(|process| process.leader).collect();
        let processes = self.processes_where(|_| true).into_iter();
        let processes = processes
            .map(|id| self.save_process(id, &leaders, &mut quota))
            .collect::<io::Result<_>>()?;
        let waiters = self.futexes.private_waiters();
        let monotonic = self.programs[0].clocks.monotonic;
        Ok(Snapshot {
            processes,
            futex_waiters: waiters
                .map(|(thread, address, bits)| (self.shown_id(thread), address, bits))
                .collect(),
            descriptors: Descriptors::save(&leaders, pipes, &mut self.network, &mut quota)?,
            temporary_files: Tree::save(&self.temporary_folder(self.programs[0].container), &mut quota)?,
            temporary_names: std::mem::take(&mut self.rehearsal().temporary_names),
            view: std::mem::take(&mut self.rehearsal().view),
            folder_name: self.folder_name().to_vec(),
            output,
            started: monotonic.at(0),
            saved: monotonic.at(self.now),
            warnings: self.warnings.clone(),
            inputs: self.finish().inputs,
            size: quota.used,
        })
    }

    fn save_process(&mut self, id: ThreadId, leaders: &[Tracee], quota: &mut Quota) -> io::Result<SavedProcess> {
        let leader = self.process(id).leader;
        let status = Status::of(leader);
        let parent = Tracee(status.inner_id("PPid"));
        let parent = leaders.iter().position(|other| *other == parent);
        let callers = self.threads_of(id);
        if callers[0].tracee != leader || parent.is_none() && leader != leaders[0] {
            return Err(io::Error::other(
                "it has a process whose parent or main thread has exited",
            ));
        }
        let group = self
            .processes
            .values()
            .position(|process| process.inner_id == status.inner_id("NSpgid"));
        let group = group.ok_or_else(|| io::Error::other("it has a process group whose leader has exited"))?;
        let session = status.inner_id("NSsid");
        let leads_session = session == self.process(id).inner_id;
        if !leads_session && parent.is_some_and(|parent| Status::of(leaders[parent]).inner_id("NSsid") != session) {
            return Err(io::Error::other("it has a process whose parent has left their session"));
        }
        let threads = callers
            .into_iter()
            .map(|caller| self.save_thread(caller))
            .collect::<io::Result<_>>()?;
        let folder_name = self.folder_name().to_vec();
        let process = &self.processes[&id];
        let mut remote = Remote::new(&mut self.tracer, leader)?;
        let options = (libc::WEXITED | libc::WNOHANG | libc::WNOWAIT) as u64;
        let zombie = remote.query::<ChildInfo>(libc::SYS_waitid, &[libc::P_ALL.into(), 0, SCRATCH_ADDRESS, options]);
        if zombie.is_ok_and(|child| child.pid != 0) {
            return Err(io::Error::other("it has yet to wait for a child that has exited"));
        }
        Ok(SavedProcess {
            parent,
            group,
            leads_session,
            state: ProcessState::save(&mut remote)?,
            memory: Memory::save(&mut remote, &folder_name, quota)?,
            cpu_time: process.cpu.at(process.last_ran),
            threads,
        })
    }

    fn save_thread(&mut self, caller: Caller) -> io::Result<SavedThread> {
        if self.thread(caller.thread).vfork_child.is_some() {
            return Err(io::Error::other("it is in the middle of starting a child"));
        }
        self.return_from_clone(caller)?;
        let mut call = self.thread(caller.thread).call.take();
        // Rewind a system call that has not blocked yet, so that the restored thread makes it again. It cannot be saved
        // as trapped, because a trial's seccomp filter traps fewer calls than a rehearsal's.
        if let Some(call) = call.take_if(|call| call.wait.is_none()) {
            call.registers.before_call().store(caller.tracee.0)?;
        }
        Ok(SavedThread {
            id: self.shown_id(caller.thread),
            state: ThreadState::save(
                &mut self.tracer,
                caller.tracee,
                call.as_ref().map(|call| call.registers),
            )?,
            clear_tid: self.thread(caller.thread).clear_tid,
            wait: call.as_deref().and_then(save_wait),
        })
    }
}

fn save_wait(call: &Call) -> Option<SavedWait> {
    call.wait.as_ref().map(|wait| SavedWait {
        transferred: call.transferred,
        deadline: wait.deadline,
        descriptors: wait
            .descriptors
            .iter()
            .map(|descriptor| (descriptor.number, descriptor.events))
            .collect(),
        mask: wait.mask,
        signals: wait.signals,
        ends_with_process: wait.ends_with_process,
    })
}
