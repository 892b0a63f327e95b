//! Where new partitions begin: the positions that the group has stored (`ConsumerCoordinator.fetchCommittedOffsets`).

use alloc::vec::Vec;

use crate::client::network::Reply;
use crate::config::{Behaviour, Exchange, GroupProtocol};
use crate::machine::Instant;
use crate::protocol::{ErrorCode, OffsetAndMetadata, OffsetFetchRequest, Response};
use crate::sorted::SortedMap;
use crate::types::{GroupEpoch, NodeId, TopicPartition};

use super::Consumer;
use super::asked::Asked;
use super::assignment::Stage;
use super::membership::Membership;

impl Consumer {
    /// Asks for the stored positions of all partitions that wait for theirs.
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
        let turns = self.assigned.begin_turns(&waiting);
        let request = OffsetFetchRequest {
            group: group.clone(),
            member,
            member_epoch: epoch.unwrap_or(GroupEpoch::NONE),
            partitions: Some(turns.iter().map(|(id, _)| *id).collect()),
            require_stable: true,
        };
        self.ask_coordinator(now, to, request.into(), Asked::Committed { to, turns });
    }

    /// The stored positions were answered.
    pub(super) fn committed_found(
        &mut self,
        now: Instant,
        from: NodeId,
        turns: Vec<(TopicPartition, u64)>,
        reply: Reply,
    ) {
        let mut turns = self.assigned.end_turns(turns);
        match reply {
            Reply::Answer(Response::OffsetFetch(answer)) if !answer.denied.is_empty() => {
                self.throw_unless_retriable(ErrorCode::TopicAuthorizationFailed);
            }
            // A transaction has yet to commit or abort offsets of some partition (KIP-447): all are asked for again.
            Reply::Answer(Response::OffsetFetch(answer)) if !answer.unstable.is_empty() => {}
            Reply::Answer(Response::OffsetFetch(answer)) if answer.error.is_ok() => {
                let ignores_epochs =
                    self.assigned.skips_validation || self.config.trial_client.has(Behaviour::TrustsCommittedOffsets);
                for (id, mut stored) in answer.partitions {
                    if let Some(stored) = stored.as_mut().filter(|_| ignores_epochs) {
                        stored.leader_epoch = None;
                    }
                    // A leader from before the offset's epoch would take the offset for truncated.
                    if let Some(epoch) = stored.as_ref().and_then(|stored| stored.leader_epoch)
                        && self.metadata.learn_committed_epoch(id, epoch)
                    {
                        self.follow_metadata(now);
                    }
                    if let Some(index) = turns.remove(&id) {
                        self.begin_at(index, stored);
                    }
                }
            }
            Reply::Answer(Response::OffsetFetch(answer)) => {
                self.step(now, |session, step| {
                    session.follow_coordinator_error(step, from, Exchange::Heartbeat, answer.error)
                });
                // The next heartbeat brings the member its epoch.
                if answer.error != ErrorCode::StaleMemberEpoch || self.config.group_protocol == GroupProtocol::Classic {
                    self.throw_unless_retriable(answer.error);
                }
                if self.quirks.reset_on_transient_error && answer.error.is_retriable() {
                    return self.begin_anywhere(turns);
                }
            }
            Reply::Answer(_) | Reply::Lost(_) => {}
        }
        for index in turns.into_values() {
            self.back_off(now, index);
        }
    }

    /// The quirk `reset-on-transient-error`: nobody asks again.
    fn begin_anywhere(&mut self, turns: SortedMap<TopicPartition, usize>) {
        for index in turns.into_values() {
            self.begin_at(index, None);
        }
    }

    fn begin_at(&mut self, place: usize, stored: Option<OffsetAndMetadata>) {
        let change = self.assigned.begin_at(place, stored, self.config.auto_offset_reset);
        self.announce(change);
    }
}
