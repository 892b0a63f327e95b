//! The calls that take or return process ids. They are trapped only while [`crate::process_ids`] are translated, and
//! take no time, so that threads run in the same order with and without namespaces.

use std::path::{Path, PathBuf};

use libc::pid_t;
use rustix::fs::{OFlags, readlinkat};
use rustix::io::Result;

use crate::kernel::arch::Registers;
use crate::kernel::pointer::Ptr;
use crate::kernel::tracee::Tracee;
use crate::kernel::{procfs, sys};
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Slot;
use crate::supervisor::call::{Call, Caller, Step};

pub(super) fn own_process(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    call.is_local = true;
    let real = supervisor.process(call.caller.process).inner_id;
    Ok(Step::Return(supervisor.ids.shown(real) as u64))
}

pub(super) fn own_thread(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    call.is_local = true;
    let real = supervisor.thread(call.caller.thread).inner_id;
    Ok(Step::Return(supervisor.ids.shown(real) as u64))
}

/// `getppid`. The parent of a container's process 1 is outside the container, so its id is shown as 0.
pub(super) fn parent(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    call.is_local = true;
    if Some(supervisor.process(call.caller.process).inner_id) == supervisor.ids.first {
        return Ok(Step::Return(0));
    }
    returning(supervisor, call, &[])
}

pub(super) fn taking(supervisor: &mut Supervisor, call: &mut Call, ids: &[Slot<pid_t>]) -> Result<Step> {
    call.is_local = true;
    supervisor
        .make(call, supervisor.with_real_ids(call, ids))
        .map(Step::Return)
}

pub(super) fn returning(supervisor: &mut Supervisor, call: &mut Call, ids: &[Slot<pid_t>]) -> Result<Step> {
    call.is_local = true;
    let real = supervisor.make(call, supervisor.with_real_ids(call, ids))?;
    Ok(Step::Return(supervisor.ids.shown(real as pid_t) as u64))
}

/// `capget` and `capset`, whose header has a version and an id.
pub(super) fn capabilities(supervisor: &mut Supervisor, call: &mut Call, header: Ptr<i32>) -> Result<Step> {
    call.is_local = true;
    let field = header.at(1);
    let shown = field.read(call.tracee())?;
    let real = supervisor.ids.real(shown);
    if real == shown {
        return Ok(Step::Pass);
    }
    field.write(call.tracee(), &real)?;
    let result = supervisor.make(call, call.args);
    field.write(call.tracee(), &shown)?;
    result.map(Step::Return)
}

pub(super) fn read_link(supervisor: &mut Supervisor, call: &mut Call, path: Slot<Ptr<u8>>) -> Result<Step> {
    call.is_local = true;
    supervisor.make_in_proc(call, path).unwrap_or(Ok(Step::Pass))
}

impl Supervisor {
    pub(super) fn with_real_ids(&self, call: &Call, ids: &[Slot<pid_t>]) -> [u64; 6] {
        ids.iter()
            .fold(call.args, |args, id| id.replace(args, self.ids.real(id.value)))
    }

    /// Executes a call whose path contains process ids to translate, such as `/proc/ID/task/ID/comm`. Returns `None`
    /// for any other path.
    pub(super) fn make_in_proc(&mut self, call: &Call, slot: Slot<Ptr<u8>>) -> Option<Result<Step>> {
        if !self.ids.translates() {
            return None;
        }
        let path = self.real_path(&call.tracee().read_path(slot.value).ok()?)?;
        let args = call.with_path(slot, &path).ok()?;
        Some(self.make(call, args).map(Step::Return))
    }

    /// The translated target of a link in a container, if the target contains process ids. Images link their logs to
    /// `/proc/1/fd/1`.
    pub(super) fn target_in_proc(&self, call: &Call, link: &Path) -> Option<PathBuf> {
        self.container(call.caller.program)?;
        let link = procfs::open_in(&procfs::root(call.tracee()).ok()?, link, OFlags::NOFOLLOW).ok()?;
        let target = readlinkat(link, "", Vec::new()).ok()?;
        self.real_path(Path::new(target.to_str().ok()?))
    }

    pub(super) fn real_path(&self, path: &Path) -> Option<PathBuf> {
        let mut real = PathBuf::from("/proc");
        for name in path.strip_prefix("/proc").ok()? {
            match name.to_str().and_then(|name| name.parse().ok()) {
                Some(id) if real.ends_with("proc") || real.ends_with("task") => {
                    real.push(self.ids.real(id).to_string())
                }
                _ => real.push(name),
            }
        }
        (real != path).then_some(real)
    }

    /// Completes a thread's `fork` or `clone`, if it is in one, and translates the result.
    pub(in crate::supervisor) fn return_from_clone(&mut self, caller: Caller) -> Result<()> {
        if !self.ids.translates() || !std::mem::take(&mut self.thread(caller.thread).is_in_clone) {
            return Ok(());
        }
        let child = self.tracer.complete(caller.tracee)?;
        let mut registers = Registers::of(caller.tracee.0)?;
        registers.set_result(self.ids.shown(child as pid_t) as u64);
        registers.store(caller.tracee.0)
    }

    /// Translates the sender id of the signal that is about to be delivered. glibc ignores its internal signals, for
    /// `setuid` and `pthread_cancel`, unless the sender equals `getpid()`.
    pub(in crate::supervisor) fn show_sender(&self, tracee: Tracee) -> Result<()> {
        if !self.ids.translates() {
            return Ok(());
        }
        sys::change_signal_info(tracee.0, |[signal, _, code, _, sender, ..]| {
            if *signal == libc::SIGCHLD || matches!(*code, libc::SI_USER | libc::SI_TKILL) {
                *sender = self.ids.shown(*sender);
            }
        })
    }
}
