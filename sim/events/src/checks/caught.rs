//! Maps each quirk (a deliberately planted defect) to the check that detects it.

use super::Check;

/// A quirk, and the check that identifies its cause.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct QuirkCheck {
    pub quirk: &'static str,
    /// The check that is violated.
    pub by: Check,
}

impl QuirkCheck {
    /// The name of the shipped scenario that triggers the quirk.
    pub fn scenario(&self) -> String {
        format!("history/{}", self.quirk)
    }
}

/// Every quirk. `trial quirks` enables each in its scenario, and verifies that its check is violated.
pub const QUIRK_CHECKS: [QuirkCheck; 74] = [
    caught("truncate-to-high-watermark", Check::R11),
    caught("epoch-end-next-larger", Check::R10),
    caught("fetch-epoch-unfenced", Check::R12),
    caught("isr-join-at-stale-hw", Check::R7),
    caught("stale-diverging-reply", Check::R11),
    caught("epoch-cache-kept-on-noop-truncate", Check::L8),
    caught("hw-ignores-maximal-isr", Check::R6),
    caught("stale-broker-epoch-joins-isr", Check::R7),
    caught("fenced-replica-joins-isr", Check::R8),
    caught("last-replica-standing", Check::R3),
    caught("ack-before-isr", Check::R13),
    caught("read-above-hw", Check::UncommittedRead),
    caught("later-commit-exposes-dirty", Check::R6),
    caught("list-offsets-stale", Check::EndOffsetRegression),
    caught("topic-recreate-confusion", Check::ReplicaDivergence),
    caught("oversize-batch-wedges-replication", Check::L8),
    caught("hot-partition-isr-flap", Check::L4),
    caught("redirect-outside-isr", Check::WrongResponse),
    caught("redirect-waits-for-records", Check::LateResponse),
    caught("follower-redirects", Check::WrongResponse),
    caught("offline-read-replica-kept", Check::StalledConsumer),
    caught("vote-not-persisted", Check::Q1),
    caught("commit-prior-epoch-entry", Check::Q7),
    caught("quorum-ack-before-fsync", Check::Q8),
    caught("no-check-quorum", Check::L1),
    caught("blank-disk-same-voter-id", Check::Q4),
    caught("dedupe-window-missing", Check::Duplicate),
    caught("producer-state-not-rebuilt", Check::S3),
    caught("pid-dropped-with-retention", Check::S2),
    caught("zombie-offset-commit", Check::StaleOwnerCommit),
    caught("two-owners-one-epoch", Check::OverlappingOwners),
    caught("relaxed-commit-check", Check::StaleOwnerCommit),
    caught("static-member-id-in-memory", Check::L7),
    caught("group-load-partial-state", Check::G1),
    caught("rebalance-waits-for-ever", Check::L7),
    caught("sequence-reset-on-metadata-loss", Check::LostWrite),
    caught("epoch-bump-after-ambiguous-error", Check::Duplicate),
    caught("sequence-burned-for-unsent", Check::L5),
    caught("inflight-accounting", Check::NonmonotonicSend),
    caught("buffer-reused-in-flight", Check::Corruption),
    caught("flush-misses-split-batch", Check::LostWrite),
    caught("prefetch-autocommit", Check::SkippedProcessing),
    caught("reset-on-transient-error", Check::UnexplainedReset),
    caught("torn-tail-no-crc", Check::D2),
    caught("fsync-error-ignored", Check::D1),
    caught("append-after-io-error", Check::D2),
    caught("bit-rot-served", Check::D3),
    caught("retention-past-hw", Check::C1),
    caught("cleaner-past-hw", Check::C2),
    caught("late-produce-after-abort", Check::X5),
    caught("delayed-end-txn-hits-next", Check::TornTransaction),
    caught("lso-off-by-one", Check::X6),
    caught("unstable-offset-ignored", Check::UnstableOffset),
    caught("pending-marker-wrong-owner", Check::L6),
    caught("end-txn-lax-epoch", Check::ZombieEffect),
    caught("txn-epoch-overflow", Check::L6),
    caught("epoch-bump-mid-txn", Check::TornTransaction),
    caught("cleaner-drops-marker-early", Check::C4),
    caught("removed-quota-stays", Check::UnjustifiedThrottle),
    caught("fetch-exceeds-quota-window", Check::UnjustifiedThrottle),
    caught("sleeps-past-throttle", Check::StalledProducer),
    caught("retention-synonym-forgotten", Check::L10),
    caught("reassignment-shrinks-isr", Check::R16),
    caught("cancel-keeps-log", Check::StrayReplica),
    caught("reassignment-hides-epoch", Check::WrongResponse),
    caught("added-partition-starts-at-end", Check::WrongStartOffset),
    caught("late-write-lowers-start", Check::WrongStartOffset),
    caught("deleted-topic-blocks-pruning", Check::L10),
    caught("share-batches-overlap", Check::OverlappingHolders),
    caught("share-release-stops-early", Check::WrongLock),
    caught("share-gaps-skipped", Check::WrongStartOffset),
    caught("acl-prefix-hidden", Check::WrongAuthorization),
    caught("allow-everyone-despite-acls", Check::WrongAuthorization),
    caught("serves-before-acls", Check::WrongAuthorization),
];

const fn caught(quirk: &'static str, by: Check) -> QuirkCheck {
    QuirkCheck { quirk, by }
}

#[cfg(test)]
mod tests {
    use broker_core::config::Quirks;

    use super::*;

    #[test]
    fn every_quirk_is_caught_by_a_check() {
        let quirks: Vec<&str> = Quirks::ALL.iter().map(|(quirk, _)| *quirk).collect();
        assert_eq!(QUIRK_CHECKS.map(|caught| caught.quirk).as_slice(), quirks);
    }
}
