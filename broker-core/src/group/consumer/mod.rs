//! A group of the consumer protocol (KIP-848): members send heartbeats, the coordinator assigns.
//!
//! Three epochs follow each other. The *group epoch* is bumped by every change that requires a new assignment. The
//! *target assignment* is computed for a group epoch. Each *member epoch* catches up once the member has revoked the
//! partitions that it is losing. All of this is durable: only sessions and deadlines are kept in memory.
//!
//! During a migration from or to the classic protocol, the group has members of both protocols (`classic`,
//! `migration`).

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::hashing::elect;
use super::records::{
    MemberState, StoredClassicProtocol, StoredConsumerGroup, StoredConsumerMember, StoredCurrentAssignment,
    StoredResolvedPattern,
};
use super::step::{Step, Timer, Timers};
use super::{GroupRecord, Topics};
use crate::config::{BrokerConfig, Difference, KafkaVersion};
use crate::machine::Instant;
use crate::protocol::{ErrorCode, OffsetCommitRequest, OffsetFetchRequest};
use crate::sorted::{SortedMap, SortedSet};
use crate::topic_pattern::TopicPattern;
use crate::trace::{self, Event, GroupState, RemovalCause};
use crate::types::{
    AssignorName, GroupEpoch, GroupId, GroupInstanceId, MemberId, PartitionIndex, Timestamp, TopicId, TopicName,
    TopicPartition,
};

mod classic;
mod describe;
mod heartbeat;
mod migration;
mod patterns;
mod pending_change;
mod reconcile;

#[cfg(test)]
mod tests;

pub(super) use heartbeat::{check as check_heartbeat, refused};
use pending_change::PendingChange;

/// A group of the consumer protocol.
#[derive(Clone, Default)]
pub(super) struct ConsumerGroup {
    epoch: GroupEpoch,
    /// The name, id and partition count of each subscribed topic, as of `epoch`.
    topics: Vec<(TopicName, TopicId, u32)>,
    members: SortedMap<MemberId, Member>,
    target_epoch: GroupEpoch,
    targets: SortedMap<MemberId, Vec<TopicPartition>>,
    /// The member that owns each partition, or has yet to revoke it. No other member gets a partition while it is
    /// listed here.
    owners: SortedMap<TopicPartition, MemberId>,
    /// The members' subscription patterns that have been resolved.
    patterns: SortedMap<String, StoredResolvedPattern>,
    /// Whether the log has a record of the epoch. A new group starts with its initial epochs but no record, and stays
    /// so while its first member's pattern is being resolved.
    is_epoch_stored: bool,
    is_target_epoch_stored: bool,
}

#[derive(Clone)]
struct Member {
    metadata: StoredConsumerMember,

    current: StoredCurrentAssignment,
    /// The epoch in which the member received each partition that it owns or has yet to revoke.
    assignment_epochs: SortedMap<TopicPartition, GroupEpoch>,
}

/// The assignment of a member that has just joined.
const NEWCOMER: StoredCurrentAssignment = StoredCurrentAssignment {
    epoch: GroupEpoch::ZERO,
    previous_epoch: GroupEpoch::ZERO,
    state: MemberState::Stable,
    assigned: Vec::new(),
    revoking: Vec::new(),
};

/// The metadata of a member that has not sent any yet.
const NO_METADATA: StoredConsumerMember = StoredConsumerMember {
    instance: None,
    rebalance_timeout: Duration::ZERO,
    subscribed_topics: Vec::new(),
    subscribed_topic_regex: None,
    server_assignor: None,
    classic: None,
};

impl ConsumerGroup {
    /// Creates an empty group that starts at `epoch`.
    pub(super) fn new(epoch: GroupEpoch) -> ConsumerGroup {
        ConsumerGroup {
            epoch,
            target_epoch: epoch,
            ..ConsumerGroup::default()
        }
    }

    /// A group before its first record.
    pub(super) fn initial(version: KafkaVersion) -> ConsumerGroup {
        ConsumerGroup::new(GroupEpoch(version.has(Difference::InitialGroupEpoch).into()))
    }

