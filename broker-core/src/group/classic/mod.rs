//! A group of the classic protocol: members join, the coordinator chooses one of them as the leader, the leader assigns.
//!
//! ```text
//! Empty ─join─▶ PreparingRebalance ─all joined, or time is up─▶ CompletingRebalance ─leader syncs─▶ Stable
//!                 ▲    │ nobody left: Empty                         │                                │
//!                 └────┴────────── a member joins, leaves or dies ──┴────────────────────────────────┘
//! ```
//! A generation that everybody has joined is not durable until the leader's assignment is: then one record holds all
//! of the group. Everything before that is in memory, and after a failover the last complete generation stands. So
//! the new id of a static member is written at once only in a stable group (KAFKA-10284). If the coordinator changes between
//! the join and the assignment, the next one fences the member.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::records::{StoredClassicGroup, StoredClassicMember, StoredClassicProtocol, StoredConsumerMember};
use super::step::{Step, Timer, Timers};
use super::{GroupRecord, Topics};
use crate::config::BrokerConfig;
use crate::machine::{Instant, ReplyTo};
use crate::protocol::consumer_protocol::{Assignment, Subscription};
use crate::protocol::{
    ErrorCode, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupResponse, OffsetCommitRequest,
    Request, Response, SyncGroupResponse,
};
use crate::sorted::{SortedMap, SortedSet};
use crate::trace::{self, Event, GroupState, RemovalCause};
use crate::types::{
    AssignorName, GroupEpoch, GroupId, GroupInstanceId, MemberId, Timestamp, TopicName, TopicPartition,
};

mod describe;
mod join;
mod membership;
mod state;

pub(super) use join::new_id;

#[cfg(test)]
mod tests;

/// A group of the classic protocol.
pub(super) struct ClassicGroup {
    state: GroupState,
    generation: GroupEpoch,
    /// The embedded protocol that the members use, such as `consumer`. `None` until the first member joins.
    protocol_type: Option<String>,
    /// The assignor of this generation.
    protocol: Option<AssignorName>,
    leader: Option<MemberId>,
    members: SortedMap<MemberId, Member>,
    /// Ids that were given out and have not joined yet (KIP-394).
    pending: SortedSet<MemberId>,
    /// Set during the initial rebalance delay of a group that was empty: how much longer it may wait, and whether a
    /// member has joined since the timer last fired.
    first_rebalance: Option<FirstRebalance>,
    /// When the group became empty. Only meaningful while it is.
    since: Timestamp,
}

/// A classic member converted to a consumer group member, with its partitions.
pub(super) type UpgradedMember = (MemberId, StoredConsumerMember, Vec<TopicPartition>);

/// The error for a subscription or assignment that is not in the format of Kafka's `ConsumerProtocol`.
#[derive(Debug)]
pub(super) struct Unreadable;

struct FirstRebalance {
    left: Duration,
    grew: bool,
}

struct Member {
    instance: Option<GroupInstanceId>,
    session_timeout: Duration,
    rebalance_timeout: Duration,
    /// The member's assignors in order of preference, each with its subscription.
    protocols: Vec<(AssignorName, Bytes)>,
    assignment: Bytes,
    /// The member's parked JoinGroup, during the join phase.
    joining: Option<ReplyTo>,
    /// The member's parked SyncGroup, until the leader sends the assignment.
    syncing: Option<ReplyTo>,
    /// The member has not completed a join yet, so it cannot send heartbeats.
    new: bool,
    /// The member has not sent SyncGroup in this generation.
    to_sync: bool,
}

impl ClassicGroup {
    /// Creates an empty group that starts at `generation`.
    pub(super) fn new(generation: GroupEpoch) -> ClassicGroup {
        ClassicGroup {
            state: GroupState::Empty,
            generation,
            protocol_type: None,
            protocol: None,
            leader: None,
            members: SortedMap::new(),
            pending: SortedSet::new(),
            first_rebalance: None,
            since: Timestamp::NONE,
        }
    }

