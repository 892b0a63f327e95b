//! The state machine of a classic member, and how the coordinator's responses change it.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use super::super::next::Next;
use super::generation::{Generation, Heartbeats, Identity, Progress, State};
use super::leadership::{Leadership, by_topic, strategies};
use crate::client::consumer::assignor;
use crate::client::network::Reply;
use crate::config::{Behaviour, ConsumerConfig, millis};
use crate::machine::Instant;
use crate::protocol::consumer_protocol::{Assignment, StickyUserData, Subscription};
use crate::protocol::{ErrorCode, JoinGroupRequest, Response};
use crate::types::{GroupEpoch, GroupId, GroupInstanceId, MemberId, NodeId, PartitionIndex, TopicName};

/// The delay of franz-go's first heartbeat after a join, which is short so that it notices a second rebalance.
const FIRST_HEARTBEAT: Duration = Duration::from_millis(500);

/// A member's state in the classic protocol.
pub(in super::super) struct Classic {
    /// Whether all strategies are cooperative, so that the member keeps its partitions while it joins.
    is_cooperative: bool,
    state: State,
    /// The member's latest assignment.
    target: Vec<(TopicName, PartitionIndex)>,
    /// The generation in which `target` was assigned.
    assigned_in: GroupEpoch,
    must_rejoin: bool,
    /// Whether the member has started the commit and revocation that precede a rejoin.
    is_prepared: bool,
    /// The JoinGroup reply and its sender, held until the application polls.
    pub(super) join_reply: Option<(NodeId, Reply)>,
    /// Incremented on each join and reset. Responses to requests sent with an older token are ignored.
    token: u64,
    failures: u32,
}

impl Classic {
    pub fn new(config: &ConsumerConfig) -> Classic {
        let strategies = strategies(config);
        Classic {
            is_cooperative: !strategies.is_empty() && strategies.iter().all(assignor::is_cooperative),
            state: State::UNJOINED,
            target: Vec::new(),
            assigned_in: GroupEpoch::NONE,
            must_rejoin: false,
            is_prepared: false,
            join_reply: None,
            token: 0,
            failures: 0,
        }
    }

    // ---- queries

    pub fn target(&self) -> &[(TopicName, PartitionIndex)] {
        &self.target
    }

    /// The member id and generation, while the member is in a generation.
    pub fn member(&self) -> Option<(MemberId, GroupEpoch)> {
        let Generation { member, epoch, .. } = self.state.generation()?;
        Some((member.clone(), *epoch))
    }

    /// The member id, if the coordinator has assigned one.
    pub fn id(&self) -> Option<&MemberId> {
        match &self.state {
            State::Unjoined { identity, .. } | State::Joining { identity } => identity.id(),
            State::Joined { generation, .. } => Some(&generation.member),
        }
    }

    /// The member id and generation to commit with, or the error that prevents commits.
    pub fn committer(&self) -> Result<(MemberId, GroupEpoch), ErrorCode> {
        match &self.state {
            State::Joined {
                generation,
                progress: Progress::Stable,
            } => Ok((generation.member.clone(), generation.epoch)),
            State::Unjoined {
                identity: Identity::Unknown | Identity::Named(_),
                ..
            } => Err(ErrorCode::UnknownMemberId),
            _ => Err(ErrorCode::RebalanceInProgress),
        }
    }

    /// The topics that the group as a whole subscribes to; only its leader knows.
    pub fn group_topics(&self) -> impl Iterator<Item = &TopicName> {
        let leadership = self.state.generation().and_then(|of| of.leadership.as_ref());
        leadership.into_iter().flat_map(Leadership::topics)
    }

    #[inline]
    pub fn is_stable(&self) -> bool {
        matches!(
            self.state,
            State::Joined {
                progress: Progress::Stable,
                ..
            }
        )
    }

    pub fn is_cooperative(&self) -> bool {
        self.is_cooperative
    }

    #[inline]
    pub fn must_rejoin(&self) -> bool {
        self.must_rejoin
    }

    pub fn is_prepared(&self) -> bool {
        self.is_prepared
    }

    /// Whether the member is in a generation, and not joining the next.
    pub fn has_joined(&self) -> bool {
        matches!(self.state, State::Joined { .. })
    }

    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Whether responses to requests sent with this token are still valid.
    pub fn is_current(&self, token: u64) -> bool {
        self.token == token
    }

    // ---- triggering a join

    /// Requests a rejoin as soon as possible.
    pub fn rejoin(&mut self) {
        self.must_rejoin = true;
    }

    /// Rejects the new assignment: the member keeps `owned` and rejoins.
    pub fn reject_target(&mut self, owned: Vec<(TopicName, PartitionIndex)>) {
        self.target = owned;
        self.must_rejoin = true;
    }

    /// Records that the commit and revocation before a rejoin have started. The member joins once they are done.
    pub fn prepare(&mut self) {
        self.is_prepared = true;
    }

