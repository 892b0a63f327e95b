//! Keeps secrets out of a scenario. All are replaced by the same word, so that a server and its clients still agree.

use std::collections::BTreeSet;

use sim_import::Message;
use sim_import::compose::{STAND_IN, Service, Variables};
use sim_scenario::scenario::{Role, Scenario};
use sim_scenario::secrets::detect;

use super::Program;

pub(super) const HINT: &str = "if the program needs a real value, export it, and write `${NAME}` in `env`";

/// The values that are not treated as secrets. One kind is the logins that the Compose file itself gives to a server,
/// which applications and init scripts often hard-code. The other is the command arguments that [`replace`] does not
/// mask, such as `VALUE` in `-a VALUE` or `-pVALUE`. A variable with the same value must stay unmasked to match.
pub(super) fn public(program: &Program, product: &str, service: &Service, variables: &Variables) -> Vec<String> {
    let is_inline = |name: &String| {
        variables
            .get(name)
            .is_none_or(|variable| service.paths().any(|path| path == variable.path))
    };
    // A server's own password variable, such as `MINIO_ROOT_PASSWORD` for `minio`.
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
    let mut public = Vec::from_iter(values.cloned());
    if program.group.image.is_some() {
        let command = program.words.join(" ");
        let found = detect::find(&Role::Script, &command);
        for word in &program.words {
            let is_secret =
                !detect::is_ordinary_word(word) && found.iter().any(|secret| command[secret.range.clone()] == *word);
            if !is_secret || program.group.database.is_some() {
                public.push(word.clone());
                public.extend(word.strip_prefix("-p").map(str::to_owned));
            }
        }
    }
    public
}

/// Replaces the secrets in a program's variables and commands, except the `public` ones. Returns a warning that says
/// where.
pub(super) fn replace(program: &mut Program, public: &BTreeSet<String>, path: &str) -> Option<Message> {
    let mut scenario = Scenario::blank();
    scenario.programs = vec![program.group.clone()];
    let mut locations = BTreeSet::new();
    for (role, text) in scenario.program_texts() {
        if masked(&role, &text, public) != text {
            locations.insert(match role {
                Role::Variable(name) => name,
                _ => "its commands".to_owned(),
            });
        }
    }
    scenario.rewrite_program_texts(|role, text| masked(role, text, public));
    program.group = scenario.programs.remove(0);
    (!locations.is_empty()).then(|| {
        Message::new(
            format!("{path}, service {}", program.group.name),
            format!(
                "`{STAND_IN}` stands in for the secrets in {}",
                Vec::from_iter(locations).join(", ")
            ),
            HINT,
        )
    })
}

fn masked(role: &Role, text: &str, public: &BTreeSet<String>) -> String {
    let mut masked = text.to_owned();
    for secret in detect::find(role, text).into_iter().rev() {
        let value = &text[secret.range.clone()];
        let is_computed = !matches!(role, Role::Variable(_)) && value.starts_with(['$', '`']);
        if !is_computed && !public.contains(value) {
            masked.replace_range(secret.range, STAND_IN);
        }
    }
    masked
}
