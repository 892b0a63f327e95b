//! From the text of a scenario file to a [`scenario::Scenario`] and its fault plan. This crate reads no files.
//!
//! Internal to Trial: depend on `sim`, which re-exports what is stable.
#![forbid(unsafe_code)]

pub mod faults;
pub mod nearest;
pub mod nemesis;
pub mod scaled;
pub mod scenario;
pub mod secrets;
pub mod toml_file;

use sim_history::{history, units, verdict};

/// Scenario files that are linked into the executable: the name and text of each, sorted by name.
pub struct Embedded(pub &'static [(&'static str, &'static str)]);

inventory::collect!(Embedded);
