//! The services of Compose files as programs, for `trial init --exec --from`.

mod broker;
mod database;
mod dockerfile;
mod health;
mod image;
mod ports;
mod program;
mod script;
mod secrets;
#[cfg(test)]
mod tests;
mod topics;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::env;

use sim_import::compose::container::Container;
use sim_import::compose::{PRODUCTS, Project, Service, Services};
use sim_import::placeholders::{STAND_IN, Syntax, UNRESOLVED};
use sim_import::source::{Found, Options, Source};
use sim_import::variables::Variables;
use sim_import::{Message, distinct, formats, variables};
use sim_scenario::scenario::{Ready, Stub, StubKind};

use crate::group::GroupExt;
use health::HealthCheck;
pub use ports::is_docker_host;
pub use program::Program;
pub use topics::TopicSettings;

const SET_BY_TRIAL: [&str; 2] = ["KAFKA_BOOTSTRAP_SERVERS", "SCHEMA_REGISTRY_URL"];
/// Variables that name folders of the container.
const CONTAINER_PATHS: [&str; 5] = ["PATH", "HOME", "JAVA_HOME", "PYTHONPATH", "TMPDIR"];

/// Where the programs of a deployment come from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Origin {
    /// The user's commands, and the installed databases.
    Host,
    /// The services' images.
    Images,
}

/// What Compose files say about the surroundings of a service.
#[derive(Debug, Default)]
pub struct Deployment {
    /// The services that are not part of Kafka.
    pub programs: Vec<Program>,
    /// The hosts and ports at which they find the brokers.
    pub brokers: BTreeSet<(String, u16)>,
    /// The topics that the files create, or name in a variable.
    pub topics: BTreeSet<String>,
    /// Their partitions and configs.
    pub topic_settings: TopicSettings,
    /// Which other files were read, and which services were skipped.
    pub notes: Vec<String>,
    /// What was left out or replaced.
    pub warnings: Vec<Message>,
}

fn is_in_host_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "._-".contains(letter)
}

/// Whether a scenario file takes `name` as a host name.
#[must_use]
pub fn is_host_name(name: &str) -> bool {
    (1..=253).contains(&name.len()) && name.chars().all(is_in_host_name)
}

/// Reads Compose files. As in Compose, placeholders stand for this process's variables, or else those of `.env` files.
///
/// # Errors
/// When a file cannot be read, or has another format.
pub fn deployment(sources: &[Source], options: Options<'_>, origin: Origin) -> Result<Deployment, Message> {
    let shell = env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    read_with(shell.collect(), sources, options, origin)
}

fn read_with(
    shell: BTreeMap<String, String>,
    sources: &[Source],
    options: Options<'_>,
    origin: Origin,
) -> Result<Deployment, Message> {
    let (files, given) = formats::compose_files(sources)?;
    let Some((first, _)) = files.first() else {
        return Ok(Deployment::default());
    };
    let mut reader = Reader {
        path: &first.path,
        origin,
        project: Project::new(Syntax::ComposeWithStandIns, shell, options),
        found: Found::default(),
        deployment: Deployment::default(),
        registries: Vec::new(),
        public_passwords: BTreeSet::new(),
    };
    let services = reader.project.load(&files, &given, &mut reader.found)?;
    for (name, service) in &services {
        reader.add(name, service)?;
    }
    relate(&mut reader.deployment.programs, &services, &reader.project);
    connect(&mut reader.deployment.programs, &reader.registries);
    Ok(reader.finish())
}

struct Reader<'a> {
    /// The first file.
    path: &'a str,
    origin: Origin,
    project: Project<'a>,
    found: Found,
    deployment: Deployment,
    /// How the URLs of schema registries start.
    registries: Vec<String>,
    /// The values that the Compose files themselves give to servers.
    public_passwords: BTreeSet<String>,
}

