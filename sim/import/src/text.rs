//! Writes the scenario of an import.

use core::ops::Range;
use std::collections::BTreeSet;

use broker_core::config::{KafkaVersion, Library};
use reports::escape;

use super::cluster::Cluster;
use super::file::{File, KeptSetting};
use super::message::Message;
use super::origins;
use super::placement::Placement;
use sim_scenario::faults::valid_topic_name;
use sim_scenario::scenario::described::Origin;
use sim_scenario::scenario::{ClientAuth, Described, Security};
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries::{CLIENT_KEY, title};
use sim_scenario::toml_file::writer::{duration, list, quoted, texts};

const HEAD: &str = r#"#:schema ./trial.schema.json
# Written by `trial init --from`. Settings come from the files named beside them, and the others have the defaults of their
# client or broker. The load and the fault are examples: adjust them.

teaches = "What a broker crash does to records under these settings."
duration = "60s"
warm_start = true # the load begins when the groups have formed
seeds = "0..3"

# Uncomment to fail on these anomalies even where the settings allow them.
# forbid = ["lost", "skipped"]
"#;

/// Records per second of a producer that writes to all topics.
const RATE: usize = 100;
/// Records per second of each per-topic producer. `TOTAL_RATE` limits their sum.
const TOPIC_RATE: usize = 5;
const TOTAL_RATE: usize = 250;

/// A scenario file, and where its settings came from.
#[derive(Default)]
pub(crate) struct Text {
    pub toml: String,
    locations: Vec<(Range<usize>, String)>,
    pub origins: Vec<Origin>,
    /// Whether the files show a broker's complete configuration, so that absent settings have their defaults.
    shows_brokers: bool,
    /// The names already in use: first those of topics, and later those of clients.
    names: BTreeSet<String>,
    /// The library of the clients that no file describes, if the user named one.
    generated: Option<Library>,
}

impl Text {
    /// Starts the file with its header, assumptions and warnings.
    pub fn new(generated: Option<Library>, shows_brokers: bool, left_out: &[Message], assumed: &[String]) -> Text {
        let mut text = Text {
            generated,
            shows_brokers,
            ..Text::default()
        };
        text.line(HEAD);
        text.line("\n# What the files do not say. Results repeat these lines: remove each when you have checked it.");
        text.list("assumed", assumed.iter().map(|sentence| quoted(sentence)));
        if !left_out.is_empty() {
            text.line("\n# WARNING: this scenario lacks settings that may matter on your cluster.");
        }
        for message in left_out {
            let Message {
                location,
                text: what,
                hint,
                ..
            } = message;
            text.line(&format!(
                "# {}",
                escape::printable(&format!("{location}: {what}: {hint}"))
            ));
        }
        text
    }

    /// Writes the cluster, its topics and clients, and an example fault.
    pub fn deployment(
        &mut self,
        version: KafkaVersion,
        cluster: &Cluster,
        placement: &Placement,
        security: Option<&Security>,
        files: &mut [File],
    ) {
        let (key, voters) = cluster.voters;
        self.line(&format!("\n[cluster]\nversion = \"{version}\""));
        self.line(&format!("brokers = {}\n{key} = {voters}", cluster.brokers));
        self.placement(placement);
        self.settings("cluster.config", None, &cluster.config);
        self.origins.extend(origins::of_brokers(cluster, self.shows_brokers));
        if let Some(security) = security {
            self.security(security);
        }

        let mut topics = Vec::new();
        let mut partitions = 0;
        for file in of_kind(files, Kind::Topic) {
            let (name, count) = self.topic(cluster, file.as_deref());
            topics.push(name);
            partitions = partitions.max(count);
        }
        for file in files.iter().filter(|file| file.is_internal_topic()) {
            self.line(&format!("\n[[internal_topics]]\nname = {}", quoted(&file.stem)));
            self.replicas(&file.assignment);
            self.settings("internal_topics.config", None, &file.kept);
            self.origins
                .extend(origins::of_topic(&file.stem, Some(file), self.shows_brokers, false));
        }
        self.names.clear();
        for file in of_kind(files, Kind::Producer) {
            if file.is_some() || topics.len() == 1 {
                self.producers(file.as_deref(), "producer", &topics, RATE);
                continue;
            }
            // Give each topic its own producer, since in a shared one a stalled topic would hold up the other topics.
            let rate = (TOTAL_RATE / topics.len()).clamp(1, TOPIC_RATE);
            for topic in &topics {
                self.producers(None, &format!("{topic}-producer"), core::slice::from_ref(topic), rate);
            }
        }
        for file in of_kind(files, Kind::Consumer) {
            let count = file.as_ref().and_then(|file| file.size.instances);
            let read = file
                .as_ref()
                .map(|file| file.topics.clone())
                .filter(|read| !read.is_empty());
            let autoscaler = file.as_ref().and_then(|file| file.autoscaler.clone());
            let count = count.unwrap_or(partitions.min(2));
            self.workers(file, read.as_ref().unwrap_or(&topics), count);
            if let Some(autoscaler) = autoscaler {
                self.line("\n[workers.autoscale]");
                for (line, location) in &autoscaler.lines {
                    self.traced(line, location);
                }
            }
        }
        let target = quoted(&format!("leader of {}/0", topics[0]));
        self.line(&format!("\n[[faults]]\nat = \"30s\"\nfor = \"15s\"\nkill = {target}"));
    }

