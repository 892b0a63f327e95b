//! The real world of `trial serve` and `trial exec`: sockets, child processes and their clock.
//!
//! In real time one thread, the [`reactor`], owns them all. The world runs on another, inside the simulator, and
//! reaches it through a [`Paced`] gateway. In [`virtual_time`] the world's own thread runs the processes under a
//! supervisor. A [`Recorder`] stores what arrives, and a [`Replayer`] hands that to a world again.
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
pub use command::{Addresses, Command, Echo, SEED_VARIABLE, SHORTEST_SECRET_IN_LISTING, Secrets, Watch};
pub use container::{Container, Mount, MountSource};
pub use pacing::Paced;
pub use reactor::{Options, Reactor, Stop};
pub use recording::{Header, Recorder, Replayer};
