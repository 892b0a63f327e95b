//! The inputs of an import, and the types that each format's reader produces.

use std::io;
use std::path::{Component, Path, PathBuf};

use broker_core::config::Library;
use sim_scenario::scenario::Described;
use sim_scenario::toml_file::kafka_keys::Kind;

use super::message::Message;
use super::properties::Property;
use super::release::Release;
use super::storage::Storage;
use super::yaml::Node;

/// A file with settings.
#[derive(Clone, Debug)]
pub struct Source {
    /// The file's path, used in messages and to derive names.
    pub path: String,
    /// The kind of settings to take from the file, if the user specified one.
    pub kind: Option<Kind>,
    pub bytes: Vec<u8>,
    /// Whether the user named only the file's folder. Such a file is skipped unless it is about Kafka.
    pub is_from_folder: bool,
}

impl Source {
    /// Splits an argument of `--from`, which is `PATH` or `KIND=PATH`.
    pub fn split(argument: &str) -> (Option<Kind>, &str) {
        match argument.split_once('=').map(|(kind, path)| (Kind::named(kind), path)) {
            Some((Some(kind), path)) => (Some(kind), path),
            _ => (None, argument),
        }
    }

    pub(crate) fn argument(&self) -> String {
        match self.kind {
            Some(kind) => format!("{}={}", kind.name(), self.path),
            None => self.path.clone(),
        }
    }
}

#[derive(Clone, Copy)]
pub struct Options<'a> {
    /// The library given with `--client`, used for clients that show no sign of another.
    pub client: Option<Library>,
    /// The active profiles of Spring and Compose.
    pub profiles: &'a [String],
    /// Reads a file that a source implies, such as the `.env` beside a Compose file.
    pub read: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
}

impl Options<'_> {
    /// Opens `name` relative to the folder of the file at `path`. `None` if it does not exist.
    pub(crate) fn beside(&self, path: &str, name: &str) -> Result<Option<Source>, Message> {
        self.open(&folder(path).join(name))
    }

    /// Opens the file at `path`. `None` if it does not exist.
    pub(crate) fn open(&self, path: &Path) -> Result<Option<Source>, Message> {
        let path = path.display().to_string();
        match (self.read)(Path::new(&path)) {
            Ok(bytes) => Ok(Some(Source {
                path,
                kind: None,
                bytes,
                is_from_folder: false,
            })),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::IsADirectory) => Ok(None),
            Err(error) => Err(Message::new(
                path,
                format!("failed to read it: {error}"),
                "a file that you gave depends on it",
            )),
        }
    }
}

pub fn folder(path: &str) -> &Path {
    Path::new(path).parent().unwrap_or(Path::new(""))
}

/// Normalises a path lexically, removing `.` and each `..` that follows a folder name.
pub fn normal(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if normal.file_name().is_some() => _ = normal.pop(),
            _ => normal.push(part),
        }
    }
    normal
}

pub fn stem(path: &str) -> &str {
    Path::new(path)
        .file_stem()
        .and_then(|stem| stem.to_str())
        .unwrap_or_default()
}

/// The settings of a node, a topic or a client, under Kafka's names.
#[derive(Clone, Default)]
pub struct Settings {
    /// Identifies the file and the part of it, for messages.
    pub title: String,
    pub name: String,
    /// One kind, or both kinds of client if a producer and a consumer share the settings.
    pub kinds: Vec<Kind>,
    /// The library, if the format implies it.
    pub client: Option<Library>,
    /// The library indicated by the client ids of a running group.
    pub shown_client: Option<Library>,
    pub properties: Vec<Property>,
    pub size: Size,
    /// The location at which a file states a consumer's `size.instances`, if any.
    pub count_at: Option<String>,
    /// The ids of the nodes, if an operator assigns them.
    pub node_ids: Vec<u32>,
    /// The brokers of each partition of a topic, if they are known.
    pub assignment: Vec<Vec<u32>>,
    /// The topics that a consumer reads, if they are known.
    pub topics: Vec<String>,
    pub configured_by: ConfiguredBy,
    /// Where a patch can add settings. `None` if the settings are not in a file that the user edits.
    pub home: Option<Home>,
    pub storage: Storage,
    pub autoscaler: Option<Autoscaler>,
}

impl Settings {
    /// The last value of a setting.
    pub fn text(&self, name: &str) -> Option<&str> {
        let property = self.properties.iter().rfind(|property| property.name == name)?;
        Some(&property.value)
    }
}

