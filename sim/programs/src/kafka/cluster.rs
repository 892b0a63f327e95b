//! The settings, files and command of each real Kafka node.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use broker_core::broker::Roles;
use broker_core::config::{BrokerConfig, ConfigChange, KafkaVersion};
use broker_core::trace::TopicCreated;
use broker_core::types::{NodeId, TopicName};
use sim_runner::sweep::keep::copy_files;
use sim_scenario::scenario::Scenario;
use sim_world::world;

use crate::kafka::installation::{CLUSTER_ID, Error, Installation};
use crate::kafka::{authorizer, segment_sizes, settings};

/// The port on which a node listens for the gateway. These ports are unusual, so that no program reaches a node
/// directly.
pub const CLIENT_PORT: u16 = 19_990;
const INTER_BROKER_PORT: u16 = 19_991;
const CONTROLLER_PORT: u16 = 19_992;
pub(crate) const METADATA_FOLDER: &str = "__cluster_metadata-0";

/// Feature flags, which a scenario gives as settings, but which Kafka takes when its storage is formatted.
const FEATURES: [&str; 2] = ["eligible.leader.replicas.version", "transaction.version"];
/// Defaults that save CPU time and memory. Work takes no virtual time, so more threads would only poll more often.
const SMALL_NODE: [(&str, &str); 4] = [
    ("num.network.threads", "1"),
    ("num.io.threads", "2"),
    ("background.threads", "2"),
    ("log.cleaner.dedupe.buffer.size", "8388608"),
];
/// The logging config for a Kafka distribution, which uses Log4j 2. The jars that Maven fetches use `slf4j-simple`
/// instead.
const LOG4J: &str = "rootLogger=INFO,out\nappender.out.type=Console\nappender.out.name=out\n\
    appender.out.layout.type=PatternLayout\nappender.out.layout.pattern=%d{HH:mm:ss.SSS} %p %c{1} - %m%n\n";
/// The logging config for a Kafka 3.9 distribution, which uses Log4j 1.
const LOG4J_1: &str = "log4j.rootLogger=INFO,out\nlog4j.appender.out=org.apache.log4j.ConsoleAppender\n\
    log4j.appender.out.layout=org.apache.log4j.PatternLayout\n\
    log4j.appender.out.layout.ConversionPattern=%d{HH:mm:ss.SSS} %p %c{1} - %m%n\n";
const SIMPLE_LOGGER: [&str; 4] = [
    "showDateTime=true",
    "dateTimeFormat=HH:mm:ss.SSS",
    "showThreadName=false",
    "showShortLogName=true",
];

const FIRST_ADVERTISED_PORT: u16 = 19_801;

pub(crate) type Placement = BTreeMap<TopicName, Vec<Vec<NodeId>>>;

/// The choices that the simulated cluster (the model) made while booting, which the real nodes are made to repeat.
#[derive(Default)]
pub struct Layout {
    /// The replicas of each partition, by topic.
    pub placement: Placement,
    /// The first active controller.
    pub controller: Option<NodeId>,
    /// When the model's first broker was unfenced. Clients are not admitted earlier, so that faults hit them at the
    /// same stage as on the model.
    pub opens_at: Option<Duration>,
}

/// The nodes of one trial.
pub struct Cluster {
    /// The nodes, in the order of the world's servers.
    pub nodes: Vec<Node>,
    pub(crate) config: BrokerConfig,
    pub layout: Layout,
    jvm: Vec<OsString>,
    formatted: PathBuf,
}

/// A broker or a controller.
pub struct Node {
    pub id: NodeId,
    /// The node's name in a scenario, such as `broker 1`.
    pub name: String,
    pub roles: Roles,
    /// The port on 127.0.0.1 that the node advertises as a broker. Each client's connections to it are forwarded to
    /// that client's own gateway port.
    pub advertised_port: u16,
    settings: BTreeMap<String, String>,
}

impl Cluster {
    pub fn new(kafka: &Installation, scenario: &Scenario, layout: Layout) -> Result<Cluster, Error> {
        let config = &scenario.cluster.config;
        let mut common = BTreeMap::from(SMALL_NODE.map(|(key, value)| (key.to_owned(), value.to_owned())));
        common.extend(settings::changed(
            &segment_sizes::raised(config),
            &BrokerConfig::of(config.version),
        ));
        common.retain(|key, _| !FEATURES.contains(&key.as_str()) || config.version.has_setting(key));
        let features = FEATURES
            .iter()
            .filter_map(|name| Some(format!("{name}={}", common.remove(*name)?)));
        let formatted = kafka.formatted(&Vec::from_iter(features))?;

        let servers = world::servers(&scenario.cluster);
        let voters = servers.iter().filter(|(_, roles)| *roles != Roles::Broker);
        let voters = Vec::from_iter(voters.map(|(id, _)| format!("{id}@{}:{CONTROLLER_PORT}", host_name(*id))));
        common.insert("controller.quorum.voters".to_owned(), voters.join(","));
        let names = world::external::names(scenario);
        let access = scenario
            .authorizer
            .as_ref()
            .map(|declared| authorizer::settings(declared, names.values().map(String::as_str)));
        let nodes = servers
            .iter()
            .zip(FIRST_ADVERTISED_PORT..)
            .map(|(&(id, roles), advertised_port)| {
                let mut settings = common.clone();
                settings.extend(
                    identity(id, roles, advertised_port)
                        .into_iter()
                        .chain(access.iter().flatten().cloned())
                        .map(|(key, value)| (key.to_owned(), value)),
                );
                if let Some(rack) = scenario.cluster.rack_of(id.0) {
                    settings.insert("broker.rack".to_owned(), rack.to_owned());
                }
                Node {
                    id,
                    name: names[&id].clone(),
                    roles,
                    advertised_port,
                    settings,
                }
            });
        Ok(Cluster {
            nodes: nodes.collect(),
            config: config.clone(),
            layout,
            jvm: kafka.jvm(),
            formatted,
        })
    }

