//! Judges the pipelines of real programs, and explains their findings.
//!
//! These rules read a trial through [`Observed`], which cannot change the model, and add their findings through a
//! [`Reporter`].

pub(crate) mod checked;
pub mod contents;
mod distinct;
mod explained;
pub(crate) mod listings;
pub mod names;
mod observed;
pub(crate) mod pipelines;
mod reporter;
pub mod rows;
mod sequence;
mod standstill;

use reports::checked::Counts;
use sim_events::history::Printed;

pub use crate::model::disturbances::{Cause, Disturbance, slack};
pub use crate::model::external::routine::{AFTERMATH, Routine};
pub use crate::model::external::wording::Wording;
pub use crate::model::external::{
    Assignment, Call, Calls, Claim, Claims, Cursor, Delivery, DiskDamage, Ending, Handling, Incident, ListedRequest,
    Operation, Pipelined, Progress, Reads, Records, Reset, Row, Shortfall, Spell, Traced,
};
pub use crate::model::share::Ending as ShareEnding;
pub use crate::model::sightings::{Deviation, FailedStep, Sightings};
pub use crate::model::witness::{Draft, Evidence, Line, Subject};
pub use crate::outputs::{Duty, Fate, Matched, Service};
pub use crate::readers::ids::{Id, field_id, id_with, is_text, json_of};
pub use crate::readers::matcher::{DISTINCTIVE, accepts};
use crate::verdict::Findings;
pub use crate::verdict::Ruling;
pub use explained::{Distinct, Sequence, Step, StepKind};
pub use observed::{Log, Observed, Sent, Share, Stored};
pub use reporter::Reporter;

/// What came of comparing the inputs and outputs of the pipelines.
#[derive(Default)]
pub struct Comparison {
    /// For each pipeline.
    pub counts: Vec<Counts>,
    /// What could not be checked.
    pub unchecked: Vec<String>,
    /// What the verdict assumes.
    pub warnings: Vec<String>,
    /// Why what was checked does not amount to a pass.
    pub undecided: Option<String>,
}

/// What the rules have reported, and what the programs have printed.
pub struct Reported<'a> {
    pub findings: &'a mut Findings,
    pub sightings: &'a Sightings,
    pub drafts: &'a [Draft],
    pub output: &'a [Printed],
}

/// Gives the findings their first sentences and witnesses, and lists those that have different causes.
pub(crate) fn explain(trial: &Observed<'_>, reported: Reported<'_>) -> (Vec<Distinct>, Vec<Sequence>) {
    let distinct = distinct::list(trial, reported.sightings, reported.drafts, reported.output);
    let sequences = sequence::explain(trial, reported.drafts, reported.output, reported.findings);
    (distinct, sequences)
}
