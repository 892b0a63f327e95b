//! The result of [`Model::apply`](super::Model::apply): the event, with the old values that it replaced.

use core::ops::Range;

use broker_core::protocol::RecordBatch;
use broker_core::trace::{
    BrokerChanged, FollowerFetched, HighWatermarkChanged, LogStartRaised, LogState, MetadataApplied, PartitionChanged,
    ProduceAnswered, QuorumRoleChanged, ReplicaRole, SegmentCleaned, Truncated, VoteStored,
};
use broker_core::types::{LeaderEpoch, Offset, PartitionEpoch, Timestamp};
use sim_events::describe;
use sim_events::history::SimTime;

use super::{ControllerState, Fetched, Partition, Proposal, Recovered, Registration, ReplicaSet, WatermarkHistory};

/// What an event changed in the model.
pub(crate) enum Change<'a> {
    /// No change that has a dedicated hook.
    None,
    /// A replica changed: the partition's index, the replica's slot (its index in `replicas`) and the update.
    Replica(usize, usize, Update<'a>),
    /// The node's state in the metadata quorum changed.
    Quorum(QuorumUpdate<'a>),
    /// A partition's committed state changed: its index, the event and the previous state.
    Partition(usize, &'a PartitionChanged, Option<ControllerState>),
    /// A broker's registration changed: the event and the previous registration.
    Broker(&'a BrokerChanged, Option<Registration>),
}

/// What changed in a replica.
pub(crate) enum Update<'a> {
    /// No change that has a dedicated hook.
    None,
    Restarted(Box<Restart<'a>>),
    Appended(Append<'a>),
    Truncated(Truncation<'a>),
    Flushed(Offset),
    /// Includes the previous log start offset.
    StartRaised(&'a LogStartRaised, Offset),
    /// Includes the committed offsets that no replica had removed before, in order.
    SegmentCleaned(&'a SegmentCleaned, Vec<Offset>),
    /// Includes the end offset of the previous cleaning pass.
    LogCleaned(Offset),
    StateRebuilt(&'a LogState),
    Role(RoleChange<'a>),
    HighWatermark(Watermark<'a>),
    Fetched(FollowerFetch<'a>),
    /// The new proposal, and the one that was pending before.
    IsrProposed(Proposal, Option<Proposal>),
    /// The leader adopted this ISR and partition epoch, or `None` if its proposal was rejected.
    IsrSettled(Option<(PartitionEpoch, ReplicaSet)>),
    ProduceResponded(&'a ProduceAnswered),
    /// The broker deleted the replica.
    Removed,
}

/// What changed in a voter or an observer.
pub(crate) enum QuorumUpdate<'a> {
    Restarted(Box<Recovered<'a>>),
    Appended(Append<'a>),
    Truncated(Truncation<'a>),
    Flushed(Offset),
    Role(QuorumRoleChange<'a>),
    /// Includes the previous durable epoch.
    VoteStored(&'a VoteStored, LeaderEpoch),
    HighWatermark(Watermark<'a>),
    Applied(&'a MetadataApplied),
    /// The node applied a different metadata record at this offset than the first node did.
    Diverged(Offset),
}

/// A restarted node opened a replica's log. All fields but `log` describe the state before the restart.
pub(crate) struct Restart<'a> {
    pub log: Recovered<'a>,
    pub ended: SimTime,
    /// Whether the previous process shut down cleanly.
    pub was_stopped: bool,
    pub epoch: LeaderEpoch,
    pub high_watermark: Offset,
    pub history: WatermarkHistory,
    /// See [`Replica::end_lowered_at`](super::Replica::end_lowered_at).
    pub end_lowered_at: SimTime,
}

/// A batch was appended to a log.
pub(crate) struct Append<'a> {
    pub role: ReplicaRole,
    pub batch: &'a RecordBatch,
    /// The previous log end offset.
    pub end: Offset,
    /// The leader epoch of the previous last batch.
    pub last_epoch: Option<LeaderEpoch>,
    /// The previous [`Replica::active`](super::Replica::active).
    pub segment: Option<(u64, Option<Timestamp>)>,
    /// If a follower copied a compacted batch: the committed offsets that no replica had removed before.
    pub compacted: Option<Vec<Offset>>,
}

/// A log was truncated, or reset to its leader's log start offset.
pub(crate) struct Truncation<'a> {
    pub event: &'a Truncated,
    /// The previous log end offset.
    pub from: Offset,
    pub removed_committed: bool,
}

impl Truncation<'_> {
    /// Describes the truncation, given that the offsets below `committed` are committed.
    pub fn describe(&self, committed: Offset) -> String {
        let from = self.from;
        let to = self.event.to;
        let epoch = self.event.leader_epoch;
        let why = describe::truncation(self.event.cause);
        format!("truncated from offset {from} to {to} in epoch {epoch} {why}; offsets below {committed} are committed")
    }
}

/// The controller committed a new state of a partition.
pub(crate) struct StateChange<'a> {
    pub partition: &'a Partition,
    pub event: &'a PartitionChanged,
    pub state: &'a ControllerState,
    pub before: Option<&'a ControllerState>,
}

impl StateChange<'_> {
    /// The replicas that joined the ISR other than by an election.
    pub fn expansion(&self) -> ReplicaSet {
        self.before
            .map_or_else(ReplicaSet::default, |before| before.expansion_to(self.state))
    }
}

/// A replica became leader or follower.
pub(crate) struct RoleChange<'a> {
    /// The replica's previous leader epoch. `NONE` for its first role after a restart.
    pub epoch_before: LeaderEpoch,
    /// The log end offset that the replica reports. `None` if it was already the leader of this epoch.
    pub reported_end: Option<Offset>,
    /// The leader epochs and producer state that the replica reports.
    pub log: &'a LogState,
    /// For a leader: the partition epoch that it acts on, and the ISR that it reports for that epoch.
    pub state: Option<(PartitionEpoch, ReplicaSet)>,
    /// The highest offset that had been committed.
    pub ever_committed: Offset,
    /// Whether the new leader lacks committed records. They are now the last lost version of the committed log.
    pub has_lost: bool,
    /// The indexes of the batches that this change committed.
    pub committed: Range<usize>,
}

/// A log's high watermark moved.
pub(crate) struct Watermark<'a> {
    pub event: &'a HighWatermarkChanged,
    pub before: Offset,
    /// The indexes of the batches that this change committed.
    pub committed: Range<usize>,
}

/// A leader handled a follower's fetch.
pub(crate) struct FollowerFetch<'a> {
    pub event: &'a FollowerFetched,
    /// The follower's slot, which is its index in the partition's `replicas`.
    pub follower: usize,
    /// The follower's previous fetch in this leader epoch.
    pub before: Option<Fetched>,
    /// Whether the replica is the leader in the fetch's epoch.
    pub is_current: bool,
}

/// A node's role in the metadata quorum changed.
pub(crate) struct QuorumRoleChange<'a> {
    pub event: &'a QuorumRoleChanged,
    pub epoch_before: LeaderEpoch,
    /// The first committed offset that a new leader lacks.
    pub missing: Option<Offset>,
}

impl Change<'_> {
    /// Whether the event has yet to be applied. A restarted node reports no recovery for a log without files, so its
    /// first other event about that log implies a recovery, which is returned as a separate change first.
    #[inline]
    pub fn is_implied(&self) -> bool {
        match self {
            Change::Replica(_, _, Update::Restarted(restart)) => restart.log.event.is_none(),
            Change::Quorum(QuorumUpdate::Restarted(log)) => log.event.is_none(),
            _ => false,
        }
    }
}
