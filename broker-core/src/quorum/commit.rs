//! Advancing the high watermark, and delivering committed entries to the rest of the node.

use alloc::vec::Vec;

use super::role::Role;
use super::{PendingRead, Quorum, QuorumEvent};
use crate::disk::DiskError;
use crate::log::{FileRead, Read};
use crate::machine::Context;
use crate::protocol::{ErrorCode, RecordBatch};
use crate::trace::{self, Event, ReplicaRole};
use crate::types::TopicPartition;

/// The maximum number of log bytes in one `Committed` event, so that a long log is never in memory all at once.
const MAX_DELIVERY_BYTES: u64 = 1024 * 1024;

impl Quorum {
    /// Advances the high watermark. A leader uses its voters' offsets. A follower uses the leader's high watermark,
    /// capped at the end of its own durable log.
    pub(super) fn advance_high_watermark(&mut self, ctx: &mut Context<'_>) {
        let local_end = self.log.ackable_end();
        let (role, to) = match &self.role {
            Role::Leader(leader) => (ReplicaRole::Leader, leader.high_watermark(local_end)),
            Role::Follower(follower) => {
                let to = follower.leader_high_watermark.min(local_end);
                (ReplicaRole::Follower, Some(to))
            }
            _ => return,
        };
        let from = self.high_watermark;
        let Some(to) = to.filter(|to| *to > from) else {
            return;
        };
        self.high_watermark = to;
        ctx.out.trace(Event::HighWatermarkChanged(trace::HighWatermarkChanged {
            partition: TopicPartition::CLUSTER_METADATA,
            role,
            leader_epoch: self.election.epoch,
            from,
            to,
        }));
    }

    /// Delivers newly committed entries, reading them from disk if necessary.
    pub(super) fn deliver(&mut self, ctx: &mut Context<'_>) {
        let is_reading = |(_, purpose): &(FileRead, PendingRead)| matches!(purpose, PendingRead::Delivery);
        while self.delivered < self.high_watermark && !self.reads.values().any(is_reading) {
            let limit = self.high_watermark;
            let read = self.log.read(self.delivered, limit, MAX_DELIVERY_BYTES);
            match read.expect("committed entries stay in the log") {
                // The leader's high watermark is inside a batch. Wait until the whole batch is committed.
                Read::Batches(batches) if batches.is_empty() => break,
                Read::Batches(batches) => self.deliver_committed(&batches),
                Read::OnDisk(read) => {
                    let op = ctx.out.disk(read.op());
                    self.reads.insert(op, (read, PendingRead::Delivery));
                }
            }
        }
    }

    fn deliver_committed(&mut self, batches: &[RecordBatch]) {
        let mut entries = Vec::new();
        for batch in batches.iter().filter(|batch| !batch.is_control()) {
            for record in batch.records() {
                let Ok(record) = record else {
                    let offset = batch.base_offset();
                    self.events.push_back(QuorumEvent::Unreadable { offset });
                    break;
                };
                if let Some(value) = record.value {
                    entries.push((record.offset, value));
                }
            }
        }
        if let Some(last) = batches.last() {
            self.delivered = last.next_offset();
        }
        let end = self.delivered;
        self.events.push_back(QuorumEvent::Committed { entries, end });
    }

    pub(super) fn read_done(
        &mut self,
        ctx: &mut Context<'_>,
        purpose: PendingRead,
        batches: Result<Vec<RecordBatch>, ErrorCode>,
    ) -> Result<(), DiskError> {
        match (purpose, batches) {
            (PendingRead::Fetch(fetch, epoch), batches) => match batches {
                Ok(batches) if self.is_leader() && self.election.epoch == epoch => {
                    self.complete_fetch(ctx, &fetch, batches);
                }
                Ok(_) => self.refuse_fetch(ctx, fetch.reply_to, ErrorCode::NotLeaderOrFollower),
                Err(error) => self.refuse_fetch(ctx, fetch.reply_to, error),
            },
            (PendingRead::Delivery, Ok(batches)) => self.deliver_committed(&batches),
            // Committed entries are never truncated, so the bytes must be corrupt. Treat that as a disk failure.
            (PendingRead::Delivery, Err(_)) => return Err(DiskError::Io),
        }
        Ok(())
    }
}
