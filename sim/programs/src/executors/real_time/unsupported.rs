//! Scenario features that need a simulated network between programs, which only virtual time has.

use sim_scenario::faults::target::EXTERNAL;
use sim_scenario::faults::{Fault, Target};
use sim_scenario::nemesis;
use sim_scenario::scenario::Scenario;

/// A warning for each feature of the scenario that has no effect in real time.
pub(super) fn in_real_time(scenario: &Scenario, seed: u64) -> Vec<String> {
    let mut problems = Vec::new();
    let plan = nemesis::plan(scenario, seed);
    if let Some(planned) = plan.iter().find(|planned| separates_programs(scenario, &planned.fault)) {
        let name = planned.fault.text(&Target::to_string);
        problems.push(format!("programs reach each other directly, whatever `{name}` says"));
    }
    if scenario.cluster.has_custom_aliases() || scenario.programs.iter().any(|group| !group.aliases.is_empty()) {
        problems.push("`aliases` have no effect: programs have this machine's names and ports".to_owned());
    }
    let mut ports = scenario.programs.iter().flat_map(|group| &group.ports);
    if ports.any(|(published, target)| published != target) {
        problems.push("`ports` has no effect".to_owned());
    }
    if scenario.programs.iter().any(|group| group.capture) {
        problems.push("`capture` has no effect".to_owned());
    }
    let warnings = problems
        .iter()
        .map(|problem| format!("in real time, {problem}; use virtual time"));
    warnings.collect()
}

fn separates_programs(scenario: &Scenario, fault: &Fault) -> bool {
    let instances = scenario
        .instances()
        .map(|(group, number)| format!("{}/{number}", group.name));
    let targets = fault.targets();
    let each = || targets.iter().flat_map(|(_, target)| target.each());
    let is_named = |program: &String| each().any(|target| target.names_program(program));
    let named = instances.chain([EXTERNAL.to_owned()]).filter(is_named);
    fault.is_on_network() && named.count() >= 2
}
