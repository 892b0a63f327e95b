//! The network hosts of a trial in virtual time, in client order: the main command, the program instances, then the
//! queries.

use sim_scenario::faults::target::EXTERNAL;
use sim_scenario::scenario::{Query, Scenario};

use crate::gateway::virtual_time::{Attachment, Host, HostId, REGISTRY_PORT, Topology, ZOOKEEPER_PORT};

fn host_of(instance: usize) -> HostId {
    HostId(1 + instance)
}

pub(super) fn topology(scenario: &Scenario, resolves_any_name: bool) -> Topology {
    let mut hosts = vec![Host::new(EXTERNAL.to_owned(), Vec::new(), Attachment::Linked)];
    for (group, number) in scenario.instances() {
        let name = group.instance_host_name(number);
        let aliases = [group.host_name()].into_iter().chain(group.aliases.clone());
        hosts.push(Host::new(name, aliases.collect(), Attachment::Linked));
    }
    for (query, _) in scenario.queries() {
        let attachment = match query {
            Query::Ready(instance) => Attachment::Inside(host_of(instance)),
            _ => Attachment::Direct,
        };
        hosts.push(Host::new("localhost".to_owned(), Vec::new(), attachment));
    }
    let aliases = scenario.cluster.alias_addresses();
    let mut services = Vec::new();
    for (name, port) in scenario.cluster.registry_addresses() {
        services.push(((name.to_owned(), port), REGISTRY_PORT));
    }
    for (name, port) in scenario.cluster.zookeeper_addresses() {
        services.push(((name.to_owned(), port), ZOOKEEPER_PORT));
    }
    let published = scenario.programs.iter().flat_map(|group| {
        let ports = group.ports.iter();
        ports.map(|&(published, target)| (published, (group.host_name(), target)))
    });
    Topology {
        hosts,
        forwarded: aliases.map(|(name, port)| (name.to_owned(), port)).collect(),
        services,
        redirected: Vec::new(),
        published: published.collect(),
        resolves_any_name,
    }
}

/// The hosts of the programs that have `capture`.
pub(super) fn captured(scenario: &Scenario) -> Vec<HostId> {
    let instances = scenario.instances().enumerate().filter(|(_, (group, _))| group.capture);
    instances.map(|(instance, _)| host_of(instance)).collect()
}
