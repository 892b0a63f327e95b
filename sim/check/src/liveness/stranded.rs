//! Finds the waits that cannot end because a weakness of Kafka keeps a partition from recovering.

use broker_core::types::{GroupId, NodeId, TopicPartition};

use super::settling::Settling;
use super::wait::{Wait, WaitTarget};
use crate::model::Partition;
use crate::model::transactions::ids::{Id, Write, is_unfinished};

impl Settling<'_> {
    /// Whether a wait depends on a [stranded](Partition::is_stranded) partition.
    pub(super) fn is_stranded(self, wait: &Wait) -> bool {
        let model = self.model;
        match &wait.target {
            WaitTarget::Quorum | WaitTarget::Node(_) => false,
            WaitTarget::Partition(index) => model.partitions[*index].is_stranded(),
            WaitTarget::Reader(index) => self.blocks_readers(&model.partitions[*index]),
            WaitTarget::Transaction(id) => self.blocks_transactions(&model.transactions.ids[id]),
            WaitTarget::Group(id, partition) => self.blocks_group(id, *partition),
            WaitTarget::Send(index) => {
                let send = model.sends.sends.at(*index);
                model.is_topic_stranded(&model.sends.topic(send).0)
                    || self.blocks_program(model.sends.nodes[send.program as usize])
            }
        }
    }

    /// Whether a stranded partition blocks this transactional id. A transaction needs its coordinator's log, and a
    /// leader for each of its records and markers.
    fn blocks_transactions(self, id: &Id) -> bool {
        let log = &self.model.partitions[id.log];
        let entry = id.current(log).and_then(Write::entry);
        let unfinished = entry.into_iter().filter(|entry| is_unfinished(entry.phase));
        let partitions = unfinished.flat_map(|entry| &entry.partitions);
        let mut begun = self.model.transactions.begun.values();
        let last = begun.rfind(|transaction| transaction.id == id.name);
        log.is_stranded()
            || last.is_some_and(|transaction| self.model.sends_to_stranded(transaction))
            || partitions
                .filter_map(|id| self.model.find(*id))
                .any(Partition::is_stranded)
    }

    /// Whether a partition's readers are blocked: it is stranded, or a blocked transaction holds back its last stable
    /// offset.
    fn blocks_readers(self, partition: &Partition) -> bool {
        let open = partition.committed_log.transactions.open();
        let mut owners = open.filter_map(|span| self.model.transactions.owner(span.producer));
        partition.is_stranded() || owners.any(|id| self.blocks_transactions(id))
    }

    /// Whether the program on `node` uses a transactional id that is blocked.
    fn blocks_program(self, node: NodeId) -> bool {
        let transactions = &self.model.transactions;
        let mut begun = transactions.begun.values();
        let last = begun.rfind(|transaction| self.model.groups.workers.is_one_program(transaction.node, node));
        let id = last.and_then(|transaction| transactions.ids.get(&transaction.id));
        id.is_some_and(|id| self.blocks_transactions(id))
    }

    fn blocks_group(self, id: &GroupId, partition: Option<TopicPartition>) -> bool {
        let model = self.model;
        let log = model.groups.named(&id.0).and_then(|group| group.log(model));
        let share = partition.and_then(|partition| model.shares.find(id, partition));
        let state_log = share.and_then(|share| model.find(share.state_log?));
        let mut needed = log
            .into_iter()
            .chain(state_log)
            .chain(partition.and_then(|id| model.find(id)));
        let mut members = model.wire.clients.members(self.nodes, id);
        let mut outputs = model.groups.workers.of_group(id).flat_map(|workers| workers.outputs());
        outputs.any(|topic| model.is_topic_stranded(topic))
            || needed.any(|partition| self.blocks_readers(partition))
            || members.any(|(node, _)| self.blocks_program(node))
    }
}
