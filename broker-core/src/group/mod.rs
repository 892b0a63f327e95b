//! The group coordinator: who is in which consumer group, who owns what, and how far each group is.
//!
//! A broker coordinates the groups of those partitions of `__consumer_offsets` that it leads; a group belongs to
//! partition `abs(hash(group id)) mod count`, with Java's string hash. What a coordinator knows durably is what the
//! records of its partition say ([`GroupRecord`]): it decides, appends, replays, and answers once that is committed.
//!
//! | file | what is in it |
//! |---|---|
//! | `coordinator` | the partitions that this broker leads: requests and timers, on the shared runtime |
//! | `offsets` | positions: stored, pending in a transaction, read, expired |
//! | `groups` | all groups of a partition, of both protocols |
//! | `classic` | members that join and sync, and the leader that assigns |
//! | `consumer` | members that send heartbeats, and the coordinator that assigns (KIP-848), with its `assignor`s; the ways from and to `classic` |
//! | `share` | the members of share groups, and their assignor (KIP-932) |
//! | `turn` | what a group works with while it decides, and timers |
//! | `hashing` | what follows from Java's hash of strings |
//! | `records`, `share_records` | what the log holds |

mod assignor;
mod classic;
mod consumer;
mod coordinator;
mod groups;
mod hashing;
mod offsets;
mod records;
mod share;
mod share_records;
mod turn;

#[cfg(test)]
mod bench;

pub use crate::coordinator::Topics;
pub(crate) use coordinator::CompletionId;
pub use coordinator::{GroupCoordinator, partition_for};
pub use groups::Groups;
pub use records::{
    GroupRecord, MemberState, StoredClassicGroup, StoredClassicMember, StoredClassicProtocol, StoredConsumerGroup,
    StoredConsumerMember, StoredCurrentAssignment, StoredResolvedPattern,
};
pub use share_records::{ShareGroupRecord, StoredShareAssignment, StoredShareMember, StoredSharePartitions};
pub use turn::Decision;
