//! `trial drill`: tries the standard failures on a cluster, and verifies a cure for each weakness.
//!
//! ```text
//! scenario ─▶ layout ─▶ failures ─▶ representatives ─▶ a case ─▶ trial ─▶ judge ─▶ results ─▶ output, runbook
//!                                          ▲                                 │
//!                                          └───── operations ◀── causes ◀────┘
//! ```
//!
//! Each case is an ordinary scenario, and the caller runs the trials. `docs/drill.md` says what users see.
#![forbid(unsafe_code)]

mod assumed;
mod attempt;
mod baseline;
mod case;
mod causes;
mod classes;
mod clients;
mod coordinators;
mod cure;
mod defaults;
mod described;
mod disk_model;
mod disks;
mod failure;
mod faults;
mod judge;
mod kind;
mod layout;
mod live;
mod load;
mod migration;
pub mod mutate;
pub mod operation;
mod origins;
pub mod output;
mod peak;
mod placement;
mod plan;
mod prerequisites;
mod present;
mod procedures;
pub mod remedies;
pub mod results;
mod risks;
mod run;
pub mod runbook;
mod scope;
pub mod stored;
#[cfg(test)]
mod testing;
mod timing;
mod treatment;

pub use attempt::{Purpose, Trials};
pub use kind::Kind;
pub use plan::Options;
pub use run::{Drill, DrillError};
