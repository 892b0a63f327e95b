//! Saves what the kernel knows of stopped processes, and gives it to new ones.
//!
//! Saving ruins the processes: it empties their pipes and overwrites their registers. What is saved holds no
//! descriptor, so any thread can restore it, any number of times. An error's text says what cannot be saved.

pub mod descriptors;
pub mod folder;
pub mod memory;
pub mod process;
pub mod remote;
pub mod sockets;
pub mod sources;
pub mod view;
