//! What Trial knows of every setting of Kafka and librdkafka: it is modelled, or one of [`unmodelled`]'s groups says why not.
//!
//! A modelled setting is never looked up among the others. A name that is neither is a typo.

pub mod definitions;
pub mod groups;
pub(crate) mod libraries;
pub mod librdkafka;

use std::collections::BTreeSet;

use broker_core::config::{BrokerConfig, ConsumerConfig, ProducerConfig, Setting, TopicConfig};

use definitions::{Definition, KAFKA, LIBRDKAFKA, OTHERS, matches};
use groups::{Effect, Group};

/// What may be said under a key that is not modelled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Accepted {
    /// No value: setting it asks for what a trial does not do.
    Nothing,
    /// This value, Kafka's default: it is what a trial does anyway.
    Only(&'static str),
    /// Any value, with a note or a warning.
    Anything,
}

/// Whose keys they are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Keys of a broker or controller.
    Broker,
    /// Keys of a topic.
    Topic,
    /// Keys of a producer.
    Producer,
    /// Keys of a consumer.
    Consumer,
}

impl Kind {
    /// Every kind.
    pub const ALL: [Kind; 4] = [Kind::Broker, Kind::Topic, Kind::Producer, Kind::Consumer];

    /// Whose settings stand at this place of a scenario file, such as `topics.config`.
    pub fn at(place: &str) -> Option<Kind> {
        match place {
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

    /// `broker`, `topic`, `producer` or `consumer`.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Broker => "broker",
            Kind::Topic => "topic",
            Kind::Producer => "producer",
            Kind::Consumer => "consumer",
        }
    }

    /// Whether these are the keys of a producer or a consumer.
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

    /// Every name of Kafka and librdkafka that [`Kind::has`], without patterns, and some more than once.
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

/// What a trial takes under `key`, if Kafka or librdkafka has it and Trial does not model it.
pub fn unmodelled(kind: Kind, key: &str) -> Option<Accepted> {
    let (definition, group) = classify(kind, key)?;
    Some(match (group.effect, definition.default) {
        (Effect::None | Effect::Minor, _) => Accepted::Anything,
        (Effect::Major, "") => Accepted::Nothing,
        (Effect::Major, default) => Accepted::Only(default),
    })
}

/// Why a trial does without a setting that is not modelled.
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
