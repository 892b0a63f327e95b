//! Signatures, which group failures that have the same cause.

use core::fmt;

use reports::record_counts::Count;
use reports::requirements::Kind;
use serde::{Deserialize, Serialize};
use sim_events::checks::{Check, Word};

/// Identifies how a trial came out, so that similar trials can be grouped. Serialized as its `Display` text.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Signature {
    /// A finding of this check, and the finding's category, which may be empty.
    Finding(Check, String),
    /// The check found more than `at_most` permits.
    AtMost(Check),
    /// The check found less than `at_least` requires.
    AtLeast(Check),
    /// A requirement of this kind on this record count decided the trial.
    Count(Kind, Count),
    /// The named measure missed its bound.
    Measure(String),
    /// The trial could not be judged, for this reason.
    Inconclusive(String),
    /// Trial itself failed. The text says where.
    Internal(String),
    /// A stored signature that names a check which this build does not have.
    Foreign(String),
}

impl Signature {
    /// The verdict of a trial that failed in this way.
    pub fn verdict(&self) -> Word {
        match self {
            Signature::Finding(..) | Signature::Foreign(_) => Word::Violation,
            Signature::Count(Kind::Forbid | Kind::Expect, _) => Word::Violation,
            Signature::AtMost(_) | Signature::AtLeast(_) | Signature::Count(..) | Signature::Measure(_) => Word::Missed,
            Signature::Inconclusive(_) => Word::Inconclusive,
            Signature::Internal(_) => Word::Error,
        }
    }

    /// The check, if this is the signature of a finding.
    pub fn check(&self) -> Option<Check> {
        match self {
            Signature::Finding(check, _) => Some(*check),
            _ => None,
        }
    }

    /// The text for display, with a check's name next to its id.
    pub fn readable(&self) -> String {
        self.text(Check::title)
    }

    /// [`Signature::readable`], or `None` if it equals the stored text.
    pub fn title(&self) -> Option<String> {
        Some(self.readable()).filter(|title| *title != self.to_string())
    }

    fn text(&self, name: fn(Check) -> String) -> String {
        match self {
            Signature::Finding(check, category) if category.is_empty() => name(*check),
            Signature::Finding(check, category) => format!("{}: {category}", name(*check)),
            Signature::AtMost(check) => format!("at_most: {}", name(*check)),
            Signature::AtLeast(check) => format!("at_least: {}", name(*check)),
            Signature::Count(kind, count) => format!("{kind}: {}", count.key()),
            Signature::Measure(measure) => format!("measure: {measure}"),
            Signature::Inconclusive(reason) => format!("inconclusive: {reason}"),
            Signature::Internal(text) | Signature::Foreign(text) => text.clone(),
        }
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(|check| check.id().to_owned()))
    }
}

impl From<Signature> for String {
    fn from(signature: Signature) -> String {
        signature.to_string()
    }
}

/// Reads a signature from a file.
impl From<String> for Signature {
    fn from(stored: String) -> Signature {
        let (kind, rest) = stored.split_once(": ").unwrap_or((&stored, ""));
        let mut kinds = [Kind::Forbid, Kind::AtMost, Kind::AtLeast, Kind::Expect].into_iter();
        if let Some(count) = Count::from_name(rest)
            && let Some(kind) = kinds.find(|known| known.to_string() == kind)
        {
            return Signature::Count(kind, count);
        }
        let known = match kind {
            _ if Word::of_failure(&stored) == Word::Error => return Signature::Internal(stored),
            "at_most" => Check::from_name(rest).map(Signature::AtMost),
            "at_least" => Check::from_name(rest).map(Signature::AtLeast),
            "measure" => Some(Signature::Measure(rest.to_owned())),
            "inconclusive" => Some(Signature::Inconclusive(rest.to_owned())),
            id => Check::from_name(id).map(|check| Signature::Finding(check, rest.to_owned())),
        };
        known.unwrap_or(Signature::Foreign(stored))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_is_that_of_earlier_releases() {
        for (signature, stored) in [
            (Signature::Finding(Check::Duplicate, String::new()), "duplicate"),
            (Signature::Finding(Check::R3, "measure: b".into()), "R3: measure: b"),
            (Signature::AtMost(Check::L11), "at_most: L11"),
            (Signature::AtLeast(Check::LostWrite), "at_least: lost-write"),
            (
                Signature::Count(Kind::Forbid, Count::OutOfOrder),
                "forbid: out-of-order",
            ),
            (Signature::Count(Kind::AtMost, Count::Lost), "at_most: lost"),
            (Signature::Measure("lag(a)".into()), "measure: lag(a)"),
            (Signature::Inconclusive("a limit".into()), "inconclusive: a limit"),
            (Signature::Internal("internal error at a".into()), "internal error at a"),
            (Signature::Foreign("Z9: a".into()), "Z9: a"),
        ] {
            assert_eq!(signature.to_string(), stored);
            assert_eq!(Signature::from(stored.to_owned()), signature);
            assert_eq!(signature.verdict(), Word::of_failure(stored));
            assert_eq!(signature.readable(), sim_events::checks::readable(stored));
        }
    }
}
