//! Follows single records through a trial: sent, appended by each replica, committed, acknowledged, polled, processed,
//! covered by a group's offset; or truncated, compacted, deleted.
//!
//! A [`Journey`] observes a whole trial and keeps one [`JourneyStep`] for each thing that happens to the selected
//! records. A record is identified by its uid, never by its offset: replicas can hold different records at one offset,
//! and one record can be written at several.

mod logs;
#[cfg(test)]
mod tests;
mod tracker;

use std::collections::BTreeSet;

use broker_core::sorted::SortedMap;
use broker_core::trace::{Appended, Event};
use broker_core::types::{MemberId, NodeId, Offset, TopicId, TopicName, TopicPartition};
use bytes::Bytes;
use reports::numbers::counted;
use sim_events::describe::{self, Names};
use sim_events::history::{At, Entry, Observer, Uid, What};
use sim_scenario::nearest::nearest;

pub(super) use logs::uids;
use tracker::Tracker;

/// Which records to follow.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RecordSelector {
    /// Every record with this key.
    Key(String),
    /// Every record that was ever written at this offset, also in an earlier topic of the same name.
    Offset { topic: String, partition: u32, offset: i64 },
    /// The record with this uid, and its copies in retry and dead-letter topics.
    Uid(u64),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JourneyStep {
    pub at: At,
    /// The node that acted: `broker 3`, `billing/1`.
    pub node: String,
    /// The action, as a sentence without its subject.
    pub text: String,
}

/// No record matches the selector.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("no record of this trial {what}")]
pub struct NoSuchRecord {
    what: String,
    /// A hint about which selectors would match, if any.
    pub hint: Option<String>,
}

/// Collects the journey of the selected records.
pub struct Journey {
    tracker: Tracker,
    /// With an offset selector, any record may still be written at that offset. The trial is buffered here and tracked when
    /// it has ended.
    deferred: Option<Vec<Observed>>,
    index: Index,
}

/// One buffered call to the [`Observer`].
enum Observed {
    Event(At, NodeId, Event),
    Entry(Entry),
    Segments(NodeId, Vec<(TopicPartition, Offset, Bytes)>),
}

/// The records seen so far that a selector could match.
struct Index {
    selector: RecordSelector,
    names: KnownNames,
    /// The records that were written at the selected offset.
    at_offset: BTreeSet<Uid>,
    /// The highest offset that was written in the selected partition.
    last_offset: Option<Offset>,
    last_uid: Option<Uid>,
    /// The keys seen. Collected only for a key selector.
    keys: BTreeSet<Bytes>,
}

/// The names of the nodes, and of the topics that were created so far.
#[derive(Clone)]
struct KnownNames {
    nodes: SortedMap<NodeId, String>,
    topics: SortedMap<TopicId, TopicName>,
}

impl Journey {
    /// Follows these records through a trial whose nodes have these names.
    pub fn new(selector: RecordSelector, names: SortedMap<NodeId, String>) -> Journey {
        let names = KnownNames {
            nodes: names,
            topics: SortedMap::new(),
        };
        Journey {
            tracker: Tracker::new(selector.clone(), names.clone()),
            deferred: matches!(selector, RecordSelector::Offset { .. }).then(Vec::new),
            index: Index {
                selector,
                names,
                at_offset: BTreeSet::new(),
                last_offset: None,
                last_uid: None,
                keys: BTreeSet::new(),
            },
        }
    }

    /// Returns the journey's steps, oldest first.
    pub fn finish(mut self) -> Result<Vec<JourneyStep>, NoSuchRecord> {
        self.tracker.select(core::mem::take(&mut self.index.at_offset));
        for observed in self.deferred.into_iter().flatten() {
            match observed {
                Observed::Event(at, node, event) => self.tracker.event(at, node, &event),
                Observed::Entry(entry) => self.tracker.entry(&entry),
                Observed::Segments(node, segments) => self.tracker.segments(node, &segments),
            }
        }
        match self.tracker.finish() {
            steps if steps.is_empty() => Err(self.index.no_such_record()),
            steps => Ok(steps),
        }
    }
}

