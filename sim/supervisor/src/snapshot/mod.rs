//! Saves the kernel state of stopped processes, and restores it into new processes.
//!
//! Saving is destructive: it drains the processes' pipes and overwrites their registers. A snapshot holds no
//! descriptors, so any thread can restore it, any number of times. An error's message says what could not be saved.

pub mod descriptors;
pub mod folder;
pub mod memory;
pub mod process;
pub mod remote;
pub mod sockets;
pub mod sources;
pub mod view;
