//! Rules about clients that are judged from the wire. They are inactive in other trials.
//!
//! A violation is *proved* by requests, responses and the logs. Behaviour with an innocent explanation that the wire
//! cannot rule out is only *suspected*: it is allowed unless the scenario forbids it. Lost writes, phantoms and
//! sequence gaps are found by the usual rules, from the derived history.

mod availability;
pub(crate) mod backlog;
pub(crate) mod causes;
pub(crate) mod consumers;
mod crashes;
mod evictions;
pub(crate) mod invariants;
mod late_failures;
mod migration;
pub(crate) mod owners;
pub(crate) mod producers;
pub(crate) mod progress;
mod quiet;
mod races;
mod refetches;
mod route;
pub(crate) mod stalls;
pub(crate) mod storms;
mod stuck_commits;

/// What cannot be checked in any trial that is judged from the wire.
const UNSEEN: &str = "what clients did with delivered records, whether they were told of failed sends, their \
    timeouts and buffers, and commits without a group member: only requests and responses are visible";
