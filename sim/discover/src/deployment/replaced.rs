//! The addresses of the schema registries and ZooKeeper servers that Trial does not run. Programs may still wait for
//! something to listen there.

use std::collections::BTreeSet;

use sim_import::compose::{Member, Role};

use crate::group::is_host_name;

const REGISTRY_PORT: u16 = 8081;
const ZOOKEEPER_PORT: u16 = 2181;
/// The environment variables that set a registry image's port.
const REGISTRY_VARIABLES: [&str; 2] = ["SCHEMA_REGISTRY_LISTENERS", "SCHEMA_REGISTRY_PORT"];
const ZOOKEEPER_VARIABLES: [&str; 3] = ["ZOOKEEPER_CLIENT_PORT", "ZOO_PORT_NUMBER", "ZOO_PORT"];

/// The values of `registry_aliases` and `zookeeper_aliases`.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Replaced {
    pub registry: BTreeSet<String>,
    pub zookeeper: BTreeSet<String>,
}

impl Replaced {
    /// Collects the addresses. Published ports are included only with `run_on_host`: in a container, `localhost:8081`
    /// is the program itself.
    pub(super) fn of(members: &[Member], run_on_host: bool) -> Replaced {
        let mut replaced = Replaced::default();
        for member in members {
            let (addresses, ports) = match member.role {
                Role::Registry => (
                    &mut replaced.registry,
                    ports(member, &REGISTRY_VARIABLES, REGISTRY_PORT),
                ),
                Role::Broker if member.product() == "redpanda" => (&mut replaced.registry, vec![REGISTRY_PORT]),
                Role::ZooKeeper => (
                    &mut replaced.zookeeper,
                    ports(member, &ZOOKEEPER_VARIABLES, ZOOKEEPER_PORT),
                ),
                _ => continue,
            };
            for host in member.hosts.iter().filter(|host| is_host_name(host)) {
                addresses.extend(ports.iter().map(|port| format!("{host}:{port}")));
            }
            for port in &member.ports {
                if let Some(published @ 1..) = port.published
                    && run_on_host
                    && ports.contains(&port.target)
                {
                    addresses.insert(format!("localhost:{published}"));
                }
            }
        }
        replaced
    }

    pub fn is_registry_in(&self, words: &[String]) -> bool {
        self.registry
            .iter()
            .any(|address| words.iter().any(|word| word.contains(address)))
    }
}

/// The ports given in `variables`, each of which holds a number or a list of URLs, or else `default`.
fn ports(member: &Member, variables: &[&str], default: u16) -> Vec<u16> {
    let given = variables.iter().filter_map(|name| member.variables.get(*name));
    let addresses = given.flat_map(|variable| variable.value.split(','));
    let numbers = addresses.filter_map(|address| address.rsplit(':').next()?.trim_matches([' ', '/']).parse().ok());
    let ports = Vec::from_iter(numbers.filter(|port| *port > 0));
    if ports.is_empty() { vec![default] } else { ports }
}
