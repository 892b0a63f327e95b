//! Records that are read from their batch once, whoever looks at them later.

use alloc::vec::Vec;
use core::ops::Range;

use super::{CorruptBatch, Header, Record, RecordBatch, RecordView};
use crate::types::{Offset, Timestamp};

/// Some records of a batch, in order, where they lie in it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Decoded {
    batch: RecordBatch,
    places: Vec<Place>,
}

/// Where a record lies.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Place {
    offset: Offset,
    timestamp: Timestamp,
    key: Option<Span>,
    value: Option<Span>,
    headers: Vec<Header>,
}

/// Bytes of the batch: a batch has fewer than 2^31.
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
    /// Its records from this offset on.
    pub fn decoded(&self, from: Offset) -> Result<Decoded, CorruptBatch> {
        if self.compression() != 0 {
            // How many there are is not checked: no memory is reserved for what the header claims.
            return Err(CorruptBatch::Compressed(self.compression()));
        }
        let bytes = self.bytes();
        let mut places = Vec::with_capacity(self.count() as usize);
        for view in self.views() {
            let view = view?;
            if view.offset >= from {
                places.push(Place {
                    offset: view.offset,
                    timestamp: view.timestamp,
                    key: view.key.map(|key| Span::of(key, bytes)),
                    value: view.value.map(|value| Span::of(value, bytes)),
                    headers: view.headers,
                });
            }
        }
        let batch = self.clone();
        Ok(Decoded { batch, places })
    }
}

impl Decoded {
    /// How many there are.
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// The offset after the last of them.
    pub fn next_offset(&self) -> Option<Offset> {
        Some(self.places.last()?.offset.next())
    }

    /// Takes the first `count` of them out, or all.
    pub fn split_to(&mut self, count: usize) -> Decoded {
        let rest = self.places.split_off(count.min(self.places.len()));
        Decoded {
            batch: self.batch.clone(),
            places: core::mem::replace(&mut self.places, rest),
        }
    }

    /// Each of them, to look at.
    pub fn views(&self) -> impl Iterator<Item = RecordView<'_>> {
        let bytes = self.batch.bytes();
        self.places.iter().map(|place| RecordView {
            offset: place.offset,
            timestamp: place.timestamp,
            key: place.key.map(|key| &bytes[key.range()]),
            value: place.value.map(|value| &bytes[value.range()]),
            headers: place.headers.clone(),
        })
    }

    /// Each of them, with handles on the batch.
    pub fn into_records(self) -> impl Iterator<Item = Record> {
        let Decoded { batch, places } = self;
        places.into_iter().map(move |place| Record {
            offset: place.offset,
            timestamp: place.timestamp,
            key: place.key.map(|key| batch.bytes().slice(key.range())),
            value: place.value.map(|value| batch.bytes().slice(value.range())),
            headers: place.headers,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::BatchBuilder;
    use super::*;

    /// The header may claim two thousand million records, and its CRC be right.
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
