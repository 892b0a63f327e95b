//! The topics that records were sent to, and the records that wait for their metadata.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::machine::Instant;
use crate::protocol::ErrorCode;
use crate::sorted::SortedMap;
use crate::types::{TopicId, TopicName};

use super::partitioner::{RoundRobin, StickyPartitioner};
use super::{ProducerRecord, SendId};

/// A record whose partition is not known yet.
pub(super) struct Parked {
    pub id: SendId,
    pub record: ProducerRecord,
    /// When the record fails with `error`.
    pub expires: Instant,
    pub error: ErrorCode,
    /// The bytes of `buffer.memory` that the record takes.
    pub charged: u64,
}

/// All topics of a producer, by index.
#[derive(Default)]
pub(super) struct Topics {
    by_name: SortedMap<TopicName, usize>,
    topics: Vec<Topic>,
    /// The total number of parked records.
    parked: usize,
}

struct Topic {
    name: TopicName,
    /// The latest known topic id.
    id: Option<TopicId>,
    /// The accumulator index of each partition. Empty until the metadata is known.
    partitions: Vec<usize>,
    sticky: StickyPartitioner,
    round_robin: RoundRobin,
    /// In send order, which is also the order of expiry.
    parked: VecDeque<Parked>,
    /// Whether the application flushed while records were parked.
    is_flushed: bool,
}

impl Topics {
    /// The index of a topic, which is added if it is new.
    pub fn index(&mut self, name: &TopicName) -> usize {
        if let Some(index) = self.by_name.get(name) {
            return *index;
        }
        self.topics.push(Topic {
            name: name.clone(),
            id: None,
            partitions: Vec::new(),
            sticky: StickyPartitioner::default(),
            round_robin: RoundRobin::default(),
            parked: VecDeque::new(),
            is_flushed: false,
        });
        self.by_name.insert(name.clone(), self.topics.len() - 1);
        self.topics.len() - 1
    }

    pub fn len(&self) -> usize {
        self.topics.len()
    }

    pub fn name(&self, topic: usize) -> &TopicName {
        &self.topics[topic].name
    }

    /// The accumulator index of each of the topic's partitions. Empty until the metadata is known.
    pub fn partitions(&self, topic: usize) -> &[usize] {
        &self.topics[topic].partitions
    }

    /// Sets a topic's id. Returns the previous id if it differs, which means that the topic was recreated.
    pub fn set_id(&mut self, topic: usize, id: TopicId) -> Option<TopicId> {
        self.topics[topic].id.replace(id).filter(|old| *old != id)
    }

    pub fn set_partitions(&mut self, topic: usize, partitions: Vec<usize>) {
        self.topics[topic].partitions = partitions;
    }

    /// The topic's sticky partitioner, with the accumulator indexes of its partitions.
    pub fn sticky(&mut self, topic: usize) -> (&mut StickyPartitioner, &[usize]) {
        let topic = &mut self.topics[topic];
        (&mut topic.sticky, &topic.partitions)
    }

    /// The topic's round-robin partitioner, with the accumulator indexes of its partitions.
    pub fn round_robin(&mut self, topic: usize) -> (&mut RoundRobin, &[usize]) {
        let topic = &mut self.topics[topic];
        (&mut topic.round_robin, &topic.partitions)
    }

    pub fn park(&mut self, topic: usize, parked: Parked) {
        self.topics[topic].parked.push_back(parked);
        self.parked += 1;
    }

    /// Marks the parked records as flushed, so that they do not linger once they can be sent.
    pub fn flush_parked(&mut self) {
        if self.parked > 0 {
            for topic in &mut self.topics {
                topic.is_flushed = !topic.parked.is_empty();
            }
        }
    }

    /// Removes all parked records of a topic. Also returns whether they were flushed.
    pub fn take_parked(&mut self, topic: usize) -> (VecDeque<Parked>, bool) {
        let topic = &mut self.topics[topic];
        self.parked -= topic.parked.len();
        (
            core::mem::take(&mut topic.parked),
            core::mem::take(&mut topic.is_flushed),
        )
    }

    /// Removes a parked record that has expired.
    pub fn take_expired(&mut self, now: Instant) -> Option<Parked> {
        if self.parked == 0 {
            return None;
        }
        let is_overdue = |topic: &&mut Topic| topic.parked.front().is_some_and(|parked| parked.expires <= now);
        let topic = self.topics.iter_mut().find(is_overdue)?;
        self.parked -= 1;
        topic.parked.pop_front()
    }

    /// When the next parked record expires.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        if self.parked == 0 {
            return None;
        }
        let first = |topic: &Topic| topic.parked.front().map(|parked| parked.expires);
        self.topics.iter().filter_map(first).min()
    }
}
