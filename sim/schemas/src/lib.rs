//! Schemas, and records in the framing of Confluent's Schema Registry: a zero, the schema's id, and the payload.
//!
//! A [`Registry`] is a plain value. The same registrations in the same order give the same ids, so the gateway, the
//! checks and a replay each keep their own. Records are JSON on Trial's side, whatever their format.
//!
//! Only the `trial` command enables `formats`. Without it no library of a format is compiled, and no schema registers.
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
