//! The Kafka nodes and the Spring applications among the services of Compose files.

pub(crate) mod container;

use std::collections::BTreeMap;

use sim_scenario::toml_file::kafka_keys::Kind;

use super::message::Message;
use super::placeholders::{Syntax, UNRESOLVED, resolve};
use super::properties::Property;
use super::source::{Found, Options, Source, count};
use super::variables::{self, Variables, starts_node};
use super::{properties, yaml};
use container::{Container, PRODUCTS};
use yaml::Node;

const MAX_EXTENDS: usize = 8;
/// How often `env_file` and `extends` may open a file.
const MAX_OPENED: usize = 256;

/// A service that is no node, and its variables.
pub(crate) struct Application {
    pub title: String,
    pub name: String,
    pub variables: Variables,
}

/// Reads files of which each overrides those before it. `given` overrides the `.env` beside the first.
pub(crate) fn read(
    files: &[(&Source, Node)],
    given: &Variables,
    options: Options<'_>,
    found: &mut Found,
) -> Result<Vec<Application>, Message> {
    let Some((first, _)) = files.first() else {
        return Ok(Vec::new());
    };
    let mut project = Project::new(first, given, Syntax::Compose, options, found)?;
    let services = project.services(files, found)?;
    let (mut applications, mut others) = (Vec::new(), Vec::new());
    for (name, service) in services {
        let title = format!("{}, service {name}", service.0[0].path());
        if !service.is_active(options.profiles) {
            found
                .notes
                .push(format!("{title}: skipped; `--profile` selects its profile"));
            continue;
        }
        let variables = project.environment(&service, found)?;
        let image = service
            .get("image")
            .and_then(Node::text)
            .map(|image| project.repository(image));
        if !service.is_node(image.as_deref(), &variables) {
            others.push(name);
            if first.kind.is_none_or(Kind::is_client) {
                applications.push(Application {
                    title,
                    name: name.to_owned(),
                    variables,
                });
            }
            continue;
        }
        let instances = match service.get("deploy.replicas").or(service.get("scale")) {
            Some(node) => count(
                &node.location(),
                "replicas",
                &project.interpolate(node.text().unwrap_or_default()),
            )?,
            None => 1,
        };
        if instances > 0 && first.kind.is_none_or(|kind| kind == Kind::Broker) {
            found.count_nodes(&title, instances)?;
            let container = Container::new(&title, &image.unwrap_or_default(), &service, &variables, &project);
            let mut settings = container.settings(found)?;
            settings.size.instances = Some(instances);
            found.settings.push(settings);
        }
    }
    if !others.is_empty() {
        found
            .notes
            .push(format!("{}: not Kafka nodes: {}", first.path, others.join(", ")));
    }
    Ok(applications)
}

/// The definitions of a service, of which each overrides those before it.
#[derive(Default)]
pub(crate) struct Service(Vec<Node>);

impl Service {
    pub fn is_active(&self, active: &[String]) -> bool {
        let profiles = self.get("profiles").map_or(&[][..], Node::items);
        profiles.is_empty()
            || active
                .iter()
                .any(|name| profiles.iter().any(|profile| profile.text() == Some(name)))
    }

    pub fn get(&self, path: &str) -> Option<&Node> {
        self.0.iter().rev().find_map(|layer| layer.get(path))
    }

    fn words(&self, key: &str) -> String {
        self.get(key).map(|node| node.property(key).value).unwrap_or_default()
    }

    /// The values of a key that is merged.
    pub fn all(&self, key: &str) -> Vec<&Node> {
        let mut all = Vec::from_iter(self.0.iter().filter_map(|layer| layer.get(key)));
        all.split_off(all.iter().rposition(|node| node.replaces).unwrap_or(0))
    }

    /// Kafka's images also run its tools, and other services have variables that start with `KAFKA_` too.
    pub fn is_node(&self, image: Option<&str>, variables: &Variables) -> bool {
        let settings = Vec::from_iter(variables.values().filter_map(variables::setting));
        let command = self.words("entrypoint") + &self.words("command");
        let runs = |words: &[&str]| words.iter().any(|word| command.contains(word));
        let is_kafka = match image {
            Some(image) if image != UNRESOLVED => PRODUCTS.contains(&image.rsplit('/').next().unwrap_or_default()),
            _ => {
                self.get("build").is_none()
                    && settings
                        .iter()
                        .any(|it| Kind::Broker.has(&it.name) && !Kind::Producer.has(&it.name))
            }
        };
        if runs(&["kafka-server-start"]) {
            true
        } else if matches!(&*command, "" | "start") || runs(&["docker/run", "run.sh", "start-kafka", "--override"]) {
            is_kafka || starts_node(&settings)
        } else {
            starts_node(&settings) && !runs(&["kafka-topics", "kafka-configs", "kafka-console"])
        }
    }
}

pub(crate) struct Project<'a> {
    /// What placeholders stand for.
    variables: Variables,
    syntax: Syntax,
    pub options: Options<'a>,
    opened: usize,
}

