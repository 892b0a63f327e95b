//! The attributes of a process and of a thread: signal handlers, limits, registers and the like.

use std::path::PathBuf;
use std::{fs, io};

use rustix::io::Result;

use super::folder::Renaming;
use super::remote::Remote;
use crate::kernel::arch::{ExtendedRegisters, NO_CALL, Registers, nr};
use crate::kernel::procfs::Status;
use crate::kernel::sys;
use crate::kernel::tracee::{Tracee, Tracer};
use crate::kernel::vdso::SCRATCH_ADDRESS;

const SIGNAL_SET_SIZE: u64 = 8;
const RESOURCES: u64 = 16;

pub struct ProcessState {
    pub executable: PathBuf,
    directory: PathBuf,
    umask: u64,
    /// Whether the process adopts orphans, as `tini -s` does.
    is_subreaper: bool,
    /// The signal that the process gets when its parent exits, or 0.
    death_signal: u32,
    /// The kernel's `sigaction` for each signal whose action is not the default.
    actions: Vec<(u64, [u64; 4])>,
    /// The soft and the hard limit of each resource.
    limits: Vec<[u64; 2]>,
    /// The `membarrier` registration commands that the process has issued.
    barriers: Vec<u64>,
}

impl ProcessState {
    pub fn save(remote: &mut Remote<'_>) -> io::Result<ProcessState> {
        let mut actions = Vec::new();
        for signal in 1..=64 {
            let action: [u64; 4] =
                remote.query(libc::SYS_rt_sigaction, &[signal, 0, SCRATCH_ADDRESS, SIGNAL_SET_SIZE])?;
            actions.extend((action != [0; 4]).then_some((signal, action)));
        }
        let limits = (0..RESOURCES).map(|resource| remote.query(nr::SYS_getrlimit, &[resource, SCRATCH_ADDRESS]));
        let limits = limits.collect::<Result<_>>()?;
        // Find the registered barriers by trying each, since an unregistered one fails. A barrier's registration
        // command is its own command shifted left by one bit.
        let barriers = [
            libc::MEMBARRIER_CMD_PRIVATE_EXPEDITED,
            libc::MEMBARRIER_CMD_PRIVATE_EXPEDITED_SYNC_CORE,
        ];
        let barriers = barriers
            .into_iter()
            .filter(|command| remote.call(libc::SYS_membarrier, &[*command as u64]).is_ok());
        Ok(ProcessState {
            barriers: barriers.map(|command| (command as u64) << 1).collect(),
            executable: fs::read_link(format!("/proc/{}/exe", remote.tracee.0))?,
            directory: fs::read_link(format!("/proc/{}/cwd", remote.tracee.0))?,
            umask: remote.call(libc::SYS_umask, &[0])?,
            is_subreaper: remote
                .query::<u32>(libc::SYS_prctl, &[libc::PR_GET_CHILD_SUBREAPER as u64, SCRATCH_ADDRESS])?
                != 0,
            death_signal: remote.query(libc::SYS_prctl, &[libc::PR_GET_PDEATHSIG as u64, SCRATCH_ADDRESS])?,
            actions,
            limits,
        })
    }

    pub fn restore(&self, remote: &mut Remote<'_>, renaming: &Renaming<'_>) -> Result<()> {
        remote.call(libc::SYS_chdir, &[remote.put_path(&renaming.path(&self.directory))?])?;
        remote.call(libc::SYS_umask, &[self.umask])?;
        remote.call(
            libc::SYS_prctl,
            &[libc::PR_SET_CHILD_SUBREAPER as u64, self.is_subreaper.into()],
        )?;
        remote.call(
            libc::SYS_prctl,
            &[libc::PR_SET_PDEATHSIG as u64, self.death_signal.into()],
        )?;
        for (signal, action) in &self.actions {
            remote.call(
                libc::SYS_rt_sigaction,
                &[*signal, remote.put(action)?, 0, SIGNAL_SET_SIZE],
            )?;
        }
        for (resource, limit) in (0..).zip(&self.limits) {
            remote.call(nr::SYS_setrlimit, &[resource, remote.put(limit)?])?;
        }
        for command in &self.barriers {
            remote.call(libc::SYS_membarrier, &[*command])?;
        }
        Ok(())
    }
}

pub struct ThreadState {
    pub registers: Registers,
    /// Whether the thread is stopped at the trap of the system call in its registers.
    is_trapped: bool,
    extended_registers: ExtendedRegisters,
    blocked_signals: u64,
    /// A `stack_t`.
    signal_stack: [u64; 3],
    /// The address and size of the head of the robust futex list.
    robust_futexes: [u64; 2],
    name: [u8; 16],
}

impl ThreadState {
    /// `trapped` holds the registers of the thread's unfinished system call, if any.
    pub fn save(tracer: &mut Tracer, tracee: Tracee, trapped: Option<Registers>) -> io::Result<ThreadState> {
        let status = Status::of(tracee);
        // Ignore a pending SIGSTOP, which comes from the watchdog.
        if (status.signals("SigPnd") | status.signals("ShdPnd")) & !(1 << (libc::SIGSTOP - 1)) != 0 {
            return Err(io::Error::other("it has a pending signal"));
        }
        if trapped.is_none() && tracee.is_creating()? {
            tracer.complete(tracee)?;
        }
        let mut registers = trapped.map_or_else(|| Registers::of(tracee.0), Ok)?;
        let mut remote = Remote::seize(tracer, tracee, |actual| registers = registers.with_hidden_of(actual))?;
        Ok(ThreadState {
            registers,
            is_trapped: trapped.is_some(),
            extended_registers: ExtendedRegisters::of(tracee.0)?,
            blocked_signals: sys::signal_mask(tracee.0)?,
            signal_stack: remote.query(libc::SYS_sigaltstack, &[0, SCRATCH_ADDRESS])?,
            robust_futexes: remote.query(libc::SYS_get_robust_list, &[0, SCRATCH_ADDRESS, SCRATCH_ADDRESS + 8])?,
            name: remote.query(libc::SYS_prctl, &[libc::PR_GET_NAME as u64, SCRATCH_ADDRESS])?,
        })
    }

    /// Restores the saved state into a new thread. The kernel clears the word at `clear_tid` when the thread exits.
    pub fn restore(&self, tracer: &mut Tracer, tracee: Tracee, clear_tid: u64) -> Result<()> {
        let mut remote = Remote::seize(tracer, tracee, |new| *new = new.with_hidden_of(&self.registers))?;
        remote.call(libc::SYS_set_tid_address, &[clear_tid])?;
        remote.call(libc::SYS_sigaltstack, &[remote.put(&self.signal_stack)?])?;
        remote.call(libc::SYS_set_robust_list, &self.robust_futexes)?;
        remote.call(libc::SYS_prctl, &[libc::PR_SET_NAME as u64, remote.put(&self.name)?])?;
        self.extended_registers.store(tracee.0)?;
        sys::set_signal_mask(tracee.0, self.blocked_signals)?;
        if self.is_trapped {
            tracer.rewind(tracee, &self.registers)
        } else {
            let mut registers = self.registers;
            registers.set_number(NO_CALL);
            registers.store(tracee.0)
        }
    }
}
