//! When a coordinator serves an offset commit.
//!
//! A response proves that it does. But a commit that has timed out, or whose coordinator has died, is served too once it
//! is replicated. Only the logs show that.

use std::collections::BTreeMap;

use broker_core::protocol::{OffsetCommitRequest, RecordBatch};
use broker_core::trace::{Event, OffsetCommitted};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, Offset, TopicPartition};

use super::Derived;
use super::partition::Partition;

#[derive(Default)]
pub(super) struct Commits {
    /// Kafka 3.9 serves a commit that has timed out only after the next election.
    pub ignores_timed_out: bool,
    /// The member and the epoch of the latest request for each partition. The log has neither.
    requesters: BTreeMap<(GroupId, TopicPartition), (Option<MemberId>, GroupEpoch)>,
    /// The commits in the logs that no response has acknowledged, oldest first.
    unacknowledged: Vec<Stored>,
}

struct Stored {
    fact: OffsetCommitted,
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

    /// A coordinator has appended the commit of `offset` as part of `batch`, at the location `at`.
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
            fact: OffsetCommitted {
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

    /// A response has acknowledged a commit, which replaces the earlier ones.
    pub fn acknowledged(&mut self, node: NodeId, fact: OffsetCommitted, out: &mut Derived) {
        let mut is_served = false;
        if let Some(index) = self.find(node, &fact) {
            is_served = self.unacknowledged[index].is_served;
            let is_replaced =
                |stored: &mut Stored| (&stored.fact.group, stored.fact.partition) == (&fact.group, fact.partition);
            self.unacknowledged.extract_if(..=index, is_replaced).for_each(drop);
        }
        if !is_served {
            out.push((node, Event::OffsetCommitted(fact)));
        }
    }

    /// A response has an error for a commit.
    pub fn failed(&mut self, node: NodeId, fact: &OffsetCommitted) {
        if let Some(index) = self.find(node, fact) {
            self.unacknowledged[index].has_failed = true;
        }
    }

    /// The oldest commit that a response can be about.
    fn find(&self, node: NodeId, fact: &OffsetCommitted) -> Option<usize> {
        self.unacknowledged.iter().position(|stored| {
            let own = &stored.fact;
            stored.node == node
                && !stored.has_failed
                && (&own.group, own.partition, own.offset) == (&fact.group, fact.partition, fact.offset)
        })
    }

    /// Reports the commits that every member of the ISR has by now.
    pub fn serve_replicated(&mut self, logs: &BTreeMap<TopicPartition, Partition>, min_isr: usize, out: &mut Derived) {
        for stored in self.unacknowledged.iter_mut().filter(|stored| !stored.is_served) {
            let log = logs.get(&stored.fact.at.0);
            let Some((epoch, leader)) = log.and_then(|log| log.leader_if_replicated(&stored.batch, min_isr)) else {
                continue;
            };
            let is_ignored = self.ignores_timed_out && stored.has_failed && epoch == stored.batch.leader_epoch();
            if !is_ignored {
                stored.is_served = true;
                out.push((leader, Event::OffsetCommitted(stored.fact.clone())));
            }
        }
    }
}
