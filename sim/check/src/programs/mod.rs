//! All that the rules for real programs, which live in `sim-judge`, may know and do.
//!
//! They implement [`Judge`]. They read a trial through [`Observed`], which cannot change the model, and add their
//! findings through a [`Reporter`].

mod explained;
mod observed;
mod reporter;

use std::collections::BTreeMap;

use broker_core::types::NodeId;
use reports::checked::{Checked, Counts};

use crate::Finish;
use crate::history::{At, Listing, Printed};
use crate::scenario::Pipeline;
use crate::verdict::Findings;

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
pub use crate::verdict::Ruling;
pub use explained::{Distinct, Sequence, Step, StepKind};
pub use observed::{Log, Observed, Sent, Share, Stored};
pub use reporter::Reporter;
pub use sim_readers::ids::{Id, field_id, id_with, is_text, json_of};
pub use sim_readers::matcher::{DISTINCTIVE, accepts};

/// Judges pipelines, and explains the findings about real programs.
pub trait Judge: Sync {
    /// The rows that a source or a sink has printed, or what is wrong as the end of a sentence about it.
    fn rows(&self, pipeline: &Pipeline, listing: &Listing) -> Result<Vec<Row>, String>;

    /// Whether a pipeline lacks outputs that may still follow.
    fn awaits_outputs(&self, trial: &Observed<'_>, now: At) -> bool;

    /// Whether a pipeline has lost an input for good, so that waiting for others cannot change the verdict.
    fn has_certain_loss(&self, trial: &Observed<'_>) -> bool;

    /// The servers in which inputs without an output may have ended.
    fn stores_to_search(&self, trial: &Observed<'_>) -> Vec<NodeId>;

    /// Reports what is wrong with the pipelines of a trial that has ended.
    fn check(&self, trial: &Observed<'_>, reporter: &mut Reporter<'_>, end: &Finish<'_>) -> Comparison;

    /// Names what the pipelines and the invariants have compared. An invariant is `None` if its command broke.
    fn checked(&self, trial: &Observed<'_>, counts: &[Counts], invariants: &BTreeMap<usize, Option<bool>>) -> Checked;

    /// Gives the findings their first sentences and witnesses, and lists those that have different causes.
    fn explain(&self, trial: &Observed<'_>, reported: Reported<'_>) -> (Vec<Distinct>, Vec<Sequence>);
}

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

/// The judge of any executable that links `sim-judge`. The simulator does not depend on that crate, but a scenario
/// may have pipelines of simulated workers.
pub struct Linked(pub &'static dyn Judge);

inventory::collect!(Linked);

/// # Panics
/// If none is linked, since the trial's pipelines would go unchecked.
pub(crate) fn linked_judge() -> &'static dyn Judge {
    let linked = inventory::iter::<Linked>().next();
    linked
        .expect("pipelines and real programs need the crate `sim-judge`, which `sim` links")
        .0
}
