//! ARM64. The x86-64 module documents the items that both modules export.

pub mod nr;

use core::{array, slice};
use std::io;

use libc::pid_t;
use rustix::io::Result;
use seccompiler::TargetArch;

use super::{Instruction, NO_CALL, Requirement, Vdso};
use crate::clock::SECOND;
use crate::kernel::sys;

pub const NAME: &str = "ARM64";
pub const FILTER_TARGET: TargetArch = TargetArch::aarch64;
/// `svc 0`
pub const CALL_INSTRUCTION: u64 = 0xd400_0001;
pub const CALL_LENGTH: u64 = 4;
pub const RED_ZONE: u64 = 0;
pub const POLL: i64 = nr::SYS_ppoll;
pub const CHILD_TID_ARGUMENT: usize = 4;

const NT_ARM_TLS: i32 = 0x401;
const NT_ARM_SYSTEM_CALL: i32 = 0x404;
/// SVE state is not saved, because every system call discards it.
pub(super) const EXTENDED_SETS: &[i32] = &[libc::NT_PRFPREG, NT_ARM_TLS];

pub const VDSO: Vdso = Vdso {
    // Some kernels have only 39-bit addresses. This address is above the JVM's heap and below Go's.
    address: 0xf_f000_0000,
    machine: libc::EM_AARCH64,
    version: "LINUX_2.6.39",
    version_hash: 0x075f_cb89,
    functions: &["__kernel_clock_gettime", "__kernel_gettimeofday"],
};

pub const REQUIREMENTS: &[Requirement] = &[];

const ADDRESS_KEYS: u64 = 0b1111;
/// Calls that trap reads of the cycle counter, and turn off pointer authentication, whose keys are random.
pub const AFTER_EXECVE: &[(i64, &[u64])] = &[
    (nr::SYS_prctl, &[libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64]),
    (nr::SYS_prctl, &[libc::PR_PAC_SET_ENABLED_KEYS as u64, ADDRESS_KEYS, 0]),
];
/// Hides `HWCAP2_RNG`, since `RNDR` cannot be trapped.
pub const HIDDEN_FEATURES: u64 = 1 << 16;

/// No replacement for libstdc++'s source of random numbers is needed, because on ARM64 it already asks the kernel.
pub const RANDOM_DEVICE: Option<&[u8]> = None;

pub fn optional_controls() -> Vec<(&'static str, io::Result<()>)> {
    const REAL_COUNTER: &str = "a program that reads the processor's counter itself sees real time, and may not repeat; \
        the clocks of the C library are virtual all the same\n  hint: use Linux 6.12 or newer";
    const RANDOM_KEYS: &str = "signed pointers differ between runs, and a program that uses them cannot start from a \
        snapshot\n  hint: use Linux 5.13 or newer, or boot with `arm64.nopauth`";
    let mut mode = 0_i32;
    // SAFETY: the call writes one `int`.
    let traps_counter = unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode, 0_u64, 0_u64, 0_u64) } == 0;
    // SAFETY: the call touches no memory.
    let controls_keys = unsafe { libc::prctl(libc::PR_PAC_GET_ENABLED_KEYS, 0_u64, 0_u64, 0_u64, 0_u64) } >= 0;
    let has_keys = std::arch::is_aarch64_feature_detected!("paca");
    let outcome = |works: bool, limit: &str| works.then_some(()).ok_or_else(|| io::Error::other(limit));
    vec![
        ("trapping cntvct_el0", outcome(traps_counter, REAL_COUNTER)),
        (
            "turning pointer authentication off",
            outcome(controls_keys || !has_keys, RANDOM_KEYS),
        ),
    ]
}

pub fn prepare_tracer_thread() {}

pub fn epoll_event(events: u64, data: u64) -> [u64; 2] {
    [events, data]
}

const SP: usize = 31;
const PC: usize = 32;
const PSTATE: usize = 33;

/// A thread's general-purpose registers. `x0` is both a system call's first argument and its result.
#[derive(Clone, Copy)]
pub struct Registers {
    /// `x0` to `x30`, followed by `sp`, `pc` and `pstate`.
    words: [u64; 34],
    number: i32,
}

