//! Heartbeats and member removal in a share group.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::ShareGroup;
use super::assignor::{self, Subscriber};
use crate::config::{BrokerConfig, Quirks, ShareGroupConfig, millis};
use crate::coordinator::Topics;
use crate::group::share_records::{ShareGroupRecord, StoredShareAssignment, StoredShareMember};
use crate::machine::Instant;
use crate::protocol::{ErrorCode, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use crate::share_state::Operation;
use crate::sorted::{SortedMap, SortedSet, sort};
use crate::trace::ShareMemberChanged;
use crate::types::{ClientId, GroupEpoch, MemberId, Offset, StateEpoch, Timestamp, TopicId, TopicPartition};

/// The heartbeat of a member that joins or stays, with the context needed to handle it.
pub(in crate::group) struct Heartbeat<'a> {
    pub request: &'a ShareGroupHeartbeatRequest,
    pub client: Option<&'a ClientId>,
    pub broker: &'a BrokerConfig,
    pub config: &'a ShareGroupConfig,
    pub quirks: Quirks,
    pub topics: &'a dyn Topics,
    pub now: Instant,
    pub wall: Timestamp,
}

/// The effects of an accepted heartbeat.
pub(in crate::group) struct Accepted {
    pub records: Vec<ShareGroupRecord>,
    pub change: Option<ShareMemberChanged>,
    pub response: ShareGroupHeartbeatResponse,
    /// The operations to send to the share coordinators once the records are committed.
    pub initializations: Vec<(TopicPartition, Operation)>,
}

type Members<'a> = SortedMap<&'a MemberId, &'a StoredShareMember>;

/// Validation that every broker performs, whether or not it coordinates the group.
pub(in crate::group) fn check_heartbeat(request: &ShareGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    let rack = request.rack.as_ref().map(|rack| rack.as_str());
    let mut names = [&*request.group.0, &*request.member.0].into_iter().chain(rack);
    let has_no_topics = request.subscribed_topics.as_ref().is_none_or(Vec::is_empty);
    if names.any(|name| name.trim().is_empty())
        || request.member_epoch < GroupEpoch::NONE
        || (request.member_epoch == GroupEpoch::ZERO && has_no_topics)
    {
        return Err(ErrorCode::InvalidRequest);
    }
    Ok(())
}

impl ShareGroup {
    pub fn heartbeat(&self, heartbeat: &Heartbeat<'_>) -> Result<Accepted, ErrorCode> {
        let Heartbeat { request, topics, .. } = *heartbeat;
        let id = &request.member;
        let current = self.assignments.get(id).cloned().unwrap_or_default();
        let member = self.updated_member(heartbeat, &current)?;
        let mut records = Vec::new();
        if self.members.get(id) != Some(&member) {
            records.push(ShareGroupRecord::Member(id.clone(), Some(member.clone())));
        }
        let has_resubscribed = self.members.get(id).is_none_or(|old| old.topics != member.topics);
        let mut members: Members<'_> = self.members.iter().collect();
        members.insert(id, &member);

        let subscribed = subscribed_topics(members.values().copied(), topics);
        let is_initialized = |partition: &_| self.partitions().is_some_and(|all| all.initialized.contains(partition));
        let (assignable, uninitialized): (Vec<_>, Vec<_>) = partitions_of(&subscribed).partition(is_initialized);
        let mut epoch = self.epoch();
        if has_resubscribed
            || self.epoch.as_ref().is_none_or(|(_, known)| *known != subscribed)
            || (self.target_epoch() >= epoch && !self.has_assigned(&assignable))
        {
            epoch = epoch.next();
            records.push(ShareGroupRecord::Epoch(Some((epoch, subscribed))));
        }

        let (target_epoch, mut partitions) = if self.target_epoch() < epoch && self.may_assign(heartbeat) {
            let mut targets = self.assign(&members, &assignable, topics);
            let changed = targets
                .iter()
                .filter(|(id, target)| self.targets.get(id) != Some(target));
            records.extend(changed.map(|(id, target)| ShareGroupRecord::Target(id.clone(), Some(target.clone()))));
            records.push(ShareGroupRecord::TargetEpoch(Some((epoch, Some(heartbeat.wall)))));
            (epoch, targets.remove(id).unwrap_or_default())
        } else {
            (self.target_epoch(), self.targets.get(id).cloned().unwrap_or_default())
        };
        // The target may be older than the subscription, so drop the topics that are no longer subscribed.
        let subscribed_ids = topic_ids(&member, topics);
        partitions.retain(|partition| subscribed_ids.contains(&partition.topic));
        let next = StoredShareAssignment {
            epoch: target_epoch,
            previous_epoch: if target_epoch == current.epoch {
                current.previous_epoch
            } else {
                current.epoch
            },
            partitions,
        };
        if next != current {
            records.push(ShareGroupRecord::Assignment(id.clone(), Some(next.clone())));
        }

        let sends_assignment = request.subscribed_topics.is_some() || next.partitions != current.partitions;
        Ok(Accepted {
            initializations: self.initialize(heartbeat, epoch, uninitialized, &mut records),
            records,
            change: (has_resubscribed || next != current).then(|| ShareMemberChanged {
                group: request.group.clone(),
                member: id.clone(),
                epoch: next.epoch,
                topics: member.topics.iter().cloned().collect(),
                assigned: next.partitions.clone(),
            }),
            response: ShareGroupHeartbeatResponse {
                error: ErrorCode::None,
                member_epoch: next.epoch,
                heartbeat_interval: millis(heartbeat.config.heartbeat_interval_ms),
                assignment: sends_assignment.then_some(next.partitions),
            },
        })
    }

