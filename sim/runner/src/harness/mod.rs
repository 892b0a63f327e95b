//! [`Trial`]: runs a user's programs and checks from a Rust test.

mod builder;
mod diagnosing;
mod following;
mod results;
mod run;
mod trace_file;
mod verify;

pub use builder::{Keep, Trial};
pub use results::{Run, Sweep};
