//! Keeps secrets out of a scenario. All become the same word, so a server and its clients still agree.

use std::collections::BTreeSet;

use sim_scenario::scenario::Role;
use sim_security::named;

use super::Program;
use crate::message::Message;
use crate::placeholders::STAND_IN;

pub(super) const HINT: &str = "if the program needs a real value, remove the variable from `env` and export it";

/// Replaces the secrets in a program's variables, and says which. `public` has the passwords that the Compose file
/// itself gives to its databases. They stay, because applications and init scripts often have them built in.
pub(super) fn replace(program: &mut Program, public: &BTreeSet<String>, path: &str) -> Option<Message> {
    let mut replaced = Vec::new();
    for (name, value) in &mut program.env {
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
            format!("{path}, service {}", program.name),
            format!("`{STAND_IN}` stands in for the secrets in {}", replaced.join(", ")),
            HINT,
        )
    })
}
