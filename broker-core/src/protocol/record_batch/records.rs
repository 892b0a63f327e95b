//! Reading the records of a batch, without copying them.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{CorruptBatch, HEADER_SIZE, LOG_APPEND_TIME, RecordBatch};
use crate::protocol::varint::Reader;
use crate::types::{Offset, Timestamp};

/// One record, its key, value and header values shared with the batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    /// Its offset in the partition.
    pub offset: Offset,
    /// Its timestamp.
    pub timestamp: Timestamp,
    /// Its key, if it has one.
    pub key: Option<Bytes>,
    /// Its value; `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Its headers in order.
    pub headers: Vec<Header>,
}

/// One record where it lies in its batch, for who only looks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordView<'a> {
    /// Its offset in the partition.
    pub offset: Offset,
    /// Its timestamp.
    pub timestamp: Timestamp,
    /// Its key, if it has one.
    pub key: Option<&'a [u8]>,
    /// Its value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// Its headers in order.
    pub headers: Vec<Header>,
}

/// A header of a record.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Header {
    /// Its key, UTF-8.
    pub key: Bytes,
    /// Its value.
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

/// Walks through the records of a batch. What its header says of all of them is read once.
pub(super) struct Records<'a> {
    batch: &'a RecordBatch,
    reader: Reader<'a>,
    compression: i16,
    base_offset: Offset,
    last_delta: i64,
    base_timestamp: Timestamp,
    /// The timestamp of every record, if the leader set it.
    append_time: Option<Timestamp>,
    /// How many records are still to come, as the header says.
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

/// So many headers, with which a record ends.
fn headers(batch: &RecordBatch, mut reader: Reader<'_>, count: usize) -> Option<Vec<Header>> {
    // Each takes two bytes or more: a count that cannot be true must not reserve memory.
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

/// A length and as many bytes; length -1 means that there is no field.
#[inline(always)]
fn field<'a>(reader: &mut Reader<'a>) -> Option<Option<&'a [u8]>> {
    let length = reader.varint()?;
    if length == -1 {
        return Some(None);
    }
    let length = usize::try_from(length).ok()?;
    reader.take(length).map(Some)
}
