//! The one-word verdict of a trial or a scenario. The table, the plots, the record and `--json` all use the same word.

use core::fmt;
use std::borrow::Cow;

use serde::{Deserialize, Serialize};

/// The verdict of a trial, ordered from best to worst. A scenario gets the verdict of its worst trial.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Word {
    /// Nothing was found.
    Pass,
    /// Anomalies were found, and the contract allows all of them.
    Allowed,
    /// The findings that the scenario expects occurred, and nothing else went wrong.
    Found,
    /// The trial could not be judged.
    Inconclusive,
    /// A bound or a measure of the scenario was not met, or no trial showed what the scenario expects.
    Missed,
    /// The contract was broken, or something that the scenario forbids occurred.
    Violation,
    /// Trial itself failed.
    Error,
}

impl Word {
    /// Every verdict with its meaning, from best to worst.
    pub const ALL: [(Word, &'static str); 7] = [
        (Word::Pass, "nothing was found"),
        (
            Word::Allowed,
            "anomalies were found, and the contract allows all of them",
        ),
        (
            Word::Found,
            "what the scenario expects was found, and nothing else that is wrong",
        ),
        (
            Word::Inconclusive,
            "it could not be judged: a limit ended it, or it never came to rest",
        ),
        (
            Word::Missed,
            "a bound or a measure was not kept, or no trial showed what the scenario expects",
        ),
        (
            Word::Violation,
            "the contract was broken, or what the scenario forbids was found",
        ),
        (Word::Error, "Trial itself failed"),
    ];

    /// The verdict in lower case, as it is printed and serialized.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Word::Pass => "pass",
            Word::Allowed => "allowed",
            Word::Found => "found",
            Word::Inconclusive => "inconclusive",
            Word::Missed => "missed",
            Word::Violation => "violation",
            Word::Error => "error",
        }
    }

    /// The verdict of a failed trial with this signature, for files that store only the signature.
    #[must_use]
    pub fn of_failure(signature: &str) -> Word {
        match signature.split_once(": ") {
            _ if signature.starts_with("internal error at ") => Word::Error,
            Some(("inconclusive", _)) => Word::Inconclusive,
            Some(("measure" | "at_most" | "at_least", _)) => Word::Missed,
            _ => Word::Violation,
        }
    }

    /// Whether the scenario behaved as expected: `Pass`, `Allowed` or `Found`.
    #[must_use]
    pub fn is_as_expected(self) -> bool {
        matches!(self, Word::Pass | Word::Allowed | Word::Found)
    }
}

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// A check's id, followed by its descriptive name if it has one.
pub(crate) fn titled<'a>(id: &'a str, name: Option<&str>) -> Cow<'a, str> {
    match name {
        Some(name) => format!("{id} {name}").into(),
        None => id.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_is_written_the_same_everywhere_and_stands_in_its_order() {
        for (verdict, _) in Word::ALL {
            let json = serde_json::to_string(&verdict).expect("a word is JSON");
            assert_eq!(json, format!("\"{verdict}\""));
            assert_eq!(serde_json::from_str::<Word>(&json).expect("and comes back"), verdict);
        }
        assert!(Word::ALL.is_sorted_by_key(|(verdict, _)| *verdict));
    }
}
