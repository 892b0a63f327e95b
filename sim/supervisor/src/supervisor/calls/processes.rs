//! Exits, waiting for children, and signals between programs.

use std::os::fd::RawFd;

use libc::{pid_t, rusage, timespec};
use rustix::io::{Errno, Result};

use crate::kernel::pointer::Ptr;
use crate::kernel::procfs::{self, Status};
use crate::kernel::sys::{self, ChildInfo, Plain};
use crate::kernel::vdso::SCRATCH_ADDRESS;
use crate::scheduler::ThreadId;
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Slot;
use crate::supervisor::call::{Call, Step, Wait};
use crate::supervisor::waits::Wake;

pub(super) fn exit(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    supervisor.exit_thread(call.caller);
    Ok(Step::Gone)
}

pub(super) fn set_tid_address(supervisor: &mut Supervisor, call: &mut Call, word: Ptr<u32>) -> Result<Step> {
    supervisor.thread(call.caller.thread).clear_tid = word.address();
    Ok(Step::Pass)
}

/// `wait4` and `waitid`. A child that was sent SIGSTOP is not reported.
pub(super) fn wait(
    supervisor: &mut Supervisor,
    call: &mut Call,
    pid: Slot<pid_t>,
    info: Option<Slot<Ptr<ChildInfo>>>,
    options: Slot<i32>,
    usage: Ptr<rusage>,
) -> Result<Step> {
    let tracee = call.tracee();
    let is_final = options.value & libc::WNOHANG != 0 || supervisor.is_interrupted(call);
    let mut args = supervisor.with_real_ids(call, &[pid]);
    if !is_final {
        args = options.replace(args, options.value | libc::WNOHANG);
    }
    // Supply a `siginfo_t` if the program gave none, since only that shows whether `waitid` has found a child.
    let info = info.map(|slot| {
        let info = if slot.value.is_null() {
            Ptr::new(SCRATCH_ADDRESS)
        } else {
            slot.value
        };
        args = slot.replace(args, info);
        info
    });
    let result = match supervisor.make(call, args) {
        Ok(result) => result,
        Err(error) => {
            // Store the error in the registers instead of returning it, so that the kernel can restart the call after a
            // signal.
            let mut registers = call.registers;
            registers.set_result(-error.raw_os_error() as u64);
            return registers.store(tracee.0).map(|()| Step::Made);
        }
    };
    let result = supervisor.ids.shown(result as pid_t);
    let mut has_child = result != 0;
    if let Some(info) = info {
        let mut child = info.read(tracee)?;
        child.pid = supervisor.ids.shown(child.pid);
        has_child = child.pid != 0;
        info.write(tracee, &child)?;
    }
    if has_child || is_final {
        usage.write_optional(tracee, &Plain::zeroed())?;
        return Ok(Step::Return(result as u64));
    }
    call.wait = Some(Wait {
        ends_with_process: true,
        ..Wait::default()
    });
    supervisor.rewind(call)
}

/// `kill` and its relatives. Only processes of the trial can be signalled.
pub(super) fn signal_process(
    supervisor: &mut Supervisor,
    call: &mut Call,
    pid: Slot<pid_t>,
    signal: i32,
) -> Result<Step> {
    let args = supervisor.with_real_ids(call, &[pid]);
    let pid = supervisor.ids.real(pid.value);
    let group = |tracee| Status::of(tracee).inner_id("NSpgid");
    let targets = match pid {
        -1 if !supervisor.launcher.has_namespaces => return Err(Errno::PERM),
        -1 if supervisor.container(call.caller.program).is_some() => return signal_container(supervisor, call, signal),
        -1 => Vec::from_iter(
            supervisor
                .processes
                .keys()
                .copied()
                .filter(|id| *id != call.caller.process),
        ),
        1.. => supervisor.processes_where(|process| process.inner_id == pid),
        negated => {
            let target_group = if negated == 0 {
                group(call.tracee())
            } else {
                negated.wrapping_neg()
            };
            supervisor.processes_where(|process| group(process.leader) == target_group)
        }
    };
    signal_all(supervisor, call, args, targets, signal)
}

