//! Classifies the settings of one node, topic or client as kept in the scenario, ignored as irrelevant, or left out
//! with a warning.

use std::collections::BTreeMap;

use broker_core::config::{Library, Setting, SettingType};
use broker_core::types::TopicName;
use toml::Value;

use super::library::{self, Choice, possessive};
use super::message::Message;
use super::placeholders::is_unresolved;
use super::properties::Property;
use super::source::{Autoscaler, ConfiguredBy, Home, Settings, Size};
use super::storage::Storage;
use sim_scenario::nearest::nearest;
use sim_scenario::scenario::described::Provenance;
use sim_scenario::toml_file::interpret::{Meaning, interpret};
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::definitions::{KAFKA, matches};
use sim_scenario::toml_file::kafka_keys::groups::{self, Effect, SECURITY};
use sim_scenario::toml_file::kafka_keys::librdkafka;
use sim_scenario::toml_file::libraries::{CLIENT_KEY, name_of, names, title};
use sim_scenario::toml_file::settings::bounds;

/// Unmodelled settings that normally cost only precision, but affect failovers, so omitting them is not harmless.
const FAILOVER_KEYS: &str = "offsets.commit.required.acks topic.metadata.* controller.quorum.fetch.* \
    log.dir.failure.timeout.ms coordinator.query.interval.ms socket.max.fails";
/// Unmodelled settings that could make a real cluster fail, but only on requests that a drill never sends.
const NON_DRILL_KEYS: &str = "delete.topic.enable *.policy.class.name *message.timestamp.difference.max.ms";
/// Settings of other vendors' products. Apache Kafka ignores names that it does not know.
const VENDOR_KEYS: &str = "confluent.*placement.constraints confluent.tier.enable confluent.tier.feature redpanda.*";

/// A setting that goes into the scenario.
#[derive(Clone, Debug)]
pub(crate) struct KeptSetting {
    /// The setting's name and value text, as in the file.
    pub name: String,
    pub text: String,
    /// The setting's key and value, as Trial reads them.
    pub key: &'static str,
    pub value: Value,
    pub location: String,
    /// The name as written in the source, such as that of an environment variable (see [`Property`]).
    pub written: String,
    pub how: Provenance,
}

/// The settings of one node, topic or client. A file shared by a producer and a consumer yields two of these.
#[derive(Debug)]
pub(crate) struct File {
    pub path: String,
    pub stem: String,
    pub kind: Kind,
    pub client: Library,
    /// Whether this is a client whose library could not be determined.
    pub is_library_assumed: bool,
    /// Warnings about evidence that the client runs a different library than the chosen one.
    pub contradictions: Vec<Message>,
    pub size: Size,
    pub count_at: Option<String>,
    pub node_ids: Vec<u32>,
    pub assignment: Vec<Vec<u32>>,
    pub topics: Vec<String>,
    pub configured_by: ConfiguredBy,
    /// Whether this is a topic that a resource or a command creates. For other topics, it is unknown how they were
    /// created.
    pub is_declared: bool,
    pub storage: Storage,
    pub autoscaler: Option<Autoscaler>,
    pub properties: Vec<Property>,
    pub kept: Vec<KeptSetting>,
    /// The names of settings that the scenario expresses with a key of its own, keyed by that key.
    pub carried_over: BTreeMap<&'static str, Vec<String>>,
    /// The names of settings that have no effect on a trial, keyed by the reason.
    pub ignored: BTreeMap<&'static str, Vec<String>>,
    /// Warnings about omitted settings, which may change the outcome on a real cluster.
    pub left_out: Vec<Message>,
    pub errors: Vec<Message>,
}

