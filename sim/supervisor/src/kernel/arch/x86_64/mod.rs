//! The x86-64 implementation of the architecture interface.

mod cpuid;

use core::mem::MaybeUninit;
use std::collections::BTreeMap;
use std::io;

pub use libc as nr;
use libc::{pid_t, user_regs_struct};
use rustix::io::Result;
use seccompiler::TargetArch;

use super::{Instruction, NO_CALL, Requirement, Vdso};
use crate::kernel::sys;
pub use cpuid::prepare_tracer_thread;
use cpuid::{ARCH_SET_CPUID, identify};

pub const NAME: &str = "x86-64";
pub const FILTER_TARGET: TargetArch = TargetArch::x86_64;
/// The machine code of `syscall`.
pub const CALL_INSTRUCTION: u64 = 0x050f;
pub const CALL_LENGTH: u64 = 2;
/// The bytes below the stack pointer that a function may use.
pub const RED_ZONE: u64 = 128;
/// The system call behind the C library's `poll`.
pub const POLL: i64 = nr::SYS_poll;
/// The index of `clone`'s `child_tid` argument.
pub const CHILD_TID_ARGUMENT: usize = 3;
/// The register sets to save besides the general-purpose registers: `NT_X86_XSTATE`.
pub(super) const EXTENDED_SETS: &[i32] = &[0x202];

pub const VDSO: Vdso = Vdso {
    // ThreadSanitizer refuses to start if anything is mapped outside the ranges that it leaves to the application.
    address: 0x7e80_0000_0000,
    machine: libc::EM_X86_64,
    version: "LINUX_2.6",
    version_hash: 0x03ae_75f6,
    functions: &[
        "__vdso_clock_gettime",
        "__vdso_gettimeofday",
        "__vdso_time",
        "__vdso_getcpu",
    ],
};

pub const REQUIREMENTS: &[Requirement] = &[Requirement {
    name: "trapping rdtsc",
    arguments: [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64],
    need: "to trap rdtsc with prctl",
    remedy: "run on an x86-64 Linux kernel, without emulation",
}];

/// Calls to repeat after every `execve`, which resets their effect. They may fail: without processor support, `cpuid`
/// is not trapped.
pub const AFTER_EXECVE: &[(i64, &[u64])] = &[(nr::SYS_arch_prctl, &[ARCH_SET_CPUID, 0])];
/// The feature bits that are cleared in `AT_HWCAP2`.
pub const HIDDEN_FEATURES: u64 = 0;

/// The code that replaces libstdc++'s source of random numbers. It returns four bytes from `getrandom`.
#[rustfmt::skip]
pub const RANDOM_DEVICE: Option<&[u8]> = Some(&[
    0xf3, 0x0f, 0x1e, 0xfa,       // endbr64
    0x50,                         // push rax
    0x48, 0x89, 0xe7,             // mov rdi, rsp
    0xbe, 0x04, 0x00, 0x00, 0x00, // mov esi, 4
    0x31, 0xd2,                   // xor edx, edx
    0xb8, 0x3e, 0x01, 0x00, 0x00, // mov eax, SYS_getrandom
    0x0f, 0x05,                   // syscall
    0x58,                         // pop rax
    0xc3,                         // ret
]);

/// Probes the optional features that only newer kernels have. There are none on x86-64.
pub fn optional_controls() -> Vec<(&'static str, io::Result<()>)> {
    Vec::new()
}

/// Encodes an `epoll_event`, which is packed on x86-64.
pub fn epoll_event(events: u64, data: u64) -> [u32; 3] {
    [events as u32, data as u32, (data >> 32) as u32]
}

#[derive(Clone, Copy)]
pub struct Registers(user_regs_struct);

/// The flags and the general registers, as a program sees them.
pub type Visible = (u64, [u64; 16]);

impl Registers {
    pub fn of(tid: pid_t) -> Result<Registers> {
        let mut registers = MaybeUninit::<user_regs_struct>::uninit();
        // SAFETY: the request fills the struct if it succeeds.
        unsafe {
            sys::check(libc::ptrace(libc::PTRACE_GETREGS, tid, 0_u64, registers.as_mut_ptr()))?;
            Ok(Registers(registers.assume_init()))
        }
    }

