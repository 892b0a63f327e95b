//! Runs a thread one instruction at a time, in a way that it cannot notice.

use super::pointer::Ptr;
use super::sys::{self, Registers, Request};
use super::tracee::{Stop, Tracee, Tracer};

/// Carry, parity, adjust, zero, sign, direction and overflow. Other flags depend on how a thread was stopped.
const PROGRAM_FLAGS: u64 = 0xcd5;
/// The bytes below the stack pointer that a function may use.
const RED_ZONE: u64 = 128;

pub struct Stepper<'a> {
    tracer: &'a mut Tracer,
    tracee: Tracee,
    registers: Registers,
    signal_mask: u64,
    /// Whether the thread has executed `pause`, the hint of a spin-wait.
    pub has_paused: bool,
}

/// The address of the next instruction, the flags and the general registers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct State {
    pub address: u64,
    flags: u64,
    general: [u64; 16],
}

/// Where else a loop keeps its variables.
#[derive(PartialEq, Eq)]
pub struct Locals {
    float_registers: [u64; 64],
    stack: Vec<u8>,
}

impl<'a> Stepper<'a> {
    /// Returns `None` if the thread was stopped in a system call, which resuming it might restart.
    pub fn new(tracer: &'a mut Tracer, tracee: Tracee) -> Option<Stepper<'a>> {
        let registers = sys::registers(tracee.0)
            .ok()
            .filter(|registers| (registers.orig_rax as i64) < 0)?;
        // If SIGTRAP were blocked, a step would reset its handler.
        let signal_mask = sys::signal_mask(tracee.0).ok()?;
        sys::set_signal_mask(tracee.0, signal_mask & !(1 << (libc::SIGTRAP - 1))).ok()?;
        Some(Stepper {
            tracer,
            tracee,
            registers,
            signal_mask,
            has_paused: false,
        })
    }

    #[rustfmt::skip]
    pub fn state(&self) -> State {
        let Registers { rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8, r9, r10, r11, r12, r13, r14, r15, .. } =
            self.registers;
        State {
            address: self.registers.rip,
            flags: self.registers.eflags & PROGRAM_FLAGS,
            general: [rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8, r9, r10, r11, r12, r13, r14, r15],
        }
    }

    pub fn locals(&self) -> Option<Locals> {
        let mut stack = vec![0; 4_096];
        sys::read_memory(self.tracee.0, self.registers.rsp.wrapping_sub(RED_ZONE), &mut stack).ok()?;
        Some(Locals {
            float_registers: sys::float_registers(self.tracee.0).ok()?,
            stack,
        })
    }

    /// Executes one instruction. Returns `None` if the thread has to be resumed normally instead.
    pub fn step(&mut self) -> Option<State> {
        match Ptr::<[u8; 2]>::new(self.registers.rip).read(self.tracee).ok()? {
            // `syscall` and `int` enter the kernel, and `pushf` and `popf` would see the trap flag.
            [0x0f, 0x05] | [0xcc | 0xcd | 0x9c | 0x9d, _] => return None,
            [0xf3, 0x90] => self.has_paused = true,
            _ => {}
        }
        let stop = self.tracer.resume(self.tracee, Request::Instruction);
        if stop != Stop::Signal(libc::SIGTRAP) {
            self.tracer.put_back(self.tracee, stop);
            return None;
        }
        self.registers = sys::registers(self.tracee.0).ok()?;
        Some(self.state())
    }
}

impl Drop for Stepper<'_> {
    fn drop(&mut self) {
        let _ = sys::set_signal_mask(self.tracee.0, self.signal_mask);
    }
}
