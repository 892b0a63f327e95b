//! The protocol messages of share groups. Unlike the types in `kafka-protocol`, they reuse structs across APIs.

mod encoding;
mod share_clients;
pub mod share_state;
mod topic;

pub use share_clients::*;
pub use topic::Topic;
