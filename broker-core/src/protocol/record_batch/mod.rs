//! RecordBatch v2: Kafka's record format on the wire and in segment files (KIP-98; `DefaultRecordBatch.java`).
//!
//! A [`RecordBatch`] is a validated handle to shared bytes: cloning copies nothing, and fields are read in place. The
//! CRC does not cover the base offset and leader epoch, so a leader can set them without recomputing it.
//!
//! Bytes of a batch, big-endian: base offset 0..8 · length of the rest 8..12 · leader epoch 12..16 · magic 16 ·
//! CRC-32C 17..21 · attributes 21..23 · last offset delta 23..27 · base timestamp 27..35 · max timestamp 35..43 ·
//! producer id 43..51 · producer epoch 51..53 · base sequence 53..57 · record count 57..61 · records.

mod builder;
mod cleaned;
mod compacted;
mod compression;
mod decoded;
mod marker;
mod records;

use core::fmt;
use core::hash::{Hash, Hasher};

use bytes::{Bytes, BytesMut};

use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, TimestampType};

pub use builder::BatchBuilder;
pub use compacted::Compacted;
pub use compression::Codecs;
pub use decoded::Decoded;
pub use marker::EndTxnMarker;
use records::Records;
pub use records::{Header, Record, RecordView};

/// The number of bytes before the first record of a batch.
pub const HEADER_SIZE: usize = 61;
/// The size of the base offset and length fields, which the batch length does not count.
pub const LOG_OVERHEAD: usize = 12;

/// Attribute bits 0 to 2: the codec of the records, 0 for none.
pub const COMPRESSION: i16 = 0x07;
/// Attribute bit 3: all records have the batch's max timestamp, which the leader set on append.
pub const LOG_APPEND_TIME: i16 = 0x08;
/// Attribute bit 4: the records belong to a transaction.
pub const TRANSACTIONAL: i16 = 0x10;
/// Attribute bit 5: a control batch, whose single record is hidden from applications.
pub const CONTROL: i16 = 0x20;

const MAGIC_AT: usize = 16;
const CRC_AT: usize = 17;
const ATTRIBUTES_AT: usize = 21;
/// The smallest length field of any format that Kafka ever had (message format 0).
const SMALLEST_LENGTH: i32 = 14;
/// The minimum size of a record: one byte each for length, attributes, two deltas, null key, null value and header
/// count.
const SMALLEST_RECORD: usize = 7;

/// A well-formed batch that was either parsed with a verified CRC or built here.
#[derive(Clone, PartialEq, Eq)]
pub struct RecordBatch(Bytes);

/// The reason why bytes are not a valid record batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CorruptBatch {
    /// Fewer bytes remain than the length field requires. At the end of a file, this is a torn write.
    #[error("truncated: {have} of {need} bytes")]
    Truncated { have: usize, need: usize },
    /// The length field is impossible.
    #[error("impossible length {0}")]
    Length(i32),
    /// The magic byte is not 2.
    #[error("magic {0} is not 2")]
    Magic(i8),
    /// The CRC-32C of the content differs from the one in the header.
    #[error("crc {actual:#010x} instead of {expected:#010x}")]
    Crc {
        /// The CRC in the header.
        expected: u32,
        /// The CRC computed from the content.
        actual: u32,
    },
    /// The offsets are out of range, or the record count exceeds the number of offsets that the batch spans.
    #[error("impossible offsets or record count")]
    Offsets,
    /// The records are compressed, so they cannot be read directly. Use [`RecordBatch::decompressed`].
    #[error("compressed with codec {0}")]
    Compressed(i16),
    /// The records do not match the length and count in the header.
    #[error("malformed records")]
    Records,
}

impl RecordBatch {
    /// Parses the first batch of `bytes` without copying, and validates its length, magic, CRC, offsets and record
    /// count. The records themselves are validated by [`RecordBatch::records`].
    pub fn parse(bytes: &Bytes) -> Result<RecordBatch, CorruptBatch> {
        let batch = RecordBatch::framed(bytes)?;
        let (expected, actual) = (batch.crc(), batch.actual_crc());
        if expected != actual {
            return Err(CorruptBatch::Crc { expected, actual });
        }
        batch.check_counts()?;
        Ok(batch)
    }

