//! The error codes that situations can name.

use broker_core::protocol::ErrorCode::{self, *};

const ERRORS: [ErrorCode; 59] = [
    UnknownServerError,
    OffsetOutOfRange,
    CorruptMessage,
    UnknownTopicOrPartition,
    LeaderNotAvailable,
    NotLeaderOrFollower,
    RequestTimedOut,
    ReplicaNotAvailable,
    MessageTooLarge,
    OffsetMetadataTooLarge,
    CoordinatorLoadInProgress,
    CoordinatorNotAvailable,
    NotCoordinator,
    InvalidTopic,
    NotEnoughReplicas,
    NotEnoughReplicasAfterAppend,
    InvalidRequiredAcks,
    IllegalGeneration,
    InconsistentGroupProtocol,
    InvalidGroupId,
    UnknownMemberId,
    InvalidSessionTimeout,
    RebalanceInProgress,
    InvalidCommitOffsetSize,
    TopicAuthorizationFailed,
    GroupAuthorizationFailed,
    ClusterAuthorizationFailed,
    TransactionalIdAuthorizationFailed,
    InvalidTimestamp,
    UnsupportedVersion,
    InvalidRequest,
    OutOfOrderSequenceNumber,
    DuplicateSequenceNumber,
    InvalidProducerEpoch,
    InvalidTxnState,
    InvalidProducerIdMapping,
    InvalidTransactionTimeout,
    ConcurrentTransactions,
    OperationNotAttempted,
    KafkaStorageError,
    UnknownProducerId,
    GroupIdNotFound,
    FetchSessionIdNotFound,
    InvalidFetchSessionEpoch,
    FencedLeaderEpoch,
    UnknownLeaderEpoch,
    OffsetNotAvailable,
    GroupMaxSizeReached,
    FencedInstanceId,
    InvalidRecord,
    UnstableOffsetCommit,
    ProducerFenced,
    UnknownTopicId,
    FencedMemberEpoch,
    UnreleasedInstanceId,
    UnsupportedAssignor,
    StaleMemberEpoch,
    TransactionAbortable,
    InvalidRegularExpression,
];

/// Kafka's name for an error, such as `NOT_COORDINATOR`.
pub fn name(error: ErrorCode) -> String {
    let mut name = String::new();
    for letter in format!("{error:?}").chars() {
        name.extend((letter.is_uppercase() && !name.is_empty()).then_some('_'));
        name.push(letter.to_ascii_uppercase());
    }
    name
}

pub fn parse(text: &str) -> ErrorCode {
    let found = ERRORS.into_iter().find(|error| name(*error) == text);
    found.unwrap_or_else(|| panic!("`{text}` is not among the errors in errors.rs"))
}