impl Reader<'_> {
    fn add(&mut self, name: &str, service: &Service) -> Result<(), Message> {
        let Reader {
            project,
            found,
            deployment,
            ..
        } = self;
        let title = service.title(name);
        let replicas = project.replicas(service)?;
        if replicas == 0 {
            found.notes.push(format!("{title}: skipped; it has 0 replicas"));
            return Ok(());
        }
        let variables = project.environment(service, found)?;
        let repository = project.repository(service);
        let product = script::file_name(repository.as_deref().unwrap_or_default());
        let commands = script::commands(service, project, &variables);
        let named_topics = topics::named(&commands, &variables);
        let mut program = Program::describe(name, service, project);
        deployment.topic_settings.read(&title, &commands, &variables, found);

        let uses_image = self.origin == Origin::Images;
        let is_connect = |word: &String| word.contains("connect-distributed") || word.contains("connect-standalone");
        let runs_connect = uses_image && commands.iter().flatten().any(is_connect);
        if service.is_node(repository.as_deref(), &variables) || product == "redpanda" {
            let variables = variables::trimmed(variables);
            let container = Container::new(
                &title,
                repository.as_deref().unwrap_or_default(),
                service,
                &variables,
                project,
            );
            // Its messages are about importing the brokers' settings, which `broker` reports as a whole.
            let settings = container.settings(&mut Found::default())?.properties;
            let image = service.get("image").and_then(|node| project.text(node));
            broker::read(self.path, &image.unwrap_or_default(), &settings, deployment, found);
        } else if product.ends_with("schema-registry") {
            let names = program.group.aliases.iter().chain([&program.group.name]);
            self.registries.extend(names.map(|name| format!("http://{name}:")));
            found
                .notes
                .push(format!("{title}: Trial's schema registry stands in for it"));
        } else if PRODUCTS.contains(&product) && !runs_connect {
            if named_topics.is_empty() {
                let why = "if it creates topics, name them with `--topic`";
                found.leave_out(&title, "this service, which runs Kafka's tools", why);
            } else if uses_image {
                found
                    .notes
                    .push(format!("{title}: not run; the scenario declares its topics"));
            }
        } else if product.ends_with("zookeeper") {
            found
                .notes
                .push(format!("{title}: not run; Trial's brokers need no ZooKeeper"));
        } else {
            program.group.count = replicas;
            if StubKind::of_product(product) == Some(StubKind::Smtp) {
                found
                    .notes
                    .push(format!("{title}: Trial's mail server stands in for it"));
                program.group.stub = Some(mail_server(&program, &variables));
            } else {
                if uses_image {
                    image::read(&mut program, service, project, found)?;
                }
                copy_variables(&variables, &mut program, project, found);
                database::read(&mut program, product, &commands, service, project, found);
            }
            self.public_passwords
                .extend(secrets::public(&program, product, service, &variables));
            deployment.programs.push(program);
        }
        deployment.topics.extend(named_topics);
        Ok(())
    }

    fn finish(mut self) -> Deployment {
        let mut deployment = self.deployment;
        deployment
            .topics
            .extend(deployment.topic_settings.created.keys().cloned());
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

/// Listens on the usual ports, and on one that a variable such as `MP_SMTP_BIND_ADDR` names.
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

fn copy_variables(variables: &Variables, program: &mut Program, project: &Project<'_>, found: &mut Found) {
    for (name, variable) in variables {
        // The shell will have the value at run time too, so what may be a secret need not be written down.
        let is_inherited = project.from_shell.borrow().get(name) == Some(&variable.value) && !database::reads(name);
        let is_on_host = program.group.image.is_none();
        if SET_BY_TRIAL.contains(&name.as_str()) || is_on_host && (is_inherited || name == "PGDATA") {
            continue;
        }
        if is_inherited {
            program.group.set_variable(name, &format!("${{{name}}}"));
        } else if is_on_host && CONTAINER_PATHS.contains(&name.as_str()) {
            program.left_out.insert(name.clone());
        } else if variable.value.contains(UNRESOLVED) {
            let why = if is_on_host {
                "a placeholder has no value; export the variable, and the program inherits it"
            } else {
                "a placeholder has no value; export it, or add the variable to `env`"
            };
            found.leave_out(&variable.location(), &format!("`{name}`"), why);
        } else {
            program.group.set_variable(name, &variable.value);
        }
    }
}

/// Applies what services say about each other: the names in `links`, and the conditions that they wait for.
fn relate(programs: &mut [Program], services: &Services, project: &Project<'_>) {
    let links = Vec::from_iter(services.values().flat_map(|service| project.texts(service, "links")));
    let conditions = BTreeSet::from_iter(services.values().flat_map(Service::dependencies));
    let checks = Vec::from_iter(
        programs
            .iter()
            .map(|program| HealthCheck::of(&services[&program.group.name], project)),
    );
    let ports = Vec::from_iter(programs.iter().zip(&checks).map(|(Program { group, .. }, check)| {
        let checked = check.as_ref().and_then(|check| check.port(group));
        checked.or_else(|| ports::main_port(&ports::read(&services[&group.name], project)))
    }));
    for ((program, check), port) in programs.iter_mut().zip(checks).zip(&ports) {
        let group = &mut program.group;
        for (name, alias) in links.iter().filter_map(|link| link.split_once(':')) {
            if name == group.name {
                group.add_alias(alias);
            }
        }
        let is_awaited = |condition| !group.is_server() && conditions.contains(&(&group.name, Some(condition)));
        let must_be_healthy = is_awaited("service_healthy");
        if is_awaited("service_completed_successfully") {
            group.ready = Some(Ready::Exit);
        } else if group.image.is_some() {
            // MongoDB's replica set is often created by its health check.
            let is_setup = check.as_ref().is_some_and(|check| check.0.contains("rs.initiate"));
            program.needs_health_check = must_be_healthy && check.is_none();
            if check.is_some() && (must_be_healthy || is_setup) {
                group.ready = HealthCheck::command(&services[&group.name], project);
            }
        } else if must_be_healthy {
            let is_port_shared = ports.iter().filter(|other| *other == port).count() > 1;
            group.ready = check.and_then(|check| check.on_host(group, is_port_shared));
            if group.ready.is_none() {
                program.left_out.insert("healthcheck".to_owned());
            } else if matches!(group.ready, Some(Ready::Command(_))) && !is_installed("curl") {
                group.ready = None;
                program.left_out.insert("healthcheck, which needs curl".to_owned());
            }
        }
        if group.ready.is_none() && !group.is_server() {
            group.ready = port.map(Ready::Port);
        }
    }
}

fn is_installed(tool: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).any(|folder| folder.join(tool).is_file())
}

fn refers_to(program: &Program, other: &Program) -> bool {
    let mut words = program
        .group
        .env
        .iter()
        .flat_map(|(_, value)| value.split(|letter| !is_in_host_name(letter)));
    words.any(|word| other.group.is_named(word))
}

/// Points applications at Trial's schema registry, and starts them after the databases that their variables name.
fn connect(programs: &mut [Program], registries: &[String]) {
    let (databases, applications): (Vec<_>, Vec<_>) = programs
        .iter_mut()
        .partition(|program| program.group.database.is_some());
    for application in applications {
        for database in &databases {
            if refers_to(application, database) && database.group.depends_on.is_empty() {
                application.group.depend_on(&database.group.name);
            }
        }
        for (_, value) in &mut application.group.env {
            if registries.iter().any(|url| value.starts_with(url)) {
                *value = "${SCHEMA_REGISTRY_URL}".to_owned();
            }
        }
    }
}
