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

pub(crate) use crate::model::disturbances::{Cause, Disturbance, slack};
pub(crate) use crate::model::external::routine::{GRACE_PERIOD, RoutineErrors};
pub(crate) use crate::model::external::wording::Wording;
pub(crate) use crate::model::external::{
    AppendedRecord, Call, Delivery, Ending, Handling, Incident, ListedRequest, Operation, PipelineState, Progress,
    Records, RequestPeriod, Row, Shortfall,
};
pub(crate) use crate::model::observations::{Deviation, FailedStep, Observations};
pub(crate) use crate::model::share::Ending as ShareEnding;
pub(crate) use crate::model::witness::{Evidence, Line, PendingWitness, Subject};
pub(crate) use crate::outputs::{Matched, Obligation, OutputOutcome, Service};
pub(crate) use crate::readers::ids::{Id, field_id, id_with, is_text, json_of};
pub(crate) use crate::readers::matcher::{MIN_RELIABLE_LEN, accepts};
pub(crate) use crate::verdict::Classification;
use crate::verdict::Findings;
pub use explained::{Distinct, Sequence, Step, StepKind};
pub(crate) use observed::{Log, Observed, Share};
pub(crate) use reporter::Reporter;

/// The result of comparing the pipelines' inputs and outputs.
#[derive(Default)]
pub(crate) struct Comparison {
    /// The counts of each pipeline, in order.
    pub counts: Vec<Counts>,
    /// Messages about what could not be checked.
    pub unchecked: Vec<String>,
    /// The assumptions that the verdict relies on.
    pub warnings: Vec<String>,
    /// The reason why the comparison is not enough for a pass, if it is not.
    pub undecided: Option<String>,
}

/// The findings that the rules have reported, and the programs' output.
pub(crate) struct Reported<'a> {
    pub findings: &'a mut Findings,
    pub observations: &'a Observations,
    pub pending_witnesses: &'a [PendingWitness],
    pub output: &'a [Printed],
}

/// Adds a summary sentence and a witness to each finding, and lists one finding per distinct cause.
pub(crate) fn explain(trial: &Observed<'_>, reported: Reported<'_>) -> (Vec<Distinct>, Vec<Sequence>) {
    let distinct = distinct::list(
        trial,
        reported.observations,
        reported.pending_witnesses,
        reported.output,
    );
    let sequences = sequence::explain(trial, reported.pending_witnesses, reported.output, reported.findings);
    (distinct, sequences)
}
