//! A scenario's requirements: those decided per trial, plus those that can only be decided over all of its trials.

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
    /// The result of each of the scenario's requirements.
    pub fn requirements(&self) -> Requirements {
        let mut all = self.details.requirements.clone();
        for check in self.missing() {
            all.set(Requirement::open(Kind::Expect, check).missed("no trial showed it"));
        }
        // Drop a stored baseline result, since a merge or a later comparison replaces it.
        all.retain(|one| one.kind != Kind::Baseline);
        self.add_from_coverage(&mut all);
        if let Some(demands) = &self.demands {
            all.accept(&demands.accepted);
        }
        // Add the baseline result after `accept`, because the comparison applies `allow` itself.
        if let Some(verdict) = &self.baseline {
            all.set(verdict.requirement());
        }
        all
    }

    /// Adds the requirements that `coverage` shows to be unchecked. Summaries from before 0.11.0, and faults injected
    /// into a running cluster, record this nowhere else. Skips a hunt's derived faults, which often have no effect and
    /// which the user did not request.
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
