//! Why records were lost, skipped, not sent or processed out of order, and why sends failed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Count;

/// Declares `Cause` from entries of the form `Variant = "short text": "documentation";`.
macro_rules! causes {
    ($($variant:ident = $text:literal: $doc:literal;)*) => {
        /// The setting or event that caused a record's anomaly.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum Cause { $(#[doc = $doc] $variant,)* }

        impl Cause {
            /// Every cause, with what it means.
            pub const ALL: &[(Cause, &str)] = &[$((Cause::$variant, $doc),)*];

            /// The short text that names the cause in result lines.
            pub fn text(self) -> &'static str {
                match self { $(Cause::$variant => $text,)* }
            }
        }
    };
}

causes! {
    AcksZero = "acks=0": "The send succeeded under `acks=0`, and would not have under `acks=all`.";
    AcksOne = "acks=1": "The send succeeded under `acks=1`, and would not have under `acks=all`.";
    MinInsyncReplicas = "min.insync.replicas=1":
        "The record was acknowledged under `acks=all` while one replica was in sync, and that replica lost it.";
    UncleanElection = "unclean leader election":
        "The topic's config let a replica outside the ISR lead, although another still had the record.";
    ForcedElection = "unclean election forced by an operator": "An operator made a replica outside the ISR lead, although another still had the record.";
    PowerLoss = "power loss before a flush": "Replicas lost power before they had flushed the record.";
    LostDisk = "lost or corrupt disk": "A replica that had the record got a new disk, or found it damaged.";
    KafkaWeakness = "a known weakness of Kafka": "One of Kafka's known weaknesses, which the finding names.";
    ReusedSequence = "reused sequence number": "The leader took the record for the retry of another one.";
    LostTransactionState = "lost transaction state": "A transaction coordinator gave out a producer epoch twice.";
    TornTransaction = "partly aborted transaction":
        "The record's transaction counted as committed, but was aborted in its partition.";

    StartedAtLatest = "auto.offset.reset=latest with no committed offset":
        "A consumer without a committed offset started at the end of the log.";
    ResetToLatest = "auto.offset.reset=latest after an offset out of range":
        "A consumer whose position had been deleted jumped to the end of the log, past records that were still there.";
    ResetByDuration = "offset reset by_duration": "The reset policy `by_duration` chose a later record.";
    ShareStartedAtLatest = "share.auto.offset.reset=latest": "A share group started at the end of the log.";
    OperatorReset = "offsets reset by an operator": "An operator moved the group past the record.";
    Seek = "seek": "The application moved its position past the record.";
    Retention = "deleted by retention": "Retention deleted the record before it was read.";
    DeleteRecords = "deleted by delete_records": "A DeleteRecords request deleted the record before it was read.";
    TopicDeleted = "topic deleted": "The topic was deleted before the record was read.";
    RecreatedTopic = "position kept from a deleted topic":
        "A consumer continued in a recreated topic at its position in the deleted one.";
    ReusedOffset = "offset reused after a log truncation":
        "The record took the offset of a lost one, which the reader had already passed.";
    EarlyCommit = "committed before processing": "The offset was committed, and the work was then interrupted.";
    BackgroundCommit = "committed in the background while in progress":
        "The library committed the offset of a record that it had delivered, and the work was then interrupted.";
    GaveUp = "given up after failed processing": "The application skipped or rejected the record after its attempts.";
    DeliveryLimit = "share delivery limit": "The record used up its deliveries in a share group.";

    Backpressure = "backpressure": "The producer lowered its rate while a group lagged.";
    ProducerDown = "producer down": "The producer's process was not running, or ended while it was behind.";
    BufferFull = "producer blocked on a full buffer": "The producer was still behind its schedule when the load ended.";
    TransactionWait = "producer waiting for a transaction": "The producer was still behind its schedule when the load ended, because it had waited for its coordinator.";
    SlowProducer = "producer too slow or paused": "The producer was still behind its schedule when the load ended, for lack of CPU time.";

    OutOfRetries = "out of retries": "The producer made as many attempts as its settings allow.";
    NoLeader = "no leader": "The library fails a send whose partition has no leader, however many retries are left.";
    SendTimeout = "timed out": "The producer's time for a delivery, or for fetching metadata, ran out.";
    QueueFull = "producer's queue full": "The producer had no room for the record, and would not wait any longer.";
    NotRetriable = "error that is not retried": "A broker or the producer refused the record, or its transaction failed.";
    ProducerStopped = "producer stopped": "The producer's process ended before the send did.";

    Salting = "salting": "Salts spread the records of one key over several partitions.";
    RetryTopic = "retry topic": "Later records overtook one that waited for its retry.";
    WorkerPool = "worker pool": "Tasks processed the records of one partition concurrently.";
    ShareGroup = "share group": "Members processed the records of one partition concurrently.";
    PartitionsAdded = "partitions added": "The key moved to another partition.";
    Rebalance = "rebalance": "The old and the new owner of a partition worked at the same time.";
    Rewind = "position moved back": "The reader went back to records that it had left out.";
    DifferentPartitioners = "producers hash keys differently": "Two producers sent one key to different partitions.";
    KeysIgnored = "partitioner ignores keys": "A producer spread the records of one key over several partitions.";
    OvertakenSend = "send overtaken by a later one": "The log has it after a record that its producer sent later.";

    Unexplained = "unexplained": "Nothing that Kafka allows explains it. Look for a violation in the same trial.";
}

/// For each count, the number of records attributed to each cause. The numbers can add up to more than the count,
/// because a record has two causes if removing only one would not have saved it. They add up to less if part of the
/// count comes from files written before 0.11.0.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Causes(BTreeMap<Count, BTreeMap<Cause, u64>>);

impl Causes {
    /// The causes of one count, each with its number of records.
    pub fn of(&self, count: Count) -> impl Iterator<Item = (Cause, u64)> {
        let causes = self.0.get(&count).into_iter().flatten();
        causes.map(|(cause, records)| (*cause, *records))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Attributes more records of a count to a cause.
    pub fn add(&mut self, count: Count, cause: Cause, records: u64) {
        let known = self.0.entry(count).or_default().entry(cause).or_default();
        *known = known.saturating_add(records);
    }

    pub(super) fn merge(&mut self, other: &Causes) {
        for &count in other.0.keys() {
            for (cause, records) in other.of(count) {
                self.add(count, cause, records);
            }
        }
    }
}
