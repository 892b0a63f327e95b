//! Batch compression. The host supplies the codecs, because their libraries need an operating system and this crate is
//! `no_std`.

use alloc::vec::Vec;
use core::fmt;

use super::{ATTRIBUTES_AT, COMPRESSION, CorruptBatch, HEADER_SIZE, LOG_OVERHEAD, RecordBatch, seal};
use crate::types::Compression;

/// The maximum decompressed size of one batch's records, in bytes.
const MAX_DECOMPRESSED_BYTES: usize = 1 << 30;

/// The compression functions that the host supplies.
#[derive(Clone, Copy)]
pub struct Codecs {
    pub compress: fn(Compression, &[u8]) -> Vec<u8>,
    /// Returns `None` if the input is invalid, or if the output would exceed the given number of bytes.
    pub decompress: fn(Compression, &[u8], usize) -> Option<Vec<u8>>,
}

impl Codecs {
    /// No codecs: compressed records cannot be read, and compressing leaves a batch unchanged.
    pub const NONE: Codecs = Codecs {
        compress: |_, _| Vec::new(),
        decompress: |_, _, _| None,
    };
}

impl fmt::Debug for Codecs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Codecs")
    }
}

impl RecordBatch {
    /// Compresses the records. Returns the batch unchanged if it is already compressed or the codec is unavailable.
    pub fn compressed(self, codec: Compression, codecs: Codecs) -> RecordBatch {
        if codec == Compression::None || self.compression() != 0 {
            return self;
        }
        let records = (codecs.compress)(codec, &self.0[HEADER_SIZE..]);
        match records.is_empty() {
            true => self,
            false => self.with_records(codec, &records),
        }
    }

    /// A copy of the batch with its records decompressed.
    #[inline]
    pub fn decompressed(&self, codecs: Codecs) -> Result<RecordBatch, CorruptBatch> {
        self.decompressed_within(codecs, MAX_DECOMPRESSED_BYTES)
    }

    /// Like [`RecordBatch::decompressed`], but with a limit on the decompressed size, for untrusted senders.
    #[inline]
    pub fn decompressed_within(&self, codecs: Codecs, max_bytes: usize) -> Result<RecordBatch, CorruptBatch> {
        let unknown = CorruptBatch::Compressed(self.compression());
        let codec = Compression::of_number(self.compression()).ok_or(unknown)?;
        if codec == Compression::None {
            return Ok(self.clone());
        }
        let records = (codecs.decompress)(codec, &self.0[HEADER_SIZE..], max_bytes).ok_or(unknown)?;
        let plain = self.with_records(Compression::None, &records);
        plain.check_counts()?;
        Ok(plain)
    }

    fn with_records(&self, codec: Compression, records: &[u8]) -> RecordBatch {
        let mut bytes = Vec::with_capacity(HEADER_SIZE + records.len());
        bytes.extend_from_slice(&self.0[..HEADER_SIZE]);
        bytes.extend_from_slice(records);
        let length = (bytes.len() - LOG_OVERHEAD) as i32;
        let attributes = self.attributes() & !COMPRESSION | codec as i16;
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[ATTRIBUTES_AT..23].copy_from_slice(&attributes.to_be_bytes());
        seal(&mut bytes);
        RecordBatch(bytes.into())
    }
}
