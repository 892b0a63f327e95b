//! The nemesis draws a fault plan from a seed and weights.
//!
//! The plan is complete before the run starts, so that it can be printed, kept, and cut down to what a failure needs.
//! Each fault takes the same number of draws whatever comes of it: a changed weight or limit leaves the times of all
//! other faults as they were.

mod draws;

use broker_core::random::Random;

use crate::faults::{FaultPlan, PlannedFault, Surroundings};
use crate::scaled::scaled;
use crate::scenario::{NemesisSpec, Scenario};
use draws::{Draws, Occupied};

/// Everything that the environment will do in the trial of this seed, in order of time: the scenario's fixed faults and
/// those of the nemesis.
pub fn plan(scenario: &Scenario, seed: u64) -> FaultPlan {
    let mut plan = FaultPlan::from_iter(fixed(scenario).into_iter().map(|(_, planned)| planned));
    if let Some(spec) = &scenario.nemesis {
        plan.extend(draw(scenario, &surroundings(scenario), spec, seed));
    }
    // Stable: faults of one moment keep the order of the file, fixed ones first.
    plan.sort_by_key(|planned| planned.at);
    plan
}

/// The faults of a plan that `[[faults]]` asks for, in its order. Each has the index of its entry.
pub fn fixed(scenario: &Scenario) -> Vec<(usize, PlannedFault)> {
    let surroundings = surroundings(scenario);
    let mut fixed = Vec::new();
    for (index, entry) in scenario.faults.iter().enumerate() {
        for planned in entry.each(scenario.duration) {
            match planned.fault.series(planned.at, &surroundings) {
                Some(series) => fixed.extend(series.into_iter().map(|step| (index, step))),
                None => fixed.push((index, planned)),
            }
        }
    }
    fixed.sort_by_key(|(_, planned)| planned.at);
    fixed
}

fn surroundings(scenario: &Scenario) -> Surroundings {
    let mut surroundings = scenario.surroundings(&[]);
    // The sender of the requests is not under test, and would not resume after a kill.
    surroundings
        .programs
        .pop_if(|_| scenario.programs.last().is_some_and(|group| group.is_load));
    surroundings
}

fn draw(scenario: &Scenario, surroundings: &Surroundings, spec: &NemesisSpec, seed: u64) -> Vec<PlannedFault> {
    let mut random = Random::new(seed, "nemesis");
    let mut occupied = Occupied::by(&scenario.faults, surroundings);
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
        if let Some(fault) = draws.fault(surroundings, spec, &mut occupied, (at, until)) {
            let mut planned = PlannedFault::once(at, Some(until), fault);
            planned.occasions.recoverable = spec.recoverable;
            drawn.push(planned);
        }
    }
}

#[cfg(test)]
mod tests;
