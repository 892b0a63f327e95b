//! Models how the start scripts of the common Kafka images turn variables into settings.

use crate::properties::Property;
use crate::variables::{self, BITNAMI_PREFIX, PREFIX, Variables};

/// Pairs of a setting and its value.
pub(super) type Defaults = &'static [(&'static str, &'static str)];

/// The settings in Kafka's sample `server.properties` that differ from the broker's built-in defaults.
pub(super) const SAMPLE: Defaults = &[
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
];

/// The settings that Bitnami's image also takes from `KAFKA_NAME`, without `CFG`.
const BITNAMI_ALIASES: &str = "advertised.listeners auto.create.topics.enable broker.id controller.quorum.voters \
    default.replication.factor delete.topic.enable inter.broker.listener.name listener.security.protocol.map listeners \
    log.dirs log.flush.interval.messages log.flush.interval.ms log.message.format.version log.retention.bytes \
    log.retention.hours log.segment.bytes message.max.bytes node.id num.io.threads num.network.threads num.partitions \
    num.recovery.threads.per.data.dir offsets.topic.replication.factor process.roles socket.receive.buffer.bytes \
    socket.request.max.bytes socket.send.buffer.bytes ssl.endpoint.identification.algorithm \
    transaction.state.log.min.isr transaction.state.log.replication.factor zookeeper.connect \
    zookeeper.connection.timeout.ms";

/// The only `KAFKA_` variables that Apache's image does not write to the broker's file.
const APACHE_SCRIPT_VARIABLES: &str = "GC_LOG_OPTS HEAP_OPTS JMX_HOSTNAME JMX_OPTS JVM_PERFORMANCE_OPTS LOG4J_LOGGERS \
    LOG4J_OPTS LOG4J_ROOT_LOGLEVEL OPTS TOOLS_LOG4J_LOGLEVEL VERSION";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Image {
    Apache,
    Bitnami,
    Confluent,
    ConfluentLocal,
    Debezium,
    FastDataDev,
    /// Kafka's distribution, without a script that turns variables into settings.
    Plain,
    Wurstmeister,
    Unknown,
}

impl Image {
    /// Recognises an image by the end of its name, so that copies in other registries match too.
    pub fn of(repository: &str, variables: &Variables) -> Image {
        let mut parts = repository.rsplit('/');
        let product = parts.next().unwrap_or_default();
        match (parts.next().unwrap_or_default(), product) {
            ("apache", _) => Image::Apache,
            (_, "confluent-local") => Image::ConfluentLocal,
            ("confluentinc", _) | (_, "cp-kafka" | "cp-server") => Image::Confluent,
            ("debezium", _) => Image::Debezium,
            (_, "fast-data-dev") => Image::FastDataDev,
            ("strimzi" | "strimzi-test-container" | "ubuntu", _) => Image::Plain,
            // This image has Kafka 0.10, which gives the offsets topic no more replicas than there are brokers.
            ("spotify", _) => Image::Plain,
            // Redpanda, too, gives its internal topics no more replicas than there are brokers.
            (_, "redpanda") => Image::Plain,
            ("wurstmeister", _) => Image::Wurstmeister,
            _ if repository.contains("bitnami") => Image::Bitnami,
            // Only Bitnami's scripts read these variables, so the image is built from them.
            _ if variables.keys().any(|name| name.starts_with(BITNAMI_PREFIX)) => Image::Bitnami,
            _ => Image::Unknown,
        }
    }