    /// Restores a group from its record.
    pub(super) fn load(value: &StoredClassicGroup) -> ClassicGroup {
        let member = |stored: &StoredClassicMember| Member {
            instance: stored.instance.clone(),
            session_timeout: stored.session_timeout,
            rebalance_timeout: stored.rebalance_timeout,
            protocols: value
                .protocol
                .iter()
                .map(|name| (name.clone(), stored.subscription.clone().into()))
                .collect(),
            assignment: stored.assignment.clone().into(),
            joining: None,
            syncing: None,
            new: false,
            to_sync: false,
        };
        ClassicGroup {
            state: if value.members.is_empty() {
                GroupState::Empty
            } else {
                GroupState::Stable
            },
            protocol_type: Some(value.protocol_type.clone()),
            protocol: value.protocol.clone(),
            leader: value.leader.clone(),
            members: value
                .members
                .iter()
                .map(|stored| (stored.member.clone(), member(stored)))
                .collect(),
            since: value.since,

            ..ClassicGroup::new(value.generation)
        }
    }

    /// Starts a session for every member that has none.
    pub(super) fn start_sessions(&self, group: &GroupId, timers: &mut Timers, now: Instant) {
        for (id, member) in &self.members {
            timers.ensure(group, Timer::Session(id.clone()), now + member.session_timeout);
        }
        if self.leader.is_none() && !self.members.is_empty() {
            // The last record downgraded the group from the consumer protocol, and no leader has assigned since.
            timers.ensure(group, Timer::Downgraded, now);
        }
    }

    /// Applies a record that this group has just written: the leader's assignment, or the new id of a static member.
    pub(super) fn replay(&mut self, value: &StoredClassicGroup) {
        for stored in &value.members {
            let renamed = stored
                .instance
                .as_ref()
                .and_then(|instance| self.static_member(instance));
            if let Some(old) = renamed.filter(|old| *old != stored.member) {
                self.rename(&old, &stored.member);
            }
            if let Some(member) = self.members.get_mut(&stored.member) {
                member.assignment = stored.assignment.clone().into();
            }
        }
        if self.state == GroupState::CompletingRebalance && value.generation == self.generation {
            self.state = GroupState::Stable;
        }
        self.since = value.since;
    }

