//! The services of Compose files, each with its role, and what they say about Kafka.
//!
//! An import takes the nodes, the topics and the Spring applications. `sim-init` gets the same services as a `Stack`.

mod addresses;
mod container;
mod dockerfile;
mod kafka;
mod member;
mod mounts;
mod ports;
mod project;
mod risks;
mod script;
mod service;
mod topics;

use std::collections::BTreeMap;
use std::env;
use std::path::PathBuf;

use sim_scenario::toml_file::kafka_keys::Kind;

use crate::message::Message;
use crate::placeholders::Syntax;
use crate::release::Release;
use crate::source::{Home, Options, Source};
use crate::{unread, variables};
use container::Container;
use member::role;

pub use crate::placeholders::{STAND_IN, UNRESOLVED};
pub use crate::source::Found;
pub use crate::variables::Variables;
pub use crate::yaml::Node;
pub use kafka::{Kafka, StatedTopic};
pub use member::{Member, role::Role};
pub use mounts::Mount;
pub use project::{OVERRIDES, Project};
pub use script::file_name;
pub use service::Service;

/// The variables of this process. As in Compose, they override those of `.env` files.
pub fn shell_variables() -> BTreeMap<String, String> {
    env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
        .collect()
}

/// A service that is no node, and its variables.
pub(crate) struct Application {
    pub title: String,
    pub name: String,
    pub variables: Variables,
    /// The folder that it is built from.
    pub context: Option<PathBuf>,
    /// The words of its commands.
    pub arguments: Vec<String>,
    pub home: Option<Home>,
    /// Whether a program of the user reads the variables, and not a script whose commands the import has read.
    pub is_program: bool,
}

/// Reads files for an import.
pub(crate) fn read(
    files: &[(&Source, Node)],
    given: &Variables,
    options: Options<'_>,
    found: &mut Found,
) -> Result<Vec<Application>, Message> {
    let Some((first, _)) = files.first() else {
        return Ok(Vec::new());
    };
    let mut project = Project::new(Syntax::Compose, shell_variables(), options);
    let mut others = load(files, given, &[], &mut project, found)?;
    if first.kind.is_none_or(|kind| kind == Kind::Broker) {
        found.described.risks.extend(risks::of(&others, &project));
    }
    others.retain(|member| member.role != Role::Broker);
    let names = Vec::from_iter(others.iter().map(|member| member.name.clone()));
    let exported = Vec::from_iter(project.from_shell.take().into_keys());
    for (text, names) in [
        ("not Kafka nodes:", names),
        ("your shell gives the values of", exported),
    ] {
        if !names.is_empty() {
            found.notes.push(format!("{}: {text} {}", first.path, names.join(", ")));
        }
    }
    if !first.kind.is_none_or(Kind::is_client) {
        return Ok(Vec::new());
    }
    let application = |member: Member| Application {
        home: Some(Home::SpringService(member.service.home())),
        variables: variables::trimmed(member.variables),
        arguments: member.commands.concat(),
        is_program: member.role == Role::Application,
        context: member.context,
        title: member.title,
        name: member.name,
    };
    Ok(others.into_iter().map(application).collect())
}

/// Classifies the services, and adds the settings of their nodes and topics to `found`.
///
/// Each file overrides those before it, and `given` overrides the `.env` beside the first.
pub(crate) fn load(
    files: &[(&Source, Node)],
    given: &Variables,
    programs: &[&str],
    project: &mut Project<'_>,
    found: &mut Found,
) -> Result<Vec<Member>, Message> {
    let mut members = Vec::new();
    for (name, service) in project.load(files, given, found)? {
        if project.replicas(&service) == Ok(0) {
            found
                .notes
                .push(format!("{}: skipped; it has 0 replicas", service.title(&name)));
        } else {
            members.push(Member::new(name, service, project, found)?);
        }
    }
    role::assign(&mut members, programs, project);
    let is_wanted = |kind| files[0].0.kind.is_none_or(|wanted| wanted == kind);
    if is_wanted(Kind::Broker) {
        for member in members.iter().filter(|member| member.role == Role::Broker) {
            let instances = project.replicas(&member.service)?;
            found.count_nodes(&member.title, instances)?;
            for name in member
                .assigned
                .iter()
                .filter(|name| name.starts_with("KAFKA_") && unread::is_setting(name))
            {
                let what = format!("the value that its command gives {name}");
                found.leave_out(&member.title, &what, "state it in the service's `environment`");
            }
            let variables = variables::trimmed(member.variables.clone());
            let mut settings = Container::new(member, &variables, project).settings(found)?;
            settings.size.instances = Some(instances);
            found.settings.push(settings);
            let image = match member.dockerfile.base_image.as_str() {
                "" => project.texts(&member.service, "image").pop().unwrap_or_default(),
                base => base.to_owned(),
            };
            let (repository, tag) = project::split_image(&image);
            found.note_release(&files[0].0.path, Release::of_image(repository, tag));
        }
    }
    if is_wanted(Kind::Topic) {
        topics::read(&members, found);
    }
    Ok(members)
}
