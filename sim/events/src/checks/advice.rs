//! Causes of errors, and advice for findings that follow from the user's own configuration or code.

use broker_core::protocol::ErrorCode;

use super::Check;

impl Check {
    /// What to do about a finding of this check, if the advice is always the same.
    #[must_use]
    pub fn way_out(self) -> Option<&'static str> {
        Some(match self {
            Check::FailedSends => {
                "the error says why: compare the producer's settings with the topic's, and its timeouts with how long \
                 the faults last"
            }
            Check::MissingOutput => {
                "a commit covers every earlier offset, so each of those needs its output stored, or acknowledged with \
                 acks=all"
            }
            Check::OutputOrder => "process the records of a key one at a time, and produce with idempotence",
            Check::WrongAggregate => {
                "store a key's state together with its offset, and load both whenever a partition is assigned"
            }
            Check::NeedlessRepeat => "write each output once, and commit what is done before closing the consumer",
            Check::OverdueCommit => "commit at an interval, and not only when idle or at shutdown",
            Check::ScatteredKey => "give each output its input's key, and use one partitioner that hashes it",
            Check::StuckCommit => {
                "do not wait for every offset before a commit: transactions and compaction leave gaps"
            }
            Check::CrashLoop => "skip a record that cannot be processed, or send it to a dead-letter topic",
            Check::DataRace => "hold one lock during both accesses, or hand the data over through a queue",
            Check::RebalanceStorm => "keep one consumer open, and poll it within max.poll.interval.ms",
            Check::TimedOutTransaction => "commit more often, or raise transaction.timeout.ms",
            Check::UndeliveredCommit => "commit the offset after the last record that was processed",
            Check::CommandFailed => "its output is in the trial's folder",
            Check::ThrownOut => {
                "seek when poll returns an error, or set auto.offset.reset to earliest, latest or by_duration"
            }
            Check::DeadWorker => {
                "the error says why: each static member needs its own group.instance.id, group.max.size must fit all \
                 members, and they need an assignor in common"
            }
            Check::SlowPoll => "lower max.poll.records, raise max.poll.interval.ms, or do less work per record",
            Check::IdleGroup => {
                "see whether its members are assigned partitions and poll records (`trial replay FILE --seed N --follow \
                 GROUP`)"
            }
            Check::Overload => {
                "add workers (and partitions for them), do less work per record, or give the producers `backpressure`; \
                 it is allowed unless the scenario says forbid = [\"overload\"]"
            }
            Check::DeliveriesExhausted => {
                "acquire no more records than a member can process within the lock, or renew them, and give the group \
                 a dead-letter topic"
            }
            Check::MissingDeadLetter => "create the topic beforehand, with errors.deadletterqueue.group.enable=true",
            Check::FullDisk => {
                "raise disk_size, or lower retention.ms or retention.bytes, and segment.ms or segment.bytes (1 MiB at \
                 least) too, since only whole segments are deleted"
            }
            _ => return None,
        })
    }
}

/// Advice for a client that keeps getting this error.
pub fn advice_for_error(error: ErrorCode) -> Option<&'static str> {
    Some(match error {
        ErrorCode::FencedInstanceId | ErrorCode::UnreleasedInstanceId => "give each member its own group.instance.id",
        ErrorCode::GroupMaxSizeReached => "raise group.max.size, or run fewer members",
        ErrorCode::InconsistentGroupProtocol => {
            "give all members an assignor in common: change it in two rollouts, listing both in between"
        }
        ErrorCode::UnsupportedAssignor => "name an assignor that the brokers have (group.consumer.assignors)",
        ErrorCode::InvalidSessionTimeout => {
            "keep session.timeout.ms within group.min.session.timeout.ms and group.max.session.timeout.ms"
        }
        ErrorCode::MessageTooLarge => {
            "raise max.request.size and the topic's max.message.bytes, or send smaller records"
        }
        ErrorCode::RecordListTooLarge => "keep batch.size and each record below the topic's segment.bytes",
        ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend => {
            "lower the topic's min.insync.replicas, or keep that many replicas in sync"
        }
        ErrorCode::InvalidTransactionTimeout => {
            "keep transaction.timeout.ms within the brokers' transaction.max.timeout.ms"
        }
        ErrorCode::InvalidTimestamp => "correct the producer's clock, or widen the topic's timestamp limits",
        ErrorCode::UnknownTopicOrPartition => "create the topic, or send to one that exists",
        _ if error.is_denial() => "give its user the ACL; `trial acls` prints those that the run needed",
        _ => return None,
    })
}

