//! Keeps a restart from holding all of a large disk in memory at once.
//!
//! A broker reads its segments at its start, but recovers a log only once it knows the topic's configs. Large segments
//! wait for that in compressed form, and are unpacked one log at a time.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use bytes::{Buf, Bytes};

use super::{Log, LogConfig, LogFiles};
use crate::machine::Context;
use crate::protocol::RecordBatch;
use crate::sorted::SortedMap;
use crate::trace::{Event, LogRecovered};
use crate::types::{Offset, TopicPartition};

/// The minimum size of a segment that is worth compressing.
const MIN_BYTES: usize = 2 << 20;
/// A segment is compressed in blocks of this size, so that compressing it needs little memory.
const BLOCK_BYTES: usize = 1 << 20;

/// The compressed segments of one log, by base offset. The log's [`LogFiles`] list them as empty.
#[derive(Default)]
pub(crate) struct PackedSegments(SortedMap<Offset, PackedSegment>);

/// The content of a segment, compressed with LZ4.
pub(crate) struct PackedSegment {
    blocks: Vec<Box<[u8]>>,
    len: usize,
}

impl PackedSegment {
    /// Compresses a segment. `None` if it is small, or compression does not halve its size.
    pub fn pack(bytes: &[u8]) -> Option<PackedSegment> {
        if bytes.len() < MIN_BYTES {
            return None;
        }
        let mut buffer = vec![0; lz4_flex::block::get_maximum_output_size(BLOCK_BYTES)];
        let mut blocks = Vec::new();
        let mut packed_len = 0;
        for block in bytes.chunks(BLOCK_BYTES) {
            let len = lz4_flex::block::compress_into(block, &mut buffer).ok()?;
            blocks.push(buffer[..len].into());
            packed_len += len;
            if packed_len > blocks.len() * BLOCK_BYTES / 2 {
                return None;
            }
        }
        Some(PackedSegment {
            blocks,
            len: bytes.len(),
        })
    }

    fn unpack(&self) -> Bytes {
        let mut bytes = vec![0; self.len];
        for (block, plain) in self.blocks.iter().zip(bytes.chunks_mut(BLOCK_BYTES)) {
            lz4_flex::block::decompress_into(block, plain).expect("it was compressed here");
        }
        bytes.into()
    }
}

impl PackedSegments {
    pub fn insert(&mut self, base_offset: Offset, segment: PackedSegment) {
        self.0.insert(base_offset, segment);
    }

    /// Fills in the content of the compressed segments in `files`.
    pub fn unpack(&self, mut files: LogFiles) -> LogFiles {
        for (base_offset, bytes) in &mut files.segments {
            if let Some(segment) = self.0.get(base_offset) {
                *bytes = segment.unpack();
            }
        }
        files
    }

    /// Recovers and repairs the log, keeping no reference to the decompressed bytes.
    pub fn recover(self, ctx: &mut Context<'_>, partition: TopicPartition, config: LogConfig, files: LogFiles) -> Log {
        let recovered = Log::recover(partition, config, self.unpack(files));
        // The event contains every batch, so its content is restored only when the host consumes it.
        recovered.repair_and(ctx, |out, mut event| {
            let mut counts = Vec::new();
            for file in &mut event.files {
                let memory = file.bytes.as_ptr_range();
                let is_of_file = |batch: &&RecordBatch| memory.contains(&batch.bytes().as_ptr());
                counts.push(event.batches.iter().filter(is_of_file).count());
                if self.0.contains_key(&file.base_offset) {
                    file.bytes = Bytes::new();
                }
            }
            event.batches = Vec::new();
            out.trace_lazily(Box::new(move || Event::LogRecovered(self.restore(event, &counts))));
        })
    }

    /// Restores the content of a `LogRecovered` event. `counts` has the number of batches that recovery took from each
    /// file.
    fn restore(&self, mut event: LogRecovered, counts: &[usize]) -> LogRecovered {
        event.batches.reserve_exact(counts.iter().sum());
        for (file, count) in event.files.iter_mut().zip(counts) {
            if let Some(segment) = self.0.get(&file.base_offset) {
                file.bytes = segment.unpack();
            }
            let mut rest = file.bytes.clone();
            for _ in 0..*count {
                let batch = RecordBatch::parse_unverified(&rest).expect("recovery has read it");
                rest.advance(batch.bytes().len());
                event.batches.push(batch);
            }
        }
        event
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::config::{Quirks, TopicConfig};
    use crate::machine::{Instant, Now, Outbox, Output};
    use crate::protocol::BatchBuilder;
    use crate::random::Random;
    use crate::types::{LeaderEpoch, Timestamp, TopicId};

    #[test]
    fn a_packed_segment_with_a_torn_end_is_recovered_like_a_plain_one() {
        let mut segment = Vec::new();
        for offset in 0..24 {
            let mut builder = BatchBuilder::new();
            builder.push(Timestamp(1), None, Some(&vec![offset as u8; 100_001]), &[]);
            segment.extend_from_slice(builder.build().stamped(Offset(offset), LeaderEpoch(0)).bytes());
        }
        segment.truncate(MIN_BYTES + 3);
        let compressed = PackedSegment::pack(&segment).unwrap();
        assert!(compressed.unpack() == segment);

        let partition = TopicPartition::new(TopicId(7), 0);
        let config = LogConfig::of_topic(&TopicConfig::default(), 1 << 20, Quirks::default());
        let files = |bytes| LogFiles::from(vec![(Offset::ZERO, bytes)]);
        let mut packed = PackedSegments::default();
        packed.insert(Offset::ZERO, compressed);
        assert_eq!(
            outputs(|ctx| packed.recover(ctx, partition, config, files(Bytes::new()))),
            outputs(|ctx| Log::recover(partition, config, files(segment.into())).repair(ctx)),
        );
    }

    fn outputs(recover: impl FnOnce(&mut Context<'_>) -> Log) -> Vec<alloc::string::String> {
        let now = Now {
            monotonic: Instant(0),
            wall: Timestamp(0),
        };
        let mut out = Outbox::default();
        let log = recover(&mut Context::new(now, &mut Random::new(0, "test"), &mut out));
        assert_eq!(log.log_end_offset(), Offset(20));
        out.listen(true);
        let describe = |output| match output {
            Output::Trace(Event::LogRecovered(event)) => {
                format!("{:?}", (event.batches, event.cut_bytes, event.files[0].bytes.len()))
            }
            other => format!("{other:?}"),
        };
        core::iter::from_fn(|| out.poll()).map(describe).collect()
    }
}
