//! A share consumer's membership: its heartbeats and its assignment. No partition is exclusive, so none is revoked.

use alloc::format;
use alloc::vec::Vec;

use crate::machine::Instant;
use crate::protocol::{ErrorCode, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use crate::random::Random;
use crate::types::{GroupEpoch, GroupId, MemberId, NodeId, TopicName, TopicPartition};

pub(super) struct Membership {
    pub group: GroupId,
    /// The member chooses its id, and keeps it when it joins again.
    pub id: MemberId,
    pub topics: Vec<TopicName>,
    /// In the order in which their leaders get a turn in `record_limit` mode.
    pub assignment: Vec<TopicPartition>,
    pub coordinator: Option<NodeId>,
    state: State,
    epoch: GroupEpoch,
    has_sent_topics: bool,
    /// When the next heartbeat or search for the coordinator is due; `None` while one is in flight.
    due: Option<Instant>,
    /// Failed requests since the last successful heartbeat.
    pub failures: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The next poll joins.
    Outside,
    /// The member leaves unless its application polls by then.
    Member {
        poll_by: Instant,
    },
    Leaving {
        is_sent: bool,
    },
    Failed(ErrorCode),
}

impl Membership {
    pub fn new(group: GroupId, rng: &mut Random) -> Membership {
        Membership {
            group,
            id: format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64())
                .as_str()
                .into(),
            topics: Vec::new(),
            assignment: Vec::new(),
            coordinator: None,
            state: State::Outside,
            epoch: GroupEpoch::ZERO,
            has_sent_topics: false,
            due: Some(Instant(0)),
            failures: 0,
        }
    }

    pub fn subscribe(&mut self, topics: Vec<TopicName>) {
        self.topics = topics;
        self.has_sent_topics = false;
        if self.topics.is_empty() {
            self.leave();
        }
    }

    pub fn polled(&mut self, poll_by: Instant) {
        if matches!(self.state, State::Outside | State::Member { .. }) {
            self.state = State::Member { poll_by };
        }
    }

    pub fn poll_by(&self) -> Option<Instant> {
        match self.state {
            State::Member { poll_by } => Some(poll_by),
            _ => None,
        }
    }

    pub fn leave(&mut self) {
        if matches!(self.state, State::Member { .. }) {
            self.state = State::Leaving { is_sent: false };
            self.due = self.due.map(|_| Instant(0));
            self.reset();
        }
    }

    pub fn is_leaving(&self) -> bool {
        matches!(self.state, State::Leaving { .. })
    }

    pub fn failure(&self) -> Option<ErrorCode> {
        match self.state {
            State::Failed(error) => Some(error),
            _ => None,
        }
    }

    /// When the next request is due. As in Java, a member does not look for its coordinator only to leave.
    pub fn next_request(&mut self) -> Option<Instant> {
        if self.is_leaving() && self.coordinator.is_none() {
            self.state = State::Outside;
        }
        self.due
            .filter(|_| matches!(self.state, State::Member { .. } | State::Leaving { .. }))
    }

    pub fn begin_lookup(&mut self) {
        self.due = None;
    }

    pub fn found(&mut self, coordinator: NodeId) {
        self.coordinator = Some(coordinator);
        self.due = Some(Instant(0));
    }

    pub fn heartbeat(&mut self, rack: Option<&str>) -> ShareGroupHeartbeatRequest {
        let mut member_epoch = self.epoch;
        if let State::Leaving { is_sent } = &mut self.state {
            *is_sent = true;
            member_epoch = GroupEpoch::NONE;
        }
        let subscribed_topics = (!self.has_sent_topics && !self.is_leaving()).then(|| self.topics.clone());
        self.has_sent_topics = !self.is_leaving();
        self.due = None;
        ShareGroupHeartbeatRequest {
            group: self.group.clone(),
            member: self.id.clone(),
            member_epoch,
            rack: rack.filter(|_| subscribed_topics.is_some()).map(Into::into),
            subscribed_topics,
        }
    }

    pub fn succeeded(&mut self, now: Instant, response: ShareGroupHeartbeatResponse) {
        self.failures = 0;
        self.due = Some(now);
        if self.poll_by().is_none() {
            return self.end_leave();
        }
        self.epoch = response.member_epoch;
        match response.assignment {
            // The next heartbeat confirms a new assignment at once.
            Some(new) if new.len() != self.assignment.len() || new.iter().any(|id| !self.assignment.contains(id)) => {
                self.assignment = new;
            }
            _ => self.due = Some(now + response.heartbeat_interval),
        }
    }

    /// A heartbeat or a search for the coordinator has failed.
    pub fn failed(&mut self, error: ErrorCode, retry_at: Instant) {
        self.failures = self.failures.saturating_add(1);
        self.due = Some(retry_at);
        self.has_sent_topics = false;
        match error {
            _ if self.poll_by().is_none() => self.end_leave(),
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => self.reset(),
            ErrorCode::CoordinatorLoadInProgress | ErrorCode::TopicAuthorizationFailed => {}
            error if error.is_retriable() => self.coordinator = None,
            error => {
                self.state = State::Failed(error);
                self.reset();
            }
        }
    }

    fn end_leave(&mut self) {
        if self.state == (State::Leaving { is_sent: true }) {
            self.state = State::Outside;
        }
    }

    fn reset(&mut self) {
        self.epoch = GroupEpoch::ZERO;
        self.has_sent_topics = false;
        self.assignment.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_leaves_only_if_its_new_subscription_is_empty() {
        let mut member = Membership::new("crew".into(), &mut Random::new(1, "member"));
        member.subscribe(["jobs".into()].into());
        member.polled(Instant(1));
        member.subscribe(["mail".into()].into());
        assert_eq!(member.heartbeat(None).subscribed_topics, Some(["mail".into()].into()));
        member.subscribe(Vec::new());
        assert_eq!(member.heartbeat(None).member_epoch, GroupEpoch::NONE);
    }
}