/// Where a patch adds a setting that the files lack.
#[derive(Clone)]
pub enum Home {
    /// A properties file, or YAML with the same keys.
    File(String),
    /// A `.env` file.
    Variables(String),
    /// The definition of a Compose service, whose image takes settings from variables with this prefix.
    Service(Node, &'static str),
    /// The command that starts a broker, or that creates a topic.
    Command,
    /// A Strimzi resource, and the key path to its settings.
    Resource(Node, &'static str),
    SpringFile(String),
    /// The definition of a Compose service that configures Spring with variables.
    SpringService(Node),
}

/// The mechanism through which the settings are given, and so where the user would change them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ConfiguredBy {
    #[default]
    File,
    /// Environment variables with this prefix.
    Variables(&'static str),
    /// `--override` in a broker's command, or the command that creates a topic.
    Command,
    /// A running cluster, as described by Kafka's tools.
    Cluster,
    /// An image or file that the import cannot inspect, and that may hold more settings.
    Unknown,
}

/// The numbers that a deployment states besides its settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Size {
    /// The number of nodes or consumers with these settings.
    pub instances: Option<u32>,
    pub partitions: Option<u32>,
    pub replicas: Option<u32>,
}

/// The combined results of all readers.
#[derive(Default)]
pub struct Found {
    pub(crate) settings: Vec<Settings>,
    nodes: u32,
    /// The names of users that are declared outside of Kafka's settings.
    pub(crate) users: Vec<String>,
    /// The releases that the brokers run, each with the location that states it.
    pub(crate) releases: Vec<(String, Release)>,
    /// Whether ZooKeeper holds the cluster's metadata.
    pub(crate) has_zookeeper: bool,
    /// Whether the files show a broker's complete configuration, so that absent settings are known to have their
    /// defaults.
    pub(crate) shows_brokers: bool,
    /// The sources that the user edits (not logs or tool output), as arguments for `--from`.
    pub(crate) editable: Vec<String>,
    /// Lines for the summary.
    pub notes: Vec<String>,
    /// Warnings about omissions, which may change the outcome on a real cluster.
    pub left_out: Vec<Message>,
    /// The assumptions that the readers had to make.
    pub(crate) assumed: Vec<String>,
    /// Warnings about files that Kafka would read differently from Trial.
    pub(crate) misread: Vec<Message>,
    /// Warnings about problems that the running cluster already has.
    pub(crate) degraded: Vec<Message>,
    /// The scenario's `[described]` table, which only a drill reads.
    pub(crate) described: Described,
}

/// The table `[workers.autoscale]`.
#[derive(Clone, Debug, Default)]
pub struct Autoscaler {
    /// Each TOML line, with the source location that it came from.
    pub lines: Vec<(String, String)>,
}

impl Found {
    /// Adds settings, unless the user requested only another kind from their source.
    pub(crate) fn add(&mut self, requested: Option<Kind>, settings: Settings) {
        if requested.is_none_or(|kind| settings.kinds.contains(&kind)) {
            self.settings.push(settings);
        }
    }

    /// Counts a deployment's nodes before their settings are read, so that an excessive number is rejected early.
    pub(crate) fn count_nodes(&mut self, location: &str, instances: u32) -> Result<(), Message> {
        self.nodes += instances;
        if self.nodes > MAX_NODES {
            let text = format!("there are more than {MAX_NODES} nodes");
            return Err(Message::new(
                location,
                text,
                "a trial has at most 100 brokers and 100 controllers",
            ));
        }
        Ok(())
    }

    pub(crate) fn note_release(&mut self, location: &str, release: Option<Release>) {
        self.releases
            .extend(release.map(|release| (location.to_owned(), release)));
    }

    /// Adds a warning about an omission that cannot change the result of a drill.
    pub(crate) fn leave_out_harmless(&mut self, location: &str, what: &str, why: &str) {
        let message = Message::new(location, format!("left out {what}"), why);
        self.left_out.push(message.harmless());
    }

    /// Adds a warning. A drill reports the omission as not checked.
    pub fn leave_out(&mut self, location: &str, what: &str, why: &str) {
        self.left_out
            .push(Message::new(location, format!("left out {what}"), why));
    }
}

/// A scenario has at most 100 brokers and 100 dedicated controllers.
const MAX_NODES: u32 = 200;

/// Parses a number of nodes, partitions, replicas or consumers.
pub fn count(location: &str, name: &str, text: &str) -> Result<u32, Message> {
    let count = text.trim().parse().ok().filter(|count| *count <= 10_000);
    count.ok_or_else(|| {
        Message::new(
            location,
            format!("`{name}` is not a number up to 10,000"),
            "write the number itself",
        )
    })
}
