//! Determines when an offset commit takes effect, meaning that the coordinator serves it to consumers.
//!
//! A successful response proves that a commit is served. But a commit that timed out, or whose coordinator died, is
//! also served once it is replicated, and only the logs show that.

use std::collections::BTreeMap;

use broker_core::protocol::{OffsetCommitRequest, RecordBatch};
use broker_core::trace::{Event, OffsetCommitted};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, Offset, TopicPartition};

use super::Derived;
use super::partition::Partition;

#[derive(Default)]
pub(super) struct Commits {
    /// True for Kafka 3.9, which serves a timed-out commit only after the next leader election.
    pub ignores_timed_out: bool,
    /// The member and epoch of the latest commit request, by group and partition. The log records neither.
    requesters: BTreeMap<(GroupId, TopicPartition), (Option<MemberId>, GroupEpoch)>,
    /// The commits in the logs that no response has acknowledged, oldest first.
    unacknowledged: Vec<Stored>,
}

struct Stored {
    event: OffsetCommitted,
    node: NodeId,
    batch: RecordBatch,
    is_served: bool,
    has_failed: bool,
}

impl Commits {
    pub fn requested(&mut self, request: &OffsetCommitRequest) {
        for (partition, _) in &request.partitions {
            let requester = (request.member.clone(), request.generation_id_or_member_epoch);
            self.requesters.insert((request.group.clone(), *partition), requester);
        }
    }

    /// Records that a coordinator has appended the commit of `offset` as part of `batch`. `at` is its position in
    /// `__consumer_offsets`.
    pub fn appended(
        &mut self,
        (node, batch): (NodeId, &RecordBatch),
        (group, partition, offset): (GroupId, TopicPartition, Offset),
        at: (TopicPartition, Offset),
    ) {
        let Some((member, epoch)) = self.requesters.get(&(group.clone(), partition)).cloned() else {
            return;
        };
        self.unacknowledged.push(Stored {
            event: OffsetCommitted {
                group,
                member,
                epoch,
                partition,
                offset,
                at,
            },
            node,
            batch: batch.clone(),
            is_served: false,
            has_failed: false,
        });
    }

    /// Records that a response has acknowledged a commit, which supersedes the earlier ones for its partition.
    pub fn acknowledged(&mut self, node: NodeId, event: OffsetCommitted, out: &mut Derived) {
        let mut is_served = false;
        if let Some(index) = self.find(node, &event) {
            is_served = self.unacknowledged[index].is_served;
            let is_replaced =
                |stored: &mut Stored| (&stored.event.group, stored.event.partition) == (&event.group, event.partition);
            self.unacknowledged.extract_if(..=index, is_replaced).for_each(drop);
        }
        if !is_served {
            out.push((node, Event::OffsetCommitted(event)));
        }
    }

    /// Records that a response has reported an error for a commit.
    pub fn failed(&mut self, node: NodeId, event: &OffsetCommitted) {
        if let Some(index) = self.find(node, event) {
            self.unacknowledged[index].has_failed = true;
        }
    }

    /// The index of the oldest unacknowledged commit that a response could refer to.
    fn find(&self, node: NodeId, event: &OffsetCommitted) -> Option<usize> {
        self.unacknowledged.iter().position(|stored| {
            let candidate = &stored.event;
            stored.node == node
                && !stored.has_failed
                && (&candidate.group, candidate.partition, candidate.offset)
                    == (&event.group, event.partition, event.offset)
        })
    }

    /// Reports the commits that every member of the ISR has by now.
    pub fn serve_replicated(&mut self, logs: &BTreeMap<TopicPartition, Partition>, min_isr: usize, out: &mut Derived) {
        for stored in self.unacknowledged.iter_mut().filter(|stored| !stored.is_served) {
            let log = logs.get(&stored.event.at.0);
            let Some((epoch, leader)) = log.and_then(|log| log.leader_if_replicated(&stored.batch, min_isr)) else {
                continue;
            };
            let is_ignored = self.ignores_timed_out && stored.has_failed && epoch == stored.batch.leader_epoch();
            if !is_ignored {
                stored.is_served = true;
                out.push((leader, Event::OffsetCommitted(stored.event.clone())));
            }
        }
    }
}
