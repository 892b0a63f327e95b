//! Warm trials omit the databases that a run without faults did not use. An error path may still need one, which this
//! module detects.

use std::collections::BTreeSet;

use sim_scenario::scenario::{ProgramGroup, Scenario};

use crate::gateway::virtual_time::Refusal;

pub(super) fn without(scenario: &Scenario, unused: &BTreeSet<String>) -> Scenario {
    let mut scenario = scenario.clone();
    scenario.programs.retain(|group| !unused.contains(&group.name));
    for group in &mut scenario.programs {
        group.depends_on.retain(|name| !unused.contains(name));
    }
    scenario
}

/// Whether a program may have tried to connect to one of the `unused` databases.
pub(super) fn were_missed(scenario: &Scenario, unused: &BTreeSet<String>, refused: &[Refusal]) -> bool {
    let mut omitted = scenario.programs.iter().filter(|group| unused.contains(&group.name));
    omitted.any(|group| refused.iter().any(|refusal| may_lead_to(refusal, group)))
}

fn may_lead_to(refusal: &Refusal, group: &ProgramGroup) -> bool {
    let mut names = [group.host_name()].into_iter().chain(group.aliases.clone());
    let published = group.ports.iter().map(|(port, _)| *port);
    let mut ports = published.chain(group.database.as_ref().map(|database| database.port));
    // Match by prefix, since an instance's host name ends with its number.
    names.any(|name| refusal.host.starts_with(&name.to_ascii_lowercase())) || ports.any(|port| port == refusal.port)
}