impl File {
    /// `flag` is the library given with `--client`.
    pub fn new(settings: &Settings, kind: Kind, flag: Option<Library>) -> File {
        let Settings {
            name,
            kinds,
            properties,
            ..
        } = settings;
        let choice = kind.is_client().then(|| library::choose(settings, flag));
        let (Choice { known, warnings }, errors) = match choice.transpose() {
            Ok(choice) => (choice.unwrap_or_default(), Vec::new()),
            Err(error) => (Choice::default(), vec![error]),
        };
        let mut file = File {
            path: settings.title.clone(),
            size: settings.size,
            count_at: settings.count_at.clone(),
            node_ids: settings.node_ids.clone(),
            assignment: settings.assignment.clone(),
            topics: settings.topics.clone(),
            configured_by: settings.configured_by,
            is_declared: matches!(settings.home, Some(Home::Resource(..) | Home::Command)),
            storage: settings.storage,
            autoscaler: settings.autoscaler.clone(),
            stem: if kinds.len() == 1 {
                name.clone()
            } else {
                format!("{name}-{}", kind.name())
            },
            kind,
            client: known.unwrap_or_default(),
            is_library_assumed: kind.is_client() && known.is_none(),
            contradictions: warnings,
            properties: properties.to_vec(),
            kept: Vec::new(),
            carried_over: BTreeMap::new(),
            ignored: BTreeMap::new(),
            left_out: Vec::new(),
            errors,
        };
        let last: BTreeMap<&str, usize> = properties.iter().map(|it| file.target(&it.name)).zip(0..).collect();
        let mut follows_secret = false;
        for (index, property) in properties.iter().enumerate() {
            let name = property.name.as_str();
            if name == CLIENT_KEY && Library::named(&property.value).is_some() {
                continue;
            }
            if !kinds.iter().any(|kind| kind.has(name)) {
                // An unknown name may be a Java setting spelled with underscores, as in Python's libraries.
                if let Meaning::Unmodelled(Effect::None, reason) = interpret(kind, file.client, name, &property.value) {
                    file.ignore(name, reason);
                    follows_secret = reason == SECURITY;
                    continue;
                }
                file.unknown(property, follows_secret);
                continue;
            }
            follows_secret = groups::of(name).is_some_and(|group| group.reason == SECURITY);
            if last[file.target(name)] != index {
                file.ignore(name, "a later line sets it again");
            } else if kind.has(name) {
                file.classify(property);
            }
        }
        // A deployment starts even if one of its scripts fails to create a topic, so these errors are only warnings.
        if file.is_scripted_topic() {
            file.left_out.append(&mut file.errors);
        }
        file
    }

    pub fn is_internal_topic(&self) -> bool {
        self.kind == Kind::Topic && TopicName::from(self.stem.as_str()).is_internal()
    }

    pub fn is_user_topic(&self) -> bool {
        self.kind == Kind::Topic && !self.is_internal_topic()
    }

    /// Whether this is a topic that a Compose service creates.
    pub fn is_scripted_topic(&self) -> bool {
        self.kind == Kind::Topic && self.configured_by == ConfiguredBy::Command
    }

