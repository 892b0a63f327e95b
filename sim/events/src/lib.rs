//! What happens in a trial: its events, how they are worded, and the catalogue of checks.
#![forbid(unsafe_code)]

pub mod checks;
pub mod clocks;
pub mod curve;
pub mod disks;
pub mod history;
pub mod mark;
pub mod requests;
pub mod sparse;
pub mod steps;
pub mod words;
