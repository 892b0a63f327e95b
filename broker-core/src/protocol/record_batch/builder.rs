//! Writing a batch record by record.

use alloc::vec::Vec;

use super::{
    ATTRIBUTES_AT, CONTROL, HEADER_SIZE, Header, LOG_OVERHEAD, MAGIC_AT, RecordBatch, TRANSACTIONAL, seal,
    write_producer,
};
use crate::protocol::varint;
use crate::types::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// The minimum initial capacity of a batch, in bytes: enough for a few small records.
const MIN_CAPACITY: usize = 1024;

/// Builds one uncompressed batch, record by record, with offsets from 0.
///
/// ```
/// # use broker_core::protocol::BatchBuilder;
/// # use broker_core::types::Timestamp;
/// let mut builder = BatchBuilder::new();
/// builder.push(Timestamp(1_700_000_000_000), Some(b"key"), Some(b"value"), &[]);
/// let size = builder.size();
/// assert_eq!(builder.build().size(), size);
/// ```
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    /// A header of zeros, then the records so far.
    bytes: Vec<u8>,
    attributes: i16,
    count: i32,
    /// The first record's timestamp, which the timestamp deltas are relative to.
    base_timestamp: Timestamp,
    max_timestamp: Timestamp,
}

impl BatchBuilder {
    /// An empty batch. The producer fields are `NONE` until [`RecordBatch::with_producer`].
    pub fn new() -> BatchBuilder {
        BatchBuilder::with_attributes(0)
    }

    /// An empty control batch, for a quorum leader change record (KIP-595) or a transaction marker.
    pub fn control() -> BatchBuilder {
        BatchBuilder::with_attributes(CONTROL)
    }

    /// An empty batch with the given attributes. Only [`TRANSACTIONAL`] and [`CONTROL`] may be set.
    ///
    /// # Panics
    /// If any other bit is set.
    pub fn with_attributes(attributes: i16) -> BatchBuilder {
        assert!(
            attributes & !(TRANSACTIONAL | CONTROL) == 0,
            "attributes {attributes:#x} are not for a builder to set"
        );
        BatchBuilder::allocate(MIN_CAPACITY, attributes)
    }

    /// An empty batch that can hold `bytes` bytes without reallocating.
    pub fn with_capacity(bytes: usize) -> BatchBuilder {
        BatchBuilder::allocate(bytes.max(MIN_CAPACITY), 0)
    }

    fn allocate(capacity: usize, attributes: i16) -> BatchBuilder {
        let mut bytes = Vec::with_capacity(capacity);
        bytes.resize(HEADER_SIZE, 0);
        BatchBuilder {
            bytes,
            attributes,
            count: 0,
            base_timestamp: Timestamp::NONE,
            max_timestamp: Timestamp::NONE,
        }
    }

    pub fn push(&mut self, timestamp: Timestamp, key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) {
        if self.count == 0 {
            self.base_timestamp = timestamp;
        }
        self.max_timestamp = self.max_timestamp.max(timestamp);
        let timestamp_delta = timestamp.0.wrapping_sub(self.base_timestamp.0);
        let offset_delta = self.count;
        self.count = self
            .count
            .checked_add(1)
            .expect("a batch of i32::MAX records is too large anyway");

        write_record(&mut self.bytes, (timestamp_delta, offset_delta), key, value, headers);
    }

    /// The number of records.
    pub fn len(&self) -> usize {
        self.count as usize
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The size in bytes that the batch would have now.
    #[inline]
    pub fn size(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// An upper bound on the batch's size in bytes after adding this record.
    #[inline]
    pub fn size_with(&self, key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> u64 {
        // Record length, attributes, and both deltas at their longest.
        let deltas = 5 + 1 + 10 + 5;
        self.size() + (deltas + content_size(key, value, headers)) as u64
    }

    /// Finishes the batch, with no producer, base offset 0 and leader epoch `NONE`.
    ///
    /// # Panics
    /// If the batch is empty or larger than 2 GiB.
    pub fn build(self) -> RecordBatch {
        self.build_for(ProducerId::NONE, ProducerEpoch::NONE, Sequence::NONE)
    }

    /// Like [`BatchBuilder::build`], but sets the producer id, epoch and base sequence.
    pub(crate) fn build_for(self, id: ProducerId, epoch: ProducerEpoch, base_sequence: Sequence) -> RecordBatch {
        assert!(self.count > 0, "a batch has at least one record");
        let mut bytes = self.bytes;
        let length = i32::try_from(bytes.len() - LOG_OVERHEAD).expect("a batch is smaller than 2 GiB");
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[12..16].copy_from_slice(&LeaderEpoch::NONE.0.to_be_bytes());
        bytes[MAGIC_AT] = 2;
        bytes[ATTRIBUTES_AT..23].copy_from_slice(&self.attributes.to_be_bytes());
        bytes[23..27].copy_from_slice(&(self.count - 1).to_be_bytes());
        bytes[27..35].copy_from_slice(&self.base_timestamp.0.to_be_bytes());
        bytes[35..43].copy_from_slice(&self.max_timestamp.0.to_be_bytes());
        write_producer(&mut bytes, id, epoch, base_sequence);
        bytes[57..61].copy_from_slice(&self.count.to_be_bytes());
        seal(&mut bytes);
        RecordBatch(bytes.into())
    }
}

impl Default for BatchBuilder {
    fn default() -> BatchBuilder {
        BatchBuilder::new()
    }
}

/// Encodes a record. The timestamp and offset are deltas from the batch's base values.
pub(super) fn write_record(
    out: &mut Vec<u8>,
    (timestamp_delta, offset_delta): (i64, i32),
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: &[Header],
) {
    let length = 1
        + varint::size_of(timestamp_delta)
        + varint::size_of(i64::from(offset_delta))
        + content_size(key, value, headers);
    varint::write_varlong(out, length as i64);
    out.push(0); // Record attributes are unused so far.
    varint::write_varlong(out, timestamp_delta);
    varint::write_varint(out, offset_delta);
    write_field(out, key);
    write_field(out, value);
    varint::write_varlong(out, headers.len() as i64);
    for header in headers {
        write_field(out, Some(&header.key));
        write_field(out, header.value.as_deref());
    }
}

/// The encoded size of a record's key, value and headers.
#[inline]
fn content_size(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> usize {
    let headers_size: usize = headers
        .iter()
        .map(|header| field_size(Some(&header.key)) + field_size(header.value.as_deref()))
        .sum();
    field_size(key) + field_size(value) + varint::size_of(headers.len() as i64) + headers_size
}

fn field_size(field: Option<&[u8]>) -> usize {
    match field {
        Some(bytes) => varint::size_of(bytes.len() as i64) + bytes.len(),
        None => 1,
    }
}

#[inline(always)]
fn write_field(out: &mut Vec<u8>, field: Option<&[u8]>) {
    match field {
        Some(bytes) => {
            varint::write_varlong(out, bytes.len() as i64);
            out.extend_from_slice(bytes);
        }
        None => varint::write_varint(out, -1),
    }
}
