//! Runs many trials, for both the `trial` command and a user's tests.
//!
//! `engine` has an `executor` run trials on a `pool` of threads, folds each [`Outcome`](crate::trial::Outcome) into
//! `counters`, and has `keep` write their files. `summary` turns the counters into a row of the report, `failures`
//! lists what failed, and `describe` formats a single trial.

pub mod accepting;
pub mod capacity;
pub mod counters;
pub mod demands;
pub mod describe;
pub mod engine;
pub mod executor;
pub mod failures;
pub mod identity;
pub mod keep;
pub mod pool;
pub mod seed;
pub mod summary;
pub mod wall;