/// `kill(-1)` within a container, which the kernel would apply to the whole trial. Skips the calling process and
/// process 1.
fn signal_container(supervisor: &mut Supervisor, call: &Call, signal: i32) -> Result<Step> {
    let container = supervisor.programs[call.caller.program.0].container;
    let mut targets = supervisor.processes_where(|process| {
        supervisor.programs[process.program.0].container == container && Some(process.inner_id) != supervisor.ids.first
    });
    targets.retain(|process| *process != call.caller.process);
    if targets.is_empty() {
        return Err(Errno::SRCH);
    }
    for process in targets.iter().filter(|_| signal != libc::SIGSTOP) {
        sys::kill(supervisor.processes[process].leader.0, signal)?;
    }
    // The call itself becomes `kill(0, 0)`, which sends nothing.
    signal_all(supervisor, call, [0; 6], targets, signal)
}

pub(super) fn signal_pidfd(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, signal: i32) -> Result<Step> {
    let leader = procfs::pidfd_process(call.tracee(), fd).ok_or(Errno::BADF)?;
    let targets = supervisor.processes_where(|process| process.leader == leader);
    signal_all(supervisor, call, call.args, targets, signal)
}

fn signal_all(
    supervisor: &mut Supervisor,
    call: &Call,
    args: [u64; 6],
    targets: Vec<ThreadId>,
    signal: i32,
) -> Result<Step> {
    // In a PID namespace, let the kernel decide, since the target may be a zombie, which can still be signalled.
    if targets.is_empty() && !supervisor.launcher.has_namespaces {
        return Err(Errno::SRCH);
    }
    let step = send(supervisor, call, args, signal, &targets);
    for process in targets {
        supervisor.notice_signals(process);
    }
    step
}

/// `tgkill` and its relatives.
pub(super) fn signal_thread(
    supervisor: &mut Supervisor,
    call: &mut Call,
    pid: Option<Slot<pid_t>>,
    tid: Slot<pid_t>,
    signal: i32,
) -> Result<Step> {
    let args = supervisor.with_real_ids(call, &[pid.unwrap_or(tid), tid]);
    let target = supervisor.thread_with_inner_id(tid.value).ok_or(Errno::SRCH)?;
    let process = supervisor.thread(target).caller.process;
    let step = send(supervisor, call, args, signal, &[process]);
    if supervisor.threads.contains_key(&target) {
        supervisor.notice_thread_signals(target);
    }
    step
}

fn send(supervisor: &mut Supervisor, call: &Call, args: [u64; 6], signal: i32, targets: &[ThreadId]) -> Result<Step> {
    if matches!(signal, libc::SIGSTOP | libc::SIGCONT) {
        for process in targets {
            supervisor.process(*process).is_stopped = signal == libc::SIGSTOP;
        }
        supervisor.apply_pauses();
    }
    let result = match signal {
        libc::SIGSTOP => Ok(0),
        _ => supervisor.make(call, args),
    };
    if signal == libc::SIGKILL {
        supervisor.reap_killed();
    }
    match supervisor.threads.contains_key(&call.caller.thread) {
        true => result.map(Step::Return),
        false => Ok(Step::Gone),
    }
}

/// `pause` and `rt_sigsuspend`.
pub(super) fn suspend(supervisor: &mut Supervisor, call: &mut Call, mask: Option<Ptr<u64>>) -> Result<Step> {
    if call.wait.is_none() {
        call.wait = Some(Wait {
            mask: mask.map(|mask| mask.read(call.tracee())).transpose()?,
            ..Wait::default()
        });
    }
    Ok(supervisor.wake_reason(call).map_or(Step::Wait, |_| Step::Pass))
}

pub(super) fn await_signal(
    supervisor: &mut Supervisor,
    call: &mut Call,
    signals: Ptr<u64>,
    timeout: Ptr<timespec>,
) -> Result<Step> {
    if call.wait.is_none() {
        call.wait = Some(Wait {
            signals: signals.read(call.tracee())?,
            ..Wait::until(supervisor.deadline_after(call, call.time(timeout)?))
        });
    }
    match supervisor.wake_reason(call) {
        None => Ok(Step::Wait),
        Some(Wake::TimedOut) => Err(Errno::AGAIN),
        Some(_) => Ok(Step::Pass),
    }
}

impl Supervisor {
    pub(super) fn thread_with_inner_id(&self, id: i32) -> Option<ThreadId> {
        let inner_id = self.ids.real(id);
        let mut threads = self.threads.values();
        threads
            .find(|thread| thread.inner_id == inner_id)
            .map(|thread| thread.caller.thread)
    }
}
