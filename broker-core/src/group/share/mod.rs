//! The members of a share group, and their assignments (KIP-932).
//!
//! Several members may have the same partition, so nothing is ever revoked: a member gets its part of the target
//! assignment with its next heartbeat. A partition is assigned only once a share coordinator has state for it.

mod assignor;
mod heartbeat;

use alloc::vec::Vec;

use super::share_records::{ShareGroupRecord, StoredShareAssignment, StoredShareMember, StoredSharePartitions};
use crate::machine::Instant;
use crate::protocol::{GroupDescription, MemberDescription, MemberDetails};
use crate::sorted::SortedMap;
use crate::trace::GroupState;
use crate::types::{GroupEpoch, GroupId, MemberId, Timestamp, TopicId, TopicPartition};

pub(super) use heartbeat::{Heartbeat, check_heartbeat};

/// The group epoch and the assignment epoch of a new group.
const FIRST_EPOCH: GroupEpoch = GroupEpoch(1);

/// The latest value of each of a group's records. Only [`ShareGroup::replay`] changes them.
#[derive(Default, PartialEq)]
pub(super) struct ShareGroup {
    epoch: Option<(GroupEpoch, Vec<(TopicId, u32)>)>,
    members: SortedMap<MemberId, StoredShareMember>,
    target_epoch: Option<(GroupEpoch, Option<Timestamp>)>,
    targets: SortedMap<MemberId, Vec<TopicPartition>>,
    assignments: SortedMap<MemberId, StoredShareAssignment>,
    partitions: Option<StoredSharePartitions>,
    /// When `partitions` was written or loaded. Unfinished initializations are retried a fixed interval after this
    /// time.
    pub partitions_since: Option<Instant>,
}

impl ShareGroup {
    pub fn replay(&mut self, record: ShareGroupRecord) {
        fn set<T>(map: &mut SortedMap<MemberId, T>, member: MemberId, value: Option<T>) {
            match value {
                Some(value) => map.insert(member, value),
                None => map.remove(&member),
            };
        }
        match record {
            ShareGroupRecord::Epoch(value) => self.epoch = value,
            ShareGroupRecord::Member(member, value) => set(&mut self.members, member, value),
            ShareGroupRecord::TargetEpoch(value) => self.target_epoch = value,
            ShareGroupRecord::Target(member, value) => set(&mut self.targets, member, value),
            ShareGroupRecord::Assignment(member, value) => set(&mut self.assignments, member, value),
            ShareGroupRecord::Partitions(value) => {
                self.partitions = value;
                self.partitions_since = None;
            }
        }
    }

    /// The records that would recreate this group.
    pub fn to_records(&self) -> Vec<ShareGroupRecord> {
        let mut records = Vec::new();
        for (id, assignment) in &self.assignments {
            records.push(ShareGroupRecord::Assignment(id.clone(), Some(assignment.clone())));
        }
        for (id, target) in &self.targets {
            records.push(ShareGroupRecord::Target(id.clone(), Some(target.clone())));
        }
        for (id, member) in &self.members {
            records.push(ShareGroupRecord::Member(id.clone(), Some(member.clone())));
        }
        records.push(ShareGroupRecord::TargetEpoch(self.target_epoch));
        records.push(ShareGroupRecord::Partitions(self.partitions.clone()));
        records.push(ShareGroupRecord::Epoch(self.epoch.clone()));
        records
    }

    pub fn epoch(&self) -> GroupEpoch {
        self.epoch.as_ref().map_or(FIRST_EPOCH, |(epoch, _)| *epoch)
    }

    fn target_epoch(&self) -> GroupEpoch {
        self.target_epoch.map_or(FIRST_EPOCH, |(epoch, _)| epoch)
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn member_ids(&self) -> impl Iterator<Item = &MemberId> {
        self.members.keys()
    }

    pub fn partitions(&self) -> Option<&StoredSharePartitions> {
        self.partitions.as_ref()
    }

    pub fn describe(&self, id: &GroupId) -> GroupDescription {
        let members = self.members.iter().map(|(id, member)| {
            let assignment = self.assignments.get(id).cloned().unwrap_or_default();
            MemberDescription {
                id: id.clone(),
                instance: None,
                client: member.client.clone(),
                state: MemberDetails::Share {
                    epoch: assignment.epoch,
                    rack: member.rack.clone(),
                    topics: member.topics.iter().cloned().collect(),
                    assigned: assignment.partitions,
                },
            }
        });
        let state = if self.is_empty() {
            GroupState::Empty
        } else {
            GroupState::Stable
        };
        GroupDescription {
            id: id.clone(),
            state: state.name(),
            protocol_type: GroupDescription::SHARE.into(),
            assignor: Some(assignor::NAME.into()),
            epochs: Some((self.epoch(), self.target_epoch())),
            members: members.collect(),
        }
    }
}
