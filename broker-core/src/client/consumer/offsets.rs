//! Fetches the group's committed offsets as the starting positions of new partitions
//! (`ConsumerCoordinator.fetchCommittedOffsets`).

use alloc::vec::Vec;

use crate::client::network::Reply;
use crate::config::{Behaviour, Exchange, GroupProtocol};
use crate::machine::Instant;
use crate::protocol::{ErrorCode, OffsetAndMetadata, OffsetFetchRequest, Response};
use crate::sorted::SortedMap;
use crate::types::{GroupEpoch, NodeId, TopicPartition};

use super::Consumer;
use super::assignment::Stage;
use super::membership::Membership;
use super::pending::PendingRequest;

impl Consumer {
    /// Sends OffsetFetch for all partitions that are waiting for their committed offset.
    pub(super) fn fetch_committed(&mut self, now: Instant) {
        let mut waiting = Vec::new();
        let mut next = None;
        for index in self.assigned.unsettled() {
            let partition = self.assigned.at(index);
            if partition.stage() != Stage::Committed || partition.id().is_none() || !partition.wants_request() {
                continue;
            }
            if partition.retry_at > now {
                next = Some(next.map_or(partition.retry_at, |next: Instant| next.min(partition.retry_at)));
            } else {
                waiting.push(index);
            }
        }
        if let Some(at) = next {
            self.wake_at(at);
        }
        if waiting.is_empty() {
            return;
        }
        let (Some(to), Some(group)) = (self.ready_coordinator(now), self.session.group()) else {
            return;
        };
        let (member, epoch) = self.session.membership().and_then(Membership::offset_reader).unzip();
        let tokens = self.assigned.begin_request(&waiting);
        let request = OffsetFetchRequest {
            group: group.clone(),
            member,
            member_epoch: epoch.unwrap_or(GroupEpoch::NONE),
            partitions: Some(tokens.iter().map(|(id, _)| *id).collect()),
            require_stable: true,
        };
        self.send_to_coordinator(now, to, request.into(), PendingRequest::Committed { to, tokens });
    }

    /// Handles the reply to OffsetFetch.
    pub(super) fn committed_found(
        &mut self,
        now: Instant,
        from: NodeId,
        tokens: Vec<(TopicPartition, u64)>,
        reply: Reply,
    ) {
        let mut tokens = self.assigned.end_request(tokens);
        match reply {
            Reply::Response(Response::OffsetFetch(response)) if !response.denied.is_empty() => {
                self.throw_unless_retriable(ErrorCode::TopicAuthorizationFailed);
            }
            // Some partition has offsets pending in an open transaction (KIP-447), so retry all of them.
            Reply::Response(Response::OffsetFetch(response)) if !response.unstable.is_empty() => {}
            Reply::Response(Response::OffsetFetch(response)) if response.error.is_ok() => {
                let ignores_epochs =
                    self.assigned.skips_validation || self.config.trial_client.has(Behaviour::TrustsCommittedOffsets);
                for (id, mut stored) in response.partitions {
                    if let Some(stored) = stored.as_mut().filter(|_| ignores_epochs) {
                        stored.leader_epoch = None;
                    }
                    // Wait for metadata with this epoch: a leader from an earlier epoch would report the offset as
                    // truncated.
                    if let Some(epoch) = stored.as_ref().and_then(|stored| stored.leader_epoch)
                        && self.metadata.learn_committed_epoch(id, epoch)
                    {
                        self.follow_metadata(now);
                    }
                    if let Some(index) = tokens.remove(&id) {
                        self.begin_at(index, stored);
                    }
                }
            }
            Reply::Response(Response::OffsetFetch(response)) => {
                self.step(now, |session, step| {
                    session.follow_coordinator_error(step, from, Exchange::Heartbeat, response.error)
                });
                // In the consumer protocol a stale epoch is not reported, as the next heartbeat brings the new one.
                if response.error != ErrorCode::StaleMemberEpoch || self.config.group_protocol == GroupProtocol::Classic
                {
                    self.throw_unless_retriable(response.error);
                }
                if self.quirks.reset_on_transient_error && response.error.is_retriable() {
                    return self.begin_without_offsets(tokens);
                }
            }
            Reply::Response(_) | Reply::Lost(_) => {}
        }
        for index in tokens.into_values() {
            self.back_off(now, index);
        }
    }

    /// The quirk `reset-on-transient-error`: acts as if there were no committed offsets, instead of retrying.
    fn begin_without_offsets(&mut self, tokens: SortedMap<TopicPartition, usize>) {
        for index in tokens.into_values() {
            self.begin_at(index, None);
        }
    }

    fn begin_at(&mut self, index: usize, stored: Option<OffsetAndMetadata>) {
        let change = self.assigned.begin_at(index, stored, self.config.auto_offset_reset);
        self.report_change(change);
    }
}
