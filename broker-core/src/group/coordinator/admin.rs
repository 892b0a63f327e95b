//! Admin requests: describing and deleting groups, and deleting offsets.

use alloc::string::String;
use alloc::vec::Vec;

use super::shard::Shard;
use crate::group::{Decision, GroupRecord, Topics};
use crate::machine::ReplyTo;
use crate::protocol::{DeleteGroupsResponse, ErrorCode, GroupDescription, OffsetDeleteRequest, OffsetDeleteResponse};
use crate::sorted::{SortedMap, SortedSet};
use crate::trace::{self, Event};
use crate::types::{GroupId, TopicName, TopicPartition};

impl Shard {
    /// Every group that has members, state or offsets.
    pub(super) fn list(&self) -> impl Iterator<Item = GroupDescription> {
        let ids: SortedSet<&GroupId> = self
            .groups
            .ids()
            .chain(self.offsets.groups())
            .chain(self.named.iter())
            .collect();
        let share_groups = self.share_groups.iter().map(|(id, group)| group.describe(id));
        ids.into_iter().filter_map(|id| self.describe(id)).chain(share_groups)
    }

    /// The classic or consumer group of this id.
    pub(super) fn describe(&self, id: &GroupId) -> Option<GroupDescription> {
        let simple = || GroupDescription {
            id: id.clone(),
            state: "Empty",
            protocol_type: String::new(),
            assignor: None,
            epochs: None,
            members: Vec::new(),
        };
        let mut group = self.groups.describe(id).or_else(|| self.is_simple(id).then(simple))?;
        for member in &mut group.members {
            member.client = self.clients.get(&member.id).cloned();
        }
        Some(group)
    }

    /// Whether the group exists without ever having had members (Kafka's "simple" group).
    pub(super) fn is_simple(&self, id: &GroupId) -> bool {
        self.offsets.has(id) || self.named.contains(id)
    }

    /// Forgets the client ids of members that are gone.
    pub(super) fn prune_clients(&mut self) {
        let members = self.list().flat_map(|group| group.members);
        self.clients = members.filter_map(|member| Some((member.id, member.client?))).collect();
    }

    pub(super) fn delete_group(&self, reply_to: ReplyTo, id: &GroupId) -> Decision {
        let mut decision = Decision::default();
        let error = match self.describe(id) {
            None => ErrorCode::GroupIdNotFound,
            Some(group) if group.state != "Empty" => ErrorCode::NonEmptyGroup,
            Some(_) => {
                for partition in self.offsets.partitions(id) {
                    delete_offset(&mut decision, id, partition);
                }
                self.groups.delete(id, &mut decision);
                ErrorCode::None
            }
        };
        decision.replies.push((reply_to, DeleteGroupsResponse { error }.into()));
        decision
    }

    pub(super) fn delete_offsets(
        &self,
        topics: &dyn Topics,
        reply_to: ReplyTo,
        request: &OffsetDeleteRequest,
    ) -> Decision {
        let (mut decision, id) = (Decision::default(), &request.group);
        let error = match self.describe(id) {
            None => ErrorCode::GroupIdNotFound,
            // The subscriptions of other protocol types cannot be decoded.
            Some(group) if group.state != "Empty" && group.protocol_type != "consumer" => ErrorCode::NonEmptyGroup,
            Some(_) => ErrorCode::None,
        };
        let mut requested = request.partitions.clone();
        requested.sort();
        requested.dedup();
        // The check decodes every subscription, so cache its result per topic.
        let mut subscribed = SortedMap::new();
        let mut is_subscribed = |topic: TopicName| {
            let entry = subscribed.entry(topic.clone());
            *entry.or_insert_with(|| self.groups.subscribes_to(id, &topic))
        };
        let mut partitions = Vec::new();
        for (partition, stored) in self.offsets.fetch(id, Some(&requested)) {
            let error = match topics.name(partition.topic) {
                _ if !error.is_ok() => break,
                None => ErrorCode::UnknownTopicOrPartition,
                Some(topic) if is_subscribed(topic.clone()) => ErrorCode::GroupSubscribedToTopic,
                Some(_) => ErrorCode::None,
            };
            if error.is_ok() && (stored.is_some() || self.offsets.is_pending(id, partition)) {
                delete_offset(&mut decision, id, partition);
            }
            partitions.push((partition, error));
        }
        let response = OffsetDeleteResponse { error, partitions };
        decision.replies.push((reply_to, response.into()));
        decision
    }
}

fn delete_offset(decision: &mut Decision, group: &GroupId, partition: TopicPartition) {
    let tombstone = GroupRecord::offset_commit(group, partition, None);
    decision.records.push(tombstone);
    decision.events.push(Event::OffsetDeleted(trace::OffsetDeleted {
        group: group.clone(),
        partition,
        is_requested: true,
    }));
}
