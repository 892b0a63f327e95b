//! The copies of records that applications forward to retry and dead-letter topics.
//!
//! A copy belongs to the group whose member made it. For that group, a retry stands for the record that it first read.
//! A dead letter, or another group's retry, is an input like any other record.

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
    all: SortedMap<Uid, Copied>,
    /// What happened to each group's retries of each input.
    flags: SortedMap<(usize, Uid), Flags>,
}

pub(crate) struct Copied {
    pub uid: Uid,
    /// What its headers say.
    pub hop: Hop,
    /// The node and the run of the process that sent it.
    pub by: (NodeId, u32),
    pub at: At,
    pub group: Option<usize>,
    /// The attempt that its sender was at.
    pub attempt: Option<u32>,
    /// The record that its group first read. That is the origin in the headers, unless it was a copy itself.
    pub input: Uid,
    /// Where the input was read.
    pub input_location: (TopicPartition, Offset),
}

impl Copied {
    /// Whether it stands for its input when this group reads it.
    pub fn is_retry_of(&self, group: usize) -> bool {
        self.group == Some(group) && !self.hop.dead_letter
    }

    /// Its send, as a witness line.
    pub fn line(&self, nodes: &Nodes) -> Line {
        let (sender, hop) = (nodes.named(self.by.0), &self.hop);
        let topic = if hop.dead_letter { "dead-letter" } else { "retry" };
        let (origin, uid, attempt) = (hop.origin.0, self.uid.0, hop.attempts);
        let text = format!("{sender} forwarded uid {origin} to the {topic} topic as uid {uid} after attempt {attempt}");
        Line { at: self.at, text }
    }
}

impl Copies {
    pub fn all(&self) -> impl Iterator<Item = &Copied> {
        self.all.values()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    #[inline]
    pub fn get(&self, uid: Uid) -> Option<&Copied> {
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

    /// What happened to a group's retries of an input.
    pub fn flags(&self, group: usize, input: Uid) -> Flags {
        self.flags.get(&(group, input)).copied().unwrap_or_default()
    }

    /// A group finished a record, which counts if it is one of the group's retries.
    pub(super) fn finished(&mut self, group: usize, uid: Uid, flags: Flags) {
        if let Some(copy) = self.all.get(&uid).filter(|copy| copy.is_retry_of(group)) {
            self.flags.entry((group, copy.input)).or_default().add(flags);
        }
    }
}

impl Model {
    /// When the record of a send was due. For a retry, that is when its original was.
    #[inline]
    pub(crate) fn due(&self, send: Send) -> SimTime {
        let retry = self.groups.copies.get(send.uid).filter(|copy| !copy.hop.dead_letter);
        let original = retry.and_then(|retry| self.sends.find(retry.input));
        self.sends.offered(original.unwrap_or(send))
    }

    pub(crate) fn copy_sent(&mut self, entry: &Entry, uid: Uid, hop: &Hop) {
        let (groups, (from, offset)) = (&self.groups, hop.from);
        let attempt_in = |group: &super::Group| {
            let mark = group.work.of(from)?.mark(offset)?;
            groups
                .workers
                .is_one_program(mark.node, entry.process)
                .then_some(mark.attempt)
        };
        let group = match groups.workers.of(entry.process) {
            Some(workers) => groups.named(&workers.group),
            // A user's program: the group in which it processes the record, or else the first that read the partition.
            None => (groups.list.iter().find(|group| attempt_in(group).is_some()))
                .or_else(|| groups.list.iter().find(|group| group.work.of(from).is_some())),
        };
        // After a loss, the offset may hold another record than the one that was read.
        let records = self.find(from).into_iter().flat_map(|log| log.ledger.ever_at(offset));
        let source = records
            .filter_map(|(record, _)| groups.copies.get(record.uid?))
            .find(|source| source.hop.origin == hop.origin);
        let (input, input_location) = match source.zip(group) {
            Some((source, group)) => groups.copies.input(group.index, source.uid, hop.from),
            None => (hop.origin, hop.from),
        };
        let copy = Copied {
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
