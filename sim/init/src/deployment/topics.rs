//! The topics that a deployment creates or names.

use std::collections::{BTreeMap, BTreeSet};

use sim_import::source::Found;
use sim_import::variables::Variables;
use sim_scenario::faults::valid_topic_name;
use sim_scenario::scenario::parse::parse;
use sim_scenario::toml_file::writer::{inline, quoted};

use super::script::file_name;

const MIN_ISR: &str = "min.insync.replicas";
/// Kafka's tools that change a cluster in other ways.
const OTHER_TOOLS: [&str; 3] = ["kafka-configs", "kafka-acls", "kafka-console-producer"];

/// What Compose files say about the partitions and configs of topics.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TopicSettings {
    pub(super) created: BTreeMap<String, Topic>,
    /// The brokers' `num.partitions`, if the files state it.
    pub(super) default_partitions: Option<u32>,
    /// Whether the brokers have `auto.create.topics.enable=false`.
    pub forbids_auto_creation: bool,
    /// The topics that get Kafka's default of one partition, unless the files state a count.
    pub unpartitioned: BTreeSet<String>,
    /// The topics in which Kafka Connect or a schema registry keeps its state. They create these themselves.
    pub internal: BTreeSet<String>,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Topic {
    partitions: Option<u32>,
    config: BTreeMap<String, String>,
}

impl TopicSettings {
    /// The partitions of a topic that the files say nothing about.
    pub const ASSUMED_PARTITIONS: u32 = 3;

    /// Whether the files create the topic.
    #[must_use]
    pub fn is_created(&self, topic: &str) -> bool {
        self.created.contains_key(topic)
    }

    /// `None` if the files do not tell.
    #[must_use]
    pub fn partitions(&self, topic: &str) -> Option<u32> {
        match self.created.get(topic) {
            Some(topic) => topic.partitions.or(self.default_partitions).or(Some(1)),
            None => self.default_partitions,
        }
    }

    /// The topic's partitions if the files do not tell.
    #[must_use]
    pub fn assumed_partitions(&self, topic: &str) -> u32 {
        if self.unpartitioned.contains(topic) {
            1
        } else {
            Self::ASSUMED_PARTITIONS
        }
    }

    /// The topic's `[[topics]]` table, for a cluster of three brokers.
    #[must_use]
    pub fn table(&self, topic: &str) -> String {
        let assumed = format!("{} # assumed", self.assumed_partitions(topic));
        let partitions = self.partitions(topic).map_or(assumed, |count| count.to_string());
        let mut config = BTreeMap::from([(MIN_ISR.to_owned(), "2".to_owned())]);
        config.extend(
            self.created
                .get(topic)
                .into_iter()
                .flat_map(|topic| topic.config.clone()),
        );
        let config = inline(config.iter().map(|(name, value)| entry(name, value)));
        format!(
            "[[topics]]\nname = {}\npartitions = {partitions}\nconfig = {config}\n",
            quoted(topic)
        )
    }

    /// Adds the topics that a service creates.
    pub(super) fn read(&mut self, title: &str, commands: &[Vec<String>], variables: &Variables, found: &mut Found) {
        // Each entry is `NAME:PARTITIONS:REPLICAS:POLICY`.
        let listed = variables.get("KAFKA_CREATE_TOPICS").map_or("", |list| &list.value);
        for entry in listed
            .split([',', '\n'])
            .map(|entry| entry.trim_matches([' ', '"']))
            .filter(|entry| !entry.is_empty())
        {
            let fields = Vec::from_iter(entry.split(':'));
            let policy = fields.get(3).map(|policy| ("cleanup.policy", *policy));
            self.create(title, fields[0], fields.get(1).copied(), policy.as_slice(), found);
        }
        for command in commands {
            let runs = |tool: &str| {
                command
                    .iter()
                    .any(|word| file_name(word).trim_end_matches(".sh") == tool)
            };
            let has = |flag: &str| command.iter().any(|word| word == flag);
            let names = if has("--create") || has("--alter") && runs("kafka-topics") {
                values(command, &["--topic"])
            } else if runs("rpk") && has("topic") {
                created_by_rpk(command)
            } else {
                Vec::new()
            };
            let partitions = values(command, &["--partitions", "-p"]).pop();
            let config = values(command, &["--config", "--topic-config", "-c"]);
            let config = Vec::from_iter(config.iter().filter_map(|entry| entry.split_once('=')));
            for name in names {
                self.create(title, name, partitions, &config, found);
            }
            if let Some(tool) = OTHER_TOOLS.iter().find(|tool| runs(tool)) {
                found.leave_out(
                    title,
                    &format!("what `{tool}` does"),
                    "if it matters, add it to the scenario",
                );
            }
        }
    }

