//! The addresses at which a deployment's clients find its brokers.

use std::collections::BTreeSet;

use super::Member;
use super::script::values;
use crate::file::File;

const DEFAULT_PORT: u16 = 9092;

/// The addresses that a broker advertises or publishes on the host, plus any other address of the broker that a service
/// refers to.
pub(super) fn of_broker(broker: &Member, file: &File, members: &[Member]) -> Vec<(String, u16)> {
    let controllers = Vec::from_iter(
        file.text("controller.listener.names")
            .unwrap_or("CONTROLLER")
            .split(','),
    );
    // Redpanda takes these as command-line flags instead of settings.
    let listeners = |setting: &str, flag: &str| {
        let flags = broker.commands.iter().flat_map(|command| values(command, &[flag]));
        let all = flags.chain(file.text(setting)).flat_map(|list| list.split(','));
        let is_for_clients =
            |listener: &&str| !controllers.contains(&listener.trim().split(':').next().unwrap_or_default());
        Vec::from_iter(all.filter(is_for_clients).flat_map(in_text))
    };
    let mut addresses = listeners("advertised.listeners", "--advertise-kafka-addr");
    let bound = listeners("listeners", "--kafka-addr");
    let mut ports = BTreeSet::from_iter(bound.iter().chain(&addresses).map(|(_, port)| *port));
    if ports.is_empty() {
        ports.insert(DEFAULT_PORT);
    }
    if addresses.is_empty() {
        let host = broker
            .variables
            .get("KAFKA_ADVERTISED_HOST_NAME")
            .map_or(&broker.name, |host| &host.value);
        addresses.extend(ports.iter().map(|port| (host.clone(), *port)));
    }
    for (host, _) in addresses.iter_mut().filter(|(host, _)| host.is_empty()) {
        host.clone_from(&broker.name);
    }
    for port in broker.ports.iter().filter(|port| ports.contains(&port.target)) {
        addresses.extend(port.published.map(|published| ("localhost".to_owned(), published)));
    }
    for member in members {
        let texts = member
            .variables
            .values()
            .map(|variable| &variable.value)
            .chain(&member.argv);
        let named = texts.flat_map(|text| in_text(text));
        addresses.extend(named.filter(|(host, port)| broker.hosts.contains(host) && ports.contains(port)));
    }
    addresses
}

/// Each `HOST:PORT` in a text. The host may be empty.
fn in_text(text: &str) -> impl Iterator<Item = (String, u16)> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"._-:".contains(letter));
    words.filter_map(|word| {
        let (host, port) = word.split_once(':')?;
        Some((host.to_owned(), port.parse().ok()?))
    })
}
