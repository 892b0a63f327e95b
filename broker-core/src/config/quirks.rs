//! Quirks: bugs that can be injected by name.

use alloc::string::String;

macro_rules! quirks {
    ($($(#[$doc:meta])* $field:ident = $name:literal, $mechanism:literal;)*) => {
        /// The bugs to inject, all off by default. Each is a mistake that a real system once had, and is kept to prove
        /// that the checks find it. With a quirk off, the code is correct.
        #[derive(Clone, Copy, PartialEq, Eq, Default, Hash)]
        pub struct Quirks { $(#[doc = $mechanism] #[doc = ""] $(#[$doc])* pub $field: bool,)* }

        impl Quirks {
            /// All quirks off.
            pub const NONE: Quirks = Quirks { $($field: false,)* };

            /// Name and mechanism of every quirk.
            pub const ALL: &'static [(&'static str, &'static str)] = &[$(($name, $mechanism),)*];

            /// Turns on the quirk called `name`.
            pub fn enable(&mut self, name: &str) -> Result<(), UnknownQuirk> {
                match name {
                    $($name => self.$field = true,)*
                    _ => return Err(UnknownQuirk(name.into())),
                }
                Ok(())
            }
        }

        /// Lists the names of the enabled quirks.
        impl core::fmt::Debug for Quirks {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                let all = [$(($name, self.$field),)*];
                f.debug_set().entries(all.iter().filter(|(_, on)| *on).map(|(name, _)| name)).finish()
            }
        }
    };
}

/// There is no quirk of this name.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("unknown quirk `{0}`")]
pub struct UnknownQuirk(pub String);

quirks! {
    /// Reverts KIP-101.
    truncate_to_high_watermark = "truncate-to-high-watermark",
        "a new follower cuts its log at its own high watermark instead of asking the leader where the epochs part (KIP-101 undone)";
    epoch_end_next_larger = "epoch-end-next-larger",
        "asked where an epoch ends that it does not know, a leader names the start of the next larger one (KIP-279 undone)";
    fetch_epoch_unfenced = "fetch-epoch-unfenced",
        "a leader takes fetches of any leader epoch (KIP-320 undone)";
    isr_join_at_stale_hw = "isr-join-at-stale-hw",
        "a follower joins the ISR at the leader's high watermark, though that is below the start of the leader's epoch (KAFKA-7128)";
    stale_diverging_reply = "stale-diverging-reply",
        "a follower cuts its log by the answer to a fetch of an earlier leader epoch (KAFKA-18991)";
    epoch_cache_kept_on_noop_truncate = "epoch-cache-kept-on-noop-truncate",
        "a cut at the log's end leaves the epoch of a leadership without records, and the follower diverges for ever (KAFKA-10706)";
    hw_ignores_maximal_isr = "hw-ignores-maximal-isr",
        "a high watermark does not wait for a replica that is about to join the ISR (KIP-497 undone)";
    stale_broker_epoch_joins_isr = "stale-broker-epoch-joins-isr",
        "the controller takes a replica into the ISR that has started again since the leader asked for it (KIP-903 undone)";
    fenced_replica_joins_isr = "fenced-replica-joins-isr",
        "a fenced broker may join the ISR (KIP-841 undone)";
    last_replica_standing = "last-replica-standing",
        "a broker that did not shut down cleanly stays eligible, and is elected although it has lost records (KIP-966 undone)";
    /// Acknowledges `acks=all` without waiting for the ISR.
    ack_before_isr = "ack-before-isr",
        "a leader answers an acks=all produce once its own log has the batch, without waiting for the ISR";
    read_above_hw = "read-above-hw",
        "consumers are given records up to the end of the leader's log";
    later_commit_exposes_dirty = "later-commit-exposes-dirty",
        "once a record is committed, so is all that the leader has behind it (Redpanda)";
    list_offsets_stale = "list-offsets-stale",
        "a new leader names the end of its partition before it knows what is committed (KIP-207 undone)";
    topic_recreate_confusion = "topic-recreate-confusion",
        "a broker that was away while a topic was deleted and made anew takes the old topic's log for the new one's (before KIP-516)";
    oversize_batch_wedges_replication = "oversize-batch-wedges-replication",
        "a batch larger than a fetch may be is never given to a reader (KAFKA-3810)";
    hot_partition_isr_flap = "hot-partition-isr-flap",
        "a follower leaves the ISR when it is a hundred records behind, however short the time (KAFKA-1546)";
    redirect_outside_isr = "redirect-outside-isr",
        "a leader sends a consumer to a replica in its rack that has left the ISR (KAFKA-14372)";
    redirect_waits_for_records = "redirect-waits-for-records",
        "a response that only names the preferred read replica is held for fetch.max.wait.ms (KAFKA-13767)";
    follower_redirects = "follower-redirects",
        "a follower runs the replica selector too, and sends a consumer on to another follower (KAFKA-13778)";
    offline_read_replica_kept = "offline-read-replica-kept",
        "a consumer stays with a preferred read replica that is offline until metadata.max.age.ms has passed (KAFKA-14379)";
    vote_not_persisted = "vote-not-persisted",
        "a voter answers before its vote is on its disk, and may vote again after a power loss";
    commit_prior_epoch_entry = "commit-prior-epoch-entry",
        "a controller takes entries of earlier epochs for committed, with none of its own (KAFKA-12619; figure 8 of the Raft paper)";
    quorum_ack_before_fsync = "quorum-ack-before-fsync",
        "a voter acknowledges metadata before it has flushed it (KAFKA-10533)";
    no_check_quorum = "no-check-quorum",
        "a controller that hears of no majority never resigns (KAFKA-15489)";
    blank_disk_same_voter_id = "blank-disk-same-voter-id",
        "a voter that comes back with an empty disk votes as before, even with kraft.version=1 (KIP-853 undone)";
    dedupe_window_missing = "dedupe-window-missing",
        "a leader knows a producer's last batch again, and not the four before it (KAFKA-5494)";
    producer_state_not_rebuilt = "producer-state-not-rebuilt",
        "a new leader knows nothing of the producers that wrote to the one before it";
    pid_dropped_with_retention = "pid-dropped-with-retention",
        "a log forgets a producer with the last of its records that retention deletes (KIP-360)";
    zombie_offset_commit = "zombie-offset-commit",
        "the coordinator stores offsets without looking at the committer's member id and generation";
    two_owners_one_epoch = "two-owners-one-epoch",
        "the coordinator hands out a partition on the new owner's word, before the old owner has released it (KAFKA-16147)";
    relaxed_commit_check = "relaxed-commit-check",
        "the coordinator takes commits of any earlier epoch of a member (KAFKA-19779)";
    static_member_id_in_memory = "static-member-id-in-memory",
        "the new member id of a static member that came back is not written to the log, so the next coordinator fences it (KAFKA-10284)";
    group_load_partial_state = "group-load-partial-state",
        "a coordinator answers while it is still loading, from what it has read so far (KAFKA-5600)";
    rebalance_waits_for_ever = "rebalance-waits-for-ever",
        "no timer runs for members that joined but never sync (KAFKA-12890)";
    sequence_reset_on_metadata_loss = "sequence-reset-on-metadata-loss",
        "a producer that loses a topic from its metadata for a while begins its sequences again, and the broker takes new data for a duplicate (librdkafka 1.9.0)";
    epoch_bump_after_ambiguous_error = "epoch-bump-after-ambiguous-error",
        "a producer sends a batch without an answer again under a new epoch, where no broker knows it (KAFKA-14034)";
    sequence_burned_for_unsent = "sequence-burned-for-unsent",
        "a producer spends sequence numbers on batches that it then never sends (sarama)";
    inflight_accounting = "inflight-accounting",
        "a producer forgets requests in flight when a connection breaks, and sends later batches past them (KAFKA-8483)";
    buffer_reused_in_flight = "buffer-reused-in-flight",
        "a producer reuses the buffer of an expired batch whose request is still on its way (KAFKA-19012)";
    flush_misses_split_batch = "flush-misses-split-batch",
        "a flush that meets a batch too large reports its halves as sent (KAFKA-19479)";
    prefetch_autocommit = "prefetch-autocommit",
        "auto-commit stores the end of what was fetched ahead, not of what was polled (KAFKA-2942)";
    reset_on_transient_error = "reset-on-transient-error",
        "a consumer resets its position on an error that a retry would have cured (librdkafka)";
    torn_tail_no_crc = "torn-tail-no-crc",
        "a log that comes back from its disk takes a batch by its length, without a look at its checksum";
    fsync_error_ignored = "fsync-error-ignored",
        "a broker takes a sync of a segment that has failed for one that is done";
    append_after_io_error = "append-after-io-error",
        "a broker does not notice that writes to a segment fail, and goes on behind them";
    bit_rot_served = "bit-rot-served",
        "a broker serves batches from its disk without verifying their checksums, although trial.verify.reads is on";
    retention_past_hw = "retention-past-hw",
        "retention deletes segments that are not committed yet";
    cleaner_past_hw = "cleaner-past-hw",
        "compaction takes records for the latest of their keys that are not committed yet";
    late_produce_after_abort = "late-produce-after-abort",
        "a leader appends a transactional batch although its producer has no ongoing transaction there (KIP-890 undone)";
    delayed_end_txn_hits_next = "delayed-end-txn-hits-next",
        "the epoch stays the same between transactions even with transaction.version=2, so a delayed EndTxn ends the next one (KIP-890 undone)";
    lso_off_by_one = "lso-off-by-one",
        "the last stable offset is one batch past the start of the oldest open transaction (Redpanda)";
    unstable_offset_ignored = "unstable-offset-ignored",
        "a group coordinator answers a fetch of stable offsets while transactional commits are pending (KIP-447 undone)";
    pending_marker_wrong_owner = "pending-marker-wrong-owner",
        "the clean-up of an earlier coordinator epoch removes the pending markers of the current one, and their transaction never completes (KAFKA-16352)";
    end_txn_lax_epoch = "end-txn-lax-epoch",
        "a transaction coordinator accepts EndTxn with a producer epoch other than the current one (KAFKA-9600)";
    txn_epoch_overflow = "txn-epoch-overflow",
        "fencing a producer near the last epoch bumps the epoch twice, and it overflows (KAFKA-19367)";
    epoch_bump_mid_txn = "epoch-bump-mid-txn",
        "a producer bumps its epoch in the middle of a transaction and then commits the rest of it (librdkafka 1.8.0)";
    cleaner_drops_marker_early = "cleaner-drops-marker-early",
        "compaction removes a transaction's marker while records of the transaction remain (KAFKA-8351)";
    removed_quota_stays = "removed-quota-stays",
        "a broker keeps enforcing the default user's quota after it was removed, until it restarts (KAFKA-9658)";
    fetch_exceeds_quota_window = "fetch-exceeds-quota-window",
        "a fetch may be larger than the quota allows in all windows together, so it is throttled for ever (KAFKA-9677)";
    sleeps_past_throttle = "sleeps-past-throttle",
        "a producer that waits for a throttled coordinator sleeps for request.timeout.ms instead of the throttle time (KAFKA-17455)";
    retention_synonym_forgotten = "retention-synonym-forgotten",
        "a dynamic change of any log setting resets a retention that the file gives in hours or minutes (KAFKA-17584)";
    reassignment_shrinks_isr = "reassignment-shrinks-isr",
        "a reassignment completes once the added replicas are in sync, although others of its target are not (KAFKA-15665)";
    cancel_keeps_log = "cancel-keeps-log",
        "a replica that is removed while it is out of sync, as by a cancelled reassignment, keeps running and keeps its log (KAFKA-13972)";
    reassignment_hides_epoch = "reassignment-hides-epoch",
        "Metadata responses have leader epoch 0 for a partition that is being reassigned (KAFKA-9212)";
    added_partition_starts_at_end = "added-partition-starts-at-end",
        "a share group applies share.auto.offset.reset to a partition that is added to its topic, and skips its first records (KAFKA-20742)";
    late_write_lowers_start = "late-write-lowers-start",
        "a write that arrives late moves a share group's stored start offset back, and finished records return after a failover (apache/kafka#23074)";
    deleted_topic_blocks_pruning = "deleted-topic-blocks-pruning",
        "the share coordinator never prunes its log beyond the tombstone of a deleted topic (KAFKA-19695)";
    share_batches_overlap = "share-batches-overlap",
        "a share partition that was loaded with its start offset inside a batch acquires the records in flight again (KAFKA-19954)";
    share_release_stops_early = "share-release-stops-early",
        "the release for a closed share session stops at the first offset of a batch that another member holds (KAFKA-19953)";
    share_gaps_skipped = "share-gaps-skipped",
        "a share partition that was loaded never delivers the offsets between its stored ranges (KAFKA-18494)";
    acl_prefix_hidden = "acl-prefix-hidden",
        "the search for a resource's ACLs stops at the first name that is no prefix of it, and misses shorter prefixes (KAFKA-14265)";
    allow_everyone_despite_acls = "allow-everyone-despite-acls",
        "allow.everyone.if.no.acl.found also opens a resource that has ACLs, if none of them matches the request (KAFKA-14435)";
    serves_before_acls = "serves-before-acls",
        "a broker that starts serves requests before it has loaded the ACLs (KAFKA-13649)";
}