    /// Applies a record of this group.
    pub(super) fn replay(&mut self, record: &GroupRecord) {
        match record {
            GroupRecord::ConsumerGroup {
                value: Some(StoredConsumerGroup { epoch, topics }),
                ..
            } => {
                self.epoch = *epoch;
                self.topics.clone_from(topics);
                self.is_epoch_stored = true;
            }
            GroupRecord::ConsumerMember {
                member,
                value: Some(metadata),
                ..
            } => {
                let member = self.members.entry(member.clone()).or_insert_with(Member::unknown);
                member.metadata = metadata.clone();
            }
            GroupRecord::ConsumerMember {
                member, value: None, ..
            } => {
                self.own(member, &[]);
                self.members.remove(member);
            }
            GroupRecord::TargetAssignmentEpoch { value: Some(epoch), .. } => {
                self.target_epoch = *epoch;
                self.is_target_epoch_stored = true;
            }
            GroupRecord::TargetAssignment {
                member,
                value: Some(target),
                ..
            } => {
                self.targets.insert(member.clone(), target.clone());
            }
            GroupRecord::TargetAssignment {
                member, value: None, ..
            } => {
                self.targets.remove(member);
            }
            GroupRecord::CurrentAssignment {
                member,
                value: Some(current),
                ..
            } => {
                // In a compacted log, this record may come before the member's metadata.
                self.members
                    .entry(member.clone())
                    .or_insert_with(Member::unknown)
                    .set_current(current.clone());
                self.own(member, &[&current.assigned[..], &current.revoking[..]].concat());
            }
            GroupRecord::CurrentAssignment {
                member, value: None, ..
            } => {
                self.own(member, &[]);
                if let Some(known) = self.members.get_mut(member) {
                    known.set_current(NEWCOMER);
                }
            }
            GroupRecord::ResolvedPattern { pattern, value, .. } => {
                match value {
                    Some(resolved) => self.patterns.insert(pattern.clone(), resolved.clone()),
                    None => self.patterns.remove(pattern),
                };
            }
            _ => {}
        }
    }

    /// The records that would recreate this group.
    pub(super) fn to_records(&self, id: &GroupId) -> Vec<GroupRecord> {
        let mut records = Vec::new();
        if self.is_epoch_stored {
            let stored = StoredConsumerGroup {
                epoch: self.epoch,
                topics: self.topics.clone(),
            };
            records.push(GroupRecord::consumer_group(id, Some(stored)));
        }
        if self.is_target_epoch_stored {
            records.push(GroupRecord::target_epoch(id, Some(self.target_epoch)));
        }
        for (name, member) in &self.members {
            records.push(GroupRecord::member_metadata(id, name, Some(member.metadata.clone())));
            records.push(GroupRecord::current(id, name, Some(member.current.clone())));
        }
        for (name, target) in &self.targets {
            records.push(GroupRecord::target(id, name, Some(target.clone())));
        }
        for (pattern, resolved) in &self.patterns {
            records.push(GroupRecord::ResolvedPattern {
                group: id.clone(),
                pattern: pattern.clone(),
                value: Some(resolved.clone()),
            });
        }
        records
    }

    /// Replaces the partitions that `member` owns in `owners`.
    fn own(&mut self, member: &MemberId, partitions: &[TopicPartition]) {
        self.owners.retain(|_, owner| owner != member);
        self.owners
            .extend(partitions.iter().map(|partition| (*partition, member.clone())));
    }

    /// Starts the members' session and revocation timers that are not running.
    pub(super) fn start_sessions(&self, group: &GroupId, timeout: Duration, timers: &mut Timers, now: Instant) {
        for (id, member) in &self.members {
            timers.ensure(group, Timer::Session(id.clone()), now + member.session_timeout(timeout));
            if member.current.state == MemberState::UnrevokedPartitions && member.metadata.classic.is_none() {
                timers.ensure(
                    group,
                    Timer::Revocation(id.clone()),
                    now + member.metadata.rebalance_timeout,
                );
            }
        }
    }

