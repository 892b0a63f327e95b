//! Exits, waiting for children, and signals between programs.

use rustix::io::{Errno, Result};

use super::host;
use crate::kernel::procfs::Status;
use crate::scheduler::ThreadId;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step, TimeUnit, Wait};
use crate::supervisor::waits::Wake;

pub(super) fn exit(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    supervisor.exit_thread(call.caller);
    Ok(Step::Gone)
}

pub(super) fn set_tid_address(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    supervisor.thread(call.caller.thread).clear_tid = call.args[0];
    Ok(Step::Pass)
}

/// `wait4` and `waitid`. A child that was sent SIGSTOP is not reported.
pub(super) fn wait(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    const SI_PID: u64 = 16;
    let is_waitid = call.number == libc::SYS_waitid;
    let options = if is_waitid { 3 } else { 2 };
    let (usage, blocks) = (call.args[options + 1], call.int(options) & libc::WNOHANG == 0);
    if !blocks || supervisor.is_interrupted(call) {
        if supervisor.make(call, call.args).is_ok() {
            host::clear_usage(call, usage)?;
        }
        return Ok(Step::Made);
    }
    let mut args = call.args_with(options, call.args[options] | libc::WNOHANG as u64);
    if is_waitid && args[2] == 0 {
        // Only the `siginfo_t` tells whether there was a child.
        args[2] = crate::kernel::vdso::SCRATCH_ADDRESS;
    }
    let result = supervisor.make(call, args)?;
    if result != 0 || (is_waitid && call.tracee().read_u32(args[2] + SI_PID)? != 0) {
        return host::clear_usage(call, usage).map(|()| Step::Return(result));
    }
    call.wait = Some(Wait {
        ends_with_process: true,
        ..Wait::default()
    });
    supervisor.rewind(call)
}

/// `kill` and its relatives. Only processes of the trial can be signalled.
pub(super) fn signal_process(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let group = |tracee| Status::of(tracee).inner_id("NSpgid");
    let targets = match call.int(0) {
        fd if call.number == libc::SYS_pidfd_send_signal => {
            let pid = crate::kernel::procfs::pidfd_process(call.tracee(), fd).ok_or(Errno::BADF)?;
            supervisor.processes_where(|process| process.leader == pid)
        }
        -1 if !supervisor.launcher.has_namespaces => return Err(Errno::PERM),
        -1 => Vec::from_iter(
            supervisor
                .processes
                .keys()
                .copied()
                .filter(|id| *id != call.caller.process),
        ),
        pid @ 1.. => supervisor.processes_where(|process| process.inner_id == pid),
        negated => {
            let wanted = if negated == 0 {
                group(call.tracee())
            } else {
                negated.wrapping_neg()
            };
            supervisor.processes_where(|process| group(process.leader) == wanted)
        }
    };
    // In a PID namespace the kernel knows better: a zombie can still be signalled.
    if targets.is_empty() && !supervisor.launcher.has_namespaces {
        return Err(Errno::SRCH);
    }
    let step = send(supervisor, call, call.int(1), &targets);
    for process in targets {
        supervisor.notice_signals(process);
    }
    step
}

/// `tgkill` and its relatives.
pub(super) fn signal_thread(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let index = usize::from(call.number != libc::SYS_tkill);
    let target = supervisor.thread_with_inner_id(call.int(index)).ok_or(Errno::SRCH)?;
    let process = supervisor.thread(target).caller.process;
    let step = send(supervisor, call, call.int(index + 1), &[process]);
    if supervisor.threads.contains_key(&target) {
        supervisor.notice_thread_signals(target);
    }
    step
}

fn send(supervisor: &mut Supervisor, call: &Call, signal: i32, targets: &[ThreadId]) -> Result<Step> {
    if matches!(signal, libc::SIGSTOP | libc::SIGCONT) {
        for process in targets {
            supervisor.process(*process).is_stopped = signal == libc::SIGSTOP;
        }
        supervisor.apply_pauses();
    }
    let result = match signal {
        libc::SIGSTOP => Ok(0),
        _ => supervisor.make(call, call.args),
    };
    if signal == libc::SIGKILL {
        supervisor.reap_killed();
    }
    match supervisor.threads.contains_key(&call.caller.thread) {
        true => result.map(Step::Return),
        false => Ok(Step::Gone),
    }
}

/// `pause`, `rt_sigsuspend` and `rt_sigtimedwait`.
pub(super) fn await_signal(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    if call.wait.is_none() {
        let set = || call.signal_set(call.args[0])?.ok_or(Errno::FAULT);
        call.wait = Some(match call.number {
            libc::SYS_rt_sigsuspend => Wait {
                mask: Some(set()?),
                ..Wait::default()
            },
            libc::SYS_rt_sigtimedwait => Wait {
                signals: set()?,
                ..Wait::until(supervisor.deadline_after(call, call.time(2, TimeUnit::Timespec)?))
            },
            _ => Wait::default(),
        });
    }
    match supervisor.wake_reason(call) {
        None => Ok(Step::Wait),
        Some(Wake::TimedOut) => Err(Errno::AGAIN),
        Some(_) => Ok(Step::Pass),
    }
}

impl Supervisor {
    pub(super) fn thread_with_inner_id(&self, inner_id: i32) -> Option<ThreadId> {
        let mut threads = self.threads.values();
        threads
            .find(|thread| thread.inner_id == inner_id)
            .map(|thread| thread.caller.thread)
    }
}
