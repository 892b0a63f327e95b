//! What happens in a trial: its events, how they are worded, and the catalogue of checks.
//!
//! Internal to Trial: depend on `sim`, which re-exports what is stable.
#![forbid(unsafe_code)]

pub mod clocks;
#[doc(hidden)]
pub mod curve;
pub mod disks;
pub mod history;
pub mod mark;
pub mod requests;
pub mod sparse;
#[doc(hidden)]
pub mod steps;
pub mod units;
pub mod verdict;
pub mod words;
