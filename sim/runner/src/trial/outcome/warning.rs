//! Warnings about what a trial did not test.

use core::fmt;

use reports::details::NO_CONTRACT;
use sim_world::world::{ColdStart, MissingFeatureWarning};

use super::OVER_BUDGET;
use super::unenforced::Unenforced;

/// A reason why a passing verdict proves less than it appears to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Warning {
    /// A planned fault took no effect.
    IdleFault(IdleFault),
    /// No client relied on any of Kafka's guarantees, so none could be violated.
    NoContract,
    /// The named consumers received nothing.
    NotConsumed(String),
    /// More replicas lost records at once than `min.insync.replicas` covers. The text says when and where.
    OverBudget(String),
    /// The text names something that the checks could not observe.
    NotChecked(String),
    /// The scenario forbids or bounds a check that cannot find anything.
    Unenforced(Unenforced),
    /// A real client asked for something that the cluster does not have.
    Absent(MissingFeatureWarning),
    /// The load began before its consumers were ready, despite `warm_start`.
    ColdStart(ColdStart),
    /// An admin command failed, fully or partly. The text says which command, and why.
    FailedCommand(String),
    /// A pipeline's inputs left its main path, or rows left its sink.
    Pipeline(String),
}

/// A fault that never began, or that began and touched nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IdleFault {
    /// The fault's description, with the actual nodes and time in this trial.
    pub name: String,
    /// The fault's description as planned. For a fixed fault, this is the same for every seed.
    pub planned: String,
    /// False if a limit ended the trial before the fault was due.
    pub is_reached: bool,
}

impl Warning {
    pub(crate) fn idle_fault(&self) -> Option<&IdleFault> {
        match self {
            Warning::IdleFault(fault) => Some(fault),
            _ => None,
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::IdleFault(fault) if fault.is_reached => write!(f, "{fault} took no effect"),
            Warning::IdleFault(fault) => fault.fmt(f),
            Warning::NoContract => f.write_str(NO_CONTRACT),
            Warning::NotConsumed(name) => write!(f, "nothing was consumed by {name}, although records were sent"),
            Warning::OverBudget(how) => write!(f, "{OVER_BUDGET} {how}"),
            Warning::NotChecked(what) => write!(f, "not checked: {what}"),
            Warning::Unenforced(unenforced) => unenforced.fmt(f),
            Warning::Absent(absence) => absence.fmt(f),
            Warning::ColdStart(start) => start.fmt(f),
            Warning::FailedCommand(sentence) | Warning::Pipeline(sentence) => f.write_str(sentence),
        }
    }
}

impl fmt::Display for IdleFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.is_reached { "" } else { " (not reached)" };
        write!(f, "{}{suffix}", self.name)
    }
}
