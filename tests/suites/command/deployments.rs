//! Generates deployment configs with planted weaknesses, in the formats and styles that people use.

use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

/// A secret that every deployment has among its settings.
pub const SECRET: &str = "s3cr3t-Zx91";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Format {
    Compose,
    Properties,
    Spring,
    Strimzi,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Weakness {
    DefaultOneReplica,
    DefaultTwoReplicas,
    DefaultMinIsr,
    OffsetsOneReplica,
    TransactionLogOneReplica,
    LongSession,
    TopicOneReplica,
    TopicMinIsr,
    AcksOne,
    AcksZero,
    NoIdempotence,
    ShortDelivery,
    FewRetries,
}

use Weakness::*;

const BROKER_WEAKNESSES: [Weakness; 6] = [
    DefaultOneReplica,
    DefaultTwoReplicas,
    DefaultMinIsr,
    OffsetsOneReplica,
    TransactionLogOneReplica,
    LongSession,
];
const PRODUCER_WEAKNESSES: [Weakness; 5] = [AcksOne, AcksZero, NoIdempotence, ShortDelivery, FewRetries];
/// Sets of weaknesses that exclude each other, because they set the same key.
const EXCLUSIVE: [&[Weakness]; 3] = [
    &[DefaultOneReplica, DefaultTwoReplicas, DefaultMinIsr],
    &[TopicOneReplica, TopicMinIsr],
    &[AcksOne, AcksZero, NoIdempotence],
];

type Settings = Vec<(&'static str, &'static str)>;

pub struct Deployment {
    pub format: Format,
    pub weaknesses: Vec<Weakness>,
    /// The path and the text of each file.
    pub files: Vec<(String, String)>,
    random: Xoshiro256PlusPlus,
}

impl Deployment {
    /// Consecutive seeds cycle through the formats.
    pub fn generate(seed: u64) -> Deployment {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
        let format = [Format::Compose, Format::Properties, Format::Spring, Format::Strimzi][seed as usize % 4];
        let mut candidates = match format {
            Format::Compose | Format::Strimzi => [&BROKER_WEAKNESSES[..], &[TopicOneReplica, TopicMinIsr]].concat(),
            Format::Properties => [&BROKER_WEAKNESSES[..], &[TopicMinIsr], &PRODUCER_WEAKNESSES].concat(),
            Format::Spring => [&BROKER_WEAKNESSES[..], &PRODUCER_WEAKNESSES].concat(),
        };
        candidates.shuffle(&mut random);
        let mut weaknesses = Vec::new();
        if format == Format::Spring {
            weaknesses.extend(PRODUCER_WEAKNESSES.choose(&mut random));
        }
        let count = random.random_range(1..=3);
        for candidate in candidates {
            let is_rival = |other: &Weakness| {
                *other == candidate
                    || EXCLUSIVE
                        .iter()
                        .any(|set| set.contains(other) && set.contains(&candidate))
            };
            if weaknesses.len() < count && !weaknesses.iter().any(is_rival) {
                weaknesses.push(candidate);
            }
        }
        let mut deployment = Deployment {
            format,
            weaknesses,
            files: Vec::new(),
            random,
        };
        match format {
            Format::Compose => deployment.compose(),
            Format::Properties => deployment.properties(),
            Format::Spring => deployment.spring(),
            Format::Strimzi => deployment.strimzi(),
        }
        deployment
    }

    fn has(&self, weakness: Weakness) -> bool {
        self.weaknesses.contains(&weakness)
    }

    fn flip(&mut self) -> bool {
        self.random.random_bool(0.5)
    }

    fn brokers(&mut self) -> Settings {
        let mut settings = vec![("num.partitions", "2")];
        if self.has(DefaultOneReplica) {
            // These are also Kafka's defaults, so they are only sometimes written out.
            if self.flip() {
                settings.extend([("default.replication.factor", "1"), ("min.insync.replicas", "1")]);
            }
        } else {
            let factor = if self.has(DefaultTwoReplicas) { "2" } else { "3" };
            let min_isr = if self.has(DefaultMinIsr) { "3" } else { "2" };
            settings.extend([("default.replication.factor", factor), ("min.insync.replicas", min_isr)]);
        }
        let offsets = if self.has(OffsetsOneReplica) { "1" } else { "3" };
        let [factor, min_isr] = if self.has(TransactionLogOneReplica) {
            ["1", "1"]
        } else {
            ["3", "2"]
        };
        settings.extend([
            ("offsets.topic.replication.factor", offsets),
            ("transaction.state.log.replication.factor", factor),
            ("transaction.state.log.min.isr", min_isr),
            ("ssl.keystore.password", SECRET),
        ]);
        if self.has(LongSession) {
            settings.push(("broker.session.timeout.ms", "60000"));
        }
        settings.shuffle(&mut self.random);
        settings
    }

    /// The replication factor of `orders`, if the deployment specifies one, and the topic's settings.
    fn topic(&mut self) -> (Option<u32>, Settings) {
        if self.has(TopicOneReplica) {
            (Some(1), Vec::new())
        } else if self.has(TopicMinIsr) {
            (Some(3), vec![("min.insync.replicas", "3")])
        } else {
            (self.flip().then_some(3), vec![("retention.ms", "86400000")])
        }
    }

    fn producer(&mut self) -> Settings {
        let mut settings = vec![("linger.ms", "5"), ("ssl.key.password", SECRET)];
        for weakness in &self.weaknesses {
            settings.extend(match weakness {
                AcksOne => &[("acks", "1")][..],
                AcksZero => &[("acks", "0")],
                NoIdempotence => &[("enable.idempotence", "false")],
                ShortDelivery => &[("delivery.timeout.ms", "3000"), ("request.timeout.ms", "2000")],
                FewRetries => &[("retries", "3")],
                _ => &[],
            });
        }
        settings.shuffle(&mut self.random);
        settings
    }

    /// Adds a file, sometimes with CRLF line endings or without a final newline.
    fn add(&mut self, path: &str, text: String) {
        let text = match self.random.random_range(0..5) {
            0 => text.replace('\n', "\r\n"),
            1 => text.trim_end().to_owned(),
            _ => text,
        };
        self.files.push((format!("deploy/{path}"), text));
    }

    fn add_properties(&mut self, path: &str, head: &str, settings: &[(&str, &str)]) {
        let separator = ["=", " = ", ": "].choose(&mut self.random).unwrap();
        let mut text = format!("# Reviewed in March.\n{head}");
        for (name, value) in settings {
            if *value != SECRET && self.flip() {
                text += &format!("\n# {name}{separator}{value}\n");
            }
            text += &format!("{name}{separator}{value}\n");
        }
        self.add(path, text);
    }

    fn properties(&mut self) {
        self.servers();
        let (_, config) = self.topic();
        self.add_properties("orders.properties", "cleanup.policy=delete\n", &config);
        let producer = self.producer();
        self.add_properties("producer.properties", "bootstrap.servers=k1:9092\n", &producer);
    }

    fn servers(&mut self) {
        let settings = self.brokers();
        for id in 1..=3 {
            let head = format!(
                "process.roles=broker,controller\nnode.id={id}\nlog.dirs=/var/lib/kafka\n\
                 controller.quorum.voters=1@k1:9093,2@k2:9093,3@k3:9093\n"
            );
            self.add_properties(&format!("k{id}/server.properties"), &head, &settings);
        }
    }

    fn compose(&mut self) {
        let (image, prefix, data) = *[
            ("apache/kafka:4.1.0", "KAFKA_", "/var/lib/kafka/data"),
            ("confluentinc/cp-kafka:7.9.0", "KAFKA_", "/var/lib/kafka/data"),
            ("bitnamilegacy/kafka:3.9.0", "KAFKA_CFG_", "/bitnami/kafka"),
        ]
        .choose(&mut self.random)
        .unwrap();
        let mut settings = self.brokers();
        settings.extend([
            ("process.roles", "broker,controller"),
            ("controller.quorum.voters", "1@k1:9093,2@k2:9093,3@k3:9093"),
            ("log.dirs", data),
        ]);
        let mut variables = Vec::new();
        let mut dot_env = String::new();
        for (name, value) in settings {
            let name = name.to_uppercase().replace('.', "_");
            let value = match self.random.random_range(0..8) {
                0 if value != SECRET => format!("${{MY_{name}:-{value}}}"),
                1 if value != SECRET => {
                    dot_env += &format!("MY_{name}={value}\n");
                    format!("${{MY_{name}}}")
                }
                _ => value.to_owned(),
            };
            variables.push((format!("{prefix}{name}"), value));
        }
        let style = self.random.random_range(0..4);
        let quote = ["", "\"", "'"].choose(&mut self.random).unwrap();
        let lines = |indent: &str| -> String {
            let line = |(name, value): &(String, String)| match style {
                0 => format!("{indent}- {quote}{name}={value}{quote}\n"),
                3 => format!("{name}={value}\n"),
                _ => format!("{indent}{name}: {quote}{value}{quote} # agreed\n"),
            };
            variables.iter().map(line).collect()
        };
        let mut text = "# The shop's cluster.\n".to_owned();
        if style == 2 {
            text += &format!("x-common: &common\n{}", lines("  "));
        }
        text += "services:\n";
        for id in 1..=3 {
            text += &format!("  k{id}:\n    image: {image}\n    restart: always\n    environment:\n");
            text += &match style {
                0 => format!("      - {prefix}NODE_ID={id}\n{}", lines("      ")),
                1 => format!("      {prefix}NODE_ID: {id}\n{}", lines("      ")),
                2 => format!("      <<: *common\n      {prefix}NODE_ID: {id}\n"),
                _ => format!("      {prefix}NODE_ID: {id}\n    env_file: kafka.env\n"),
            };
            text += &format!("    volumes: [\"./data-{id}:{data}\"]\n\n");
        }
        let (factor, config) = self.topic();
        if self.has(TopicOneReplica) || self.has(TopicMinIsr) || self.flip() {
            let mut flags = Vec::from_iter(factor.map(|factor| format!("--replication-factor {factor}")));
            flags.extend(config.iter().map(|(name, value)| format!("--config {name}={value}")));
            let separator = if self.flip() { " " } else { " \\\n          " };
            text += &format!(
                "  topics:\n    image: {image}\n    entrypoint: [sh, -c]\n    command:\n      - |\n        \
                 kafka-topics.sh --bootstrap-server k1:9092 --create --topic orders{separator}{}\n        \
                 kafka-topics.sh --bootstrap-server k1:9092 --create --topic audit --replication-factor 3\n",
                flags.join(separator)
            );
        }
        self.add("compose.yml", text);
        if style == 3 {
            self.add("kafka.env", lines(""));
        }
        if !dot_env.is_empty() {
            self.add(".env", dot_env);
        }
    }

    fn spring(&mut self) {
        if self.flip() {
            self.compose();
        } else {
            self.servers();
        }
        let (own, raw): (Settings, Settings) = self
            .producer()
            .into_iter()
            .partition(|(name, _)| matches!(*name, "acks" | "retries"));
        if self.flip() {
            let own = own.iter().map(|(name, value)| (format!("producer.{name}"), value));
            let raw = raw
                .iter()
                .map(|(name, value)| (format!("producer.properties.{name}"), value));
            let lines: String = own
                .chain(raw)
                .map(|(name, value)| format!("spring.kafka.{name}={value}\n"))
                .collect();
            let text = format!("# Checkout\nspring.kafka.consumer.group-id=billing\n{lines}server.port=8080\n");
            return self.add("shop/application.properties", text);
        }
        let step = if self.flip() { "  " } else { "    " };
        let block = |depth: usize, settings: &Settings| -> String {
            let line = |(name, value): &(&str, &str)| format!("{}{name}: {value}\n", step.repeat(depth));
            settings.iter().map(line).collect()
        };
        let text = format!(
            "spring:\n{step}kafka:\n{step}{step}# Checkout\n{step}{step}producer:\n{}{step}{step}{step}properties:\n{}\
             {step}{step}consumer:\n{step}{step}{step}group-id: billing\nserver:\n{step}port: 8080\n",
            block(3, &own),
            block(4, &raw)
        );
        self.add("shop/application.yml", text);
    }

    fn strimzi(&mut self) {
        let mut settings = self.brokers();
        let is_flow = self.flip();
        // Flow style puts all settings on one line, and a patch must not contain a line with a secret.
        settings.retain(|(_, value)| !is_flow || *value != SECRET);
        let config = |indent: &str, settings: &Settings| {
            let entries = Vec::from_iter(settings.iter().map(|(name, value)| format!("{name}: {value}")));
            match entries[..] {
                [] => String::new(),
                _ if is_flow => format!("{indent}config: {{ {} }}\n", entries.join(", ")),
                _ => format!(
                    "{indent}config:\n{indent}  {}\n",
                    entries.join(&format!("\n{indent}  "))
                ),
            }
        };
        let head = |kind: &str, name: &str| {
            format!(
                "apiVersion: kafka.strimzi.io/v1\nkind: {kind}\nmetadata:\n  name: {name}\n  labels:\n    \
                 strimzi.io/cluster: shop\nspec:\n"
            )
        };
        let pool = |name: &str, roles: &str| {
            let storage = "storage: { type: persistent-claim, size: 500Gi }";
            format!(
                "---\n{}  replicas: 3\n  roles: [{roles}]\n  {storage}\n",
                head("KafkaNodePool", name)
            )
        };
        let pools = if self.flip() {
            pool("nodes", "broker, controller")
        } else {
            pool("brokers", "broker") + &pool("controllers", "controller")
        };
        let cluster = format!(
            "# The shop's cluster.\n{}  kafka:\n    version: 4.1.0\n{}  entityOperator:\n    topicOperator: {{}}\n{pools}",
            head("Kafka", "shop"),
            config("    ", &settings)
        );
        let (factor, own) = self.topic();
        let replicas = factor.map_or(String::new(), |factor| format!("  replicas: {factor} # agreed\n"));
        let topics = format!(
            "{}  partitions: 2\n  replicas: 3\n---\n{}  partitions: 2\n{replicas}{}",
            head("KafkaTopic", "audit"),
            head("KafkaTopic", "orders"),
            config("  ", &own)
        );
        self.add("kafka.yaml", cluster);
        self.add("topics.yaml", topics);
    }
}
