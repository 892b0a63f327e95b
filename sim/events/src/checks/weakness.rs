//! The known cases in which Kafka itself breaks one of its guarantees.

use super::{Check, Clause};

/// Declares the weaknesses, each as `Variant = "name", "anchor in docs/kafka.md", "regression scenario": "cause",
/// "extent", "advice";`. The advice is optional.
macro_rules! weaknesses {
    ($($variant:ident = $name:literal, $anchor:literal, $scenario:literal: $cause:literal, $extent:literal $(, $way_out:literal)?;)*) => {
        /// A known way in which Kafka breaks one of its guarantees.
        ///
        /// A finding that is explained by a weakness names it. The finding is still a violation, unless a
        /// [clause](Weakness::clause) covers it or the scenario's `allow` lists the weakness.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
        #[non_exhaustive]
        pub enum Weakness { $(#[doc = $cause] $variant,)* }

        impl Weakness {
            /// Every known weakness.
            pub const ALL: &'static [Weakness] = &[$(Weakness::$variant,)*];
            /// The names of all weaknesses, in the order of [`Weakness::ALL`].
            pub const NAMES: &'static [&'static str] = &[$($name,)*];

            /// What Kafka does wrong, as a sentence without a full stop.
            pub fn cause(self) -> &'static str {
                match self { $(Weakness::$variant => $cause,)* }
            }

            /// Which findings the weakness explains: whom they affect, where and when.
            pub fn extent(self) -> &'static str {
                match self { $(Weakness::$variant => $extent,)* }
            }

            /// What a user can do about the weakness, if anything is known.
            pub fn way_out(self) -> Option<&'static str> {
                match self { $(Weakness::$variant => None$(.or(Some($way_out)))?,)* }
            }

            /// The section of the manual that explains the weakness.
            pub fn link(self) -> &'static str {
                match self { $(Weakness::$variant => concat!("docs/kafka.md#", $anchor),)* }
            }

            /// The shipped scenario that reproduces the weakness.
            pub fn scenario(self) -> &'static str {
                match self { $(Weakness::$variant => concat!("regressions/", $scenario),)* }
            }
        }
    };
}

