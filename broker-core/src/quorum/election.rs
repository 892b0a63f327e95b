//! Role changes: on a higher epoch, a newly known leader, a timeout, or votes.

use core::time::Duration;

use super::election_state::ElectionState;
use super::leader::LeaderState;
use super::leader_change::leader_change;
use super::role::{Ballot, Follower, Role, is_allowed};
use super::{Quorum, QuorumEvent};
use crate::machine::{Channel, Context, Instant};
use crate::protocol::ErrorCode;
use crate::trace::{self, Event, QuorumRole};
use crate::types::{LeaderEpoch, NodeId, Offset};

/// The unit of a candidate's backoff (`KafkaRaftClient.RETRY_BACKOFF_BASE_MS`).
const BACKOFF_BASE_MS: u64 = 50;

impl Quorum {
    /// Handles an epoch seen in a message, with its leader if known. A higher epoch ends the current role.
    pub(super) fn observe(&mut self, ctx: &mut Context<'_>, epoch: LeaderEpoch, leader: Option<NodeId>) {
        // Ignore the maximum epoch, since no election could follow it.
        if epoch == LeaderEpoch(i32::MAX) {
            return;
        }
        // A node cannot follow itself. A message that names it as the leader refers to the time before it restarted.
        let leader = leader.filter(|leader| *leader != self.id && self.voters.contains(leader));
        let election = match epoch > self.election.epoch {
            true => ElectionState { epoch, voted_for: None },
            false => self.election,
        };
        let is_new = epoch > self.election.epoch
            || (epoch == self.election.epoch && leader.is_some() && self.leader().is_none());
        if !is_new {
            return;
        }
        let role = match leader {
            Some(leader) => self.follower(ctx.now, leader),
            None => self.unattached(ctx),
        };
        self.become_role(ctx, election, role);
    }

    /// Handles expired request timeouts and the current role's timeout.
    pub(super) fn expire(&mut self, ctx: &mut Context<'_>) {
        for (id, peer) in self.peers.iter_mut() {
            if peer.in_flight.is_some_and(|request| request.timeout <= ctx.now) {
                ctx.out.disconnect(Channel::Raft, *id);
                peer.in_flight = None;
                peer.ready_at = ctx.now + self.timing.retry_backoff;
            }
        }
        if self.role.timeout() > ctx.now {
            return;
        }
        match &self.role {
            Role::Leader(_) => self.resign(ctx),
            Role::Candidate { ballot } if !self.has_pre_vote && ballot.backoff_end.is_none() => self.back_off(ctx),
            _ if !self.has_pre_vote && self.is_voter() => self.become_candidate(ctx),
            Role::Unattached { .. } => self.become_prospective(ctx, None),
            Role::Follower(follower) => {
                let leader = follower.leader;
                if self.is_voter() {
                    self.become_prospective(ctx, Some(leader));
                } else {
                    // Another voter may know a newer leader.
                    let unattached = self.unattached(ctx);
                    self.become_role(ctx, self.election, unattached);
                }
            }
            Role::Prospective { .. } => self.abandon_pre_vote(ctx),
            Role::Candidate { .. } => self.become_prospective(ctx, None),
            Role::Resigned { .. } => {
                let next = ElectionState {
                    epoch: LeaderEpoch(self.election.epoch.0 + 1),
                    voted_for: None,
                };
                let unattached = self.unattached(ctx);
                self.become_role(ctx, next, unattached);
            }
        }
    }

    /// Concludes an election once it is won or lost. A sole voter goes all the way to leader in one call.
    pub(super) fn count_votes(&mut self, ctx: &mut Context<'_>) {
        let voters = self.voters.len();
        if let Role::Prospective { ballot, .. } = &self.role {
            if ballot.is_won(voters) {
                self.become_candidate(ctx);
            } else if ballot.is_lost(voters) {
                self.abandon_pre_vote(ctx);
            }
        }
        // With pre-votes, a candidate that loses waits for its election timeout, whose random length breaks ties with
        // rivals.
        if let Role::Candidate { ballot } = &self.role {
            if ballot.is_won(voters) {
                self.become_leader(ctx);
            } else if !self.has_pre_vote && ballot.is_lost(voters) && ballot.backoff_end.is_none() {
                self.back_off(ctx);
            }
        }
    }

    /// Pauses between two elections (`RaftUtil.binaryExponentialElectionBackoffMs` of Kafka 3.9).
    fn back_off(&mut self, ctx: &mut Context<'_>) {
        let Role::Candidate { ballot } = &mut self.role else {
            unreachable!("only a candidate backs off")
        };
        let drawn = Duration::from_millis(BACKOFF_BASE_MS * (1 + ctx.rng.below(2 << ballot.retries.min(10))));
        let longest = self.timing.election_backoff_max + Duration::from_millis(ctx.rng.below(BACKOFF_BASE_MS));
        ballot.backoff_end = Some(ctx.now + drawn.min(longest));
    }

    fn become_prospective(&mut self, ctx: &mut Context<'_>, leader: Option<NodeId>) {
        let mut ballot = Ballot::new(ctx.now + self.random_election_timeout(ctx));
        ballot.record(self.id, true);
        self.become_role(ctx, self.election, Role::Prospective { leader, ballot });
    }

    /// Abandons a failed pre-vote, and goes back to following the known leader or to being unattached.
    fn abandon_pre_vote(&mut self, ctx: &mut Context<'_>) {
        let role = match self.leader() {
            Some(leader) => self.follower(ctx.now, leader),
            None => Role::Unattached {
                election_timeout: ctx.now + self.random_election_timeout(ctx),
            },
        };
        self.become_role(ctx, self.election, role);
    }

