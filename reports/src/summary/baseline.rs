//! How a scenario compares with its baseline.

use serde::{Deserialize, Serialize};

use crate::numbers::counted;
use crate::requirements::{Kind, Requirement};
use crate::table::{Cell, Table};

/// What `--baseline` found for one scenario.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BaselineVerdict {
    /// The number of figures that were judged. If 0, the scenario was not compared, and `notes` says why.
    pub judged: u64,
    /// Whether the comparison is incomplete: a figure is unknown or has too few seeds, or the scenario now tests less.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub is_partial: bool,
    /// Whether the baseline lacks the scenario, which then has only its own requirements to meet.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub is_added: bool,
    /// If the scenario's `allow` accepts an incomplete comparison (see `is_partial`), the reason that it gives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted: Option<String>,
    /// A sentence for each figure that is worse.
    pub worse: Vec<String>,
    /// A sentence for each count of harmed records that has fallen. The figures in `worse` may be the price of these
    /// gains.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gained: Vec<String>,
    /// Notes on what was not compared, and other caveats.
    pub notes: Vec<String>,
    /// Every figure that both runs have, worst first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
}

/// A figure in both runs, as text for a table.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Change {
    /// The figure's name.
    pub figure: String,
    /// The value in the baseline.
    pub before: String,
    /// The value in this run.
    pub after: String,
    /// The difference between the means, or in the one seed that is worse.
    pub change: String,
    /// The confidence interval of `change`.
    pub interval: String,
    /// An assessment such as `within noise`.
    pub verdict: String,
    /// Whether this change fails the run.
    pub is_worse: bool,
}

impl Change {
    pub const HEAD: [&str; 6] = ["figure", "baseline", "this run", "change", "interval", "verdict"];

    pub fn cells(&self) -> [Cell; 6] {
        [
            &self.figure,
            &self.before,
            &self.after,
            &self.change,
            &self.interval,
            &self.verdict,
        ]
        .map(|text| Cell::new(text).bad_if(self.is_worse))
    }
}

impl BaselineVerdict {
    /// Whether the comparison fails the run.
    pub fn is_worse(&self) -> bool {
        !self.worse.is_empty()
    }

    /// A summary such as `2 of 6 figures worse`.
    pub fn headline(&self) -> String {
        match self.judged {
            0 if self.is_added => "the scenario is new".to_owned(),
            0 => "no figure could be judged".to_owned(),
            judged => {
                let worse = format!("{} of {} worse", self.worse.len(), counted(judged, "figure"));
                match self.gains() {
                    Some(gains) => format!("{worse}, but {gains}"),
                    None => worse,
                }
            }
        }
    }

    /// If the run is worse than the baseline, the figures that improved nonetheless, as text.
    pub fn gains(&self) -> Option<String> {
        (self.is_worse() && !self.gained.is_empty()).then(|| self.gained.join("; "))
    }

    pub(super) fn requirement(&self) -> Requirement {
        let baseline = Requirement::open(Kind::Baseline, "");
        let worse = self.worse.join("; ");
        if let Some(gains) = self.gains() {
            baseline.missed(format!("gained: {gains}; cost: {worse}"))
        } else if self.is_worse() {
            baseline.missed(worse)
        } else if !self.is_partial && (self.judged > 0 || self.is_added) {
            baseline.met()
        } else if let Some(reason) = &self.accepted {
            baseline.accepted(reason)
        } else if self.judged == 0 {
            baseline.unknown([&[self.headline()], &self.notes[..]].concat().join("; "))
        } else {
            baseline.unknown(self.notes.join("; "))
        }
    }

    /// The changes as a table. `None` if there are none.
    pub fn table(&self) -> Option<Table> {
        let mut table = Table::new(Change::HEAD, 1);
        table
            .rows
            .extend(self.changes.iter().map(|change| change.cells().into()));
        (!table.rows.is_empty()).then_some(table)
    }

    /// The figures that are worse, then the notes.
    pub fn lines(&self) -> impl Iterator<Item = &str> {
        self.worse.iter().chain(&self.notes).map(String::as_str)
    }
}
