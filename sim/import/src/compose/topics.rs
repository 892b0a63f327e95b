//! The topics that a deployment creates or names.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::faults::valid_topic_name;
use sim_scenario::scenario::described::Provenance;
use sim_scenario::toml_file::kafka_keys::Kind;

use super::script::{file_name, values};
use super::{Member, Role};
use crate::properties::Property;
use crate::source::{ConfiguredBy, Found, Home, Settings, count};

/// Kafka tools other than `kafka-topics` that change a cluster. The import reports them as left out.
const OTHER_TOOLS: [&str; 3] = ["kafka-configs", "kafka-acls", "kafka-console-producer"];
/// Variables with these words are about the topics of another system.
const OTHER_SYSTEMS: [&str; 5] = ["SNS", "MQTT", "PUBSUB", "PULSAR", "NTFY"];
/// The suffixes of the variables that name the internal topics of Kafka Connect, Debezium and the schema registry.
const INTERNAL: [&str; 6] = [
    "CONFIG_STORAGE_TOPIC",
    "OFFSET_STORAGE_TOPIC",
    "STATUS_STORAGE_TOPIC",
    "HISTORY_KAFKA_TOPIC",
    "HISTORY_INTERNAL_KAFKA_TOPIC",
    "KAFKASTORE_TOPIC",
];

/// A topic, as a command or an entry of `KAFKA_CREATE_TOPICS` states it.
struct Creation<'a> {
    name: &'a str,
    /// Whether the command alters an existing topic instead of creating one.
    is_change: bool,
    partitions: Option<&'a str>,
    replicas: Option<&'a str>,
    /// The brokers of each partition, as in `1:2,2:3`. Kafka accepts this instead of `partitions` and `replicas`.
    assignment: Option<&'a str>,
    config: Vec<(&'a str, &'a str)>,
}

/// Adds the settings of each topic, unless another file has described it.
pub(super) fn read(members: &[Member], found: &mut Found) {
    let mut topics = BTreeMap::new();
    for member in members {
        let blank = |name: &str| Settings {
            title: format!("{}, topic {name}", member.title),
            name: name.to_owned(),
            kinds: vec![Kind::Topic],
            ..Settings::default()
        };
        for creation in creations(member, found) {
            let earlier = topics
                .get(creation.name)
                .filter(|topic: &&Settings| topic.home.is_some());
            if let Some(earlier) = earlier.filter(|_| !creation.is_change) {
                // The first creation wins in Kafka, but the order in which two services run is unknown.
                let mut later = blank(creation.name);
                creation.apply(&mut later, &mut Found::default());
                let is_same =
                    later.size == earlier.size && later.properties.is_empty() && earlier.properties.is_empty();
                if later.title != earlier.title && !is_same {
                    let what = format!("this command, as {} creates it too", earlier.title);
                    found.leave_out(&later.title, &what, "Kafka keeps the first that runs, so remove one");
                }
            } else if valid_topic_name(creation.name).is_ok() {
                creation.apply(
                    topics.entry(creation.name).or_insert_with(|| blank(creation.name)),
                    found,
                );
            } else {
                let why = "add it to the scenario, or name it with `--exec --topic`";
                found.leave_out(&member.title, "a topic whose name a script computes", why);
            }
        }
        for name in named(member) {
            topics.entry(name).or_insert_with(|| blank(name));
        }
    }
    let described = found.settings.iter().filter(|settings| settings.kinds == [Kind::Topic]);
    for name in described.map(|settings| &settings.name).chain(&internal(members)) {
        topics.remove(name.as_str());
    }
    found.settings.extend(topics.into_values());
}

/// The internal topics of servers such as Kafka Connect. Each server creates its own, with the configs that it needs.
pub(super) fn internal(members: &[Member]) -> BTreeSet<String> {
    let variables = members.iter().flat_map(|member| member.variables.values());
    let naming = variables.filter(|variable| INTERNAL.iter().any(|end| variable.name.ends_with(end)));
    naming.map(|variable| variable.value.trim().to_owned()).collect()
}

