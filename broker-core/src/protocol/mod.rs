//! The protocol between nodes: requests, responses, error codes and record batches.
//!
//! Messages are Rust values with Kafka's names and fields; record batches are Kafka's bytes. A message
//! knows its [size on the wire](Request::wire_size), so that a host can charge bandwidth for it.

pub(crate) mod access;
mod acls;
mod admin;
mod api;
mod api_versions;
#[cfg(test)]
pub mod arbitrary;
pub mod consumer_protocol;
mod declaration;
pub mod groups;
mod hashing;
mod inspection;
mod key_hash;
pub mod messages;
pub mod murmur2;
mod quotas;
mod reassignments;
pub mod record_batch;
mod share_fetch;
mod share_groups;
mod share_state;
mod transactions;
pub mod varint;
mod wire_size;

pub use crate::types::error;
pub use acls::*;
pub use admin::*;
pub use api::{ApiKey, EnvelopeRequest, EnvelopeResponse, Request, Response};
pub use api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
pub(crate) use declaration::{Api, Route};
pub use error::ErrorCode;
pub use groups::*;
pub use inspection::*;
pub use messages::*;
pub use quotas::*;
pub use reassignments::*;
pub use record_batch::{
    BatchBuilder, Codecs, Compacted, CorruptBatch, Decoded, EndTxnMarker, Header, Record, RecordBatch, RecordView,
};
pub use share_fetch::*;
pub use share_groups::*;
pub use share_state::*;
pub use transactions::*;
