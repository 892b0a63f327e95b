//! Many trials: one engine for the `trial` command and for a user's tests.
//!
//! `engine` has an `executor` run trials on a `pool` of threads, folds each [`Outcome`](crate::Outcome) into a `tally`,
//! and has `keep` write their files. `summary` turns a tally into a row of the report, `failures` lists what failed,
//! and `story` describes a single trial.

// A library without the command uses a part of it.
#![cfg_attr(not(feature = "command"), allow(dead_code))]

pub mod capacity;
pub(crate) mod engine;
pub(crate) mod executor;
pub(crate) mod failures;
mod judge;
pub(crate) mod keep;
pub(crate) mod pool;
pub(crate) mod seed;
pub(crate) mod story;
pub(crate) mod summary;
pub(crate) mod tally;

pub use judge::{Came, Ruled, judge};