impl Creation<'_> {
    fn apply(&self, topic: &mut Settings, found: &mut Found) {
        topic.configured_by = ConfiguredBy::Command;
        topic.home = Some(Home::Command);
        for (key, text, size) in [
            ("partitions", self.partitions, &mut topic.size.partitions),
            ("replication_factor", self.replicas, &mut topic.size.replicas),
        ] {
            match text.map(|text| count(&topic.title, key, text)) {
                Some(Ok(number @ 1..)) => *size = Some(number),
                Some(_) => found.leave_out(&topic.title, &format!("`{key}`"), "set it in the scenario"),
                None => {}
            }
        }
        if let Some(assignment) = self.assignment.filter(|text| !text.contains('$')) {
            let partitions = Vec::from_iter(assignment.split(','));
            topic.size.partitions = Some(partitions.len() as u32);
            topic.size.replicas = Some(partitions[0].split(':').count() as u32);
        }
        for (key, value) in &self.config {
            topic.properties.push(Property {
                how: Provenance::Stated,
                ..Property::implied(topic.title.clone(), key, value)
            });
        }
    }
}

fn creations<'a>(member: &'a Member, found: &mut Found) -> Vec<Creation<'a>> {
    let mut creations = Vec::new();
    // Each entry is `NAME:PARTITIONS:REPLICAS:POLICY`.
    let listed = member
        .variables
        .get("KAFKA_CREATE_TOPICS")
        .map_or("", |list| &list.value);
    for entry in listed.split([',', '\n']).map(|entry| entry.trim_matches([' ', '"'])) {
        let mut fields = entry.split(':');
        if let Some(name) = fields
            .next()
            .filter(|name| !name.is_empty() && !is_number_or_switch(name))
        {
            creations.push(Creation {
                name,
                is_change: false,
                partitions: fields.next(),
                replicas: fields.next(),
                assignment: None,
                config: Vec::from_iter(fields.next().map(|policy| ("cleanup.policy", policy))),
            });
        }
    }
    for command in &member.commands {
        let has = |executable: &str| {
            command
                .iter()
                .any(|word| file_name(word).trim_end_matches(".sh") == executable)
        };
        let names = if has("--create") || has("--alter") && has("kafka-topics") {
            values(command, &["--topic"])
        } else if (has("rpk") || member.product() == "redpanda") && has("topic") {
            created_by_rpk(command)
        } else {
            Vec::new()
        };
        let config = values(command, &["--config", "--topic-config", "-c"]);
        creations.extend(names.into_iter().map(|name| Creation {
            name,
            is_change: has("--alter"),
            partitions: values(command, &["--partitions", "-p"]).pop(),
            replicas: values(command, &["--replication-factor", "--replicas", "-r"]).pop(),
            assignment: values(command, &["--replica-assignment"]).pop(),
            config: config.iter().filter_map(|entry| entry.split_once('=')).collect(),
        }));
        if !values(command, &["--replica-assignment"]).is_empty() {
            let why = "give them as `replicas` in the topic's entry, or add the output of `kafka-topics --describe`";
            found.leave_out(&member.title, "the brokers of `--replica-assignment`", why);
        }
        if let Some(tool) = OTHER_TOOLS.iter().find(|tool| has(tool)) {
            found.leave_out(
                &member.title,
                &format!("what `{tool}` does"),
                "if it matters, add it to the scenario",
            );
        }
    }
    creations
}

/// The topics that a service mentions, as in `--topic orders` or `INPUT_TOPIC=orders`.
fn named(member: &Member) -> Vec<&str> {
    let mut names = Vec::from_iter(member.commands.iter().flat_map(|command| values(command, &["--topic"])));
    if matches!(member.role, Role::Application | Role::Job | Role::KafkaTool) {
        for (name, variable) in &member.variables {
            if name.trim_end_matches('S').ends_with("TOPIC")
                && !name.split('_').any(|word| OTHER_SYSTEMS.contains(&word))
            {
                // A list may give sizes, as in `orders:3:1`. An ARN or a URL has other text after its colon.
                let entries = variable.value.split(',').map(str::trim);
                names.extend(entries.map(|entry| match entry.split_once(':') {
                    Some((name, size)) if size.starts_with(|digit: char| digit.is_ascii_digit()) => name,
                    _ => entry,
                }));
            }
        }
    }
    names.retain(|name| valid_topic_name(name).is_ok() && !is_number_or_switch(name));
    names
}

fn is_number_or_switch(text: &str) -> bool {
    let switches = [
        "true", "false", "yes", "no", "on", "off", "none", "null", "enabled", "disabled",
    ];
    !text.contains(char::is_alphabetic) && !text.contains('$') || switches.contains(&&*text.to_lowercase())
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
