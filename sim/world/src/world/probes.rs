//! Where the probe's records are. They are Trial's own, so an autoscaler must not start workers for them.

use broker_core::protocol::RecordBatch;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{Offset, ProducerId, TopicPartition};
use codecs::CODECS;
use sim_events::mark;

#[derive(Default)]
pub(super) struct Probes {
    /// The offsets of its records and of their transaction markers, in ascending order.
    offsets: SortedMap<TopicPartition, Vec<Offset>>,
    /// The transactional producers that have begun to probe. They send nothing else from then on.
    producers: SortedSet<ProducerId>,
}

impl Probes {
    /// A leader has appended a batch.
    pub(super) fn appended(&mut self, partition: TopicPartition, batch: &RecordBatch) {
        if let Some(offsets) = self.offsets.get_mut(&partition) {
            // A new leader may lack the end of the log.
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

    /// How many of them lie from `from` up to `end`.
    pub(super) fn count(&self, partition: TopicPartition, from: Offset, end: Offset) -> i64 {
        let offsets = self.offsets.get(&partition).into_iter().flatten();
        offsets.filter(|offset| (from..end).contains(offset)).count() as i64
    }
}

/// A producer probes only after all its other sends have ended, so the first record stands for its batch.
fn has_probe(batch: &RecordBatch) -> bool {
    let Ok(plain) = batch.decompressed(CODECS) else {
        return false;
    };
    let first = plain.views().next();
    first.is_some_and(|record| record.is_ok_and(|record| mark::is_probe(&record.headers)))
}
