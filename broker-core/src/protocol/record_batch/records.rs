//! Reading the records of a batch, without copying them.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{CorruptBatch, HEADER_SIZE, LOG_APPEND_TIME, RecordBatch};
use crate::protocol::varint::Reader;
use crate::types::{Offset, Timestamp};

/// A record whose key, value and headers share the batch's buffer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub offset: Offset,
    pub timestamp: Timestamp,
    pub key: Option<Bytes>,
    /// `None` for a tombstone.
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
}

/// A record whose key and value are borrowed from its batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordView<'a> {
    pub offset: Offset,
    pub timestamp: Timestamp,
    pub key: Option<&'a [u8]>,
    /// `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    pub headers: Vec<Header>,
}

#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Header {
    /// The header's key, in UTF-8.
    pub key: Bytes,
    /// The header's value, which may be null.
    pub value: Option<Bytes>,
}

impl RecordBatch {
    /// Whether a record of this uncompressed batch takes more than `limit` bytes, not counting its length field.
    pub(crate) fn has_record_above(&self, limit: u32) -> bool {
        let mut reader = Reader::new(&self.0[HEADER_SIZE..]);
        let mut bodies = core::iter::from_fn(|| {
            let length = usize::try_from(reader.varint()?).ok()?;
            reader.take(length)
        });
        self.size() > u64::from(limit) && bodies.any(|body| body.len() > limit as usize)
    }
}

/// An iterator over the records of a batch. The header fields that apply to all records are read once.
pub(super) struct Records<'a> {
    batch: &'a RecordBatch,
    reader: Reader<'a>,
    compression: i16,
    base_offset: Offset,
    last_delta: i64,
    base_timestamp: Timestamp,
    /// The timestamp of every record, if the leader set it.
    append_time: Option<Timestamp>,
    /// The number of records left, according to the header.
    left: i32,
    /// The smallest offset delta that the next record may have.
    next_delta: i64,
    ended: bool,
}

impl Records<'_> {
    #[inline]
    pub(super) fn new(batch: &RecordBatch) -> Records<'_> {
        Records {
            batch,
            reader: Reader::new(&batch.0[HEADER_SIZE..]),
            compression: batch.compression(),
            base_offset: batch.base_offset(),
            last_delta: i64::from(batch.last_offset_delta()),
            base_timestamp: batch.base_timestamp(),
            append_time: (batch.attributes() & LOG_APPEND_TIME != 0).then(|| batch.max_timestamp()),
            left: batch.count(),
            next_delta: 0,
            ended: false,
        }
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<RecordView<'a>, CorruptBatch>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        if self.compression != 0 {
            self.ended = true;
            return Some(Err(CorruptBatch::Compressed(self.compression)));
        }
        if self.left == 0 {
            self.ended = true;
            return (self.reader.left() > 0).then_some(Err(CorruptBatch::Records));
        }
        self.left -= 1;
        match self.record() {
            Some(record) => Some(Ok(record)),
            None => {
                self.ended = true;
                Some(Err(CorruptBatch::Records))
            }
        }
    }
}

impl<'a> Records<'a> {
    #[inline(always)]
    fn record(&mut self) -> Option<RecordView<'a>> {
        let length = usize::try_from(self.reader.varint()?).ok()?;
        let mut reader = Reader::new(self.reader.take(length)?);
        let _attributes = reader.byte()?;
        let timestamp_delta = reader.varlong()?;
        let delta = i64::from(reader.varint()?);
        if delta < self.next_delta || delta > self.last_delta {
            return None;
        }
        self.next_delta = delta + 1;
        let key = field(&mut reader)?;
        let value = field(&mut reader)?;
        let headers = match usize::try_from(reader.varint()?).ok()? {
            0 if reader.left() == 0 => Vec::new(),
            count => headers(self.batch, reader, count)?,
        };
        let create_time = Timestamp(self.base_timestamp.0.wrapping_add(timestamp_delta));
        Some(RecordView {
            offset: self.base_offset.plus(delta),
            timestamp: self.append_time.unwrap_or(create_time),
            key,
            value,
            headers,
        })
    }
}

/// Parses the `count` headers at the end of a record. `None` if they are malformed or bytes are left over.
fn headers(batch: &RecordBatch, mut reader: Reader<'_>, count: usize) -> Option<Vec<Header>> {
    // A header takes at least two bytes. Reject an impossible count before allocating for it.
    if count > reader.left() / 2 {
        return None;
    }
    let mut headers = Vec::with_capacity(count);
    for _ in 0..count {
        headers.push(Header {
            key: batch.0.slice_ref(field(&mut reader)??),
            value: field(&mut reader)?.map(|value| batch.0.slice_ref(value)),
        });
    }
    (reader.left() == 0).then_some(headers)
}

/// Reads a length-prefixed field. Returns `Some(None)` for a null field (length -1), and `None` for malformed input.
#[inline(always)]
fn field<'a>(reader: &mut Reader<'a>) -> Option<Option<&'a [u8]>> {
    let length = reader.varint()?;
    if length == -1 {
        return Some(None);
    }
    let length = usize::try_from(length).ok()?;
    reader.take(length).map(Some)
}