    /// The canonical name of a setting, with aliases resolved.
    fn target<'a>(&self, name: &'a str) -> &'a str {
        match self.client {
            Library::Librdkafka => librdkafka::definition(self.kind, name).map_or(name, |definition| definition.name),
            library => name_of(self.kind, library, name).unwrap_or(name),
        }
    }

    /// The value text of a setting, whether or not it is modelled.
    pub fn text(&self, name: &str) -> Option<&str> {
        let property = self.properties.iter().rev().find(|it| it.name == name);
        property.map(|it| it.value.as_str())
    }

    /// The location of a setting's line, or the file's path if the setting is absent.
    pub fn location_of(&self, name: &str) -> String {
        let property = self.properties.iter().rfind(|property| property.name == name);
        property.map_or_else(|| self.path.clone(), Property::location)
    }

    pub fn kept(&self, key: &str) -> Option<&KeptSetting> {
        self.kept.iter().find(|kept| kept.key == key)
    }

    /// Records that the scenario's `key` represents the settings that match `patterns`, so they are no longer listed as
    /// ignored.
    pub fn carry_over(&mut self, patterns: &[&str], key: &'static str) {
        for names in self.ignored.values_mut() {
            for name in names.extract_if(.., |name| patterns.iter().any(|pattern| matches(pattern, name))) {
                self.carried_over.entry(key).or_default().push(name);
            }
        }
        self.ignored.retain(|_, names| !names.is_empty());
    }

    /// Whether the scenario uses anything that this file states.
    pub fn contributes(&self) -> bool {
        let is_kept = |it: &Property| it.line.is_some() && self.kept.iter().any(|kept| kept.name == it.name);
        self.size != Size::default() || !self.carried_over.is_empty() || self.properties.iter().any(is_kept)
    }

    /// Removes and returns a kept setting, for one that the scenario expresses in another way.
    pub fn take(&mut self, key: &str) -> Option<KeptSetting> {
        let index = self.kept.iter().position(|kept| kept.key == key)?;
        Some(self.kept.remove(index))
    }

    pub fn ignore(&mut self, name: &str, reason: &'static str) {
        self.ignored.entry(reason).or_default().push(name.to_owned());
    }

    fn message(&self, property: &Property, text: String, hint: impl Into<String>) -> Message {
        Message::new(property.location(), text, hint)
    }

    fn leave_out(&mut self, property: &Property, why: impl Into<String>) {
        let message = self.message(property, format!("left out `{}`", property.name), why);
        self.left_out.push(message);
    }

    fn leave_out_harmless(&mut self, property: &Property, why: impl Into<String>) {
        let message = self.message(property, format!("left out `{}`", property.name), why);
        self.left_out.push(message.harmless());
    }

    fn classify(&mut self, property: &Property) {
        let Property { name, value: text, .. } = property;
        let meaning = interpret(self.kind, self.client, name, text);
        match meaning {
            // The summary lists only what the user wrote.
            Meaning::Unmodelled(Effect::None, _) if property.line.is_none() => {}
            Meaning::Unmodelled(Effect::None, reason) => self.ignore(name, reason),
            Meaning::Unmodelled(Effect::Minor, reason) if is_among(FAILOVER_KEYS, name) => {
                self.leave_out(property, reason)
            }
            Meaning::Unmodelled(Effect::Minor, reason) => self.leave_out_harmless(property, reason),
            Meaning::Unmodelled(Effect::Major, reason) => {
                let why = format!("{reason}, so the scenario may pass where your cluster fails");
                if is_among(NON_DRILL_KEYS, name) {
                    self.leave_out_harmless(property, why);
                } else {
                    self.leave_out(property, why);
                }
            }
            Meaning::OtherLibrary | Meaning::Unknown => {
                let ours = title(self.client);
                let why = match names::owners(self.kind, name).first() {
                    Some(owner) => format!(
                        "it is {}, and this client is read as {ours}; if that is wrong, say `--client {owner}`",
                        possessive(*owner)
                    ),
                    None => format!("{ours} does not have it"),
                };
                self.leave_out(property, why);
            }
            Meaning::NoEquivalent => {
                self.leave_out_harmless(property, format!("{} has no such setting", title(self.client)))
            }
            // Substitute a fixed id, since without one the producer would not be transactional.
            Meaning::Sets(setting, ..) if setting.key == "transactional.id" && is_unresolved(text) => {
                let hint = "it is a placeholder, so a fixed id stands in; if yours changes with each start, add \
                            `id = \"random\"` to `transactions`";
                self.left_out
                    .push(self.message(property, format!("left out the value of `{name}`"), hint));
                self.classify(&Property {
                    value: "transactional".to_owned(),
                    how: Provenance::Assumed,
                    ..property.clone()
                });
            }
            _ if is_unresolved(text) => {
                self.leave_out(
                    property,
                    "its value is a placeholder; put the real one into the scenario",
                );
            }
            _ if property.is_continued && text.contains(['=', '\n'])
                || has_password(text) && matches!(meaning, Meaning::Sets(..)) =>
            {
                self.leave_out(
                    property,
                    "its value runs into another setting; check the backslashes, quotes and indentation",
                );
            }
            Meaning::Sets(setting, ..) if text.is_empty() && setting.takes == SettingType::String => {
                self.ignore(name, "it is empty");
            }
            Meaning::Sets(setting, value, _) if is_supported(setting, &value) => self.kept.push(KeptSetting {
                name: name.clone(),
                text: text.clone(),
                key: setting.key,
                value,
                location: property.location(),
                written: property.written.clone(),
                how: property.how,
            }),
            // A value that the library is not known to support can come only from a running group, so it is not the
            // user's error.
            Meaning::Invalid(..) if self.configured_by == ConfiguredBy::Cluster && self.kind.is_client() => {
                self.leave_out(
                    property,
                    format!("Trial does not model this value for {}", title(self.client)),
                );
            }
            Meaning::Sets(setting, ..) | Meaning::Invalid(setting, _) if self.is_valid_in_kafka(setting, text) => {
                self.leave_out(property, "Trial does not model this value, and uses the default");
            }
            Meaning::Sets(setting, ..) | Meaning::Invalid(setting, _) => {
                let hint = match (text.contains('#'), text.contains(['"', '\''])) {
                    (true, _) => "a comment needs a line of its own: after a value, `#` is part of it".to_owned(),
                    (_, true) => "remove the quotes: they are part of the value".to_owned(),
                    _ => format!("`trial explain {}` shows type and default", setting.key),
                };
                let error = self.message(property, format!("`{name}` cannot have this value"), hint);
                self.errors.push(error);
            }
        }
    }

    fn is_valid_in_kafka(&self, setting: &Setting, text: &str) -> bool {
        KAFKA
            .get(self.kind, setting.key)
            .is_some_and(|definition| match &definition.range {
                Some(range) => text.parse().is_ok_and(|number| range.contains(&number)),
                None => definition.type_name == "class" || setting.takes == SettingType::List,
            })
    }

    /// Reports an unknown setting. The name is printed only if it looks like a setting name and does not follow a
    /// security setting, because the line may be the rest of a password or key that lacks its backslash.
    fn unknown(&mut self, property: &Property, follows_secret: bool) {
        let name = &property.name;
        let is_legal = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '.' | '_' | '-');
        let is_name = name.len() <= 100 && name.contains('.') && name.chars().all(is_legal);
        let subject = match is_name && !follows_secret && !property.value.is_empty() {
            true => format!("`{name}`"),
            false => "this line".to_owned(),
        };
        let owner = Kind::ALL.into_iter().find(|kind| kind.has(name));
        let near = || {
            (name.len() <= 100)
                .then(|| nearest(name, self.kind.all_names()))
                .flatten()
        };
        let hint = match (owner, near()) {
            (Some(owner), _) => format!("it is a setting of a {}", owner.name()),
            (None, Some(near)) => format!("did you mean `{near}`?"),
            (None, None) => "Kafka ignores it, unless a plugin reads it".to_owned(),
        };
        let text = format!("left out {subject}, which is not a known setting here");
        if is_among(VENDOR_KEYS, name) {
            self.left_out
                .push(self.message(property, text, "Trial models only Apache Kafka"));
        } else {
            self.left_out.push(self.message(property, text, hint).harmless());
        }
    }
}

pub(crate) fn is_among(patterns: &str, name: &str) -> bool {
    patterns.split(' ').any(|pattern| matches(pattern, name))
}

fn has_password(text: &str) -> bool {
    let text = text.to_lowercase();
    ["password=", "password:", "secret="]
        .iter()
        .any(|marker| text.contains(marker))
}

/// Whether a scenario supports the value: numbers must be within Trial's bounds, and assignors must not be custom
/// classes.
fn is_supported(setting: &Setting, value: &Value) -> bool {
    match (setting.takes, value) {
        (SettingType::Integer(_), Value::Integer(number)) => {
            let (min, max) = bounds(setting);
            (min..=max).contains(&number.unsigned_abs())
        }
        (_, Value::Array(items)) => !items.iter().filter_map(Value::as_str).any(|item| item.contains('.')),
        _ => true,
    }
}
