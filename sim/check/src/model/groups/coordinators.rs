//! Which nodes coordinate each partition of the offsets topic.

use broker_core::config::BrokerConfig;
use broker_core::sorted::IndexedMap;
use broker_core::types::{GroupId, LeaderEpoch, NodeId, PartitionIndex};

use crate::model::Context;

pub(crate) struct Coordinators {
    partitions: u32,
    running: IndexedMap<(NodeId, PartitionIndex), Running>,
    /// The newest epoch in which each partition was loaded.
    newest: IndexedMap<PartitionIndex, LeaderEpoch>,
    pub(super) terms: u32,
}

/// The period from a coordinator's loading of an offsets partition until it loses that partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Term {
    /// A sequence number across all terms, starting at 1.
    pub number: u32,
    pub node: NodeId,
    pub leader_epoch: LeaderEpoch,
    /// Whether no other coordinator has taken over since.
    pub is_newest: bool,
}

struct Running {
    number: u32,
    leader_epoch: LeaderEpoch,
    is_loaded: bool,
    incarnation: usize,
}

impl Coordinators {
    pub(super) fn new(config: &BrokerConfig) -> Coordinators {
        Coordinators {
            partitions: config.offsets_topic_num_partitions.max(1),
            running: IndexedMap::new(),
            newest: IndexedMap::new(),
            terms: 0,
        }
    }

    /// The partition of the offsets topic that stores a group: the absolute value of Java's hash of its id, modulo the
    /// number of partitions.
    pub fn partition_of(&self, group: &GroupId) -> PartitionIndex {
        let units = group.0.encode_utf16();
        let hash = units.fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
        PartitionIndex((hash.checked_abs().unwrap_or(0).unsigned_abs() % self.partitions) as i32)
    }

    /// The term of `context.node`, if it has loaded the partition.
    pub fn term(&self, ctx: &Context<'_>, partition: PartitionIndex) -> Option<Term> {
        let running = self.running(ctx, partition).filter(|running| running.is_loaded)?;
        Some(Term {
            number: running.number,
            node: ctx.node,
            leader_epoch: running.leader_epoch,
            is_newest: self.newest.get(&partition) <= Some(&running.leader_epoch),
        })
    }

    /// Whether `context.node` is loading the partition.
    pub fn is_loading(&self, ctx: &Context<'_>, partition: PartitionIndex) -> bool {
        self.running(ctx, partition).is_some_and(|running| !running.is_loaded)
    }

    fn running(&self, ctx: &Context<'_>, partition: PartitionIndex) -> Option<&Running> {
        let running = self.running.get(&(ctx.node, partition))?;
        (running.incarnation == ctx.nodes.incarnation(ctx.node)).then_some(running)
    }

    /// Records that `context.node` started loading a partition or, if `is_loaded`, finished.
    pub fn load(&mut self, ctx: &Context<'_>, partition: PartitionIndex, leader_epoch: LeaderEpoch, is_loaded: bool) {
        let started = self.running(ctx, partition);
        let started = started.filter(|running| is_loaded && running.leader_epoch == leader_epoch);
        let number = started.map_or(self.terms + 1, |running| running.number);
        self.terms = self.terms.max(number);
        let incarnation = ctx.nodes.incarnation(ctx.node);
        self.running.insert(
            (ctx.node, partition),
            Running {
                number,
                leader_epoch,
                is_loaded,
                incarnation,
            },
        );
        if is_loaded {
            let newest = self.newest.entry(partition).or_insert(leader_epoch);
            *newest = leader_epoch.max(*newest);
        }
    }

    pub fn unload(&mut self, node: NodeId, partition: PartitionIndex) {
        self.running.remove(&(node, partition));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_belong_to_the_partitions_of_kafka() {
        let coordinators = Coordinators::new(&BrokerConfig::default());
        let groups = ["group", "my-group", "console-consumer-1", "test", "benchGroup"];
        let partitions = groups.map(|group| coordinators.partition_of(&group.into()).0);
        assert_eq!(partitions, [47, 12, 24, 48, 29]);
    }
}
