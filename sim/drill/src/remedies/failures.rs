//! Maps the faults of a user's trial to the drill's failures that resemble them.

use sim_runner::trial::Outcome;
use sim_scenario::faults::disk_error::DiskError;
use sim_scenario::faults::disk_full::DiskFull;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::power_loss::PowerLoss;
use sim_scenario::faults::restart::Restart;
use sim_scenario::faults::slow_program::SlowProgram;
use sim_scenario::faults::stall_appends::StallAppends;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::stop_in_sync::StopInSync;
use sim_scenario::faults::stuck_poll::StuckPoll;
use sim_scenario::faults::wipe::Wipe;
use sim_scenario::faults::{Fault, FaultKind, Target};
use sim_scenario::scenario::{Keys, Scenario};

use crate::failure::Failure;
use crate::kind::Kind;
use crate::layout::Domain;
use crate::results::{Cell, Harm};

/// The failures that may explain the harmed `cells`. Too much load is always the last suspect, whatever the faults.
pub(super) fn of(scenario: &Scenario, outcome: &Outcome, cells: &[Cell]) -> Vec<Failure> {
    let has_loss = cells.iter().any(|cell| cell.has(Harm::Loss));
    let mut failures = Vec::new();
    let mut add = |kind, domain: &Domain| {
        let failure = Failure {
            domain: domain.clone(),
            ..Failure::of(kind)
        };
        if !failures.contains(&failure) {
            failures.push(failure);
        }
    };
    let fired = outcome.plan.iter().zip(&outcome.fired).filter(|(_, fired)| **fired);
    for fault in fired.map(|(planned, _)| &planned.fault) {
        for (_, target) in fault.targets() {
            if target.each().iter().any(|one| matches!(one, Target::Client(_))) {
                for kind in kinds_for_clients(fault) {
                    add(*kind, &Domain::default());
                }
            }
            for domain in domains(scenario, target) {
                for kind in kinds_for_servers(fault, &domain, has_loss) {
                    add(kind, &domain);
                }
            }
            let is_controller = |one: &Target| {
                matches!(
                    one,
                    Target::Controller | Target::StandbyController | Target::ControllerNode(_)
                )
            };
            if target.each().iter().any(is_controller) {
                add(Kind::ControllerCrash, &Domain::default());
            }
        }
    }
    let mut distributions = scenario.producers.iter().map(|producers| &producers.keys.distribution);
    if distributions.any(|keys| matches!(keys, Keys::Hot { .. } | Keys::Zipf { .. })) {
        add(Kind::HotKey, &Domain::default());
    }
    add(Kind::NoFailure, &Domain::default());
    failures
}

fn is<K: FaultKind + 'static>(fault: &Fault) -> bool {
    fault.of_kind::<K>().is_some()
}

fn kinds_for_clients(fault: &Fault) -> &'static [Kind] {
    if is::<StuckPoll>(fault) || is::<SlowProgram>(fault) {
        &[Kind::ConsumerHang]
    } else if fault.is_on_network() {
        // To its coordinator, a member that is cut off is dead.
        &[Kind::ConsumerCrash, Kind::BrokerCut]
    } else {
        // A paused member also looks dead to its coordinator, as does a stopped static member, which does not leave its
        // group.
        &[Kind::ConsumerCrash]
    }
}

fn kinds_for_servers(fault: &Fault, domain: &Domain, has_loss: bool) -> Vec<Kind> {
    let (crash, cut) = if domain.zone.is_some() {
        (Kind::ZoneCrash, Kind::ZoneCut)
    } else {
        (Kind::BrokerCrash, Kind::BrokerCut)
    };
    let mut kinds = if is::<Wipe>(fault) {
        vec![Kind::DiskLoss]
    } else if is::<PowerLoss>(fault) {
        vec![crash, Kind::PowerLoss]
    } else if is::<Stop>(fault) || is::<StopInSync>(fault) {
        vec![Kind::RollingRestart]
    } else if is::<Kill>(fault) || is::<Restart>(fault) || is::<DiskError>(fault) || is::<DiskFull>(fault) {
        vec![crash]
    } else if is::<StallAppends>(fault) {
        vec![cut, Kind::SlowBroker]
    } else {
        // A pause, a slow disk or a cut link leaves connections open.
        vec![cut]
    };
    // Another fault may have shrunk the ISR first.
    if has_loss {
        kinds.push(Kind::LagAndCrash);
        if is::<Wipe>(fault) || is::<PowerLoss>(fault) {
            kinds.push(Kind::LagAndDiskLoss);
        }
    }
    kinds
}

/// The sets of brokers that a target may have hit. A role, such as a partition's leader, could have been any broker.
fn domains(scenario: &Scenario, target: &Target) -> Vec<Domain> {
    let cluster = &scenario.cluster;
    let mut domains = Vec::new();
    let mut named = Vec::new();
    for one in target.each() {
        match one {
            Target::Client(_) | Target::ControllerNode(_) => {}
            Target::Broker(id) => named.push(*id),
            Target::Zone(zone) => domains.push(Domain::zone(cluster, zone)),
            _ => domains.extend(cluster.initial_ids().iter().map(|id| Domain::of(&[*id]))),
        }
    }
    domains.extend(named.iter().map(|id| Domain::of(&[*id])));
    if named.len() > 1 {
        domains.push(Domain::of(&named));
    }
    domains
}
