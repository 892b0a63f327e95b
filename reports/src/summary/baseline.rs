//! How a scenario compares with its baseline.

use serde::{Deserialize, Serialize};

use crate::numbers::counted;

/// What `--baseline` found for one scenario.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct BaselineVerdict {
    /// How many figures had enough seeds in both runs.
    pub judged: u64,
    /// A sentence for each figure that is worse.
    pub worse: Vec<String>,
    /// What was not compared, and what else the reader must know.
    pub notes: Vec<String>,
}

impl BaselineVerdict {
    /// Whether the comparison fails the run.
    #[must_use]
    pub fn is_worse(&self) -> bool {
        !self.worse.is_empty()
    }

    /// `2 of 6 figures worse`
    #[must_use]
    pub fn headline(&self) -> String {
        match self.judged {
            0 => "no figure could be judged".to_owned(),
            judged => format!("{} of {} worse", self.worse.len(), counted(judged, "figure")),
        }
    }

    /// The figures that are worse, then the notes.
    pub fn lines(&self) -> impl Iterator<Item = &str> {
        self.worse.iter().chain(&self.notes).map(String::as_str)
    }
}
