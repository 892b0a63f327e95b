//! The copies of records that applications forward to retry and dead-letter topics.
//!
//! A copy belongs to the group whose member made it, even if other groups read its topic.

use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset, TopicPartition};

use super::work::Flags;
use crate::history::{At, Entry, Hop, Uid};
use crate::model::Model;
use crate::model::nodes::Nodes;
use crate::model::witness::Line;

#[derive(Default)]
pub(crate) struct Copies {
    all: SortedMap<Uid, Copied>,
    /// What happened to each group's copies of each original record.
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
    /// Where the original record was read.
    pub origin: (TopicPartition, Offset),
}

impl Copied {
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

    /// The original of a record that was read at `location`, and where that was read. Most records are their own.
    pub fn original(&self, uid: Uid, location: (TopicPartition, Offset)) -> (Uid, (TopicPartition, Offset)) {
        self.get(uid)
            .map_or((uid, location), |copy| (copy.hop.origin, copy.origin))
    }

    /// What happened to a group's copies of an original record.
    pub fn flags(&self, group: usize, original: Uid) -> Flags {
        self.flags.get(&(group, original)).copied().unwrap_or_default()
    }

    /// A group finished a record, which counts if it is a copy that the group made.
    pub(super) fn finished(&mut self, group: usize, uid: Uid, flags: Flags) {
        if let Some(copy) = self.all.get(&uid).filter(|copy| copy.group == Some(group)) {
            self.flags.entry((group, copy.hop.origin)).or_default().add(flags);
        }
    }
}

impl Model {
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
        let read = self.find(from).and_then(|from| from.ledger.at(offset)?.uid);
        let copy = Copied {
            uid,
            hop: hop.clone(),
            by: (entry.process, entry.incarnation),
            at: entry.at,
            group: group.map(|group| group.index),
            attempt: group.and_then(attempt_in),
            origin: read.map_or(hop.from, |read| groups.copies.original(read, hop.from).1),
        };
        self.groups.copies.all.insert(uid, copy);
    }
}
