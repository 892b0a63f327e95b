//! Record batches, written by hand so that any field can be wrong.

use std::io::{Read, Write};

use bytes::{Buf, BufMut, Bytes};
use serde_json::{Value, json};

use crate::dice::Dice;

const HEADER_SIZE: usize = 61;
const CRC: std::ops::Range<usize> = 17..21;
const GZIP: i16 = 1;
const SNAPPY: i16 = 2;
const LZ4: i16 = 3;
const ZSTD: i16 = 4;
pub(crate) const DAY: i64 = 86_400_000;

/// A way in which a batch is malformed or unusual. Kafka accepts some of these flaws.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Flaw {
    BaseOffset,
    Control,
    Count,
    Crc,
    Empty,
    Future,
    Garbage,
    Large,
    LastOffsetDelta,
    Length,
    LogAppendTime,
    Magic,
    MaxTimestamp,
    NoRecords,
    NoTimestamp,
    Past,
    ProducerEpoch,
    RecordOffsets,
    TrailingBytes,
    Transactional,
    Truncated,
    Twice,
    UnknownAttribute,
    UnknownCodec,
}

pub(crate) const FLAWS: &[Flaw] = {
    use Flaw::*;
    &[
        BaseOffset,
        Control,
        Count,
        Crc,
        Empty,
        Future,
        Garbage,
        Large,
        LastOffsetDelta,
        Length,
        LogAppendTime,
        Magic,
        MaxTimestamp,
        NoRecords,
        NoTimestamp,
        Past,
        ProducerEpoch,
        RecordOffsets,
        TrailingBytes,
        Transactional,
        Truncated,
        Twice,
        UnknownAttribute,
        UnknownCodec,
    ]
};

pub(crate) struct Batch {
    pub count: i32,
    pub timestamp: i64,
    /// The producer's id and epoch, and the first sequence number.
    pub producer: (i64, i16, i32),
    pub flaw: Option<Flaw>,
}

impl Batch {
    pub fn encode(&self, dice: &Dice) -> Bytes {
        let has = |flaw| self.flaw == Some(flaw);
        let count = if has(Flaw::NoRecords) { 0 } else { self.count };
        let (first, spread) = match self.flaw {
            Some(Flaw::Future) => (self.timestamp + 3 * DAY, 5),
            Some(Flaw::Past) => (self.timestamp - 2 * DAY, 5),
            Some(Flaw::NoTimestamp) => (-1, 1),
            _ => (self.timestamp, 5),
        };
        // Clients use the first record's timestamp as the base.
        let deltas: Vec<i64> = (0..count)
            .map(|index| dice.below(if index == 0 { 1 } else { spread }) as i64)
            .collect();
        let mut records = Vec::new();
        for (index, delta) in (0..).zip(&deltas) {
            let offset = index + i64::from(has(Flaw::RecordOffsets));
            record(dice, &mut records, offset, *delta, has(Flaw::Large) && index == 0);
        }
        let codec = dice.mostly(0, 35, &[GZIP, SNAPPY, LZ4, ZSTD]);
        let mut records = compress(codec, &records);
        let attributes = match self.flaw {
            Some(Flaw::UnknownCodec) => 6,
            Some(Flaw::LogAppendTime) => codec | 0x08,
            Some(Flaw::Transactional) => codec | 0x10,
            Some(Flaw::Control) => codec | 0x20,
            Some(Flaw::UnknownAttribute) => codec | 0x100,
            _ => codec,
        };
        if has(Flaw::Garbage) {
            records = vec![0x21; 20];
        }
        let extra = i32::from(has(Flaw::Count));
        let length = (HEADER_SIZE - 12 + records.len()) as i32;

        let mut bytes = Vec::new();
        bytes.put_i64(has(Flaw::BaseOffset).into());
        bytes.put_i32(if has(Flaw::Length) { 5 } else { length });
        bytes.put_i32(-1);
        bytes.put_i8(if has(Flaw::Magic) { dice.pick(&[1, 3]) } else { 2 });
        bytes.put_u32(0);
        bytes.put_i16(attributes);
        bytes.put_i32(count - 1 + extra + i32::from(has(Flaw::LastOffsetDelta)));
        bytes.put_i64(first);
        bytes.put_i64(first + deltas.iter().max().unwrap_or(&0) + 50 * i64::from(has(Flaw::MaxTimestamp)));
        let (id, epoch, sequence) = if has(Flaw::ProducerEpoch) {
            (1 << 40, -1, 0)
        } else {
            self.producer
        };
        bytes.put_i64(id);
        bytes.put_i16(epoch);
        bytes.put_i32(sequence);
        bytes.put_i32(count + extra);
        bytes.extend(records);
        let crc = crc32c::crc32c(&bytes[CRC.end..]) ^ u32::from(has(Flaw::Crc));
        bytes[CRC].copy_from_slice(&crc.to_be_bytes());
        match self.flaw {
            Some(Flaw::Empty) => bytes.clear(),
            Some(Flaw::Truncated) => bytes.truncate(bytes.len() - 3),
            Some(Flaw::TrailingBytes) => bytes.extend([0; 5]),
            Some(Flaw::Twice) => bytes.extend_from_within(..),
            _ => {}
        }
        bytes.into()
    }
}