    /// The records that remove a member. Its partitions are reassigned at the next heartbeat of another member.
    pub fn remove(&self, id: &MemberId, topics: &dyn Topics) -> Result<Vec<ShareGroupRecord>, ErrorCode> {
        let mut members: Members<'_> = self.members.iter().collect();
        members.remove(id).ok_or(ErrorCode::UnknownMemberId)?;
        let epoch = self.epoch().next();
        let mut records = Vec::from([
            ShareGroupRecord::Assignment(id.clone(), None),
            ShareGroupRecord::Target(id.clone(), None),
            ShareGroupRecord::Member(id.clone(), None),
            ShareGroupRecord::Epoch(Some((epoch, subscribed_topics(members.values().copied(), topics)))),
        ]);
        if members.is_empty() {
            records.push(ShareGroupRecord::TargetEpoch(Some((epoch, None))));
        }
        Ok(records)
    }

    /// Validates the sender's membership, and returns its metadata as updated by the heartbeat.
    fn updated_member(
        &self,
        heartbeat: &Heartbeat<'_>,
        current: &StoredShareAssignment,
    ) -> Result<StoredShareMember, ErrorCode> {
        let request = heartbeat.request;
        let valid_epochs = [GroupEpoch::ZERO, current.epoch, current.previous_epoch];
        let is_full = self.members.len() >= heartbeat.broker.group_share_max_size as usize;
        let mut member = match self.members.get(&request.member) {
            Some(member) if valid_epochs.contains(&request.member_epoch) => member.clone(),
            Some(_) => return Err(ErrorCode::FencedMemberEpoch),
            None if is_full => return Err(ErrorCode::GroupMaxSizeReached),
            None if request.member_epoch == GroupEpoch::ZERO => StoredShareMember::default(),
            None => return Err(ErrorCode::UnknownMemberId),
        };
        member.client = heartbeat.client.cloned();
        member.rack = request.rack.clone().or(member.rack);
        if let Some(topics) = &request.subscribed_topics {
            member.topics = topics.iter().cloned().collect();
        }
        Ok(member)
    }

    fn has_assigned(&self, partitions: &[TopicPartition]) -> bool {
        let assigned: BTreeSet<&TopicPartition> = self.targets.values().flatten().collect();
        partitions.iter().all(|partition| assigned.contains(partition))
    }

    /// Whether `share.assignment.interval.ms` has passed. Kafka measures it by the wall clock.
    fn may_assign(&self, heartbeat: &Heartbeat<'_>) -> bool {
        let interval = heartbeat.config.assignment_interval_ms;
        let last = self.target_epoch.and_then(|(_, at)| at);
        interval == 0 || last.is_none_or(|last| heartbeat.wall.0 >= last.0.saturating_add_unsigned(interval))
    }

    fn assign(
        &self,
        members: &Members<'_>,
        partitions: &[TopicPartition],
        topics: &dyn Topics,
    ) -> SortedMap<MemberId, Vec<TopicPartition>> {
        let subscribers = members.iter().map(|(id, member)| Subscriber {
            topics: topic_ids(member, topics),
            previous: self.targets.get(id).map_or(&[], Vec::as_slice),
        });
        let targets = assignor::assign(&subscribers.collect::<Vec<_>>(), partitions);
        members.keys().copied().cloned().zip(targets).collect()
    }

    /// Starts initializing the partitions that have no state, except those whose initialization started recently.
    fn initialize(
        &self,
        heartbeat: &Heartbeat<'_>,
        epoch: GroupEpoch,
        mut partitions: Vec<TopicPartition>,
        records: &mut Vec<ShareGroupRecord>,
    ) -> Vec<(TopicPartition, Operation)> {
        let retry_interval = millis(heartbeat.broker.group_share_initialize_retry_interval_ms);
        if let Some((stored, since)) = self.partitions().zip(self.partitions_since)
            && heartbeat.now.since(since) < retry_interval
        {
            partitions.retain(|partition| !stored.initializing.contains(partition));
        }
        if partitions.is_empty() {
            return Vec::new();
        }
        let mut stored = self.partitions.clone().unwrap_or_default();
        let known: SortedSet<TopicId> = stored.known().map(|partition| partition.topic).collect();
        let mut operations = Vec::new();
        for partition in partitions {
            stored.begin_initializing(partition);
            // A partition added to a known topic starts at offset 0, since all its records are newer than the
            // subscription.
            let is_added = known.contains(&partition.topic) && !heartbeat.quirks.added_partition_starts_at_end;
            let start_offset = is_added.then_some(Offset::ZERO);
            operations.push((partition, Operation::Initialize(StateEpoch(epoch.0), start_offset)));
        }
        records.push(ShareGroupRecord::Partitions(Some(stored)));
        operations
    }
}

/// The existing topics that any of these members subscribes to, in order, with their numbers of partitions.
fn subscribed_topics<'a>(
    members: impl Iterator<Item = &'a StoredShareMember>,
    topics: &dyn Topics,
) -> Vec<(TopicId, u32)> {
    let names: SortedSet<_> = members.flat_map(|member| &member.topics).collect();
    let mut subscribed: Vec<_> = names.into_iter().filter_map(|name| topics.topic(name)).collect();
    sort(&mut subscribed);
    subscribed
}

fn partitions_of(topics: &[(TopicId, u32)]) -> impl Iterator<Item = TopicPartition> {
    topics
        .iter()
        .flat_map(|(topic, count)| (0..*count as i32).map(|index| TopicPartition::new(*topic, index)))
}

fn topic_ids(member: &StoredShareMember, topics: &dyn Topics) -> SortedSet<TopicId> {
    member
        .topics
        .iter()
        .filter_map(|name| Some(topics.topic(name)?.0))
        .collect()
}
