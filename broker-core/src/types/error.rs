//! The Kafka error codes that Trial uses (`Errors.java` of Kafka 4.1.1).

use alloc::vec::Vec;

use super::acl::ResourceType;

macro_rules! error_codes {
    ($($name:ident = $code:literal,)*) => {
        /// The error code in a response. `None` means success.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
        #[repr(i16)]
        pub enum ErrorCode {
            $($name = $code,)*
        }

        crate::row!(enum ErrorCode { $($name),* });
    };
}

error_codes! {
    UnknownServerError = -1,
    None = 0,
    OffsetOutOfRange = 1,
    CorruptMessage = 2,
    UnknownTopicOrPartition = 3,
    LeaderNotAvailable = 5,
    NotLeaderOrFollower = 6,
    RequestTimedOut = 7,
    BrokerNotAvailable = 8,
    ReplicaNotAvailable = 9,
    MessageTooLarge = 10,
    OffsetMetadataTooLarge = 12,
    NetworkException = 13,
    CoordinatorLoadInProgress = 14,
    CoordinatorNotAvailable = 15,
    NotCoordinator = 16,
    InvalidTopic = 17,
    RecordListTooLarge = 18,
    NotEnoughReplicas = 19,
    NotEnoughReplicasAfterAppend = 20,
    InvalidRequiredAcks = 21,
    IllegalGeneration = 22,
    InconsistentGroupProtocol = 23,
    InvalidGroupId = 24,
    UnknownMemberId = 25,
    InvalidSessionTimeout = 26,
    RebalanceInProgress = 27,
    InvalidCommitOffsetSize = 28,
    TopicAuthorizationFailed = 29,
    GroupAuthorizationFailed = 30,
    ClusterAuthorizationFailed = 31,
    InvalidTimestamp = 32,
    UnsupportedVersion = 35,
    TopicAlreadyExists = 36,
    InvalidPartitions = 37,
    InvalidReplicationFactor = 38,
    InvalidReplicaAssignment = 39,
    InvalidConfig = 40,
    NotController = 41,
    InvalidRequest = 42,
    PolicyViolation = 44,
    OutOfOrderSequenceNumber = 45,
    DuplicateSequenceNumber = 46,
    InvalidProducerEpoch = 47,
    InvalidTxnState = 48,
    InvalidProducerIdMapping = 49,
    InvalidTransactionTimeout = 50,
    ConcurrentTransactions = 51,
    TransactionCoordinatorFenced = 52,
    TransactionalIdAuthorizationFailed = 53,
    SecurityDisabled = 54,
    OperationNotAttempted = 55,
    KafkaStorageError = 56,
    UnknownProducerId = 59,
    NonEmptyGroup = 68,
    GroupIdNotFound = 69,
    FetchSessionIdNotFound = 70,
    InvalidFetchSessionEpoch = 71,
    FencedLeaderEpoch = 74,
    UnknownLeaderEpoch = 75,
    UnsupportedCompressionType = 76,
    StaleBrokerEpoch = 77,
    OffsetNotAvailable = 78,
    MemberIdRequired = 79,
    PreferredLeaderNotAvailable = 80,
    GroupMaxSizeReached = 81,
    FencedInstanceId = 82,
    EligibleLeadersNotAvailable = 83,
    ElectionNotNeeded = 84,
    NoReassignmentInProgress = 85,
    GroupSubscribedToTopic = 86,
    InvalidRecord = 87,
    UnstableOffsetCommit = 88,
    ProducerFenced = 90,
    InvalidUpdateVersion = 95,
    UnknownTopicId = 100,
    DuplicateBrokerRegistration = 101,
    BrokerIdNotRegistered = 102,
    TransactionalIdNotFound = 105,
    IneligibleReplica = 107,
    NewLeaderElected = 108,
    FencedMemberEpoch = 110,
    UnreleasedInstanceId = 111,
    UnsupportedAssignor = 112,
    StaleMemberEpoch = 113,
    TransactionAbortable = 120,
    InvalidRecordState = 121,
    ShareSessionNotFound = 122,
    InvalidShareSessionEpoch = 123,
    FencedStateEpoch = 124,
    InvalidRegularExpression = 128,
    ShareSessionLimitReached = 133,
}

impl ErrorCode {
    /// True for success.
    #[inline]
    pub fn is_ok(self) -> bool {
        self == ErrorCode::None
    }

    /// The error for a user who lacks a permission on a resource of this type.
    pub fn denial_of(resource_type: ResourceType) -> ErrorCode {
        match resource_type {
            ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
            ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
            ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            // Trial serves no API that requires a permission on a delegation token or a user.
            ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => {
                ErrorCode::ClusterAuthorizationFailed
            }
        }
    }

    /// Whether the user lacks a permission (Kafka's `AuthorizationException`).
    pub fn is_denial(self) -> bool {
        ResourceType::ALL
            .iter()
            .any(|resource_type| ErrorCode::denial_of(*resource_type) == self)
    }

    /// Whether a client may retry the same request (Kafka's `RetriableException`).
    pub fn is_retriable(self) -> bool {
        use ErrorCode as E;
        matches!(
            self,
            E::CorruptMessage
                | E::UnknownTopicOrPartition
                | E::LeaderNotAvailable
                | E::NotLeaderOrFollower
                | E::RequestTimedOut
                | E::ReplicaNotAvailable
                | E::NetworkException
                | E::CoordinatorLoadInProgress
                | E::CoordinatorNotAvailable
                | E::NotCoordinator
                | E::NotEnoughReplicas
                | E::NotEnoughReplicasAfterAppend
                | E::NotController
                | E::ConcurrentTransactions
                | E::KafkaStorageError
                | E::FetchSessionIdNotFound
                | E::InvalidFetchSessionEpoch
                | E::FencedLeaderEpoch
                | E::UnknownLeaderEpoch
                | E::OffsetNotAvailable
                | E::EligibleLeadersNotAvailable
                | E::PreferredLeaderNotAvailable
                | E::ElectionNotNeeded
                | E::UnstableOffsetCommit
                | E::UnknownTopicId
                | E::ShareSessionNotFound
                | E::InvalidShareSessionEpoch
                | E::ShareSessionLimitReached
        )
    }

    /// Whether the fetch session is gone, so that a new one can be started immediately.
    pub fn is_lost_session(self) -> bool {
        use ErrorCode as E;
        matches!(self, E::FetchSessionIdNotFound | E::InvalidFetchSessionEpoch)
    }

    /// Whether the error means that the client's metadata is out of date (`InvalidMetadataException`).
    pub fn is_stale_metadata(self) -> bool {
        use ErrorCode as E;
        matches!(
            self,
            E::UnknownTopicOrPartition
                | E::LeaderNotAvailable
                | E::NotLeaderOrFollower
                | E::ReplicaNotAvailable
                | E::NetworkException
                | E::KafkaStorageError
                | E::FencedLeaderEpoch
                | E::UnknownTopicId
        )
    }
}
