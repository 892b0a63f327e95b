//! The interface through which pipeline rules report findings.

use sim_events::history::At;
use sim_scenario::scenario::Guarantee;

use crate::model::observations::Deviation;
use crate::model::{Context, Evidence, Notes};
use crate::outputs::{Matched, Service, judge};
use crate::verdict::{Check, Classification, Count};

pub struct Reporter<'a>(pub(crate) Context<'a>);

impl Reporter<'_> {
    /// Attributes subsequent findings to the pipeline with this index.
    pub fn set_pipeline(&mut self, index: Option<usize>) {
        self.0.observations.pipeline = index;
    }

    /// Adds a finding about something that happened `at`. `evidence` runs only if the finding is kept.
    pub fn report(
        &mut self,
        at: At,
        check: Check,
        class: Classification,
        category: &str,
        count: Count,
        evidence: impl FnOnce() -> Evidence,
    ) {
        self.0
            .earlier(at)
            .counted_finding(check, class, category, &Notes::default(), count, evidence);
    }

    /// Compares the inputs and outputs of one id, by the same rule as for Trial's own workers.
    pub fn compare<S: Service>(
        &mut self,
        service: &S,
        guarantee: Guarantee,
        matched: &Matched<S>,
        doubt: Option<&str>,
        trace: &dyn Fn(&S::Input) -> Option<Deviation>,
    ) {
        judge(&mut self.0, service, guarantee, matched, doubt, trace);
    }
}
