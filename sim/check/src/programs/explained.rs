//! Findings about real programs, as a [`Judge`](super::Judge) explains them.

use broker_core::types::NodeId;
use sim_events::history::{At, SimTime};

use crate::model::sightings::FailedStep;
use crate::verdict::{Check, Finding};

/// The earliest finding of one cause.
#[derive(Clone, Debug)]
pub struct Distinct {
    /// With its first sentence and its witness.
    pub finding: Finding,
    /// That witness as values.
    pub sequence: Option<Sequence>,
    /// The index of its pipeline.
    pub pipeline: Option<usize>,
    /// The name of the program that is at fault.
    pub program: Option<String>,
    /// `None` if the check itself says what went wrong.
    pub step: Option<FailedStep>,
    /// When that step failed, or else the time of the finding.
    pub time: SimTime,
    /// Whether any fault had taken effect by then.
    pub follows_fault: bool,
    /// What earlier releases had as `step` and `follows_fault`, if that step was wider.
    pub former: Option<(FailedStep, bool)>,
}

/// The steps of the finding of `check` at `at`, oldest first.
#[derive(Clone, Debug)]
pub struct Sequence {
    /// The finding's check.
    pub check: Check,
    /// The finding's time.
    pub at: At,
    /// One for each line of its witness.
    pub steps: Vec<Step>,
    /// The finding's first sentence, of at most 40 words.
    pub headline: String,
    /// All that was put before the finding's evidence.
    pub lead: Option<String>,
}

/// One observation.
#[derive(Clone, Debug)]
pub struct Step {
    /// When. A line of output has only a time.
    pub at: At,
    /// What it is.
    pub kind: StepKind,
    /// Where it happened, or the sender of a message.
    pub node: Option<NodeId>,
    /// The receiver of a message, and a few words for its arrow.
    pub arrow: Option<(NodeId, String)>,
    /// A whole sentence.
    pub text: String,
}

/// The kinds of steps, in the order that they have within one microsecond.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StepKind {
    /// Records or a late response reached a program.
    Response,
    /// A call ended with an error, or without a response.
    Failure,
    /// A program printed a line.
    Output,
    /// A program sent a request.
    Request,
    /// A fault began or ended, or a process did.
    Fault,
    /// Anything else.
    Note,
}

impl Step {
    /// A step without an arrow.
    pub fn new(at: At, kind: StepKind, node: Option<NodeId>, text: String) -> Step {
        Step {
            at,
            kind,
            node,
            arrow: None,
            text,
        }
    }

    /// The same as a message to `receiver`.
    pub fn to(mut self, receiver: NodeId, label: String) -> Step {
        self.arrow = Some((receiver, label));
        self
    }
}
