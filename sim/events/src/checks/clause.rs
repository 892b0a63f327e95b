//! The contract: everything that looks like a failure but that Kafka allows.

use core::fmt;
use std::sync::LazyLock;

use super::{Check, Ruling};

/// Declares the clauses, each as `Variant = "name", [checks that it excuses]: "sentence";`.
macro_rules! clauses {
    ($($variant:ident = $name:literal, [$($check:ident),*]: $sentence:literal;)*) => {
        /// A condition under which Kafka allows what a check found.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
        #[non_exhaustive]
        pub enum Clause { $(#[doc = $sentence] $variant,)* }

        impl Clause {
            /// Every clause of the contract.
            pub const ALL: &'static [Clause] = &[$(Clause::$variant,)*];

            /// The stable name, such as `unclean-election`.
            pub fn name(self) -> &'static str {
                match self { $(Clause::$variant => $name,)* }
            }

            /// The checks whose findings this clause can allow.
            pub fn excuses(self) -> &'static [Check] {
                match self { $(Clause::$variant => &[$(Check::$check),*],)* }
            }

            /// When the clause applies, as a sentence without a full stop. The text before the first colon is a label
            /// short enough for a table.
            pub fn sentence(self) -> &'static str {
                match self { $(Clause::$variant => $sentence,)* }
            }
        }
    };
}

