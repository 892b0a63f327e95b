//! What the checkers found, and what follows from it.

use crate::history::At;

mod caught;
mod checks;
mod clause;
mod findings;
mod unit;
mod way_out;
mod weakness;

pub use caught::{CAUGHT, Caught};
pub use checks::title;
pub use checks::{Check, readable};
pub use clause::Clause;
pub use findings::{Count, Findings};
pub use reports::verdict::Word;
pub use unit::Unit;
pub use way_out::{cause_of, way_out_of, with_way_out};
pub use weakness::Weakness;

/// Whether a finding is a violation, is allowed, or could not be decided.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ruling {
    /// A guarantee was broken.
    Violation,
    /// The contract allows it, for this reason. [`Finding::clause`] names the clause.
    Allowed(String),
    /// It cannot be decided, for this reason.
    Unknown(String),
}

/// One finding of one check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    /// The check that reported the finding.
    pub check: Check,
    /// Whether the finding is a violation.
    pub ruling: Ruling,
    /// The clause that allows it. `None` for other rulings, and for a user-defined reason.
    pub clause: Option<Clause>,
    /// The kind of finding, without ids, offsets or times, so that similar findings can be grouped.
    pub shape: String,
    /// One sentence with the details, such as the record's id, partition and offset.
    pub evidence: String,
    /// When it happened, even if it was judged only at the end of the trial.
    pub at: At,
    /// The events that show it, oldest first: at most eight, unless it is about real programs.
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
