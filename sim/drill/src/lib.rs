//! `trial drill`: tries the standard failures on a cluster, and verifies a cure for each weakness.
//!
//! ```text
//! scenario ─▶ layout ─▶ failures ─▶ a case for each ─▶ trial ─▶ judge ─▶ results ─▶ output
//!                                          ▲                      │
//!                                          └─── cures ◀── causes ─┘
//! ```
//!
//! Each case is an ordinary scenario, and the caller runs the trials. `docs/drill.md` says what users see.
#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "its items are public only for `sim-command`")]

mod baseline;
mod case;
mod causes;
mod cure;
mod failure;
mod faults;
mod judge;
mod kind;
mod layout;
mod load;
pub mod output;
pub mod results;
mod run;
pub mod stored;
mod timing;
mod treatment;

pub use kind::Kind;
pub use run::{Drill, DrillError, Options, Purpose, Trials};
