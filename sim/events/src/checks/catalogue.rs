//! The catalogue of checks: the id and name of each, what it counts, and what a violation means.

use super::Unit;

/// Declares the checks, each as `Variant = "id" "name", unit: "meaning";`. Only checks whose id is a short code have a
/// separate name.
macro_rules! checks {
    ($($variant:ident = $id:literal $($name:literal)?, $unit:ident: $meaning:literal;)*) => {
        /// One of Trial's built-in checks. They are ordered by severity, the most severe first.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
        pub enum Check { $(#[doc = $meaning] $variant,)* }

        impl Check {
            /// Every check, in order.
            pub const ALL: &'static [Check] = &[$(Check::$variant,)*];

            /// The stable id, used in signatures, records and `--json`.
            pub fn id(self) -> &'static str {
                match self { $(Check::$variant => $id,)* }
            }

            /// The check's readable name, if its id is a code such as `R3`.
            pub fn words(self) -> Option<&'static str> {
                match self { $(Check::$variant => [$($name,)?].first().copied(),)* }
            }

            /// The check with this id or name.
            pub fn from_name(name: &str) -> Option<Check> {
                match name {
                    $($id $(| $name)? => Some(Check::$variant),)*
                    _ => None,
                }
            }

            /// What a violation means, as a sentence without a full stop.
            pub fn meaning(self) -> &'static str {
                match self { $(Check::$variant => $meaning,)* }
            }

            /// The unit in which the check's findings are counted, including for `at_most` and `at_least`.
            pub fn unit(self) -> Unit {
                match self { $(Check::$variant => Unit::$unit,)* }
            }
        }
    };
}

