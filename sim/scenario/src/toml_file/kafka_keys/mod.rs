//! The catalogue of all Kafka and librdkafka settings. Each is either modelled, or in a group that says why it is
//! [`unmodelled`].
//!
//! Modelled settings take precedence over the groups. A name that is in neither is a typo.

pub mod definitions;
pub mod groups;
pub(crate) mod libraries;
pub mod librdkafka;

use std::collections::BTreeSet;

use broker_core::config::{BrokerConfig, ConsumerConfig, ProducerConfig, Setting, TopicConfig};

use definitions::{Definition, KAFKA, LIBRDKAFKA, OTHERS, matches};
use groups::{Effect, Group};

/// The values accepted for a setting that is not modelled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Accepted {
    /// No value, because any value would ask for behaviour that Trial does not have.
    Nothing,
    /// Only Kafka's default, which is what a trial does anyway.
    Only(&'static str),
    /// Any value, with a note or a warning.
    Anything,
}

/// What a setting configures.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A broker or a controller.
    Broker,
    Topic,
    Producer,
    Consumer,
}

impl Kind {
    pub const ALL: [Kind; 4] = [Kind::Broker, Kind::Topic, Kind::Producer, Kind::Consumer];

    /// The kind of settings in the table at `path` of a scenario file, such as `topics.config`.
    pub fn at(path: &str) -> Option<Kind> {
        match path {
            "cluster.config" => Some(Kind::Broker),
            "topics.config" => Some(Kind::Topic),
            "producers.config" | "workers.producer" => Some(Kind::Producer),
            "consumers.config" | "workers.consumer" => Some(Kind::Consumer),
            _ => None,
        }
    }

    /// The kind with this [`Kind::name`].
    pub fn named(name: &str) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Kind::Broker => "broker",
            Kind::Topic => "topic",
            Kind::Producer => "producer",
            Kind::Consumer => "consumer",
        }
    }

    pub fn is_client(self) -> bool {
        matches!(self, Kind::Producer | Kind::Consumer)
    }

    pub(crate) fn modelled(self) -> &'static [Setting] {
        match self {
            Kind::Broker => BrokerConfig::SETTINGS,
            Kind::Topic => TopicConfig::SETTINGS,
            Kind::Producer => ProducerConfig::SETTINGS,
            Kind::Consumer => ConsumerConfig::SETTINGS,
        }
    }

    pub(crate) fn setting(self, key: &str) -> Option<&'static Setting> {
        self.modelled().iter().find(|setting| setting.key == key)
    }

    /// Whether `key` is a setting of this kind, modelled or not, under any client's name.
    pub fn has(self, key: &str) -> bool {
        self.setting(key).is_some() || definition(self, key).is_some() || libraries::has_name(self, key)
    }

    /// All Kafka and librdkafka setting names of this kind, except wildcard patterns. May contain duplicates.
    pub fn all_names(self) -> impl Iterator<Item = &'static str> {
        let defined = all_definitions(self).map(|definition| definition.name);
        let modelled = self.modelled().iter().map(|setting| setting.key);
        modelled.chain(defined.filter(|name| !name.contains('*')))
    }
}

fn all_definitions(kind: Kind) -> impl Iterator<Item = &'static Definition> {
    KAFKA.of(kind).chain(LIBRDKAFKA.of(kind)).chain(OTHERS.of(kind))
}

fn definition(kind: Kind, key: &str) -> Option<&'static Definition> {
    let other = || OTHERS.of(kind).find(|other| matches(other.name, key));
    KAFKA.get(kind, key).or(LIBRDKAFKA.get(kind, key)).or_else(other)
}

/// The definition and the group of a setting that exists and is not modelled.
pub(crate) fn classify(kind: Kind, key: &str) -> Option<(&'static Definition, &'static Group)> {
    if kind.setting(key).is_some() || librdkafka::java_setting(kind, key).is_some() {
        return None;
    }
    Some((definition(kind, key)?, groups::of(key)?))
}

/// The values accepted for `key`, if it is a Kafka or librdkafka setting that Trial does not model.
pub fn unmodelled(kind: Kind, key: &str) -> Option<Accepted> {
    let (definition, group) = classify(kind, key)?;
    Some(match (group.effect, definition.default) {
        (Effect::None | Effect::Minor, _) => Accepted::Anything,
        (Effect::Major, "") => Accepted::Nothing,
        (Effect::Major, default) => Accepted::Only(default),
    })
}

/// Why the setting `key` is not modelled.
pub fn reason(kind: Kind, key: &str) -> Option<&'static str> {
    classify(kind, key).map(|(_, group)| group.reason)
}

/// The keys of Kafka and librdkafka that Trial does not model.
pub fn names(kind: Kind) -> impl Iterator<Item = &'static str> {
    let names: BTreeSet<&str> = kind.all_names().collect();
    names.into_iter().filter(move |name| classify(kind, name).is_some())
}

/// The prefixes under which any key is accepted, such as `listener.name.`.
pub(crate) fn prefixes(kind: Kind) -> impl Iterator<Item = &'static str> {
    OTHERS.of(kind).filter_map(|other| other.name.strip_suffix('*'))
}
