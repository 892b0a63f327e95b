//! The messages whose newest versions `kafka-protocol` lacks, because it is generated from Kafka 4.1.
#![allow(missing_docs, reason = "the fields are those of Kafka's schemas")]

mod encoding;
mod share_clients;
pub mod share_state;
mod topic;

pub use share_clients::*;
pub use topic::Topic;
