//! Keeps secrets out of a scenario. All become the same word, so a server and its clients still agree.

use std::collections::BTreeSet;

use sim_import::compose::{STAND_IN, Service, Variables};
use sim_import::{Message, named};
use sim_scenario::scenario::Role;

use super::Program;

pub(super) const HINT: &str = "if the program needs a real value, export it, and write `${NAME}` in `env`";

/// The values that the Compose file itself gives to a server. They stay, because applications and init scripts often
/// have them built in. So do the words of a command that is copied.
pub(super) fn public(program: &Program, product: &str, service: &Service, variables: &Variables) -> Vec<String> {
    let is_inline = |name: &String| {
        variables
            .get(name)
            .is_none_or(|variable| service.paths().any(|path| path == variable.path))
    };
    // As `MINIO_ROOT_PASSWORD` is for `minio`.
    let is_server_login = |name: &str| {
        let (prefix, rest) = name.split_once('_').unwrap_or_default();
        let is_pulled = program.group.image.is_some() && !program.is_built;
        is_pulled && rest.contains("PASS") && product.starts_with(&prefix.to_lowercase())
    };
    let logins = program
        .group
        .env
        .iter()
        .filter(|(name, _)| program.group.database.is_some() || is_server_login(name));
    let values = logins.filter(|(name, _)| is_inline(name)).map(|(_, value)| value);
    let words = program.words.iter().filter(|_| program.group.image.is_some());
    values.chain(words).cloned().collect()
}

/// Replaces the secrets in a program's variables that are not `public`, and says which.
pub(super) fn replace(program: &mut Program, public: &BTreeSet<String>, path: &str) -> Option<Message> {
    let mut replaced = Vec::new();
    for (name, value) in &mut program.group.env {
        let mut masked = value.clone();
        for secret in named::find(&Role::Variable(name.clone()), value).into_iter().rev() {
            if !public.contains(&value[secret.range.clone()]) {
                masked.replace_range(secret.range, STAND_IN);
            }
        }
        if masked != *value {
            replaced.push(name.as_str());
            *value = masked;
        }
    }
    (!replaced.is_empty()).then(|| {
        Message::new(
            format!("{path}, service {}", program.group.name),
            format!("`{STAND_IN}` stands in for the secrets in {}", replaced.join(", ")),
            HINT,
        )
    })
}
