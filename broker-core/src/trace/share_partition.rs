//! Facts about share partitions and share sessions, stated by partition leaders when they become true in memory.

use alloc::vec::Vec;
use core::time::Duration;

use crate::protocol::{ErrorCode, RecordState, StateBatch};
use crate::types::{GroupId, LeaderEpoch, MemberId, Offset, StateEpoch, TopicPartition};

/// A leader changed what it keeps about one partition for one share group.
#[derive(Clone, Debug, Hash)]
pub struct SharePartitionChanged {
    /// The share group.
    pub group: GroupId,
    /// The partition.
    pub partition: TopicPartition,
    /// The change.
    pub change: SharePartitionChange,
}

/// A step in the life of a share partition.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum SharePartitionChange {
    /// The leader has read the stored state, and serves fetches from now on.
    Loaded {
        /// The leader epoch in which it asked for the state. Its writes carry this epoch.
        leader_epoch: LeaderEpoch,
        /// The stored state epoch.
        state_epoch: StateEpoch,
        /// The start offset.
        start_offset: Offset,
        /// Whether no start offset was stored, so that `share.auto.offset.reset` chose it.
        was_reset: bool,
        /// The stored states. Offsets between and after them are available, with a delivery count of 0.
        batches: Vec<StateBatch>,
    },
    /// The leader forgot the share partition and its locks. Writes and dead letters that have begun may still succeed.
    Unloaded,
    /// Records changed their state or their lock.
    Records(RecordsChanged),
    /// The start offset advanced.
    StartMoved {
        /// The new start offset.
        to: Offset,
    },
}

/// Consecutive offsets of a share partition changed in the same way.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct RecordsChanged {
    /// The first offset.
    pub first_offset: Offset,
    /// The last offset, inclusive.
    pub last_offset: Offset,
    /// Their new state.
    pub state: RecordState,
    /// Their new delivery count.
    pub delivery_count: u16,
    /// The member that holds them now, or held them until this change.
    pub member: Option<MemberId>,
    /// Why they changed.
    pub cause: RecordCause,
}

/// Why records of a share partition changed.
///
/// A record that would become available at its delivery limit becomes archiving or archived instead.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum RecordCause {
    /// A fetch acquired them.
    Acquired {
        /// The duration of the lock.
        lock: Duration,
    },
    /// Their holder renewed the lock.
    Renewed {
        /// The duration of the new lock.
        lock: Duration,
    },
    /// Their holder accepted them. Like the next three, this is stated before its write.
    Accepted,
    /// Their holder released them.
    Released,
    /// Their holder rejected them.
    Rejected,
    /// Their holder found no records at these offsets.
    Gap,
    /// Their lock expired.
    LockExpired,
    /// Their holder's share session ended. This is stated before its write.
    SessionClosed,
    /// A write failed, and they are acquired again under their old lock. If that lock has run out meanwhile, they are
    /// available, or at the delivery limit archived without a dead letter.
    RolledBack,
    /// A `read_committed` fetch found that they belong to an aborted transaction.
    Aborted,
    /// A fetch found that compaction has removed their batches.
    Compacted,
    /// They are below the start of the log.
    LogStart,
    /// Their dead letters were acknowledged.
    DeadLettered,
    /// The leader gave up on their dead letters, which may have been written all the same. The error is INVALID_CONFIG
    /// if the topic is missing or may not hold dead letters.
    DeadLetterFailed(ErrorCode),
}

/// A share session ended, by its final request or with its connection. The releases that this causes follow.
#[derive(Clone, Debug, Hash)]
pub struct ShareSessionClosed {
    /// The share group.
    pub group: GroupId,
    /// The member.
    pub member: MemberId,
    /// The partitions in the session. The member keeps its locks in other partitions.
    pub partitions: Vec<TopicPartition>,
}
