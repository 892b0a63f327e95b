//! Compresses a partition's batches, and estimates their size while they fill (`CompressionRatioEstimator`).

use crate::protocol::record_batch::HEADER_SIZE;
use crate::protocol::{Codecs, RecordBatch};
use crate::types::Compression;

/// The maximum decrease of the estimated ratio after a batch that is smaller than expected.
const IMPROVING: f64 = 0.005;
/// The minimum increase of the estimated ratio after a batch that is larger than expected.
const DETERIORATING: f64 = 0.05;
/// A safety factor on estimated sizes, since the broker rejects a batch that is too large.
const MARGIN: f64 = 1.05;

/// Compresses the batches of one partition.
#[derive(Clone, Copy)]
pub(super) struct Compressor {
    codec: Compression,
    codecs: Codecs,
    /// The estimated ratio of compressed to uncompressed record bytes.
    ratio: f64,
}

impl Compressor {
    pub fn new(codec: Compression, codecs: Codecs) -> Compressor {
        Compressor {
            codec,
            codecs,
            ratio: 1.0,
        }
    }

    /// The estimated compressed size of a batch of `size` bytes.
    #[inline]
    pub fn expected(&self, size: u64) -> u64 {
        if self.codec == Compression::None {
            return size;
        }
        let records = size - HEADER_SIZE as u64;
        HEADER_SIZE as u64 + (records as f64 * self.ratio * MARGIN) as u64
    }

    /// Compresses a batch, and updates the estimated ratio.
    pub fn compress(&mut self, batch: RecordBatch) -> RecordBatch {
        let records = |batch: &RecordBatch| (batch.size() - HEADER_SIZE as u64) as f64;
        let before = records(&batch);
        let batch = batch.compressed(self.codec, self.codecs);
        let ratio = records(&batch) / before;
        self.ratio = match ratio > self.ratio {
            true => ratio.max(self.ratio + DETERIORATING),
            false => ratio.max(self.ratio - IMPROVING),
        };
        batch
    }

    pub fn decompress(&self, batch: &RecordBatch) -> RecordBatch {
        let plain = batch.decompressed(self.codecs);
        plain.expect("the producer can read the batches that it has built")
    }

    /// Resets the estimate to no compression, after a broker found a batch too large.
    pub fn was_too_large(&mut self) {
        self.ratio = self.ratio.max(1.0);
    }
}
