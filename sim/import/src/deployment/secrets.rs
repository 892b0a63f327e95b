//! Keeps secrets out of a scenario. All become the same word, so a server and its clients still agree.

use std::collections::BTreeSet;

use super::Program;
use crate::message::Message;
use crate::placeholders::{STAND_IN, is_secret};

/// Replaces the secrets in a program's variables, and says which. `public` has the passwords that the Compose file
/// itself gives to its databases. They stay, because applications and init scripts often have them built in.
pub(super) fn replace(program: &mut Program, public: &BTreeSet<String>, path: &str) -> Option<Message> {
    let mask = |secret: &str| {
        let is_flag = ["", "0", "1", "true", "false", "yes", "no"].contains(&secret);
        if is_flag || public.contains(secret) {
            secret
        } else {
            STAND_IN
        }
        .to_owned()
    };
    let mut replaced = Vec::new();
    for (name, value) in &mut program.env {
        let is_address = ["_URL", "_URI", "_TOPIC", "_HOST"]
            .iter()
            .any(|suffix| name.ends_with(suffix));
        let masked = if is_secret(name) && !is_address {
            mask(value)
        } else {
            in_parameters(&in_urls(value, mask), mask)
        };
        if masked != *value {
            replaced.push(name.as_str());
            *value = masked;
        }
    }
    (!replaced.is_empty()).then(|| {
        Message::new(
            format!("{path}, service {}", program.name),
            format!("`{STAND_IN}` stands in for the secrets in {}", replaced.join(", ")),
            "if the program needs a real value, remove the variable from `env` and export it",
        )
    })
}

/// Masks the password of each `scheme://user:password@host`.
fn in_urls(text: &str, mask: impl Fn(&str) -> String) -> String {
    let parts = text.split("://").map(|part| {
        let masked = part.rsplit_once('@').and_then(|(login, rest)| {
            let (user, password) = login.split_once(':')?;
            (!password.contains(['?', ';', ' '])).then(|| format!("{user}:{}@{rest}", mask(password)))
        });
        masked.unwrap_or_else(|| part.to_owned())
    });
    Vec::from_iter(parts).join("://")
}

/// Masks the value of each `password=value`.
fn in_parameters(text: &str, mask: impl Fn(&str) -> String) -> String {
    const SEPARATORS: [char; 5] = [' ', ';', '&', '?', ','];
    let parts = text.split_inclusive(SEPARATORS).map(|part| {
        let (parameter, separator) = part.split_at(part.trim_end_matches(SEPARATORS).len());
        match parameter.split_once('=') {
            Some((name, value)) if is_secret(name) => format!("{name}={}{separator}", mask(value)),
            _ => part.to_owned(),
        }
    });
    parts.collect()
}