    /// The prefix of the variables that become settings. `None` if the image reads no settings from variables.
    pub fn prefix(self) -> Option<&'static str> {
        match self {
            Image::Plain => None,
            Image::Bitnami => Some(BITNAMI_PREFIX),
            _ => Some(PREFIX),
        }
    }

    /// The paths at which a mounted file replaces the image's defaults.
    pub fn config_files(self) -> &'static [&'static str] {
        match self {
            Image::Apache => &["/mnt/shared/config/server.properties"],
            Image::Bitnami => &["/bitnami/kafka/config/server.properties"],
            Image::Debezium => &[
                "/kafka/config/server.properties",
                "/kafka/config/kraft/server.properties",
            ],
            Image::Plain => &["/etc/kafka/server.properties"],
            Image::Wurstmeister => &["/opt/kafka/config/server.properties"],
            Image::Unknown => &["/mnt/shared/config/server.properties", "server.properties"],
            Image::Confluent | Image::ConfluentLocal | Image::FastDataDev => &[],
        }
    }

    /// The path of the `VOLUME` that the image declares for logs, if that is known.
    pub fn volume(self) -> Option<&'static str> {
        match self {
            Image::Apache | Image::Confluent | Image::ConfluentLocal => Some("/var/lib/kafka/data"),
            Image::Bitnami => Some("/bitnami/kafka"),
            Image::Debezium => Some("/kafka/data"),
            Image::Wurstmeister => Some("/kafka"),
            Image::FastDataDev | Image::Plain | Image::Unknown => None,
        }
    }

    /// The image's possible default log directories. Which one applies depends on the image's release.
    pub fn log_dirs(self) -> &'static [&'static str] {
        match self {
            Image::Apache => &["/tmp/kafka-logs", "/tmp/kraft-combined-logs"],
            Image::Bitnami => &["/bitnami/kafka/data"],
            Image::Confluent => &["/var/lib/kafka/data"],
            Image::Debezium => &["/kafka/data"],
            Image::Wurstmeister => &["/kafka/kafka-logs"],
            Image::ConfluentLocal | Image::FastDataDev | Image::Plain | Image::Unknown => &[],
        }
    }

    /// The settings that the image has unless a variable or a mounted file replaces them.
    pub fn defaults(self, variables: &Variables) -> Vec<(&'static str, &'static str)> {
        let is_written = |name: &str| !APACHE_SCRIPT_VARIABLES.split(' ').any(|other| other == name);
        let mut names = variables.keys().filter_map(|name| name.strip_prefix(PREFIX));
        let besides_sample: Defaults = match self {
            Image::Confluent | Image::Unknown => return Vec::new(),
            // A single setting makes Apache's image drop its whole default file.
            Image::Apache if names.any(is_written) => return Vec::new(),
            Image::Apache => &[("node.id", "1")],
            Image::Bitnami => &[
                ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"),
                ("ssl.client.auth", "required"),
            ],
            Image::ConfluentLocal => &[
                ("group.initial.rebalance.delay.ms", "0"),
                ("process.roles", "broker,controller"),
            ],
            Image::FastDataDev => &[("group.initial.rebalance.delay.ms", "1000")],
            Image::Wurstmeister => &[("group.initial.rebalance.delay.ms", "0")],
            Image::Debezium | Image::Plain => &[],
        };
        [SAMPLE, besides_sample].concat()
    }

    /// The setting that the image derives from a variable. `None` if the image ignores the variable.
    pub fn setting(self, variable: &Property) -> Option<Property> {
        let name = match (self, variable.name.as_str()) {
            (Image::Bitnami, "KAFKA_MAX_MESSAGE_BYTES") => "message.max.bytes",
            (Image::Bitnami, "KAFKA_SEGMENT_BYTES") => "log.segment.bytes",
            (Image::Bitnami, "KAFKA_TLS_CLIENT_AUTH") => "ssl.client.auth",
            (Image::Debezium, "BROKER_ID" | "NODE_ID") => "node.id",
            (Image::Debezium, "NODE_ROLE") => {
                return Some(Property {
                    name: "process.roles".to_owned(),
                    value: variable.value.replace("combined", "broker,controller"),
                    ..variable.clone()
                });
            }
            _ => return variables::setting(variable).filter(|setting| self.reads(&variable.name, &setting.name)),
        };
        Some(Property {
            name: name.to_owned(),
            ..variable.clone()
        })
    }

    fn reads(self, variable: &str, setting: &str) -> bool {
        let has_bitnami_prefix = variable.starts_with(BITNAMI_PREFIX);
        match self {
            Image::Plain => false,
            Image::Bitnami => has_bitnami_prefix || BITNAMI_ALIASES.split(' ').any(|alias| alias == setting),
            _ => !has_bitnami_prefix,
        }
    }

    /// The SASL users that the image creates for clients.
    pub fn users(self, variables: &Variables) -> Vec<String> {
        if self != Image::Bitnami {
            return Vec::new();
        }
        let names = variables.get("KAFKA_CLIENT_USERS").map_or("user", |list| &list.value);
        names.split([',', ';']).map(|name| name.trim().to_owned()).collect()
    }
}
