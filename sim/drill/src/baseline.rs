//! Tells the weaknesses that an earlier drill had from new ones.
//!
//! Which brokers are tried, and which failures hit a narrow window, depends on the seed. A weakness is therefore
//! identified by its subject, its harm and its cause, and by the kind of failure only where the cause is unknown.

use std::collections::BTreeSet;

use crate::kind::Kind;
use crate::results::{Cell, Harm, Results, Subject};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Weakness<'a> {
    Explained(&'a Subject, Harm, &'a str, &'a str),
    Unexplained(&'a Subject, Harm, Kind),
    Missed(&'a str, Kind),
}

impl Results {
    /// Marks the cells that are no worse than in `baseline`.
    pub fn compare(&mut self, baseline: &Results) {
        let single = baseline.cells().filter(|(row, _)| !row.kind.is_severe());
        let known = BTreeSet::from_iter(single.flat_map(|(row, cell)| weaknesses(row.kind, cell)));
        for row in &mut self.rows {
            for cell in &mut row.cells {
                let is_known = weaknesses(row.kind, cell).is_subset(&known);
                cell.is_known = is_known && cell.harm().is_some();
            }
        }
        self.has_baseline = true;
        self.judge_failures();
    }
}

fn weaknesses(kind: Kind, cell: &Cell) -> BTreeSet<Weakness<'_>> {
    let mut found = BTreeSet::from_iter(cell.missed.iter().map(|miss| Weakness::Missed(&miss.name, kind)));
    for &harm in &cell.harms {
        if cell.causes.is_empty() || kind.tests_capacity() {
            found.insert(Weakness::Unexplained(&cell.subject, harm, kind));
            continue;
        }
        for cause in &cell.causes {
            found.insert(Weakness::Explained(&cell.subject, harm, &cause.setting, &cause.text));
        }
    }
    found
}
