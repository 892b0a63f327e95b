//! Tracks each reader's position in each partition, as its clients report it.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::sorted::IndexedMap;
use broker_core::types::{GroupId, NodeId, Offset, TopicId, TopicPartition};
use sim_events::history::{Decision, TransactionStep, What};

type Offsets = Vec<(TopicPartition, Offset)>;

/// The committed offsets of groups, and the positions of consumers that have no group.
#[derive(Default)]
pub(super) struct Positions {
    offsets: IndexedMap<(NodeId, TopicPartition), Offset>,
    /// The first client of each group to commit. All of the group's offsets are stored under that client, so that a
    /// partition keeps one series when a rebalance moves it.
    first_committers: BTreeMap<GroupId, NodeId>,
    without_group: BTreeSet<NodeId>,
    /// The offsets in each producer's open transaction.
    pending: BTreeMap<NodeId, Vec<(GroupId, Offsets)>>,
}

impl Positions {
    pub fn observe(&mut self, node: NodeId, what: &What) {
        match what {
            What::ConsumerOpened(config) if config.group_id.is_none() => _ = self.without_group.insert(node),
            What::Polled(records) if self.without_group.contains(&node) => {
                let runs = records.chunk_by(|one, next| one.partition == next.partition);
                for last in runs.filter_map(<[_]>::last) {
                    self.offsets.insert((node, last.partition), last.offset.plus(1));
                }
            }
            What::CommitEnded(commit) if commit.error.is_ok() => self.commit(node, &commit.group, &commit.offsets),
            What::Transaction(transaction) => match &transaction.step {
                TransactionStep::Begun(..) => _ = self.pending.remove(&node),
                TransactionStep::OffsetsSent(_, group, offsets) => {
                    let pending = self.pending.entry(node).or_default();
                    pending.push((group.clone(), offsets.clone()));
                }
                TransactionStep::Ended(_, Decision::Commit, error) if error.is_ok() => {
                    for (group, offsets) in self.pending.remove(&node).unwrap_or_default() {
                        self.commit(node, &group, &offsets);
                    }
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn commit(&mut self, node: NodeId, group: &GroupId, offsets: &[(TopicPartition, Offset)]) {
        let first = *self.first_committers.entry(group.clone()).or_insert(node);
        for (partition, offset) in offsets {
            self.offsets.insert((first, *partition), *offset);
        }
    }

    /// Resets a deleted topic's offsets, so that a new topic of the same name does not inherit them.
    pub fn reset(&mut self, topic: TopicId) {
        for (_, offset) in self.offsets.iter_mut().filter(|((_, id), _)| id.topic == topic) {
            *offset = Offset::ZERO;
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (NodeId, TopicPartition, Offset)> {
        let offsets = self.offsets.iter();
        offsets.map(|(&(node, partition), &offset)| (node, partition, offset))
    }
}
