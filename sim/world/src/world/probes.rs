//! Tracks the offsets of probe records. Trial sends these itself, so an autoscaler must not start workers for them.

use broker_core::protocol::RecordBatch;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{Offset, ProducerId, TopicPartition};
use codecs::CODECS;
use sim_events::record_tags;

#[derive(Default)]
pub(super) struct Probes {
    /// The offsets of the probe records and their transaction markers, in ascending order.
    offsets: SortedMap<TopicPartition, Vec<Offset>>,
    /// The transactional producers that have begun to probe. They send nothing else from then on.
    producers: SortedSet<ProducerId>,
}

impl Probes {
    /// Records a batch that a leader has appended.
    pub(super) fn appended(&mut self, partition: TopicPartition, batch: &RecordBatch) {
        if let Some(offsets) = self.offsets.get_mut(&partition) {
            // Drop the offsets that were truncated: a new leader may lack the end of the log.
            offsets.retain(|offset| *offset < batch.base_offset());
        }
        let is_probe = if batch.is_control() {
            self.producers.contains(&batch.producer_id())
        } else {
            has_probe(batch)
        };
        if is_probe {
            if batch.is_transactional() {
                self.producers.insert(batch.producer_id());
            }
            let offsets = (batch.base_offset().0..batch.next_offset().0).map(Offset);
            self.offsets.entry(partition).or_default().extend(offsets);
        }
    }

    /// The number of probe offsets in `from..end`.
    pub(super) fn count(&self, partition: TopicPartition, from: Offset, end: Offset) -> i64 {
        let offsets = self.offsets.get(&partition).into_iter().flatten();
        offsets.filter(|offset| (from..end).contains(offset)).count() as i64
    }
}

/// Whether a batch holds probe records. Checking its first record is enough, because a producer probes only after all
/// its other sends have completed.
fn has_probe(batch: &RecordBatch) -> bool {
    let Ok(plain) = batch.decompressed(CODECS) else {
        return false;
    };
    let first = plain.views().next();
    first.is_some_and(|record| record.is_ok_and(|record| record_tags::is_probe(&record.headers)))
}
