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

/// How a check ruled on a finding.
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
    /// The check.
    pub check: Check,
    /// Its ruling.
    pub ruling: Ruling,
    /// The clause that allows it. `None` for other rulings, and for a user-defined reason.
    pub clause: Option<Clause>,
    /// What the finding has in common with others of its kind, for grouping: no ids, no offsets, no times.
    pub shape: String,
    /// One sentence of evidence: uid, partition, offset, clause.
    pub evidence: String,
    /// When it happened, even if it was judged only at the end of the trial.
    pub at: At,
    /// The events that show it, oldest first: at most eight, unless it is about real programs.
    pub witness: Vec<String>,
}

impl Finding {
    /// Check and shape: equal for failures of one cause.
    #[must_use]
    pub fn signature(&self) -> String {
        if self.shape.is_empty() {
            return self.check.id().to_owned();
        }
        format!("{}: {}", self.check.id(), self.shape)
    }
}
