//! Where the findings about pipelines go.

use sim_events::history::At;
use sim_scenario::scenario::Guarantee;

use crate::model::sightings::Deviation;
use crate::model::{Evidence, Notes, Scene};
use crate::outputs::{Matched, Service, judge};
use crate::verdict::{Check, Count, Ruling};

pub struct Reporter<'a>(pub(crate) Scene<'a>);

impl Reporter<'_> {
    /// The findings from now on are about the pipeline with this index.
    pub fn set_pipeline(&mut self, index: Option<usize>) {
        self.0.sightings.pipeline = index;
    }

    /// Adds a finding about something that happened `at`. `evidence` runs only if the finding is kept.
    pub fn report(
        &mut self,
        at: At,
        check: Check,
        ruling: Ruling,
        shape: &str,
        count: Count,
        evidence: impl FnOnce() -> Evidence,
    ) {
        self.0
            .earlier(at)
            .rule_counting(check, ruling, shape, &Notes::default(), count, evidence);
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
