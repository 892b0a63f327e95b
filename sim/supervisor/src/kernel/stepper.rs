//! Single-steps a thread in a way that it cannot detect.

use super::arch::{self, Instruction, Registers};
use super::pointer::Ptr;
use super::sys::{self, Request};
use super::tracee::{Stop, Tracee, Tracer};

pub struct Stepper<'a> {
    tracer: &'a mut Tracer,
    tracee: Tracee,
    registers: Registers,
    signal_mask: u64,
    /// Whether the thread has executed a spin-wait hint, such as `pause`.
    pub has_paused: bool,
}

/// The address of the next instruction, the flags and the general registers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct State {
    pub address: u64,
    registers: arch::Visible,
}

/// The state outside the general registers in which a loop may keep its variables.
#[derive(PartialEq, Eq)]
pub struct Locals {
    float_registers: Vec<u8>,
    stack: Vec<u8>,
}

impl<'a> Stepper<'a> {
    /// Returns `None` if the thread was stopped inside a system call, since resuming it might restart the call.
    pub fn new(tracer: &'a mut Tracer, tracee: Tracee) -> Option<Stepper<'a>> {
        let registers = Registers::of(tracee.0)
            .ok()
            .filter(|registers| registers.number() < 0)?;
        // Unblock SIGTRAP, which each step raises. If it were blocked, the kernel would reset the program's handler.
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

    pub fn state(&self) -> State {
        State {
            address: self.registers.instruction_pointer(),
            registers: self.registers.visible(),
        }
    }

    pub fn locals(&self) -> Option<Locals> {
        let mut stack = vec![0; 4_096];
        let top = self.registers.stack_pointer().wrapping_sub(arch::RED_ZONE);
        sys::read_memory(self.tracee.0, top, &mut stack).ok()?;
        Some(Locals {
            float_registers: arch::float_registers(self.tracee.0).ok()?,
            stack,
        })
    }

    /// Executes one instruction. Returns `None` if the thread has to be resumed normally instead.
    pub fn step(&mut self) -> Option<State> {
        match arch::classify(Ptr::new(self.registers.instruction_pointer()).read(self.tracee).ok()?) {
            Instruction::Unsteppable => return None,
            Instruction::Pause => self.has_paused = true,
            Instruction::Other => {}
        }
        let stop = self.tracer.resume(self.tracee, Request::SingleStep);
        if stop != Stop::Signal(libc::SIGTRAP) {
            self.tracer.put_back(self.tracee, stop);
            return None;
        }
        self.registers = Registers::of(self.tracee.0).ok()?;
        Some(self.state())
    }
}

impl Drop for Stepper<'_> {
    fn drop(&mut self) {
        let _ = sys::set_signal_mask(self.tracee.0, self.signal_mask);
    }
}
