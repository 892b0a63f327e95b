//! Copies a service's environment variables to its program.

use std::collections::BTreeMap;

use sim_import::compose::{Found, Member, Project, Role, UNRESOLVED};

use super::{Program, database, is_in_host_name};
use crate::group::GroupExt;

const BOOTSTRAP: &str = "KAFKA_BOOTSTRAP_SERVERS";
const REGISTRY: &str = "SCHEMA_REGISTRY_URL";
/// Variables that hold paths inside the container.
const CONTAINER_PATHS: [&str; 6] = ["PATH", "HOME", "JAVA_HOME", "PYTHONPATH", "TMPDIR", "PGDATA"];

/// The context for resolving the values of variables.
pub(super) struct Environment {
    shell: BTreeMap<String, String>,
    /// The URL prefixes of the schema registries.
    registries: Vec<String>,
}

impl Environment {
    pub fn new(shell: BTreeMap<String, String>, members: &[Member]) -> Environment {
        let mut registries = Vec::new();
        for member in members {
            let port = match member.role {
                Role::Registry => "",
                // Redpanda has a registry built in.
                Role::Broker => "8081",
                _ => continue,
            };
            registries.extend(member.hosts.iter().map(|host| format!("http://{host}:{port}")));
        }
        Environment { shell, registries }
    }

    pub fn copy(&self, member: &Member, program: &mut Program, project: &Project<'_>, found: &mut Found) {
        let is_on_host = program.group.image.is_none();
        for (name, variable) in &member.variables {
            let literal = escape(&variable.value, |name| {
                self.shell.contains_key(name) || is_always_set(name)
            });
            let value = self.with_trials_registry(literal);
            // A value from the shell will be there at run time too, so do not write it into the scenario: it may be a
            // secret.
            let is_inherited = project.from_shell.borrow().get(name) == Some(&variable.value) && !database::reads(name);
            if is_replaced(name, &value) {
                found.notes.push(format!("{}: Trial sets {name} itself", variable.path));
            } else if is_inherited && name != BOOTSTRAP {
                if !is_on_host {
                    program.group.set_variable(name, &format!("${{{name}}}"));
                }
            } else if is_on_host && CONTAINER_PATHS.contains(&name.as_str()) {
                program.left_out.insert(name.clone());
            } else if value.contains(UNRESOLVED) {
                let why = "a placeholder has no value; export it, or add the variable to `env`";
                found.leave_out(&variable.location(), &format!("`{name}`"), why);
            } else {
                program.group.set_variable(name, &value);
            }
        }
    }

    /// Points each schema registry URL at Trial's registry, keeping the URL's path.
    fn with_trials_registry(&self, mut value: String) -> String {
        for url in &self.registries {
            while let Some((before, after)) = value.split_once(url) {
                let path = after.trim_start_matches(|digit: char| digit.is_ascii_digit());
                value = format!("{before}${{{REGISTRY}}}{path}");
            }
        }
        value
    }
}

/// Whether Trial's own value for this variable has the same format, and so can replace it. A JSON list of brokers, for
/// example, must be kept.
fn is_replaced(name: &str, value: &str) -> bool {
    match name {
        BOOTSTRAP => {
            value == UNRESOLVED
                || value
                    .chars()
                    .all(|letter| is_in_host_name(letter) || ":, ".contains(letter))
        }
        REGISTRY => !value.contains("}/"),
        _ => false,
    }
}

/// Whether a trial sets this variable for every program.
pub fn is_always_set(name: &str) -> bool {
    [
        BOOTSTRAP,
        REGISTRY,
        "HOME",
        "PATH",
        "TRIAL_CONTROL",
        "TRIAL_PROGRAM",
        "TRIAL_SEED",
        "TRIAL_STATE",
    ]
    .contains(&name)
}

/// Escapes `${NAME}` so that a trial does not substitute it. Unset names stay as they are, since a trial neither
/// substitutes nor unescapes them.
pub fn escape(text: &str, is_set: impl Fn(&str) -> bool) -> String {
    let mut parts = text.split("${");
    let mut escaped = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_replaced = part.split_once('}').is_some_and(|(name, _)| is_set(name));
        escaped.extend([if is_replaced { "$${" } else { "${" }, part]);
    }
    escaped
}
