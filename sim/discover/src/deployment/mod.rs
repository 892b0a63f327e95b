//! Converts the services of Compose files to programs, for `trial init --exec --from`.

mod database;
mod environment;
mod health;
mod image;
mod job;
mod program;
mod replaced;
mod secrets;
#[cfg(test)]
mod tests;
mod topics;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};

use sim_import::compose::{Found, Member, Project, Role, STAND_IN, Variables, shell_variables};
use sim_import::{Message, Options, Source, Stack, distinct};
use sim_programs::executors::virtual_time;
use sim_scenario::scenario::{Stub, StubKind};

use crate::group::{GroupExt, is_in_host_name};
pub use crate::group::{is_docker_host, is_host_name};
use environment::Environment;
pub use environment::{escape, is_always_set};
pub use program::Program;
pub use replaced::Replaced;
pub use topics::TopicSettings;

/// The source of a deployment's programs: commands on this machine, or container images.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin<'a> {
    /// Programs run on this machine: the user's commands and the installed databases. Holds the names of the services
    /// that were given a command.
    Host(&'a [&'a str]),
    /// Programs run from the services' container images.
    Images,
}

/// The deployment that Compose files describe.
#[derive(Debug, Default)]
pub struct Deployment {
    /// The services that are not part of Kafka.
    pub programs: Vec<Program>,
    /// The hosts and ports at which the programs expect the brokers.
    pub brokers: BTreeSet<(String, u16)>,
    /// The addresses of the other parts of Kafka that Trial replaces, such as ZooKeeper and the schema registry.
    pub replaced: Replaced,
    /// The topics that the files create, or name in a variable.
    pub topics: BTreeSet<String>,
    /// The partition counts and configs of the topics.
    pub topic_settings: TopicSettings,
    /// Notes on which other files were read, and which services were skipped.
    pub notes: Vec<String>,
    /// Warnings about the parts that were left out or replaced.
    pub warnings: Vec<Message>,
}

/// Reads Compose files. As in Compose, placeholders are resolved from this process's environment, and then from `.env`
/// files.
pub fn deployment(sources: &[Source], options: Options<'_>, origin: Origin<'_>) -> Result<Deployment, Message> {
    read_with(shell_variables(), sources, options, origin)
}

fn read_with(
    shell: BTreeMap<String, String>,
    sources: &[Source],
    options: Options<'_>,
    origin: Origin<'_>,
) -> Result<Deployment, Message> {
    let Some(first) = sources.first() else {
        return Ok(Deployment::default());
    };
    let named = match origin {
        Origin::Host(named) => named,
        Origin::Images => &[],
    };
    let Stack {
        project,
        members,
        kafka,
        found,
    } = Stack::load(sources, options, shell.clone(), named)?;
    let mut reader = Reader {
        path: &first.path,
        origin,
        project,
        found,
        deployment: Deployment {
            brokers: kafka.addresses.clone(),
            replaced: Replaced::of(&members, origin != Origin::Images),
            topics: kafka.topics.keys().cloned().collect(),
            topic_settings: TopicSettings::of(kafka),
            ..Deployment::default()
        },
        environment: Environment::new(shell, &members),
        public_passwords: BTreeSet::new(),
    };
    let mut running = Vec::new();
    for member in &members {
        if let Some(note) = replacement(member.role) {
            reader.found.notes.push(format!("{}: {note}", member.title));
        } else {
            reader.add(member)?;
            running.push(member);
        }
    }
    relate(&mut reader.deployment.programs, &members, &reader.project);
    health::set_readiness(&mut reader.deployment.programs, &running, &reader.project);
    Ok(reader.finish())
}

/// The note on how Trial replaces a service that is part of Kafka, or `None` for any other service.
fn replacement(role: Role) -> Option<&'static str> {
    match role {
        Role::Broker => Some("three brokers stand in for its Kafka, with three replicas of each partition"),
        Role::ZooKeeper => Some("not run; Trial's brokers need no ZooKeeper"),
        Role::Registry => Some("Trial's schema registry stands in for it"),
        Role::KafkaTool => Some("not run; the scenario declares the topics that it names, and `--topic` adds others"),
        Role::Database(_) | Role::Mail | Role::Dashboard | Role::Job | Role::Application => None,
    }
}

struct Reader<'a> {
    /// The path of the first Compose file.
    path: &'a str,
    origin: Origin<'a>,
    project: Project<'a>,
    found: Found,
    deployment: Deployment,
    environment: Environment,
    /// Server passwords that are written in the Compose files themselves, and so are not secret.
    public_passwords: BTreeSet<String>,
}

