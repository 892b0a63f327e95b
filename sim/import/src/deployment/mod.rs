//! The services of Compose files as programs, for `trial init --exec --from`. No image or command of theirs is run.

mod database;
mod secrets;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::faults::valid_topic_name;
use sim_scenario::scenario::{Database, DatabaseKind};

use crate::compose::container::PRODUCTS;
use crate::compose::{Project, Service};
use crate::formats;
use crate::message::Message;
use crate::placeholders::{Syntax, UNRESOLVED};
use crate::source::{Found, Options, Source};
use crate::variables::{self, Variables};
use crate::yaml::Node;

/// Variables that Trial sets itself, or that name folders of the container.
const NOT_COPIED: [&str; 8] = [
    "KAFKA_BOOTSTRAP_SERVERS",
    "SCHEMA_REGISTRY_URL",
    "PATH",
    "HOME",
    "JAVA_HOME",
    "PYTHONPATH",
    "TMPDIR",
    "PGDATA",
];

/// What Compose files say about the surroundings of a service.
#[derive(Debug, Default)]
pub struct Deployment {
    /// The services that are not part of Kafka.
    pub programs: Vec<Program>,
    /// The hosts and ports at which they find the brokers.
    pub brokers: BTreeSet<(String, u16)>,
    /// The topics that the files create, or name in a variable.
    pub topics: BTreeSet<String>,
    /// What was left out or replaced.
    pub warnings: Vec<Message>,
}

/// An application or a database.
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
    /// The server that stands in for its image.
    pub database: Option<Database>,
    /// The first port that it publishes or exposes.
    pub port: Option<u16>,
    /// The port of the host that leads to that one.
    pub published_port: Option<u16>,
    /// The words of its entry point and command.
    pub command: Vec<String>,
    /// Whether its image is built from the project's sources.
    pub is_built: bool,
    /// Whether another service waits for it to exit.
    pub is_job: bool,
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

    fn refers_to(&self, other: &Program) -> bool {
        let mut words = self
            .env
            .values()
            .flat_map(|value| value.split(|letter| !is_in_host_name(letter)));
        words.any(|word| other.is_named(word))
    }
}

fn is_in_host_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "._-".contains(letter)
}

/// Whether a scenario file takes `name` as a host name.
#[must_use]
pub fn is_host_name(name: &str) -> bool {
    (1..=253).contains(&name.len()) && name.chars().all(is_in_host_name)
}

/// Reads Compose files, and `.env` files for their placeholders.
///
/// # Errors
/// When a file cannot be read, or has another format.
pub fn deployment(sources: &[Source], options: Options<'_>) -> Result<Deployment, Message> {
    let (files, given) = formats::compose_files(sources)?;
    let mut deployment = Deployment::default();
    let Some((first, _)) = files.first() else {
        return Ok(deployment);
    };
    let mut found = Found::default();
    let mut project = Project::new(first, &given, Syntax::ComposeWithStandIns, options, &mut found)?;
    let services = project.services(&files, &mut found)?;
    let mut registries = Vec::new();
    let mut public_passwords = BTreeSet::new();
    for (name, service) in services
        .iter()
        .filter(|(_, service)| service.is_active(options.profiles))
    {
        let variables = project.environment(service, &mut found)?;
        let image = service
            .get("image")
            .and_then(Node::text)
            .map(|image| project.repository(image));
        let product = image
            .as_deref()
            .and_then(|image| image.rsplit('/').next())
            .unwrap_or_default();
        let mut program = describe(name, service, &project);
        deployment.topics.extend(topics(&program.command, &variables));
        if service.is_node(image.as_deref(), &variables) || product == "redpanda" {
            deployment.brokers.extend(listeners(&variables));
        } else if product.ends_with("schema-registry") {
            registries.push(format!("http://{name}:"));
        } else if !PRODUCTS.contains(&product) && !product.ends_with("zookeeper") {
            program.env = copied(&variables, &mut found);
            program.is_job = services.values().any(|other| awaits_exit(other, name));
            if let Some(kind) = DatabaseKind::of_product(product) {
                program.database = database::read(kind, &mut program, service, &project, &mut found);
                let is_inline = |name: &String| {
                    variables
                        .get(name)
                        .is_none_or(|variable| files.iter().any(|(file, _)| file.path == variable.path))
                };
                let inline = program.env.iter().filter(|(name, _)| is_inline(name));
                public_passwords.extend(inline.map(|(_, value)| value.clone()));
            }
            deployment.programs.push(program);
        }
    }
    connect(&mut deployment.programs, &registries);
    deployment.warnings = found.left_out;
    let replaced = deployment
        .programs
        .iter_mut()
        .filter_map(|program| secrets::replace(program, &public_passwords, &first.path));
    deployment.warnings.extend(replaced);
    Ok(deployment)
}

