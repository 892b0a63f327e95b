//! The nemesis draws a fault plan from a seed and weights.
//!
//! The plan is complete before the run starts, so that it can be printed, stored and shrunk. Each fault consumes the
//! same number of random values whatever it turns out to be, so changing a weight or a limit does not move the other
//! faults.

mod draws;

use broker_core::random::Random;

use crate::faults::{FaultContext, FaultPlan, PlannedFault};
use crate::scaled::scaled;
use crate::scenario::{NemesisSpec, Scenario};
use draws::{Draws, Occupied};

/// All faults of the trial with this seed, in order of time: the scenario's fixed faults and the nemesis's random ones.
pub fn plan(scenario: &Scenario, seed: u64) -> FaultPlan {
    let mut plan = FaultPlan::from_iter(fixed(scenario).into_iter().map(|(_, planned)| planned));
    if let Some(spec) = &scenario.nemesis {
        plan.extend(draw(scenario, &fault_context(scenario), spec, seed));
    }
    // The sort is stable: simultaneous faults stay in file order, with fixed ones first.
    plan.sort_by_key(|planned| planned.at);
    plan
}

/// The faults that `[[faults]]` declares, in plan order, each with the index of its entry.
pub fn fixed(scenario: &Scenario) -> Vec<(usize, PlannedFault)> {
    let surroundings = fault_context(scenario);
    let mut fixed = Vec::new();
    for (index, entry) in scenario.faults.iter().enumerate() {
        for planned in entry.occurrences(scenario.duration) {
            match planned.fault.series(planned.at, &surroundings) {
                Some(series) => fixed.extend(series.into_iter().map(|step| (index, step))),
                None => fixed.push((index, planned)),
            }
        }
    }
    fixed.sort_by_key(|(_, planned)| planned.at);
    fixed
}

fn fault_context(scenario: &Scenario) -> FaultContext {
    let mut fault_context = scenario.surroundings(&[]);
    // Never target the load generator for `[[requests]]`: it is not under test, and would not resume after a kill.
    fault_context
        .programs
        .pop_if(|_| scenario.programs.last().is_some_and(|group| group.is_load));
    fault_context
}

fn draw(scenario: &Scenario, fault_context: &FaultContext, spec: &NemesisSpec, seed: u64) -> Vec<PlannedFault> {
    let mut random = Random::new(seed, "nemesis");
    let mut occupied = Occupied::by(&scenario.faults, fault_context);
    let mut drawn = Vec::new();
    let mut at = spec.start;
    loop {
        let draws = Draws::take(&mut random);
        at = at.saturating_add(scaled(spec.interval, draws.exponential()));
        if at >= spec.stop {
            return drawn;
        }
        let until = at
            .saturating_add(scaled(spec.duration, 0.5 + draws.length()))
            .min(spec.stop);
        if let Some(fault) = draws.fault(fault_context, spec, &mut occupied, (at, until)) {
            let mut planned = PlannedFault::once(at, Some(until), fault);
            planned.timing.recoverable = spec.recoverable;
            drawn.push(planned);
        }
    }
}

#[cfg(test)]
mod tests;
