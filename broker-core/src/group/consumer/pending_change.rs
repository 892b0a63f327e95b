//! A pending change to a consumer group: the group as it will be once the records so far are replayed.

use alloc::borrow::Cow;

use super::reconcile::Reconciliation;
use super::*;
use crate::config::{GroupConfig, millis};
use crate::group::assignor::{self, Subscriber};

/// A copy-on-write view of the group during one decision. Each record is added to the decision and replayed into the
/// copy, so that later parts of the decision see its effect.
pub(super) struct PendingChange<'a, 't, 'c, 'x> {
    before: &'a ConsumerGroup,
    pub(super) group: Cow<'a, ConsumerGroup>,
    pub(super) step: &'t mut Step<'c, 'x>,
    /// The group has been downgraded, so the classic group reports its state from now on.
    pub(super) downgraded: bool,
    /// The requesting member has changed its subscription.
    pub(super) has_new_subscription: bool,
}

impl<'a, 't, 'c, 'x> PendingChange<'a, 't, 'c, 'x> {
    pub(super) fn new(group: &'a ConsumerGroup, step: &'t mut Step<'c, 'x>) -> PendingChange<'a, 't, 'c, 'x> {
        PendingChange {
            before: group,
            group: Cow::Borrowed(group),
            step,
            downgraded: false,
            has_new_subscription: false,
        }
    }

    pub(super) fn record(&mut self, record: GroupRecord) {
        self.group.to_mut().replay(&record);
        self.step.record(record);
    }

    /// Emits `GroupChanged` if the group's state, epoch or size has changed.
    pub(super) fn finish(self) {
        let Cow::Owned(group) = &self.group else { return };
        if self.downgraded {
            return;
        }
        let summary = |group: &ConsumerGroup| (group.state(), group.epoch, group.members.len() as u32);
        let (state, epoch, members) = summary(group);
        if summary(self.before) != (state, epoch, members) {
            self.step.trace_when_written(Event::GroupChanged(trace::GroupChanged {
                group: self.step.group.clone(),
                state,
                epoch,
                members,
            }));
        }
    }

    pub(super) fn set_metadata(&mut self, member: &MemberId, metadata: StoredConsumerMember) {
        self.record(GroupRecord::member_metadata(&self.step.group, member, Some(metadata)));
    }

    pub(super) fn set_current(&mut self, member: &MemberId, current: StoredCurrentAssignment) {
        self.record(GroupRecord::current(&self.step.group, member, Some(current)));
    }

    fn set_target(&mut self, member: &MemberId, target: Vec<TopicPartition>) {
        self.record(GroupRecord::target(&self.step.group, member, Some(target)));
    }

    /// Bumps the group epoch, and records the currently subscribed topics.
    pub(super) fn bump_epoch(&mut self) {
        let epoch = self.group.epoch.next();
        let topics = self.group.subscribed_topics(self.step.topics);
        let value = Some(StoredConsumerGroup { epoch, topics });
        self.record(GroupRecord::consumer_group(&self.step.group, value));
    }

    /// Removes a member, which frees its partitions.
    pub(super) fn remove(&mut self, member: &MemberId, cause: RemovalCause) {
        for tombstone in GroupRecord::member_tombstones(&self.step.group.clone(), member) {
            self.record(tombstone);
        }
        self.step.stop(Timer::Session(member.clone()));
        self.step.stop(Timer::Revocation(member.clone()));
        self.step.stop(Timer::MemberJoin(member.clone()));
        self.step.stop(Timer::MemberSync(member.clone()));
        self.step.trace_when_written(Event::MemberRemoved(trace::MemberRemoved {
            group: self.step.group.clone(),
            member: member.clone(),
            cause,
        }));
    }

    /// Removes a member and rebalances: the others get its partitions with their heartbeats. If it was the last member
    /// of the consumer protocol, the group may be downgraded instead.
    pub(super) fn fence(&mut self, member: &MemberId, cause: RemovalCause) {
        let downgrades = self.group.may_downgrade_without(member, self.step.config);
        self.remove(member, cause);
        self.drop_unused_patterns();
        if downgrades {
            self.downgrade();
        } else {
            self.bump_epoch();
        }
        // Reset the assignment interval, so that the next member of the empty group gets its assignment at once.
        if self.group.is_empty() && self.step.config.version.has(Difference::AssignmentInterval) {
            self.step.stop(Timer::AssignmentInterval);
            self.set_target_epoch();
        }
    }