impl<'a> Project<'a> {
    /// `given` overrides the `.env` beside the `first` file.
    pub fn new(
        first: &Source,
        given: &Variables,
        syntax: Syntax,
        options: Options<'a>,
        found: &mut Found,
    ) -> Result<Project<'a>, Message> {
        let mut project = Project {
            variables: Variables::new(),
            syntax,
            options,
            opened: 0,
        };
        if let Some(file) = options.beside(&first.path, ".env")? {
            project.variables = variables::parse(&file, given)?;
            found
                .notes
                .push(format!("{}: read for the placeholders of {}", file.path, first.path));
        }
        project.variables.extend(given.clone());
        Ok(project)
    }

    pub fn services<'f>(
        &mut self,
        files: &'f [(&Source, Node)],
        found: &mut Found,
    ) -> Result<BTreeMap<&'f str, Service>, Message> {
        let mut services: BTreeMap<&str, Service> = BTreeMap::new();
        for (_, file) in files {
            if let Some(include) = file.get("include") {
                found.leave_out(&include.location(), "`include`", "give each of its files with `--from`");
            }
            for (name, node) in file.get("services").map_or(&[][..], Node::entries) {
                services.entry(name).or_default().0.extend(self.layers(file, node, 0)?);
            }
        }
        Ok(services)
    }

    pub fn interpolate(&self, text: &str) -> String {
        resolve(self.syntax, text, &|name| Some(&self.variables.get(name)?.value))
    }

    /// An image without its tag. The tag and the registry are often placeholders without a value.
    pub fn repository(&self, image: &str) -> String {
        let untagged = image.split(":$").next().unwrap_or_default();
        let after_registry = untagged.split_once('}').map_or("", |(_, rest)| rest);
        let candidates = [image, untagged, after_registry].map(|text| self.interpolate(text));
        let is_usable = |text: &String| text != UNRESOLVED && !text.is_empty() && !text.starts_with([':', '@']);
        let image = candidates
            .into_iter()
            .find(is_usable)
            .unwrap_or_else(|| UNRESOLVED.to_owned());
        let name = image.rfind('/').unwrap_or(0);
        image[..image[name..].find([':', '@']).map_or(image.len(), |tag| name + tag)].to_owned()
    }

    fn open(&mut self, name: &Node) -> Result<Option<Source>, Message> {
        self.opened += 1;
        if self.opened > MAX_OPENED {
            let text = format!("the services name more than {MAX_OPENED} files");
            return Err(Message::new(
                name.location(),
                text,
                "give the output of `docker compose config`",
            ));
        }
        self.options
            .beside(name.path(), &self.interpolate(name.text().unwrap_or_default()))
    }

    /// A service of `file`, after those that it extends.
    fn layers(&mut self, file: &Node, service: &Node, depth: usize) -> Result<Vec<Node>, Message> {
        let Some(extends) = service.get("extends") else {
            return Ok(vec![service.clone()]);
        };
        let broken = || {
            let text = format!("`extends` names no service, or leads through more than {MAX_EXTENDS}");
            Message::new(extends.location(), text, "check its `file` and `service`")
        };
        let file = match extends.get("file") {
            None => file.clone(),
            Some(name) => {
                let Source { path, bytes, .. } = self.open(name)?.ok_or_else(broken)?;
                yaml::parse(&path, &properties::text(&path, &bytes)?)?
                    .pop()
                    .ok_or_else(broken)?
            }
        };
        let name = extends.text_at("service").or(extends.text());
        let mut services = file.get("services").into_iter().flat_map(Node::entries);
        let (_, base) = services
            .find(|(other, _)| Some(other.as_str()) == name && depth < MAX_EXTENDS)
            .ok_or_else(broken)?;
        let mut layers = self.layers(&file, base, depth + 1)?;
        layers.push(service.clone());
        Ok(layers)
    }

    pub fn environment(&mut self, service: &Service, found: &mut Found) -> Result<Variables, Message> {
        let mut all = Variables::new();
        for entry in service.all("env_file").into_iter().flat_map(Node::items) {
            match self.open(entry.get("path").unwrap_or(entry))? {
                Some(file) => all.extend(variables::parse(&file, &self.variables)?),
                None if entry.text_at("required") == Some("false") => {}
                None => found.leave_out(&entry.location(), "this `env_file`", "it does not exist"),
            }
        }
        for environment in service.all("environment") {
            let listed = environment.items().iter().filter_map(|node| {
                let text = node.text()?;
                Some(
                    text.split_once('=')
                        .map_or((node, text, None), |(name, value)| (node, name, Some(value))),
                )
            });
            let mapped = environment
                .entries()
                .iter()
                .map(|(name, node)| (node, name.as_str(), node.text()));
            for (node, name, value) in listed.chain(mapped) {
                if node.replaces && value.is_none() {
                    all.remove(name);
                    continue;
                }
                // A name alone passes the variable through.
                let value = self
                    .interpolate(value.unwrap_or(&format!("${{{name}}}")))
                    .trim()
                    .to_owned();
                all.insert(
                    name.to_owned(),
                    Property {
                        value,
                        ..node.property(name)
                    },
                );
            }
        }
        Ok(all)
    }
}
