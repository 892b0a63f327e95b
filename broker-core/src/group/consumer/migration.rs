//! Online migration: a non-empty group changes its protocol (KIP-848; Kafka's
//! `GroupMetadataManager.convertToConsumerGroup` and `convertToClassicGroup`). `group.consumer.migration.policy` sets
//! the allowed directions.
//!
//! | direction | trigger | effect on the members |
//! |---|---|---|
//! | upgrade | a consumer-protocol member joins a classic group | they keep their partitions; parked joins and syncs are told to rejoin |
//! | downgrade | the last consumer-protocol member leaves | they become members of a classic group, and must rejoin |
//!
//! In both directions, one batch of records deletes the old group and creates the new one, so the next coordinator
//! finds exactly one of them. A classic group without a leader has just been downgraded and has no leader's assignment
//! yet, so whichever broker coordinates it starts a rebalance.

use super::pending_change::PendingChange;
use super::*;
use crate::group::classic::{ClassicGroup, Unreadable};
use crate::group::records::{StoredClassicGroup, StoredClassicMember};
use crate::trace::Branch;
use crate::types::AssignorName;

impl ConsumerGroup {
    /// Converts a classic group to a consumer group. Also returns the records of the conversion, and the events to emit
    /// once they are written.
    pub(in crate::group) fn upgraded(
        id: &GroupId,
        classic: &ClassicGroup,
        topics: &dyn Topics,
    ) -> Result<(ConsumerGroup, Vec<GroupRecord>, Vec<Event>), Unreadable> {
        let epoch = classic.generation();
        let mut members = Vec::new();
        for (member, metadata, assigned) in classic.described_for_upgrade(topics)? {
            let current = StoredCurrentAssignment {
                epoch,
                previous_epoch: epoch,
                state: MemberState::Stable,
                assigned,
                revoking: Vec::new(),
            };
            members.push((member, metadata, current));
        }
        let mut records = Vec::new();
        // Emit the group event before the members' assignments: from now on the coordinator makes them, not a group
        // leader.
        let mut events = Vec::from([Event::GroupChanged(trace::GroupChanged {
            group: id.clone(),
            state: GroupState::Assigning,
            epoch,
            members: members.len() as u32,
        })]);
        for (member, metadata, _) in &members {
            records.push(GroupRecord::member_metadata(id, member, Some(metadata.clone())));
        }
        let mut upgraded = ConsumerGroup::new(epoch);
        records.iter().for_each(|record| upgraded.replay(record));
        let (replayed, topics) = (records.len(), upgraded.subscribed_topics(topics));
        let stored = StoredConsumerGroup { epoch, topics };
        records.push(GroupRecord::consumer_group(id, Some(stored)));
        for (member, _, current) in &members {
            records.push(GroupRecord::target(id, member, Some(current.assigned.clone())));
        }
        records.push(GroupRecord::target_epoch(id, Some(epoch)));
        for (member, metadata, current) in members {
            events.push(Event::MemberChanged(trace::MemberChanged {
                group: id.clone(),
                member: member.clone(),
                instance: metadata.instance,
                epoch,
                assigned: current.assigned.clone(),
                revoking: Vec::new(),
            }));
            records.push(GroupRecord::current(id, &member, Some(current)));
        }
        let rest = records.iter().skip(replayed);
        rest.for_each(|record| upgraded.replay(record));
        Ok((upgraded, records, events))
    }

    /// Whether the group may be downgraded when `leaving` is removed: all other members must use the classic protocol.
    pub(super) fn may_downgrade_without(&self, leaving: &MemberId, config: &BrokerConfig) -> bool {
        let is_classic = |member: &Member| member.metadata.classic.is_some();
        let (mut others, count) = (
            self.members.iter().filter(|(id, _)| *id != leaving),
            self.members.len() - 1,
        );
        config.group_consumer_migration_policy.allows_downgrade()
            && count > 0
            && count <= config.group_max_size as usize
            && self.members.get(leaving).is_some_and(|member| !is_classic(member))
            && others.all(|(_, member)| is_classic(member))
    }
}

impl PendingChange<'_, '_, '_, '_> {
    /// Replaces this group, whose members all use the classic protocol, with a classic group.
    pub(super) fn downgrade(&mut self) {
        self.step.ctx.out.reached(Branch::GroupDowngraded);
        let protocol = self.group.common_assignor();
        let stored = |(id, member): (&MemberId, &Member)| {
            let classic = member
                .metadata
                .classic
                .as_ref()
                .expect("all members speak the classic protocol");
            let supported = classic
                .protocols
                .iter()
                .find(|(name, _)| Some(name) == protocol.as_ref());
            let subscription = supported
                .map(|(_, subscription)| subscription.clone())
                .unwrap_or_default();
            let target = self.group.targets.get(id).map_or(&[][..], Vec::as_slice);
            StoredClassicMember {
                member: id.clone(),
                instance: member.metadata.instance.clone(),
                session_timeout: classic.session_timeout,
                rebalance_timeout: member.metadata.rebalance_timeout,
                assignment: super::classic::assignment_of(target, &subscription, self.step.topics).to_vec(),
                subscription,
            }
        };
        let value = StoredClassicGroup {
            protocol_type: "consumer".into(),
            generation: self.group.epoch,
            protocol: protocol.clone(),
            leader: None,
            since: self.step.ctx.wall,
            members: self.group.members.iter().map(stored).collect(),
        };
        let members: Vec<MemberId> = self.group.members.keys().cloned().collect();
        let group = self.step.group.clone();
        for member in members {
            for tombstone in GroupRecord::member_tombstones(&group, &member) {
                self.step.record(tombstone);
            }
            for timer in [
                Timer::Revocation(member.clone()),
                Timer::MemberJoin(member.clone()),
                Timer::MemberSync(member),
            ] {
                self.step.stop(timer);
            }
        }
        for tombstone in self.group.tombstones(&group) {
            self.step.record(tombstone);
        }
        let value = Some(value);
        self.step.record(GroupRecord::ClassicGroup { group, value });
        self.step.stop(Timer::AssignmentInterval);
        self.step.start(Timer::Downgraded, Duration::ZERO);
        self.downgraded = true;
    }
}

impl ConsumerGroup {
    /// The alphabetically first assignor that all classic members support.
    fn common_assignor(&self) -> Option<AssignorName> {
        let mut classic = self
            .members
            .values()
            .filter_map(|member| member.metadata.classic.as_ref());
        let names = |of: &StoredClassicProtocol| -> SortedSet<AssignorName> {
            of.protocols.iter().map(|(name, _)| name.clone()).collect()
        };
        let mut common = names(classic.next()?);
        for member in classic {
            let others = names(member);
            common.retain(|name| others.contains(name));
        }
        common.into_iter().next()
    }
}
