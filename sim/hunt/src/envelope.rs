//! Limits on mutated faults, which keep them about as harsh as those of the original scenario.

use core::time::Duration;

use serde::{Deserialize, Serialize};
use sim_scenario::faults::PlannedFault;
use sim_scenario::scenario::Scenario;

/// How many more faults a mutated case may have than the drawn case that it descends from.
const EXTRA_FAULTS: usize = 6;

/// The limits on the faults of a drawn case and of all cases mutated from it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Envelope {
    /// The earliest start of any fault.
    pub from: Duration,
    /// The latest start of any fault, and the latest end of any fault that has a length.
    pub until: Duration,
    /// The maximum length of a fault, except for those that last until all faults are healed.
    pub longest: Duration,
    /// The maximum number of nodes affected at once.
    pub nodes: u32,
    /// The maximum number of faults.
    pub faults: usize,
}

impl Envelope {
    /// The smallest envelope that contains both `plan` and any fault that the scenario's nemesis could draw.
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
            nodes: nemesis().fold(peak(scenario, plan), |max, spec| max.max(spec.max_concurrent)),
            faults: plan.len() + EXTRA_FAULTS,
        }
    }

    /// Whether the faults of `scenario` are within the envelope.
    pub fn contains(&self, scenario: &Scenario) -> bool {
        let fits = |fault: &PlannedFault| {
            self.from <= fault.at
                && fault.until.unwrap_or(fault.at) <= self.until
                && length(fault).is_none_or(|length| length <= self.longest)
        };
        let faults = &scenario.faults;
        faults.len() <= self.faults && faults.iter().all(fits) && peak(scenario, faults) <= self.nodes
    }
}

/// The length of a fault, or `None` if it lasts until all faults are healed.
pub fn length(fault: &PlannedFault) -> Option<Duration> {
    fault.until.map(|until| until.saturating_sub(fault.at))
}

/// The maximum number of nodes affected at once. As in the nemesis, a fault with a trigger counts as active from its
/// start time onwards.
fn peak(scenario: &Scenario, plan: &[PlannedFault]) -> u32 {
    let servers = scenario.cluster.brokers + scenario.cluster.dedicated_controllers;
    let fault_context = scenario.surroundings(&[]);
    let span = |planned: &PlannedFault| {
        let until = planned.until.filter(|_| planned.timing.when.is_none());
        (
            planned.at..=until.unwrap_or(Duration::MAX),
            fault_context.affected_by(&planned.fault, servers).0,
        )
    };
    let spans: Vec<_> = plan.iter().map(span).collect();
    let affected = |planned: &PlannedFault| {
        let active = spans.iter().filter(|(span, _)| span.contains(&planned.at));
        active.map(|(_, nodes)| nodes).sum()
    };
    plan.iter().map(affected).max().unwrap_or(0)
}
