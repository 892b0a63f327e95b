//! Observers that measure a trial without judging it.

pub(crate) mod activity;
pub(crate) mod causes;
pub mod journey;
pub mod metrics;
pub mod observation;
pub mod reached;
pub(crate) mod timeline;
