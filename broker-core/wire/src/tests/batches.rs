//! Valid record batches are stored unchanged, and invalid ones are rejected.

use broker_core::protocol::{BatchBuilder, CorruptBatch, RecordBatch};
use broker_core::types::{Compression, Timestamp};
use codecs::CODECS;

use super::requests::batch;
use super::*;

pub const COMPRESSIONS: [Compression; 5] = [
    Compression::None,
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
    Compression::Zstd,
];

/// Recomputes the CRC of a batch.
pub fn with_valid_crc(mut bytes: Vec<u8>) -> Bytes {
    if let Err(CorruptBatch::Crc { actual, .. }) = RecordBatch::parse(&bytes.clone().into()) {
        bytes[17..21].copy_from_slice(&actual.to_be_bytes());
    }
    bytes.into()
}

fn produce(host: &mut Host, names: &Names, records: Bytes) -> i16 {
    host.call(9, &names.produce(9, -1, records)).responses[0].partition_responses[0].error_code
}

#[test]
fn a_batch_is_fetched_as_it_was_produced() {
    for codec in COMPRESSIONS {
        let (mut host, names) = Host::populated();
        let sent = batch(&[&[7; 300_000], b"last"])
            .compressed(codec, CODECS)
            .bytes()
            .clone();
        assert_eq!(produce(&mut host, &names, sent.clone()), 0, "{codec:?}");
        let mut fetch = names.fetch(12);
        fetch.topics[0].partitions[0].fetch_offset = 2;
        let fetched = host.call(12, &fetch).responses[0].partitions[0]
            .records
            .clone()
            .unwrap();
        // Skip the first 16 bytes, which include the base offset and the leader epoch that the broker sets.
        assert!(fetched[16..] == sent[16..], "{codec:?}");
    }
}

#[test]
fn an_invalid_batch_is_refused_and_nothing_is_appended() {
    use ErrorCode as E;
    let (mut host, names) = Host::populated();
    let valid = batch(&[b"a", b"b"]).bytes().to_vec();
    let with = |at: usize, bytes: &[u8]| [&valid[..at], bytes, &valid[at + bytes.len()..]].concat();
    let cases: [(&str, Bytes, ErrorCode); 16] = [
        ("no bytes", Bytes::new(), E::InvalidRecord),
        ("a wrong CRC", with(70, b"?").into(), E::CorruptMessage),
        ("a negative length", with(8, &[0xff]).into(), E::CorruptMessage),
        ("cut short", valid[..70].to_vec().into(), E::InvalidRecord),
        ("two batches", valid.repeat(2).into(), E::InvalidRecord),
        ("a base offset", with(7, &[5]).into(), E::InvalidRecord),
        ("magic 1", with(16, &[1]).into(), E::InvalidRecord),
        ("an unknown codec", with_valid_crc(with(22, &[5])), E::InvalidRecord),
        ("not really gzip", with_valid_crc(with(22, &[1])), E::InvalidRecord),
        ("a control batch", with_valid_crc(with(22, &[0x20])), E::InvalidRecord),
        (
            "no transaction",
            with_valid_crc(with(22, &[0x10])),
            E::TransactionalIdAuthorizationFailed,
        ),
        (
            "a last offset beyond the records",
            with_valid_crc(with(26, &[9])),
            E::InvalidRecord,
        ),
        (
            "a producer without a sequence",
            with_valid_crc(with(43, &[0; 8])),
            E::InvalidRecord,
        ),
        ("a huge count", with_valid_crc(with(57, &[0x7f])), E::InvalidRecord),
        (
            "a record longer than its batch",
            with_valid_crc(with(61, &[0x7e])),
            E::InvalidRecord,
        ),
        ("a gap in the offsets", with_valid_crc(with(64, &[2])), E::InvalidRecord),
    ];
    for (what, records, error) in cases {
        assert_eq!(produce(&mut host, &names, records), error as i16, "{what}");
    }
    let response = host.call(9, &names.produce(9, 2, valid.into()));
    assert_eq!(
        response.responses[0].partition_responses[0].error_code,
        E::InvalidRequiredAcks as i16
    );
    assert_eq!(
        host.call(12, &names.fetch(12)).responses[0].partitions[0].high_watermark,
        2
    );
}

#[test]
fn a_compacted_topic_names_the_records_without_a_key() {
    let (mut host, names) = Host::populated();
    host.call(1, &names.alter_config("cleanup.policy", "compact"));
    let mut builder = BatchBuilder::new();
    for key in [Some(&b"a"[..]), None, Some(b"b"), None] {
        builder.push(Timestamp(1_000), key, Some(b"value"), &[]);
    }
    let response = host.call(9, &names.produce(9, -1, builder.build().bytes().clone()));
    let result = &response.responses[0].partition_responses[0];
    let indexes: Vec<i32> = result.record_errors.iter().map(|error| error.batch_index).collect();
    assert_eq!(
        (result.error_code, indexes),
        (ErrorCode::InvalidRecord as i16, vec![1, 3])
    );
}

#[test]
fn an_invalid_batch_does_not_affect_other_partitions() {
    let (mut host, names) = Host::populated();
    let mut not_gzip = batch(&[b"a"]).bytes().to_vec();
    not_gzip[22] = 1;
    let not_gzip = with_valid_crc(not_gzip);
    let mut request = names.produce(9, -1, not_gzip);
    let partitions = &mut request.topic_data[0].partition_data;
    let valid = batch(&[b"a"]).compressed(Compression::Lz4, CODECS).bytes().clone();
    partitions.push(partitions[0].clone().with_index(1).with_records(Some(valid)));
    let response = host.call(9, &request);
    let results = response.responses[0].partition_responses.iter();
    let results: Vec<_> = results.map(|it| (it.index, it.error_code, it.base_offset)).collect();
    // Partition 1 has the record of the open transaction at offset 0.
    assert_eq!(results, [(0, ErrorCode::InvalidRecord as i16, -1), (1, 0, 1)]);
}

#[test]
fn a_small_batch_may_not_decompress_to_a_huge_one() {
    let (mut host, names) = Host::populated();
    for (size, error) in [(15 << 20, ErrorCode::None), (17 << 20, ErrorCode::InvalidRecord)] {
        let bomb = batch(&[&vec![0; size]]).compressed(Compression::Zstd, CODECS);
        assert!(bomb.size() < 2_000);
        assert_eq!(produce(&mut host, &names, bomb.bytes().clone()), error as i16);
    }
}