    pub fn store(&self, tid: pid_t) -> Result<()> {
        // SAFETY: the request only reads the struct.
        sys::check(unsafe { libc::ptrace(libc::PTRACE_SETREGS, tid, 0_u64, &raw const self.0) }).map(drop)
    }

    /// The number of the system call that the thread is in.
    pub fn number(&self) -> i64 {
        self.0.orig_rax as i64
    }

    pub fn set_number(&mut self, number: i64) {
        self.0.orig_rax = number as u64;
    }

    /// Leaves the current system call, and sets the number for the next `syscall` instruction.
    pub fn prepare_call(&mut self, number: i64) {
        self.0.rax = number as u64;
        self.set_number(NO_CALL);
    }

    pub fn arguments(&self) -> [u64; 6] {
        [self.0.rdi, self.0.rsi, self.0.rdx, self.0.r10, self.0.r8, self.0.r9]
    }

    pub fn with_arguments(mut self, arguments: [u64; 6]) -> Registers {
        [self.0.rdi, self.0.rsi, self.0.rdx, self.0.r10, self.0.r8, self.0.r9] = arguments;
        self
    }

    pub fn result(&self) -> u64 {
        self.0.rax
    }

    pub fn set_result(&mut self, value: u64) {
        self.0.rax = value;
    }

    pub fn instruction_pointer(&self) -> u64 {
        self.0.rip
    }

    pub fn set_instruction_pointer(&mut self, address: u64) {
        self.0.rip = address;
    }

    pub fn stack_pointer(&self) -> u64 {
        self.0.rsp
    }

    pub fn set_stack_pointer(&mut self, address: u64) {
        self.0.rsp = address;
    }

    /// Copies the registers that ptrace hides at the exit of a system call. There are none on x86-64.
    pub fn with_hidden_of(self, _: &Registers) -> Registers {
        self
    }

    #[rustfmt::skip]
    pub fn visible(&self) -> Visible {
        /// Carry, parity, adjust, zero, sign, direction and overflow. Other flags depend on how a thread was stopped.
        const FLAGS: u64 = 0xcd5;
        let user_regs_struct { rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8, r9, r10, r11, r12, r13, r14, r15, .. } =
            self.0;
        (self.0.eflags & FLAGS, [rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8, r9, r10, r11, r12, r13, r14, r15])
    }
}

pub fn classify(code: [u8; 2]) -> Instruction {
    match code {
        // `syscall` and `int` enter the kernel, and `pushf` and `popf` would see the trap flag.
        [0x0f, 0x05] | [0xcc | 0xcd | 0x9c | 0x9d, _] => Instruction::Unsteppable,
        [0xf3, 0x90] => Instruction::Pause,
        _ => Instruction::Other,
    }
}

/// Emulates `rdtsc`, `rdtscp` and `cpuid`, which fault in supervised programs.
#[derive(Default)]
pub struct Emulator {
    /// Cached `cpuid` results by leaf and subleaf, since `cpuid` is slow in a virtual machine.
    identities: BTreeMap<(u32, u32), [u32; 4]>,
}

impl Emulator {
    /// Emulates the instruction in `code`, or returns false if it is not one of the three. `counter` returns the time
    /// in nanoseconds.
    pub fn execute(&mut self, code: u32, Registers(registers): &mut Registers, counter: impl FnOnce() -> u64) -> bool {
        let length = match code.to_le_bytes() {
            [0x0f, 0xa2, ..] => {
                let query = (registers.rax as u32, registers.rcx as u32);
                let result = self.identities.entry(query).or_insert_with(|| identify(query));
                [registers.rax, registers.rbx, registers.rcx, registers.rdx] = result.map(u64::from);
                2
            }
            code @ ([0x0f, 0x31, ..] | [0x0f, 0x01, 0xf9, _]) => {
                let counter = counter();
                (registers.rax, registers.rdx) = (counter & 0xffff_ffff, counter >> 32);
                let is_rdtscp = code[1] == 0x01;
                registers.rcx = if is_rdtscp { 0 } else { registers.rcx };
                2 + u64::from(is_rdtscp)
            }
            _ => return false,
        };
        registers.rip += length;
        true
    }
}
