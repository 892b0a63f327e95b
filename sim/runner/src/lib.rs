//! Runs trials and sweeps, and diagnoses their failures.
//!
//! Each layer uses only those after it: `harness`, `diagnose` and `follow`, `sweep`, `trial`, `observers`.
#![forbid(unsafe_code)]

pub mod diagnose;
pub mod follow;
#[warn(missing_docs)]
mod harness;
pub mod load;
pub mod observers;
pub mod sweep;
pub mod trace;
pub mod trial;

pub use harness::{Keep, Run, Sweep, Trial};
