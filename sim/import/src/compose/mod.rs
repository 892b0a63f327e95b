//! Reads Compose files: classifies each service by role, and extracts the Kafka settings.
//!
//! An import uses the Kafka nodes, the topics and the Spring applications. [`Stack`](crate::Stack) exposes the same
//! services to other crates.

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

/// A service that is not a Kafka node, with its environment variables.
pub(crate) struct Application {
    pub title: String,
    pub name: String,
    pub variables: Variables,
    /// The build context directory, if the service is built.
    pub context: Option<PathBuf>,
    /// The arguments of all the service's commands, concatenated.
    pub arguments: Vec<String>,
    pub home: Option<Home>,
    /// True if the variables configure a user's program, rather than a script whose commands the import has already
    /// parsed.
    pub is_program: bool,
}

/// Reads Compose files for an import. Adds the Kafka settings to `found`, and returns the services that may be clients.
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
/// Later files override earlier ones, and `given` overrides the `.env` file next to the first file.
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
    let is_requested = |kind| files[0].0.kind.is_none_or(|requested| requested == kind);
    if is_requested(Kind::Broker) {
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
    if is_requested(Kind::Topic) {
        topics::read(&members, found);
    }
    Ok(members)
}
