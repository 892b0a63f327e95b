//! A classic member's id, its generation, and its progress in that generation.

use core::time::Duration;

use super::leadership::Leadership;
use crate::config::{ConsumerConfig, millis};
use crate::machine::Instant;
use crate::types::{GroupEpoch, MemberId};

/// A member's state in the join cycle.
pub(super) enum State {
    /// Waiting to join, at `retry_at` or later.
    Unjoined { retry_at: Instant, identity: Identity },
    /// JoinGroup is in flight.
    Joining { identity: Identity },
    /// In a generation.
    Joined { generation: Generation, progress: Progress },
}

/// The identity with which a member joins.
#[derive(Default)]
pub(super) enum Identity {
    /// No member id yet.
    #[default]
    Unknown,
    /// A member id from the coordinator, but no generation.
    Named(MemberId),
    /// The previous generation, which the member keeps until it is in the next one.
    Member(Generation),
}

/// A member's progress within a generation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Progress {
    /// The member is the leader, and waits for the metadata of the group's topics.
    Assigning,
    /// SyncGroup is in flight.
    Syncing,
    /// The member has its assignment.
    Stable,
    /// The member got no assignment, and rejoins at `retry_at` or later. Heartbeats continue.
    Failed { retry_at: Instant },
}

/// A generation that the member has joined.
pub(super) struct Generation {
    pub member: MemberId,
    pub epoch: GroupEpoch,
    /// `Some` if this member is the group leader.
    pub leadership: Option<Leadership>,
    pub heartbeat_at: Instant,
    is_heartbeat_in_flight: bool,
    /// The coordinator counts as lost if it has not responded by this time.
    session_ends: Instant,
}

/// The current heartbeat schedule, with the fields needed to send one.
pub(super) struct Heartbeats {
    pub member: MemberId,
    pub generation: GroupEpoch,
    pub token: u64,
    /// When the next heartbeat is due. `None` while one is in flight.
    pub next: Option<Instant>,
    pub session_ends: Instant,
    /// Whether the coordinator has not responded for a whole session timeout.
    pub is_silent: bool,
}

impl Identity {
    pub fn id(&self) -> Option<&MemberId> {
        match self {
            Identity::Unknown => None,
            Identity::Named(id) => Some(id),
            Identity::Member(generation) => Some(&generation.member),
        }
    }

    pub fn generation(&self) -> Option<&Generation> {
        match self {
            Identity::Unknown | Identity::Named(_) => None,
            Identity::Member(generation) => Some(generation),
        }
    }
}

impl State {
    pub const UNJOINED: State = State::Unjoined {
        retry_at: Instant(0),
        identity: Identity::Unknown,
    };

    /// The generation that the member last joined, unless it has lost it.
    pub fn generation(&self) -> Option<&Generation> {
        match self {
            State::Unjoined { identity, .. } | State::Joining { identity } => identity.generation(),
            State::Joined { generation, .. } => Some(generation),
        }
    }

    pub fn generation_mut(&mut self) -> Option<&mut Generation> {
        match self {
            State::Unjoined {
                identity: Identity::Member(generation),
                ..
            }
            | State::Joining {
                identity: Identity::Member(generation),
            }
            | State::Joined { generation, .. } => Some(generation),
            State::Unjoined { .. } | State::Joining { .. } => None,
        }
    }

    pub fn into_identity(self) -> Identity {
        match self {
            State::Unjoined { identity, .. } | State::Joining { identity } => identity,
            State::Joined { generation, .. } => Identity::Member(generation),
        }
    }
}

impl Generation {
    pub fn new(
        now: Instant,
        config: &ConsumerConfig,
        member: MemberId,
        epoch: GroupEpoch,
        leadership: Option<Leadership>,
    ) -> Generation {
        Generation {
            member,
            epoch,
            leadership,
            heartbeat_at: now + millis(config.heartbeat_interval_ms),
            is_heartbeat_in_flight: false,
            session_ends: now + millis(config.session_timeout_ms),
        }
    }

    /// The current heartbeat schedule. Restarts the session timer if it has expired.
    pub fn heartbeats(&mut self, now: Instant, session: Duration, token: u64) -> Heartbeats {
        let is_silent = self.session_ends <= now;
        if is_silent {
            self.session_ends = now + session;
        }
        Heartbeats {
            member: self.member.clone(),
            generation: self.epoch,
            token,
            next: (!self.is_heartbeat_in_flight).then_some(self.heartbeat_at),
            session_ends: self.session_ends,
            is_silent,
        }
    }

    pub fn awaits_heartbeat(&self) -> bool {
        self.is_heartbeat_in_flight
    }

    /// Marks a heartbeat as in flight. The following one is due at `next`.
    pub fn heartbeat_sent(&mut self, next: Instant) {
        self.is_heartbeat_in_flight = true;
        self.heartbeat_at = next;
    }

    pub fn heartbeat_ended(&mut self) {
        self.is_heartbeat_in_flight = false;
    }

    pub fn extend_session(&mut self, ends: Instant) {
        self.session_ends = ends;
    }

    pub fn retry_heartbeat(&mut self, at: Instant) {
        self.heartbeat_at = at;
    }
}
