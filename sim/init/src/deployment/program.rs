//! The names, ports, dependencies and policies of a service.

use std::collections::{BTreeMap, BTreeSet};

use sim_import::compose::{Project, Service};
use sim_import::yaml::Node;
use sim_scenario::scenario::{Database, Ready, Restart, Stub};

use super::image::Image;
use super::ports::{self, Port};
use super::{is_host_name, script};

/// The keys that a program follows.
const FOLLOWED: &str = "container_name depends_on deploy env_file environment expose extends healthcheck hostname \
                        links networks ports profiles restart scale";
/// The keys that the user's command replaces, or that only concern Docker.
const IRRELEVANT: &str = "annotations attach build command develop entrypoint image init labels logging platform \
                          pull_policy stdin_open tty working_dir";

/// An application, a database or a mail catcher.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Program {
    /// The service's name.
    pub name: String,
    /// Its other host names.
    pub aliases: BTreeSet<String>,
    /// Its variables.
    pub env: BTreeMap<String, String>,
    /// The services that start before it.
    pub depends_on: BTreeSet<String>,
    /// Its image, if it runs from that.
    pub image: Option<Image>,
    /// The database that its image serves, or that stands in for the image.
    pub database: Option<Database>,
    /// The built-in server that stands in for its image.
    pub stub: Option<Stub>,
    /// The ports that it publishes or exposes.
    pub ports: Vec<Port>,
    /// The port of its health check, or else the first that is not a debugger's.
    pub port: Option<u16>,
    /// The port of the host that leads to that one.
    pub published_port: Option<u16>,
    /// Its health check, if another service waits for that.
    pub health_check: Option<Ready>,
    /// Its replicas, if there are several.
    pub count: Option<u32>,
    /// Its restart policy, if the files state one.
    pub restart: Option<Restart>,
    /// The words of its entry point and command.
    pub command: Vec<String>,
    /// Whether its image is built from the project's sources.
    pub is_built: bool,
    /// Whether another service waits for it to exit.
    pub is_job: bool,
    /// Its keys that a scenario has no counterpart for.
    pub left_out: BTreeSet<String>,
}

impl Program {
    /// Whether `host` is one of its names.
    #[must_use]
    pub fn is_named(&self, host: &str) -> bool {
        self.aliases
            .iter()
            .chain([&self.name])
            .any(|name| name.eq_ignore_ascii_case(host))
    }

    /// The port that a port of the host leads to, if this service publishes it.
    #[must_use]
    pub fn target_of(&self, published: u16) -> Option<u16> {
        Some(self.ports.iter().find(|port| port.published == Some(published))?.target)
    }

    pub(super) fn describe(name: &str, service: &Service, project: &Project<'_>) -> Program {
        let text = |key: &str| project.text(service.get(key)?);
        let mut depends_on = BTreeSet::from_iter(service.dependencies().into_keys().map(str::to_owned));
        let linked = [project.texts(service, "links"), project.texts(service, "volumes_from")].concat();
        depends_on.extend(
            linked
                .iter()
                .filter_map(|link| link.split(':').next())
                .map(str::to_owned),
        );
        depends_on.extend(text("network_mode").and_then(|mode| Some(mode.strip_prefix("service:")?.to_owned())));
        let policy = match service.get("deploy.restart_policy") {
            Some(_) => text("deploy.restart_policy.condition"),
            None => text("restart"),
        };
        let command = script::argv(service, project).join(" ");
        let mut program = Program {
            name: name.to_owned(),
            depends_on,
            ports: ports::read(service, project),
            restart: policy.as_deref().map(restart),
            command: command
                .split_whitespace()
                .map(|word| word.trim_matches(['"', '\'', ';']).to_owned())
                .collect(),
            is_built: service.get("build").is_some(),
            left_out: left_out(service, project),
            ..Program::default()
        };
        if policy.is_some_and(|policy| policy.contains(':')) {
            program.left_out.insert("the limit of restart".to_owned());
        }
        let networks = service.all("networks").into_iter().flat_map(Node::entries);
        let aliases = networks
            .filter_map(|(_, network)| network.get("aliases"))
            .flat_map(Node::items)
            .chain(service.get("hostname"))
            .chain(service.get("container_name"));
        for alias in aliases.filter_map(|node| project.text(node)) {
            program.add_alias(&alias);
        }
        program
    }

    pub(super) fn add_alias(&mut self, alias: &str) {
        if alias != self.name && !ports::is_docker_host(alias) && is_host_name(alias) {
            self.aliases.insert(alias.to_owned());
        }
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
            && !FOLLOWED
                .split(' ')
                .chain(IRRELEVANT.split(' '))
                .any(|known| known == *key)
    });
    let hosts = project.texts(service, "extra_hosts");
    if !hosts.is_empty() && hosts.iter().all(|host| host.starts_with("host.docker.internal")) {
        keys.remove("extra_hosts");
    }
    let nested = [
        "deploy.resources",
        "deploy.restart_policy.max_attempts",
        "deploy.restart_policy.delay",
    ];
    keys.extend(nested.into_iter().filter(|path| service.get(path).is_some()));
    let mut networks = service.all("networks").into_iter().flat_map(Node::entries);
    if networks.any(|(_, network)| network.get("ipv4_address").is_some()) {
        keys.insert("ipv4_address");
    }
    keys.into_iter().map(str::to_owned).collect()
}