checks! {
    Panic = "panic", Times: "user code panicked in a program, a check or an invariant";
    LostWrite = "lost-write", Records: "an acknowledged record is not in the committed log";
    InconsistentOffset = "inconsistent-offset", Offsets: "two different records were observed at one offset";
    FalseAckOffset = "false-ack-offset", Records: "a record was acknowledged with an offset that holds another record";
    Corruption = "corruption", Records: "a record's key, value, headers, timestamp or partition differ from what was sent";
    Phantom = "phantom", Records: "a record that no producer sent was committed or delivered";
    FailedWriteVisible = "failed-write-visible", Records: "a record whose send definitely failed was committed or delivered";
    UncommittedRead = "uncommitted-read", Times: "a consumer received a record at or above the high watermark, or one that differs from the committed record";
    EndOffsetRegression = "end-offset-regression", Times: "a leader reported an end offset below the committed one";
    StaleTail = "stale-tail", Times: "a fetch response had a lower high watermark than the leader had already reached \
        when the request arrived";
    LogStartRegression = "log-start-regression", Times: "a partition's log start offset decreased, or differs from the one that its leader reported";
    OffsetsForTimes = "offsets-for-times-wrong", Times: "a leader returned the wrong offset for a timestamp";
    ReplicaDivergence = "replica-divergence", Times: "two replicas differ below the high watermark at the end of the trial";
    TornTransaction = "torn-txn", Transactions: "a part of a transaction's records and offsets was committed, and another part was not";
    OutcomeLie = "outcome-lie", Transactions: "a transaction was aborted although its commit succeeded, or committed although its \
        application aborted it or never asked to commit";
    ZombieEffect = "zombie-effect", Transactions: "a fenced producer wrote, committed or ended a transaction after its successor was initialised";
    AbortedRead = "aborted-read", Records: "a read_committed consumer received a record of an aborted transaction";
    IntermediateRead = "intermediate-read", Records: "a read_committed consumer received a record of a transaction that had more records to send";
    PrecommittedRead = "precommitted-read", Records: "a read_committed consumer received a record before its application asked to commit the transaction";
    EarlyRead = "early-read", Records: "a read_committed consumer received a record at or above the last stable offset";
    WriteReadCycle = "wr-cycle", Transactions: "committed transactions form a cycle in which each read a record that \
        the next one wrote (Adya's G1c anomaly)";
    ExactlyOnceCount = "exactly-once-count", Records: "an input of a transactional pipeline has several committed outputs, or none \
        although its offset is committed";
    UnstableOffset = "unstable-offset", Times: "a coordinator returned a committed offset as stable while a transaction had a pending one";
    ExactlyOnceOrder = "exactly-once-order", Records: "the committed outputs of a transactional pipeline are not in the order of their inputs";
    TransactionOrder = "txn-order", Transactions: "two committed transactions of the same transactional id are in the \
        wrong order in a partition";
    Duplicate = "duplicate", Records: "a record appears at more than one offset of a partition";
    NonmonotonicSend = "nonmonotonic-send", Records: "a producer's records are in the log in a different order than it \
        sent them";
    PollSkip = "poll-skip", Records: "a consumer skipped records";
    NonmonotonicPoll = "nonmonotonic-poll", Times: "a consumer went back to an earlier offset without a seek, reset or \
        rebalance";
    PausedPoll = "paused-poll", Records: "poll returned records from a paused partition";
    UndetectedTruncation = "undetected-truncation", Times: "a consumer continued although the log had been truncated below its position";
    DeletedUnread = "deleted-unread", Records: "records were deleted before a consumer read them";
    UnfoundedAck = "unfounded-ack", Batches: "a producer reported success for a batch that no leader had acknowledged";
    ResponseOrder = "answer-order", Requests: "a node responded to a request before an earlier one on the same connection";
    Unanswered = "unanswered", Times: "a healthy node never responded to a request, or timed it out early";
    SkippedProcessing = "skipped-processing", Records: "a group committed an offset past records that it had neither \
        processed nor forwarded to another topic. The check counts the records that were never processed or, if there \
        are none, the records that were committed too early";
    LostCommittedOffset = "lost-committed-offset", Times: "a coordinator returned an offset other than the last committed one, or \
        acknowledged a commit before it was replicated";
    StaleOwnerCommit = "stale-owner-commit", Commits: "an offset commit was accepted from a stale member or generation, or for a \
        partition that another member owned";
    OverlappingOwners = "overlapping-owners", Partitions: "two live members of a group owned a partition at the same time";
    UnexplainedReset = "unexplained-reset", Times: "a consumer's position was reset without a valid cause";
    Reprocessed = "reprocessed", Records: "a group processed a record more than once";
    UnexplainedReprocess = "unexplained-reprocess", Records: "a record was processed again without a crash, rebalance, failed commit, reset or seek";
    TerminalOutcome = "terminal-outcome", Records: "a record below the committed offset was neither processed nor forwarded, or was \
        both processed and dead-lettered";
    HopBeforeCommit = "hop-before-commit", Records: "a record's offset was committed before the retry or dead-letter topic acknowledged its copy";
    DuplicateHop = "duplicate-hop", Records: "a record was forwarded twice for the same attempt";
    Provenance = "provenance", Records: "a record in a retry or dead-letter topic has no original record, a different \
        payload than the original, or a wrong attempt count";
    EarlyRetry = "early-retry", Records: "a record was retried before its back-off had elapsed";
    RetryKeyOrder = "retry-key-order", Records: "a record was processed after a later record with the same key";
    KeyMoved = "key-moved", Keys: "records with the same key are in different partitions";
    WrongPartition = "wrong-partition", Keys: "a key is not in the partition that its producer's partitioner chooses";
    FailedSends = "failed-sends", Sends: "none of a producer's sends succeeded, in the whole trial or since the faults ended, or a \
        transactional producer has a fatal error although nothing fenced it";
    ThrownOut = "thrown-out", Consumers: "a consumer has no valid position, auto.offset.reset is none, and the application did not seek";
    DeadWorker = "dead-worker", Consumers: "a consumer cannot rejoin its group: it is fenced, the group is full, or there is no common assignor";
    SlowPoll = "slow-poll", Groups: "members are evicted repeatedly because processing takes longer than max.poll.interval.ms";
    IdleGroup = "idle-group", Groups: "a group with records to read never processes any";
    Overload = "overload", Times: "records arrive faster than busy consumers process them";
    UnavailablePartition = "unavailable-partition", Times: "clients made no progress for longer than a failover takes, \
        because a partition that they need had no leader or too few in-sync replicas";
    FullDisk = "full-disk", Times: "a node halted because its disk is full: the topics retain more than fits";
    Own = "own", Times: "a user-defined check or invariant failed";
    R1 = "R1" "committed-record-differs", Times: "an entry below a replica's high watermark differs from the committed one";
    R2 = "R2" "log-offsets-out-of-order", Times: "log start offset, last stable offset, high watermark and log end offset are out of order, or a high \
        watermark decreased within an epoch or across a clean restart";
    R3 = "R3" "isr-member-lacks-committed", Times: "the leader or a running member of the ISR lacks committed records";
    R5 = "R5" "leader-acts-on-other-isr", Times: "a leader acts on an ISR other than the one that the controller committed";
    R6 = "R6" "premature-high-watermark", Times: "a high watermark advanced past what the whole maximal ISR holds, or while the ISR was below min.insync.replicas";
    StalledHighWatermark = "stalled-high-watermark", Times: "a high watermark does not advance although the whole ISR \
        has the records";
    R7 = "R7" "premature-isr-expansion", Times: "a replica joined the ISR although it lacked records, had restarted, or was not \
        proposed by the leader";
    R8 = "R8" "invalid-leader-or-isr", Times: "a leader was elected from outside the ISR, a fenced broker or one \
        without a replica is leader or in the ISR, or an internal topic has too few replicas";
    R9 = "R9" "leader-epoch-conflict", Times: "a leader epoch decreased, had two leaders, or increased without a leader change";
    R10 = "R10" "follower-log-diverges", Times: "a follower truncated too little and appended after records that differ from the leader's";
    R11 = "R11" "illegal-truncation", Times: "a replica truncated committed records, or truncated without a response from the leader";
    R12 = "R12" "wrong-epoch-taken", Times: "a leader accepted a follower fetch with a different leader epoch or a stale broker epoch";
    R13 = "R13" "premature-ack", Times: "an acks=all request succeeded before its records were committed or with too small an ISR, or timed out although they were committed";
    R14 = "R14" "wrong-stable-read", Times: "a response to a read_committed fetch has records at or above the last stable offset, or \
        lists the wrong aborted transactions";
    S1 = "S1" "producer-sequence-gap", Batches: "an idempotent producer's sequence numbers have a gap in the committed log, or its epoch decreases";
    S2 = "S2" "producer-sequence-repeated", Batches: "two committed batches have the same producer id, epoch and sequence number";
    S3 = "S3" "log-state-diverges", Times: "a log's leader epoch cache or producer state does not match its batches";
    S4 = "S4" "shared-producer-id", Times: "two producers were given the same producer id and epoch";
    X1 = "X1" "illegal-transaction-state", Times: "a transactional id changed its state, epoch or partitions in a way that Kafka's state \
        machine forbids, or timed out or expired early";
    X2 = "X2" "inconsistent-transaction-coordinator", Times: "a transaction coordinator wrote without having loaded its partition in that \
        epoch, or loaded a state that differs from its log";
    X3 = "X3" "marker-without-decision", Times: "a marker was written that no replicated decision of the coordinator calls for";
    X4 = "X4" "missing-or-stray-marker", Times: "a transaction was completed before each of its partitions had replicated its marker, or \
        a marker ended another transaction than its own";
    X5 = "X5" "hanging-transaction", Times: "a partition has an open transaction that its coordinator does not know to be ongoing";
    X6 = "X6" "wrong-last-stable-offset", Times: "a leader's last stable offset is not the lower of its high watermark and the first offset \
        of its earliest open transaction";
    X7 = "X7" "incomplete-fencing", Times: "a producer was initialised before the previous transaction of its id was complete, or a \
        partition accepted a batch of a lower producer or coordinator epoch than its last marker";
    X8 = "X8" "partial-offset-commit", Times: "a marker did not commit exactly the pending offsets of its transaction";
    Q1 = "Q1" "quorum-election-unsafe", Times: "a quorum epoch had two leaders or a leader without a majority, or a voter voted twice in an epoch or before persisting its vote";
    Q2 = "Q2" "quorum-log-written-by-others", Times: "a node appended to the metadata log without being the quorum leader, or replicated entries while it was";
    Q3 = "Q3" "quorum-log-mismatch", Times: "two metadata logs differ below an entry that they share";
    Q4 = "Q4" "quorum-leader-incomplete", Times: "a quorum leader lacks a committed entry";
    Q5 = "Q5" "metadata-state-divergence", Times: "two nodes applied the same metadata and reached different states";
    Q6 = "Q6" "quorum-epoch-regression", Times: "a voter's persisted epoch decreased";
    Q7 = "Q7" "quorum-illegal-high-watermark", Times: "the quorum's high watermark decreased, or advanced without an entry from the leader's epoch";
    Q8 = "Q8" "quorum-commit-without-majority", Times: "metadata was committed before a majority of voters had flushed it";
    Q11 = "Q11" "vote-for-shorter-log", Times: "a voter voted for a candidate whose metadata log is behind its own";
    D1 = "D1" "flushed-before-sync", Times: "a node treated unsynced log data as durable, or shut down cleanly without flushing its logs";
    D2 = "D2" "incorrect-log-recovery", Times: "log recovery kept something other than the longest valid prefix, or lost durable bytes";
    D3 = "D3" "malformed-batch", Times: "a batch was stored or served whose CRC, counts, offsets or timestamps do not match its records, or whose codec is not the topic's";
    D5 = "D5" "acknowledged-before-flush", Times: "with flush.messages=1, a record was acknowledged or committed before it was flushed";
    C1 = "C1" "premature-deletion", Times: "retention deleted uncommitted or unexpired records, or part of a segment";
    C2 = "C2" "wrong-cleaning", Times: "compaction changed a record or its offset, or cleaned data that is uncommitted, at or \
        above the last stable offset, in the active segment, or younger than min.compaction.lag.ms";
    C3 = "C3" "latest-record-removed", Times: "compaction removed the latest record of a key";
    C4 = "C4" "wrong-tombstone-time", Times: "compaction removed a tombstone before delete.retention.ms had elapsed, restarts \
        that timer on every pass, or removed a marker too early or before its transaction's records";
    C5 = "C5" "producer-forgotten-by-cleaner", Times: "compaction removed the last batch of an idempotent producer";
    G1 = "G1" "inconsistent-coordinator", Times: "an epoch had two group coordinators, or a coordinator's state differs from its log, or it responded while loading";
    G2 = "G2" "invalid-assignment", Times: "a group epoch decreased, or an assignment overlaps, has gaps or names a non-member";
    G3 = "G3" "wrong-commit-fencing", Times: "a commit or heartbeat was accepted from a non-member or rejected from a current \
        member, or a commit for a deleted topic was accepted";
    G4 = "G4" "assigned-before-revoked", Times: "a partition was assigned before its previous owner had revoked it";
    G5 = "G5" "early-offset-expiration", Times: "a committed offset expired too early, or outlasted its topic";
    G6 = "G6" "wrong-member-removal", Times: "a member was removed from its group too early, or one that is \
        silent or has left was kept";
    G7 = "G7" "unfair-assignment", Times: "an assignment breaks its assignor's guarantees: subscribed topics only, complete, balanced and, where promised, sticky";
    L1 = "L1" "no-single-controller", Times: "the cluster has no single active controller after the faults ended, or a replaced controller does not resign";
    L2 = "L2" "partition-not-recovered", Times: "a partition has no leader although a replica is eligible, or its high watermark lags after the faults ended";
    L3 = "L3" "wrong-broker-fencing", Times: "a broker was fenced within its session, or shut down cleanly \
        before its partitions were handed over";
    L4 = "L4" "isr-does-not-follow", Times: "a replica was removed from the ISR before \
        replica.lag.time.max.ms, or a follower replicates nothing";
    L5 = "L5" "unfinished-operation", Times: "an operation never completed after the faults ended, completed late, or failed without a cause";
    L6 = "L6" "stuck-last-stable-offset", Times: "a transaction stayed open long after its timeout or its decision, and holds back the \
        last stable offset";
    L7 = "L7" "unstable-group", Times: "a rebalance stalled without a cause, a group never became stable after the faults ended, \
        or a partition did not have exactly one owner";
    L8 = "L8" "never-caught-up", Times: "a consumer or a replica never caught up after the faults ended";
    L9 = "L9" "undrained-retry-topic", Times: "a retry topic still had unprocessed records after the faults ended";
    L10 = "L10" "overdue-deletion", Times: "a log kept a segment long after retention.ms or retention.bytes expired it or its \
        topic was deleted, a replica kept records after DeleteRecords, or the cleaner left work undone";
    L11 = "L11" "livelock", Times: "an election or a rebalance began without a cause, or a node keeps retrying \
        sooner than its back-off allows";
    WrongResponse = "wrong-answer", Times: "a node responded with an unjustified error, or with data that contradicts its log or the metadata";
    SettingNotKept = "setting-not-kept", Times: "a client or broker did not respect a configured size, count or time; the finding \
        names the setting";
    LateResponse = "late-response", Requests: "a leader delayed a Fetch response that names a preferred read replica";
    StalledProducer = "stalled-producer", Times: "a send waited longer than linger.ms and all back-offs although every partition of its topic was available";
    StalledConsumer = "stalled-consumer", Times: "a consumer received nothing for longer than its back-offs explain although its leader was available and had records";
    MissingOutput = "missing-output", Records: "a pipeline or a worker moved past an input and has no output for it";
    DuplicateOutput = "duplicate-output", Records: "a pipeline has more outputs than inputs for the same id";
    UndeliveredCommit = "undelivered-commit", Commits: "a group member committed an offset beyond anything that its process had received or sought";
    CommandFailed = "command-failed", Times: "the command or a real program exited with an error";
    TimedOutTransaction = "timed-out-txn", Transactions: "a transaction was aborted because its producer left it open \
        for longer than transaction.timeout.ms, although no fault delayed the producer";
    InventedOutput = "invented-output", Records: "a sink has a row that matches no input, or a pipeline has an output \
        for an input that its filter excludes";
    OutputOrder = "output-order", Records: "the outputs of a pipeline do not follow the order of their inputs; duplicates from a replay are ignored";
    CrashLoop = "crash-loop", Times: "a program is restarted and keeps failing at the same record, or at its start, although no fault is active";
    RebalanceStorm = "rebalance-storm", Groups: "members of a group keep leaving and rejoining, although no fault is active and no program restarts";
    R16 = "R16" "wrong-reassignment", Times: "a reassignment completed before its target was in sync, went on \
        although it was, listed its replicas out of order, or dropped a replica without a new leader epoch";
    StrayReplica = "stray-replica", Times: "a broker kept a replica or its files after a reassignment had removed it, or \
        deleted one that is in sync";
    RateAboveLimit = "rate-above-limit", Times: "a broker let a client exceed its quota";
    UnjustifiedThrottle = "unjustified-throttle", Times: "a broker throttled a client or a replica that has no limit, \
        or throttled a client for longer than its quota needs";
    WrongAggregate = "wrong-aggregate", Keys: "the final result of a key is not the count, the sum or the last value of its inputs";
    OverlappingHolders = "overlapping-holders", Records: "a leader gave a record to a member of a share group while \
        the record's acquisition lock was still held";
    FinishedRedelivered = "finished-redelivered", Records: "a share group received a record again after a leader had confirmed \
        that it was accepted or rejected";
    WrongStartOffset = "wrong-start-offset", Times: "a share partition's start offset began at the wrong offset, \
        decreased, or passed a record that is neither finished nor deleted";
    WrongRecordState = "wrong-record-state", Times: "a record of a share partition changed its state or delivery count \
        in a way that Kafka forbids, or that the member holding it did not request";
    WrongLock = "wrong-lock", Times: "an acquisition lock ended early, or outlasted its member's share session";
    WrongShareState = "wrong-share-state", Times: "the stored state of a share partition differs from what its leader wrote or \
        confirmed, or was written with a stale epoch";
    DeliveriesExhausted = "deliveries-exhausted", Records: "a share group gave up a record at its delivery limit, and no member \
        is known to have processed it";
    MissingDeadLetter = "missing-dead-letter", Records: "a share group with a dead-letter topic archived a rejected or exhausted \
        record without a dead letter";
    WrongAuthorization = "wrong-authorization", Times: "a node allowed or denied an operation contrary to its ACLs, or \
        decided before it had loaded them";
    DataRace = "data-race", Times: "a program printed a report of Go's race detector or of ThreadSanitizer";
    NeedlessRepeat = "needless-repeat", Records: "an at-least-once pipeline repeated an output without a crash, a rebalance, \
        a fault or a failed request";
    OverdueCommit = "overdue-commit", Consumers: "a group member of an at-least-once pipeline kept processing records without \
        committing any, for longer than the usual commit intervals";
    ScatteredKey = "scattered-key", Keys: "a pipeline that promises the order of each key wrote the outputs of one key to \
        several partitions of a topic";
    VanishedRow = "vanished-row", Records: "an input's row disappeared from a sink between two reads";
    LateFailure = "late-failure", Times: "a program crashed or stopped making progress long after the last fault, with \
        no error or timeout to account for it";
    StuckCommit = "stuck-commit", Partitions: "a group went on receiving the records of a partition, and never committed again";
}

