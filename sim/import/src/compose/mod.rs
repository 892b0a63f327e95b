//! The Kafka nodes and the Spring applications among the services of Compose files.

pub mod container;
mod project;
mod service;

use std::collections::BTreeMap;

use sim_scenario::toml_file::kafka_keys::Kind;

use super::message::Message;
use super::placeholders::Syntax;
use super::source::{Found, Options, Source};
use super::variables::{self, Variables};
use super::yaml::Node;
use container::Container;
pub use project::OVERRIDES;
pub use project::{Project, Services, split_image};
pub use service::{PRODUCTS, Service};

/// A service that is no node, and its variables.
pub struct Application {
    pub title: String,
    pub name: String,
    pub variables: Variables,
}

/// Reads files of which each overrides those before it. `given` overrides the `.env` beside the first.
pub fn read(
    files: &[(&Source, Node)],
    given: &Variables,
    options: Options<'_>,
    found: &mut Found,
) -> Result<Vec<Application>, Message> {
    let Some((first, _)) = files.first() else {
        return Ok(Vec::new());
    };
    let mut project = Project::new(Syntax::Compose, BTreeMap::new(), options);
    let services = project.load(files, given, found)?;
    let (mut applications, mut others) = (Vec::new(), Vec::new());
    for (name, service) in services {
        let title = service.title(&name);
        let variables = variables::trimmed(project.environment(&service, found)?);
        let image = project.repository(&service);
        if !service.is_node(image.as_deref(), &variables) {
            others.push(name.clone());
            if first.kind.is_none_or(Kind::is_client) {
                applications.push(Application { title, name, variables });
            }
            continue;
        }
        let instances = project.replicas(&service)?;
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
