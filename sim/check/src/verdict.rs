//! Rulings as rules pass them around. They become sentences only in a [`Finding`].

use core::fmt::Display;

pub(crate) use sim_history::verdict::{Ruling as Worded, *};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Ruling {
    Violation,
    /// With what is particular to the finding, if anything.
    Allowed(Clause, Option<String>),
    /// It cannot be decided, for this reason.
    Unknown(String),
}

impl Ruling {
    /// Allows a finding. `detail` goes in front of the clause's sentence.
    pub fn allowed(clause: Clause, detail: impl Display) -> Ruling {
        Ruling::Allowed(clause, Some(detail.to_string()))
    }

    pub fn clause(&self) -> Option<Clause> {
        match self {
            Ruling::Allowed(clause, _) => Some(*clause),
            Ruling::Violation | Ruling::Unknown(_) => None,
        }
    }

    /// This ruling, or the next if this is a violation.
    pub fn or_else(self, next: impl FnOnce() -> Ruling) -> Ruling {
        if self == Ruling::Violation { next() } else { self }
    }

    /// The first of these rulings that is no violation.
    pub fn any(rulings: impl IntoIterator<Item = Ruling>) -> Ruling {
        rulings
            .into_iter()
            .find(|ruling| *ruling != Ruling::Violation)
            .unwrap_or(Ruling::Violation)
    }

    /// The ruling as users see it.
    pub fn worded(&self) -> Worded {
        match self {
            Ruling::Violation => Worded::Violation,
            Ruling::Allowed(clause, None) => (*clause).into(),
            Ruling::Allowed(clause, Some(detail)) => clause.with(detail),
            Ruling::Unknown(reason) => Worded::Unknown(reason.clone()),
        }
    }
}

impl From<Clause> for Ruling {
    fn from(clause: Clause) -> Ruling {
        Ruling::Allowed(clause, None)
    }
}