    /// Moves the state of a returning static member from its `old` member id to the `new` one.
    pub(super) fn replace(&mut self, old: &MemberId, new: &MemberId) {
        let Member { metadata, current, .. } = self.group.members[old].clone();
        let target = self.group.targets.get(old).cloned().unwrap_or_default();
        self.remove(old, RemovalCause::Replaced);
        self.set_metadata(new, metadata);
        self.set_target(new, target);
        // A restarted member owns nothing, so its pending revocations are complete.
        let assigned = current.assigned;
        self.set_current(new, StoredCurrentAssignment { assigned, ..NEWCOMER });
    }

    /// Computes the target assignment for the group epoch, unless it is up to date or the assignment interval is still
    /// running.
    pub(super) fn update_target(&mut self) {
        if self.group.epoch <= self.group.target_epoch || self.step.is_running(Timer::AssignmentInterval) {
            return;
        }
        let subscriber = |(id, member): (&MemberId, &Member)| {
            let topics = self.group.topics.iter();
            let topics = topics
                .filter(|(name, ..)| self.group.is_subscribed(member, name))
                .map(|(_, id, _)| *id);
            let subscriber = Subscriber {
                instance: member.metadata.instance.clone(),
                topics: topics.collect(),
                target: self.group.targets.get(id).cloned().unwrap_or_default(),
            };
            (id.clone(), subscriber)
        };
        let members = self.group.members.iter().map(subscriber).collect();
        let topics = self.group.topics.iter().map(|(_, id, count)| (*id, *count)).collect();
        for (member, target) in assignor::assign(&self.group.assignor(), &members, &topics) {
            if self.group.targets.get(&member) != Some(&target) {
                self.set_target(&member, target);
            }
        }
        self.set_target_epoch();
        if self.step.config.version.has(Difference::AssignmentInterval) {
            let overrides = self.step.topics.group_overrides(&self.step.group);
            let interval_ms = GroupConfig::assignment_interval_ms(overrides)
                .unwrap_or(self.step.config.group_consumer_assignment_interval_ms);
            if interval_ms > 0 {
                self.step.start(Timer::AssignmentInterval, millis(interval_ms));
            }
        }
    }

    fn set_target_epoch(&mut self) {
        self.record(GroupRecord::target_epoch(&self.step.group, Some(self.group.epoch)));
    }

    /// Moves the member one step towards its target, if possible.
    pub(super) fn reconcile(&mut self, id: &MemberId, owned: Option<&[TopicPartition]>) {
        let group = &*self.group;
        let member = &group.members[id];
        // With this quirk, a partition is assigned to its new owner even if the old owner has not revoked it.
        let trusting = self.step.quirks.two_owners_one_epoch;
        let taken =
            |partition: TopicPartition| !trusting && group.owners.get(&partition).is_some_and(|owner| owner != id);
        let version = self.step.config.version;
        let is_subscribed = |partition: TopicPartition| {
            let name = || self.step.topics.name(partition.topic);
            !version.has(Difference::RevokeUnsubscribed)
                || name().is_some_and(|name| group.is_subscribed(member, &name))
        };
        let reconciliation = Reconciliation {
            version,
            is_subscribed: &is_subscribed,
            target_epoch: group.target_epoch,
            target: group.targets.get(id).map_or(&[], Vec::as_slice),
            owned,
            taken: &taken,
        };
        let mut next = reconciliation.next(&member.current);
        if self.has_new_subscription {
            next = reconciliation.without_unsubscribed(next);
        }
        if next == member.current {
            return;
        }
        let timer = Timer::Revocation(id.clone());
        // A classic member gets no revocation timer: its deadline starts when it is told to rejoin.
        if next.state == MemberState::UnrevokedPartitions && member.metadata.classic.is_none() {
            let timeout = member.metadata.rebalance_timeout;
            self.step.start(timer, timeout);
        } else {
            self.step.stop(timer);
        }
        self.set_current(id, next);
    }

    /// Emits `MemberChanged` if the member's current assignment has changed.
    pub(super) fn trace_member(&mut self, id: &MemberId) {
        let member = &self.group.members[id];
        let before = self.before.members.get(id).map(|member| &member.current);
        if before == Some(&member.current) {
            return;
        }
        let event = Event::MemberChanged(trace::MemberChanged {
            group: self.step.group.clone(),
            member: id.clone(),
            instance: member.metadata.instance.clone(),
            epoch: member.current.epoch,
            assigned: member.current.assigned.clone(),
            revoking: member.current.revoking.clone(),
        });
        self.step.trace_when_written(event);
    }
}