    /// Drops the generation. The member id is kept for the next join if `keeps_id`.
    pub fn reset(&mut self, keeps_id: bool) {
        let retry_at = self.joins_at().unwrap_or_default();
        let identity = match self.id() {
            Some(id) if keeps_id => Identity::Named(id.clone()),
            _ => Identity::Unknown,
        };
        self.state = State::Unjoined { retry_at, identity };
        self.token += 1;
        self.assigned_in = GroupEpoch::NONE;
        self.target.clear();
        self.is_prepared = false;
        self.join_reply = None;
    }

    /// Schedules a join for `retry_at` or later.
    pub fn join_at(&mut self, retry_at: Instant) {
        if let State::Joined { progress, .. } = &mut self.state {
            *progress = Progress::Failed { retry_at };
            return;
        }
        let identity = mem::replace(&mut self.state, State::UNJOINED).into_identity();
        self.state = State::Unjoined { retry_at, identity };
    }

    /// Counts a failure and schedules a join.
    pub fn join_after_failure(&mut self, retry_at: Instant) {
        self.failures = self.failures.saturating_add(1);
        self.join_at(retry_at);
    }

    /// The earliest time to join. `None` if no join is pending.
    pub fn joins_at(&self) -> Option<Instant> {
        match self.state {
            State::Unjoined { retry_at, .. }
            | State::Joined {
                progress: Progress::Failed { retry_at },
                ..
            } => Some(retry_at),
            State::Joined { .. } => self.is_prepared.then_some(Instant(0)),
            State::Joining { .. } => None,
        }
    }

    // ---- join and sync

    /// Marks a JoinGroup as in flight, and returns its token.
    pub fn begin_join(&mut self) -> u64 {
        let identity = mem::replace(&mut self.state, State::UNJOINED).into_identity();
        self.state = State::Joining { identity };
        self.token += 1;
        self.must_rejoin = false;
        self.is_prepared = false;
        self.token
    }

    /// Builds the JoinGroup request of a member that subscribes to `topics` and owns `owned`.
    pub fn join_request(
        &self,
        config: &ConsumerConfig,
        group: GroupId,
        topics: Vec<TopicName>,
        owned: impl Iterator<Item = (TopicName, PartitionIndex)>,
    ) -> JoinGroupRequest {
        let subscription = Subscription {
            topics,
            user_data: None,
            owned: by_topic(owned),
            generation: self.state.generation().map_or(GroupEpoch::NONE, |joined| joined.epoch),
        };
        let protocols = strategies(config).into_iter().map(|strategy| {
            let mut subscription = subscription.clone();
            // `sticky` is eager, so `owned` is empty by now. The previous assignment goes in the user data instead.
            if &*strategy.0 == "sticky" {
                let memory = StickyUserData {
                    partitions: by_topic(self.target.iter().cloned()),
                    generation: self.assigned_in,
                };
                subscription.user_data = Some(memory.encode());
            }
            let bytes = subscription.encode();
            (strategy, bytes)
        });
        JoinGroupRequest {
            group,
            session_timeout: millis(config.session_timeout_ms),
            rebalance_timeout: millis(config.rebalance_timeout_ms()),
            member: self.id().cloned(),
            instance: config.group_instance_id.as_deref().map(GroupInstanceId::from),
            protocol_type: "consumer".to_string(),
            protocols: protocols.collect(),
        }
    }

    pub(super) fn joined(&mut self, now: Instant, config: &ConsumerConfig, reply: Reply) -> Next {
        let Reply::Response(Response::JoinGroup(response)) = reply else {
            return Next::JoinLater(None);
        };
        match response.error {
            ErrorCode::None => {
                let leadership = Leadership::of(&response);
                let Some(member) = response.member else {
                    return Next::JoinLater(None);
                };
                let (progress, next) = match &leadership {
                    Some(_) => (Progress::Assigning, Next::Lead),
                    None => (Progress::Syncing, Next::Sync),
                };
                let mut generation = Generation::new(now, config, member, response.generation, leadership);
                if self.is_cooperative && config.trial_client.has(Behaviour::HeartbeatsSoonAfterJoin) {
                    generation.heartbeat_at = generation.heartbeat_at.min(now + FIRST_HEARTBEAT);
                }
                self.state = State::Joined { generation, progress };
                self.failures = 0;
                next
            }
            ErrorCode::MemberIdRequired => {
                let identity = response.member.map_or(Identity::Unknown, Identity::Named);
                let retry_at = Instant(0);
                self.state = State::Unjoined { retry_at, identity };
                Next::Wait
            }
            ErrorCode::RebalanceInProgress => self.join_at_once(),
            ErrorCode::UnknownMemberId => Next::Lost { keeps_id: false },
            ErrorCode::CoordinatorLoadInProgress | ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator => {
                Next::JoinLater(Some(response.error))
            }
            ErrorCode::GroupAuthorizationFailed => Next::Denied(response.error),
            error => Next::Failed(error),
        }
    }

    fn join_at_once(&mut self) -> Next {
        self.join_at(Instant(0));
        Next::Wait
    }