    pub(super) fn restart_sessions(&self, group: &GroupId, timeout: Duration, timers: &mut Timers, now: Instant) {
        for (id, member) in &self.members {
            timers.start(group, Timer::Session(id.clone()), now + member.session_timeout(timeout));
        }
    }

    /// Handles an expired timer. Most timers fence a member: its session expired, or it did not revoke, rejoin or sync
    /// in time.
    pub(super) fn on_timer(&self, step: &mut Step<'_, '_>, timer: Timer) {
        let (member, cause) = match timer {
            Timer::Session(member) => (member, RemovalCause::SessionTimeout),
            Timer::Revocation(member) => {
                let known = self.members.get(&member);
                if known.is_some_and(|known| known.current.state != MemberState::UnrevokedPartitions) {
                    return;
                }
                (member, RemovalCause::RebalanceTimeout)
            }
            Timer::MemberJoin(member) | Timer::MemberSync(member) => (member, RemovalCause::RebalanceTimeout),
            Timer::Patterns => return self.resolve_patterns(step),
            Timer::Pending(_) | Timer::Join | Timer::Sync | Timer::Downgraded | Timer::AssignmentInterval => return,
        };
        if self.members.contains_key(&member) {
            let mut change = PendingChange::new(self, step);
            change.fence(&member, cause);
            change.finish();
        }
    }

    /// Restores the timers after a failed append. Nothing else needs undoing, since all other state changes by replay.
    pub(super) fn append_failed(&self, step: &mut Step<'_, '_>) {
        let timeout = step.topics.group_config(&step.group).session_timeout(step.config);
        self.start_sessions(&step.group, timeout, step.timers, step.ctx.now);
    }

