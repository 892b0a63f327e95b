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

use crate::deadline::{Deadline, Excuses, Who};
use crate::model::{PerReplica, ReplicaRef, Restart, Scene, Truncation, bytes, count_below};
use crate::rule::{Rule, Tier, violation};
use crate::settings;
use crate::verdict::Check;

/// How long the cleaner may take to go over all logs, one after the other.
const PASSES: Duration = Duration::from_secs(3);

/// L10, setting-not-kept: a pass leaves one record per key and no expired tombstone, and starts only when the log is
/// dirty enough.
#[derive(Default)]
pub(crate) struct CleanerPasses(PerReplica<Pass>);

#[derive(Default)]
struct Pass {
    /// How far the current pass has come, the hashes of the keys that it kept, and the bytes.
    end: Offset,
    keys: BTreeSet<u64>,
    bytes: u64,
    /// When the previous pass ended, and the bytes that it kept.
    previous: (SimTime, u64),
}

impl Rule for CleanerPasses {
    const EVIDENCE: Tier = Tier::Brokers;

    fn restarted(&mut self, _: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &Restart<'_>) {
        self.0.of(replica).keys.clear();
    }

    fn replica_removed(&mut self, _: &mut Scene<'_>, replica: ReplicaRef<'_>) {
        self.0.of(replica).keys.clear();
    }

    fn truncated(&mut self, _: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &Truncation<'_>) {
        self.0.of(replica).keys.clear();
    }

    fn segment_cleaned(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, fact: &SegmentCleaned, _: &[Offset]) {
        let (pass, began) = (self.0.of(replica), scene.ago(PASSES));
        for batch in &fact.batches {
            if replace(&mut pass.end, batch.next_offset()) != batch.base_offset() {
                (pass.keys, pass.bytes) = Default::default();
            }
            pass.bytes += batch.size();
            let is_expired = batch
                .delete_horizon()
                .is_some_and(|horizon| horizon.0 < scene.earliest_wall(replica.node, began))
                && scene.is_overdue(Deadline::recovery(Who::Servers, Excuses::Impairment, PASSES));
            // All markers of one kind have the same key.
            let plain = batch.decompressed(CODECS).ok().filter(|_| !batch.is_control());
            for record in plain.iter().flat_map(RecordBatch::views).map_while(Result::ok) {
                let shape = match record.key {
                    Some(key) if !pass.keys.insert(xxh3_64(key)) => "compaction left two records of one key",
                    _ if is_expired && record.value.is_none() => "compaction left an expired tombstone",
                    _ => continue,
                };
                violation!(scene, replica, Check::L10 => shape,
                    "compacted its log, but kept the record at offset {}", record.offset);
            }
        }
    }

    fn cleaning_ended(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, from: Offset) {
        let (pass, log, promise) = (self.0.of(replica), &replica.mirror, &replica.partition.promise);
        pass.keys.clear();
        // The size of what an aborted pass kept is unknown.
        let kept = take(&mut pass.bytes) * u64::from(pass.end == log.cleaned_end);
        let (previous, clean) = replace(&mut pass.previous, (scene.at.time, kept));
        let [first, next] = [from, log.cleaned_end].map(|offset| count_below(log.batches(), offset));
        let Some(new) = log.batches().get(first..next) else {
            return;
        };
        let is_unchanged = replica.lowered < previous && log.start == Offset::ZERO;
        let oldest = scene
            .latest_wall()
            .saturating_sub_unsigned(promise.max_compaction_lag_ms / 2);
        let may_wait = new.iter().all(|batch| batch.timestamp.0 > oldest);
        // The margin is for batches that grew by their delete horizons before a follower copied them.
        let dirty = bytes(new);
        if is_unchanged && may_wait {
            let least = (0.8 * f64::from(promise.min_cleanable_dirty_ratio) * (clean + dirty) as f64).ceil() as u64;
            let (node, label) = (scene.name(), &replica.partition.label);
            scene.observe(settings::DIRTY_RATIO, dirty, least, || {
                format!("{node} compacted {label} with {clean} clean bytes")
            });
        }
    }
}
