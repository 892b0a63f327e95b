//! Planned work on the cluster, which a service should not notice.

use core::time::Duration;

use super::attempts::{Action, Attempt};
use super::seconds;
use crate::scenario::{Scenario, parse_fault};

/// Time for a broker to join, and for a small topic to be copied to it.
const MOVE: Duration = seconds(6);

/// The operations that the scenario's cluster allows, given one spare broker.
pub(super) fn all(scenario: &Scenario) -> Vec<Attempt> {
    let scenario = with_spare_broker(scenario.clone());
    let mut attempts = Vec::new();
    let mut attempt = |step: &str, action, weight, faults: &[&str]| {
        // Those that this cluster cannot do are refused here, as they would be in a file.
        let plans: Result<Vec<_>, _> = faults.iter().map(|fault| parse_fault(&scenario, fault)).collect();
        if let Ok(plans) = plans {
            attempts.push(Attempt {
                needs_spare: faults[0].starts_with("add_brokers"),
                ..Attempt::of_cluster(step, action, weight, plans.concat()).waiting(MOVE)
            });
        }
    };
    // One of them leads each partition and coordinates each group.
    for broker in 1..=scenario.cluster.brokers.min(3) {
        let drain = format!("reassign = {{ drain = {broker} }}");
        attempt("a broker is replaced", Action::Change, 6, &["add_brokers = 1", &drain]);
    }
    let cancelled = [
        "add_brokers = 1",
        "reassign = { drain = 1, throttle = '1B/s' }",
        "at = '3s', cancel_reassignment = true",
    ];
    attempt("a move is cancelled", Action::Change, 4, &cancelled);
    for rate in ["producer_byte_rate", "consumer_byte_rate"] {
        let set = format!("quota = {{ client_id = '<default>', {rate} = '500B/s' }}");
        let remove = format!("at = '15s', quota = {{ client_id = '<default>', remove = ['{rate}'] }}");
        attempt("clients exceed a quota", Action::Delay, 6, &[&set, &remove]);
    }
    // Those of real load balancers are minutes. What counts is that some connection is idle for longer.
    for program in &scenario.programs {
        let name = &program.name;
        let forgets = format!("for = '20s', load_balancer = {{ clients = 'client {name}/1', idle_timeout = '4s' }}");
        attempt(
            &format!("{name}: idle connections are forgotten"),
            Action::Lose,
            4,
            &[&forgets],
        );
    }
    if let Some(zone) = scenario
        .cluster
        .zones
        .first()
        .filter(|_| scenario.cluster.zones.len() > 2)
    {
        attempt(
            "a zone fails",
            Action::Kill,
            16,
            &[&format!("for = '20s', kill = 'zone {zone}'")],
        );
    }
    attempts
}

pub(super) fn with_spare_broker(mut scenario: Scenario) -> Scenario {
    let cluster = &mut scenario.cluster;
    cluster.spare_brokers = cluster.spare_brokers.max(u32::from(cluster.brokers < 100));
    scenario
}