impl Reader<'_> {
    fn add(&mut self, member: &Member) -> Result<(), Message> {
        let Reader { project, found, .. } = self;
        let Member {
            title,
            service,
            variables,
            ..
        } = member;
        let mut program = Program::describe(member, project);
        if member.role == Role::Mail {
            found
                .notes
                .push(format!("{title}: Trial's mail server stands in for it"));
            program.group.stub = Some(mail_server(&program, variables));
        } else {
            program.group.count = project.replicas(service)?;
            if self.origin == Origin::Images {
                image::read(&mut program, service, project, found)?;
            }
            self.environment.copy(member, &mut program, project, found);
        }
        match (member.role, self.origin) {
            (Role::Database(kind), _) => database::read(&mut program, kind, member, project, found),
            (Role::Dashboard, Origin::Images) => program.is_commented_out = true,
            // Run jobs on the host only in virtual time. In real time, they would reach the servers on the user's
            // network.
            (Role::Job, Origin::Host(named)) if virtual_time::IS_SUPPORTED && !named.contains(&&*member.name) => {
                if let Some(command) = job::on_host(member, project) {
                    found
                        .notes
                        .push(format!("{title}: a one-off job, for which this machine has the tools"));
                    program.group.command = command;
                    program.left_out.remove("volumes");
                }
            }
            _ => {}
        }
        self.public_passwords
            .extend(secrets::public(&program, member.product(), service, variables));
        self.deployment.programs.push(program);
        Ok(())
    }

    fn finish(mut self) -> Deployment {
        let mut deployment = self.deployment;
        deployment.notes = BTreeSet::from_iter(self.found.notes).into_iter().collect();
        deployment.warnings = distinct(self.found.left_out.iter());

        let from_shell = self.project.from_shell.take();
        self.public_passwords
            .retain(|password| from_shell.values().all(|value| value != password));
        for program in &mut deployment.programs {
            deployment
                .warnings
                .extend(secrets::replace(program, &self.public_passwords, self.path));
        }
        let substitutes = self.project.substitutes.take();
        let exported = from_shell
            .into_keys()
            .filter(|name| !substitutes.secrets.contains(name))
            .collect();
        for (names, text, hint) in [
            (
                exported,
                "your shell gives the values of",
                "read `env` before you commit the scenario",
            ),
            (
                substitutes.unset,
                "as in Compose, these variables have no value:",
                "export them, or add them to `.env`",
            ),
            (
                substitutes.secrets,
                &format!("`{STAND_IN}` stands in for"),
                secrets::HINT,
            ),
        ] {
            if !names.is_empty() {
                let text = format!("{text} {}", Vec::from_iter(names).join(", "));
                deployment.warnings.push(Message::new(self.path, text, hint));
            }
        }
        deployment
    }
}

/// A mail server stub that listens on the usual ports, and on any that a variable such as `MP_SMTP_BIND_ADDR` names.
fn mail_server(program: &Program, variables: &Variables) -> Stub {
    let mut stub = Stub::new(StubKind::Smtp);
    let is_address = |name: &str| name.ends_with("SMTP_BIND_ADDR") || name.ends_with("SMTP_PORT");
    let variables = variables.values().filter(|variable| is_address(&variable.name));
    let flags = program.words.windows(2).filter(|pair| pair[0].contains("-smtp"));
    for address in variables
        .map(|variable| &variable.value)
        .chain(flags.map(|pair| &pair[1]))
    {
        let port = address.rsplit(':').next().and_then(|port| port.parse().ok());
        stub.ports
            .extend(port.filter(|port| *port > 0 && !stub.ports.contains(port)));
    }
    stub
}

fn is_installed(tool: &str) -> bool {
    which::which(tool).is_ok()
}

/// Adds the aliases from `links`, and makes programs start after the databases that they refer to.
fn relate(programs: &mut [Program], members: &[Member], project: &Project<'_>) {
    for link in members
        .iter()
        .flat_map(|member| project.texts(&member.service, "links"))
    {
        if let Some((name, alias)) = link.split_once(':')
            && let Some(program) = programs.iter_mut().find(|program| program.group.name == name)
        {
            program.group.add_alias(alias);
        }
    }
    let (databases, applications): (Vec<_>, Vec<_>) = programs
        .iter_mut()
        .partition(|program| program.group.database.is_some());
    for application in applications {
        for database in &databases {
            if application.refers_to(database) && database.group.depends_on.is_empty() {
                application.group.depend_on(&database.group.name);
            }
        }
    }
}
