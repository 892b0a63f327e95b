//! The names under which programs reach each other and the brokers in virtual time.

use std::net::Ipv4Addr;

use crate::toml_file::keys::Form;
use crate::toml_file::reader::Value;
use crate::toml_file::writer::list;

pub(super) const HOST_NAME: Form = Form {
    words: "host name of letters, digits, `.`, `_` and `-`",
    pattern: "^[A-Za-z0-9._-]{1,253}$",
};

pub(super) const HOST_AND_PORT: Form = Form {
    words: "host and port, such as `kafka:9092`",
    pattern: "^[A-Za-z0-9._-]{1,253}:[0-9]{1,5}$",
};

pub(super) const PORT_MAPPING: Form = Form {
    words: "published port and the program's port, such as `15432:5432`",
    pattern: "^[0-9]{1,5}:[0-9]{1,5}$",
};

pub(super) const DEFAULT_BROKER_ALIASES: [&str; 2] = ["localhost:9092", "kafka:9092"];

pub(super) fn is_legal(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-')
}

pub(super) fn is_host_name(name: &str) -> bool {
    (1..=253).contains(&name.len()) && name.chars().all(is_legal)
}

pub(super) fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.split_once(':')?;
    let port = port.parse().ok().filter(|port| *port > 0)?;
    is_host_name(host).then_some((host, port))
}

pub(super) fn read_names(value: &Value<'_>) -> Option<Vec<String>> {
    let read = |item: &Value<'_>| {
        let name = item.text()?;
        if !is_host_name(name) {
            let hint = "use letters, digits, `.`, `_` and `-`, and no port";
            item.problem(format!("`{name}` is not a host name"), hint);
        } else if name.eq_ignore_ascii_case("localhost") || name.parse().is_ok_and(|ip: Ipv4Addr| ip.is_loopback()) {
            item.problem(format!("`{name}` already reaches every program"), "remove it");
        }
        Some(name.to_owned())
    };
    value.list()?.iter().map(read).collect()
}

pub(super) fn read_addresses(value: &Value<'_>) -> Option<Vec<String>> {
    let read = |item: &Value<'_>| {
        let address = item.text()?;
        if split_address(address).is_none() {
            let hint = "write one address in each string, such as `\"broker:29092\"`";
            item.problem(format!("`{address}` is not a host and a port"), hint);
        }
        Some(address.to_owned())
    };
    value.list()?.iter().map(read).collect()
}

pub(super) fn read_ports(value: &Value<'_>) -> Option<Vec<(u16, u16)>> {
    const HINT: &str = "write the published port and then the program's, such as `\"15432:5432\"`";
    let read = |item: &Value<'_>| {
        let text = item.text_such_as(HINT)?;
        let port = |number: &str| number.parse::<u16>().ok().filter(|port| *port > 0);
        let ports = text
            .split_once(':')
            .and_then(|(published, target)| port(published).zip(port(target)));
        if ports.is_none() {
            item.problem(format!("`{text}` is not a pair of ports"), HINT);
        }
        ports
    };
    value.list()?.iter().map(read).collect()
}

pub(super) fn write_ports(ports: &[(u16, u16)]) -> Option<String> {
    let pairs = ports
        .iter()
        .map(|(published, target)| format!("\"{published}:{target}\""));
    (!ports.is_empty()).then(|| list(pairs))
}
