//! The consumer protocol (KIP-848): heartbeats report the owned partitions, and responses carry the target assignment
//! (Kafka `ConsumerMembershipManager`, `ConsumerHeartbeatRequestManager`).
//!
//! [`Heartbeating`] tracks what the coordinator has been sent, and decides the follow-up to each response. The
//! membership carries it out.

use super::super::pending::PendingGroupRequest;
use super::super::step::{GroupRequestKind, Step};
use super::next::Next;
use super::{Membership, Protocol};
use crate::client::network::Reply;
use crate::machine::Instant;
use crate::protocol::Request;

mod state;
#[cfg(test)]
mod tests;

pub(super) use state::Heartbeating;
use state::Subscription;

impl Protocol {
    fn heartbeating(&mut self) -> Option<&mut Heartbeating> {
        match self {
            Protocol::Consumer(heartbeating) => Some(heartbeating),
            Protocol::Classic(_) => None,
        }
    }
}

impl Membership {
    pub fn pump_consumer_heartbeat(&self, step: &mut Step<'_>) {
        // A fenced member rejoins only after its application has been notified.
        if let Protocol::Consumer(member) = &self.protocol
            && (member.has_joined() || self.is_idle())
            && let Some(due) = member.due()
        {
            step.send_at(due, GroupRequestKind::ConsumerHeartbeat);
        }
    }

    /// Builds the next heartbeat request.
    pub fn consumer_heartbeat(&mut self, step: &Step<'_>) -> Option<(Request, PendingGroupRequest)> {
        let member = self.protocol.heartbeating()?;
        let subscription = Subscription {
            topics: self.topics.clone(),
            pattern: self.pattern.clone(),
        };
        let request = member.heartbeat(step.now, self.group.clone(), step.config, subscription);
        Some((
            request.into(),
            PendingGroupRequest::ConsumerHeartbeat { token: member.token() },
        ))
    }

    /// Handles the reply to a heartbeat, unless it is stale.
    pub fn on_consumer_heartbeat_reply(&mut self, now: Instant, token: u64, reply: Reply) -> Option<Next> {
        let member = self.protocol.heartbeating()?;
        member.is_current(token).then(|| member.on_reply(now, reply))
    }

    pub fn coordinator_lost(&mut self) {
        if let Some(member) = self.protocol.heartbeating() {
            member.coordinator_lost();
        }
    }
}
