//! History entries for transactional producers, from the application's point of view.

use core::num::NonZeroU32;

use broker_core::protocol::{EndTxnMarker, ErrorCode};
use broker_core::types::{GroupId, Offset, ProducerEpoch, ProducerId, TopicPartition, TransactionalId};

use super::Uid;

/// The id of a transaction that an application began, unique within a trial and counted from 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct TransactionNumber(pub NonZeroU32);

/// Whether a transaction commits or aborts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Decision {
    /// The transaction's records and offsets take effect.
    Commit,
    /// The transaction's records and offsets are discarded.
    Abort,
}

impl Decision {
    /// The decision that a transaction marker records.
    #[must_use]
    pub fn of(marker: EndTxnMarker) -> Decision {
        if marker.committed {
            Decision::Commit
        } else {
            Decision::Abort
        }
    }
}

/// A step of a transactional producer, recorded for the producer's node. No step is recorded when its process ends: an
/// open transaction may then still commit, but only if a commit was already invoked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transactional {
    pub transactional_id: TransactionalId,
    pub step: TransactionStep,
}

/// A call of a transactional producer, or its result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransactionStep {
    /// Initialisation succeeded with this producer id and epoch, which fences all earlier producers of the id.
    Initialized(ProducerId, ProducerEpoch),
    /// A transaction began, whose batches will have this producer id and epoch. Each of its sends carries its number.
    Begun(TransactionNumber, ProducerId, ProducerEpoch),
    /// The application asked to add these offsets of a group to the transaction. Recorded before any request is sent.
    OffsetsSent(TransactionNumber, GroupId, Vec<(TopicPartition, Offset)>),
    /// The application asked to commit or abort. An abort may follow a commit that failed.
    EndInvoked(TransactionNumber, Decision),
    /// The commit or abort call returned. After an error, the outcome is unknown until a later call succeeds.
    Ended(TransactionNumber, Decision, ErrorCode),
    /// The producer has a fatal error, such as PRODUCER_FENCED, and can do nothing more.
    Failed(ErrorCode),
}

/// A program produced an output record from an input record, with or without a transaction. Recorded right after the
/// output's [`SendInvoked`](super::What::SendInvoked), in the same step. A program that records this produces exactly
/// one output per input.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transformed {
    /// The group that consumed the input.
    pub group: GroupId,
    /// The input's partition.
    pub partition: TopicPartition,
    /// The input's offset.
    pub offset: Offset,
    /// The input's id, if it carries one.
    pub input: Option<Uid>,
    /// The output's id.
    pub output: Uid,
}