weaknesses! {
    LateIsrExpansion = "late-isr-expansion", "a-late-isr-expansion-loses-acknowledged-records", "late-isr-expansion":
        "The controller accepts a delayed AlterPartition request after it has rejected the retry, so a replica joins \
         the ISR without committed records",
        "that replica, and the records that its leader committed without it after the rejection";
    SharedProducerEpoch = "shared-producer-epoch", "a-fenced-producer-can-get-its-successors-epoch",
        "fenced-abort-taken-for-a-retry":
        "The coordinator takes the abort of a fenced producer for a retry, and gives it the epoch of its successor",
        "that producer id, from the response until a transaction completes in a later epoch";
    DroppedReplicaEligible = "dropped-replica-eligible", "a-dropped-replica-stays-eligible",
        "empty-replica-elected-from-elr":
        "A replica that a reassignment drops stays an eligible leader replica, although it deletes its log",
        "that partition while only dropped replicas are eligible, the clients that wait for it, and the records that \
         are lost if such a replica is elected before it has caught up";
    UpgradeAfterDowngrade = "upgrade-after-downgrade", "an-upgrade-just-after-a-downgrade-skips-revocation",
        "upgrade-after-downgrade":
        "A group that is upgraded to the consumer protocol just after a downgrade forgets which partitions its \
         classic members have yet to revoke",
        "the partitions that a running classic member has held since before that upgrade";
    StaleSegment = "stale-segment", "recovery-accepts-a-stale-segment", "stale-segment":
        "A power loss brings back a segment that a truncation deleted, and recovery accepts it after newer records",
        "that recovery of that replica, if the truncation was not synced and the segment is exactly as it was";
    AbortedRecordsStall = "aborted-records-stall", "aborted-records-stop-a-share-partition", "aborted-records-stall":
        "Under read_committed, a share partition stops for good once aborted records fill its limit of locks, because \
         only an acknowledgement moves its start offset",
        "that share group in that partition, while every record in flight is finished and the first one is aborted";
    LateShareInitialization = "late-share-initialization", "a-late-initialization-erases-a-share-partition",
        "late-share-initialization":
        "A repeated request to initialize a share partition can arrive after the group has begun to consume it, and \
         erases its state",
        "the records of that share partition that were finished before, if the request is from a group epoch up to \
         that of the first fetch";
    ClassicMembersStall = "classic-members-stall", "classic-members-wait-for-an-assignment", "only-classic-members-left":
        "Kafka 4.4 asks the classic members of a consumer group to rejoin only after a new target assignment, which \
         their heartbeats never compute",
        "that group's rebalance and its partitions without an owner, while it waits for an assignment, has only \
         classic members and may not be downgraded";
    MissedHighWatermark = "missed-high-watermark", "a-follower-misses-the-last-high-watermark", "missed-high-watermark":
        "A follower discards the fetch response with a high watermark when the leader epoch changes, and its fetch \
         session does not repeat it",
        "consumers with a rack that wait at that follower's high watermark, if the leader has stayed the same and has \
         committed nothing in the new epoch";
    LostShareAssignment = "lost-share-assignment", "a-late-heartbeat-takes-a-share-members-assignment", "lost-share-assignment":
        "A coordinator sends a share member's new assignment in response to a heartbeat that the member has given up, \
         and does not repeat it",
        "the partitions of that assignment that no running member knows of, until the member gets another assignment";
    CommittedEpochStall = "committed-epoch-stall", "a-consumer-waits-for-the-leader-epoch-of-a-committed-offset",
        "committed-epoch-stall":
        "The Java consumer refreshes its metadata only once for a committed offset of a later leader epoch, and has no \
         leader for the partition until a broker reports that epoch",
        "that consumer in that partition, from a Metadata response with an earlier epoch until one that has reached it";
    UndoneTruncation = "undone-truncation", "a-power-loss-undoes-a-truncation", "undone-truncation":
        "A power loss brings back truncated batches, but the leader epoch checkpoint still describes the records that \
         replaced them, so replicas cannot tell where their logs diverge",
        "the replicas of that partition and the clients that wait for it, until that replica and those that have \
         followed it have truncated those offsets";
    StaleFetchBuffer = "stale-fetch-buffer", "a-consumer-misses-a-truncation-of-its-first-records", "stale-fetch-buffer":
        "A consumer does not validate a position without a leader epoch, and then returns records that it has fetched \
         from the former leader",
        "that consumer in that partition, if the election came between its reset or seek and its next records";
    StaticLeaderStall = "static-leader-stall", "a-static-leader-misses-new-partitions", "static-leader-stall":
        "A static member that leads a classic group returns without a rebalance, and takes the partitions that it finds \
         then for assigned",
        "the partitions that were created before that return and have never been assigned, until the next rebalance",
        "cause a rebalance, for example by stopping a member for longer than its session.timeout.ms, or use \
         group.protocol=consumer";
}

impl Weakness {
    /// The stable name, such as `late-isr-expansion`.
    #[must_use]
    pub fn name(self) -> &'static str {
        Weakness::NAMES[self as usize]
    }

    /// The weakness with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Weakness> {
        Weakness::ALL.iter().copied().find(|weakness| weakness.name() == name)
    }

    /// The clause that allows this weakness's findings of `check` in every scenario, if there is one.
    #[must_use]
    pub fn clause(self, check: Check) -> Option<Clause> {
        let clause = match self {
            Weakness::LateIsrExpansion => Clause::LateIsrExpansion,
            Weakness::UpgradeAfterDowngrade => Clause::UpgradedWhileRevoking,
            _ => return None,
        };
        clause.excuses().contains(&check).then_some(clause)
    }
}
