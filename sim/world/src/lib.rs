//! The event loop of a trial ([`world`]) and the application code that runs in it ([`program`]).
#![forbid(unsafe_code)]

mod address;
mod codec_time;
pub mod gauge;
pub mod panics;
#[warn(missing_docs)]
pub mod program;
pub mod running;
pub mod traced;
pub mod world;
