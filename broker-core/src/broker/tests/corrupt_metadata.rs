//! Fetched metadata whose CRC is right and whose records are not.

use super::*;
use crate::controller::records::MetadataRecord;
use crate::protocol::{BatchBuilder, FetchPartitionResponse, FetchResponse, RecordBatch};
use crate::types::{Timestamp, TopicId};

#[test]
fn a_node_halts_over_committed_metadata_that_it_cannot_apply() {
    let impossible = MetadataRecord::RemoveTopic { id: TopicId(77) }.encode();
    for (batch, expected) in [
        (unreadable(), "unreadable records"),
        (batch_of(b"no metadata record"), "the metadata log"),
        (batch_of(&impossible), "an unknown topic"),
    ] {
        let mut cluster = Cluster::new(Quirks::default());
        cluster.pass(5 * SECOND);
        cluster.forger = Some(Box::new(move |request| {
            let Request::Fetch(fetch) = request else { return None };
            let wanted = fetch.partitions.first()?;
            let answer = FetchPartitionResponse {
                high_watermark: wanted.fetch_offset.plus(1),
                records: [batch.clone().stamped(wanted.fetch_offset, wanted.current_leader_epoch?)].into(),
                ..FetchPartitionResponse::error(wanted.partition, ErrorCode::None)
            };
            Some(FetchResponse::of_all([answer].into()).into())
        }));
        cluster.pass(SECOND);
        let is_expected = |halt: &&HaltReason| matches!(halt, HaltReason::CorruptState(why) if why.contains(expected));
        assert_eq!(
            cluster.halts.iter().filter(is_expected).count(),
            2,
            "both followers: {:?}",
            cluster.halts
        );
    }
}

fn batch_of(value: &[u8]) -> RecordBatch {
    let mut builder = BatchBuilder::with_attributes(0);
    builder.push(Timestamp(0), None, Some(value), &[]);
    builder.build()
}

/// Its record claims to be longer than the batch.
fn unreadable() -> RecordBatch {
    const CRC: core::ops::Range<usize> = 17..21;
    const FIRST_RECORD: usize = 61;
    let mut bytes = batch_of(b"value").bytes().to_vec();
    bytes[FIRST_RECORD] = 0x7e;
    let crc = crc32c::crc32c(&bytes[CRC.end..]);
    bytes[CRC].copy_from_slice(&crc.to_be_bytes());
    RecordBatch::parse(&bytes.into()).unwrap()
}
