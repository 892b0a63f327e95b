//! The metadata quorum: a log replicated to a majority of voters, with one leader per epoch (KIP-595, KIP-996).
//!
//! This module does not interpret the entries. It replicates opaque values and reports which are committed.
//!
//! `election` has the role changes, `vote` the handling of votes, `serve` the leader's side of replication, and `fetch`
//! the follower's. Each call of `Quorum::drive` derives the requests to send from the current role, so lost requests
//! need no separate retry logic.

mod calls;
mod commit;
mod election;
mod election_state;
mod fetch;
mod leader;
mod leader_change;
mod majority;
mod progress;
mod role;
mod serve;
#[cfg(test)]
mod tests;
mod vote;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use self::calls::Peer;
use self::election_state::ElectionState;
use self::leader::{Lingering, ParkedFetch};
use self::role::Role;
use crate::config::{BrokerConfig, Difference, Quirks, millis};
use crate::disk::{DiskError, DiskReply, FileName, OpId};
use crate::log::{DiskProgress, FileRead, Log};
use crate::machine::{Context, Instant, ReplyTo, RequestId};
use crate::protocol::{
    BatchBuilder, DescribeQuorumResponse, ErrorCode, QuorumDescription, RecordBatch, ReplicaProgress, Request, Response,
};
use crate::sorted::SortedMap;
use crate::trace::{self, Event, QuorumRole};
use crate::types::{DirectoryId, LeaderEpoch, LeaderIdAndEpoch, NodeId, Offset, ReplicaKey, Timestamp};

/// The maximum size of a fetch response, in bytes (`KafkaRaftClient.MAX_FETCH_SIZE_BYTES`).
const MAX_FETCH_BYTES: u32 = 8 * 1024 * 1024;

/// One node's view of the quorum, as a voter or an observer.
///
/// Drive it with `append` and the `on_*` methods. After each call, drain [`Quorum::next_event`].
///
/// Invariant: a granted vote, or a fetch that acknowledges entries, is sent only after that vote or those entries are
/// durable. Nothing at all is sent while the epoch or vote is being written to disk.
pub struct Quorum {
    id: NodeId,
    directory: DirectoryId,
    voters: Vec<NodeId>,
    timing: Timing,
    has_pre_vote: bool,
    quirks: Quirks,
    log: Log,
    /// Epoch and vote. Durable once `storing` is empty.
    election: ElectionState,
    storing: VecDeque<(OpId, ElectionState)>,
    /// Responses held back until `storing` is empty.
    held: Vec<(ReplyTo, Response)>,
    role: Role,
    /// The role, epoch and leader that were last traced.
    traced_role: Option<(QuorumRole, LeaderEpoch, Option<NodeId>)>,
    /// Never decreases while the node runs.
    high_watermark: Offset,
    /// All entries below this offset have been reported as committed. Invariant: `delivered <= high_watermark`.
    delivered: Offset,
    events: VecDeque<QuorumEvent>,
    /// The other voters, as peers to send requests to.
    peers: SortedMap<NodeId, Peer>,
    /// Pending disk reads of the log.
    reads: SortedMap<OpId, (FileRead, PendingRead)>,
    deadline: Option<Instant>,
}

