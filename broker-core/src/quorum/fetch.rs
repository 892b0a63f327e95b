//! The follower's side of replication, for voters and observers: fetching, appending or truncating, and following the
//! high watermark.

use alloc::boxed::Box;
use alloc::vec;

use super::role::Role;
use super::{MAX_FETCH_BYTES, Quorum};
use crate::machine::Context;
use crate::protocol::{
    FetchMetadata, FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchingReplica, IsolationLevel,
};
use crate::trace::TruncationCause;
use crate::types::{EpochEndOffset, NodeId, Offset, TopicPartition};

/// How long the leader may hold a fetch while it has nothing to return (`KafkaRaftClient.MAX_FETCH_WAIT_MS`).
const MAX_FETCH_WAIT_MS: u32 = 500;

impl Quorum {
    /// Builds the next fetch. Call it only while the whole log is durable, because the leader treats the fetch offset
    /// as an acknowledgement of everything below it.
    pub(super) fn fetch_request(&self) -> FetchRequest {
        FetchRequest {
            replica: Some(FetchingReplica {
                id: self.id,
                broker_epoch: None,
                directory: self.directory,
            }),
            // The quorum has a single partition, so a fetch session would save nothing.
            metadata: FetchMetadata::NONE,
            max_wait_ms: MAX_FETCH_WAIT_MS,
            min_bytes: 1,
            max_bytes: MAX_FETCH_BYTES,
            isolation: IsolationLevel::ReadUncommitted,
            partitions: vec![FetchPartition {
                partition: TopicPartition::CLUSTER_METADATA,
                current_leader_epoch: Some(self.election.epoch),
                fetch_offset: self.log.log_end_offset(),
                last_fetched_epoch: self.last_epoch(),
                log_start_offset: self.log.log_start_offset(),
                max_bytes: MAX_FETCH_BYTES,
            }],
            forgotten: Box::default(),
            rack: None,
        }
    }

    /// Handles the response of `from` to a fetch at `fetch_offset`. Any node can report the current leader, but entries
    /// are accepted only from the leader of this node's epoch.
    pub(super) fn on_fetch_response(
        &mut self,
        ctx: &mut Context<'_>,
        from: NodeId,
        fetch_offset: Offset,
        response: &FetchResponse,
    ) {
        let epoch = self.election.epoch;
        let Some(body) = response.partitions.first() else {
            return self.request_failed(ctx.now, from);
        };
        if let Some(current) = body.current_leader {
            self.observe(ctx, current.leader_epoch, current.leader);
        }
        if !body.error.is_ok() {
            return self.request_failed(ctx.now, from);
        }
        // The fetch was sent in `epoch`, so the response applies to this log only if the epoch has not changed.
        let Role::Follower(follower) = &mut self.role else {
            return;
        };
        if follower.leader != from || self.election.epoch != epoch || self.log.log_end_offset() != fetch_offset {
            return;
        }
        follower.fetch_timeout = ctx.now + self.timing.fetch_timeout;
        follower.has_fetched = true;
        match body.diverging_epoch {
            Some(diverging) => self.truncate(ctx, from, diverging),
            None => self.append_fetched(ctx, body),
        }
    }

    /// Truncates the log where it diverges from the leader's, but never below the high watermark. If the logs diverge
    /// below it, the leader has lost committed entries, and this node keeps them.
    fn truncate(&mut self, ctx: &mut Context<'_>, leader: NodeId, diverging: EpochEndOffset) {
        let local = self.log.end_offset_for(diverging.leader_epoch);
        let to = local.map_or(diverging.end_offset, |local| local.end_offset.min(diverging.end_offset));
        if to < self.high_watermark {
            return self.request_failed(ctx.now, leader);
        }
        self.log
            .truncate_to(ctx, to, self.election.epoch, TruncationCause::DivergingEpoch);
    }

    /// Appends the fetched batches. The response reported no divergence, so this log is a prefix of the leader's both
    /// before and after the append, and the leader's high watermark applies to it.
    fn append_fetched(&mut self, ctx: &mut Context<'_>, body: &FetchPartitionResponse) {
        for batch in &body.records {
            let is_next = batch.base_offset() == self.log.log_end_offset();
            let is_of_leader = (0..=self.election.epoch.0).contains(&batch.leader_epoch().0);
            if !is_next || !is_of_leader || self.log.append_as_follower(ctx, batch).is_err() {
                break;
            }
        }
        if let Role::Follower(follower) = &mut self.role {
            follower.leader_high_watermark = body.high_watermark;
        }
        self.advance_high_watermark(ctx);
    }
}
