//! Helpers shared by the translations of all APIs.

use std::time::Duration;

use broker_core::config::{KafkaVersion, TopicConfig};
use broker_core::protocol::{ErrorCode, Response};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicId, TopicPartition};
use kafka_protocol::messages::{BrokerId, TopicName};
use kafka_protocol::protocol::{Request, StrBytes};
use uuid::Uuid;
use wire::Catalog;

use crate::kafka::cluster::Placement;

/// A `broker-core` request that can be sent to a real Kafka node.
pub(super) trait Translate {
    type Kafka: Request;

    /// Returns the version to use, and the request.
    fn request(&self, topics: &Topics) -> (i16, Self::Kafka);

    /// Converts a response of any version. Fields that the version lacks have their default values.
    fn response(&self, topics: &Topics, response: <Self::Kafka as Request>::Response) -> Response;
}

pub(super) struct Topics {
    pub version: KafkaVersion,
    pub catalog: Catalog,
    pub defaults: TopicConfig,
    pub placement: Placement,
}

impl Topics {
    pub fn name(&self, id: TopicId) -> TopicName {
        TopicName(self.catalog.name(id).map(text).unwrap_or_default())
    }

    /// Resolves a partition that a response names. If several topics have had that name, the one in the request wins.
    pub fn find(
        &self,
        mut requested: impl Iterator<Item = TopicPartition>,
        name: &str,
        index: i32,
    ) -> Option<TopicPartition> {
        let has_name = |id| self.catalog.name(id).is_some_and(|known| *known.0 == *name);
        let found = requested.find(|partition| partition.partition.0 == index && has_name(partition.topic));
        found.or_else(|| self.catalog.partition_by_name(name, index))
    }
}

/// Builds the topics of a request from its partitions, in order of first appearance.
pub(super) fn by_topic<P, T>(
    partitions: impl Iterator<Item = (TopicPartition, P)>,
    topic: impl Fn(TopicId, Vec<P>) -> T,
) -> Vec<T> {
    let mut topics: Vec<(TopicId, Vec<P>)> = Vec::new();
    for (partition, entry) in partitions {
        match topics.iter_mut().find(|(id, _)| *id == partition.topic) {
            Some((_, entries)) => entries.push(entry),
            None => topics.push((partition.topic, vec![entry])),
        }
    }
    topics.into_iter().map(|(id, entries)| topic(id, entries)).collect()
}

/// Like [`by_topic`], for a request that lists only partition indexes.
pub(super) fn indexes<T>(partitions: &[TopicPartition], topic: impl Fn(TopicId, Vec<i32>) -> T) -> Vec<T> {
    by_topic(
        partitions.iter().map(|partition| (*partition, partition.partition.0)),
        topic,
    )
}

pub(super) fn keys<T>(pairs: &[(TopicPartition, T)]) -> impl Iterator<Item = TopicPartition> {
    pairs.iter().map(|(partition, _)| *partition)
}

pub(super) fn text(value: impl ToString) -> StrBytes {
    StrBytes::from_string(value.to_string())
}

pub(super) fn uuid(id: TopicId) -> Uuid {
    Uuid::from_u128(id.0)
}

pub(super) fn topic_id(id: Uuid) -> Option<TopicId> {
    (!id.is_nil()).then(|| TopicId(id.as_u128()))
}

pub(super) fn millis(duration: Duration) -> i32 {
    int(duration.as_millis())
}

pub(super) fn int(number: impl TryInto<i32>) -> i32 {
    number.try_into().unwrap_or(i32::MAX)
}

pub(super) fn epoch_number(epoch: Option<LeaderEpoch>) -> i32 {
    epoch.map_or(-1, |epoch| epoch.0)
}

pub(super) fn epoch(number: i32) -> Option<LeaderEpoch> {
    (number >= 0).then_some(LeaderEpoch(number))
}

pub(super) fn offset(number: i64) -> Option<Offset> {
    (number >= 0).then_some(Offset(number))
}

pub(super) fn node(id: BrokerId) -> Option<NodeId> {
    id.0.try_into().ok().map(NodeId)
}

pub(super) fn nodes(ids: &[BrokerId]) -> Vec<NodeId> {
    ids.iter().copied().filter_map(node).collect()
}

pub(super) fn broker_ids(nodes: &[NodeId]) -> Vec<BrokerId> {
    nodes.iter().map(|node| BrokerId(int(node.0))).collect()
}

/// Converts an error code. Codes that `broker-core` lacks become UNKNOWN_SERVER_ERROR, as in Kafka's clients.
pub(super) fn error(code: i16) -> ErrorCode {
    macro_rules! codes {
        ($($name:ident)*) => { [$(ErrorCode::$name,)*] };
    }
    let known = codes! {
        None OffsetOutOfRange CorruptMessage UnknownTopicOrPartition LeaderNotAvailable NotLeaderOrFollower
        RequestTimedOut BrokerNotAvailable ReplicaNotAvailable MessageTooLarge OffsetMetadataTooLarge NetworkException
        CoordinatorLoadInProgress CoordinatorNotAvailable NotCoordinator InvalidTopic RecordListTooLarge
        NotEnoughReplicas NotEnoughReplicasAfterAppend InvalidRequiredAcks IllegalGeneration InconsistentGroupProtocol
        InvalidGroupId UnknownMemberId InvalidSessionTimeout RebalanceInProgress InvalidCommitOffsetSize
        GroupAuthorizationFailed ClusterAuthorizationFailed SecurityDisabled
        TopicAuthorizationFailed InvalidTimestamp UnsupportedVersion TopicAlreadyExists InvalidPartitions
        InvalidReplicationFactor InvalidReplicaAssignment InvalidConfig NotController InvalidRequest PolicyViolation
        OutOfOrderSequenceNumber DuplicateSequenceNumber InvalidProducerEpoch InvalidTxnState InvalidProducerIdMapping
        InvalidTransactionTimeout ConcurrentTransactions TransactionCoordinatorFenced
        TransactionalIdAuthorizationFailed OperationNotAttempted KafkaStorageError UnknownProducerId NonEmptyGroup
        GroupIdNotFound FetchSessionIdNotFound InvalidFetchSessionEpoch FencedLeaderEpoch UnknownLeaderEpoch
        UnsupportedCompressionType StaleBrokerEpoch OffsetNotAvailable MemberIdRequired PreferredLeaderNotAvailable
        GroupMaxSizeReached FencedInstanceId EligibleLeadersNotAvailable ElectionNotNeeded NoReassignmentInProgress
        GroupSubscribedToTopic InvalidRecord UnstableOffsetCommit ProducerFenced InvalidUpdateVersion UnknownTopicId
        DuplicateBrokerRegistration BrokerIdNotRegistered TransactionalIdNotFound IneligibleReplica NewLeaderElected
        FencedMemberEpoch UnreleasedInstanceId UnsupportedAssignor StaleMemberEpoch TransactionAbortable
        InvalidRegularExpression InvalidRecordState ShareSessionNotFound InvalidShareSessionEpoch FencedStateEpoch
        ShareSessionLimitReached
    };
    known
        .into_iter()
        .find(|error| *error as i16 == code)
        .unwrap_or(ErrorCode::UnknownServerError)
}
