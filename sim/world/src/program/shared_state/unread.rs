//! Readers that start with the trial read each partition from the beginning, whatever their reset policy, until they
//! have a position in it. This module tracks the partitions to which that still applies.

use std::collections::BTreeSet;

use broker_core::types::{GroupId, PartitionIndex, TopicName};

use super::SharedState;
use crate::program::client::ClientMachine;

type Partition = (TopicName, PartitionIndex);

/// The consumers or workers of one scenario table, and the partitions in which they have no position yet.
pub(crate) struct Unread {
    pub(crate) group: Option<GroupId>,
    pub(crate) commits: bool,
    /// The readers' consumers, as client indexes.
    pub(crate) clients: Vec<usize>,
    pub(crate) partitions: BTreeSet<Partition>,
}

impl SharedState {
    /// Tells a new consumer its unread partitions.
    pub(super) fn show_unread(&mut self, client: usize) {
        if let Some(ClientMachine::Consumer(consumer)) = &mut self.clients[client].machine
            && let Some(readers) = self.unread.iter().find(|readers| readers.clients.contains(&client))
        {
            consumer.unread_partitions().clone_from(&readers.partitions);
        }
    }

    /// Records that the selected readers now have a position in `partition`.
    pub(crate) fn mark_read(&mut self, partition: &Partition, is_selected: impl Fn(&Unread) -> bool) {
        for readers in &mut self.unread {
            if is_selected(readers) && readers.partitions.remove(partition) {
                for client in &readers.clients {
                    if let Some(ClientMachine::Consumer(consumer)) = &mut self.clients[*client].machine {
                        consumer.unread_partitions().remove(partition);
                    }
                }
            }
        }
        self.unread.retain(|readers| !readers.partitions.is_empty());
    }

    /// Applies the normal reset policy to a deleted topic from now on, since Kafka deletes its committed offsets too.
    pub(crate) fn mark_deleted(&mut self, topic: &TopicName) {
        let partitions = self.unread.iter().flat_map(|readers| &readers.partitions);
        for partition in Vec::from_iter(partitions.filter(|(name, _)| name == topic).cloned()) {
            self.mark_read(&partition, |_| true);
        }
    }
}