    pub(super) fn on_request(&mut self, step: &mut Step<'_, '_>, to: ReplyTo, request: Request) {
        match request {
            Request::JoinGroup(request) => self.join(step, to, *request),
            Request::SyncGroup(request) => self.sync(step, to, request),
            Request::Heartbeat(request) => {
                let error = self.heartbeat(step, &request);
                step.reply(to, HeartbeatResponse { error });
            }
            Request::LeaveGroup(request) => {
                let error = self.leave(step, &request);
                step.reply(to, LeaveGroupResponse { error });
            }
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, step: &mut Step<'_, '_>, timer: Timer) {
        match timer {
            Timer::Session(id) => self.session_expired(step, &id),
            Timer::Pending(id) => {
                self.pending.remove(&id);
                self.complete_join_if_all_are_here(step);
            }
            Timer::Join => self.join_time_is_up(step),
            Timer::Sync => self.sync_time_is_up(step),
            Timer::Downgraded if self.state == GroupState::Stable => self.prepare_rebalance(step),
            Timer::Patterns
            | Timer::AssignmentInterval
            | Timer::Downgraded
            | Timer::Revocation(_)
            | Timer::MemberJoin(_)
            | Timer::MemberSync(_) => {}
        }
    }

    /// Recovers from a failed append. If the record held the leader's assignment, no member knows it, so the rebalance
    /// restarts. If it held a static member's new id, the old id remains the member.
    pub(super) fn append_failed(&mut self, step: &mut Step<'_, '_>) {
        self.start_sessions(&step.group, step.timers, step.ctx.now);
        if self.state == GroupState::CompletingRebalance {
            self.prepare_rebalance(step);
        }
    }

    /// Takes all parked requests, and returns a response with `error` for each.
    pub(super) fn abandon(&mut self, error: ErrorCode) -> Vec<(ReplyTo, Response)> {
        let mut replies = Vec::new();
        for (id, member) in self.members.iter_mut() {
            if let Some(to) = member.joining.take() {
                replies.push((to, JoinGroupResponse::error(error, Some(id.clone())).into()));
            }
            if let Some(to) = member.syncing.take() {
                replies.push((to, SyncGroupResponse::error(error).into()));
            }
        }
        replies
    }

    pub(super) fn generation(&self) -> GroupEpoch {
        self.generation
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether a client has been given a member id and has not joined with it yet.
    pub(super) fn has_pending_members(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether the group may be upgraded to the consumer protocol.
    pub(super) fn may_upgrade(&self, config: &BrokerConfig) -> bool {
        config.group_consumer_migration_policy.allows_upgrade()
            && self.protocol_type.as_deref() == Some("consumer")
            && self.members.len() <= config.group_consumer_max_size as usize
    }

    /// Converts the members to consumer group members, each with its partitions. A member that joined but never synced
    /// has none. Partitions that a member has yet to revoke in a cooperative rebalance count as free (Kafka's
    /// `ConsumerGroup.fromClassicGroup`).
    pub(super) fn described_for_upgrade(&self, topics: &dyn Topics) -> Result<Vec<UpgradedMember>, Unreadable> {
        let describe = |(id, member): (&MemberId, &Member)| {
            let chosen = member
                .protocols
                .iter()
                .find(|(name, _)| Some(name) == self.protocol.as_ref());
            let (_, bytes) = chosen.or(member.protocols.first()).ok_or(Unreadable)?;
            let subscribed_topics = Subscription::decode(bytes)
                .map_err(|_| Unreadable)?
                .into_sorted_topics();
            Assignment::decode(&member.assignment).map_err(|_| Unreadable)?;
            let protocols = member.protocols.iter();
            let metadata = StoredConsumerMember {
                instance: member.instance.clone(),
                rebalance_timeout: member.rebalance_timeout,
                subscribed_topics,
                subscribed_topic_regex: None,
                server_assignor: None,
                classic: Some(StoredClassicProtocol {
                    session_timeout: member.session_timeout,
                    protocols: protocols.map(|(name, bytes)| (name.clone(), bytes.to_vec())).collect(),
                }),
            };
            Ok((id.clone(), metadata, partitions(topics, &member.assignment)))
        };
        self.members.iter().map(describe).collect()
    }

    /// Whether the group holds no state: no member has ever joined, and none is about to.
    pub(super) fn is_blank(&self) -> bool {
        self.is_empty() && self.pending.is_empty() && self.generation == GroupEpoch::ZERO
    }

    /// See [`Groups::validate_commit`](super::Groups::validate_commit).
    pub(super) fn validate_commit(&self, request: &OffsetCommitRequest, relaxed: bool) -> Result<(), ErrorCode> {
        let generation = request.generation_id_or_member_epoch;
        if generation < GroupEpoch::ZERO && self.state == GroupState::Empty {
            return Ok(());
        }
        let member = request.member.clone().unwrap_or_else(|| "".into());
        self.check_member(&member, request.instance.as_ref())?;
        let earlier = relaxed && generation < self.generation;
        if generation != self.generation && !earlier {
            return Err(ErrorCode::IllegalGeneration);
        }
        if self.state == GroupState::CompletingRebalance {
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// Renews the member's session, since a commit counts as a heartbeat.
    pub(super) fn committed(&self, group: &GroupId, timers: &mut Timers, now: Instant, member: &MemberId) {
        if let Some(known) = self.members.get(member) {
            timers.start(group, Timer::Session(member.clone()), now + known.session_timeout);
        }
    }

    /// See [`Groups::unused_since`](super::Groups::unused_since). `topic` is the name of the partition's topic, if
    /// known.
    pub(super) fn unused_since(&self, topic: Option<&TopicName>, committed: Timestamp) -> Option<Timestamp> {
        match self.state {
            // Later commits, by consumers that assign partitions manually, do not restart the retention period.
            GroupState::Empty if self.since != Timestamp::NONE => Some(self.since),
            GroupState::Empty => Some(committed),
            GroupState::Stable if self.protocol_type.as_deref() == Some("consumer") => {
                let subscriptions = self
                    .members
                    .values()
                    .map(|member| subscription(self.protocol.as_ref(), member));
                // A subscription that cannot be read may name any topic.
                let mut topics = subscriptions.map(|bytes| Subscription::decode(&bytes).map(|decoded| decoded.topics));
                let used = topics.any(|topics| topics.map_or(true, |topics| topic.is_some_and(|t| topics.contains(t))));
                (!used).then_some(committed)
            }
            _ => None,
        }
    }

    /// Checks that `member` is in the group and, if `instance` is given, that it is the current holder of that instance
    /// id.
    fn check_member(&self, member: &MemberId, instance: Option<&GroupInstanceId>) -> Result<(), ErrorCode> {
        if let Some(instance) = instance {
            match self.static_member(instance) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(current) if current != *member => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        if !self.members.contains_key(member) {
            return Err(ErrorCode::UnknownMemberId);
        }
        Ok(())
    }

    fn static_member(&self, instance: &GroupInstanceId) -> Option<MemberId> {
        let mut members = self.members.iter();
        members
            .find(|(_, member)| member.instance.as_ref() == Some(instance))
            .map(|(id, _)| id.clone())
    }

    /// Changes the member id of a static member.
    fn rename(&mut self, old: &MemberId, new: &MemberId) {
        let member = self.members.remove(old).expect("who is renamed is a member");
        self.members.insert(new.clone(), member);
        if self.leader.as_ref() == Some(old) {
            self.leader = Some(new.clone());
        }
    }

    fn become_state(&mut self, step: &mut Step<'_, '_>, state: GroupState) {
        assert!(
            state::may_become(self.state, state),
            "a classic group went from {:?} to {state:?}",
            self.state
        );
        self.state = state;
        let event = self.state_event(step, state);
        step.trace(event);
    }

    fn state_event(&self, step: &Step<'_, '_>, state: GroupState) -> Event {
        Event::GroupChanged(trace::GroupChanged {
            group: step.group.clone(),
            state,
            epoch: self.generation,
            members: self.members.len() as u32,
        })
    }

    fn assignment_event(&self, step: &Step<'_, '_>, id: &MemberId, member: &Member, assignment: &[u8]) -> Event {
        Event::MemberChanged(trace::MemberChanged {
            group: step.group.clone(),
            member: id.clone(),
            instance: member.instance.clone(),
            epoch: self.generation,
            assigned: partitions(step.topics, assignment),
            revoking: Vec::new(),
        })
    }

    /// The record that would recreate this group.
    pub(super) fn to_record(&self, group: &GroupId) -> GroupRecord {
        GroupRecord::ClassicGroup {
            group: group.clone(),
            value: Some(self.to_stored(self.since)),
        }
    }

    fn to_stored(&self, since: Timestamp) -> StoredClassicGroup {
        let member = |(id, member): (&MemberId, &Member)| StoredClassicMember {
            member: id.clone(),
            instance: member.instance.clone(),
            session_timeout: member.session_timeout,
            rebalance_timeout: member.rebalance_timeout,
            subscription: subscription(self.protocol.as_ref(), member).to_vec(),
            assignment: member.assignment.to_vec(),
        };
        StoredClassicGroup {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            since,
            members: self.members.iter().map(member).collect(),
        }
    }

    fn record(&self, step: &mut Step<'_, '_>, value: StoredClassicGroup) {
        let group = step.group.clone();
        step.record(GroupRecord::ClassicGroup {
            group,
            value: Some(value),
        });
    }
}

/// A member's subscription for an assignor.
fn subscription(protocol: Option<&AssignorName>, member: &Member) -> Bytes {
    let chosen = member.protocols.iter().find(|(name, _)| Some(name) == protocol);
    chosen.map(|(_, subscription)| subscription.clone()).unwrap_or_default()
}

/// Decodes the partitions of an assignment. Undecodable bytes yield none, and deleted topics are skipped.
fn partitions(topics: &dyn Topics, assignment: &[u8]) -> Vec<TopicPartition> {
    let mut partitions = Vec::new();
    for (name, indexes) in Assignment::decode(assignment).unwrap_or_default().partitions {
        if let Some((topic, _)) = topics.topic(&name) {
            partitions.extend(indexes.into_iter().map(|partition| TopicPartition { topic, partition }));
        }
    }
    partitions.sort();
    partitions
}