/// An event that the rest of the node must handle.
#[derive(Clone, Debug)]
pub enum QuorumEvent {
    /// This node now leads `epoch`. The epoch's first entry is not committed yet.
    BecameLeader { epoch: LeaderEpoch },
    /// This node is no longer the leader. Its uncommitted appends may be lost.
    LostLeadership,
    /// Newly committed values, in offset order. Control entries are left out, but `end` counts them.
    Committed {
        /// Each value with its offset.
        entries: Vec<(Offset, Bytes)>,
        /// All entries below this offset are committed and have been reported.
        end: Offset,
    },
    /// A committed batch has a valid CRC, but its records cannot be parsed. The node must halt, because later events
    /// would skip those records.
    Unreadable {
        /// The batch's base offset.
        offset: Offset,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("not the leader of the metadata quorum")]
pub struct NotLeader;

struct Timing {
    election_timeout: Duration,
    fetch_timeout: Duration,
    election_backoff_max: Duration,
    request_timeout: Duration,
    retry_backoff: Duration,
    append_linger: Duration,
}

/// The purpose of a pending disk read.
enum PendingRead {
    /// Serves a fetch, while leading the given epoch.
    Fetch(ParkedFetch, LeaderEpoch),
    /// Delivers committed entries.
    Delivery,
}

impl Quorum {
    /// Recovers from the `quorum-state` file and the log. An empty or missing file means epoch 0 and no vote. A node
    /// that is not in `voters` is an observer. So is a voter whose directory id has changed, because it has lost its
    /// votes and the entries it acknowledged (KIP-853).
    pub fn new(
        ctx: &mut Context<'_>,
        ReplicaKey { id, directory }: ReplicaKey,
        mut voters: Vec<NodeId>,
        config: &BrokerConfig,
        quirks: Quirks,
        stored: &Bytes,
        mut log: Log,
    ) -> Result<Quorum, String> {
        voters.sort_unstable();
        voters.dedup();
        voters.retain(|voter| *voter != id || directory == DirectoryId::FIRST);
        let mut election = ElectionState::decode(stored)?;
        // After a crash, the log may have entries of an epoch that was not stored yet. The node has not voted in that
        // epoch.
        if let Some(epoch) = log.latest_epoch().filter(|epoch| *epoch > election.epoch) {
            election = ElectionState { epoch, voted_for: None };
        }
        log.flush(ctx);
        let peers = voters.iter().filter(|voter| **voter != id).map(|voter| {
            let peer = Peer {
                in_flight: None,
                ready_at: ctx.now,
            };
            (*voter, peer)
        });
        let mut quorum = Quorum {
            id,
            directory,
            peers: peers.collect(),
            voters,
            has_pre_vote: config.version.has(Difference::PreVote),
            timing: Timing {
                election_timeout: millis(config.controller_quorum_election_timeout_ms),
                fetch_timeout: millis(config.controller_quorum_fetch_timeout_ms),
                election_backoff_max: millis(config.controller_quorum_election_backoff_max_ms),
                request_timeout: millis(config.controller_quorum_request_timeout_ms),
                retry_backoff: millis(config.controller_quorum_retry_backoff_ms),
                append_linger: millis(config.controller_quorum_append_linger_ms),
            },
            quirks,
            election,
            storing: VecDeque::new(),
            held: Vec::new(),
            role: Role::Unattached {
                election_timeout: ctx.now,
            },
            traced_role: None,
            high_watermark: log.log_start_offset(),
            delivered: log.log_start_offset(),
            events: VecDeque::new(),
            reads: SortedMap::new(),
            deadline: None,
            log,
        };
        let ElectionState { epoch, voted_for } = election;
        ctx.out
            .trace(Event::VoteRecovered(trace::VoteRecovered { epoch, voted_for }));
        // The previous run may have left its vote only in the page cache. Write the vote again, because this run may
        // grant it again. That is unnecessary if the log has an entry of that epoch, since the election is then over.
        if election.voted_for.is_some() && quorum.log.latest_epoch() < Some(election.epoch) {
            quorum.write_election(ctx);
        }
        // A sole voter does not wait for an election timeout.
        if !quorum.peers.is_empty() {
            quorum.role = quorum.unattached(ctx);
        }
        quorum.trace_role(ctx);
        quorum.drive(ctx);
        Ok(quorum)
    }

