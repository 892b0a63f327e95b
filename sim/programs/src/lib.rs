//! The executors of real programs: in virtual time, in real time, and on real Kafka nodes.
//!
//! [`programs`] loads a scenario and builds its commands, with those of its `databases`, `containers` and `builtin`
//! hosts. [`portable`] keeps this machine's paths and the user's secrets out of what is written.
//!
//! Internal to Trial: depend on `sim`, which re-exports what is stable.
#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "its items are public only for `sim-command` and `sim-init`")]

pub mod builtin;
pub mod containers;
pub mod databases;
pub mod docker;
mod error;
pub mod kafka;
pub mod portable;
pub mod programs;
pub mod real_time;
pub mod temporary;
pub mod virtual_time;

pub use error::LoadError;

/// The recording in a trial's folder.
pub const RECORDING: &str = "traffic.bin";
