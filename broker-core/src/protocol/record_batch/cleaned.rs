//! Batches after compaction: the surviving records at their offsets, or an empty placeholder.

use alloc::vec::Vec;
use core::ops::Range;

use super::builder::write_record;
use super::{
    ATTRIBUTES_AT, CorruptBatch, HEADER_SIZE, LOG_OVERHEAD, MAGIC_AT, Record, RecordBatch, RecordView, seal,
    write_producer,
};
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, TimestampType};

/// Attribute bit 6: the base timestamp is the delete horizon, from which the cleaner may remove tombstones (KIP-534).
const DELETE_HORIZON: i16 = 0x40;

impl RecordBatch {
    /// The time from which the batch's tombstones may be removed, if the cleaner has set one (KIP-534).
    pub fn delete_horizon(&self) -> Option<Timestamp> {
        (self.attributes() & DELETE_HORIZON != 0).then(|| self.base_timestamp())
    }

    /// A copy with only the records that `keep` accepts, and with `delete_horizon` if given. Offsets, timestamps,
    /// epochs and sequence numbers are preserved. The batch must not be compressed.
    pub fn retained(
        &self,
        delete_horizon: Option<Timestamp>,
        mut keep: impl FnMut(&RecordView<'_>) -> bool,
    ) -> Result<RecordBatch, CorruptBatch> {
        let base_timestamp = delete_horizon.unwrap_or(self.base_timestamp());
        let mut bytes = self.0[..HEADER_SIZE].to_vec();
        let mut count = 0;
        let mut max_timestamp = None;
        for record in self.views() {
            let record = record?;
            if keep(&record) {
                count += 1;
                max_timestamp = max_timestamp.max(Some(record.timestamp));
                let timestamp_delta = record.timestamp.0.wrapping_sub(base_timestamp.0);
                let offset_delta = (record.offset.0 - self.base_offset().0) as i32;
                let deltas = (timestamp_delta, offset_delta);
                write_record(&mut bytes, deltas, record.key, record.value, &record.headers);
            }
        }
        if let Some(max_timestamp) = max_timestamp.filter(|_| self.timestamp_type() == TimestampType::CreateTime) {
            bytes[35..43].copy_from_slice(&max_timestamp.0.to_be_bytes());
        }
        if delete_horizon.is_some() {
            let attributes = self.attributes() | DELETE_HORIZON;
            bytes[ATTRIBUTES_AT..23].copy_from_slice(&attributes.to_be_bytes());
            bytes[27..35].copy_from_slice(&base_timestamp.0.to_be_bytes());
        }
        Ok(RecordBatch::finished(bytes, count))
    }

    /// A batch with this header and the given records, whose offsets must ascend within the batch's range. The batch
    /// must not be compressed.
    pub fn rewritten(&self, records: &[Record]) -> RecordBatch {
        let mut bytes = self.0[..HEADER_SIZE].to_vec();
        for record in records {
            let timestamp_delta = record.timestamp.0.wrapping_sub(self.base_timestamp().0);
            let deltas = (timestamp_delta, (record.offset.0 - self.base_offset().0) as i32);
            write_record(
                &mut bytes,
                deltas,
                record.key.as_deref(),
                record.value.as_deref(),
                &record.headers,
            );
        }
        RecordBatch::finished(bytes, records.len() as i32)
    }

    /// An empty batch that stands in for removed records. It covers at most `i32::MAX` offsets of one leader epoch.
    pub fn placeholder(offsets: Range<Offset>, epoch: LeaderEpoch, max_timestamp: Timestamp) -> RecordBatch {
        let mut bytes = alloc::vec![0; HEADER_SIZE];
        let last_delta = i32::try_from(offsets.end.0 - offsets.start.0 - 1).expect("the range fits into a batch");
        bytes[0..8].copy_from_slice(&offsets.start.0.to_be_bytes());
        bytes[12..16].copy_from_slice(&epoch.0.to_be_bytes());
        bytes[MAGIC_AT] = 2;
        bytes[23..27].copy_from_slice(&last_delta.to_be_bytes());
        bytes[27..35].copy_from_slice(&Timestamp::NONE.0.to_be_bytes());
        bytes[35..43].copy_from_slice(&max_timestamp.0.to_be_bytes());
        write_producer(&mut bytes, ProducerId::NONE, ProducerEpoch::NONE, Sequence::NONE);
        RecordBatch::finished(bytes, 0)
    }

    /// Whether the batch only stands in for removed records, and carries no producer state.
    pub fn is_placeholder(&self) -> bool {
        self.count() == 0 && self.producer_id() == ProducerId::NONE && !self.is_control()
    }

    /// Merges two adjacent placeholders, if they have the same leader epoch and their offsets fit into one batch.
    pub fn joined(&self, next: &RecordBatch) -> Option<RecordBatch> {
        let fits = i32::try_from(next.next_offset().0 - self.base_offset().0).is_ok();
        let are_alike = self.is_placeholder() && next.is_placeholder() && self.leader_epoch() == next.leader_epoch();
        (fits && are_alike && self.next_offset() == next.base_offset()).then(|| {
            let max_timestamp = self.max_timestamp().max(next.max_timestamp());
            RecordBatch::placeholder(
                self.base_offset()..next.next_offset(),
                self.leader_epoch(),
                max_timestamp,
            )
        })
    }

    /// The part of this placeholder that starts at `from`, to append to a log whose end offset is `from`. `None` unless
    /// the batch is a placeholder and `from` is strictly inside it.
    #[inline]
    pub fn beginning_at(&self, from: Offset) -> Option<RecordBatch> {
        let is_within = self.base_offset() < from && from < self.next_offset();
        (is_within && self.is_placeholder())
            .then(|| RecordBatch::placeholder(from..self.next_offset(), self.leader_epoch(), self.max_timestamp()))
    }

    /// Completes a header and its records by writing the length, record count and CRC.
    fn finished(mut bytes: Vec<u8>, count: i32) -> RecordBatch {
        let length = i32::try_from(bytes.len() - LOG_OVERHEAD).expect("a batch is smaller than 2 GiB");
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[57..61].copy_from_slice(&count.to_be_bytes());
        seal(&mut bytes);
        RecordBatch(bytes.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{BatchBuilder, Header};

    fn batch() -> RecordBatch {
        let mut builder = BatchBuilder::new();
        let header = Header {
            key: "h".into(),
            value: Some("1".into()),
        };
        builder.push(Timestamp(1_000), Some(b"a"), Some(b"1"), &[]);
        builder.push(Timestamp(3_000), Some(b"b"), None, &[]);
        builder.push(Timestamp(2_000), Some(b"c"), Some(b"3"), &[header]);
        builder
            .build()
            .with_producer(ProducerId(7), ProducerEpoch(1), Sequence(40))
            .stamped(Offset(10), LeaderEpoch(5))
    }

    fn records(batch: &RecordBatch) -> Vec<Record> {
        batch.records().collect::<Result<_, _>>().expect("well formed")
    }

    #[test]
    fn what_stays_is_where_it_was() {
        let batch = batch();
        let all = records(&batch);
        for (row, horizon, kept) in [
            ("all", None, &[0, 1, 2][..]),
            ("the ends", None, &[0, 2]),
            ("one", Some(Timestamp(90_000)), &[1]),
            ("none", Some(Timestamp(90_000)), &[]),
        ] {
            let is_kept = |record: &RecordView<'_>| kept.contains(&(record.offset.0 - 10));
            let cleaned = batch.retained(horizon, is_kept).expect("well formed");
            let cleaned = RecordBatch::parse(cleaned.bytes()).expect("its checksum is right");
            let expected: Vec<Record> = kept.iter().map(|index| all[*index as usize].clone()).collect();
            assert_eq!(records(&cleaned), expected, "{row}");
            assert_eq!(cleaned.delete_horizon(), horizon, "{row}");
            let frame = |batch: &RecordBatch| {
                let numbers = (batch.producer_id(), batch.producer_epoch(), batch.base_sequence());
                (batch.base_offset(), batch.last_offset(), batch.leader_epoch(), numbers)
            };
            assert_eq!(frame(&cleaned), frame(&batch), "{row}");
        }
    }

    #[test]
    fn placeholders_join_within_an_epoch() {
        let placeholder =
            |from, to, epoch| RecordBatch::placeholder(Offset(from)..Offset(to), LeaderEpoch(epoch), Timestamp(9));
        let one = placeholder(3, 5, 1);
        assert!(one.is_placeholder() && !batch().is_placeholder());
        assert_eq!(one.joined(&placeholder(5, 9, 1)), Some(placeholder(3, 9, 1)));
        assert_eq!(one.joined(&placeholder(5, 9, 2)), None, "another epoch");
        assert_eq!(one.joined(&placeholder(6, 9, 1)), None, "a gap");
        assert_eq!(
            one.joined(&placeholder(5, i64::from(i32::MAX) + 4, 1)),
            None,
            "too many offsets"
        );
        assert_eq!(placeholder(3, 9, 1).beginning_at(Offset(5)), Some(placeholder(5, 9, 1)));
        assert_eq!(placeholder(3, 9, 1).beginning_at(Offset(3)), None, "it begins there");
        assert_eq!(batch().beginning_at(Offset(11)), None, "records are not cut");
    }
}
