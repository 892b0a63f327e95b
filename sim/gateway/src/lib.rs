//! The real world of `trial serve` and `trial exec`: sockets, the real clock and child processes.
//!
//! One thread, the [`reactor`], owns them all. The world runs on another, inside the simulator, and reaches it through a
//! [`Paced`] gateway. A [`Recorder`] stores what arrives, and a [`Replayer`] hands that to a world again.
//!
//! Internal to Trial: depend on `sim`, which re-exports what is stable.
#![forbid(unsafe_code)]
#![expect(clippy::disallowed_types, reason = "this crate is where real time enters a trial")]

mod connection;
pub mod control;
mod listener;
mod pacing;
mod process;
mod reactor;
mod recording;
mod tail;

pub use pacing::Paced;
pub use process::{Command, Echo};
pub use reactor::{Addresses, Options, Reactor, Stop};
pub use recording::{Header, Recorder, Replayer};
