//! The consumer protocol (KIP-848): heartbeats that say what the member owns and are answered with what it is to own
//! (Kafka `ConsumerMembershipManager`, `ConsumerHeartbeatRequestManager`).
//!
//! [`Heartbeating`] knows what the coordinator has been sent, and says what an answer leads to; the membership does that.

use super::super::asked::GroupAsked;
use super::super::commits::Commits;
use super::super::step::{Question, Step};
use super::next::Next;
use super::{Membership, Protocol};
use crate::client::network::Reply;
use crate::machine::Instant;
use crate::protocol::Request;
use crate::sorted::SortedSet;
use crate::types::TopicPartition;

mod state;
#[cfg(test)]
mod tests;

pub(super) use state::Heartbeating;
use state::Sent;

impl Protocol {
    fn heartbeating(&mut self) -> Option<&mut Heartbeating> {
        match self {
            Protocol::Consumer(heartbeating) => Some(heartbeating),
            Protocol::Classic(_) => None,
        }
    }
}

impl Membership {
    /// Moves towards the target; progress makes a heartbeat due.
    pub fn reconcile_and_report(&mut self, step: &mut Step<'_>, commits: &mut Commits) {
        let is_underway = self.reconcile(step);
        self.advance_release(step, commits);
        if let Some(member) = self.protocol.heartbeating() {
            member.report_progress(&claimed(step, member), is_underway);
        }
    }

    pub fn pump_consumer_heartbeat(&self, step: &mut Step<'_>) {
        // One that was fenced joins again when its application has been notified of it.
        if let Protocol::Consumer(member) = &self.protocol
            && (member.has_joined() || self.is_idle())
            && let Some(due) = member.due()
        {
            step.ask_at(due, Question::ConsumerHeartbeat);
        }
    }

    /// A heartbeat goes out.
    pub fn consumer_heartbeat(&mut self, step: &Step<'_>) -> Option<(Request, GroupAsked)> {
        let is_settled = self.is_idle() && !self.is_dirty;
        let member = self.protocol.heartbeating()?;
        let state = Sent {
            topics: self.topics.clone(),
            pattern: self.pattern.clone(),
            owned: claimed(step, member),
        };
        let request = member.heartbeat(step.now, self.group.clone(), step.config, state, is_settled);
        Some((request.into(), GroupAsked::ConsumerHeartbeat { turn: member.turn() }))
    }

    /// A heartbeat was answered, or its connection was lost.
    pub fn consumer_heartbeat_answered(&mut self, now: Instant, turn: u64, reply: Reply) -> Option<Next> {
        let member = self.protocol.heartbeating()?;
        member.is_at(turn).then(|| member.answered(now, reply))
    }

    /// Lets the coordinator say at once what has become of the membership.
    pub fn heartbeat_soon(&mut self) {
        if let Some(member) = self.protocol.heartbeating() {
            member.heartbeat_soon();
        }
    }

    pub fn coordinator_lost(&mut self) {
        if let Some(member) = self.protocol.heartbeating() {
            member.coordinator_lost();
        }
    }
}

/// What the member owns, also if the application is still to be notified, or is given and has not taken over because
/// metadata does not know the topic yet: the coordinator may not give it away before the member has answered that.
fn claimed(step: &Step<'_>, member: &Heartbeating) -> SortedSet<TopicPartition> {
    let mut claimed: SortedSet<TopicPartition> = step.assigned.ids().collect();
    let is_unknown = |id: &&TopicPartition| step.metadata.name(id.topic).is_none();
    claimed.extend(member.target().iter().filter(is_unknown).copied());
    claimed
}
