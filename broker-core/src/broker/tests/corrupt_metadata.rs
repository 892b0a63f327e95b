//! Fetched metadata with a valid CRC but invalid records.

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
            let requested = fetch.partitions.first()?;
            let response = FetchPartitionResponse {
                high_watermark: requested.fetch_offset.plus(1),
                records: [batch
                    .clone()
                    .stamped(requested.fetch_offset, requested.current_leader_epoch?)]
                .into(),
                ..FetchPartitionResponse::error(requested.partition, ErrorCode::None)
            };
            Some(FetchResponse::sessionless([response].into()).into())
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

/// A batch whose record claims to be longer than the batch.
fn unreadable() -> RecordBatch {
    const CRC: core::ops::Range<usize> = 17..21;
    const FIRST_RECORD: usize = 61;
    let mut bytes = batch_of(b"value").bytes().to_vec();
    bytes[FIRST_RECORD] = 0x7e;
    let crc = crc32c::crc32c(&bytes[CRC.end..]);
    bytes[CRC].copy_from_slice(&crc.to_be_bytes());
    RecordBatch::parse(&bytes.into()).unwrap()
}
