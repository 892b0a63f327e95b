//! Events about share partitions and share sessions, emitted by partition leaders when their in-memory state changes.

use alloc::vec::Vec;
use core::time::Duration;

use crate::protocol::{ErrorCode, RecordState, StateBatch};
use crate::types::{GroupId, LeaderEpoch, MemberId, Offset, StateEpoch, TopicPartition};

/// A leader's state of one share partition changed.
#[derive(Clone, Debug, Hash)]
pub struct SharePartitionChanged {
    pub group: GroupId,
    pub partition: TopicPartition,
    pub change: SharePartitionChange,
}

/// A step in the lifecycle of a share partition.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum SharePartitionChange {
    /// The leader has read the stored state, and serves fetches from now on.
    Loaded {
        /// The leader epoch in which the leader requested the state. Its writes carry this epoch.
        leader_epoch: LeaderEpoch,
        /// The stored state epoch.
        state_epoch: StateEpoch,
        start_offset: Offset,
        /// Whether no start offset was stored, so that `share.auto.offset.reset` chose it.
        was_reset: bool,
        /// The stored states. Offsets between and after them are available, with a delivery count of 0.
        batches: Vec<StateBatch>,
    },
    /// The leader dropped the share partition and its locks. Writes and dead letters in progress may still succeed.
    Unloaded,
    /// Records changed their state or their lock.
    Records(RecordsChanged),
    /// The start offset advanced.
    StartMoved { to: Offset },
}

/// Consecutive offsets of a share partition changed in the same way.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct RecordsChanged {
    pub first_offset: Offset,
    /// Inclusive.
    pub last_offset: Offset,
    /// The new state.
    pub state: RecordState,
    /// The new delivery count.
    pub delivery_count: u16,
    /// The member that holds the records now, or held them until this change.
    pub member: Option<MemberId>,
    pub cause: RecordCause,
}

/// Why records of a share partition changed.
///
/// A record that has reached its delivery limit becomes archiving or archived instead of available.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum RecordCause {
    /// A fetch acquired the records.
    Acquired {
        /// The duration of the lock.
        lock: Duration,
    },
    /// The member renewed its lock.
    Renewed {
        /// The duration of the new lock.
        lock: Duration,
    },
    /// The member accepted the records. Like `Released`, `Rejected` and `Gap`, this is emitted before the change is
    /// persisted.
    Accepted,
    /// The member released the records.
    Released,
    /// The member rejected the records.
    Rejected,
    /// The member found no records at these offsets.
    Gap,
    LockExpired,
    /// The member's share session ended. Emitted before the change is persisted.
    SessionClosed,
    /// A state write failed, so the records are acquired again under their old lock. If that lock has expired, they
    /// become available, or are archived without a dead letter if they are at the delivery limit.
    RolledBack,
    /// A `read_committed` fetch found that the records belong to an aborted transaction.
    Aborted,
    /// A fetch found that compaction has removed the records' batches.
    Compacted,
    /// The records are below the log start offset.
    LogStart,
    /// The records' dead letters were acknowledged.
    DeadLettered,
    /// The leader gave up on the dead letters, although they may have been written. The error is INVALID_CONFIG if the
    /// topic is missing or may not hold dead letters.
    DeadLetterFailed(ErrorCode),
}

/// A share session ended, by its final request or because its connection closed. The events for the resulting releases
/// follow.
#[derive(Clone, Debug, Hash)]
pub struct ShareSessionClosed {
    pub group: GroupId,
    pub member: MemberId,
    /// The partitions in the session. The member keeps its locks in other partitions.
    pub partitions: Vec<TopicPartition>,
}
