//! The catalogue of checks: the id and the name of each, what a violation of it means, and when the contract allows what
//! it finds.

/// `Variant = "id": "meaning";`, of a check whose id is short with its name in words: `Variant = "id" "name": "meaning";`.
/// What the contract allows stands behind the meaning.
macro_rules! checks {
    ($($variant:ident = $id:literal $($name:literal)?: $meaning:literal $(, allowed $allowed:literal)?;)*) => {
        /// A check of the catalogue. Ordered as failures are ranked: the most informative first.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
        #[allow(missing_docs)] // `Check::meaning` says it of each
        pub enum Check { $($variant,)* }

        impl Check {
            /// Every check, in its order.
            pub const ALL: &'static [Check] = &[$(Check::$variant,)*];

            /// The stable id: in signatures, records and `--json`.
            #[must_use]
            pub fn id(self) -> &'static str {
                match self { $(Check::$variant => $id,)* }
            }

            /// The name in words, if the id is not one already.
            #[must_use]
            pub fn words(self) -> Option<&'static str> {
                match self { $(Check::$variant => [$($name,)?].first().copied(),)* }
            }

            /// What a violation means, as a sentence without its full stop.
            #[must_use]
            pub fn meaning(self) -> &'static str {
                match self { $(Check::$variant => $meaning,)* }
            }

            /// When the contract allows what this check finds; `None` if never.
            #[must_use]
            pub fn allowed_when(self) -> Option<&'static str> {
                match self { $(Check::$variant => [$($allowed,)?].first().copied(),)* }
            }
        }
    };
}

