//! The records of share groups in the offsets topic.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::types::{ClientId, GroupEpoch, MemberId, RackId, Timestamp, TopicId, TopicName, TopicPartition};

/// A record about a share group. The last field of each kind is its value, and is absent in a tombstone.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum ShareGroupRecord {
    /// The group epoch, and the subscribed topics with their numbers of partitions in that epoch.
    Epoch(Option<(GroupEpoch, Vec<(TopicId, u32)>)>),
    /// A member's client id, rack and subscription.
    Member(MemberId, Option<StoredShareMember>),
    /// The group epoch of the target assignment, and when the assignment was computed (`None` if the group is empty).
    TargetEpoch(Option<(GroupEpoch, Option<Timestamp>)>),
    /// A member's target assignment, which it receives with its next heartbeat.
    Target(MemberId, Option<Vec<TopicPartition>>),
    /// A member's current assignment.
    Assignment(MemberId, Option<StoredShareAssignment>),
    /// The partitions for which share coordinators have state.
    Partitions(Option<StoredSharePartitions>),
}

/// Kafka's `ShareGroupMemberMetadataValue`.
#[derive(Clone, PartialEq, Default, Debug, Serialize, Deserialize)]
pub struct StoredShareMember {
    /// The member's `client.id`.
    pub client: Option<ClientId>,
    /// The member's `client.rack`.
    pub rack: Option<RackId>,
    /// The subscribed topics.
    pub topics: BTreeSet<TopicName>,
}

/// Kafka's `ShareGroupCurrentMemberAssignmentValue`.
#[derive(Clone, PartialEq, Default, Debug, Serialize, Deserialize)]
pub struct StoredShareAssignment {
    /// The member epoch.
    pub epoch: GroupEpoch,
    /// The previous epoch, which the member still has if a response was lost.
    pub previous_epoch: GroupEpoch,
    /// The partitions, in order.
    pub partitions: Vec<TopicPartition>,
}

/// Kafka's `ShareGroupStatePartitionMetadataValue`.
#[derive(Clone, PartialEq, Default, Debug, Serialize, Deserialize)]
pub struct StoredSharePartitions {
    /// The partitions whose state is being created or reset.
    pub initializing: BTreeSet<TopicPartition>,
    /// The partitions that have state, and so can be assigned.
    pub initialized: BTreeSet<TopicPartition>,
    /// The topics whose state is being deleted.
    pub deleting: BTreeSet<TopicId>,
}

impl ShareGroupRecord {
    pub(super) fn clear_value(&mut self) {
        match self {
            ShareGroupRecord::Epoch(value) => *value = None,
            ShareGroupRecord::Member(_, value) => *value = None,
            ShareGroupRecord::TargetEpoch(value) => *value = None,
            ShareGroupRecord::Target(_, value) => *value = None,
            ShareGroupRecord::Assignment(_, value) => *value = None,
            ShareGroupRecord::Partitions(value) => *value = None,
        }
    }
}

impl StoredSharePartitions {
    /// The partitions that have state, or may have it.
    pub(super) fn known(&self) -> impl Iterator<Item = TopicPartition> {
        self.initialized.union(&self.initializing).copied()
    }

    pub(super) fn begin_initializing(&mut self, partition: TopicPartition) {
        self.initializing.insert(partition);
        self.deleting.remove(&partition.topic);
    }
}
