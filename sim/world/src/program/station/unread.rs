//! The partitions in which readers that start with the trial still begin at the start of the log.

use std::collections::BTreeSet;

use broker_core::types::{GroupId, PartitionIndex, TopicName};

use super::Station;
use crate::program::client::ClientMachine;

type Partition = (TopicName, PartitionIndex);

/// The consumers or workers of one table, while they have such partitions.
pub(crate) struct Unread {
    pub(crate) group: Option<GroupId>,
    pub(crate) commits: bool,
    /// Their consumers, by the places of their endpoints in the cast.
    pub(crate) clients: Vec<usize>,
    pub(crate) partitions: BTreeSet<Partition>,
}

impl Station {
    /// Tells a new consumer its unread partitions.
    pub(super) fn show_unread(&mut self, client: usize) {
        if let Some(ClientMachine::Consumer(consumer)) = &mut self.clients[client].machine
            && let Some(readers) = self.unread.iter().find(|readers| readers.clients.contains(&client))
        {
            consumer.unread_partitions().clone_from(&readers.partitions);
        }
    }

    /// The selected readers have a position in a partition.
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

    /// Kafka deletes the committed offsets of a topic with it.
    pub(crate) fn mark_deleted(&mut self, topic: &TopicName) {
        let partitions = self.unread.iter().flat_map(|readers| &readers.partitions);
        for partition in Vec::from_iter(partitions.filter(|(name, _)| name == topic).cloned()) {
            self.mark_read(&partition, |_| true);
        }
    }
}
