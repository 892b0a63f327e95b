//! Everything that differs between architectures: registers, system call numbers, instructions and the vDSO's code.
//!
//! Both submodules export the same names. `nr` is `libc` plus a number for every system call that either architecture
//! has. Calls that only x86-64 has may be matched on, but must never be issued.
#![allow(unsafe_code, reason = "machine code and raw registers")]

#[cfg(target_arch = "aarch64")]
mod aarch64;
#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "aarch64")]
pub use aarch64::*;
use libc::pid_t;
use rustix::io::Result;
#[cfg(target_arch = "x86_64")]
pub use x86_64::*;

use super::sys;
use crate::clock::{Clock, ClockKind, EVEN_READS, UNEVEN_READ_COSTS};

/// The call number of a thread that is not in a system call. Setting it at a trap makes the kernel skip the call.
pub const NO_CALL: i64 = -1;

/// A `prctl` that the host must allow, and whose effect programs inherit.
pub struct Requirement {
    pub name: &'static str,
    pub arguments: [u64; 2],
    /// The text that follows "virtual time needs" in the error message.
    pub need: &'static str,
    pub remedy: &'static str,
}

/// The class of an instruction, for single-stepping.
pub enum Instruction {
    /// A step would enter the kernel, or change what the instruction does.
    Unsteppable,
    /// A spin-wait hint.
    Pause,
    Other,
}

/// The properties of the vDSO that C libraries expect.
pub struct Vdso {
    pub address: u64,
    pub machine: u16,
    pub version: &'static str,
    /// The ELF hash of the version.
    pub version_hash: u64,
    /// The exported function names, in the order of `vdso.s`.
    pub functions: &'static [&'static str],
}

impl Registers {
    /// The registers that make a thread repeat its trapped system call.
    pub fn before_call(mut self) -> Registers {
        self.set_instruction_pointer(self.instruction_pointer() - CALL_LENGTH);
        self.prepare_call(self.number());
        self
    }
}

/// All registers except the general-purpose ones.
pub struct ExtendedRegisters(Vec<Vec<u8>>);

impl ExtendedRegisters {
    pub fn of(tid: pid_t) -> Result<ExtendedRegisters> {
        let sets = EXTENDED_SETS.iter().map(|set| register_bytes(tid, *set));
        sets.collect::<Result<_>>().map(ExtendedRegisters)
    }

    pub fn store(&self, tid: pid_t) -> Result<()> {
        let mut sets = EXTENDED_SETS.iter().zip(&self.0);
        sets.try_for_each(|(set, bytes)| sys::write_registers(tid, *set, bytes))
    }
}

/// The floating-point registers, and the low 128 bits of the vector registers.
pub fn float_registers(tid: pid_t) -> Result<Vec<u8>> {
    register_bytes(tid, libc::NT_PRFPREG)
}

fn register_bytes(tid: pid_t, set: i32) -> Result<Vec<u8>> {
    let mut bytes = vec![0; 16 << 10];
    let length = sys::read_registers(tid, set, &mut bytes)?;
    bytes.truncate(length);
    Ok(bytes)
}

/// The address of the data page that `vdso.s` reads. It is 64 KiB after the vDSO, so that the two are on separate pages
/// with any kernel's page size.
pub const PAGE_ADDRESS: u64 = VDSO.address + (64 << 10);
const VDSO_CODE_SIZE: usize = 512;

macro_rules! assemble {
    ($file:literal) => {
        core::arch::global_asm!(
            include_str!($file),
            page = const PAGE_ADDRESS,
            cycle_start = const EVEN_READS,
            cycle_end = const EVEN_READS + UNEVEN_READ_COSTS.len(),
            size = const VDSO_CODE_SIZE,
            rate_bits = const Clock::RATE_BITS,
            wall_ids = const ClockKind::WALL_IDS,
            cpu_ids = const ClockKind::CPU_IDS,
            sched_yield = const libc::SYS_sched_yield,
        );
    };
}

#[cfg(target_arch = "aarch64")]
assemble!("aarch64/vdso.s");
#[cfg(target_arch = "x86_64")]
assemble!("x86_64/vdso.s");

// SAFETY: `vdso.s` defines the symbol with this size, in read-only data.
unsafe extern "C" {
    #[link_name = "trial_vdso_code"]
    pub safe static VDSO_CODE: [u8; VDSO_CODE_SIZE];
}