/// Why a send, an offset commit or a join ends with this error.
pub fn cause_of(error: ErrorCode) -> Option<&'static str> {
    use ErrorCode as E;
    Some(match error {
        E::RequestTimedOut => "it did not complete within the client's timeout",
        E::NetworkException => "the connection was lost before the response arrived",
        E::InvalidTimestamp => {
            "the timestamp is further from the broker's clock than message.timestamp.after.max.ms or \
             message.timestamp.before.max.ms allows"
        }
        E::MessageTooLarge => "the record or batch exceeds max.request.size, buffer.memory or max.message.bytes",
        E::RecordListTooLarge => "the batch exceeds the topic's segment.bytes",
        E::InvalidRecord => "the broker rejected a record, such as one without a key in a compacted topic",
        E::CorruptMessage => "the batch failed the broker's validation",
        E::NotEnoughReplicas => "the ISR is smaller than min.insync.replicas",
        E::NotEnoughReplicasAfterAppend => "the ISR shrank below min.insync.replicas after the append",
        E::UnknownTopicOrPartition | E::UnknownTopicId => "the broker does not know the topic or partition",
        E::InvalidTopic => "the topic's name is invalid, or the topic is internal",
        E::LeaderNotAvailable => "the partition has no leader",
        E::NotLeaderOrFollower => "the broker is not the partition's leader",
        E::KafkaStorageError => "the leader's disk failed",
        E::OutOfOrderSequenceNumber => "the leader lacks an earlier batch of this producer",
        E::UnknownProducerId => "the leader has no state for this producer id",
        E::InvalidProducerEpoch | E::ProducerFenced => "a newer epoch of this producer exists",
        E::InvalidProducerIdMapping => "the transactional id has expired, or has another producer id",
        E::InvalidTxnState => "the coordinator has the transaction in another state",
        E::InvalidTransactionTimeout => "transaction.timeout.ms exceeds transaction.max.timeout.ms",
        E::TransactionAbortable => "the transaction cannot be committed, and must be aborted",
        E::CoordinatorNotAvailable => "no coordinator can write to its internal topic",
        E::CoordinatorLoadInProgress => "the coordinator is still loading its state",
        E::NotCoordinator => "that broker is not the coordinator",
        E::RebalanceInProgress => "the group is rebalancing",
        E::IllegalGeneration | E::StaleMemberEpoch | E::FencedMemberEpoch => {
            "the member's generation or epoch is stale"
        }
        E::UnknownMemberId => "the consumer is not a member of the group",
        E::GroupIdNotFound => "the coordinator does not know the group",
        E::OffsetMetadataTooLarge => "the metadata exceeds offset.metadata.max.bytes",
        E::InvalidCommitOffsetSize => "the commit exceeds the offsets topic's batch size limit",
        E::FencedInstanceId => "another member has taken over its group.instance.id",
        E::UnreleasedInstanceId => "another member still holds its group.instance.id",
        E::GroupMaxSizeReached => "the group has reached group.max.size",
        E::InconsistentGroupProtocol => "it has no assignor in common with the other members",
        _ if error.is_denial() => "the ACLs do not allow it",
        _ => return None,
    })
}

/// The evidence, followed by the advice if there is any.
pub fn with_advice(evidence: String, way_out: Option<&str>) -> String {
    match way_out {
        Some(way_out) => format!("{evidence}; {way_out}"),
        None => evidence,
    }
}
