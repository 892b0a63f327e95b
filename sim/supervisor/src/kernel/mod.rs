//! The mechanisms of Linux that the supervisor is built on. Nothing here decides what a system call does.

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
