//! Sends the same seeded requests to Apache Kafka and to `trial serve`, and compares the responses.
//!
//! A [`Sequence`] is a list of steps. Each step builds its requests from its seed and from the cluster's responses so
//! far, so any subset of the steps is also a valid sequence, as shrinking requires. Running a sequence on a [`Cluster`]
//! gives normalized [`Exchange`]s, which are compared with those of another cluster or with a [`recording`].
#![expect(clippy::disallowed_types, reason = "the clusters run in real time")]

mod batch;
mod cluster;
mod compare;
mod dice;
mod normalize;
pub mod recording;
mod run;
mod steps;
mod tree;

pub use cluster::{Cluster, Versions};
pub use compare::{Counters, Difference, differences, in_parallel, shrink};
pub use run::Exchange;
pub use steps::Sequence;