fn record(dice: &Dice, out: &mut Vec<u8>, offset: i64, timestamp: i64, is_large: bool) {
    let mut body = vec![0];
    varint(&mut body, timestamp);
    varint(&mut body, offset);
    field(&mut body, dice.mostly(Some(&b"k"[..]), 15, &[None, Some(b"")]));
    let size = if is_large { 3_000 } else { dice.below(6) };
    let value: Vec<u8> = (0..size).map(|_| b'a' + dice.below(26) as u8).collect();
    field(&mut body, (is_large || dice.percent(90)).then_some(&value));
    let has_header = dice.percent(15);
    varint(&mut body, has_header.into());
    if has_header {
        field(&mut body, Some(b"h"));
        field(&mut body, dice.pick(&[Some(&b"v"[..]), None]));
    }
    field(out, Some(&body));
}

fn field(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    varint(out, bytes.map_or(-1, |bytes| bytes.len() as i64));
    out.extend(bytes.unwrap_or_default());
}

fn varint(out: &mut Vec<u8>, value: i64) {
    let mut zigzag = ((value << 1) ^ (value >> 63)) as u64;
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
}

fn compress(codec: i16, plain: &[u8]) -> Vec<u8> {
    let compressed = || -> std::io::Result<Vec<u8>> {
        match codec {
            GZIP => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
                encoder.write_all(plain)?;
                encoder.finish()
            }
            SNAPPY => Ok(snap::raw::Encoder::new().compress_vec(plain)?),
            LZ4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
                encoder.write_all(plain)?;
                Ok(encoder.finish()?)
            }
            ZSTD => zstd::bulk::compress(plain, 1),
            _ => Ok(plain.to_vec()),
        }
    };
    compressed().expect("writing to memory succeeds")
}

/// Describes the complete batches in `bytes`. Kafka may end a fetch with a partial batch, which clients ignore.
pub(crate) fn describe(mut bytes: &[u8]) -> Value {
    let mut batches = Vec::new();
    while let Some(mut length) = bytes.get(8..12)
        && let Some((batch, rest)) = bytes.split_at_checked(12 + length.get_u32() as usize)
        && batch.len() >= HEADER_SIZE
    {
        let (mut header, records) = batch.split_at(HEADER_SIZE);
        let (offset, _length, leader_epoch) = (header.get_i64(), header.get_i32(), header.get_i32());
        let (magic, crc, attributes) = (header.get_i8(), header.get_u32(), header.get_i16());
        batches.push(json!({
            "offset": offset,
            "leader_epoch": leader_epoch,
            "magic": magic,
            "has_wrong_crc": crc != crc32c::crc32c(&batch[CRC.end..]),
            "attributes": attributes,
            "last_offset_delta": header.get_i32(),
            "timestamp": header.get_i64(),
            "max_timestamp": header.get_i64(),
            "producer_id": header.get_i64(),
            "producer_epoch": header.get_i16(),
            "sequence": header.get_i32(),
            "count": header.get_i32(),
            "content": format!("{:08x}", crc32c::crc32c(&plain(attributes & 7, records))),
        }));
        bytes = rest;
    }
    batches.into()
}

/// Decompresses gzip and zstd, which the test topics recompress with, because compression libraries differ in their
/// output.
fn plain(codec: i16, records: &[u8]) -> Vec<u8> {
    let mut plain = Vec::new();
    let read = match codec {
        GZIP => flate2::read::GzDecoder::new(records).read_to_end(&mut plain).is_ok(),
        ZSTD => zstd::stream::copy_decode(records, &mut plain).is_ok(),
        _ => false,
    };
    if read { plain } else { records.to_vec() }
}
