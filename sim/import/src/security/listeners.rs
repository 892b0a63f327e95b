//! The listeners that a broker offers to clients.

use sim_scenario::scenario::SecurityProtocol;

use crate::file::File;
use crate::placeholders::is_unresolved;

/// Kafka's `security.protocol`. `None` is `PLAINTEXT`.
pub(super) type Protocol = Option<SecurityProtocol>;

/// The protocols, strictest first.
const PROTOCOLS: [Protocol; 4] = [
    Some(SecurityProtocol::SaslSsl),
    Some(SecurityProtocol::SaslPlaintext),
    Some(SecurityProtocol::Ssl),
    None,
];

pub(super) fn protocol_name(protocol: Protocol) -> &'static str {
    protocol.map_or("PLAINTEXT", SecurityProtocol::name)
}

pub(super) fn protocol_named(name: &str) -> Option<Protocol> {
    PROTOCOLS
        .into_iter()
        .find(|protocol| protocol_name(*protocol).eq_ignore_ascii_case(name.trim()))
}

pub(super) struct Listener<'a> {
    pub broker: &'a File,
    pub protocol: Protocol,
    name: &'a str,
}

impl<'a> Listener<'a> {
    /// The broker's listeners other than the controller's, the strictest first.
    pub fn all(broker: &'a File) -> Vec<Listener<'a>> {
        let pairs = |key| {
            let items = broker.text(key).unwrap_or_default().split(',');
            items.filter_map(|item| item.trim().split_once(':')).collect::<Vec<_>>()
        };
        let is_in = |key, name: &str| {
            let mut names = broker.text(key).unwrap_or_default().split(',');
            names.any(|other| other.trim().eq_ignore_ascii_case(name))
        };
        let keys = ["advertised.listeners", "listeners"];
        let protocols = pairs("listener.security.protocol.map");
        let declared = match keys.into_iter().map(pairs).find(|list| !list.is_empty()) {
            Some(list) => list,
            // One unresolved placeholder for a host makes the whole list unknown, but the protocol map has the same
            // listener names.
            None if keys.into_iter().filter_map(|key| broker.text(key)).any(is_unresolved) => protocols.clone(),
            None => Vec::new(),
        };
        let mut listeners = Vec::new();
        for (name, _) in declared {
            let mapped = protocols.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
            if let Some(protocol) = protocol_named(mapped.map_or(name, |(_, protocol)| protocol))
                && !is_in("controller.listener.names", name)
            {
                listeners.push(Listener { broker, protocol, name });
            }
        }
        listeners.sort_by_key(|listener| {
            let rank = PROTOCOLS.iter().position(|protocol| *protocol == listener.protocol);
            (rank, is_in("inter.broker.listener.name", listener.name))
        });
        listeners
    }

    /// The values of `listener.name.NAME.KEY` and `listener.name.NAME.MECHANISM.KEY`, the last in the file first.
    pub fn prefixed(&self, key: &str) -> Vec<&'a str> {
        // Compare names with `_` and `-` turned into dots, since an environment variable writes all three as `_`.
        let dotted = |name: &str| name.to_lowercase().replace(['_', '-'], ".");
        let names = ["", "plain.", "scram.sha.256.", "scram.sha.512.", "oauthbearer."]
            .map(|mechanism| format!("listener.name.{}.{mechanism}{key}", dotted(self.name)));
        let properties = self.broker.properties.iter().rev();
        properties
            .filter(|property| names.contains(&dotted(&property.name)))
            .map(|property| property.value.as_str())
            .collect()
    }

    /// The listener's value of a setting, or else the broker's.
    pub fn setting(&self, key: &str) -> Option<&'a str> {
        self.prefixed(key).first().copied().or(self.broker.text(key))
    }
}
