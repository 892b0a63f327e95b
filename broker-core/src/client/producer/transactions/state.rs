//! The states of a transactional producer, the application's calls, and how these fail.

use core::fmt;

use crate::protocol::ErrorCode;

/// A transactional call made by the application.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum TransactionCall {
    /// `init_transactions`.
    Init,
    /// `begin_transaction`.
    Begin,
    /// `send_offsets_to_transaction`.
    SendOffsets,
    /// `commit_transaction`.
    Commit,
    /// `abort_transaction`.
    Abort,
}

impl fmt::Display for TransactionCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            TransactionCall::Init => "init_transactions",
            TransactionCall::Begin => "begin_transaction",
            TransactionCall::SendOffsets => "send_offsets_to_transaction",
            TransactionCall::Commit => "commit_transaction",
            TransactionCall::Abort => "abort_transaction",
        })
    }
}

/// Why a call of a transactional producer failed. Each variant says what the application can do next.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, thiserror::Error)]
pub enum TransactionError {
    /// The transaction cannot be committed. Abort it, and begin another.
    #[error("the transaction failed with {0:?}: abort it")]
    Abortable(ErrorCode),
    /// The producer cannot be used any more. PRODUCER_FENCED means that another producer has its `transactional.id`, or
    /// that its transaction timed out; INVALID_TXN_STATE can mean the same. A commit that fails this way may have taken effect.
    /// An init that the coordinator refused for lack of an ACL may be called again.
    #[error("the producer failed with {0:?}: create a new one")]
    Fatal(ErrorCode),
    /// The call did not finish within `max.block.ms`, and may still take effect. An init, commit or abort must be
    /// called again before anything else.
    #[error("the call did not end within max.block.ms: call it again")]
    TimedOut,
    /// This earlier call timed out, and has not been repeated.
    #[error("{0} timed out: call it again first")]
    MustRetry(TransactionCall),
    /// The call is out of order (Java's `IllegalStateException`), and changed nothing, unless it is a send: see
    /// [`SendRefused::Transaction`](crate::client::producer::SendRefused::Transaction).
    #[error(
        "the call is out of order: init_transactions comes first, then begin_transaction, sends, and a commit or abort"
    )]
    IllegalState,
    /// The producer has no `transactional.id`, or its settings disable idempotence.
    #[error("the producer is not transactional: set transactional.id, and keep idempotence enabled")]
    NotTransactional,
}

/// Kafka's `TransactionManager.State`, without two-phase commit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    Uninitialized,
    Initializing,
    Ready,
    InTransaction,
    Committing,
    Aborting,
    Abortable(ErrorCode),
    Fatal(ErrorCode),
}

impl State {
    pub fn can_transition_to(self, next: State) -> bool {
        use State as S;
        matches!(
            (self, next),
            (S::Uninitialized | S::Committing | S::Aborting, S::Initializing)
                | (S::Initializing | S::Committing | S::Aborting, S::Ready)
                | (S::Initializing, S::Uninitialized)
                | (S::Ready, S::InTransaction)
                | (S::InTransaction, S::Committing)
                | (S::InTransaction | S::Abortable(_), S::Aborting)
                | (
                    S::Initializing | S::InTransaction | S::Committing | S::Abortable(_),
                    S::Abortable(_)
                )
                | (_, S::Fatal(_))
        )
    }

    /// Fails if the producer is in an error state.
    pub fn check(self) -> Result<(), TransactionError> {
        match self {
            State::Abortable(error) => Err(TransactionError::Abortable(error)),
            State::Fatal(error) => Err(TransactionError::Fatal(error)),
            _ => Ok(()),
        }
    }

    pub fn is_completing(self) -> bool {
        matches!(self, State::Committing | State::Aborting)
    }
}