    /// Writes the `[described]` table, which only a drill reads. It comes last, since it can have a line for each of
    /// thousands of topics.
    pub fn described(&mut self, described: &Described) {
        if *described != Described::default() {
            self.line("\n# The cluster as the files found it, for `trial drill`. Remove a line of `not_checked` or `risks` if it does not matter.");
            self.line(&format!("[described]\n{}", described.write()));
        }
    }

    /// The source location that the text at `span` came from, or an empty string.
    pub fn location(&self, span: &Range<usize>) -> &str {
        let found = self.locations.iter().find(|(line, _)| line.contains(&span.start));
        found.map_or("", |(_, location)| location)
    }

    fn placement(&mut self, placement: &Placement) {
        if !placement.node_ids.is_empty() {
            self.line(&format!("node_ids = {:?}", placement.node_ids));
        }
        if !placement.zones.is_empty() {
            self.line(&format!("zones = {} # the brokers' racks", texts(&placement.zones)));
        }
    }

    fn security(&mut self, security: &Security) {
        self.line("\n# For real clients, under `run --exec` and `serve`. No password, key or certificate was copied.");
        self.line(&format!("[security]\nprotocol = {}", quoted(security.protocol.name())));
        if security.protocol.has_sasl() {
            let names = security.mechanisms.iter().map(|mechanism| quoted(mechanism.name()));
            self.line(&format!("mechanisms = {}", list(names)));
        }
        if security.client_auth != ClientAuth::None {
            self.line(&format!("client_auth = {}", quoted(security.client_auth.name())));
        }
        if let Some(lifetime) = security.max_reauth {
            self.line(&format!("max_reauth = {}", duration(lifetime)));
        }
        for user in &security.users {
            self.line(&format!("\n[[security.users]]\nname = {}", quoted(&user.name)));
            if let Some(variable) = &user.password_env {
                self.line(&format!(
                    "password_env = {} # Trial sets it unless you do",
                    quoted(variable)
                ));
            }
        }
    }

    /// Writes a topic, and returns its name and number of partitions.
    fn topic(&mut self, cluster: &Cluster, file: Option<&File>) -> (String, u32) {
        let name = match file {
            Some(file) if valid_topic_name(&file.stem).is_ok() => self.name(None, &file.stem),
            _ => self.name(file, "events"),
        };
        let size = file.map(|file| file.size).unwrap_or_default();
        let kept = file.map_or(&[][..], |file| &file.kept);
        let (default_partitions, default_replicas) = cluster.topic_size(file);
        let partitions = size.partitions.unwrap_or(default_partitions);
        let replicas = size.replicas.unwrap_or(default_replicas);
        let start = self.toml.len();
        self.line(&format!("\n[[topics]]\nname = {}", quoted(&name)));
        self.line(&format!("partitions = {partitions}\nreplication_factor = {replicas}"));
        if let Some(file) = file {
            self.replicas(&file.assignment);
            self.locations.push((start..self.toml.len(), file.path.clone()));
        }
        self.settings("topics.config", None, kept);
        let has_default_factor = self.shows_brokers && replicas == cluster.default_factor();
        self.origins
            .extend(origins::of_topic(&name, file, self.shows_brokers, has_default_factor));
        (name, partitions)
    }

    fn replicas(&mut self, assignment: &[Vec<u32>]) {
        const PER_LINE: usize = 6;
        let partitions = Vec::from_iter(assignment.iter().map(|replicas| format!("{replicas:?}")));
        match partitions.len() {
            0 => {}
            1..=PER_LINE => self.line(&format!("replicas = {assignment:?}")),
            _ => self.list("replicas", partitions.chunks(PER_LINE).map(|line| line.join(", "))),
        }
    }

    fn producers(&mut self, file: Option<&File>, default_name: &str, topics: &[String], rate: usize) {
        let name = self.name(file, default_name);
        self.origins.extend(origins::of_client(Kind::Producer, &name, file));
        let name = quoted(&name);
        self.line(&format!("\n[[producers]]\nname = {name}\ntopics = {}", texts(topics)));
        self.line(&format!(
            "rate = {rate} # records per second\nrecord_size = 200 # bytes"
        ));
        self.line("assumed_rate = true # remove this line when the rate and the size are yours");
        self.line("keys = { distribution = \"uniform\", count = 1000 }");
        self.line("start = \"10s\" # after the groups have formed");
        let library = self.library(file);
        if file.is_none_or(|file| library.is_none() && file.kept("acks").is_none()) {
            self.line("assumed_settings = true # no file shows `acks`; remove this line when you have checked it");
        }
        let kept = file.map_or(&[][..], |file| &file.kept);
        if kept.iter().any(|kept| kept.key == "transactional.id") {
            self.line("transactions = { duration = \"100ms\", abort_rate = 0 } # adjust them to the application");
        }
        if file.is_some() || library.is_some() {
            self.settings("producers.config", library, kept);
        }
    }

