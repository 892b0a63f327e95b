//! When the log cleaner runs, and what it must remove.

use core::mem::{replace, take};
use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::protocol::RecordBatch;
use broker_core::trace::SegmentCleaned;
use broker_core::types::Offset;
use codecs::CODECS;
use sim_events::history::SimTime;
use xxhash_rust::xxh3::xxh3_64;

use crate::deadline::{Deadline, Excuses, Scope};
use crate::model::{Context, PerReplica, ReplicaRef, Restart, Truncation, bytes, count_below};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::settings;
use crate::verdict::Check;

/// How long the cleaner may take to clean all logs in sequence.
const PASSES: Duration = Duration::from_secs(3);

/// L10, setting-not-kept: a pass leaves one record per key and no expired tombstone, and starts only when the log is
/// dirty enough.
#[derive(Default)]
pub(crate) struct CleanerPasses(PerReplica<Pass>);

#[derive(Default)]
struct Pass {
    /// The offset that the current pass has reached. `keys` and `bytes` are the key hashes and the size of what it has
    /// kept.
    end: Offset,
    keys: BTreeSet<u64>,
    bytes: u64,
    /// When the previous pass ended, and the bytes that it kept.
    previous: (SimTime, u64),
}

impl Rule for CleanerPasses {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn restarted(&mut self, _: &mut Context<'_>, replica: ReplicaRef<'_>, _: &Restart<'_>) {
        self.0.of(replica).keys.clear();
    }

    fn replica_removed(&mut self, _: &mut Context<'_>, replica: ReplicaRef<'_>) {
        self.0.of(replica).keys.clear();
    }

    fn truncated(&mut self, _: &mut Context<'_>, replica: ReplicaRef<'_>, _: &Truncation<'_>) {
        self.0.of(replica).keys.clear();
    }

    fn segment_cleaned(
        &mut self,
        ctx: &mut Context<'_>,
        replica: ReplicaRef<'_>,
        event: &SegmentCleaned,
        _: &[Offset],
    ) {
        let (pass, began) = (self.0.of(replica), ctx.ago(PASSES));
        for batch in &event.batches {
            if replace(&mut pass.end, batch.next_offset()) != batch.base_offset() {
                (pass.keys, pass.bytes) = Default::default();
            }
            pass.bytes += batch.size();
            let is_expired = batch
                .delete_horizon()
                .is_some_and(|horizon| horizon.0 < ctx.earliest_wall(replica.node, began))
                && ctx.is_overdue(Deadline::recovery(Scope::Servers, Excuses::Impairment, PASSES));
            // Skip control batches, since all markers of one kind have the same key.
            let plain = batch.decompressed(CODECS).ok().filter(|_| !batch.is_control());
            for record in plain.iter().flat_map(RecordBatch::views).map_while(Result::ok) {
                let category = match record.key {
                    Some(key) if !pass.keys.insert(xxh3_64(key)) => "compaction left two records of one key",
                    _ if is_expired && record.value.is_none() => "compaction left an expired tombstone",
                    _ => continue,
                };
                violation!(ctx, replica, Check::L10 => category,
                    "compacted its log, but kept the record at offset {}", record.offset);
            }
        }
    }

    fn cleaning_ended(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, from: Offset) {
        let (pass, log, guarantee) = (self.0.of(replica), &replica.replica_log, &replica.partition.guarantee);
        pass.keys.clear();
        // Count 0 bytes for an aborted pass, since the size of what it kept is unknown.
        let kept = take(&mut pass.bytes) * u64::from(pass.end == log.cleaned_end);
        let (previous, clean) = replace(&mut pass.previous, (ctx.at.time, kept));
        let [first, next] = [from, log.cleaned_end].map(|offset| count_below(log.batches(), offset));
        let Some(new) = log.batches().get(first..next) else {
            return;
        };
        let is_unchanged = replica.end_lowered_at < previous && log.start == Offset::ZERO;
        let oldest = ctx
            .latest_wall()
            .saturating_sub_unsigned(guarantee.max_compaction_lag_ms / 2);
        let may_wait = new.iter().all(|batch| batch.timestamp.0 > oldest);
        // The 20 % margin allows for batches that grew when their delete horizon was set, before a follower copied
        // them.
        let dirty = bytes(new);
        if is_unchanged && may_wait {
            let min = (0.8 * f64::from(guarantee.min_cleanable_dirty_ratio) * (clean + dirty) as f64).ceil() as u64;
            let (node, label) = (ctx.name(), &replica.partition.label);
            ctx.observe(settings::DIRTY_RATIO, dirty, min, || {
                format!("{node} compacted {label} with {clean} clean bytes")
            });
        }
    }
}
