//! The classic protocol: members join, the leader computes the assignment, and each member syncs to get its share
//! (Kafka `AbstractCoordinator`, `ConsumerCoordinator`).
//!
//! With an eager strategy, a member revokes all partitions before it rejoins. With `cooperative-sticky` it keeps them,
//! revokes only those that the new assignment takes away, and rejoins once more so that others can get them (KIP-429).
//! No partition has two owners, because the assignor never assigns one that another member still claims.
//!
//! A member joins, reads the response and adopts its assignment only within a poll. Between polls it just sends
//! heartbeats.
//!
//! [`Classic`] holds the member's state and decides the follow-up to each response. This module carries it out.

use alloc::vec::Vec;

use bytes::Bytes;

use super::super::assignment::Assigned;
use super::super::commits::{CommitReason, Commits};
use super::super::pending::PendingGroupRequest;
use super::super::step::{Action, GroupRequestKind, Step};
use super::next::Next;
use super::reconcile::AfterRevoke;
use super::{Membership, Protocol};
use crate::client::network::Reply;
use crate::config::{Behaviour, millis};
use crate::machine::Instant;
use crate::protocol::{ErrorCode, HeartbeatRequest, Request, SyncGroupRequest};
use crate::types::{MemberId, NodeId, TopicName};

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
    /// Reconciles with the target in a stable generation, and joins if the member has no generation or must rejoin.
    pub fn pump_rebalance(&mut self, step: &mut Step<'_>, commits: &mut Commits, has_coordinator: bool) {
        let watches_partitions = step.config.trial_watch_partitions
            && (!step.config.trial_client.has(Behaviour::WatchesPartitionsOnTimer) || self.is_time_to_watch(step));
        let Some(classic) = self.protocol.classic() else {
            return;
        };
        if watches_partitions {
            classic.follow_partition_counts(|topic| step.metadata.topic(topic).map(|topic| topic.partitions));
        }
        // Reject an assignment with topics that are not subscribed. It may have been made for an earlier subscription,
        // or for a static member's earlier process.
        let is_foreign = |(topic, _): &(TopicName, _)| self.pattern.is_none() && !self.topics.contains(topic);
        if self.has_new_target && classic.target().iter().any(is_foreign) {
            classic.reject_target(
                step.assigned
                    .iter()
                    .map(|of| (of.topic.clone(), of.partition))
                    .collect(),
            );
            self.has_new_target = false;
        }
        if classic.is_stable() && !classic.is_prepared() && !self.reconcile(step, commits) && has_coordinator {
            self.prepare_join(step, commits);
        }
        // Before joining, pending commits must be sent in the old generation, and a pattern must be resolved to topics.
        if let Protocol::Classic(classic) = &self.protocol
            && let Some(due) = classic.joins_at()
            && self.is_idle()
            && !commits.has_unsent()
            && (self.pattern.is_none() || step.metadata.matching().is_some())
            && (due > step.now || step.claim_poll())
        {
            step.send_at(due, GroupRequestKind::Join);
        }
    }

    /// Refreshes the metadata periodically. Returns true once per refresh, when its response has arrived.
    fn is_time_to_watch(&mut self, step: &mut Step<'_>) -> bool {
        if self.watches_at <= step.now {
            self.watches_at = step.now + millis(step.config.metadata_max_age_ms.max(1));
            self.watches_after = Some(step.metadata.responses() + 1);
            step.push(Action::RefreshMetadata);
        }
        step.wake_at(self.watches_at);
        let has_arrived = |count: &mut u64| step.metadata.responses() >= *count;
        self.watches_after.take_if(has_arrived).is_some()
    }

    // ---- join

    /// Before it joins again, a member auto-commits and revokes what it cannot keep (`ConsumerCoordinator.onJoinPrepare`).
    fn prepare_join(&mut self, step: &mut Step<'_>, commits: &mut Commits) {
        let Some(classic) = self.protocol.classic() else {
            return;
        };
        if !classic.must_rejoin() || !step.claim_poll() {
            return;
        }
        classic.prepare();
        let is_eager = !classic.is_cooperative();
        let revoking = step.assigned.iter();
        let revoking = revoking.filter(|partition| is_eager || !self.topics.contains(&partition.topic));
        let revoking: Vec<_> = revoking.filter_map(Assigned::id).collect();
        let then = if is_eager {
            AfterRevoke::JoinEagerly
        } else {
            AfterRevoke::Nothing
        };
        self.has_new_target = false;
        self.begin_handover(step, commits, &revoking, Some(CommitReason::Rebalance), then);
    }

    pub fn join(&mut self, step: &Step<'_>) -> Option<(Request, PendingGroupRequest)> {
        let classic = self.protocol.classic()?;
        let owned = step.assigned.iter();
        let owned = owned.map(|assigned| (assigned.topic.clone(), assigned.partition));
        let request = classic.join_request(step.config, self.group.clone(), self.topics.clone(), owned);
        let token = classic.begin_join();
        Some((request.into(), PendingGroupRequest::Join { token }))
    }

    /// Stores the reply to a JoinGroup until the next poll, unless it is stale.
    pub fn on_join_reply(&mut self, token: u64, from: NodeId, reply: Reply) {
        if let Some(classic) = self.protocol.classic().filter(|classic| classic.is_current(token)) {
            classic.join_reply = Some((from, reply));
        }
    }

    /// Processes the stored JoinGroup reply once the application polls. Returns its sender and the follow-up.
    pub fn read_join_response(&mut self, step: &mut Step<'_>) -> Option<(NodeId, Next)> {
        let classic = self.protocol.classic()?;
        let (from, reply) = classic.join_reply.take_if(|_| step.claim_poll())?;
        Some((from, classic.joined(step.now, step.config, reply)))
    }

    // ---- assign and sync

    /// Runs the assignor on the leader, once the metadata of the group's topics is known.
    pub fn assign_group(&mut self, step: &mut Step<'_>) {
        let Some(leadership) = self.protocol.classic().and_then(Classic::assigning) else {
            return;
        };
        let is_fresh = step.metadata.responses() >= self.assigns_after;
        if !is_fresh || !leadership.topics().all(|topic| step.metadata.is_resolved(topic)) {
            return;
        }
        let known = |topic: &TopicName| Some((topic.clone(), step.metadata.topic(topic)?.partitions));
        let counts = leadership.topics().filter_map(known).collect();
        match leadership.assign(counts) {
            Some(assignments) => step.send(GroupRequestKind::Sync(assignments)),
            None => self.fail(step, ErrorCode::InconsistentGroupProtocol),
        }
    }

    /// Builds the SyncGroup request. Only the leader has `assignments`.
    pub fn sync(
        &mut self,
        step: &Step<'_>,
        assignments: Vec<(MemberId, Bytes)>,
    ) -> Option<(Request, PendingGroupRequest)> {
        let (token, member, generation) = self.protocol.classic()?.begin_sync()?;
        let request = SyncGroupRequest {
            group: self.group.clone(),
            generation,
            member,
            instance: step.instance(),
            protocol: None,
            assignments,
        };
        Some((request.into(), PendingGroupRequest::Sync { token }))
    }

    /// Handles the reply to a SyncGroup, unless it is stale.
    pub fn on_sync_reply(&mut self, token: u64, reply: Reply) -> Option<Next> {
        let classic = self.protocol.classic().filter(|classic| classic.is_current(token))?;
        Some(classic.synced(reply))
    }

    // ---- heartbeats

    /// Asks for a heartbeat to be sent if one is due. Returns true if the coordinator has not responded for a whole
    /// session timeout.
    pub fn pump_heartbeat(&mut self, step: &mut Step<'_>) -> bool {
        let session = millis(step.config.session_timeout_ms);
        let classic = self.protocol.classic();
        let Some(heartbeats) = classic.and_then(|classic| classic.heartbeats(step.now, session)) else {
            return false;
        };
        step.wake_at(heartbeats.session_ends);
        match heartbeats.next {
            Some(due) if due > step.now => step.wake_at(due),
            Some(_) => step.send(GroupRequestKind::Heartbeat {
                request: HeartbeatRequest {
                    group: self.group.clone(),
                    generation: heartbeats.generation,
                    member: heartbeats.member,
                    instance: step.instance(),
                },
                token: heartbeats.token,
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

    /// Handles the reply to a Heartbeat, unless it is stale. After a failure, the next one is sent at `retry_at`.
    pub fn on_heartbeat_reply(
        &mut self,
        step: &Step<'_>,
        token: u64,
        retry_at: Instant,
        reply: &Reply,
    ) -> Option<Next> {
        let classic = self.protocol.classic().filter(|classic| classic.is_current(token))?;
        Some(classic.on_heartbeat_reply(step.now + millis(step.config.session_timeout_ms), retry_at, reply))
    }
}
