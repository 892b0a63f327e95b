//! Compressed records. The codecs come from the host: their libraries need an operating system, this crate does not.

use alloc::vec::Vec;
use core::fmt;

use super::{ATTRIBUTES_AT, COMPRESSION, CorruptBatch, HEADER_SIZE, LOG_OVERHEAD, RecordBatch, seal};
use crate::types::Compression;

/// The most bytes that the records of one batch may have once they are decompressed.
const MOST: usize = 1 << 30;

/// The codecs of the host.
#[derive(Clone, Copy)]
pub struct Codecs {
    /// Compresses bytes.
    pub compress: fn(Compression, &[u8]) -> Vec<u8>,
    /// Gives back what was compressed, if the bytes are that and it is not longer than the last number.
    pub decompress: fn(Compression, &[u8], usize) -> Option<Vec<u8>>,
}

impl Codecs {
    /// None: compressed records cannot be read, and records stay as they are.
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
    /// The same batch with its records compressed. It stays as it is if they are already, or if there is no such codec.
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

    /// The same batch with records that can be read.
    #[inline]
    pub fn decompressed(&self, codecs: Codecs) -> Result<RecordBatch, CorruptBatch> {
        self.decompressed_within(codecs, MOST)
    }

    /// The same, for a sender that is not trusted.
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