    /// The client's library, if known. Otherwise writes `assumed_library = true` and returns `None`.
    fn library(&mut self, file: Option<&File>) -> Option<Library> {
        let library = match file {
            Some(file) => (!file.is_library_assumed).then_some(file.client),
            None => self.generated,
        };
        if library.is_none() {
            self.line(&format!(
                "assumed_library = true # Java's stands in; replace this line with \"{CLIENT_KEY}\" in its settings"
            ));
        }
        library
    }

    fn workers(&mut self, mut file: Option<&mut File>, topics: &[String], count: u32) {
        let name = self.name(file.as_deref(), "consumer");
        self.origins
            .extend(origins::of_client(Kind::Consumer, &name, file.as_deref()));
        let name = quoted(&name);
        self.line(&format!(
            "\n[[workers]]\nname = {name}\ncount = {count}\ntopics = {}",
            texts(topics)
        ));
        self.line("processing = \"2ms\" # per record");
        let library = self.library(file.as_deref());
        let mut take = |key| file.as_mut()?.take(key);
        if let Some(group) = take("group.id") {
            self.traced(&format!("group = {}", quoted(&group.text)), &group.location);
        }
        match take("enable.auto.commit") {
            Some(kept) if kept.value.as_bool() == Some(false) => {
                self.line("# Auto-commit is off. This assumes that the application commits after processing.");
                self.traced("commit = \"after\"", &kept.location);
            }
            Some(kept) => self.traced("commit = \"auto\"", &kept.location),
            None => match library.unwrap_or_default() {
                // Write the client's default explicitly, since a scenario's Java workers otherwise commit after
                // processing.
                Library::Java | Library::Java2 => self.line("commit = \"auto\" # the client's default"),
                other => self.line(&format!("# They commit as {} does by default.", title(other))),
            },
        }
        let kept = file.as_deref().map_or(&[][..], |file| &file.kept);
        self.settings("workers.consumer", library, kept);
        if library.unwrap_or_default() == Library::Java && kept.iter().all(|kept| kept.key != "auto.offset.reset") {
            self.line("\"auto.offset.reset\" = \"latest\" # the client's default");
        }
    }

    fn settings(&mut self, table: &str, library: Option<Library>, settings: &[KeptSetting]) {
        self.line(&format!("\n[{table}]"));
        if let Some(library) = library {
            self.line(&format!("\"{CLIENT_KEY}\" = \"{library}\""));
        }
        for KeptSetting {
            name, text, location, ..
        } in settings
        {
            let is_number = text.parse::<i64>().is_ok_and(|number| number.to_string() == *text);
            let value = match is_number || text.parse::<bool>().is_ok() {
                true => text.clone(),
                false => quoted(text),
            };
            self.traced(&format!("{} = {value}", quoted(name)), location);
        }
    }

    /// Reserves an unused name that is valid for both topics and clients.
    fn name(&mut self, file: Option<&File>, otherwise: &str) -> String {
        let legal = |c: char| {
            if c.is_ascii_alphanumeric() || matches!(c, '.' | '_') {
                c
            } else {
                '-'
            }
        };
        let stem: String = file
            .map_or("", |file| &file.stem)
            .chars()
            .take(100)
            .map(legal)
            .collect();
        let stem = Some(stem.trim_matches(['-', '.', '_'])).filter(|stem| !stem.is_empty());
        let stem = stem.unwrap_or(otherwise);
        let mut names = (1..).map(|number| match number {
            1 => stem.to_owned(),
            _ => format!("{stem}-{number}"),
        });
        let name = names.find(|name| self.names.insert(name.clone()));
        name.expect("there are more numbers than files")
    }

    fn list(&mut self, key: &str, lines: impl Iterator<Item = String>) {
        self.line(&format!("{key} = ["));
        for line in lines {
            self.line(&format!("  {line},"));
        }
        self.line("]");
    }

    fn traced(&mut self, line: &str, location: &str) {
        let start = self.toml.len();
        self.line(&format!("{line} # {}", escape::printable(location)));
        self.locations.push((start..self.toml.len(), location.to_owned()));
    }

    fn line(&mut self, line: &str) {
        self.toml.push_str(line.trim_end());
        self.toml.push('\n');
    }
}

/// The files of one kind, or a single `None` if there are none, since a scenario always needs a topic, a producer and a
/// consumer.
fn of_kind(files: &mut [File], kind: Kind) -> Vec<Option<&mut File>> {
    let mut found: Vec<_> = files
        .iter_mut()
        .filter(|file| file.kind == kind && !file.is_internal_topic())
        .map(Some)
        .collect();
    if found.is_empty() {
        found.push(None);
    }
    found
}