    /// Like [`RecordBatch::parse`], but does not verify the CRC.
    pub(crate) fn parse_unverified(bytes: &Bytes) -> Result<RecordBatch, CorruptBatch> {
        let batch = RecordBatch::framed(bytes)?;
        batch.check_counts()?;
        Ok(batch)
    }

    /// Whether the CRC in the header matches the content. Brokers serve batches from disk without verifying it.
    #[inline]
    pub fn is_intact(&self) -> bool {
        self.crc() == self.actual_crc()
    }

    #[inline]
    fn actual_crc(&self) -> u32 {
        crc32c::crc32c(&self.0[ATTRIBUTES_AT..])
    }

    /// Slices the first batch out of `bytes`, checking only its length and magic.
    fn framed(bytes: &Bytes) -> Result<RecordBatch, CorruptBatch> {
        let have = bytes.len();
        if have < LOG_OVERHEAD {
            return Err(CorruptBatch::Truncated {
                have,
                need: HEADER_SIZE,
            });
        }
        let length = i32::from_be_bytes(field(bytes, 8));
        if length < SMALLEST_LENGTH {
            return Err(CorruptBatch::Length(length));
        }
        let need = LOG_OVERHEAD + length as usize;
        // Older formats have the magic byte at the same position, and may be shorter.
        if let Some(magic) = bytes.get(MAGIC_AT)
            && *magic != 2
        {
            return Err(CorruptBatch::Magic(*magic as i8));
        }
        if need < HEADER_SIZE {
            return Err(CorruptBatch::Length(length));
        }
        if have < need {
            return Err(CorruptBatch::Truncated { have, need });
        }
        Ok(RecordBatch(bytes.slice(..need)))
    }

    /// Checks the offsets and the record count, so that arithmetic in other methods cannot overflow. Compaction may
    /// leave fewer records than offsets, or even none, but never more.
    fn check_counts(&self) -> Result<(), CorruptBatch> {
        let (base, delta, count) = (self.base_offset().0, self.last_offset_delta(), self.count());
        let in_range = base >= 0 && base.checked_add(i64::from(delta) + 1).is_some();
        if !in_range || delta < 0 || count < 0 || i64::from(count) > i64::from(delta) + 1 {
            return Err(CorruptBatch::Offsets);
        }
        let records_size = self.0.len() - HEADER_SIZE;
        if self.compression() == 0 && count as usize > records_size / SMALLEST_RECORD {
            return Err(CorruptBatch::Records);
        }
        Ok(())
    }

    /// A copy that keeps no larger buffer alive, such as the segment that it was read from.
    pub fn detached(&self) -> RecordBatch {
        RecordBatch(Bytes::copy_from_slice(&self.0))
    }

    /// A copy with the base offset and leader epoch that the leader assigns. The CRC stays valid.
    ///
    /// # Panics
    /// When the offsets would be negative or too large.
    pub fn stamped(&self, base_offset: Offset, leader_epoch: LeaderEpoch) -> RecordBatch {
        let mut bytes = self.0.to_vec();
        bytes[0..8].copy_from_slice(&base_offset.0.to_be_bytes());
        bytes[12..16].copy_from_slice(&leader_epoch.0.to_be_bytes());
        let stamped = RecordBatch(bytes.into());
        assert!(
            stamped.check_counts().is_ok(),
            "offset {base_offset} cannot begin a batch of {} records",
            self.count()
        );
        stamped
    }

    /// Sets the timestamp type (`message.timestamp.type`) and the max timestamp in the header. With `LogAppendTime`,
    /// the max timestamp applies to every record.
    pub fn with_timestamps(mut self, timestamp_type: TimestampType, largest: Timestamp) -> RecordBatch {
        let attributes = match timestamp_type {
            TimestampType::CreateTime => self.attributes() & !LOG_APPEND_TIME,
            TimestampType::LogAppendTime => self.attributes() | LOG_APPEND_TIME,
        };
        self.change(|bytes| {
            bytes[ATTRIBUTES_AT..23].copy_from_slice(&attributes.to_be_bytes());
            bytes[35..43].copy_from_slice(&largest.0.to_be_bytes());
        });
        self
    }