checks! {
    Panic = "panic": "user code panicked: a program, a check or an invariant";
    LostWrite = "lost-write": "an acknowledged send is not in the committed log",
        allowed "acks=0; acks=1, when the leader changed or lost power before the record was committed; acks=all, \
            after an unclean election, or when more replicas lost power before a flush than the topic tolerates";
    InconsistentOffset = "inconsistent-offset": "two different records were observed at one offset",
        allowed "the record that was observed first was lost, and the contract allows that loss (see lost-write)";
    FalseAckOffset = "false-ack-offset": "a send was answered with an offset that holds another record",
        allowed "acks=0 or acks=1, when the leader changed or lost power before the record was committed";
    Corruption = "corruption": "a record was delivered with another key, value, header or partition than it was sent with";
    Phantom = "phantom": "a record was delivered that nobody sent";
    FailedWriteVisible = "failed-write-visible": "a send that definitely failed is in the committed log or was read";
    UncommittedRead = "uncommitted-read": "a consumer got a record at or above the high watermark, or one that is not the committed one";
    EndOffsetRegression = "end-offset-regression": "a leader reported an end offset below the committed one";
    StaleTail = "stale-tail": "a leader answered a fetch with a high watermark below what it had committed before it was asked";
    LogStartRegression = "log-start-regression": "a partition begins earlier than before, or elsewhere than its leader said";
    OffsetsForTimes = "offsets-for-times-wrong": "a leader returned the wrong offset for a timestamp";
    ReplicaDivergence = "replica-divergence": "two replicas differ below the high watermark at the end";
    Duplicate = "duplicate": "one record appears at two offsets of a partition",
        allowed "enable.idempotence=false with retries; the leader lost its producer state, by a loss that the \
            contract allows, or because its log began after what retention had deleted elsewhere";
    NonmonotonicSend = "nonmonotonic-send": "two records of one producer are not in the log in send order",
        allowed "enable.idempotence=false with retries and several requests in flight, or when the attempt arrived \
            after its producer had gone on without it; the leader lost its producer state, by a loss that the \
            contract allows";
    PollSkip = "poll-skip": "a consumer skipped a visible record",
        allowed "auto.offset.reset=latest: a group without a position begins at the end";
    NonmonotonicPoll = "nonmonotonic-poll": "a consumer went backwards without a reason";
    PausedPoll = "paused-poll": "a consumer returned records of a partition that its program had paused";
    UndetectedTruncation = "undetected-truncation": "a consumer went on although the log below its position was no longer what it had read";
    DeletedUnread = "deleted-unread": "records were deleted before a consumer had read them",
        allowed "always: neither retention nor DeleteRecords waits for readers";
    UnfoundedAck = "unfounded-ack": "a producer reported a batch as stored that no leader had acknowledged";
    AnswerOrder = "answer-order": "a node answered a request before an earlier one that had come over the same connection";
    Unanswered = "unanswered": "a node never answered a request, though nothing was wrong with it or its network, or \
        reported a timeout too early";
    SkippedProcessing = "skipped-processing": "a group's committed position passed a record that nobody had \
        processed or forwarded",
        allowed "the program commits before it processes (at most once), or a pool processes records concurrently";
    LostCommittedOffset = "lost-committed-offset": "a coordinator returned a position other than the last committed \
        one";
    StaleOwnerCommit = "stale-owner-commit": "a commit was accepted from a member or generation that was not \
        current, or of a partition that another member owned by then",
        allowed "the coordinator's log lost committed records, and the contract allows that loss";
    OverlappingOwners = "overlapping-owners": "two live members of a group owned one partition at once",
        allowed "a member that the coordinator removed has not learned of it yet; a static member has missed a rebalance; the coordinator's log lost committed records, and the contract allows that loss";
    UnexplainedReset = "unexplained-reset": "a consumer's position jumped to the beginning or the end without a true cause";
    Reprocessed = "reprocessed": "a record was processed twice",
        allowed "at least once: its owner crashed, lost the partition, or went back to an earlier position before the commit; the position had expired";
    UnexplainedReprocess = "unexplained-reprocess": "a record was processed again without a crash, rebalance, failed commit, reset or seek",
        allowed "the log lost the record, and the contract allows that loss";
    TerminalOutcome = "terminal-outcome": "a record below the committed position has no outcome, or two of them",
        allowed "the program commits before it processes or forwards, or a pool processes records concurrently; a \
            record was worked on again after its owner had changed; a log lost committed records, and the contract \
            allows that loss";
    HopBeforeCommit = "hop-before-commit": "a record was committed before its copy to a retry or dead-letter topic was",
        allowed "the program commits the position before it forwards the record, or before it processes it";
    DuplicateHop = "duplicate-hop": "one attempt of a record was forwarded twice",
        allowed "at least once: its program was gone before it had committed, and another did it again; the first copy was sent without a known answer";
    Provenance = "provenance": "a record of a retry or dead-letter topic has no origin, another payload, or a wrong count of attempts";
    EarlyRetry = "early-retry": "a record was retried too early";
    RetryKeyOrder = "retry-key-order": "records of one key were not processed in send order",
        allowed "the number of partitions was raised; a record that waits in a retry topic is overtaken by later \
            ones of its key; a pool processes records concurrently; the partition had changed its owner, or gone \
            back to an earlier position";
    KeyMoved = "key-moved": "one key is on two partitions though their number is unchanged",
        allowed "the number of partitions was raised; producers with another partitioner.class write to the topic";
    WrongPartition = "wrong-partition": "a key is not in the partition that its producer's partitioner chooses";
    FailedSends = "failed-sends": "no send of a producer succeeds, at all or since the heal";
    ThrownOut = "thrown-out": "a consumer has no position, auto.offset.reset is none, and its program did not seek";
    DeadWorker = "dead-worker": "a member is out of its group and does not come back: fenced, group full, no common \
        assignor",
        allowed "an earlier, unanswered join of the same static member fenced it";
    SlowPoll = "slow-poll": "members are repeatedly evicted, because processing a poll takes longer than \
        max.poll.interval.ms";
    IdleGroup = "idle-group": "a group with records to read never begins to work on any";
    Overload = "overload": "records come in faster than a group's busy workers process them, which is no fault of the cluster",
        allowed "always: the load is what the scenario asks for";
    FullDisk = "full-disk": "a node halted because its files fill its disk: the topics keep more than there is room for";
    Own = "own": "a user-defined check or invariant failed";
    R1 = "R1" "committed-record-differs": "an entry below a replica's high watermark differs from the committed one";
    R2 = "R2" "log-offsets-out-of-order": "start, high watermark and end of a log are out of order, or a high \
        watermark fell within an epoch or across a clean restart";
    R3 = "R3" "isr-member-lacks-committed": "the leader or a running member of the ISR lacks a committed record",
        allowed "the records were lost, and the contract allows that loss (see lost-write)";
    R5 = "R5" "leader-acts-on-other-isr": "a leader acts on an ISR other than the one the controller committed";
    R6 = "R6" "premature-high-watermark": "a high watermark advanced beyond what the whole maximal ISR holds, or under min.insync.replicas";
    StalledHighWatermark = "stalled-high-watermark": "a high watermark does not follow what the whole ISR has, or records wait for their commit without a reason";
    R7 = "R7" "premature-isr-expansion": "a replica joined the ISR that lacks records, had restarted since, or was \
        not asked for by the leader";
    R8 = "R8" "invalid-leader-or-isr": "a leader was elected from outside the ISR, or a fenced broker or one without a replica leads or is in sync, or the offsets topic has too few replicas";
    R9 = "R9" "leader-epoch-conflict": "an epoch fell, had two leaders, or rose though the leader stayed";
    R10 = "R10" "follower-log-diverges": "a follower appended after records that differ from its leader's: it \
        truncated too little";
    R11 = "R11" "illegal-truncation": "a log was truncated below committed records, or without a leader's answer";
    R12 = "R12" "wrong-epoch-taken": "a leader accepted a fetch that a follower had made in another leader epoch, or \
        in an earlier registration";
    R13 = "R13" "premature-ack": "acks=all was answered ok before the record was committed, or with too small an ISR, or as timed out when it was committed";
    S1 = "S1" "producer-sequence-gap": "the sequence numbers of an idempotent producer have a gap in the committed log, or go back to an earlier epoch";
    S2 = "S2" "producer-sequence-repeated": "two committed batches have the same producer id, epoch and sequence number";
    S3 = "S3" "log-state-diverges": "what a log knows of its leader epochs and producers does not follow from its batches";
    S4 = "S4" "shared-producer-id": "two producers were given the same producer id and epoch";
    Q1 = "Q1" "quorum-election-unsafe": "an epoch of the quorum had two leaders or one without a majority, or a voter voted twice in it or before its vote was durable";
    Q2 = "Q2" "quorum-log-written-by-others": "a node wrote to the metadata log without leading the quorum, or copied entries while it did";
    Q3 = "Q3" "quorum-log-mismatch": "two metadata logs differ below an entry that they share";
    Q4 = "Q4" "quorum-leader-incomplete": "a quorum leader lacks a committed entry";
    Q5 = "Q5" "metadata-state-divergence": "two nodes applied the same metadata and reached different states";
    Q6 = "Q6" "quorum-epoch-regression": "a voter's durable epoch fell";
    Q7 = "Q7" "quorum-illegal-high-watermark": "the quorum's high watermark fell, or moved without an entry of the leader's own epoch";
    Q8 = "Q8" "quorum-commit-without-majority": "metadata counted as committed before a majority of voters had \
        flushed it";
    Q11 = "Q11" "vote-for-shorter-log": "a voter gave its vote to a candidate whose metadata log is shorter than its own";
    D1 = "D1" "flushed-before-sync": "a node treated unsynced log data as durable, or shut down cleanly before its \
        logs were flushed";
    D2 = "D2" "incorrect-log-recovery": "recovery kept something other than the longest intact prefix, or lost \
        durable bytes";
    D3 = "D3" "malformed-batch": "a batch was stored or served whose checksum, counts, offsets or timestamps are not those of its records, or whose codec is not the topic's";
    D5 = "D5" "acknowledged-before-flush": "a record of a topic with flush.messages=1 was acknowledged or counted before it was flushed";
    C1 = "C1" "premature-deletion": "retention deleted records that were not committed or not due, or a part of a segment";
    C2 = "C2" "wrong-cleaning": "compaction changed a record or its offset, or touched data that is uncommitted, \
        still written to, or younger than min.compaction.lag.ms";
    C3 = "C3" "latest-record-removed": "compaction removed the latest record of a key";
    C4 = "C4" "wrong-tombstone-time": "compaction removed a tombstone before delete.retention.ms was over, or \
        restarts that timer in each pass";
    C5 = "C5" "producer-forgotten-by-cleaner": "compaction removed the newest batch of an idempotent producer";
    G1 = "G1" "inconsistent-coordinator": "two coordinators of one epoch, a state that is not the replay of its log, or an answer while loading";
    G2 = "G2" "invalid-assignment": "a generation fell, or an assignment overlaps, has gaps, or names a non-member",
        allowed "a generation fell because the coordinator's log lost committed records, and the contract allows that loss";
    G3 = "G3" "wrong-commit-fencing": "a commit or heartbeat was accepted from a non-member or rejected from a \
        current member, or a commit for a deleted topic was accepted";
    G4 = "G4" "assigned-before-revoked": "a partition was handed out before its old owner had released it";
    G5 = "G5" "early-offset-expiration": "a position expired too early",
        allowed "the coordinator's log lost committed records, and the contract allows that loss";
    G6 = "G6" "wrong-member-removal": "a live member was removed, or a silent or late one was kept";
    G7 = "G7" "unfair-assignment": "an assignment is not what its assignor promises: of subscribed topics only, whole, even, and sticky if the assignor is";
    L1 = "L1" "no-single-controller": "the healed cluster has no single controller, or a controller that was replaced does not resign";
    L2 = "L2" "partition-not-recovered": "a partition has no leader though one could lead, or after the heal its high watermark stays behind";
    L3 = "L3" "wrong-broker-fencing": "a broker that is gone was not fenced in time, one was fenced within its session or though nothing had disturbed it, or a node does not follow the metadata log";
    L4 = "L4" "isr-does-not-follow": "a replica that lags stayed in the ISR for too long, one that keeps up was \
        proposed for removal or stays out, a follower copies nothing, or a proposal had no answer";
    L5 = "L5" "unfinished-operation": "an operation never ended after the heal, ended late, or failed though nothing \
        disturbed it";
    L7 = "L7" "unstable-group": "a rebalance did not end though nothing held it up, a group never became stable \
        after the heal, or a partition did not have exactly one owner";
    L8 = "L8" "never-caught-up": "a consumer never caught up, or a replica never got all committed records, after the heal";
    L9 = "L9" "undrained-retry-topic": "records were left in a retry topic, or without an outcome, after the heal";
    L10 = "L10" "overdue-deletion": "a log kept its oldest segment long after retention.ms or retention.bytes had \
        expired it or its topic was deleted, a replica kept records that were said to be deleted, or the cleaner \
        skipped a log or left records that were due";
    L11 = "L11" "livelock": "rebalances or elections never ended, the controller changed or a group rebalanced \
        without a reason, or a node keeps retrying sooner than its back-off allows";
    WrongAnswer = "wrong-answer": "a node answered with an error that has no reason, or with something other than \
        its log and the metadata say";
    SettingNotKept = "setting-not-kept": "a client or a broker did not respect a configured size, count or time; the \
        finding names the setting";
    StalledProducer = "stalled-producer": "a send waited for longer than linger.ms and all back-offs, though every partition of its topic worked";
    StalledConsumer = "stalled-consumer": "a consumer had nothing for its program for longer than its back-offs explain, though its leader worked and had records for it";
}

impl Check {
    /// The name in words: `isr-member-lacks-committed`, `lost-write`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.words().unwrap_or_else(|| self.id())
    }

    /// Id and name for a reader, once if they are the same: `R3 isr-member-lacks-committed`, `lost-write`.
    #[must_use]
    pub fn title(self) -> String {
        match self.words() {
            Some(words) => format!("{} {words}", self.id()),
            None => self.id().to_owned(),
        }
    }

    /// All that checks are called: each id, and each name that is not an id.
    pub fn names() -> impl Iterator<Item = &'static str> + Clone {
        let names = |check: &Check| [Some(check.id()), check.words()].into_iter().flatten();
        Check::ALL.iter().flat_map(names)
    }

    /// The check of this id or name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Check> {
        let is_called = |check: &&Check| check.id() == name || check.words() == Some(name);
        Check::ALL.iter().find(is_called).copied()
    }
}

/// A signature for a reader: an id of a check at its beginning, or behind a key such as `at_most`, has its name beside it.
#[must_use]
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

/// [`readable`], if it says more than the signature.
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
