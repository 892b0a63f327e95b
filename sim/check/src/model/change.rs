//! What [`Model::apply`](super::Model::apply) returns: the fact, with the old values that it replaced.

use core::ops::Range;

use broker_core::protocol::RecordBatch;
use broker_core::trace::{
    BrokerChanged, FollowerFetched, HighWatermarkChanged, LogStartRaised, LogState, MetadataApplied, PartitionChanged,
    ProduceAnswered, QuorumRoleChanged, ReplicaRole, SegmentCleaned, Truncated, VoteStored,
};
use broker_core::types::{LeaderEpoch, Offset, PartitionEpoch, Timestamp};
use sim_events::history::SimTime;
use sim_events::words;

use super::{ControllerState, Fetched, Partition, Proposal, Recovered, Registration, ReplicaSet, WatermarkHistory};

/// What a fact changed.
pub(crate) enum Change<'a> {
    /// Nothing that has a hook of its own.
    None,
    /// A replica, by the index of its partition and its slot in it.
    Replica(usize, usize, Update<'a>),
    /// The node's part in the metadata quorum.
    Quorum(QuorumUpdate<'a>),
    /// The committed state of the partition with this index, and the previous one.
    Partition(usize, &'a PartitionChanged, Option<ControllerState>),
    /// A broker's registration, and the previous one.
    Broker(&'a BrokerChanged, Option<Registration>),
}

/// What changed in a replica.
pub(crate) enum Update<'a> {
    /// Nothing that has a hook of its own.
    None,
    Restarted(Box<Restart<'a>>),
    Appended(Append<'a>),
    Truncated(Truncation<'a>),
    Flushed(Offset),
    /// With the previous log start offset.
    StartRaised(&'a LogStartRaised, Offset),
    /// With the committed offsets that no replica had removed before, in order.
    SegmentCleaned(&'a SegmentCleaned, Vec<Offset>),
    /// With the end of the previous pass.
    LogCleaned(Offset),
    StateRebuilt(&'a LogState),
    Role(RoleChange<'a>),
    HighWatermark(Watermark<'a>),
    Fetched(FollowerFetch<'a>),
    /// With the proposal that was pending before.
    IsrProposed(Proposal, Option<Proposal>),
    /// The leader adopted the ISR of this state, or its proposal was rejected.
    IsrSettled(Option<(PartitionEpoch, ReplicaSet)>),
    ProduceAnswered(&'a ProduceAnswered),
    /// Its broker deleted it.
    Removed,
}

/// What changed in a voter or an observer.
pub(crate) enum QuorumUpdate<'a> {
    Restarted(Box<Recovered<'a>>),
    Appended(Append<'a>),
    Truncated(Truncation<'a>),
    Flushed(Offset),
    Role(QuorumRoleChange<'a>),
    /// With the previous durable epoch.
    VoteStored(&'a VoteStored, LeaderEpoch),
    HighWatermark(Watermark<'a>),
    Applied(&'a MetadataApplied),
    /// The node applied another metadata record at this offset than the first node did.
    Diverged(Offset),
}

/// A replica's log was opened by a new run of its node. The other fields describe the previous run.
pub(crate) struct Restart<'a> {
    pub log: Recovered<'a>,
    pub ended: SimTime,
    /// It ended in a clean shutdown.
    pub was_stopped: bool,
    pub epoch: LeaderEpoch,
    pub high_watermark: Offset,
    pub history: WatermarkHistory,
    /// See [`Replica::lowered`](super::Replica::lowered).
    pub lowered: SimTime,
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
    pub fact: &'a Truncated,
    /// The previous log end offset.
    pub from: Offset,
    pub removed_committed: bool,
}

impl Truncation<'_> {
    /// What the node did, in words, where the offsets below `committed` are committed.
    pub fn describe(&self, committed: Offset) -> String {
        let from = self.from;
        let to = self.fact.to;
        let epoch = self.fact.leader_epoch;
        let why = words::truncation(self.fact.cause);
        format!("truncated from offset {from} to {to} in epoch {epoch} {why}; offsets below {committed} are committed")
    }
}

/// The controller committed a new state of a partition.
pub(crate) struct StateChange<'a> {
    pub partition: &'a Partition,
    pub fact: &'a PartitionChanged,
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
    /// Its previous leader epoch; `NONE` for the first role of a run.
    pub epoch_before: LeaderEpoch,
    /// Its log end offset as it reports it; `None` if it already led this epoch.
    pub reported_end: Option<Offset>,
    /// The epochs and producers that it reports.
    pub log: &'a LogState,
    /// The committed state that a leader acts on, and the ISR that it reports for it.
    pub state: Option<(PartitionEpoch, ReplicaSet)>,
    /// The highest offset that had been committed.
    pub ever_committed: Offset,
    /// It lacks committed records, which are now the ledger's last version.
    pub has_lost: bool,
    /// The batches that it added to the ledger.
    pub committed: Range<usize>,
}

/// A log's high watermark moved.
pub(crate) struct Watermark<'a> {
    pub fact: &'a HighWatermarkChanged,
    pub before: Offset,
    /// The batches that it added to its partition's ledger.
    pub committed: Range<usize>,
}

/// A leader handled a follower's fetch.
pub(crate) struct FollowerFetch<'a> {
    pub fact: &'a FollowerFetched,
    /// The follower's slot.
    pub follower: usize,
    /// Its previous fetch in this leader epoch.
    pub before: Option<Fetched>,
    /// The replica leads the epoch of the fetch.
    pub is_current: bool,
}

/// A node's role in the metadata quorum changed.
pub(crate) struct QuorumRoleChange<'a> {
    pub fact: &'a QuorumRoleChanged,
    pub epoch_before: LeaderEpoch,
    /// The first committed offset that a new leader lacks.
    pub missing: Option<Offset>,
}

impl Change<'_> {
    /// Whether the fact has yet to be applied. A restarted node reports no recovery for a log without files, so its first
    /// other fact about that log implies one, which is a change of its own.
    #[inline]
    pub fn is_implied(&self) -> bool {
        match self {
            Change::Replica(_, _, Update::Restarted(restart)) => restart.log.fact.is_none(),
            Change::Quorum(QuorumUpdate::Restarted(log)) => log.fact.is_none(),
            _ => false,
        }
    }
}
