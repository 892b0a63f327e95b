//! The event loop of a trial ([`world`]) and the application code that runs in it ([`program`]).
//!
//! Internal to Trial: depend on `sim`, which re-exports what is stable.
#![forbid(unsafe_code)]

mod address;
mod codec_time;
pub mod gauge;
pub mod panics;
pub mod program;
pub mod running;
pub mod traced;
pub mod world;

use sim_history::{clocks, history, mark, words};
use sim_scenario::{faults, nemesis, scaled, scenario};
