//! Schemas, and records in the wire format of Confluent's Schema Registry: a zero byte, the schema id, and the payload.
//!
//! A [`Registry`] is a plain value. The same registrations in the same order give the same ids, so the gateway, the
//! checks and a replay each keep their own copy. Inside Trial, records of every format are represented as JSON.
//!
//! Only the `trial` command enables the `formats` feature. Without it, the format libraries are not compiled and every
//! registration fails.
#![forbid(unsafe_code)]

mod codec;
#[cfg(feature = "formats")]
mod formats;
mod registry;
#[cfg(feature = "formats")]
pub mod rest;
mod schema;
#[cfg(test)]
mod tests;

pub use registry::{Registry, Serializer};
pub use schema::{Format, Reference, Registration};
