//! A cluster as the tools' output describes it. Each broker, topic and group records the line that first named it.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::Library;
use broker_core::types::TopicName;

use super::line::{Line, RECAPTURE_HINT};
use crate::message::Message;
use crate::properties::{Property, overlay};
use crate::storage::Storage;

#[derive(Default)]
pub(super) struct Description<'a> {
    pub brokers: BTreeMap<u32, Broker<'a>>,
    /// The dynamic defaults of all brokers.
    pub defaults: Config,
    pub topics: BTreeMap<&'a str, Topic<'a>>,
    pub groups: BTreeMap<&'a str, Group<'a>>,
    /// Whether partition lines have an `Elr:` column (eligible leader replicas). A cluster with ELR disabled prints it
    /// empty.
    pub has_elr_column: bool,
    /// Whether any `Elr:` column names a broker.
    pub shows_elr: bool,
    /// Whether some topic's heading lacks `min.insync.replicas`. A cluster with ELR enabled sets it for all topics.
    pub lacks_min_isr: bool,
}

pub(super) struct Broker<'a> {
    pub line: Line<'a>,
    pub config: Config,
    /// The heading of the broker's "All configs" list, and the number of entries in the list.
    pub listing: Option<(Line<'a>, usize)>,
    pub storage: Storage,
}

pub(super) struct Topic<'a> {
    pub line: Line<'a>,
    pub config: Config,
    /// The current state of each partition. Empty unless `kafka-topics` has described the topic.
    pub state: Vec<Partition<'a>>,
    /// The brokers of each simulated partition. Observers are excluded, and reassignments count as complete.
    pub replicas: Vec<Vec<u32>>,
    /// The partition count. If `replicas` is empty, this is only a lower bound from the groups' output.
    pub partitions: u32,
    /// The size in bytes of the largest replica, by partition. Only covers what `kafka-log-dirs` has shown.
    pub sizes: BTreeMap<usize, u64>,
}

pub(super) struct Partition<'a> {
    pub line: Line<'a>,
    /// The replicas that should currently be in sync. Observers and replicas being added count only once they are in
    /// the ISR.
    pub replicas: Vec<u32>,
    pub isr: Vec<u32>,
    /// The Confluent observers that are outside the ISR.
    pub observers: Vec<u32>,
    pub is_offline: bool,
    pub is_moving: bool,
}

impl Partition<'_> {
    pub fn is_under_replicated(&self) -> bool {
        self.isr.len() < self.replicas.len()
    }

    pub fn is_degraded(&self) -> bool {
        self.is_offline || self.is_under_replicated()
    }
}

pub(super) struct Group<'a> {
    pub line: Line<'a>,
    pub topics: BTreeSet<&'a str>,
    pub members: u32,
    /// (lag, assigned member), by topic and partition. The lag is 0 if there is no committed offset.
    pub positions: BTreeMap<&'a str, BTreeMap<u32, (u64, Option<String>)>>,
    /// Whether the outputs show more members than `members`.
    pub is_reduced: bool,
    /// The number of members per client library, judging by their client ids.
    pub libraries: BTreeMap<Library, u32>,
    pub assignor: Option<&'a str>,
    /// Only groups of the consumer protocol (KIP-848) have epochs.
    pub has_epochs: bool,
    pub has_static_members: bool,
}

impl<'a> Description<'a> {
    pub fn broker(&mut self, id: u32, line: Line<'a>) -> &mut Broker<'a> {
        self.brokers.entry(id).or_insert_with(|| Broker {
            line,
            config: Config::default(),
            listing: None,
            storage: Storage::default(),
        })
    }

    pub fn topic(&mut self, name: &'a str, line: Line<'a>) -> Result<&mut Topic<'a>, Message> {
        if !TopicName::from(name).is_legal() {
            return Err(line.message("the topic's name is not valid", RECAPTURE_HINT));
        }
        Ok(self.topics.entry(name).or_insert_with(|| Topic {
            line,
            config: Config::default(),
            replicas: Vec::new(),
            partitions: 0,
            state: Vec::new(),
            sizes: BTreeMap::new(),
        }))
    }

    pub fn group(&mut self, name: &'a str, line: Line<'a>) -> &mut Group<'a> {
        self.groups.entry(name).or_insert_with(|| Group {
            line,
            topics: BTreeSet::new(),
            members: 0,
            positions: BTreeMap::new(),
            is_reduced: false,
            libraries: BTreeMap::new(),
            assignor: None,
            has_epochs: false,
            has_static_members: false,
        })
    }

    /// Whether `kafka-topics` has described any topic.
    pub fn has_replicas(&self) -> bool {
        self.topics.values().any(|topic| !topic.replicas.is_empty())
    }

    /// Removes the topics that fail `is_kept`, and the groups that read only such topics.
    pub fn retain_topics(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.topics.retain(|name, _| is_kept(name));
        self.groups.retain(|_, group| {
            let is_unknown = group.topics.is_empty();
            group.topics.retain(|name| is_kept(name));
            is_unknown || !group.topics.is_empty()
        });
    }
}

/// The settings of a broker or a topic. A setting may appear in several outputs, but must have the same value in each.
#[derive(Default)]
pub(super) struct Config {
    values: BTreeMap<String, Property>,
    /// The settings that the outputs show to be at their default.
    pub unset: BTreeSet<String>,
    /// Whether every setting that is missing from `values` is at its default.
    pub is_complete: bool,
}

impl Config {
    pub fn properties(&self) -> impl Iterator<Item = &Property> {
        self.values.values()
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(|property| property.value.as_str())
    }

    pub fn remove(&mut self, name: &str) -> Option<Property> {
        self.values.remove(name)
    }

    /// Overrides `properties`, which come from another file, with the values from the outputs.
    pub fn apply_to(&self, properties: &mut Vec<Property>) {
        properties.retain(|property| !self.is_complete && !self.unset.contains(&property.name));
        overlay(properties, self.properties());
    }

    pub fn set(&mut self, name: &str, value: &str, line: Line<'_>) -> Result<(), Message> {
        let first = self
            .values
            .entry(name.to_owned())
            .or_insert_with(|| line.property(name, value));
        if first.value.replace(' ', "") != value.replace(' ', "") {
            return Err(line.contradicts(&first.location(), &format!("`{name}`")));
        }
        Ok(())
    }

    /// Reads `a=1,b=x,y`, in which a value may have commas too.
    pub fn set_all(&mut self, list: &str, line: Line<'_>) -> Result<(), Message> {
        let mut settings: Vec<(&str, String)> = Vec::new();
        for item in list.split_terminator(',') {
            match (item.split_once('='), settings.last_mut()) {
                (Some((name, value)), _) => settings.push((name.trim(), value.to_owned())),
                (None, Some((_, value))) => value.extend([",", item]),
                (None, None) => return Err(line.truncated()),
            }
        }
        settings
            .iter()
            .try_for_each(|(name, value)| self.set(name, value, line))
    }
}
