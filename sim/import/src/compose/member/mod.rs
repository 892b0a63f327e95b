//! A service with its variables, image and commands resolved.

pub(super) mod role;

use std::path::PathBuf;

use super::dockerfile::Dockerfile;
use super::ports::{self, Port};
use super::{Found, Node, Project, Role, Service, Variables, script};
use crate::message::Message;

/// A service that Compose would start.
pub struct Member {
    pub name: String,
    /// The service's name in messages.
    pub title: String,
    pub service: Service,
    pub role: Role,
    pub variables: Variables,
    /// The service's host names, including its own name.
    pub hosts: Vec<String>,
    pub ports: Vec<Port>,
    /// The arguments of the service's `entrypoint` and `command`.
    pub argv: Vec<String>,
    /// The simple commands that `argv` would run, or the Dockerfile's if `argv` is empty. Each has at least one word.
    pub commands: Vec<Vec<String>>,
    /// The variables that `commands` assign.
    pub(super) assigned: Vec<String>,
    /// The build context directory, if the service is built.
    pub(super) context: Option<PathBuf>,
    /// Empty unless the service is built.
    pub dockerfile: Dockerfile,
    /// The Dockerfile's base image, or else the service's `image`, without the tag.
    pub(super) repository: String,
}

impl Member {
    pub(super) fn new(
        name: String,
        service: Service,
        project: &mut Project<'_>,
        found: &mut Found,
    ) -> Result<Member, Message> {
        let variables = project.environment(&service, found)?;
        let dockerfile = Dockerfile::of(&service, project).unwrap_or_default();
        let repository = match &*dockerfile.base {
            base if base.is_empty() || base.starts_with('$') => project.repository(&service).unwrap_or_default(),
            base => base.to_owned(),
        };
        let parts = ["entrypoint", "command"].into_iter().filter_map(|key| service.get(key));
        let argv = Vec::from_iter(parts.flat_map(|node| project.arguments(node)));
        let started = if argv.is_empty() { &dockerfile.argv } else { &argv };
        let (commands, assigned) = script::commands(started, &service, project, &variables);
        let networks = service.all("networks").into_iter().flat_map(Node::entries);
        let aliases = networks
            .filter_map(|(_, network)| network.get("aliases"))
            .flat_map(Node::items)
            .chain(service.get("hostname"))
            .chain(service.get("container_name"));
        Ok(Member {
            title: service.title(&name),
            role: Role::Application,
            hosts: aliases
                .filter_map(|node| project.text(node))
                .chain([name.clone()])
                .collect(),
            ports: ports::read(&service, project, found),
            commands,
            assigned,
            context: Dockerfile::context(&service, project),
            name,
            service,
            variables,
            argv,
            dockerfile,
            repository,
        })
    }

    /// The last path component of the image name, such as `cp-kafka`.
    pub fn product(&self) -> &str {
        script::file_name(&self.repository)
    }

    pub fn is_built(&self) -> bool {
        self.service.get("build").is_some()
    }

    /// Whether a word in the service's commands contains any of `texts`.
    pub fn mentions(&self, texts: &[&str]) -> bool {
        let mut words = self.commands.iter().flatten();
        words.any(|word| texts.iter().any(|text| word.contains(text)))
    }

    /// The options with which the service starts its database server. `None` if it runs something else, such as a
    /// client.
    pub fn server_arguments(&self) -> Option<&[String]> {
        if self.commands.is_empty() {
            return Some(&[]);
        }
        self.commands.iter().find_map(|command| role::server_arguments(command))
    }

    /// The service's first port that is not a debugger port, or its only port.
    pub fn main_port(&self) -> Option<u16> {
        let mut targets = self.ports.iter().map(|port| port.target);
        targets.find(|port| !ports::DEBUGGERS.contains(port) || self.ports.len() == 1)
    }
}
