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

#[cfg(feature = "command")]
pub mod command;
mod harness;
mod load;
mod observers;
mod runner;
pub mod sweep;

pub use observers::{journey, metrics, reached};
pub use runner::outcome;
pub use sim_check as check;
pub use sim_history::{history, units, verdict};
use sim_history::{mark, words};
pub use sim_scenario::{faults, nearest, nemesis, toml_file};
pub use sim_world::{gauge, panics, program, world};
use sim_world::{running, traced};
pub use sweep::capacity;

/// Scenarios, and the files that they are read from.
pub mod scenario {
    pub use sim_scenario::scenario::*;

    pub use crate::load::{files, shipped};
}

/// One trial: a scenario and a seed in, a verdict and a record out.
pub mod trial {
    pub use crate::harness::{Keep, Run, Sweep, Trial};
    pub use crate::runner::{
        Happened, History, HistoryEvent, Judgement, Outcome, Partition, Read, Sent, Verdict, View, Wanted, Word,
        Worked, follow, run, run_with_leak,
    };
}
