//! The simulated world of Trial: network, disks, clocks, hardware and programs around the machines of
//! `broker-core`, with faults, a history, checkers, and the `trial` command.
//!
//! A run goes scenario file + seed → [`scenario::Scenario`] → fault plan ([`faults`], [`nemesis`]) → [`world`] →
//! [`history`] → [`check`] → record. [`trial`] is one such run, [`sweep`] many of them;
//! `command` is what a person types.
//!
//! The feature `command` (on by default) is the `trial` program, `plots` draws; a crate with programs of its own needs
//! neither.
#![forbid(unsafe_code)]

pub mod capacity;
#[cfg(feature = "command")]
pub mod command;
pub mod journey;
mod load;
pub mod metrics;
pub mod outcome;
pub mod reached;
pub mod sweep;
pub mod trial;

pub use sim_check as check;
pub use sim_history::{history, units, verdict};
use sim_history::{mark, words};
pub use sim_scenario::{faults, nearest, nemesis, toml_file};
pub use sim_world::{gauge, panics, program, world};
use sim_world::{running, traced};

/// Scenarios, and the files that they are read from.
pub mod scenario {
    pub use sim_scenario::scenario::*;

    pub use crate::load::{files, shipped};
}