clauses! {
    AcksZero = "acks-zero", [LostWrite]:
        "acks=0: the producer does not wait for the broker";
    AcksOneLeaderChange = "acks-one-leader-change", [LostWrite, FalseAckOffset, InconsistentOffset]:
        "acks=1: the leader changed before the record was committed";
    AcksOnePowerLoss = "acks-one-power-loss", [LostWrite, FalseAckOffset, InconsistentOffset]:
        "acks=1: the leader lost power before the record was committed";
    AcksOneTopicDeleted = "acks-one-topic-deleted", [LostWrite, FalseAckOffset, InconsistentOffset]:
        "acks=1: the topic was deleted before the record was committed";
    UncleanElection = "unclean-election", [LostWrite, InconsistentOffset, R3]:
        "unclean.leader.election.enable=true: a replica outside the ISR was elected";
    IsrPowerLoss = "isr-power-loss", [LostWrite, InconsistentOffset, R3]:
        "power loss on the whole ISR: no in-sync replica had flushed the record";
    IsrDiskLoss = "isr-disk-loss", [LostWrite, InconsistentOffset, R3]:
        "data loss on the whole ISR: every in-sync replica lost the record, at least one to a replaced or corrupt disk";
    LastReplicaCorrupt = "last-replica-corrupt", [LostWrite, InconsistentOffset, R3]:
        "last replica standing: the ISR had shrunk to one replica, whose disk lost or corrupted batches";
    LastReplicaPowerLoss = "last-replica-power-loss", [LostWrite, InconsistentOffset, R3]:
        "last replica standing: the ISR had shrunk to one replica, which lost power before a flush, and \
        eligible.leader.replicas.version=0 does not notice that";
    LastKnownLeader = "last-known-leader", [LostWrite, InconsistentOffset, R3]:
        "last known leader: every eligible replica had restarted without a clean shutdown, so the last leader was elected \
        again although it had lost records (KIP-966)";
    TooManyPowerLosses = "too-many-power-losses", [LostWrite, InconsistentOffset, R3]:
        "too many power losses: at least min.insync.replicas replicas lost the record before a flush";
    LateIsrExpansion = "late-isr-expansion", [LostWrite, InconsistentOffset, R3, R6, R7]:
        "late ISR expansion: the controller accepted a delayed AlterPartition request after it had rejected its retry, so a \
        replica joined the ISR without the records committed in between";
    AfterLoss = "after-allowed-loss", [
        LostWrite, FalseAckOffset, InconsistentOffset, Duplicate, NonmonotonicSend, StaleOwnerCommit, OverlappingOwners,
        Reprocessed, UnexplainedReprocess, TerminalOutcome, RetryKeyOrder, G2, G5, TornTransaction, OutcomeLie,
        ZombieEffect, AbortedRead, IntermediateRead, PrecommittedRead, EarlyRead, ExactlyOnceCount, UnstableOffset,
        ExactlyOnceOrder, TransactionOrder, DuplicateHop, FailedSends, R14, S4, X4, X5, X6, X8, L6, MissingOutput,
        DuplicateOutput, WrongAggregate, FinishedRedelivered, DeadWorker, L8, L5
    ]:
        "after an allowed loss: a log lost records, and with them producer state, group state, committed offsets or markers";

    RetryWithoutIdempotence = "retry-without-idempotence", [Duplicate, TerminalOutcome]:
        "enable.idempotence=false: the broker cannot recognise a retried batch";
    ProducerStateDeleted = "producer-state-deleted", [Duplicate, TerminalOutcome]:
        "producer state deleted: retention removed the first copy before the retry, and the leader's log started after it";
    ProducerStateExpired = "producer-state-expired", [Duplicate, NonmonotonicSend, TerminalOutcome]:
        "producer state expired: the batch was retried after producer.id.expiration.ms without a write from its producer";
    RenumberedBatch = "renumbered-batch", [Duplicate, NonmonotonicSend, TerminalOutcome]:
        "new producer epoch: after a failed batch or a sequence error, the producer renumbers all of the partition's batches, \
        also those that may be in the log";
    SequenceRefused = "sequence-refused", [L5]:
        "gap in an idempotent producer's batches: an earlier batch was given up, lost from the log or overtaken \
        (KAFKA-19880), so the leader refuses the next with OUT_OF_ORDER_SEQUENCE_NUMBER. Its sends fail after \
        delivery.timeout.ms, and the application must send them again";
    InFlightWithoutIdempotence = "in-flight-without-idempotence", [NonmonotonicSend]:
        "enable.idempotence=false: with several requests in flight, a later batch can overtake a retried one";
    LateRequest = "late-request", [NonmonotonicSend]:
        "enable.idempotence=false: a request was appended after the producer had stopped waiting for it";
    PartitionsAdded = "partitions-added", [KeyMoved, RetryKeyOrder]:
        "partitions added: most keys map to a different partition afterwards";
    DifferentPartitioners = "different-partitioners", [KeyMoved]:
        "different partitioners: the topic's producers do not hash keys alike";

    ResetToLatest = "reset-to-latest", [PollSkip, MissingOutput, WrongAggregate, ExactlyOnceCount, TerminalOutcome]:
        "auto.offset.reset=latest: a group without a committed offset starts at the end of the log";
    RecreatedTopic = "recreated-topic", [
        PollSkip, KeyMoved, OverlappingOwners, StaleOwnerCommit, SkippedProcessing, ExactlyOnceCount, MissingOutput,
        WrongAggregate, HopBeforeCommit
    ]:
        "recreated topic: clients know partitions by name, and keep their positions and assignments";
    DeletionIgnoresConsumers = "deletion-ignores-consumers", [
        DeletedUnread, MissingOutput, WrongAggregate, ExactlyOnceCount, TerminalOutcome
    ]:
        "deleted before read: neither retention nor DeleteRecords waits for consumers";
    PartitionUnavailable = "partition-unavailable", [UnavailablePartition]:
        "a partition needs a leader to be served, and min.insync.replicas replicas in sync to commit";
    Overload = "overload", [Overload]:
        "the scenario produces more than its consumers can process";

    CommitBeforeProcessing = "commit-before-processing", [SkippedProcessing, TerminalOutcome, HopBeforeCommit]:
        "at most once: the application commits offsets before it processes the records";
    WorkerPool = "worker-pool", [SkippedProcessing, TerminalOutcome, HopBeforeCommit, RetryKeyOrder]:
        "worker pool: records are processed concurrently, and the highest polled offset is committed";
    CommitBeforeForwarding = "commit-before-forwarding", [TerminalOutcome, HopBeforeCommit]:
        "commit before forwarding: the application commits the offset before it writes to the retry topic";
    AutoCommitRetry = "auto-commit-retry", [SkippedProcessing, TerminalOutcome, HopBeforeCommit]:
        "group.protocol=consumer: the auto-commit before a rebalance is retried with the latest positions, while the \
        application processes the records before them";
    ConsumerCrash = "consumer-crash", [Reprocessed]:
        "at least once: the consumer stopped before it committed the offset";
    Rebalance = "rebalance", [Reprocessed, TerminalOutcome, DuplicateHop, RetryKeyOrder]:
        "at least once: the partition was reassigned before the offset was committed";
    CommitFailed = "commit-failed", [Reprocessed]:
        "at least once: the offset commit failed";
    PositionReset = "position-reset", [
        Reprocessed, RetryKeyOrder, ExactlyOnceCount, ExactlyOnceOrder, DuplicateHop, DuplicateOutput, WrongAggregate
    ]:
        "at least once: the consumer's position was reset to an earlier offset";
    Seek = "seek", [Reprocessed]:
        "seek: the application moved its position back";
    OffsetExpired = "offset-expired", [Reprocessed, ExactlyOnceCount, DuplicateHop, DuplicateOutput, WrongAggregate]:
        "offset expired: a committed offset is kept for offsets.retention.minutes after the group becomes empty";
    RetryTopic = "retry-topic", [RetryKeyOrder]:
        "retry topic: later records of a key overtake one that waits for its retry";
    ForwardUnacknowledged = "forward-unacknowledged", [DuplicateHop]:
        "unknown outcome: the first attempt to forward the record was never acknowledged";

    RemovedMember = "removed-member", [OverlappingOwners]:
        "removed member: it keeps its partitions until it learns that the coordinator removed it";
    StaticMemberMissedRebalance = "static-member-missed-rebalance", [OverlappingOwners, StaleOwnerCommit]:
        "static member: it stays in the group and keeps its partitions when it misses a rebalance";
    UnreportedPartition = "unreported-partition", [OverlappingOwners]:
        "group.protocol=consumer: a member does not report a partition until its listener has returned, and the coordinator \
        takes that for a revocation";
    GroupNotFound = "group-not-found", [DeadWorker]:
        "group.protocol=consumer: a removed member gives up if its group has been downgraded to the classic protocol or is gone";
    FencedByEarlierJoin = "fenced-by-earlier-join", [DeadWorker]:
        "static member: its own earlier JoinGroup arrived late and fenced it";
    FencedAfterFailover = "fenced-after-failover", [DeadWorker]:
        "static member: it restarted during a rebalance, and the coordinator changed before its new member id was stored";
    SecondRebalanceMissed = "second-rebalance-missed", [L7]:
        "static member: it restarted between the two rounds of a cooperative rebalance, so the partitions that it revoked \
         have no owner until the next rebalance";
    UpgradedWhileRevoking = "upgraded-while-revoking", [OverlappingOwners, StaleOwnerCommit]:
        "online migration: the group changed to the consumer protocol while a classic member had yet to revoke the partition";
    UnverifiedRead = "unverified-read", [D3]:
        "trial.verify.reads=false: a broker serves the bytes on its disk without verifying their checksums";
    AtLeastOncePipeline = "at-least-once-pipeline", [DuplicateOutput, WrongAggregate]:
        "at least once: the pipeline may process an input again";
    AtMostOncePipeline = "at-most-once-pipeline", [MissingOutput, WrongAggregate]:
        "at most once: the pipeline may drop an input";
    Suspected = "suspected", [Duplicate, NonmonotonicSend, PollSkip, UnexplainedReset, MissingOutput,
        WrongAggregate, L11, NeedlessRepeat, OverdueCommit, ScatteredKey, LateFailure, StuckCommit]:
        "suspected: the wire cannot tell it from what a program may do on purpose";
    Assumed = "assumed", [MissingOutput, VanishedRow]:
        "assumed: only a name or a command suggests that this is intended, and the pipeline's `declined` or `transient` \
        does not say";

    FencedJoin = "fenced-join", [L11]:
        "fenced join: the coordinator fences a KIP-848 member that joins again before its session has expired, and the \
        client retries at once";

    ReplacedRequest = "replaced-request", []:
        "replaced request: a late JoinGroup or SyncGroup of the same member took its place, and the coordinator responds \
        only to that one";

    DiscardedFetchResponse = "discarded-fetch-response", []:
        "discarded response: a follower ignores the high watermark in a Fetch response that is of an earlier leader epoch \
        or makes it truncate, and its fetch session does not repeat it";

    AbortedTransaction = "aborted-transaction", [Reprocessed, TerminalOutcome]:
        "aborted transaction: its inputs are processed again, and only its records and offsets are undone";
    UnfencedZombie = "unfenced-zombie", [
        ExactlyOnceCount, ExactlyOnceOrder, DuplicateHop, DuplicateOutput, WrongAggregate
    ]:
        "unfenced zombie: the producers have different transactional ids, and send offsets without a member id (before KIP-447)";
    DelayedEndTxn = "delayed-end-txn", [
        TornTransaction, OutcomeLie, AbortedRead, IntermediateRead, PrecommittedRead, ExactlyOnceCount,
        ExactlyOnceOrder, DuplicateHop, FailedSends, MissingOutput, DuplicateOutput, WrongAggregate, ZombieEffect
    ]:
        "delayed EndTxn: transaction version 1 keeps the epoch, so the request of an earlier transaction ended this one (KIP-890)";
    DelayedProduce = "delayed-produce", [
        TornTransaction, OutcomeLie, AbortedRead, ExactlyOnceCount, ExactlyOnceOrder, TransactionOrder, DuplicateHop,
        MissingOutput, DuplicateOutput, WrongAggregate
    ]:
        "delayed write: transaction version 1 keeps the epoch, so a Produce or TxnOffsetCommit request that arrived after its \
        transaction had ended became part of the next one (KIP-890)";
    UnverifiedProduce = "unverified-produce", [X5, L6]:
        "transaction.partition.verification.enable=false: under transaction version 1, a batch that arrives after its marker \
        opens a transaction that no coordinator knows (KIP-890)";
    LateMarker = "late-marker", [
        TornTransaction, OutcomeLie, AbortedRead, IntermediateRead, PrecommittedRead, ExactlyOnceCount,
        ExactlyOnceOrder, DuplicateHop, FailedSends, X4, MissingOutput, DuplicateOutput, WrongAggregate, ZombieEffect
    ]:
        "late marker: a WriteTxnMarkers request that had been sent again arrived during the next transaction, whose epoch is \
        the same (KAFKA-19446)";
    UnreplicatedState = "unreplicated-state", [
        TornTransaction, OutcomeLie, AbortedRead, IntermediateRead, PrecommittedRead, ExactlyOnceCount,
        ExactlyOnceOrder, DuplicateHop, MissingOutput, DuplicateOutput, WrongAggregate, FailedSends, L6, ZombieEffect,
        X5
    ]:
        "unreplicated state: a new transaction coordinator acts at once on what it has loaded, and its successor lacked that record or had a later one";
    DeposedCoordinator = "deposed-coordinator", [FailedSends]:
        "replaced transaction coordinator: a broker that had not yet learned of its replacement refused the producer, from \
        outdated state. The error is fatal, so the application must create a new producer";
    MissedMarker = "missed-marker", [AbortedRead, FailedSends, R14, X5, X6, X8, L6]:
        "missed marker: compaction removed a marker before a follower had copied it";
    LastEpoch = "last-epoch", [L6]:
        "last epoch: nothing can end a transaction in epoch 32767, which its producer began there (KAFKA-20090) or a failed \
        abort left there";
    CarriedOffset = "carried-offset", [
        ExactlyOnceCount, ExactlyOnceOrder, DuplicateHop, MissingOutput, DuplicateOutput, WrongAggregate,
        StaleOwnerCommit
    ]:
        "carried offset: Java's producer keeps the offsets of a TxnOffsetCommit request that it gave up, and commits them with \
        its next transaction unless that has its own for the partition";
    ReusedSequence = "reused-sequence", [LostWrite, FalseAckOffset, InconsistentOffset, FailedSends]:
        "reused sequence: a batch failed with an unknown outcome, and a later one got its sequence numbers in the same epoch. \
        Only under transaction version 1 can that one be committed";
    TransactionTimeout = "transaction-timeout", [TimedOutTransaction]:
        "transaction timeout: a transaction may time out now and then, but not two of one producer without a commit in between";

    Redelivery = "redelivery", [Reprocessed]:
        "at least once: the record's acquisition ended before its acceptance was stored";
    SharedPartition = "shared-partition", [RetryKeyOrder]:
        "share group: members process the records of a partition concurrently, and a redelivered record comes late";
    DeliveryLimit = "delivery-limit", [DeliveriesExhausted]:
        "delivery limit: every release, expired lock and closed session uses up a delivery";
    DeadLetterUnwritable = "dead-letter-unwritable", [MissingDeadLetter]:
        "unwritable dead-letter topic: the broker only logs the error, and archives the record";
    DeposedShareLeader = "deposed-share-leader", [FinishedRedelivered]:
        "deposed leader: acquisitions are not stored, so it delivers records until it learns that it was replaced";

    ForcedElection = "forced-election", [LostWrite, InconsistentOffset, R3]:
        "forced unclean election: an operator had a replica outside the ISR elected";
    SkippedByOperator = "skipped-by-operator", [SkippedProcessing, MissingOutput, WrongAggregate]:
        "offsets reset: an operator moved the group past the record";

    BackgroundCommit = "background-commit", [SkippedProcessing, TerminalOutcome, HopBeforeCommit]:
        "background commit: the library commits every record that it has delivered, also while the application processes it";
    IndependentRetries = "independent-retries", [NonmonotonicSend]:
        "independent retries: the library retries each send by itself, so later sends overtake one that waits for its retry";
    KeysIgnored = "keys-ignored", [KeyMoved]:
        "keys ignored: the library's default partitioner deals records out in turn, whatever their keys";
    ReturnedSequence = "returned-sequence", [LostWrite, FalseAckOffset, InconsistentOffset, Duplicate, TerminalOutcome]:
        "library reuses sequence numbers: it gives those of a failed attempt to its next batch, which the leader may drop as a \
        duplicate, and new ones to the retry";
    HungMember = "hung-member", [L7, L8, L9]:
        "hung member: its program is still processing one record, and some libraries keep its partitions however long that takes";
    AbortedRecordsKept = "aborted-records-kept", [AbortedRead]:
        "aborted records kept: the library stops at the last stable offset, but does not drop aborted records";
    UnwatchedPartitions = "unwatched-partitions", [L7, L8, L9]:
        "unwatched partitions: the library does not look for added partitions, so they have no owner until the next rebalance";
    BelowActivation = "below-activation", [L8, L9]:
        "too little lag: a group that is scaled to zero returns only for more";
    PermanentGap = "permanent-gap", [L5]:
        "permanent gap: the leader lacks an earlier batch of this producer, and the library fails its sends until the application creates a new one";
    KeptTopicId = "kept-topic-id", [L5, L8, StalledConsumer]:
        "kept topic id: the library does not use a recreated topic until the application purges it or creates a new client";
    UnvalidatedPosition = "unvalidated-position", [UndetectedTruncation]:
        "unvalidated position: the library does not ask a new leader where the log was truncated";
}

