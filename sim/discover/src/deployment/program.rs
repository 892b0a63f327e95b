//! Converts a Compose service's names, ports, dependencies and restart policy to a program.

use std::collections::BTreeSet;

use sim_import::compose::{Member, Node, Project, Role, Service};
use sim_scenario::scenario::{ImageName, ProgramGroup, Ready, Restart};

use super::is_in_host_name;
use crate::group::GroupExt;

/// The Compose keys that carry over to a program.
const SUPPORTED_KEYS: &str = "container_name depends_on deploy env_file environment expose extends healthcheck hostname \
                        links networks ports profiles restart scale";
/// The Compose keys that the user's command replaces, or that only concern Docker.
const IGNORED_KEYS: &str = "annotations attach build command develop entrypoint image init labels logging platform \
                          pull_policy working_dir";

/// A program, with the details of its Compose service that `init` needs before the first run.
#[derive(Clone, PartialEq, Debug)]
pub struct Program {
    pub group: ProgramGroup,
    /// The service's entry point and command, as separate arguments.
    pub words: Vec<String>,
    /// Whether the image is built from the project's sources.
    pub is_built: bool,
    /// Whether the program does not run, and is written to the scenario as a comment.
    pub is_commented_out: bool,
    /// The name that podman-compose and Compose 1 give to the built image.
    pub other_image: Option<ImageName>,
    /// Whether another service waits for the `HEALTHCHECK` of this one's image.
    pub needs_health_check: bool,
    /// The service's Compose keys that a scenario cannot express.
    pub left_out: BTreeSet<String>,
}

impl Program {
    pub fn named(name: &str) -> Program {
        Program {
            group: ProgramGroup::named(name),
            words: Vec::new(),
            is_built: false,
            is_commented_out: false,
            other_image: None,
            needs_health_check: false,
            left_out: BTreeSet::new(),
        }
    }

    /// Whether this is an application that has neither an image nor a command yet.
    pub fn lacks_command(&self) -> bool {
        !self.group.is_server() && self.group.image.is_none() && self.group.explicit_command().is_none()
    }

    /// Whether this program's variables or command mention the host name of `other`.
    pub(super) fn refers_to(&self, other: &Program) -> bool {
        let texts = self.group.env.iter().map(|(_, value)| value).chain(&self.words);
        let mut words = texts.flat_map(|text| text.split(|letter| !is_in_host_name(letter)));
        words.any(|word| other.group.is_named(word))
    }

    /// Whether this program depends on `other`, or has a URL of `other` in its command.
    pub fn needs(&self, other: &Program) -> bool {
        let mut hosts = self
            .words
            .iter()
            .filter_map(|word| word.split_once("://")?.1.split([':', '/']).next());
        self.group.depends_on.contains(&other.group.name) || hosts.any(|host| other.group.is_named(host))
    }

    pub(super) fn describe(member: &Member, project: &Project<'_>) -> Program {
        let Member { name, service, .. } = member;
        let text = |key: &str| project.text(service.get(key)?);
        let mut group = ProgramGroup::named(name);
        group.depends_on = service.dependencies().into_keys().map(str::to_owned).collect();
        for link in [project.texts(service, "links"), project.texts(service, "volumes_from")].concat() {
            group.depend_on(link.split(':').next().unwrap_or_default());
        }
        if let Some(other) = text("network_mode").unwrap_or_default().strip_prefix("service:") {
            group.depend_on(other);
        }
        let ports = member.ports.iter();
        group.ports = ports.filter_map(|port| Some((port.published?, port.target))).collect();
        group.ports.sort_unstable();
        let policy = text("deploy.restart_policy.condition").or_else(|| text("restart"));
        group.restart = policy.as_deref().map(restart);
        let command = member.argv.join(" ");
        let mut program = Program {
            group,
            words: command
                .split_whitespace()
                .map(|word| word.trim_matches(['"', '\'', ';']).to_owned())
                .collect(),
            is_built: member.is_built(),
            left_out: left_out(service, project),
            ..Program::named(name)
        };
        if policy.is_some_and(|policy| policy.contains(':')) {
            program.left_out.insert("the limit of restart".to_owned());
        }
        if member.role == Role::Job {
            program.group.ready = Some(Ready::Exit);
            // A job that always restarts would never count as done.
            if program
                .group
                .restart
                .take_if(|policy| *policy == Restart::Always)
                .is_some()
            {
                program.left_out.insert("restart".to_owned());
            }
        }
        for host in &member.hosts {
            program.group.add_alias(host);
        }
        program
    }
}

fn restart(policy: &str) -> Restart {
    match policy.split(':').next() {
        Some("always" | "unless-stopped" | "any") => Restart::Always,
        Some("on-failure") => Restart::OnFailure,
        _ => Restart::Never,
    }
}

fn left_out(service: &Service, project: &Project<'_>) -> BTreeSet<String> {
    let mut keys = service.keys();
    keys.retain(|key| {
        !key.starts_with("x-")
            && !SUPPORTED_KEYS
                .split(' ')
                .chain(IGNORED_KEYS.split(' '))
                .any(|known| known == *key)
    });
    keys.retain(|key| service.get(key).and_then(Node::text) != Some("false"));
    let hosts = project.texts(service, "extra_hosts");
    if !hosts.is_empty() && hosts.iter().all(|host| host.starts_with("host.docker.internal")) {
        keys.remove("extra_hosts");
    }
    let nested = [
        "deploy.resources",
        "deploy.restart_policy.max_attempts",
        "deploy.restart_policy.delay",
        "deploy.restart_policy.window",
    ];
    keys.extend(nested.into_iter().filter(|path| service.get(path).is_some()));
    let mut networks = service.all("networks").into_iter().flat_map(Node::entries);
    if networks.any(|(_, network)| network.get("ipv4_address").is_some()) {
        keys.insert("ipv4_address");
    }
    keys.into_iter().map(str::to_owned).collect()
}
