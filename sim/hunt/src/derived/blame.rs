//! Which kind of derived fault led to a finding.

use super::kinds::Kind;
use super::{Derived, Search};

impl Search {
    /// The kind of the attempt that the trial's fault at index `fault` belongs to. For `None`, the kind of an attempt
    /// that only changes the input.
    pub fn kind_of(&self, derived: &Derived, fault: Option<usize>) -> Option<&'static str> {
        let mut attempts = derived.groups.iter().flatten();
        let attempt = match fault {
            Some(fault) => attempts.find(|attempt| derived.owners.get(fault) == Some(attempt)),
            None => attempts.find(|attempt| self.attempts[**attempt].faults.is_empty()),
        };
        Some(self.attempts[*attempt?].kind.name())
    }
}

/// A sort key for findings by their fault: no fault first, then the derived kinds from common to rare, then scripted
/// and drawn faults.
pub fn rarity(fault: Option<&str>) -> u32 {
    let Some(name) = fault else { return 0 };
    1 + Kind::ALL.iter().take_while(|kind| kind.name() != name).count() as u32
}