impl Clause {
    /// Returns a ruling that allows a finding under this clause. The reason is `detail`, followed by the clause's
    /// sentence.
    #[must_use]
    pub fn with(self, detail: impl fmt::Display) -> Ruling {
        Ruling::Allowed(format!("{detail}: {self}"))
    }
}

impl fmt::Display for Clause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.sentence())
    }
}

impl From<Clause> for Ruling {
    fn from(clause: Clause) -> Ruling {
        Ruling::Allowed(clause.sentence().to_owned())
    }
}

impl Ruling {
    /// The clause that allows the finding. `None` for other rulings, and for a user-defined reason.
    ///
    /// The clause is recovered from the reason's text, so prefer [`Finding::clause`](super::Finding::clause).
    #[must_use]
    pub fn clause(&self) -> Option<Clause> {
        let Ruling::Allowed(text) = self else { return None };
        let mut clauses = Clause::ALL.iter().copied();
        clauses.find(|clause| text.ends_with(clause.sentence()))
    }
}

impl Check {
    /// The conditions under which this check's findings are allowed: the sentences of its [clauses](Check::clauses).
    /// `None` if they never are.
    #[must_use]
    pub fn allowed_when(self) -> Option<&'static str> {
        static SENTENCES: LazyLock<Vec<String>> = LazyLock::new(|| {
            let of = |check: &Check| check.clauses().map(Clause::sentence).collect::<Vec<_>>().join("; ");
            Check::ALL.iter().map(of).collect()
        });
        Some(SENTENCES[self as usize].as_str()).filter(|sentences| !sentences.is_empty())
    }

    /// The clauses that can allow what this check finds.
    pub fn clauses(self) -> impl Iterator<Item = Clause> {
        let clauses = Clause::ALL.iter().copied();
        clauses.filter(move |clause| clause.excuses().contains(&self))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_ruling_names_the_clause_that_made_it() {
        for &clause in Clause::ALL {
            assert_eq!(Ruling::from(clause).clause(), Some(clause));
            assert_eq!(clause.with(Clause::AcksZero).clause(), Some(clause));
        }
        assert_eq!(Ruling::Allowed("my own reason".to_owned()).clause(), None);
        assert_eq!(Ruling::Unknown(Clause::Seek.to_string()).clause(), None);
    }

    #[test]
    fn names_are_unique() {
        let names: BTreeSet<&str> = Clause::ALL.iter().map(|clause| clause.name()).collect();
        assert_eq!(names.len(), Clause::ALL.len());
    }
}
