//! Sends whatever a share consumer may send now.

use alloc::vec::Vec;
use core::mem;

use super::session::{PendingAcks, SendMode, Session};
use super::{Lifecycle, PendingRequest, ShareConsumer};
use crate::client::network::Peer;
use crate::config::{AcquireMode, wire_millis};
use crate::machine::{Channel, Instant, earliest};
use crate::protocol::{
    ErrorCode, FindCoordinatorRequest, Request, ShareAcknowledgeRequest, ShareFetchRequest, ShareSessionEpoch,
};
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{NodeId, TopicPartition};

impl ShareConsumer {
    pub(super) fn pump(&mut self, now: Instant) {
        if self.is_closed() {
            return;
        }
        self.wake = None;
        if self
            .membership
            .poll_by()
            .is_some_and(|deadline| self.is_due(now, deadline))
        {
            self.membership.leave();
        }
        for node in self.sessions.keys().copied().collect::<Vec<_>>() {
            self.fail_unsendable(node);
            self.send_acknowledgements(now, node);
        }
        let is_committing = |session: &Session| session.has(SendMode::Async) || session.has(SendMode::Sync);
        if self.lifecycle == Lifecycle::Open && self.wants_records && !self.sessions.values().any(is_committing) {
            self.send_fetches(now);
        }
        let has_sessions = self
            .sessions
            .values()
            .any(|session| session.is_open() || session.in_flight.is_some());
        if self.lifecycle != Lifecycle::Open && !has_sessions {
            self.membership.leave();
        }
        self.send_heartbeat(now);
        self.send_metadata_request(now);
        if let Lifecycle::Closing { until } = self.lifecycle
            && (self.is_due(now, until) || !has_sessions && !self.membership.is_leaving())
        {
            self.lifecycle = Lifecycle::Closed;
            for session in mem::take(&mut self.sessions).into_values() {
                for pending in session.in_flight.iter().flatten().chain(&session.waiting) {
                    self.complete(pending, ErrorCode::RequestTimedOut);
                }
            }
        }
    }

    /// Whether `due` has been reached. If not, schedules a wake-up for it.
    fn is_due(&mut self, now: Instant, due: Instant) -> bool {
        if due > now {
            self.wake = earliest([self.wake, Some(due)]);
        }
        due <= now
    }

    /// Whether a request can go to `peer` now. If not, the consumer connects or waits.
    fn can_send(&mut self, now: Instant, peer: Peer) -> bool {
        self.network.ready_at(peer).is_some_and(|ready| self.is_due(now, ready))
            && self.network.ready(&mut context!(self, now), peer)
    }

    fn can_use_session(&mut self, now: Instant, node: NodeId) -> bool {
        let session = self.sessions.entry(node).or_default();
        let retry_at = session.retry_at;
        session.in_flight.is_none() && self.is_due(now, retry_at) && self.can_send(now, (node, Channel::Client))
    }

    fn send(&mut self, now: Instant, peer: Peer, request: Request, purpose: PendingRequest) {
        self.network.request(&mut context!(self, now), peer, request, purpose);
    }

    fn send_metadata_request(&mut self, now: Instant) {
        if self.metadata.refresh_at().is_some_and(|due| due <= now)
            && let Some(node) = self.metadata.any_broker(&mut context!(self, now), &mut self.network)
        {
            let request = self.metadata.request();
            self.send(now, (node, Channel::Client), request.into(), PendingRequest::Metadata);
        }
    }

    fn send_heartbeat(&mut self, now: Instant) {
        if !self.membership.next_request().is_some_and(|due| self.is_due(now, due)) {
            return;
        }
        if let Some(node) = self.membership.coordinator {
            if self.can_send(now, (node, Channel::Coordinator)) {
                let request = self.membership.heartbeat(self.config.client_rack.as_deref());
                self.send(
                    now,
                    (node, Channel::Coordinator),
                    request.into(),
                    PendingRequest::Membership,
                );
            }
        } else if let Some(node) = self.metadata.any_broker(&mut context!(self, now), &mut self.network) {
            self.membership.begin_lookup();
            let request = FindCoordinatorRequest::of_group(self.membership.group.clone());
            self.send(now, (node, Channel::Client), request.into(), PendingRequest::Membership);
        } else {
            self.wake = earliest([self.wake, self.metadata.next_request_at(&self.network, Some(now), None)]);
        }
    }