    /// The leader's state, while it waits for the metadata of the group's topics.
    pub(super) fn assigning(&mut self) -> Option<&mut Leadership> {
        match &mut self.state {
            State::Joined {
                generation,
                progress: Progress::Assigning,
            } => generation.leadership.as_mut(),
            _ => None,
        }
    }

    /// Marks a SyncGroup as in flight, and returns its token, member id and generation.
    pub fn begin_sync(&mut self) -> Option<(u64, MemberId, GroupEpoch)> {
        let State::Joined { generation, progress } = &mut self.state else {
            return None;
        };
        *progress = Progress::Syncing;
        Some((self.token, generation.member.clone(), generation.epoch))
    }

    pub(super) fn synced(&mut self, reply: Reply) -> Next {
        let Reply::Response(Response::SyncGroup(response)) = reply else {
            return Next::JoinLater(None);
        };
        match response.error {
            ErrorCode::None => {
                let Ok(assignment) = Assignment::decode(&response.assignment) else {
                    return Next::Failed(ErrorCode::InconsistentGroupProtocol);
                };
                let State::Joined { generation, progress } = &mut self.state else {
                    return Next::Wait;
                };
                let partitions = assignment.partitions.into_iter();
                self.target = partitions
                    .flat_map(|(topic, indexes)| indexes.into_iter().map(move |index| (topic.clone(), index)))
                    .collect();
                self.assigned_in = generation.epoch;
                *progress = Progress::Stable;
                self.failures = 0;
                Next::Assigned
            }
            // The member got no new assignment, so it rejoins claiming its old one (KAFKA-13891).
            ErrorCode::RebalanceInProgress => self.join_at_once(),
            ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator => Next::JoinLater(Some(response.error)),
            ErrorCode::GroupAuthorizationFailed => Next::Denied(response.error),
            error => loss(error).unwrap_or(Next::Failed(error)),
        }
    }

    /// Makes the leader rejoin if a topic's partition count has changed since the assignment.
    pub fn follow_partition_counts(&mut self, count: impl Fn(&TopicName) -> Option<u32>) {
        let leadership = self.state.generation().and_then(|of| of.leadership.as_ref());
        if self.is_stable() && leadership.is_some_and(|leadership| leadership.is_outdated(count)) {
            self.must_rejoin = true;
        }
    }

    // ---- heartbeats

    /// The current heartbeat schedule, or `None` between generations. Restarts the session timer if it has expired.
    pub(super) fn heartbeats(&mut self, now: Instant, session: Duration) -> Option<Heartbeats> {
        let State::Joined { generation, .. } = &mut self.state else {
            return None;
        };
        Some(generation.heartbeats(now, session, self.token))
    }

    /// When the next heartbeat is due. `None` between generations.
    pub fn heartbeat_at(&self) -> Option<Instant> {
        match &self.state {
            State::Joined { generation, .. } => Some(generation.heartbeat_at),
            State::Unjoined { .. } | State::Joining { .. } => None,
        }
    }

    pub fn awaits_heartbeat(&self) -> bool {
        self.state.generation().is_some_and(Generation::awaits_heartbeat)
    }

    /// Marks a heartbeat as in flight. The following one is due at `next`.
    pub fn heartbeat_sent(&mut self, next: Instant) {
        if let State::Joined { generation, .. } = &mut self.state {
            generation.heartbeat_sent(next);
        }
    }

    /// Handles the reply to a Heartbeat. If the member is still in the group, its session is extended to
    /// `session_ends`. After a failure, the next heartbeat is sent at `retry_at`.
    pub(super) fn on_heartbeat_reply(&mut self, session_ends: Instant, retry_at: Instant, reply: &Reply) -> Next {
        let is_stable = self.is_stable();
        let Some(generation) = self.state.generation_mut() else {
            return Next::Wait;
        };
        generation.heartbeat_ended();
        let error = match reply {
            Reply::Response(Response::Heartbeat(response)) => response.error,
            Reply::Response(_) => ErrorCode::UnknownServerError,
            Reply::Lost(error) => *error,
        };
        match error {
            ErrorCode::None => {
                generation.extend_session(session_ends);
                Next::Wait
            }
            ErrorCode::RebalanceInProgress => {
                generation.extend_session(session_ends);
                self.must_rejoin |= is_stable;
                Next::Wait
            }
            ErrorCode::FencedInstanceId => Next::Failed(error),
            error => loss(error).unwrap_or_else(|| {
                generation.retry_heartbeat(retry_at);
                Next::Continue(error)
            }),
        }
    }

    /// Handles the error of a commit sent in this generation.
    pub(in super::super) fn commit_refused(&mut self, error: ErrorCode) -> Next {
        match error {
            ErrorCode::RebalanceInProgress => {
                self.must_rejoin = true;
                Next::Wait
            }
            error => loss(error).unwrap_or(Next::Wait),
        }
    }
}

/// `Next::Lost` for the errors that end a generation.
fn loss(error: ErrorCode) -> Option<Next> {
    match error {
        ErrorCode::UnknownMemberId => Some(Next::Lost { keeps_id: false }),
        ErrorCode::IllegalGeneration => Some(Next::Lost { keeps_id: true }),
        _ => None,
    }
}
