//! Expresses client settings in the terms of each client's library: its names, its defaults, and the changes that it
//! accepts.

use std::rc::Rc;

use broker_core::config::{Behaviour, ConsumerConfig, Library, ProducerConfig};
use sim_scenario::scenario::{Keys, ProducerGroup, Scenario, WorkerGroup};
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries;
use sim_scenario::toml_file::settings::KafkaSettings;

use crate::operation::Setting;

/// The settings of a producer or a consumer.
pub(crate) trait ClientConfig: KafkaSettings + Default + 'static {
    fn library(&self) -> Library;
}

impl ClientConfig for ProducerConfig {
    fn library(&self) -> Library {
        self.trial_client
    }
}

impl ClientConfig for ConsumerConfig {
    fn library(&self) -> Library {
        self.trial_client
    }
}

/// A change of a client's settings that its library accepts.
pub(crate) struct Reconfiguration<T> {
    /// The change as text, such as `Producer.Idempotent=true, Net.MaxOpenRequests=1`.
    pub text: String,
    /// The changed settings. Empty if the program's code must change too.
    pub settings: Vec<Setting>,
    pub edit: Rc<dyn Fn(&mut T)>,
}

impl<T: ClientConfig> Reconfiguration<T> {
    /// `None` if `edit` changes nothing, or the library lacks a setting for it, or refuses the result.
    pub fn of(config: &T, edit: impl Fn(&mut T) + 'static) -> Option<Reconfiguration<T>> {
        let changed = move |config: &T| {
            let mut requested = config.clone();
            edit(&mut requested);
            libraries::change(config, &requested)
        };
        let change = changed(config)?;
        let assignments = change.settings.iter().map(|(name, value)| assignment(name, value));
        let text = Vec::from_iter(assignments).join(", ");
        let undo = libraries::change(&change.config, config).map_or_else(Vec::new, |undo| undo.settings);
        let settings = Vec::from_iter(change.settings.iter().map(|(name, to)| {
            let present = undo.iter().find(|(other, from)| other == name && from != to);
            Setting::new(
                name,
                present.map(|(_, from)| plain(from)).unwrap_or_default(),
                plain(to),
            )
        }));
        let edit = Rc::new(move |config: &mut T| {
            if let Some(change) = changed(config) {
                *config = change.config;
            }
        });
        (!text.is_empty()).then_some(Reconfiguration { text, settings, edit })
    }
}

/// Translates a Java setting to the library's name for it. Returns that name, and `name=value` with the client's value.
pub(crate) fn stated<T: ClientConfig>(config: &T, java_key: &str) -> Option<(&'static str, String)> {
    let (name, value) = libraries::to_native(config, java_key)?;
    let mut text = assignment(name, &value);
    // Point out a library's default, since its users often do not know that they have this value.
    let library = config.library();
    let default = libraries::to_native(&defaults(config), java_key);
    if library != Library::Java && default.is_some_and(|(_, default)| default == value) {
        text += &format!(" ({}'s default)", libraries::title(library));
    }
    Some((name, text))
}

/// The default config of this client's library.
pub(crate) fn defaults<T: ClientConfig>(config: &T) -> T {
    libraries::with_defaults(&T::default(), config.library())
}

/// Whether a hung member can keep its partitions forever, because its library has no `max.poll.interval.ms`.
pub(crate) fn never_leaves(consumer: &ConsumerConfig) -> bool {
    libraries::name_of(Kind::Consumer, consumer.trial_client, "max.poll.interval.ms").is_none()
}

/// Whether the library's idempotence is safe without transactions.
pub(crate) fn has_idempotence(library: Library) -> bool {
    libraries::name_of(Kind::Producer, library, "enable.idempotence").is_some()
        && !library.has(Behaviour::ReusesSequences)
}

/// The producers that send records with keys to a topic.
pub(crate) fn keyed_producers<'a>(scenario: &'a Scenario, topic: &str) -> Vec<&'a ProducerGroup> {
    let mut keyed = Vec::from_iter(&scenario.producers);
    keyed.retain(|producers| {
        producers.keys.distribution != Keys::None && producers.topics.iter().any(|name| name == topic)
    });
    keyed
}

/// Whether the partitioners of a topic's producers can send one key to several partitions.
pub(crate) fn can_split_keys(scenario: &Scenario, topic: &str) -> bool {
    let keyed = keyed_producers(scenario, topic);
    keyed.iter().any(|producers| {
        producers.config.partitioner_ignore_keys
            || producers.config.partitioner_class != keyed[0].config.partitioner_class
    })
}

pub(crate) fn commits_record_in_progress(workers: &WorkerGroup) -> bool {
    !workers.is_share() && workers.consumer_of(1).commits_record_in_progress()
}

fn assignment(name: &str, value: &toml::Value) -> String {
    format!("{name}={}", plain(value))
}

fn plain(value: &toml::Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
