//! Kafka's wire protocol, translated to and from the messages of `broker-core`.
//!
//! A [`Session`] serves one connection. It takes request frames and the core's responses, and yields the core's requests
//! and response frames. It has no socket and no clock, so a recorded run replays through it exactly.
//!
//! The core has one version of each API, with topic ids and one key per request. The modules in `apis` bridge the rest:
//! topic names, batched keys, old versions, and what needs no broker state.
#![forbid(unsafe_code)]
#![cfg_attr(
    not(feature = "apis"),
    allow(dead_code, reason = "only the APIs read the catalog and make plans")
)]

mod absences;
#[cfg(feature = "apis")]
mod apis;
#[cfg(feature = "apis")]
mod bounded;
mod catalog;
#[cfg(feature = "apis")]
pub mod messages;
mod need;
#[cfg(feature = "apis")]
mod old_versions;
mod plan;
mod session;
#[cfg(test)]
mod tests;

pub use absences::{Absence, Absences};
#[cfg(feature = "apis")]
pub use apis::{APIS, served_versions};
#[cfg(feature = "apis")]
pub use bounded::MAX_FIELDS;
pub use catalog::Catalog;
#[cfg(feature = "apis")]
pub use old_versions::OldVersion;
pub use plan::{Context, MAX_KEYS, Refusal};
pub use session::{Action, Session};
