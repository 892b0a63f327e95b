//! Which process received and committed which records, and how each process ended. It explains the findings of
//! pipelines.

use core::ops::Range;
use std::collections::BTreeMap;

use broker_core::protocol::Request;
use broker_core::types::{NodeId, Offset, TopicPartition};

use crate::history::{At, Environment};

#[derive(Default)]
pub(crate) struct Handling {
    deliveries: BTreeMap<TopicPartition, Vec<(At, NodeId, Range<Offset>)>>,
    /// Who first asked to commit each offset, and when.
    commits: BTreeMap<(TopicPartition, Offset), (At, NodeId)>,
    interruptions: Vec<Interruption>,
}

/// A process ended or was paused.
#[derive(Clone, Copy)]
pub(crate) struct Interruption {
    pub at: At,
    pub node: NodeId,
    /// As in "billing/1 was killed".
    pub how: &'static str,
}

impl Handling {
    /// Who received a record, and when, the earliest first.
    pub fn deliveries(&self, partition: TopicPartition, offset: Offset) -> impl Iterator<Item = (At, NodeId)> {
        let all = self.deliveries.get(&partition).into_iter().flatten();
        all.filter(move |(.., offsets)| offsets.contains(&offset))
            .map(|(at, node, _)| (*at, *node))
    }

    pub fn committer(&self, partition: TopicPartition, offset: Offset) -> Option<(At, NodeId)> {
        self.commits.get(&(partition, offset)).copied()
    }

    /// The interruptions after a moment, the earliest first.
    pub fn interruptions(&self, after: At) -> impl Iterator<Item = &Interruption> {
        self.interruptions
            .iter()
            .filter(move |interruption| interruption.at > after)
    }

    pub(super) fn delivered(&mut self, at: At, node: NodeId, partition: TopicPartition, offsets: Range<Offset>) {
        self.deliveries.entry(partition).or_default().push((at, node, offsets));
    }

    pub(super) fn asked(&mut self, at: At, node: NodeId, request: &Request) {
        let offsets = match request {
            Request::OffsetCommit(body) => &body.partitions,
            Request::TxnOffsetCommit(body) => &body.partitions,
            _ => return,
        };
        for (partition, committed) in offsets {
            self.commits.entry((*partition, committed.offset)).or_insert((at, node));
        }
    }

    pub(super) fn environment_changed(&mut self, at: At, node: NodeId, event: &Environment) {
        let how = match event {
            Environment::Killed | Environment::PowerLost { .. } => "was killed",
            Environment::Ended => "shut down",
            Environment::Failed(_) => "exited with an error",
            Environment::Paused => "was paused",
            _ => return,
        };
        self.interruptions.push(Interruption { at, node, how });
    }
}
