//! The classic protocol: members join, one of them assigns, all of them learn their parts (Kafka
//! `AbstractCoordinator`, `ConsumerCoordinator`).
//!
//! With an eager strategy a member gives up everything before it joins again. With `cooperative-sticky` it keeps what
//! it has, releases what the new assignment takes away from it, and then joins once more, so that others can get that
//! (KIP-429). In this way no partition has two owners: the assignor gives nobody what another member still claims.
//!
//! [`Classic`] knows how far the member has come, and says what an answer leads to; the membership does that here.

use alloc::vec::Vec;

use bytes::Bytes;

use super::super::asked::GroupAsked;
use super::super::commits::Commits;
use super::super::step::{Question, Step};
use super::next::Next;
use super::{Membership, Protocol};
use crate::client::network::Reply;
use crate::config::millis;
use crate::machine::Instant;
use crate::protocol::{ErrorCode, HeartbeatRequest, Request, SyncGroupRequest};
use crate::types::{MemberId, TopicName};

mod generation;
mod leadership;
mod state;
#[cfg(test)]
mod tests;

pub(super) use state::Classic;

impl Protocol {
    fn classic(&mut self) -> Option<&mut Classic> {
        match self {
            Protocol::Classic(classic) => Some(classic),
            Protocol::Consumer(_) => None,
        }
    }
}

impl Membership {
    /// Moves towards the target in a stable generation, and joins when there is none or another is called for.
    pub fn pump_rebalance(&mut self, step: &mut Step<'_>, commits: &mut Commits) {
        let Some(classic) = self.protocol.classic() else {
            return;
        };
        classic.follow_partition_counts(|topic| step.metadata.topic(topic).map(|topic| topic.partitions));
        if !classic.is_stable() {
            return self.pump_join(step);
        }
        if !classic.must_rejoin()
            && !self.reconcile(step)
            && let Some(classic) = self.protocol.classic()
        {
            classic.reconciled();
        }
        let is_idle = self.is_idle();
        if let Some(classic) = self.protocol.classic()
            && classic.must_rejoin()
            && is_idle
        {
            if classic.is_cooperative() || step.assigned.owned().next().is_none() {
                classic.join_at(Instant(0));
                return self.pump_join(step);
            }
            self.release_all(step);
        }
        self.advance_release(step, commits);
    }

    // ---- join

    fn pump_join(&self, step: &mut Step<'_>) {
        // First it must know what its pattern matches.
        if let Protocol::Classic(classic) = &self.protocol
            && self.is_idle()
            && let Some(due) = classic.joins_at()
            && (self.pattern.is_none() || step.metadata.matching().is_some())
        {
            step.ask_at(due, Question::Join);
        }
    }

    /// JoinGroup goes out.
    pub fn join(&mut self, step: &Step<'_>, commits: &mut Commits) -> Option<(Request, GroupAsked)> {
        let classic = self.protocol.classic()?;
        let owned = step.assigned.iter();
        let owned = owned.map(|assigned| (assigned.topic.clone(), assigned.partition));
        let request = classic.join_request(step.config, self.group.clone(), self.topics.clone(), owned);
        let turn = classic.begin_join();
        commits.end_term();
        Some((request.into(), GroupAsked::Join { turn }))
    }

    /// A JoinGroup was answered, or its connection was lost.
    pub fn joined(&mut self, step: &Step<'_>, turn: u64, reply: Reply) -> Option<Next> {
        let classic = self.protocol.classic().filter(|classic| classic.is_at(turn))?;
        Some(classic.joined(step.now, step.config, reply))
    }

    // ---- assign and sync

    /// The leader assigns, once it knows the topics of the group.
    pub fn assign_group(&mut self, step: &mut Step<'_>, commits: &mut Commits) {
        let Some(leadership) = self.protocol.classic().and_then(Classic::assigning) else {
            return;
        };
        if !leadership.topics().all(|topic| step.metadata.is_answered(topic)) {
            return;
        }
        let known = |topic: &TopicName| Some((topic.clone(), step.metadata.topic(topic)?.partitions));
        let counts = leadership.topics().filter_map(known).collect();
        match leadership.assign(counts) {
            Some(assignments) => step.ask(Question::Sync(assignments)),
            None => self.fail(step, commits, ErrorCode::InconsistentGroupProtocol),
        }
    }

    /// SyncGroup goes out, with the assignments of a leader.
    pub fn sync(&mut self, step: &Step<'_>, assignments: Vec<(MemberId, Bytes)>) -> Option<(Request, GroupAsked)> {
        let (turn, member, generation) = self.protocol.classic()?.begin_sync()?;
        let request = SyncGroupRequest {
            group: self.group.clone(),
            generation,
            member,
            instance: step.instance(),
            assignments,
        };
        Some((request.into(), GroupAsked::Sync { turn }))
    }

    /// A SyncGroup was answered, or its connection was lost.
    pub fn synced(&mut self, turn: u64, reply: Reply) -> Option<Next> {
        let classic = self.protocol.classic().filter(|classic| classic.is_at(turn))?;
        Some(classic.synced(reply))
    }

    // ---- heartbeats

    /// Wants a heartbeat sent if one is due; true if nothing has come from the coordinator for too long.
    pub fn pump_heartbeat(&mut self, step: &mut Step<'_>) -> bool {
        let session = millis(step.config.session_timeout_ms);
        let classic = self.protocol.classic();
        let Some(heartbeats) = classic.and_then(|classic| classic.heartbeats(step.now, session)) else {
            return false;
        };
        step.wake_at(heartbeats.session_ends);
        match heartbeats.next {
            Some(due) if due > step.now => step.wake_at(due),
            Some(_) => step.ask(Question::Heartbeat {
                request: HeartbeatRequest {
                    group: self.group.clone(),
                    generation: heartbeats.generation,
                    member: heartbeats.member,
                    instance: step.instance(),
                },
                turn: heartbeats.turn,
            }),
            None => {}
        }
        heartbeats.is_silent
    }

    pub fn heartbeat_sent(&mut self, step: &Step<'_>) {
        if let Some(classic) = self.protocol.classic() {
            classic.heartbeat_sent(step.now + millis(step.config.heartbeat_interval_ms));
        }
    }

    /// A Heartbeat was answered, or its connection was lost. If it failed, the next is tried at `soon`.
    pub fn heartbeat_answered(&mut self, step: &Step<'_>, turn: u64, soon: Instant, reply: &Reply) -> Option<Next> {
        let classic = self.protocol.classic().filter(|classic| classic.is_at(turn))?;
        Some(classic.heartbeat_answered(step.now + millis(step.config.session_timeout_ms), soon, reply))
    }
}
