//! The executors of real programs: in virtual time, in real time, and on real Kafka nodes.
//!
//! [`programs`] loads a scenario and builds its commands, with those of its `databases`, `containers` and `builtin`
//! hosts. [`portable`] keeps this machine's paths and the user's secrets out of what is written.
#![forbid(unsafe_code)]

pub mod builtin;
pub mod containers;
pub mod databases;
pub mod docker;
mod error;
pub mod executors;
pub mod gateway;
pub mod http;
mod identify;
pub mod images;
pub mod kafka;
pub mod portable;
pub mod programs;
mod security;
pub mod temporary;

use sim_runner::trial as runner;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;
use sim_world::world::external::{Gateway, Site};

pub use error::LoadError;

/// The recording in a trial's folder.
pub const RECORDING: &str = "traffic.bin";

/// Runs one trial with real clients, or its replay, on this thread. `scenario` is the case of the seed.
pub fn run(scenario: &Scenario, seed: u64, site: &Site, gateway: &mut dyn Gateway, wanted: Wanted<'_>) -> Outcome {
    runner::run_real(scenario, seed, site, gateway, wanted, identify::identify)
}