    fn create(
        &mut self,
        title: &str,
        name: &str,
        partitions: Option<&str>,
        config: &[(&str, &str)],
        found: &mut Found,
    ) {
        if valid_topic_name(name).is_err() {
            let why = "name it with `--topic`, and set its `partitions` in the scenario";
            return found.leave_out(title, "a topic whose name a script computes", why);
        }
        let topic = self.created.entry(name.to_owned()).or_default();
        match partitions.map(str::parse) {
            Some(Ok(count @ 1..)) => topic.partitions = Some(count),
            Some(_) => found.leave_out(
                title,
                &format!("the number of partitions of `{name}`"),
                "set `partitions` in the scenario",
            ),
            None => {}
        }
        for (key, value) in config {
            let scenario = format!("[[topics]]\nname = \"t\"\nconfig = {{ {} }}", entry(key, value));
            if parse("scenario", "scenario.toml", &scenario).is_ok() {
                topic.config.insert((*key).to_owned(), (*value).to_owned());
            } else {
                found.leave_out(
                    title,
                    &format!("`{key}` of `{name}`"),
                    "a scenario does not take this config, or its value",
                );
            }
        }
    }
}

/// The topics in `--topic orders` and `INPUT_TOPIC=orders`.
pub(super) fn named(commands: &[Vec<String>], variables: &Variables) -> Vec<String> {
    let arguments = commands.iter().flat_map(|command| values(command, &["--topic"]));
    let lists = variables
        .values()
        .filter(|variable| variable.name.trim_end_matches('S').ends_with("TOPIC"));
    let listed = lists
        .flat_map(|variable| variable.value.split(','))
        .filter_map(|entry| entry.trim().split(':').next());
    let is_topic = |name: &&str| valid_topic_name(name).is_ok() && name.parse::<bool>().is_err();
    arguments.chain(listed).filter(is_topic).map(str::to_owned).collect()
}

fn entry(name: &str, value: &str) -> String {
    let value = value
        .parse()
        .map_or_else(|_| quoted(value), |number: i64| number.to_string());
    format!("{} = {value}", quoted(name))
}

/// The values of `--flag value` and `--flag=value`.
fn values<'a>(command: &'a [String], flags: &[&str]) -> Vec<&'a str> {
    let value = |(index, word): (usize, &'a String)| match word.split_once('=') {
        Some((flag, value)) => flags.contains(&flag).then_some(value),
        None => command
            .get(index + 1)
            .filter(|_| flags.contains(&word.as_str()))
            .map(String::as_str),
    };
    command.iter().enumerate().filter_map(value).collect()
}

/// The operands of `rpk topic create`.
fn created_by_rpk(command: &[String]) -> Vec<&str> {
    let takes_value = |word: &str| word.starts_with('-') && !word.contains('=') && word != "--if-not-exists";
    let pairs = command.windows(2).skip_while(|pair| pair[0] != "create");
    pairs
        .take_while(|pair| !pair[1].contains('>'))
        .filter(|pair| !takes_value(&pair[0]) && !pair[1].starts_with('-'))
        .map(|pair| pair[1].as_str())
        .collect()
}