    /// Becomes a candidate in a new epoch. The node's own vote counts, and Vote requests go out, once that vote is
    /// durable.
    fn become_candidate(&mut self, ctx: &mut Context<'_>) {
        let election = ElectionState {
            epoch: LeaderEpoch(self.election.epoch.0 + 1),
            voted_for: Some(self.id),
        };
        let mut ballot = Ballot::new(ctx.now + self.random_election_timeout(ctx));
        if let Role::Candidate { ballot: lost } = &self.role {
            ballot.retries = lost.retries + 1;
        }
        self.become_role(ctx, election, Role::Candidate { ballot });
    }

    fn become_leader(&mut self, ctx: &mut Context<'_>) {
        let epoch = self.election.epoch;
        let others = self.peers.keys().copied().collect::<alloc::vec::Vec<_>>();
        let leader = LeaderState::new(
            ctx.now,
            self.log.log_end_offset(),
            &others,
            self.timing.fetch_timeout,
            self.quirks,
        );
        self.become_role(ctx, self.election, Role::Leader(leader));
        self.events.push_back(QuorumEvent::BecameLeader { epoch });
        self.log.begin_epoch(epoch);
        let batch = leader_change(self.id, ctx.wall);
        self.append_batch(ctx, &batch);
    }

    /// Gives up the leadership. Without contact to a majority, the node must stop acting as leader, since the others
    /// may have elected a new one.
    fn resign(&mut self, ctx: &mut Context<'_>) {
        let Role::Leader(leader) = &self.role else {
            unreachable!("only a leader resigns")
        };
        let resigned = Role::Resigned {
            unnotified: self.peers.keys().copied().collect(),
            successors: leader.successors(),
            election_timeout: ctx.now + self.random_election_timeout(ctx),
        };
        self.become_role(ctx, self.election, resigned);
    }

    /// On shutdown, a leader resigns and notifies the voters, so that they need not wait for their fetch timeout
    /// (Kafka's `KafkaRaftClient.GracefulShutdown`).
    pub fn shut_down(&mut self, ctx: &mut Context<'_>) {
        if self.is_leader() {
            self.resign(ctx);
            self.drive(ctx);
        }
    }

    /// Every role change goes through here. Abandons the old role's requests, and rejects the fetches that a former
    /// leader had parked.
    pub(super) fn become_role(&mut self, ctx: &mut Context<'_>, election: ElectionState, role: Role) {
        let (from, to) = (self.role.kind(), role.kind());
        let epochs = election.epoch.cmp(&self.election.epoch);
        let skips_pre_vote = !self.has_pre_vote && to == QuorumRole::Candidate && epochs.is_gt();
        assert!(
            skips_pre_vote || is_allowed(self.is_voter(), from, to, epochs),
            "no way from {from:?} in {:?} to {to:?} in {election:?}",
            self.election
        );
        let old = core::mem::replace(&mut self.role, role);
        for peer in self.peers.values_mut() {
            peer.in_flight = None;
        }
        self.store(ctx, election);
        self.trace_role(ctx);
        if let Role::Leader(leader) = old {
            self.events.push_back(QuorumEvent::LostLeadership);
            for fetch in leader.into_parked() {
                self.refuse_fetch(ctx, fetch.reply_to, ErrorCode::NotLeaderOrFollower);
            }
        }
    }

    pub(super) fn trace_role(&mut self, ctx: &mut Context<'_>) {
        let role = match self.is_voter() {
            true => self.role.kind(),
            false => QuorumRole::Observer,
        };
        let (epoch, leader) = (self.election.epoch, self.leader());
        if self.traced_role != Some((role, epoch, leader)) {
            self.traced_role = Some((role, epoch, leader));
            ctx.out.trace(Event::QuorumRoleChanged(trace::QuorumRoleChanged {
                role,
                epoch,
                leader,
            }));
        }
    }

    pub(super) fn follower(&self, now: Instant, leader: NodeId) -> Role {
        Role::Follower(Follower {
            leader,
            fetch_timeout: now + self.timing.fetch_timeout,
            has_fetched: false,
            leader_high_watermark: Offset::ZERO,
        })
    }

    /// The Unattached role. Any remaining timeout carries over, so that a stream of new epochs cannot keep a voter from
    /// ever running for election.
    pub(super) fn unattached(&self, ctx: &mut Context<'_>) -> Role {
        let rest = match &self.role {
            Role::Leader(_) | Role::Resigned { .. } => None,
            Role::Follower(_) if !self.has_pre_vote => None,
            Role::Candidate { ballot } => Some(ballot.timeout).filter(|timeout| *timeout > ctx.now),
            waiting => Some(waiting.timeout()).filter(|timeout| *timeout > ctx.now),
        };
        let election_timeout = match rest {
            _ if !self.is_voter() => Instant::NEVER,
            Some(rest) => rest,
            None => ctx.now + self.random_election_timeout(ctx),
        };
        Role::Unattached { election_timeout }
    }

    /// Uniform in `[T, 2T)` (`QuorumState.randomElectionTimeoutMs`).
    pub(super) fn random_election_timeout(&self, ctx: &mut Context<'_>) -> Duration {
        let base = self.timing.election_timeout;
        base + Duration::from_nanos(ctx.rng.below(base.as_nanos().max(1) as u64))
    }
}