    /// Fails the acknowledgements whose locks were lost with their session or in a leader change.
    fn fail_unsendable(&mut self, node: NodeId) {
        let session = self.sessions.entry(node).or_default();
        let is_unsendable = |pending: &mut PendingAcks| {
            let has_moved = self
                .metadata
                .leader(pending.partition)
                .is_some_and(|(leader, _)| leader != node);
            // Java commits only for partitions that are still in the session.
            has_moved || pending.mode != SendMode::Piggyback && !session.partitions.contains(&pending.partition)
        };
        let (failed, error) = if session.is_open() {
            (
                session.waiting.extract_if(.., is_unsendable).collect(),
                ErrorCode::NotLeaderOrFollower,
            )
        } else {
            (mem::take(&mut session.waiting), ErrorCode::NetworkException)
        };
        for pending in &failed {
            self.complete(pending, error);
        }
    }

    /// Sends the next commit, or closes the session once there is none.
    fn send_acknowledgements(&mut self, now: Instant, node: NodeId) {
        let session = self.sessions.entry(node).or_default();
        let commit = [SendMode::Async, SendMode::Sync]
            .into_iter()
            .find(|mode| session.has(*mode));
        let is_needed = session.is_open() && (commit.is_some() || self.lifecycle != Lifecycle::Open);
        if !is_needed || !self.can_use_session(now, node) {
            return;
        }
        let session = self.sessions.entry(node).or_default();
        if commit.is_none() {
            session.epoch = ShareSessionEpoch::FINAL;
        }
        let (partitions, is_renew_ack) = session.begin_request(commit.unwrap_or(SendMode::Piggyback));
        let request = ShareAcknowledgeRequest {
            group: self.membership.group.clone(),
            member: self.membership.id.clone(),
            session_epoch: session.epoch,
            is_renew_ack,
            partitions,
        };
        self.send(
            now,
            (node, Channel::Client),
            request.into(),
            PendingRequest::Session(node),
        );
    }

    fn send_fetches(&mut self, now: Instant) {
        let mut requested: SortedMap<NodeId, SortedSet<TopicPartition>> =
            self.sessions.keys().map(|node| (*node, SortedSet::new())).collect();
        let mut chosen = None;
        let is_limited = self.config.share_acquire_mode == AcquireMode::RecordLimit;
        for index in 0..self.membership.assignment.len() {
            let partition = self.membership.assignment[index];
            let Some((leader, _)) = self.metadata.leader(partition) else {
                self.metadata.request_update();
                continue;
            };
            requested.entry(leader).or_default().insert(partition);
            if is_limited && self.fetching_from.is_none() && self.can_use_session(now, leader) {
                self.fetching_from = Some(leader);
                chosen = Some(index);
            }
        }
        if let Some(index) = chosen {
            self.membership.assignment[index..].rotate_left(1);
        }
        for (node, partitions) in requested {
            let may_acquire = !partitions.is_empty() && (!is_limited || self.fetching_from == Some(node));
            let session = self.sessions.entry(node).or_default();
            let is_needed = may_acquire || !session.waiting.is_empty() || session.partitions != partitions;
            if is_needed && self.can_use_session(now, node) {
                let request = self.fetch(node, partitions, may_acquire);
                self.send(
                    now,
                    (node, Channel::Client),
                    request.into(),
                    PendingRequest::Session(node),
                );
            }
        }
    }

    fn fetch(&mut self, node: NodeId, requested: SortedSet<TopicPartition>, may_acquire: bool) -> ShareFetchRequest {
        let session = self.sessions.entry(node).or_default();
        let (acknowledged, is_renew_ack) = session.begin_request(SendMode::Piggyback);
        let mut partitions: SortedMap<_, _> = acknowledged.into_iter().collect();
        for added in requested.difference(&session.partitions) {
            partitions.entry(*added).or_default();
            if let Some(name) = self.metadata.name(added.topic) {
                self.names.insert(added.topic, name.clone());
            }
        }
        // The broker adds each acknowledged partition to the session, so list it as forgotten unless it is being
        // fetched.
        let known: SortedSet<TopicPartition> = session.partitions.iter().chain(partitions.keys()).copied().collect();
        let forgotten = known.difference(&requested).copied().collect();
        session.partitions = requested;
        let limit = |setting: u32| if may_acquire && !is_renew_ack { setting } else { 0 };
        ShareFetchRequest {
            group: self.membership.group.clone(),
            member: self.membership.id.clone(),
            session_epoch: session.epoch,
            max_wait_ms: limit(wire_millis(self.config.fetch_max_wait_ms)),
            min_bytes: limit(self.config.fetch_min_bytes),
            max_bytes: limit(self.config.fetch_max_bytes),
            max_records: limit(self.config.max_poll_records),
            batch_size: limit(self.config.max_poll_records),
            acquire_mode: self.config.share_acquire_mode,
            is_renew_ack,
            partitions: partitions.into_iter().collect(),
            forgotten,
        }
    }
}
