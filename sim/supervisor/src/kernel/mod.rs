//! The Linux mechanisms that the supervisor is built on. No code here decides how a system call is handled.

pub mod arch;
pub mod cpu;
pub mod elf;
pub mod filter;
pub mod launcher;
pub mod pointer;
pub mod procfs;
pub mod setup;
pub mod stepper;
pub mod sys;
pub mod tracee;
pub mod vdso;
pub mod watchdog;
