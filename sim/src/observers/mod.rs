//! Observers that measure a trial without judging it.

pub mod journey;
pub mod metrics;
pub mod reached;
