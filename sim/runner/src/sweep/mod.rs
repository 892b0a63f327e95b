//! Many trials: one engine for the `trial` command and for a user's tests.
//!
//! `engine` has an `executor` run trials on a `pool` of threads, folds each [`Outcome`](crate::Outcome) into a `tally`,
//! and has `keep` write their files. `summary` turns a tally into a row of the report, `failures` lists what failed,
//! and `story` describes a single trial.

pub mod accepting;
pub mod capacity;
pub mod demands;
pub mod engine;
pub mod executor;
pub mod failures;
pub mod identity;
pub mod keep;
pub mod pool;
pub mod seed;
pub mod story;
pub mod summary;
pub mod tally;
pub mod wall;
