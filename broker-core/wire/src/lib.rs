//! Kafka's wire protocol, translated to and from the messages of `broker-core`.
//!
//! A [`Session`] serves one connection. It takes request frames and the core's responses, and yields the core's requests
//! and response frames. It has no socket and no clock, so a recorded run replays through it exactly.
//!
//! The core has a single version of each API, which uses topic ids and takes one key (group, transaction, …) per
//! request. The modules in `apis` handle everything else: topic names, requests with several keys, old versions, and
//! APIs that need no broker state.
#![forbid(unsafe_code)]
#![cfg_attr(
    not(feature = "apis"),
    allow(dead_code, reason = "only the APIs read the catalog and make plans")
)]

#[cfg(feature = "apis")]
mod apis;
#[cfg(feature = "apis")]
mod bounded;
mod catalog;
#[cfg(feature = "apis")]
pub mod messages;
mod missing_features;
mod need;
#[cfg(feature = "apis")]
mod old_versions;
mod plan;
mod session;
#[cfg(test)]
mod tests;

#[cfg(feature = "apis")]
pub use apis::{APIS, served_versions};
#[cfg(feature = "apis")]
pub use bounded::MAX_FIELDS;
pub use catalog::Catalog;
pub use missing_features::{MissingFeatureWarning, MissingFeatures};
#[cfg(feature = "apis")]
pub use old_versions::OldVersion;
pub use plan::{Context, MAX_KEYS, Refusal};
pub use session::{Action, Session};
