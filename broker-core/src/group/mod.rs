//! The group coordinator: group membership, partition assignment and committed offsets.
//!
//! A broker coordinates the groups of the `__consumer_offsets` partitions that it leads. A group belongs to partition
//! `abs(hash(group id)) mod count`, with Java's string hash. All durable state is in the records of that partition
//! ([`GroupRecord`]): the coordinator makes a decision, appends and replays its records, and responds once they are
//! committed.
//!
//! | module | contents |
//! |---|---|
//! | `coordinator` | requests and timers for the partitions that this broker leads, on the shared runtime |
//! | `offsets` | committed offsets: storing, transactional commits, fetching and expiry |
//! | `groups` | all classic and consumer groups of a partition |
//! | `classic` | the classic protocol: members join and sync, and the group leader assigns |
//! | `consumer` | the consumer protocol (KIP-848): members heartbeat, and the coordinator assigns with an `assignor`; migration from and to `classic` |
//! | `share` | the members of share groups, and their assignor (KIP-932) |
//! | `step` | a group's context while it handles one input, and timers |
//! | `hashing` | behaviour that depends on Java's string hash |
//! | `records`, `share_records` | the records in the log |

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
mod step;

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
pub use step::Decision;
