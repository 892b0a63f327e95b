//! Records that are parsed once, and can then be read many times.

use alloc::vec::Vec;
use core::ops::Range;

use super::{CorruptBatch, Header, Record, RecordBatch, RecordView};
use crate::types::{Offset, Timestamp};

/// Parsed records of one batch, in order. Keys and values stay in the batch's buffer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Decoded {
    batch: RecordBatch,
    entries: Vec<Entry>,
}

/// A parsed record, with the location of its key and value in the batch.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Entry {
    offset: Offset,
    timestamp: Timestamp,
    key: Option<Span>,
    value: Option<Span>,
    headers: Vec<Header>,
}

/// A byte range within the batch. `u32` suffices because a batch is smaller than 2^31 bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Span {
    from: u32,
    to: u32,
}

impl Span {
    #[inline]
    fn of(part: &[u8], batch: &[u8]) -> Span {
        let from = part.as_ptr().addr() - batch.as_ptr().addr();
        Span {
            from: from as u32,
            to: (from + part.len()) as u32,
        }
    }

    #[inline]
    fn range(self) -> Range<usize> {
        self.from as usize..self.to as usize
    }
}

impl RecordBatch {
    /// Parses the records at or after offset `from`.
    pub fn decoded(&self, from: Offset) -> Result<Decoded, CorruptBatch> {
        if self.compression() != 0 {
            // Return before allocating, because the record count of a compressed batch has not been validated.
            return Err(CorruptBatch::Compressed(self.compression()));
        }
        let bytes = self.bytes();
        let mut entries = Vec::with_capacity(self.count() as usize);
        for view in self.views() {
            let view = view?;
            if view.offset >= from {
                entries.push(Entry {
                    offset: view.offset,
                    timestamp: view.timestamp,
                    key: view.key.map(|key| Span::of(key, bytes)),
                    value: view.value.map(|value| Span::of(value, bytes)),
                    headers: view.headers,
                });
            }
        }
        let batch = self.clone();
        Ok(Decoded { batch, entries })
    }
}

impl Decoded {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The offset after the last record.
    pub fn next_offset(&self) -> Option<Offset> {
        Some(self.entries.last()?.offset.next())
    }

    /// Removes and returns the first `count` records, or all of them if there are fewer.
    pub fn split_to(&mut self, count: usize) -> Decoded {
        let rest = self.entries.split_off(count.min(self.entries.len()));
        Decoded {
            batch: self.batch.clone(),
            entries: core::mem::replace(&mut self.entries, rest),
        }
    }

    /// Iterates over borrowed views of the records.
    pub fn views(&self) -> impl Iterator<Item = RecordView<'_>> {
        let bytes = self.batch.bytes();
        self.entries.iter().map(|entry| RecordView {
            offset: entry.offset,
            timestamp: entry.timestamp,
            key: entry.key.map(|key| &bytes[key.range()]),
            value: entry.value.map(|value| &bytes[value.range()]),
            headers: entry.headers.clone(),
        })
    }

    /// Converts into owned records that share the batch's buffer.
    pub fn into_records(self) -> impl Iterator<Item = Record> {
        let Decoded { batch, entries } = self;
        entries.into_iter().map(move |entry| Record {
            offset: entry.offset,
            timestamp: entry.timestamp,
            key: entry.key.map(|key| batch.bytes().slice(key.range())),
            value: entry.value.map(|value| batch.bytes().slice(value.range())),
            headers: entry.headers,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::BatchBuilder;
    use super::*;

    /// A header can claim two billion records and still have a valid CRC.
    #[test]
    fn compressed_records_get_no_memory_for_what_their_header_claims() {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(5), None, Some(b"value"), &[]);
        let mut bytes = builder.build().bytes().to_vec();
        bytes[22] = 1;
        bytes[23..27].copy_from_slice(&(i32::MAX - 1).to_be_bytes());
        bytes[57..61].copy_from_slice(&i32::MAX.to_be_bytes());
        super::super::seal(&mut bytes);
        let batch = RecordBatch::parse(&bytes.into()).expect("its header is possible");
        assert_eq!(batch.decoded(Offset(0)), Err(CorruptBatch::Compressed(1)));
    }

    #[test]
    fn what_is_decoded_is_what_the_batch_has() {
        let headers = [Header {
            key: "trace".into(),
            value: None,
        }];
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(5), Some(b"key"), Some(b"value"), &headers);
        builder.push(Timestamp(7), None, Some(b""), &[]);
        builder.push(Timestamp(6), Some(b"key"), None, &[]);
        let batch = builder.build();
        let records: Vec<Record> = batch.records().map(|record| record.expect("a record")).collect();
        for from in 0..=3 {
            let decoded = batch.decoded(Offset(from)).expect("it is whole");
            let views = decoded
                .views()
                .map(|view| (view.offset, view.key, view.value, view.headers));
            let expected = records[from as usize..].iter();
            let expected = expected.map(|record| {
                let (key, value) = (record.key.as_deref(), record.value.as_deref());
                (record.offset, key, value, record.headers.clone())
            });
            assert!(views.eq(expected), "{from}");
            for first in 0..=4 {
                let mut rest = decoded.clone();
                let taken = rest.split_to(first);
                assert_eq!(taken.len(), first.min(decoded.len()));
                let both = taken.into_records().chain(rest.into_records());
                assert_eq!(both.collect::<Vec<_>>(), records[from as usize..], "{from}, {first}");
            }
        }
    }
}
