//! Requests and responses for cluster management and log access. Group messages are in `groups`.

mod controller;
mod fetch;
mod produce;
mod quorum;
mod topics;

pub use controller::*;
pub use fetch::*;
pub use produce::*;
pub use quorum::*;
pub use topics::*;

pub use crate::config::IsolationLevel;