    pub(super) fn epoch(&self) -> GroupEpoch {
        self.epoch
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The tombstones that delete this group, which must be empty.
    pub(super) fn tombstones(&self, group: &GroupId) -> [GroupRecord; 2] {
        [
            GroupRecord::target_epoch(group, None),
            GroupRecord::consumer_group(group, None),
        ]
    }

    /// The assignor that most members ask for.
    fn assignor(&self) -> AssignorName {
        let members = self.members.values();
        let winner = elect(members.filter_map(|member| member.metadata.server_assignor.as_ref()));
        winner.unwrap_or_else(|| AssignorName::from(super::assignor::DEFAULT))
    }

    fn state(&self) -> GroupState {
        let settled =
            |member: &Member| member.current.state == MemberState::Stable && member.current.epoch == self.target_epoch;
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch > self.target_epoch {
            GroupState::Assigning
        } else if self.members.values().all(settled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// Whether the group is too full to admit a new member id with this instance id.
    fn is_full(&self, config: &BrokerConfig, instance: Option<&GroupInstanceId>) -> bool {
        let returns = || instance.is_some_and(|instance| self.static_member(instance).is_some());
        self.members.len() >= config.group_consumer_max_size as usize
            && !(config.version.has(Difference::StaticReturnToFullGroup) && returns())
    }

    fn static_member(&self, instance: &GroupInstanceId) -> Option<&MemberId> {
        let mut members = self.members.iter();
        members
            .find(|(_, member)| member.metadata.instance.as_ref() == Some(instance))
            .map(|(id, _)| id)
    }

    /// The topics that the members subscribe to and that exist.
    fn subscribed_topics(&self, topics: &dyn Topics) -> Vec<(TopicName, TopicId, u32)> {
        let members = self.members.values();
        let matched = self.patterns.values().flat_map(|resolved| &resolved.topics);
        let named = members
            .flat_map(|member| &member.metadata.subscribed_topics)
            .chain(matched);
        let mut names = SortedSet::new();
        for name in named {
            // Check existence first: members can name any number of topics that do not exist, and each insertion into
            // the sorted set is O(n).
            if !names.contains(&name) && topics.topic(name).is_some() {
                names.insert(name);
            }
        }

        let known = |name: &TopicName| topics.topic(name).map(|(id, count)| (name.clone(), id, count));
        names.into_iter().filter_map(known).collect()
    }

    /// Whether a member subscribes to a topic, by its name or by a resolved pattern.
    fn is_subscribed(&self, member: &Member, topic: &TopicName) -> bool {
        let pattern = member.metadata.subscribed_topic_regex.as_ref();
        let resolved = pattern.and_then(|pattern| self.patterns.get(pattern));
        member.metadata.subscribed_topics.contains(topic)
            || resolved.is_some_and(|resolved| resolved.topics.contains(topic))
    }

    /// See [`Groups::validate_commit`](super::Groups::validate_commit).
    pub(super) fn validate_commit(
        &self,
        request: &OffsetCommitRequest,
        version: KafkaVersion,
        relaxed: bool,
    ) -> Result<(), ErrorCode> {
        let epoch = request.generation_id_or_member_epoch;
        if epoch < GroupEpoch::ZERO && self.members.is_empty() {
            return Ok(());
        }
        let member = request.member.as_ref().and_then(|member| self.members.get(member));
        let member = member.ok_or(ErrorCode::UnknownMemberId)?;
        if request.is_classic_only && member.metadata.classic.is_none() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let current = member.current.epoch;
        let has_held_all = || {
            request
                .partitions
                .iter()
                .all(|(partition, _)| member.has_held_since(*partition, epoch))
        };
        let earlier = epoch < current && (relaxed || version.has(Difference::AssignmentEpochs) && has_held_all());
        if epoch != current && !earlier {
            Err(member.wrong_epoch())
        } else {
            Ok(())
        }
    }

    /// See [`Groups::validate_fetch`](super::Groups::validate_fetch).
    pub(super) fn validate_fetch(&self, request: &OffsetFetchRequest) -> Result<(), ErrorCode> {
        if request.member.is_none() && request.member_epoch < GroupEpoch::ZERO {
            return Ok(());
        }
        let member = request.member.as_ref().and_then(|member| self.members.get(member));
        let member = member.ok_or(ErrorCode::UnknownMemberId)?;
        match request.member_epoch == member.current.epoch {
            true => Ok(()),
            false => Err(member.wrong_epoch()),
        }
    }

    /// See [`Groups::unused_since`](super::Groups::unused_since). `topic` is the name of the partition's topic, if
    /// known.
    pub(super) fn unused_since(&self, topic: Option<&TopicName>, committed: Timestamp) -> Option<Timestamp> {
        let subscribes = |member: &Member| topic.is_some_and(|topic| self.is_subscribed(member, topic));
        (!self.members.values().any(subscribes)).then_some(committed)
    }
}

impl Member {
    /// A placeholder for a member whose records have not been replayed yet.
    fn unknown() -> Member {
        Member {
            metadata: NO_METADATA,

            current: NEWCOMER,
            assignment_epochs: SortedMap::new(),
        }
    }

    fn set_current(&mut self, current: StoredCurrentAssignment) {
        let assigned_in = |partition: &TopicPartition| match self.assignment_epochs.get(partition) {
            _ if current.epoch == GroupEpoch::LEAVE_STATIC => GroupEpoch::ZERO,
            // A partition that the member revokes and gets back in one step counts as newly assigned.
            Some(_) if self.current.revoking.contains(partition) && current.assigned.contains(partition) => {
                current.epoch
            }
            Some(epoch) => *epoch,
            None => current.epoch,
        };
        let held = current.assigned.iter().chain(&current.revoking);
        self.assignment_epochs = held.map(|partition| (*partition, assigned_in(partition))).collect();
        self.current = current;
    }

    fn has_held_since(&self, partition: TopicPartition, epoch: GroupEpoch) -> bool {
        self.assignment_epochs
            .get(&partition)
            .is_some_and(|assigned_in| *assigned_in <= epoch)
    }

    /// The error for an OffsetCommit or OffsetFetch with the wrong epoch.
    fn wrong_epoch(&self) -> ErrorCode {
        match self.metadata.classic {
            None => ErrorCode::StaleMemberEpoch,
            Some(_) => ErrorCode::IllegalGeneration,
        }
    }

    /// A classic member has its own session timeout. All others use the group's.
    fn session_timeout(&self, of_group: Duration) -> Duration {
        let own = self.metadata.classic.as_ref().map(|classic| classic.session_timeout);
        own.unwrap_or(of_group)
    }
}
