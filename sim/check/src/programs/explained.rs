//! Findings about real programs, with their explanations.

use broker_core::types::NodeId;
use sim_events::history::{At, SimTime};

use crate::model::observations::FailedStep;
use crate::verdict::{Check, Finding};

/// The earliest finding with a given cause.
#[derive(Clone, Debug)]
pub struct Distinct {
    /// The finding, with its summary sentence and witness.
    pub finding: Finding,
    /// The witness in structured form.
    pub sequence: Option<Sequence>,
    /// The index of the finding's pipeline.
    pub pipeline: Option<usize>,
    /// The name of the program that is at fault.
    pub program: Option<String>,
    /// The step at which the program failed. `None` if the check alone says what went wrong.
    pub step: Option<FailedStep>,
    /// When `step` failed, or else the time of the finding.
    pub time: SimTime,
    /// Whether any fault had taken effect by `time`.
    pub follows_fault: bool,
    /// The less specific `step` and `follows_fault` that earlier releases reported, if different. Used to match known
    /// findings that those releases recorded.
    pub former: Option<(FailedStep, bool)>,
}

/// The events that led to a finding, which `check` and `at` identify.
#[derive(Clone, Debug)]
pub struct Sequence {
    pub check: Check,
    pub at: At,
    /// One step per witness line, oldest first.
    pub steps: Vec<Step>,
    /// The finding's first sentence, of at most 40 words.
    pub headline: String,
    /// The full text that was prepended to the finding's evidence.
    pub lead: Option<String>,
}

/// One event in a [`Sequence`].
#[derive(Clone, Debug)]
pub struct Step {
    /// The step's time. For a line of program output, only `at.time` is meaningful.
    pub at: At,
    pub kind: StepKind,
    /// The node on which the step happened, or the sender of a message.
    pub node: Option<NodeId>,
    /// The receiver of a message, and a short label for its arrow in a diagram.
    pub arrow: Option<(NodeId, String)>,
    /// A full sentence.
    pub text: String,
}

/// The kind of a step. Steps within the same microsecond are sorted in this order.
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
    /// A fault or a process began or ended.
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

    /// Turns this step into a message to `receiver`.
    pub fn to(mut self, receiver: NodeId, label: String) -> Step {
        self.arrow = Some((receiver, label));
        self
    }
}
