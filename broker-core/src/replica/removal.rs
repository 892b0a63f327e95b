//! Stops a replica that was reassigned to another broker, and deletes its files (Kafka's `ReplicaManager.applyDelta`).

use crate::machine::Context;
use crate::protocol::ErrorCode;
use crate::replica::Replicas;
use crate::replica::partition::Partition;
use crate::trace::{self, Event};
use crate::types::TopicPartition;

impl Replicas {
    /// Handles an existing partition that is not assigned to this broker. Removes any replica left from this run or an
    /// earlier one.
    pub(crate) fn remove(&mut self, ctx: &mut Context<'_>, id: TopicPartition) {
        self.elsewhere.get_or_insert_with(id, || ());
        let partition = self.partitions.get(&id);
        let is_kept = |partition: &Partition| self.quirks.cancel_keeps_log && !partition.isr().contains(&self.local.id);
        if partition.is_some_and(is_kept) || partition.is_none() && !self.found.contains_key(&id) {
            return;
        }
        ctx.out
            .trace(Event::ReplicaRemoved(trace::ReplicaRemoved { partition: id }));
        // The partition may be assigned here again, with a new log, while disk operations on the old log are still
        // pending.
        self.stop_cleaning(ctx, id);
        self.reads.orphan(id);
        self.delete(ctx, id, ErrorCode::NotLeaderOrFollower);
        self.keep_as_stray(ctx, id);
        self.complete_deletions(ctx);
        self.correct_checkpoint(ctx.now);
        // A broker without partitions runs no checkpoint timer, so write the checkpoint now.
        if self.partitions.is_empty() {
            self.write_checkpoint(ctx);
        }
        self.settle(ctx);
    }
}
