//! The catalogue of checks, their findings, and the contract that decides which findings are allowed.

use crate::history::At;

mod advice;
mod catalogue;
mod caught;
mod clause;
mod findings;
mod unit;
mod weakness;

pub use advice::{advice_for_error, cause_of, with_advice};
pub use catalogue::title;
pub use catalogue::{Check, readable};
pub use caught::{QUIRK_CHECKS, QuirkCheck};
pub use clause::Clause;
pub use findings::{Count, Findings};
pub use reports::verdict::Word;
pub use unit::Unit;
pub use weakness::Weakness;

/// Whether a finding is a violation, is allowed, or could not be decided.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ruling {
    /// A guarantee was broken.
    Violation,
    /// The contract allows the finding, for the given reason. [`Finding::clause`] names the clause.
    Allowed(String),
    /// The finding cannot be decided, for the given reason.
    Unknown(String),
}

/// One finding of one check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    /// The check that reported the finding.
    pub check: Check,
    /// Whether the finding is a violation.
    pub ruling: Ruling,
    /// The clause that allows the finding. `None` if it is not allowed, or is allowed for a user-defined reason.
    pub clause: Option<Clause>,
    /// The kind of finding, without ids, offsets or times, so that similar findings can be grouped.
    pub shape: String,
    /// One sentence with the details, such as the record's id, partition and offset.
    pub evidence: String,
    /// When the problem happened, even if it was only detected at the end of the trial.
    pub at: At,
    /// The events that demonstrate the finding, oldest first. There are at most eight, except in findings about real
    /// programs.
    pub witness: Vec<String>,
}

impl Finding {
    /// The check's id and the finding's shape. Failures with the same cause have the same signature.
    #[must_use]
    pub fn signature(&self) -> String {
        if self.shape.is_empty() {
            return self.check.id().to_owned();
        }
        format!("{}: {}", self.check.id(), self.shape)
    }
}
