//! The state machine of a member in the consumer protocol: what it has told the coordinator, and how responses change
//! it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::super::next::Next;
use crate::client::network::Reply;
use crate::config::{ConsumerConfig, millis};
use crate::machine::Instant;
use crate::protocol::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, ErrorCode, Response};
use crate::random::Random;
use crate::sorted::SortedSet;
use crate::types::{AssignorName, GroupEpoch, GroupId, GroupInstanceId, MemberId, TopicName, TopicPartition};

/// A member's state in the consumer protocol.
pub(in super::super) struct Heartbeating {
    id: MemberId,
    /// The member epoch, which is 0 until the coordinator has accepted the member.
    epoch: GroupEpoch,
    /// The target assignment, once the coordinator has sent one.
    target: Option<Vec<TopicPartition>>,
    /// The partitions owned when the last reconciliation ended. Heartbeats report these, even during the next
    /// reconciliation.
    reconciled: SortedSet<TopicPartition>,
    /// The heartbeat interval that the coordinator requested.
    interval: Duration,
    /// When the next heartbeat is due.
    due: Instant,
    is_in_flight: bool,
    /// Whether a heartbeat has been sent in this membership, so that the coordinator may know the member.
    is_known: bool,
    /// Whether the next heartbeat must be sent at once.
    is_urgent: bool,
    /// Incremented whenever the membership is reset. Responses to requests sent with an older token are ignored.
    token: u64,
    failures: u32,
    /// The subscription last sent to the coordinator. `None` if it may not have arrived, so that the next heartbeat is
    /// a full one.
    sent: Option<Subscription>,
    /// Whether a reconciliation has ended since the last heartbeat.
    must_acknowledge: bool,
}

pub(super) struct Subscription {
    pub topics: Vec<TopicName>,
    pub pattern: Option<String>,
}

impl Heartbeating {
    /// Creates a member with a client-generated id (KIP-1082).
    pub fn new(rng: &mut Random) -> Heartbeating {
        let (high, low) = (rng.next_u64(), rng.next_u64());
        let id = format!(
            "{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
            high >> 32,
            (high >> 16) & 0xffff,
            high & 0xffff,
            low >> 48,
            low & 0xffff_ffff_ffff
        );
        Heartbeating {
            id: MemberId::from(id.as_str()),
            epoch: GroupEpoch::ZERO,
            target: None,
            reconciled: SortedSet::new(),
            interval: Duration::ZERO,
            due: Instant(0),
            is_in_flight: false,
            is_known: false,
            is_urgent: false,
            token: 0,
            failures: 0,
            sent: None,
            must_acknowledge: false,
        }
    }

    // ---- queries

    pub fn target(&self) -> &[TopicPartition] {
        self.target.as_deref().unwrap_or_default()
    }

    /// The member id and epoch, once the member has joined.
    pub fn member(&self) -> Option<(MemberId, GroupEpoch)> {
        self.has_joined().then(|| (self.id.clone(), self.epoch))
    }

    pub fn has_joined(&self) -> bool {
        self.epoch > GroupEpoch::ZERO
    }

    /// Whether responses to requests sent with this token are still valid.
    pub fn is_current(&self, token: u64) -> bool {
        self.token == token
    }

    pub fn token(&self) -> u64 {
        self.token
    }

    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// When the next heartbeat is due. `None` while one is in flight.
    pub fn due(&self) -> Option<Instant> {
        let due = if self.is_urgent { Instant(0) } else { self.due };
        (!self.is_in_flight).then_some(due)
    }

    // ---- triggering a heartbeat

    /// Schedules the next heartbeat.
    pub fn heartbeat_at(&mut self, due: Instant) {
        self.is_urgent = false;
        self.due = due;
    }

    /// Lets a failed heartbeat be resent to the next coordinator without backoff.
    pub fn coordinator_lost(&mut self) {
        self.is_urgent |= self.sent.is_none();
    }

    /// Drops the membership, so that the next heartbeat rejoins at once.
    pub fn reset(&mut self) {
        self.token += 1;
        self.epoch = GroupEpoch::ZERO;
        self.target = None;
        self.reconciled.clear();
        self.is_in_flight = false;
        self.is_known = false;
        self.is_urgent = true;
        self.failures = 0;
        self.sent = None;
        self.must_acknowledge = false;
    }

