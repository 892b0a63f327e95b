//! Facts about share groups, stated by group coordinators and share coordinators.

use alloc::vec::Vec;

use super::group::RemovalCause;
use crate::protocol::ShareState;
use crate::types::{GroupEpoch, GroupId, LeaderEpoch, MemberId, Offset, TopicName, TopicPartition};

/// A member of a share group joined, or got another epoch, subscription or assignment. This is not committed yet.
#[derive(Clone, Debug, Hash)]
pub struct ShareMemberChanged {
    /// The group.
    pub group: GroupId,
    /// The member.
    pub member: MemberId,
    /// Its member epoch.
    pub epoch: GroupEpoch,
    /// The topics that it subscribes to.
    pub topics: Vec<TopicName>,
    /// The partitions that it is to fetch from.
    pub assigned: Vec<TopicPartition>,
}

/// A member was removed from a share group.
#[derive(Clone, Debug, Hash)]
pub struct ShareMemberRemoved {
    /// The group.
    pub group: GroupId,
    /// The member.
    pub member: MemberId,
    /// It left, or its session timed out.
    pub cause: RemovalCause,
}

/// A share coordinator wrote a record to `__share_group_state`. It is not committed yet.
#[derive(Clone, Debug, Hash)]
pub struct ShareStateWritten {
    /// The group.
    pub group: GroupId,
    /// The partition that the group consumes.
    pub partition: TopicPartition,
    /// Where the record is in `__share_group_state`.
    pub at: (TopicPartition, Offset),
    /// The leader epoch of that log.
    pub coordinator_epoch: LeaderEpoch,
    /// How the record affects the stored state.
    pub kind: ShareRecordKind,
    /// The record's contents; the default for a tombstone.
    pub state: ShareState,
}

/// The kinds of records in `__share_group_state`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum ShareRecordKind {
    /// A snapshot with which a group coordinator has created or reset the state.
    Initialized,
    /// The whole state.
    Snapshot,
    /// The start offset and some batches. Where batches overlap, the higher delivery count wins, then the higher state.
    Update,
    /// A tombstone.
    Deleted,
}
