//! Builds `[security]` from the brokers' listeners and the clients' settings.
//!
//! A trial has only one listener: the one that the clients use, or else the strictest. User names are the only free
//! text that is copied; passwords, keys and certificates never are.

pub(crate) mod jaas;
mod listeners;

use core::time::Duration;
use std::collections::BTreeSet;

use sim_scenario::scenario::{ClientAuth, Mechanism, Security, SecurityProtocol, User};
use sim_scenario::toml_file::kafka_keys::Kind;

use crate::cluster::is_broker;
use crate::file::File;
use crate::message::Message;
use crate::source::Found;
use listeners::{Listener, Protocol, protocol_name, protocol_named};

/// The settings that `[security]` is made from.
const SETTINGS: [&str; 8] = [
    "security.protocol",
    "listener.security.protocol.map",
    "sasl.mechanism",
    "sasl.mechanisms",
    "sasl.username",
    "*sasl.enabled.mechanisms",
    "*ssl.client.auth",
    "*connections.max.reauth.ms",
];
const MECHANISMS: [Mechanism; 4] = [
    Mechanism::Plain,
    Mechanism::ScramSha256,
    Mechanism::ScramSha512,
    Mechanism::OAuthBearer,
];
/// The default SASL mechanism of both brokers and clients.
const DEFAULT_MECHANISM: &str = "GSSAPI";
/// The user name to use if the files name none.
const EXAMPLE_USER: &str = "app";

/// ACLs are not imported, since they would lock out the example clients, which have other users, topics and groups.
pub(crate) const NO_AUTHORIZER: &str =
    "the scenario allows every request; add `[authorizer]` with your ACLs and super users";

/// Warns if the brokers check ACLs.
pub(crate) fn warn_of_authorizer(files: &[File], found: &mut Found) {
    const KEY: &str = "authorizer.class.name";
    if let Some(file) = files
        .iter()
        .find(|file| file.text(KEY).is_some_and(|class| !class.is_empty()))
    {
        found.leave_out_harmless(&file.location_of(KEY), &format!("`{KEY}`"), NO_AUTHORIZER);
    }
}

/// Builds `[security]` from the files. `None` if clients connect in plaintext, or in a way that Trial does not support.
pub(crate) fn read(files: &mut [File], found: &mut Found) -> Option<Security> {
    let brokers = files.iter().filter(|file| file.kind == Kind::Broker && is_broker(file));
    let listeners = brokers
        .map(Listener::all)
        .find(|listeners| !listeners.is_empty())
        .unwrap_or_default();
    let mut clients = Vec::from_iter(files.iter().filter(|file| file.kind.is_client()));
    let protocol = choose_protocol(&listeners, &clients, found)?;
    clients.retain(|client| protocol_of(client) == Some(Some(protocol)));
    let listener = listeners
        .iter()
        .filter(|listener| listener.protocol == Some(protocol))
        .min_by_key(|listener| clients.iter().filter(|client| !accepts(listener, client)).count());

    let mut security = Security {
        protocol,
        mechanisms: Vec::new(),
        client_auth: listener.map_or(ClientAuth::None, client_auth),
        max_reauth: None,
        users: Vec::new(),
    };
    if protocol.has_sasl() {
        security.mechanisms = mechanisms(listener, &clients, found)?;
        let millis = listener.and_then(|listener| listener.setting("connections.max.reauth.ms")?.parse::<u32>().ok());
        security.max_reauth = millis
            .filter(|millis| *millis > 0)
            .map(|millis| Duration::from_millis(millis.into()));
    }
    if protocol.has_sasl() || security.client_auth != ClientAuth::None {
        security.users = users(protocol, listener, &clients, found);
    }
    for file in files {
        file.carry_over(&SETTINGS, "[security]");
    }
    Some(security)
}

/// A client's protocol, unless its value is a placeholder or invalid.
fn protocol_of(client: &File) -> Option<Protocol> {
    client.text("security.protocol").map_or(Some(None), protocol_named)
}

fn choose_protocol(listeners: &[Listener<'_>], clients: &[&File], found: &mut Found) -> Protocol {
    let is_offered =
        |protocol: &Protocol| listeners.is_empty() || listeners.iter().any(|listener| listener.protocol == *protocol);
    let usable = clients
        .iter()
        .filter_map(|client| protocol_of(client))
        .filter(is_offered);
    let strictest = listeners.first().and_then(|listener| listener.protocol);
    let chosen = usable.min_by_key(Option::is_none).unwrap_or(strictest);
    let name = protocol_name(chosen);
    for client in clients {
        let location = client.location_of("security.protocol");
        match protocol_of(client) {
            None => {
                let why = "its value is a placeholder or no protocol of Kafka; set `protocol` in `[security]`";
                found.leave_out_harmless(&location, "`security.protocol`", why);
            }
            Some(protocol) if !is_offered(&protocol) => found.left_out.push(
                Message::new(
                    location,
                    format!(
                        "this client cannot connect on Kafka: the brokers have no {} listener",
                        protocol_name(protocol)
                    ),
                    format!("set its `security.protocol` to {name}; simulated clients connect regardless"),
                )
                .harmless(),
            ),
            Some(protocol) if protocol != chosen => {
                let why = format!("a trial has one listener, and another client uses {name}");
                found.leave_out_harmless(&location, "this client's `security.protocol`", &why);
            }
            Some(_) => {}
        }
    }
    if listeners.iter().any(|listener| listener.protocol != chosen) {
        found.notes.push(format!(
            "security: a trial has one listener, so only the brokers' {name} listener is kept"
        ));
    }
    chosen
}

fn mechanism_of(client: &File) -> &str {
    client
        .text("sasl.mechanism")
        .or(client.text("sasl.mechanisms"))
        .unwrap_or(DEFAULT_MECHANISM)
}

fn enabled_mechanisms<'a>(listener: &Listener<'a>) -> Vec<&'a str> {
    let names = listener.setting("sasl.enabled.mechanisms").unwrap_or(DEFAULT_MECHANISM);
    names.split(',').map(str::trim).collect()
}

