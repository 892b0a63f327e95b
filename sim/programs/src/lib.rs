//! The executors of real programs: in virtual time, in real time, and on real Kafka nodes.
//!
//! [`programs`] loads a scenario and builds its commands, including those for its `databases`, `containers` and
//! `builtin` programs. [`portable`] keeps this machine's paths and the user's secrets out of the files that Trial
//! writes.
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
pub mod temp_space;

use sim_runner::trial::{Outcome, Wanted, run_real};
use sim_scenario::scenario::Scenario;
use sim_world::world::external::{Gateway, GatewayLocation};

pub use error::LoadError;

/// The file name of the traffic recording in a trial's folder.
pub const RECORDING: &str = "traffic.bin";

/// Runs or replays one trial with real clients, on this thread. `scenario` is the concrete case for `seed`.
pub fn run(
    scenario: &Scenario,
    seed: u64,
    location: &GatewayLocation,
    gateway: &mut dyn Gateway,
    options: Wanted<'_>,
) -> Outcome {
    run_real(scenario, seed, location, gateway, options, identify::identify)
}
