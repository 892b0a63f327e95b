//! The copies of records that applications forward to retry and dead-letter topics.
//!
//! A copy belongs to the group whose member made it. For that group, a retry copy stands for the original record. A
//! dead letter, or another group's retry, is an ordinary input.

use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, Entry, Hop, SimTime, Uid};

use super::work::Flags;
use crate::model::Model;
use crate::model::nodes::Nodes;
use crate::model::sends::Send;
use crate::model::witness::Line;

#[derive(Default)]
pub(crate) struct Copies {
    all: SortedMap<Uid, RecordCopy>,
    /// The processing flags of retries, by group index and original input.
    flags: SortedMap<(usize, Uid), Flags>,
}

pub(crate) struct RecordCopy {
    pub uid: Uid,
    /// The forwarding metadata in the copy's headers.
    pub hop: Hop,
    /// The node and incarnation of the sending process.
    pub by: (NodeId, u32),
    pub at: At,
    pub group: Option<usize>,
    /// The processing attempt in which the sender forwarded the record.
    pub attempt: Option<u32>,
    /// The record that the group originally read. Equal to the origin in the headers, unless that record was itself a
    /// copy.
    pub input: Uid,
    /// Where the input was read.
    pub input_location: (TopicPartition, Offset),
}

impl RecordCopy {
    /// Whether this is a retry made by `group`, and so stands for the original input when that group reads it.
    pub fn is_retry_of(&self, group: usize) -> bool {
        self.group == Some(group) && !self.hop.dead_letter
    }

    /// A witness line for the send of this copy.
    pub fn line(&self, nodes: &Nodes) -> Line {
        let (sender, hop) = (nodes.named(self.by.0), &self.hop);
        let topic = if hop.dead_letter { "dead-letter" } else { "retry" };
        let (origin, uid, attempt) = (hop.origin.0, self.uid.0, hop.attempts);
        let text = format!("{sender} forwarded uid {origin} to the {topic} topic as uid {uid} after attempt {attempt}");
        Line { at: self.at, text }
    }
}

impl Copies {
    pub fn all(&self) -> impl Iterator<Item = &RecordCopy> {
        self.all.values()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    #[inline]
    pub fn get(&self, uid: Uid) -> Option<&RecordCopy> {
        self.all.get(&uid)
    }

    /// The input that a record stands for when a group reads it at `location`, and where the group read that input.
    #[inline]
    pub fn input(&self, group: usize, uid: Uid, location: (TopicPartition, Offset)) -> (Uid, (TopicPartition, Offset)) {
        match self.get(uid) {
            Some(copy) if copy.is_retry_of(group) => (copy.input, copy.input_location),
            _ => (uid, location),
        }
    }

    /// The combined processing flags of a group's retries of an input.
    pub fn flags(&self, group: usize, input: Uid) -> Flags {
        self.flags.get(&(group, input)).copied().unwrap_or_default()
    }

    /// Records that a group finished a record. Does nothing unless the record is one of the group's retries.
    pub(super) fn finished(&mut self, group: usize, uid: Uid, flags: Flags) {
        if let Some(copy) = self.all.get(&uid).filter(|copy| copy.is_retry_of(group)) {
            self.flags.entry((group, copy.input)).or_default().add(flags);
        }
    }
}

impl Model {
    /// When the record of a send was scheduled to be sent. A retry inherits the time of its original.
    #[inline]
    pub(crate) fn due(&self, send: Send) -> SimTime {
        let retry = self.groups.copies.get(send.uid).filter(|copy| !copy.hop.dead_letter);
        let original = retry.and_then(|retry| self.sends.find(retry.input));
        self.sends.offered(original.unwrap_or(send))
    }

    pub(crate) fn copy_sent(&mut self, entry: &Entry, uid: Uid, hop: &Hop) {
        let (groups, (from, offset)) = (&self.groups, hop.from);
        let attempt_in = |group: &super::Group| {
            let state = group.work.of(from)?.state(offset)?;
            groups
                .workers
                .is_one_program(state.node, entry.process)
                .then_some(state.attempt)
        };
        let group = match groups.workers.of(entry.process) {
            Some(workers) => groups.named(&workers.group),
            // For a user's program, take the group in which it is processing the record, or else the first group that
            // read the partition.
            None => (groups.list.iter().find(|group| attempt_in(group).is_some()))
                .or_else(|| groups.list.iter().find(|group| group.work.of(from).is_some())),
        };
        // After data loss, the offset may hold a different record from the one that was read.
        let records = self
            .find(from)
            .into_iter()
            .flat_map(|log| log.committed_log.ever_at(offset));
        let source = records
            .filter_map(|(record, _)| groups.copies.get(record.uid?))
            .find(|source| source.hop.origin == hop.origin);
        let (input, input_location) = match source.zip(group) {
            Some((source, group)) => groups.copies.input(group.index, source.uid, hop.from),
            None => (hop.origin, hop.from),
        };
        let copy = RecordCopy {
            uid,
            hop: hop.clone(),
            by: (entry.process, entry.incarnation),
            at: entry.at,
            group: group.map(|group| group.index),
            attempt: group.and_then(attempt_in),
            input,
            input_location,
        };
        self.groups.copies.all.insert(uid, copy);
    }
}