    /// The leader of the current epoch, if known.
    #[inline]
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Leader(_) => Some(self.id),
            Role::Follower(follower) => Some(follower.leader),
            Role::Prospective { leader, .. } => *leader,
            Role::Unattached { .. } | Role::Candidate { .. } | Role::Resigned { .. } => None,
        }
    }

    pub fn epoch(&self) -> LeaderEpoch {
        self.election.epoch
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The offset of the current epoch's first entry, if this node leads. A new active controller waits until that
    /// entry is committed, because the committed state is then complete.
    pub fn epoch_start_offset(&self) -> Option<Offset> {
        match &self.role {
            Role::Leader(leader) => Some(leader.epoch_start_offset()),
            _ => None,
        }
    }

    /// All entries below this offset are committed, as far as this node knows.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    pub fn log_end_offset(&self) -> Offset {
        self.log.log_end_offset()
    }

    /// The offset that the next appended value gets: the log end offset plus the values not yet written to the log.
    pub fn next_offset(&self) -> Offset {
        let lingering = match &self.role {
            Role::Leader(leader) => leader.lingering.as_ref().map_or(0, |batch| batch.len),
            _ => 0,
        };
        self.log.log_end_offset().plus(lingering)
    }

    /// Appends the values to a single batch, so that they commit atomically, and returns their offsets. The batch is
    /// written `controller.quorum.append.linger.ms` after its first value.
    ///
    /// # Panics
    /// If `values` is empty.
    pub fn append(&mut self, ctx: &mut Context<'_>, values: &[Bytes]) -> Result<Vec<Offset>, NotLeader> {
        assert!(!values.is_empty(), "a batch has at least one record");
        let first = self.next_offset();
        let Role::Leader(leader) = &mut self.role else {
            return Err(NotLeader);
        };
        let batch = leader.lingering.get_or_insert_with(|| Lingering {
            builder: BatchBuilder::new(),
            len: 0,
            until: ctx.now + self.timing.append_linger,
        });
        for value in values {
            batch.builder.push(ctx.wall, None, Some(value), &[]);
            batch.len += 1;
        }
        let offsets = (first.0..self.next_offset().0).map(Offset).collect();
        self.drive(ctx);
        Ok(offsets)
    }

    /// Builds the DescribeQuorum response.
    pub(crate) fn describe(&self, now: Timestamp) -> DescribeQuorumResponse {
        let Role::Leader(leader) = &self.role else {
            return DescribeQuorumResponse {
                quorum: Err(ErrorCode::NotController),
            };
        };
        let local = ReplicaProgress {
            log_end_offset: self.log.ackable_end(),
            last_fetch: now,
            last_caught_up: Some(now),
        };
        let voters = self.voters.iter().map(|&voter| match voter == self.id {
            true => (voter, Some(local)),
            false => (voter, leader.progress.voter(voter)),
        });
        let description = QuorumDescription {
            leader: self.id,
            epoch: self.election.epoch,
            high_watermark: self.high_watermark,
            voters: voters.collect(),
            observers: leader.progress.observers(now),
        };
        DescribeQuorumResponse {
            quorum: Ok(Box::new(description)),
        }
    }

    /// Handles a Vote, BeginQuorumEpoch or EndQuorumEpoch request, or a Fetch of the metadata partition.
    pub fn on_request(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: Request) {
        let epoch = match &request {
            Request::Vote(body) => body.epoch,
            Request::BeginQuorumEpoch(body) => body.epoch,
            Request::EndQuorumEpoch(body) => body.epoch,
            _ => self.election.epoch,
        };
        // Reject the maximum epoch, since no election could follow it.
        if epoch == LeaderEpoch(i32::MAX) {
            return self.respond(ctx, reply_to, request.error_response(ErrorCode::InvalidRequest));
        }
        match request {
            Request::Vote(body) => self.on_vote(ctx, reply_to, &body),
            Request::BeginQuorumEpoch(body) => self.on_begin_quorum_epoch(ctx, reply_to, &body),
            Request::EndQuorumEpoch(body) => self.on_end_quorum_epoch(ctx, reply_to, &body),
            Request::Fetch(body) => self.on_fetch(ctx, reply_to, &body),
            other => ctx.out.refuse(reply_to, &other, ErrorCode::InvalidRequest),
        }
        self.drive(ctx);
    }

    /// Handles a response. Returns false if it matches none of the quorum's requests in flight.
    pub fn on_response(&mut self, ctx: &mut Context<'_>, from: NodeId, id: RequestId, response: &Response) -> bool {
        let Some(peer) = self.peers.get_mut(&from) else {
            return false;
        };
        // Drop late responses to abandoned requests. The request is sent again if it is still needed.
        let Some(request) = peer.in_flight.take_if(|request| request.id == id) else {
            return false;
        };
        peer.ready_at = ctx.now;
        match response {
            Response::Vote(body) => self.on_vote_response(ctx, from, body),
            Response::BeginQuorumEpoch(body) => self.on_begin_quorum_epoch_response(ctx, from, body),
            Response::EndQuorumEpoch(body) => self.on_end_quorum_epoch_response(ctx, from, body),
            Response::Fetch(body) => self.on_fetch_response(ctx, from, request.fetch_offset, body),
            _ => self.request_failed(ctx.now, from),
        }
        self.drive(ctx);
        true
    }

    /// Fails the request in flight to `peer`, whose connection has closed.
    pub fn on_disconnected(&mut self, ctx: &mut Context<'_>, peer: NodeId) {
        if self.peers.get(&peer).is_some_and(|peer| peer.in_flight.is_some()) {
            self.request_failed(ctx.now, peer);
            self.drive(ctx);
        }
    }

    /// Handles the result of a disk operation on `quorum-state` or a segment of the metadata log.
    pub fn on_disk(
        &mut self,
        ctx: &mut Context<'_>,
        op: OpId,
        file: FileName,
        result: &Result<DiskReply, DiskError>,
    ) -> Result<(), DiskError> {
        if file == FileName::QuorumState {
            if self.storing.front().is_some_and(|(first, _)| *first == op) {
                result.as_ref().map_err(|error| *error)?;
                self.election_stored(ctx);
            }
        } else if let Some((read, purpose)) = self.reads.remove(&op) {
            result.as_ref().map_err(|error| *error)?;
            let batches = self.log.read_done(&read, result);
            self.read_done(ctx, purpose, batches)?;
        } else {
            match self.log.on_disk(ctx, op, result) {
                DiskProgress::Failed(error) => return Err(error),
                DiskProgress::Flushed => self.advance_high_watermark(ctx),
                DiskProgress::Nothing => {}
            }
        }
        self.drive(ctx);
        Ok(())
    }

    /// Handles the timers that are due at `ctx.now`.
    pub fn on_wake(&mut self, ctx: &mut Context<'_>) {
        self.drive(ctx);
    }

    /// When `on_wake` must next be called.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Pops the next event. Drain the events after every call that changes the quorum.
    #[inline]
    pub fn next_event(&mut self) -> Option<QuorumEvent> {
        self.events.pop_front()
    }

    /// Handles expired timers, delivers committed entries, and sends the requests that the current role needs.
    fn drive(&mut self, ctx: &mut Context<'_>) {
        self.expire(ctx);
        self.count_votes(ctx);
        if let Role::Leader(leader) = &mut self.role
            && let Some(batch) = leader.lingering.take_if(|batch| batch.until <= ctx.now)
        {
            self.append_batch(ctx, &batch.builder.build());
        }
        self.complete_parked(ctx);
        self.deliver(ctx);
        self.send(ctx);
        self.deadline = self.next_deadline();
    }

    /// Sends a response, or holds it back until the epoch and vote that it may reveal are durable.
    fn respond(&mut self, ctx: &mut Context<'_>, to: ReplyTo, body: impl Into<Response>) {
        if self.storing.is_empty() || self.quirks.vote_not_persisted {
            send_response(ctx, to, body.into());
        } else {
            self.held.push((to, body.into()));
        }
    }

    /// Writes the epoch and vote. Nothing is sent until they are durable.
    fn store(&mut self, ctx: &mut Context<'_>, election: ElectionState) {
        if election == self.election {
            return;
        }
        assert!(
            election.epoch > self.election.epoch || self.election.voted_for.is_none(),
            "an epoch never falls and a vote never changes: {:?} to {election:?}",
            self.election
        );
        assert!(election.epoch >= self.election.epoch, "an epoch never falls");
        self.election = election;
        self.write_election(ctx);
    }

    fn write_election(&mut self, ctx: &mut Context<'_>) {
        let election = self.election;
        let op = ctx.out.replace_file(FileName::QuorumState, election.encode());
        self.storing.push_back((op, election));
    }

    fn election_stored(&mut self, ctx: &mut Context<'_>) {
        let (_, ElectionState { epoch, voted_for }) = self.storing.pop_front().expect("the operation was awaited");
        ctx.out.trace(Event::VoteStored(trace::VoteStored { epoch, voted_for }));
        if !self.storing.is_empty() {
            return;
        }
        for (to, body) in core::mem::take(&mut self.held) {
            send_response(ctx, to, body);
        }
        // A candidate's own vote counts once it is durable.
        if let Role::Candidate { ballot } = &mut self.role {
            ballot.record(self.id, true);
            let vote = trace::VoteGranted {
                epoch: self.election.epoch,
                candidate: self.id,
            };
            ctx.out.trace(Event::VoteGranted(vote));
        }
    }

    fn append_batch(&mut self, ctx: &mut Context<'_>, batch: &RecordBatch) {
        // An append fails only if the log is offline, and the disk error behind that stops the node.
        let _ = self.log.append_as_leader(ctx, batch, self.election.epoch);
    }

    /// The epoch of the last entry, as sent in Vote and Fetch requests.
    fn last_epoch(&self) -> Option<LeaderEpoch> {
        let end = self.log.log_end_offset();
        (end > self.log.log_start_offset()).then(|| {
            let epoch = self.log.epoch_for_offset(end.plus(-1));
            epoch.expect("the last entry has an epoch")
        })
    }

    fn leader_and_epoch(&self) -> LeaderIdAndEpoch {
        LeaderIdAndEpoch {
            leader: self.leader(),
            leader_epoch: self.election.epoch,
        }
    }

    fn is_voter(&self) -> bool {
        self.voters.contains(&self.id)
    }
}

/// Sends a response. A vote counts as granted, and is traced, from this moment.
fn send_response(ctx: &mut Context<'_>, to: ReplyTo, body: Response) {
    if let Response::Vote(vote) = &body
        && vote.granted
        && !vote.pre_vote
    {
        ctx.out.trace(Event::VoteGranted(trace::VoteGranted {
            epoch: vote.epoch,
            candidate: to.node,
        }));
    }
    ctx.out.respond(to, body);
}