    /// Returns the batch with the given producer id, epoch and base sequence.
    pub fn with_producer(mut self, id: ProducerId, epoch: ProducerEpoch, base_sequence: Sequence) -> RecordBatch {
        self.set_producer(id, epoch, base_sequence);
        self
    }

    /// Sets the producer id, epoch and base sequence, and updates the CRC. Copies the bytes only if they are shared.
    pub fn set_producer(&mut self, id: ProducerId, epoch: ProducerEpoch, base_sequence: Sequence) {
        self.change(|bytes| write_producer(bytes, id, epoch, base_sequence));
    }

    /// Applies `change` to the bytes, then recomputes the CRC.
    fn change(&mut self, change: impl FnOnce(&mut [u8])) {
        let bytes = core::mem::take(&mut self.0);
        let mut bytes = bytes
            .try_into_mut()
            .unwrap_or_else(|shared| BytesMut::from(&shared[..]));
        change(&mut bytes);
        seal(&mut bytes);
        self.0 = bytes.freeze();
    }

    /// The encoded batch, as sent on the wire and stored in segment files.
    #[inline]
    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// The size in bytes.
    #[inline]
    pub fn size(&self) -> u64 {
        self.0.len() as u64
    }

    #[inline]
    pub fn base_offset(&self) -> Offset {
        Offset(i64::from_be_bytes(self.field(0)))
    }

    #[inline]
    pub fn last_offset(&self) -> Offset {
        self.base_offset().plus(i64::from(self.last_offset_delta()))
    }

    /// The last offset minus the base offset.
    #[inline]
    pub fn last_offset_delta(&self) -> i32 {
        i32::from_be_bytes(self.field(23))
    }

    /// The offset after the last record.
    #[inline]
    pub fn next_offset(&self) -> Offset {
        self.last_offset().next()
    }

    /// The epoch of the leader that appended the batch.
    #[inline]
    pub fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(i32::from_be_bytes(self.field(12)))
    }

    /// The CRC-32C stored in the header. It covers everything after the CRC field, so it identifies the content.
    #[inline]
    pub fn crc(&self) -> u32 {
        u32::from_be_bytes(self.field(CRC_AT))
    }

    /// True for control batches (transaction markers, quorum leader changes).
    #[inline]
    pub fn is_control(&self) -> bool {
        self.attributes() & CONTROL != 0
    }

    #[inline]
    pub fn is_transactional(&self) -> bool {
        self.attributes() & TRANSACTIONAL != 0
    }

    #[inline]
    pub fn attributes(&self) -> i16 {
        i16::from_be_bytes(self.field(ATTRIBUTES_AT))
    }

    /// Whether the producer or the broker set the records' timestamps.
    #[inline]
    pub fn timestamp_type(&self) -> TimestampType {
        match self.attributes() & LOG_APPEND_TIME {
            0 => TimestampType::CreateTime,
            _ => TimestampType::LogAppendTime,
        }
    }

    /// The compression codec's id, or 0 for none.
    #[inline]
    pub fn compression(&self) -> i16 {
        self.attributes() & COMPRESSION
    }

    /// The timestamp that the records' timestamp deltas are relative to.
    #[inline]
    pub fn base_timestamp(&self) -> Timestamp {
        Timestamp(i64::from_be_bytes(self.field(27)))
    }

    #[inline]
    pub fn max_timestamp(&self) -> Timestamp {
        Timestamp(i64::from_be_bytes(self.field(35)))
    }

    /// The id of the idempotent producer, or `NONE`.
    #[inline]
    pub fn producer_id(&self) -> ProducerId {
        ProducerId(i64::from_be_bytes(self.field(43)))
    }

    /// The producer's epoch, or `NONE`.
    #[inline]
    pub fn producer_epoch(&self) -> ProducerEpoch {
        ProducerEpoch(i16::from_be_bytes(self.field(51)))
    }

    /// The sequence number of the first record, or `NONE`.
    #[inline]
    pub fn base_sequence(&self) -> Sequence {
        Sequence(i32::from_be_bytes(self.field(53)))
    }

    /// The sequence number of the last record, or `NONE`.
    pub fn last_sequence(&self) -> Sequence {
        match self.base_sequence() {
            Sequence::NONE => Sequence::NONE,
            base => base.plus(self.last_offset_delta()),
        }
    }

    /// The number of records.
    #[inline]
    pub fn count(&self) -> i32 {
        i32::from_be_bytes(self.field(57))
    }

    /// Iterates over the records. Ends with an error at the first malformed record, or immediately if the batch is
    /// compressed.
    pub fn records(&self) -> impl Iterator<Item = Result<Record, CorruptBatch>> + '_ {
        self.views().map(|view| {
            let view = view?;
            Ok(Record {
                offset: view.offset,
                timestamp: view.timestamp,
                key: view.key.map(|key| self.0.slice_ref(key)),
                value: view.value.map(|value| self.0.slice_ref(value)),
                headers: view.headers,
            })
        })
    }

    /// Like [`RecordBatch::records`], but borrows keys and values instead of creating `Bytes` handles.
    #[inline]
    pub fn views(&self) -> impl Iterator<Item = Result<RecordView<'_>, CorruptBatch>> {
        Records::new(self)
    }

    #[inline(always)]
    fn field<const N: usize>(&self, at: usize) -> [u8; N] {
        field(&self.0, at)
    }
}

