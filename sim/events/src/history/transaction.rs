//! What a transactional producer did, as its application sees it.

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

/// A step of a transactional producer, recorded for the producer's node. The end of its process needs no step: a
/// transaction may then still commit if a commit was invoked, and never otherwise.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transactional {
    /// Its `transactional.id`.
    pub transactional_id: TransactionalId,
    /// What it did.
    pub step: TransactionStep,
}

/// A call of a transactional producer, or its result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransactionStep {
    /// Initialisation succeeded with this producer id and epoch, which fences all earlier producers of the id.
    Initialized(ProducerId, ProducerEpoch),
    /// A transaction began, whose batches will have this producer id and epoch. Its sends name it
    /// ([`SentRecord::transaction`](super::SentRecord::transaction)).
    Begun(TransactionNumber, ProducerId, ProducerEpoch),
    /// The application asked to add these offsets of a group to the transaction. Recorded before any request is sent.
    OffsetsSent(TransactionNumber, GroupId, Vec<(TopicPartition, Offset)>),
    /// The application asked to commit or abort. An abort may follow a commit that failed.
    EndInvoked(TransactionNumber, Decision),
    /// That call returned. After an error the outcome is unknown until a later call succeeds.
    Ended(TransactionNumber, Decision, ErrorCode),
    /// The producer has a fatal error, such as PRODUCER_FENCED, and can do nothing more.
    Failed(ErrorCode),
}

/// A program made an output of an input, with or without a transaction. Recorded in the step of the output's
/// [`SendInvoked`](super::What::SendInvoked), after it. A program that records this makes one output of every input.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transformed {
    /// The group that consumed the input.
    pub group: GroupId,
    /// Where the input was read.
    pub partition: TopicPartition,
    /// Its offset.
    pub offset: Offset,
    /// Its name, if its value has one.
    pub input: Option<Uid>,
    /// The output.
    pub output: Uid,
}
