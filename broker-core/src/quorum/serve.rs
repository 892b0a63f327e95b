//! The leader's side of replication: followers and observers fetch, and their fetch offsets serve as acknowledgements.

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use super::leader::ParkedFetch;
use super::role::Role;
use super::{MAX_FETCH_BYTES, PendingRead, Quorum};
use crate::log::Read;
use crate::machine::{Context, ReplyTo};
use crate::protocol::{ErrorCode, FetchPartitionResponse, FetchRequest, FetchResponse, RecordBatch};
use crate::types::{DirectoryId, EpochEndOffset, LeaderEpoch, Offset, TopicPartition};

impl Quorum {
    /// Handles a replica's fetch, which only the leader of the replica's epoch serves. If the replica's log diverges,
    /// the response says where. Otherwise the fetch counts as an acknowledgement, and waits until there are entries or
    /// a new high watermark to return.
    pub(super) fn on_fetch(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: &FetchRequest) {
        let mut partitions = request.partitions.iter();
        let requested = partitions.find(|requested| requested.partition == TopicPartition::CLUSTER_METADATA);
        let (Some(requested), Some(replica)) = (requested, request.replica) else {
            return self.respond_fetch(ctx, reply_to, self.fetch_error(ErrorCode::InvalidRequest));
        };
        let epoch = requested.current_leader_epoch.unwrap_or(self.election.epoch);
        let error = match () {
            () if !self.is_leader() => Some(ErrorCode::NotLeaderOrFollower),
            () if epoch < self.election.epoch => Some(ErrorCode::FencedLeaderEpoch),
            () if epoch > self.election.epoch => Some(ErrorCode::UnknownLeaderEpoch),
            () if requested.fetch_offset < self.log.log_start_offset() => Some(ErrorCode::OffsetOutOfRange),
            () => None,
        };
        if let Some(error) = error {
            return self.respond_fetch(ctx, reply_to, self.fetch_error(error));
        }
        let diverging_epoch = self.divergence(requested.fetch_offset, requested.last_fetched_epoch);
        let Role::Leader(leader) = &mut self.role else {
            unreachable!("only a leader comes here")
        };
        // A voter that came back with an empty disk has lost its votes, so it is an observer until it is added again
        // (KIP-853).
        let may_vote = replica.directory == DirectoryId::FIRST;
        if may_vote {
            leader.voter_fetched(ctx.now, replica.id, self.timing.fetch_timeout);
        }
        if diverging_epoch.is_some() {
            let response = FetchPartitionResponse {
                diverging_epoch,
                ..self.fetch_error(ErrorCode::None)
            };
            return self.respond_fetch(ctx, reply_to, response);
        }
        if may_vote {
            leader.voter_holds(replica.id, requested.fetch_offset);
        }
        let (is_voter, end) = (may_vote && self.voters.contains(&replica.id), self.log.ackable_end());
        leader
            .progress
            .fetched(ctx.wall, replica.id, is_voter, requested.fetch_offset, end);
        // Always park the fetch. If it is ready, the `drive` call that follows serves it, with the high watermark that
        // the fetch itself may have just advanced.
        let earlier = leader.park(ParkedFetch {
            reply_to,
            replica: replica.id,
            fetch_offset: requested.fetch_offset,
            max_bytes: u64::from(request.max_bytes.min(requested.max_bytes).min(MAX_FETCH_BYTES)),
            until: ctx.now + Duration::from_millis(u64::from(request.max_wait_ms)),
        });
        // Either the replica has abandoned the earlier fetch, or the new fetch is a delayed older one and the replica
        // still waits for the earlier one. In the second case, an empty response makes it fetch again.
        if let Some(earlier) = earlier {
            self.complete_fetch(ctx, &earlier, Vec::new());
        }
        self.advance_high_watermark(ctx);
    }

    /// Where a replica's log, which ends at `offset` with an entry of `last_epoch`, diverges from this log (KIP-595).
    /// `None` if it does not.
    fn divergence(&self, offset: Offset, last_epoch: Option<LeaderEpoch>) -> Option<EpochEndOffset> {
        let start = self.log.log_start_offset();
        if offset == start {
            return None;
        }
        // If the replica's last epoch is missing or unknown here, there is nothing to compare, so the replica must
        // truncate its whole log. A replica never has a newer epoch than its leader.
        let begin = EpochEndOffset {
            leader_epoch: LeaderEpoch::NONE,
            end_offset: start,
        };
        let Some((last_epoch, local)) = last_epoch.and_then(|epoch| Some((epoch, self.log.end_offset_for(epoch)?)))
        else {
            return Some(begin);
        };
        (local.leader_epoch != last_epoch || local.end_offset < offset).then_some(local)
    }

    /// Responds to the parked fetches that have something to return or whose wait has expired.
    pub(super) fn complete_parked(&mut self, ctx: &mut Context<'_>) {
        let end = self.log.ackable_end();
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        for fetch in leader.take_ready(ctx.now, end, self.high_watermark) {
            // A replica may be ahead of this node's durable log. Treat it as if it were at the end.
            let from = fetch.fetch_offset.min(end);
            let read = self.log.read(from, end, fetch.max_bytes);
            match read.expect("a log that agrees ends within this one") {
                Read::Batches(batches) => self.complete_fetch(ctx, &fetch, batches),
                Read::OnDisk(read) => {
                    let op = ctx.out.disk(read.op());
                    let purpose = PendingRead::Fetch(fetch, self.election.epoch);
                    self.reads.insert(op, (read, purpose));
                }
            }
        }
    }

    pub(super) fn complete_fetch(&mut self, ctx: &mut Context<'_>, fetch: &ParkedFetch, records: Vec<RecordBatch>) {
        let response = FetchPartitionResponse {
            records,
            ..self.fetch_error(ErrorCode::None)
        };
        if let Role::Leader(leader) = &mut self.role {
            leader.note_sent(fetch.replica, self.high_watermark);
        }
        self.respond_fetch(ctx, fetch.reply_to, response);
    }

    /// Rejects a fetch that was already accepted, because this node has since lost the leadership or cannot read its
    /// log.
    pub(super) fn refuse_fetch(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, error: ErrorCode) {
        self.respond_fetch(ctx, reply_to, self.fetch_error(error));
    }

    /// A response without records. Every response names the current leader, which is how voters and observers discover
    /// it.
    fn fetch_error(&self, error: ErrorCode) -> FetchPartitionResponse {
        FetchPartitionResponse {
            high_watermark: self.high_watermark,
            last_stable_offset: self.high_watermark,
            log_start_offset: self.log.log_start_offset(),
            current_leader: Some(self.leader_and_epoch()),
            ..FetchPartitionResponse::error(TopicPartition::CLUSTER_METADATA, error)
        }
    }

    fn respond_fetch(&mut self, ctx: &mut Context<'_>, to: ReplyTo, response: FetchPartitionResponse) {
        self.respond(ctx, to, FetchResponse::sessionless(vec![response]));
    }
}
