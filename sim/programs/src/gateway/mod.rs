//! Connects the simulated world to real sockets, child processes and their clock, for `serve` and `run --exec`.
//!
//! In real time, one thread, the [`reactor`], owns all sockets and processes. The world runs on another thread, inside
//! the simulator, and reaches the reactor through a [`Paced`] gateway. In [`virtual_time`], the world's own thread runs
//! the processes under a supervisor. A [`Recorder`] stores all arrivals, and a [`Replayer`] feeds them to a world
//! again.
#![expect(clippy::disallowed_types, reason = "this crate is where real time enters a trial")]

mod channel;
mod clock;
mod command;
mod connection;
mod container;
pub mod control;
pub mod expand;
mod lifecycle;
mod lines;
mod listener;
mod pacing;
mod process;
mod reactor;
mod recording;
mod server;
mod tail;
#[cfg(virtual_time)]
pub mod virtual_time;

pub use crate::security::{Entropy, Files, Realm};
pub use command::{Addresses, Command, Echo, MIN_SECRET_LEN_IN_LISTING, SEED_VARIABLE, Secrets, Watch};
pub use container::{Container, Mount, MountSource};
pub use pacing::Paced;
pub use reactor::{Options, Reactor, Stop};
pub use recording::{Header, Recorder, Replayer};