fn write_producer(bytes: &mut [u8], id: ProducerId, epoch: ProducerEpoch, base_sequence: Sequence) {
    bytes[43..51].copy_from_slice(&id.0.to_be_bytes());
    bytes[51..53].copy_from_slice(&epoch.0.to_be_bytes());
    bytes[53..57].copy_from_slice(&base_sequence.0.to_be_bytes());
}

/// Sets the CRC of a batch whose other bytes are final.
#[inline]
fn seal(bytes: &mut [u8]) {
    let crc = crc32c::crc32c(&bytes[ATTRIBUTES_AT..]);
    bytes[CRC_AT..ATTRIBUTES_AT].copy_from_slice(&crc.to_be_bytes());
}

#[inline(always)]
fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    *bytes[at..].first_chunk().expect("a batch has a whole header")
}

impl Hash for RecordBatch {
    /// Hashes only the base offset, leader epoch, CRC and size, which identify the content.
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.base_offset().hash(state);
        self.leader_epoch().hash(state);
        self.crc().hash(state);
        self.size().hash(state);
    }
}

impl fmt::Debug for RecordBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "[{}..={} epoch {} crc {:08x}]",
            self.base_offset(),
            self.last_offset(),
            self.leader_epoch(),
            self.crc()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected bytes come from Kafka 4.1.1's own builder. The record format suite has more cases.
    #[test]
    fn bytes_of_kafka() {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(1_700_000_000_000), Some(b"key"), Some(b"value"), &[]);
        let batch = builder.build().stamped(Offset(42), LeaderEpoch(7));
        let expected: &[u8] = &[
            0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x2a, 0x00, 0x00, 0x00, 0x40, 0x00, 0x00, 0x00, 0x07, 0x02, 0xdb,
            0x5e, 0x9c, 0xdd, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x8b, 0xcf, 0xe5, 0x68, 0x00, 0x00,
            0x00, 0x01, 0x8b, 0xcf, 0xe5, 0x68, 0x00, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
            0xff, 0xff, 0xff, 0x00, 0x00, 0x00, 0x01, 0x1c, 0x00, 0x00, 0x00, 0x06, 0x6b, 0x65, 0x79, 0x0a, 0x76, 0x61,
            0x6c, 0x75, 0x65, 0x00,
        ];
        assert_eq!(batch.bytes(), expected);
        assert_eq!(RecordBatch::parse(batch.bytes()), Ok(batch.clone()));
        let record = batch.records().next().expect("one record").expect("well formed");
        assert_eq!(record.offset, Offset(42));
        assert_eq!(record.value.as_deref(), Some(b"value".as_slice()));
        // The value shares the batch's buffer instead of being copied.
        assert!(
            batch
                .bytes()
                .as_ptr_range()
                .contains(&record.value.expect("it has one").as_ptr())
        );
    }
}
