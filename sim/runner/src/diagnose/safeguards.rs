//! Safeguards against edits that cause a failure instead of preserving the original one.
//!
//! A correct system never loses a record, whatever the scenario. But it does fail to make progress if given too little
//! time or capacity, and that failure has the same signature as a real bug.

use broker_core::config::Quirks;
use sim_events::checks::{Check, Finding, Ruling, Word};
use sim_events::history::SimTime;
use sim_scenario::scenario::Scenario;

use super::Symptom;
use crate::trial::Outcome;

/// How far a scenario may be edited.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Any edit is allowed: the failure is a safety violation, or it is known to be caused by the scenario's quirks.
    Everything,
    /// The trial did not settle, so its settings, capacity and total time must not change.
    Timeline,
    /// The trial made too little progress in the given time, so the timeline must not change either.
    Removals,
}

impl Scope {
    pub fn of(symptom: &Symptom, scenario: &Scenario, outcome: &Outcome) -> Scope {
        match symptom.findings(outcome).next() {
            _ if matches!(symptom.verdict, Word::Missed | Word::Inconclusive) => Scope::Removals,
            Some(finding) if is_unsettled(scenario, finding) => Scope::Timeline,
            Some(finding) if matches!(finding.check, Check::FailedSends | Check::IdleGroup | Check::Overload) => {
                Scope::Removals
            }
            _ => Scope::Everything,
        }
    }
}

/// A control experiment: a change that makes the original pass. A candidate that still fails with this change fails for
/// another reason.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Control {
    WithoutQuirks,
    WithoutFaults,
}

impl Control {
    /// Returns the changed scenario, or `None` if there is nothing to remove.
    pub fn apply(self, scenario: &Scenario) -> Option<Scenario> {
        let mut changed = scenario.clone();
        match self {
            Control::WithoutQuirks => (changed.quirks, changed.quirk_set) = (Vec::new(), Quirks::default()),
            Control::WithoutFaults => changed.faults.clear(),
        }
        (changed != *scenario).then_some(changed)
    }
}

/// Whether the cluster and its clients recovered after the faults.
pub(super) fn has_settled(scenario: &Scenario, outcome: &Outcome) -> bool {
    !outcome
        .findings
        .kept()
        .iter()
        .any(|finding| is_unsettled(scenario, finding))
}

fn is_unsettled(scenario: &Scenario, finding: &Finding) -> bool {
    use Check::{L1, L2, L5, L6, L7, L8, L9};
    matches!(finding.check, L1 | L2 | L5 | L6 | L7 | L8 | L9)
        && finding.at.time >= SimTime::after(scenario.duration)
        && !matches!(finding.ruling, Ruling::Allowed(_))
}