    /// Completes a reconciliation, and schedules an immediate heartbeat that reports the owned partitions.
    pub fn acknowledge(&mut self, owned: SortedSet<TopicPartition>) {
        self.reconciled = owned;
        self.must_acknowledge = true;
        self.is_urgent = true;
    }

    // ---- heartbeats

    /// Builds the next heartbeat and marks it as in flight. It carries only the fields that changed, unless a full one
    /// is needed.
    pub(super) fn heartbeat(
        &mut self,
        now: Instant,
        group: GroupId,
        config: &ConsumerConfig,
        state: Subscription,
    ) -> ConsumerGroupHeartbeatRequest {
        let sent = self.sent.as_ref();
        let is_full = sent.is_none();
        let sends_topics = sent.is_none_or(|sent| sent.topics != state.topics);
        let sends_pattern = sent.and_then(|sent| sent.pattern.as_ref()) != state.pattern.as_ref();
        let sends_owned = core::mem::take(&mut self.must_acknowledge) || is_full;
        let assignor = config.group_remote_assignor.as_deref().map(AssignorName::from);
        let request = ConsumerGroupHeartbeatRequest {
            group,
            member: self.id.clone(),
            member_epoch: self.epoch,
            instance: config.group_instance_id.as_deref().map(GroupInstanceId::from),
            rebalance_timeout: is_full.then(|| millis(config.rebalance_timeout_ms())),
            subscribed_topics: sends_topics.then(|| state.topics.clone()),
            subscribed_topic_regex: sends_pattern.then(|| state.pattern.clone().unwrap_or_default()),
            server_assignor: assignor.filter(|_| is_full),
            owned: sends_owned.then(|| self.reconciled.iter().copied().collect()),
        };
        self.sent = Some(state);
        self.is_in_flight = true;
        self.is_known = true;
        self.is_urgent = false;
        self.due = now + self.interval;
        request
    }

    /// Handles the reply to a heartbeat.
    pub(super) fn on_reply(&mut self, now: Instant, reply: Reply) -> Next {
        self.is_in_flight = false;
        let error = match reply {
            Reply::Response(Response::ConsumerGroupHeartbeat(response)) if response.error.is_ok() => {
                return self.on_success(now, response);
            }
            Reply::Response(Response::ConsumerGroupHeartbeat(response)) => response.error,
            Reply::Response(_) => ErrorCode::UnknownServerError,
            Reply::Lost(error) => {
                self.sent = None;
                return Next::HeartbeatLater(error);
            }
        };
        match error {
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => Next::Lost { keeps_id: true },
            ErrorCode::CoordinatorLoadInProgress | ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator => {
                self.sent = None;
                Next::HeartbeatLater(error)
            }
            ErrorCode::TopicAuthorizationFailed => {
                self.sent = None;
                Next::Denied(error)
            }
            error => Next::Failed(error),
        }
    }

    /// Counts a failed heartbeat, and schedules the retry for `due`.
    pub fn failed(&mut self, due: Instant) {
        self.failures = self.failures.saturating_add(1);
        self.heartbeat_at(due);
    }

    fn on_success(&mut self, now: Instant, response: ConsumerGroupHeartbeatResponse) -> Next {
        if !self.has_joined() {
            // The interval was unknown when the first heartbeat was sent.
            self.due = now + response.heartbeat_interval;
        }
        self.failures = 0;
        self.epoch = response.member_epoch;
        self.interval = response.heartbeat_interval;
        let Some(mut target) = response.assignment else {
            return Next::Wait;
        };
        target.sort();
        if self.target.as_ref() == Some(&target) {
            return Next::Wait;
        }
        self.target = Some(target);
        Next::Assigned
    }

    /// The heartbeat that leaves the group, with epoch -1, or -2 for a static member that may return. `None` if the
    /// coordinator cannot know the member.
    pub fn leave_request(
        &self,
        group: GroupId,
        instance: Option<GroupInstanceId>,
    ) -> Option<ConsumerGroupHeartbeatRequest> {
        let leaving = match &instance {
            Some(_) => GroupEpoch::LEAVE_STATIC,
            None => GroupEpoch::NONE,
        };
        self.is_known.then(|| ConsumerGroupHeartbeatRequest {
            group,
            member: self.id.clone(),
            member_epoch: leaving,
            instance,
            rebalance_timeout: None,
            subscribed_topics: None,
            subscribed_topic_regex: None,
            server_assignor: None,
            owned: None,
        })
    }
}