impl Check {
    /// The checks of programs whose findings are only warnings, unless a scenario names the check.
    #[doc(hidden)]
    pub const ADVISORY: [Check; 5] = [
        Check::NeedlessRepeat,
        Check::OverdueCommit,
        Check::ScatteredKey,
        Check::LateFailure,
        Check::StuckCommit,
    ];

    /// The check's readable name: `isr-member-lacks-committed`, `lost-write`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.words().unwrap_or_else(|| self.id())
    }

    /// The id followed by the name, or just one if they are equal: `R3 isr-member-lacks-committed`, `lost-write`.
    #[must_use]
    pub fn title(self) -> String {
        match self.words() {
            Some(words) => format!("{} {words}", self.id()),
            None => self.id().to_owned(),
        }
    }

    /// The ids and names of all checks.
    pub fn names() -> impl Iterator<Item = &'static str> + Clone {
        let names = |check: &Check| [Some(check.id()), check.words()].into_iter().flatten();
        Check::ALL.iter().flat_map(names)
    }
}

/// Makes a signature readable by adding the check's name after its id. The id is at the start, or follows a key such as
/// `at_most`.
pub fn readable(signature: &str) -> String {
    let (key, rest) = match signature.split_once(": ") {
        Some((key @ ("at_most" | "at_least"), rest)) => (format!("{key}: "), rest),
        _ => (String::new(), signature),
    };
    let (id, shape) = rest
        .split_once(": ")
        .map_or((rest, None), |(id, shape)| (id, Some(shape)));
    let title = Check::from_name(id).map_or_else(|| id.to_owned(), Check::title);
    match shape {
        Some(shape) => format!("{key}{title}: {shape}"),
        None => key + &title,
    }
}

