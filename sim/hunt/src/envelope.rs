//! The bounds within which a case's faults are mutated, so that they stay about as harsh as its scenario's.

use core::time::Duration;

use serde::{Deserialize, Serialize};
use sim_scenario::faults::PlannedFault;
use sim_scenario::scenario::Scenario;

/// How many more faults than the drawn case a mutated one may have.
const EXTRA_FAULTS: usize = 6;

/// What a drawn case allows to itself and to all that are mutated from it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Envelope {
    /// No fault begins earlier.
    pub from: Duration,
    /// No fault begins later, and none with a length ends later.
    pub until: Duration,
    /// No fault is longer, unless it lasts until the heal.
    pub longest: Duration,
    /// How many nodes may be affected at once.
    pub nodes: u32,
    /// How many faults there may be.
    pub faults: usize,
}

impl Envelope {
    /// The smallest envelope that holds both `plan` and whatever the nemesis of `scenario` may draw.
    pub fn of(scenario: &Scenario, plan: &[PlannedFault]) -> Envelope {
        let nemesis = || scenario.nemesis.iter();
        let starts = plan.iter().map(|fault| fault.at);
        let ends = plan.iter().map(|fault| fault.until.unwrap_or(fault.at));
        let lengths = plan.iter().filter_map(length);
        let lengths = lengths.chain(nemesis().map(|spec| spec.duration * 3 / 2));
        Envelope {
            from: starts.chain(nemesis().map(|spec| spec.start)).min().unwrap_or_default(),
            until: ends.chain(nemesis().map(|spec| spec.stop)).max().unwrap_or_default(),
            longest: lengths.max().unwrap_or_default(),
            nodes: nemesis().fold(peak(scenario, plan), |most, spec| most.max(spec.max_concurrent)),
            faults: plan.len() + EXTRA_FAULTS,
        }
    }

    /// Whether the faults of `scenario` are within it.
    pub fn holds(&self, scenario: &Scenario) -> bool {
        let fits = |fault: &PlannedFault| {
            self.from <= fault.at
                && fault.until.unwrap_or(fault.at) <= self.until
                && length(fault).is_none_or(|length| length <= self.longest)
        };
        let faults = &scenario.faults;
        faults.len() <= self.faults && faults.iter().all(fits) && peak(scenario, faults) <= self.nodes
    }
}

/// How long a fault lasts, unless that is until the heal.
pub fn length(fault: &PlannedFault) -> Option<Duration> {
    fault.until.map(|until| until.saturating_sub(fault.at))
}

/// The most nodes that are affected at once. As for the nemesis, a fault with a trigger counts from its time on.
fn peak(scenario: &Scenario, plan: &[PlannedFault]) -> u32 {
    let servers = scenario.cluster.brokers + scenario.cluster.dedicated_controllers;
    let surroundings = scenario.surroundings(&[]);
    let span = |planned: &PlannedFault| {
        let until = planned.until.filter(|_| planned.occasions.when.is_none());
        (
            planned.at..=until.unwrap_or(Duration::MAX),
            surroundings.affected_by(&planned.fault, servers).0,
        )
    };
    let spans: Vec<_> = plan.iter().map(span).collect();
    let affected = |planned: &PlannedFault| {
        let active = spans.iter().filter(|(span, _)| span.contains(&planned.at));
        active.map(|(_, nodes)| nodes).sum()
    };
    plan.iter().map(affected).max().unwrap_or(0)
}