fn accepts(listener: &Listener<'_>, client: &File) -> bool {
    enabled_mechanisms(listener).contains(&mechanism_of(client))
}

/// The listener's SASL mechanisms, or the clients' if there is no listener. `None` if Trial supports none of them.
fn mechanisms(listener: Option<&Listener<'_>>, clients: &[&File], found: &mut Found) -> Option<Vec<Mechanism>> {
    let (names, location) = match listener {
        Some(listener) => (
            enabled_mechanisms(listener),
            listener.broker.location_of("sasl.enabled.mechanisms"),
        ),
        None => (
            clients.iter().map(|client| mechanism_of(client)).collect(),
            clients.first()?.location_of("sasl.mechanism"),
        ),
    };
    for client in clients.iter().filter(|client| !names.contains(&mechanism_of(client))) {
        found.left_out.push(
            Message::new(
                client.location_of("sasl.mechanism"),
                "this client's `sasl.mechanism` is not among the brokers' `sasl.enabled.mechanisms`",
                "Kafka refuses such a login, so change one of them; simulated clients connect regardless",
            )
            .harmless(),
        );
    }
    let supported = Vec::from_iter(
        MECHANISMS
            .into_iter()
            .filter(|mechanism| names.contains(&mechanism.name())),
    );
    let why = "Trial has PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER, but not Kafka's default, GSSAPI; name \
               one of them in `[security]`";
    if supported.is_empty() {
        found.leave_out_harmless(
            &location,
            "SASL and TLS, because the mechanism is unknown or not supported",
            why,
        );
        return None;
    }
    if supported.len() < BTreeSet::from_iter(names).len() {
        found.leave_out_harmless(&location, "a SASL mechanism", why);
    }
    Some(supported)
}

fn client_auth(listener: &Listener<'_>) -> ClientAuth {
    const KEY: &str = "ssl.client.auth";
    let value = match listener.protocol {
        Some(SecurityProtocol::Ssl) => listener.setting(KEY),
        // With SASL, Kafka takes this setting only with the listener's prefix (KIP-684).
        Some(SecurityProtocol::SaslSsl) => listener.prefixed(KEY).first().copied(),
        _ => None,
    };
    match value.map(str::to_lowercase).as_deref() {
        None | Some("none" | "") => ClientAuth::None,
        Some("requested") => ClientAuth::Requested,
        // An unresolved placeholder also maps to the strictest value.
        Some(_) => ClientAuth::Required,
    }
}

fn users(
    protocol: SecurityProtocol,
    listener: Option<&Listener<'_>>,
    clients: &[&File],
    found: &mut Found,
) -> Vec<User> {
    let of_clients = clients.iter().filter_map(|client| {
        client
            .text("sasl.username")
            .or_else(|| jaas::login_name(client.text("sasl.jaas.config")?))
    });
    let modules = listener
        .into_iter()
        .flat_map(|listener| listener.prefixed("sasl.jaas.config"));
    let mut names = Vec::from_iter(of_clients.map(str::to_owned));
    names.extend(modules.flat_map(jaas::accepted_users));
    names.append(&mut found.users);
    let mut seen = BTreeSet::new();
    names.retain(|name| User::is_valid_name(name) && seen.insert(name.to_lowercase()));
    if names.len() > Security::MAX_USERS {
        names.truncate(Security::MAX_USERS);
        found
            .notes
            .push(format!("security: kept the first {} users", names.len()));
    }
    if names.is_empty() {
        found.notes.push(format!(
            "security: found no user name, so `{EXAMPLE_USER}` stands in; rename it"
        ));
        names.push(EXAMPLE_USER.to_owned());
    }
    let variable = |name: &str| {
        if names.len() == 1 {
            return "KAFKA_PASSWORD".to_owned();
        }
        let suffix = name
            .to_uppercase()
            .replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
        format!("KAFKA_PASSWORD_{suffix}")
    };
    let user = |name: &String| User {
        name: name.clone(),
        password_env: protocol.has_sasl().then(|| variable(name)),
    };
    names.iter().map(user).collect()
}
