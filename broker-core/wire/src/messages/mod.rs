//! The messages of share groups. Unlike the types of `kafka-protocol`, they share the parts that they have in common.

mod encoding;
mod share_clients;
pub mod share_state;
mod topic;

pub use share_clients::*;
pub use topic::Topic;