    /// The config change that a newly created topic needs to get segments below Kafka's minimum size. The scenario's
    /// declared topics are already created with that config.
    pub fn missing_config(&self, topic: &TopicCreated) -> Option<(String, ConfigChange)> {
        let is_declared = self.layout.placement.contains_key(&topic.name);
        let inherited = (!is_declared).then_some(topic.config.segment_bytes);
        let bytes = segment_sizes::of_internal_topic(&self.config, &topic.name).or(inherited)?;
        let value = segment_sizes::internal_value(self.config.version, bytes)?;
        Some((segment_sizes::INTERNAL_KEY.to_owned(), ConfigChange::Set(value)))
    }

    /// Writes a node's settings to `folder`, and returns its command. The node sees that folder as `seen_as`.
    pub fn configure(&self, node: &Node, folder: &Path, seen_as: &Path) -> io::Result<Vec<OsString>> {
        let mut settings = node.settings.clone();
        settings.insert(
            "log.dirs".to_owned(),
            node.log_directory(seen_as).to_string_lossy().into_owned(),
        );
        let file = format!("{}.properties", node.host_name());
        fs::write(folder.join(&file), settings::properties(&settings))?;
        let (log_option, log_file, log_config) = match self.config.version {
            KafkaVersion::V3_9 => ("-Dlog4j.configuration=file:", "log4j.properties", LOG4J_1),
            _ => ("-Dlog4j2.configurationFile=", "log4j2.properties", LOG4J),
        };
        fs::write(folder.join(log_file), log_config)?;
        let mut argv = self.jvm.clone();
        argv.extend(SIMPLE_LOGGER.map(|option| format!("-Dorg.slf4j.simpleLogger.{option}").into()));
        argv.push(format!("{log_option}{}", seen_as.join(log_file).display()).into());
        argv.extend([
            "-Duser.timezone=UTC".into(),
            "kafka.Kafka".into(),
            seen_as.join(file).into(),
        ]);
        Ok(argv)
    }

    /// Makes the node that the simulated cluster elected start as a candidate, so that it wins at once. Call after
    /// formatting. Until their first election, voters fetch from each other without pausing, which would double the CPU
    /// time of the cluster's start.
    pub fn nominate_controller(&self, folder: &Path) -> io::Result<()> {
        let Some(node) = self.nodes.iter().find(|node| Some(node.id) == self.layout.controller) else {
            return Ok(());
        };
        // Kafka 3.9 fails to start as a candidate if it is the only voter.
        let voters = self.nodes.iter().filter(|node| node.roles != Roles::Broker).count();
        if voters == 1 && self.config.version == KafkaVersion::V3_9 {
            return Ok(());
        }
        let log = node.log_directory(folder).join(METADATA_FOLDER);
        fs::create_dir_all(&log)?;
        let vote = format!(r#""leaderId":-1,"leaderEpoch":1,"votedId":{}"#, node.id);
        let state = format!(r#"{{"clusterId":"",{vote},"appliedOffset":0,"currentVoters":[],"data_version":0}}"#);
        fs::write(log.join("quorum-state"), state)
    }

    /// Gives a node a newly formatted log directory in `folder`, and returns it.
    pub fn format(&self, node: &Node, folder: &Path) -> io::Result<PathBuf> {
        let directory = node.log_directory(folder);
        if directory.exists() {
            fs::remove_dir_all(&directory)?;
        }
        copy_files(&self.formatted, &directory)?;
        // Omit `directory.id`, which the node generates itself.
        let identity = format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id={}\n", node.id);
        fs::write(directory.join("meta.properties"), identity)?;
        Ok(directory)
    }
}

impl Node {
    /// The host name under which the other nodes reach this one.
    pub fn host_name(&self) -> String {
        host_name(self.id)
    }

    fn log_directory(&self, folder: &Path) -> PathBuf {
        folder.join(self.host_name())
    }
}

fn host_name(node: NodeId) -> String {
    format!("trial-node-{node}")
}

/// The settings for a node's id, roles and listeners.
fn identity(id: NodeId, roles: Roles, advertised_port: u16) -> Vec<(&'static str, String)> {
    let host = host_name(id);
    let listeners = |client_port: u16| {
        let broker = format!("CLIENT://127.0.0.1:{client_port},INTERNAL://{host}:{INTER_BROKER_PORT}");
        let controller = format!("CONTROLLER://{host}:{CONTROLLER_PORT}");
        match roles {
            Roles::Broker => broker,
            Roles::Controller => controller,
            Roles::Combined => format!("{broker},{controller}"),
        }
    };
    let process_roles = match roles {
        Roles::Broker => "broker",
        Roles::Controller => "controller",
        Roles::Combined => "broker,controller",
    };
    vec![
        ("node.id", id.to_string()),
        ("process.roles", process_roles.to_owned()),
        ("listeners", listeners(CLIENT_PORT)),
        ("advertised.listeners", listeners(advertised_port)),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("inter.broker.listener.name", "INTERNAL".to_owned()),
        (
            "listener.security.protocol.map",
            "CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned(),
        ),
    ]
}
