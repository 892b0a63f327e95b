//! What keeps an edit from creating the failure that it should preserve.
//!
//! A correct system loses no record in any scenario. But it fails to make progress in any scenario that gives it too
//! little time or capacity, and the signature is then the same as with a bug.

use broker_core::config::Quirks;
use sim_events::checks::{Check, Finding, Ruling, Word};
use sim_events::history::SimTime;
use sim_scenario::scenario::Scenario;

use super::Symptom;
use crate::trial::Outcome;

/// How far a scenario may be edited.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Something wrong happened, or a trial without the quirks shows that they are the cause.
    Everything,
    /// The trial did not settle. Its settings, its capacity and its total time stay.
    Timeline,
    /// Too little happened in the time given. The timeline stays too.
    Removals,
}

impl Scope {
    pub fn of(symptom: &Symptom, scenario: &Scenario, outcome: &Outcome) -> Scope {
        match symptom.findings(outcome).next() {
            _ if matches!(symptom.word, Word::Missed | Word::Inconclusive) => Scope::Removals,
            Some(finding) if is_unsettled(scenario, finding) => Scope::Timeline,
            Some(finding) if matches!(finding.check, Check::FailedSends | Check::IdleGroup | Check::Overload) => {
                Scope::Removals
            }
            _ => Scope::Everything,
        }
    }
}

/// A change that makes the original pass. It must make each candidate pass too, or that fails for another reason.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Control {
    WithoutQuirks,
    WithoutFaults,
}

impl Control {
    /// The changed scenario; `None` if there is nothing to take away.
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
