//! The states and results of transactions, and the versions of their protocol.

use core::fmt;

use serde::{Deserialize, Serialize};

/// A level of the feature `transaction.version`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Hash, Serialize, Deserialize)]
pub enum TransactionVersion {
    /// The producer adds partitions itself, and keeps its epoch from one transaction to the next (KIP-98).
    V1 = 1,
    /// Brokers add the partitions, and every transaction ends with an epoch bump (KIP-890).
    #[default]
    V2 = 2,
}

/// How a transaction ends.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub enum TransactionResult {
    /// `read_committed` consumers skip the transaction's records.
    Abort,
    /// `read_committed` consumers see the transaction's records.
    Commit,
}

/// The state of a transactional id at its coordinator. `Display` writes Kafka's name for it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub enum TransactionState {
    /// No transaction has begun since the producer was initialized.
    Empty,
    /// A transaction is open.
    Ongoing,
    /// The commit is decided, and markers are being written.
    PrepareCommit,
    /// The abort is decided, and markers are being written.
    PrepareAbort,
    /// Every partition has its commit marker.
    CompleteCommit,
    /// Every partition has its abort marker.
    CompleteAbort,
    /// The id has expired and is being removed.
    Dead,
    /// The epoch is being bumped in order to abort an open transaction.
    PrepareEpochFence,
}

impl TransactionState {
    /// All states, in the order of their ids in the transaction log.
    pub const ALL: [TransactionState; 8] = [
        TransactionState::Empty,
        TransactionState::Ongoing,
        TransactionState::PrepareCommit,
        TransactionState::PrepareAbort,
        TransactionState::CompleteCommit,
        TransactionState::CompleteAbort,
        TransactionState::Dead,
        TransactionState::PrepareEpochFence,
    ];
}

impl fmt::Display for TransactionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