/// The [`readable`] form of a signature, or `None` if that adds nothing.
pub fn title(signature: &str) -> Option<String> {
    Some(readable(signature)).filter(|title| title != signature)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn id_and_name_mean_the_same_check_and_no_other() {
        let names: Vec<&str> = Check::names().collect();
        assert_eq!(
            names.iter().collect::<BTreeSet<_>>().len(),
            names.len(),
            "a name is used twice"
        );
        for check in Check::ALL {
            assert_eq!(Check::from_name(check.id()), Some(*check));
            assert_eq!(Check::from_name(check.name()), Some(*check));
            let is_in_words = |name: &str| {
                name.starts_with(|first: char| first.is_ascii_lowercase())
                    && name.chars().all(|letter| letter.is_ascii_lowercase() || letter == '-')
            };
            assert!(is_in_words(check.name()), "{} is no name in words", check.name());
            assert_ne!(check.words(), Some(check.id()));
        }
        assert_eq!(Check::from_name("isr-member-lacks-committed"), Some(Check::R3));
        assert_eq!(Check::from_name("R4"), None);
    }

    #[test]
    fn a_signature_is_read_with_the_name_once() {
        for (signature, read) in [
            (
                "R3: a new leader: stale",
                "R3 isr-member-lacks-committed: a new leader: stale",
            ),
            ("L5", "L5 unfinished-operation"),
            ("lost-write: gone", "lost-write: gone"),
            ("at_most: G5", "at_most: G5 early-offset-expiration"),
            ("inconclusive: L5 is late", "inconclusive: L5 is late"),
            ("own: R3", "own: R3"),
            ("", ""),
        ] {
            assert_eq!(readable(signature), read);
        }
    }
}
