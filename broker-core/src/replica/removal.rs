//! Stops a replica that was reassigned to another broker, and deletes its files (Kafka's `ReplicaManager.applyDelta`).

use crate::machine::Context;
use crate::protocol::ErrorCode;
use crate::replica::Replicas;
use crate::replica::partition::Partition;
use crate::trace::{self, Event};
use crate::types::TopicPartition;

impl Replicas {
    /// The partition exists, and this broker is not among its replicas. It may have been, in this run or an earlier one.
    pub(crate) fn remove(&mut self, ctx: &mut Context<'_>, id: TopicPartition) {
        self.elsewhere.get_or_insert_with(id, || ());
        let partition = self.partitions.get(&id);
        let is_kept = |partition: &Partition| self.quirks.cancel_keeps_log && !partition.isr().contains(&self.own.id);
        if partition.is_some_and(is_kept) || partition.is_none() && !self.found.contains_key(&id) {
            return;
        }
        ctx.out
            .trace(Event::ReplicaRemoved(trace::ReplicaRemoved { partition: id }));
        // The partition may come back with a new log while the disk still works on the old one.
        self.stop_cleaning(ctx, id);
        self.reads.orphan(id);
        self.delete(ctx, id, ErrorCode::NotLeaderOrFollower);
        self.keep_as_stray(ctx, id);
        self.answer_deletions(ctx);
        self.correct_checkpoint(ctx.now);
        // A broker without partitions has no timer for that.
        if self.partitions.is_empty() {
            self.write_checkpoint(ctx);
        }
        self.settle(ctx);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::config::{BrokerConfig, Quirks, TopicConfig};
    use crate::disk::{DiskOp, FileName};
    use crate::machine::{Instant, Now, Outbox, Output};
    use crate::random::Random;
    use crate::replica::PartitionState;
    use crate::sorted::SortedMap;
    use crate::types::{LeaderEpoch, NodeId, PartitionEpoch, TopicId};

    #[test]
    fn removing_the_last_replica_empties_the_checkpoint() {
        let (now, broker, id) = (Instant(0), NodeId(1), TopicPartition::new(TopicId(100), 0));
        let (mut rng, mut out) = (Random::new(1, "removal"), Outbox::default());
        let (config, quirks) = (BrokerConfig::default(), Quirks::default());
        let mut replicas = Replicas::new(now, &mut rng, broker, &config, quirks, SortedMap::new(), &Bytes::new());
        let state = PartitionState {
            replicas: [broker].into(),
            isr: [broker].into(),
            leader: Some(broker),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
        };
        let ctx = &mut Context::new(Now::at(now), &mut rng, &mut out);
        replicas.apply(ctx, id, &TopicConfig::default(), state);
        replicas.remove(ctx, id);

        let written = core::iter::from_fn(|| out.poll()).find_map(|output| match output {
            Output::Disk {
                what: DiskOp::Replace { file, bytes },
                ..
            } => (file == FileName::HighWatermarkCheckpoint).then_some(bytes),
            _ => None,
        });
        assert_eq!(written, Some(Bytes::new()));
    }
}
