//! [`Trial`]: runs a user's programs and checks from a Rust test.

mod diagnosing;
mod following;
mod own;
mod results;
mod run;
mod trace_file;
mod verify;

pub use own::{Keep, Trial};
pub use results::{Run, Sweep};