/// The names, ports, command and dependencies of a service.
fn describe(name: &str, service: &Service, project: &Project<'_>) -> Program {
    let text = |node: &Node| Some(project.interpolate(node.text()?));
    let networks = service.all("networks").into_iter().flat_map(Node::entries);
    let aliases = networks
        .filter_map(|(_, network)| network.get("aliases"))
        .flat_map(Node::items)
        .chain(service.get("hostname"))
        .chain(service.get("container_name"));
    let depends_on = service.all("depends_on").into_iter().flat_map(|node| {
        let mapped = node.entries().iter().map(|(name, _)| name.clone());
        mapped.chain(node.items().iter().filter_map(text))
    });
    // `IP:PUBLISHED:TARGET/PROTOCOL`, of which only the target is required, or a mapping.
    let mut ports = [service.all("ports"), service.all("expose")]
        .concat()
        .into_iter()
        .flat_map(Node::items);
    let ports: Option<(u16, Option<u16>)> = ports.find_map(|node| {
        let field = |name| node.get(name).and_then(text).unwrap_or_default();
        let short = text(node).unwrap_or_else(|| format!("{}:{}", field("published"), field("target")));
        let mut numbers = short
            .trim_end_matches("/tcp")
            .rsplit(':')
            .map(|number| number.parse().ok());
        Some((numbers.next()??, numbers.next().flatten()))
    });
    let command = service
        .get("entrypoint")
        .into_iter()
        .chain(service.get("command"))
        .flat_map(Node::items);
    let command = Vec::from_iter(command.filter_map(text)).join(" ");
    Program {
        name: name.to_owned(),
        aliases: aliases
            .filter_map(text)
            .filter(|alias| alias != name && alias != "localhost" && is_host_name(alias))
            .collect(),
        depends_on: depends_on.collect(),
        port: ports.map(|(target, _)| target),
        published_port: ports.and_then(|(_, published)| published),
        command: command
            .split_whitespace()
            .map(|word| word.trim_matches(['"', '\'', ';']).to_owned())
            .collect(),
        is_built: service.get("build").is_some(),
        ..Program::default()
    }
}

fn awaits_exit(service: &Service, job: &str) -> bool {
    let mut dependencies = service.all("depends_on").into_iter().flat_map(Node::entries);
    dependencies.any(|(name, node)| name == job && node.text_at("condition") == Some("service_completed_successfully"))
}

fn copied(variables: &Variables, found: &mut Found) -> BTreeMap<String, String> {
    let mut env = BTreeMap::new();
    for (name, variable) in variables
        .iter()
        .filter(|(name, _)| !NOT_COPIED.contains(&name.as_str()))
    {
        if variable.value.contains(UNRESOLVED) {
            let why = "a placeholder has no value; export the variable, and the program inherits it";
            found.leave_out(&variable.location(), &format!("`{name}`"), why);
        } else {
            env.insert(name.clone(), variable.value.clone());
        }
    }
    env
}

/// The addresses that a Kafka node advertises.
fn listeners(variables: &Variables) -> Vec<(String, u16)> {
    let mut settings = variables.values().filter_map(variables::setting);
    let advertised = settings.find(|setting| setting.name == "advertised.listeners");
    let listeners = advertised.iter().flat_map(|setting| setting.value.split(','));
    Vec::from_iter(listeners.filter_map(|listener| {
        let (host, port) = listener.trim().split_once("://")?.1.split_once(':')?;
        is_host_name(host).then_some((host.to_owned(), port.parse().ok()?))
    }))
}

/// The topics in `kafka-topics --topic orders`, `KAFKA_CREATE_TOPICS=orders:3:1` and `INPUT_TOPIC=orders`.
fn topics(command: &[String], variables: &Variables) -> Vec<String> {
    let arguments = command
        .windows(2)
        .filter(|pair| pair[0] == "--topic")
        .map(|pair| pair[1].as_str());
    let lists = variables
        .values()
        .filter(|variable| variable.name.trim_end_matches('S').ends_with("TOPIC"));
    let listed = lists
        .flat_map(|variable| variable.value.split(','))
        .filter_map(|entry| entry.trim().split(':').next());
    let is_topic = |name: &&str| valid_topic_name(name).is_ok() && name.parse::<bool>().is_err();
    arguments.chain(listed).filter(is_topic).map(str::to_owned).collect()
}

/// Points applications at Trial's schema registry, and starts them after the databases that their variables name.
fn connect(programs: &mut [Program], registries: &[String]) {
    let (databases, applications): (Vec<_>, Vec<_>) =
        programs.iter_mut().partition(|program| program.database.is_some());
    for application in applications {
        for database in &databases {
            if application.refers_to(database) && database.depends_on.is_empty() {
                application.depends_on.insert(database.name.clone());
            }
        }
        for value in application.env.values_mut() {
            if registries.iter().any(|url| value.starts_with(url)) {
                *value = "${SCHEMA_REGISTRY_URL}".to_owned();
            }
        }
    }
}