impl Observer for Journey {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.index.names.observe(event);
        if let Event::Appended(appended) = event {
            self.index.appended(appended);
        }
        match &mut self.deferred {
            Some(deferred) => deferred.push(Observed::Event(at, node, event.clone())),
            None => self.tracker.event(at, node, event),
        }
    }

    fn entry(&mut self, entry: &Entry) {
        if let What::SendInvoked(sent) = &entry.what {
            self.index.last_uid = self.index.last_uid.max(Some(sent.uid));
            if let RecordSelector::Key(_) = self.index.selector {
                self.index.keys.extend(sent.key.clone());
            }
        }
        match &mut self.deferred {
            Some(deferred) => deferred.push(Observed::Entry(entry.clone())),
            None => self.tracker.entry(entry),
        }
    }

    fn segments(&mut self, node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]) {
        match &mut self.deferred {
            Some(deferred) => deferred.push(Observed::Segments(node, segments.to_vec())),
            None => self.tracker.segments(node, segments),
        }
    }
}

impl RecordSelector {
    /// The selected offset, if this is an offset selector for partition `id`.
    fn offset_in(&self, id: TopicPartition, names: &KnownNames) -> Option<Offset> {
        let RecordSelector::Offset {
            topic,
            partition,
            offset,
        } = self
        else {
            return None;
        };
        (names.partition(id) == format!("{topic}/{partition}")).then_some(Offset(*offset))
    }
}

impl Index {
    fn appended(&mut self, Appended { partition, batch, .. }: &Appended) {
        let Some(selected) = self.selector.offset_in(*partition, &self.names) else {
            return;
        };
        self.last_offset = self.last_offset.max(Some(batch.last_offset()));
        if (batch.base_offset()..batch.next_offset()).contains(&selected) && !self.names.is_internal(*partition) {
            let found = uids(batch).into_iter().find(|(offset, _)| *offset == selected);
            self.at_offset.extend(found.map(|(_, uid)| uid));
        }
    }

    fn no_such_record(&self) -> NoSuchRecord {
        let (what, hint) = match &self.selector {
            RecordSelector::Key(key) => {
                let keys: Vec<String> = self.keys.iter().map(|key| describe::key(key)).collect();
                let hint = match (nearest(key, keys.iter().map(String::as_str)), keys.first()) {
                    (Some(near), _) => format!("did you mean `key:{near}`?"),
                    (None, Some(first)) => {
                        format!("it has {}, such as `key:{first}`", counted(keys.len() as u64, "key"))
                    }
                    (None, None) => "no record has a key".to_owned(),
                };
                (format!("has the key `{key}`"), hint)
            }
            RecordSelector::Uid(uid) => (
                format!("has the uid {uid}"),
                match self.last_uid {
                    Some(last) => format!("uids go from 1 to {}", last.0),
                    None => "no record was sent".to_owned(),
                },
            ),
            RecordSelector::Offset {
                topic,
                partition,
                offset,
            } => (
                format!("was written at offset {offset} of {topic}/{partition}"),
                match self.last_offset {
                    Some(last) => format!("the highest offset written to {topic}/{partition} is {last}"),
                    None => format!("nothing was written to {topic}/{partition}"),
                },
            ),
        };
        NoSuchRecord { what, hint: Some(hint) }
    }
}

impl KnownNames {
    fn observe(&mut self, event: &Event) {
        if let Event::TopicCreated(created) = event {
            self.topics.insert(created.topic, created.name.clone());
        }
    }

    /// Whether brokers write the partition themselves, so that its records have no uid.
    fn is_internal(&self, partition: TopicPartition) -> bool {
        let name = self.topics.get(&partition.topic);
        partition == TopicPartition::CLUSTER_METADATA || name.is_some_and(TopicName::is_internal)
    }
}

impl Names for KnownNames {
    fn node(&self, node: NodeId) -> String {
        self.nodes.get(&node).cloned().unwrap_or_else(|| format!("node {node}"))
    }

    fn topic(&self, topic: TopicId) -> Option<TopicName> {
        self.topics.get(&topic).cloned()
    }

    fn member(&self, _: &MemberId) -> Option<NodeId> {
        None
    }
}
