//! The events that checks and reports may rely on. Their names are in the past tense.
//!
//! An event is emitted by the state machine that caused it, at the moment it takes effect on that machine. Checks and
//! reports read only these events and the clients' history, never a machine's fields.

/// Implements `Hash` over the listed fields only. The omitted fields, mostly about transactions, already enter the
/// digest through messages and batches.
macro_rules! hash_fields {
    ($fact:ident { $($field:ident),+ }) => {
        impl core::hash::Hash for $fact {
            fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
                $(core::hash::Hash::hash(&self.$field, state);)+
            }
        }
    };
}

mod acl;
mod branch;
mod client;
mod group;
mod log;
mod metadata;
mod quorum;
mod quota;
mod replication;
mod share_group;
mod share_partition;
mod transaction;

use alloc::boxed::Box;

pub use acl::{AccessDecided, AclChanged};
pub use branch::Branch;
pub use client::{
    BatchCompleted, BatchSent, PartitionsAssigned, PartitionsLost, PartitionsRevoked, PositionReset,
    ProducerIdAssigned, ResetCause,
};
pub use group::{
    CommitRefused, CoordinatorLoaded, CoordinatorLoading, CoordinatorUnloaded, GroupChanged, GroupState,
    HeartbeatRefused, HeartbeatTaken, MemberChanged, MemberRemoved, OffsetCommitted, OffsetDeleted, OffsetExpired,
    OffsetsFetched, RemovalCause,
};
pub use log::{
    Appended, Flushed, FoundSegment, LogCleaned, LogRecovered, LogStartRaised, LogState, LogStateRebuilt,
    LogWentOffline, ProducerState, ReplicaRole, SegmentBegun, SegmentCleaned, StartCause, Truncated, TruncationCause,
};
pub use metadata::{
    BrokerChanged, BrokerUnregistered, PartitionChanged, PartitionReassigning, RackRegistered, TopicConfigured,
    TopicCreated, TopicDeleted,
};
pub use quorum::{MetadataApplied, QuorumRole, QuorumRoleChanged, VoteGranted, VoteRecovered, VoteStored};
pub use quota::{
    BrokerConfigured, ClientThrottled, GroupConfigured, GroupOverridesChanged, QuotaChanged, ReplicaThrottled,
};
pub use replication::{
    BecameFollower, BecameLeader, FetchRedirected, FetchServed, FollowerFetched, HighWatermarkChanged, IsrChanged,
    IsrProposalRejected, IsrProposed, OffsetListed, ProduceAnswered, RecordsDeleted, ReplicaRemoved,
};
pub use share_group::{ShareMemberChanged, ShareMemberRemoved, ShareRecordKind, ShareStateWritten};
pub use share_partition::{
    RecordCause, RecordsChanged, SharePartitionChange, SharePartitionChanged, ShareSessionClosed,
};
pub use transaction::{
    LastStableOffsetChanged, StableRead, TransactionCause, TransactionChanged, TransactionEntry, TransactionPhase,
    TransactionalIdExpired, TransactionsLoaded, TxnOffsetApplied, TxnOffsetCommitted,
};

/// An event on one node. Each variant wraps a type of the same name.
#[derive(Clone, Debug, Hash)]
pub enum Event {
    // ---- logs, including the metadata log
    LogRecovered(LogRecovered),
    Appended(Appended),
    SegmentBegun(SegmentBegun),
    SegmentCleaned(SegmentCleaned),
    LogCleaned(LogCleaned),
    LogStartRaised(LogStartRaised),
    Truncated(Truncated),
    LogStateRebuilt(LogStateRebuilt),
    Flushed(Flushed),
    LogWentOffline(LogWentOffline),

    // ---- replication
    BecameLeader(BecameLeader),
    BecameFollower(BecameFollower),
    HighWatermarkChanged(HighWatermarkChanged),
    FollowerFetched(FollowerFetched),
    IsrProposed(IsrProposed),
    IsrChanged(IsrChanged),
    IsrProposalRejected(IsrProposalRejected),
    ProduceAnswered(ProduceAnswered),
    FetchServed(FetchServed),
    OffsetListed(OffsetListed),
    RecordsDeleted(RecordsDeleted),

    // ---- the metadata quorum
    QuorumRoleChanged(QuorumRoleChanged),
    VoteRecovered(VoteRecovered),
    VoteStored(VoteStored),
    VoteGranted(VoteGranted),
    MetadataApplied(MetadataApplied),

    // ---- the controller's state, as every node applies it
    TopicCreated(TopicCreated),
    TopicConfigured(TopicConfigured),
    TopicDeleted(TopicDeleted),
    PartitionChanged(PartitionChanged),
    BrokerChanged(BrokerChanged),

    // ---- groups, emitted by their coordinators
    CoordinatorLoading(CoordinatorLoading),
    CoordinatorLoaded(CoordinatorLoaded),
    CoordinatorUnloaded(CoordinatorUnloaded),
    GroupChanged(GroupChanged),
    MemberChanged(MemberChanged),
    MemberRemoved(MemberRemoved),
    HeartbeatTaken(HeartbeatTaken),
    HeartbeatRefused(HeartbeatRefused),
    OffsetCommitted(OffsetCommitted),
    OffsetsFetched(OffsetsFetched),
    OffsetExpired(OffsetExpired),
    CommitRefused(CommitRefused),
    OffsetDeleted(OffsetDeleted),

    // ---- emitted by producers and consumers
    PartitionsAssigned(PartitionsAssigned),
    PartitionsRevoked(PartitionsRevoked),
    PartitionsLost(PartitionsLost),
    ProducerIdAssigned(ProducerIdAssigned),
    BatchSent(BatchSent),
    BatchCompleted(BatchCompleted),
    PositionReset(PositionReset),

    // ---- emitted by any component
    Branch(Branch),

    // ---- transactions. Digests include a variant's index, so add new variants at the end.
    TransactionChanged(Box<TransactionChanged>),
    TransactionalIdExpired(TransactionalIdExpired),
    TransactionsLoaded(TransactionsLoaded),
    TxnOffsetCommitted(Box<TxnOffsetCommitted>),
    TxnOffsetApplied(TxnOffsetApplied),
    LastStableOffsetChanged(LastStableOffsetChanged),

    // ---- dynamic configs, quotas and throttles
    BrokerConfigured(BrokerConfigured),
    QuotaChanged(QuotaChanged),
    ClientThrottled(ClientThrottled),
    ReplicaThrottled(ReplicaThrottled),
    GroupConfigured(GroupConfigured),
    // ---- reassignments and unregistered brokers
    PartitionReassigning(PartitionReassigning),
    ReplicaRemoved(ReplicaRemoved),
    BrokerUnregistered(BrokerUnregistered),

    // ---- racks
    RackRegistered(RackRegistered),
    FetchRedirected(FetchRedirected),

    // ---- share groups, emitted by their coordinators
    GroupOverridesChanged(GroupOverridesChanged),
    ShareMemberChanged(ShareMemberChanged),
    ShareMemberRemoved(ShareMemberRemoved),
    ShareStateWritten(Box<ShareStateWritten>),

    // ---- share groups, emitted by partition leaders
    SharePartitionChanged(Box<SharePartitionChanged>),
    ShareSessionClosed(ShareSessionClosed),

    // ---- authorization
    AclChanged(Box<AclChanged>),
    AccessDecided(Box<AccessDecided>),
}

// Events are moved by value, so keep them small.
const _: () = assert!(size_of::<Event>() <= 112);