pub type Visible = (u64, [u64; 32]);

impl Registers {
    pub fn of(tid: pid_t) -> Result<Registers> {
        let mut registers = Registers {
            words: [0; 34],
            number: 0,
        };
        sys::read_registers(tid, libc::NT_PRSTATUS, &mut registers.words)?;
        sys::read_registers(tid, NT_ARM_SYSTEM_CALL, slice::from_mut(&mut registers.number))?;
        Ok(registers)
    }

    pub fn store(&self, tid: pid_t) -> Result<()> {
        sys::write_registers(tid, libc::NT_PRSTATUS, &self.words)?;
        sys::write_registers(tid, NT_ARM_SYSTEM_CALL, &[self.number])
    }

    pub fn number(&self) -> i64 {
        self.number.into()
    }

    pub fn set_number(&mut self, number: i64) {
        self.number = number.try_into().expect("ARM64 has the call");
    }

    pub fn prepare_call(&mut self, number: i64) {
        assert!(number < nr::FIRST_MISSING, "ARM64 lacks call {number:#x}");
        self.words[8] = number as u64;
        self.set_number(NO_CALL);
    }

    pub fn arguments(&self) -> [u64; 6] {
        array::from_fn(|index| self.words[index])
    }

    pub fn with_arguments(mut self, arguments: [u64; 6]) -> Registers {
        self.words[..6].copy_from_slice(&arguments);
        self
    }

    pub fn result(&self) -> u64 {
        self.words[0]
    }

    pub fn set_result(&mut self, value: u64) {
        self.words[0] = value;
    }

    pub fn instruction_pointer(&self) -> u64 {
        self.words[PC]
    }

    pub fn set_instruction_pointer(&mut self, address: u64) {
        self.words[PC] = address;
    }

    pub fn stack_pointer(&self) -> u64 {
        self.words[SP]
    }

    pub fn set_stack_pointer(&mut self, address: u64) {
        self.words[SP] = address;
    }

    /// Copies `x7` from `other`. At the exit of a system call, `x7` reads as 1, and a write to it is lost.
    pub fn with_hidden_of(mut self, other: &Registers) -> Registers {
        self.words[7] = other.words[7];
        self
    }

    pub fn visible(&self) -> Visible {
        /// Negative, zero, carry and overflow.
        const FLAGS: u64 = 0xf000_0000;
        (self.words[PSTATE] & FLAGS, array::from_fn(|index| self.words[index]))
    }
}

pub fn classify(code: u32) -> Instruction {
    match code {
        // `svc` and `brk` enter the kernel.
        0xd400_0000..0xd500_0000 => Instruction::Unsteppable,
        // An exclusive store always fails when single-stepped, so its retry loop would seem endless.
        _ if code & 0x3fc0_0000 == 0x0800_0000 => Instruction::Unsteppable,
        // `yield`, `wfe`, `isb` and `sb`.
        0xd503_203f | 0xd503_205f | 0xd503_3fdf | 0xd503_30ff => Instruction::Pause,
        _ => Instruction::Other,
    }
}

/// Emulates reads of the cycle counter and its frequency, which fault in supervised programs.
#[derive(Default)]
pub struct Emulator {}

impl Emulator {
    #[allow(clippy::unused_self, reason = "that of x86-64 has state")]
    pub fn execute(&mut self, code: u32, registers: &mut Registers, counter: impl FnOnce() -> u64) -> bool {
        const READ_CNTFRQ: u32 = 0xd53b_e000;
        const READ_CNTVCT: u32 = 0xd53b_e040;
        const READ_CNTVCTSS: u32 = 0xd53b_e0c0;
        const DESTINATION: u32 = 0b1_1111;
        let value = match code & !DESTINATION {
            READ_CNTFRQ => SECOND,
            READ_CNTVCT | READ_CNTVCTSS => counter(),
            _ => return false,
        };
        // Destination 31 discards the value.
        if let Some(register) = registers.words[..SP].get_mut((code & DESTINATION) as usize) {
            *register = value;
        }
        registers.words[PC] += 4;
        true
    }
}
