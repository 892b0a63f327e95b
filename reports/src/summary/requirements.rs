//! Completes the requirements of a scenario's trials with those that only all of them together decide.

use super::SummaryRow;
use crate::requirements::{Kind, Listing, Requirement, Requirements};

impl Listing {
    /// The requirements of these scenarios.
    pub fn of_rows<'a>(rows: impl IntoIterator<Item = &'a SummaryRow>) -> Listing {
        let mut listing = Listing::default();
        for row in rows {
            listing.add(&row.scenario, row.requirements());
        }
        listing
    }
}

impl SummaryRow {
    /// How each requirement of the scenario ended.
    pub fn requirements(&self) -> Requirements {
        let mut all = self.details.requirements.clone();
        for check in self.missing() {
            all.set(Requirement::open(Kind::Expect, check).missed("no trial showed it"));
        }
        // A stored row has the result of its own comparison, which a merge or a later comparison replaces.
        all.retain(|one| one.kind != Kind::Baseline);
        self.add_from_coverage(&mut all);
        if let Some(demands) = &self.demands {
            all.accept(&demands.accepted);
        }
        // A comparison decides by itself which doubts `allow` covers.
        if let Some(verdict) = &self.baseline {
            all.set(verdict.requirement());
        }
        all
    }

    /// Summaries from before 0.11.0 have only their coverage to tell what was not checked, and so have faults that were
    /// injected into a running cluster. A hunt's derived faults are often idle, and nobody asked for them.
    fn add_from_coverage(&self, all: &mut Requirements) {
        let lacks = |kinds: &[Kind]| !self.details.requirements.iter().any(|one| kinds.contains(&one.kind));
        if lacks(&[Kind::Fault])
            && self.derived.is_none()
            && let Some(reason) = self.coverage.faults()
        {
            let reason = format!("{reason}; change its target, or cause the traffic that it needs");
            all.set(Requirement::open(Kind::Fault, "plan").idle(reason));
        }
        if lacks(&[Kind::Forbid, Kind::AtMost]) && !self.coverage.unenforced.is_empty() {
            let reasons = Vec::from_iter(self.coverage.unenforced.keys().map(String::as_str));
            all.set(Requirement::open(Kind::Forbid, "").idle(reasons.join("; ")));
        }
    }
}
