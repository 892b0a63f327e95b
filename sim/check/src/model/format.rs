//! D3: the format of a stored batch, and the batches that a restart must find in a log's files. This parses the bytes
//! independently of the core's reader, and recomputes checksums instead of trusting headers.

use broker_core::protocol::RecordBatch;
use broker_core::trace::FoundSegment;
use broker_core::types::{LeaderEpoch, Offset};
use codecs::CODECS;

/// The size of the batch header in bytes.
const HEADER: usize = 61;
/// The position from which the batch's length field counts.
const REST: usize = 12;
/// The position of the CRC. `CONTENT` is the start of the bytes that it covers.
const CRC: usize = 17;
const CONTENT: usize = 21;

/// Computes the CRC-32C of the bytes that a batch's checksum covers.
pub(crate) fn content_crc(bytes: &[u8]) -> u32 {
    crc32c::crc32c(&bytes[CONTENT..])
}

/// Whether the checksum of a batch does not match its content.
pub(crate) fn is_corrupt(batch: &RecordBatch) -> bool {
    batch.crc() != content_crc(batch.bytes())
}

#[inline]
fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("a batch has a whole header")
}

fn number(bytes: &[u8], at: usize) -> i32 {
    i32::from_be_bytes(field(bytes, at))
}

fn long(bytes: &[u8], at: usize) -> i64 {
    i64::from_be_bytes(field(bytes, at))
}

/// Describes what is wrong with a stored batch's header, if anything. `crc` is the result of [`content_crc`].
#[inline]
pub(crate) fn flaw(batch: &RecordBatch, crc: u32) -> Option<&'static str> {
    let bytes = &batch.bytes()[..];
    let (delta, count) = (number(bytes, 23), number(bytes, 57));
    let attributes = i16::from_be_bytes(field(bytes, 21));
    let (producer, epoch) = (long(bytes, 43), i16::from_be_bytes(field(bytes, 51)));
    Some(match () {
        () if number(bytes, 8) as usize != bytes.len() - REST => "its length is not that of its bytes",
        () if bytes[16] != 2 => "it is of another format",
        () if number(bytes, CRC) as u32 != crc => "its checksum is wrong",
        // Compacted batches are not checked here, so the offsets must be contiguous.
        () if count < 1 || delta != count - 1 => "its offsets are not as many as its records",
        () if producer >= 0 && epoch < 0 => "its producer has no epoch",
        () if producer >= 0 && attributes & 0x20 == 0 && number(bytes, 53) < 0 => "its producer does not number it",
        () => return None,
    })
}

/// Describes what is wrong with a stored batch's records, if anything.
pub(crate) fn flaw_of_records(batch: &RecordBatch) -> Option<&'static str> {
    let Ok(batch) = batch.decompressed(CODECS) else {
        return Some("its records cannot be decompressed");
    };
    let bytes = &batch.bytes()[..];
    let attributes = i16::from_be_bytes(field(bytes, 21));
    let (base, max) = (long(bytes, 27), long(bytes, 35));
    let mut rest = &bytes[HEADER..];
    let mut latest = i64::MIN;
    for index in 0..i64::from(number(bytes, 57)) {
        let Some(length) = varint(&mut rest).filter(|length| (0..=rest.len() as i64).contains(length)) else {
            return Some("a record has an impossible length");
        };
        let (mut record, others) = rest.split_at(length as usize);
        rest = others;
        let deltas = record
            .split_off_first()
            .and_then(|_| Some((varint(&mut record)?, varint(&mut record)?)));
        let Some((timestamp, offset)) = deltas else {
            return Some("a record ends too early");
        };
        if offset != index {
            return Some("the offsets of its records have gaps");
        }
        latest = latest.max(base + timestamp);
    }
    if !rest.is_empty() {
        return Some("there is more in it than its records");
    }
    (attributes & 0x08 == 0 && latest != max).then_some("its largest timestamp is none of its records'")
}

/// Reads a zigzag-encoded varint.
fn varint(bytes: &mut &[u8]) -> Option<i64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some((value >> 1) as i64 ^ -((value & 1) as i64));
        }
    }
    None
}

/// An intact batch, as a restart must find it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Intact {
    pub base: Offset,
    /// The offset after the batch's last record.
    pub next: Offset,
    /// The epoch of the leader that appended the batch.
    pub epoch: LeaderEpoch,
    crc: u32,
}

impl Intact {
    /// Summarises a batch that a node reports having recovered.
    pub fn stated(batch: &RecordBatch) -> Intact {
        Intact {
            base: batch.base_offset(),
            next: batch.next_offset(),
            epoch: batch.leader_epoch(),
            crc: content_crc(batch.bytes()),
        }
    }

    /// The batch at the front of `bytes` and its size, if it is complete and its checksum matches.
    pub fn read(bytes: &[u8]) -> Option<(Intact, usize)> {
        if bytes.len() < HEADER {
            return None;
        }
        let size = REST + usize::try_from(number(bytes, 8)).ok()?;
        let batch = bytes
            .get(..size)
            .filter(|batch| batch.len() >= HEADER && batch[16] == 2)?;
        let crc = content_crc(batch);
        let base = Offset(long(batch, 0));
        let intact = Intact {
            base,
            next: base.plus(i64::from(number(batch, 23)) + 1),
            epoch: LeaderEpoch(number(batch, 12)),
            crc,
        };
        (number(batch, CRC) as u32 == crc).then_some((intact, size))
    }
}

/// Whether a file consists only of intact batches that end at or before `end`.
fn ends_by(mut bytes: &[u8], end: Offset) -> bool {
    while let Some((batch, size)) = Intact::read(bytes) {
        if batch.next > end {
            return false;
        }
        bytes = &bytes[size..];
    }
    bytes.is_empty()
}

/// The longest contiguous prefix of intact batches in a log's files, excluding the parts that their indexes cover, and
/// the number of bytes that follow it.
pub(crate) fn longest_prefix(files: &[FoundSegment]) -> (Vec<Intact>, u64) {
    let mut found: Vec<Intact> = Vec::new();
    let mut left = 0;
    let mut is_intact = true;
    let mut end = files.first().map_or(Offset::ZERO, |first| first.base_offset);
    let mut epoch = LeaderEpoch::NONE;
    for file in files {
        if is_intact && file.base_offset < end && file.known_end <= end && ends_by(&file.bytes, end) {
            // The cleaner has already merged this file's records into the previous one.
            continue;
        }
        is_intact &= file.base_offset == end;
        if is_intact {
            end = file.known_end;
        } else {
            left += file.known_bytes;
        }
        let mut rest = &file.bytes[..];
        while is_intact && let Some((batch, size)) = Intact::read(rest) {
            if batch.base != end || batch.epoch < epoch {
                break;
            }
            (end, epoch) = (batch.next, batch.epoch);
            found.push(batch);
            rest = &rest[size..];
        }
        is_intact &= rest.is_empty();
        left += rest.len() as u64;
    }
    (found, left)
}

/// The base offsets of the files that do not start within an earlier file. Recovery removes the files that do: they are
/// left over from a compaction or truncation that a power loss interrupted or undid.
pub(crate) fn segment_bases(files: &[FoundSegment]) -> Vec<Offset> {
    let mut bases = Vec::new();
    let mut end = Offset::ZERO;
    for (index, file) in files.iter().enumerate() {
        if file.base_offset < end {
            continue;
        }
        bases.push(file.base_offset);
        // Reading a file is slow, and the last file's end is not needed.
        if index + 1 < files.len() {
            let (batches, _) = longest_prefix(core::slice::from_ref(file));
            end = batches.last().map_or(file.known_end, |last| last.next);
        }
    }
    bases
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::BatchBuilder;
    use broker_core::types::{ProducerEpoch, ProducerId, Sequence, Timestamp};
    use bytes::Bytes;

    use super::*;

    fn batch(base: i64, epoch: i32, records: i64) -> RecordBatch {
        let mut builder = BatchBuilder::new();
        for record in 0..records {
            builder.push(Timestamp(100 + record % 2), Some(b"k"), Some(&[7; 200]), &[]);
        }
        let producer = (ProducerId(3), ProducerEpoch(0), Sequence(5));
        builder
            .build()
            .with_producer(producer.0, producer.1, producer.2)
            .stamped(Offset(base), LeaderEpoch(epoch))
    }

    /// The batch with its bytes at `at` replaced by `to`. If `sealed`, the checksum is updated to match.
    fn changed(batch: &RecordBatch, at: usize, to: &[u8], sealed: bool) -> Vec<u8> {
        let mut bytes = batch.bytes().to_vec();
        bytes[at..at + to.len()].copy_from_slice(to);
        if sealed {
            let crc = content_crc(&bytes);
            bytes[CRC..CONTENT].copy_from_slice(&crc.to_be_bytes());
        }
        bytes
    }

    #[test]
    fn what_the_builder_writes_has_no_flaw() {
        for records in [1, 2, 70] {
            let batch = batch(5, 1, records);
            assert_eq!(flaw(&batch, content_crc(batch.bytes())), None);
            assert_eq!(flaw_of_records(&batch), None);
        }
    }

    #[test]
    fn every_part_of_a_batch_is_looked_at() {
        let good = batch(5, 1, 3);
        let flaws = |at: usize, to: &[u8]| {
            let parsed = RecordBatch::parse(&changed(&good, at, to, true).into()).ok()?;
            flaw(&parsed, content_crc(parsed.bytes())).or_else(|| flaw_of_records(&parsed))
        };
        assert_eq!(
            flaws(23, &9_i32.to_be_bytes()),
            Some("its offsets are not as many as its records")
        );
        assert_eq!(flaws(51, &(-1_i16).to_be_bytes()), Some("its producer has no epoch"));
        assert_eq!(
            flaws(53, &(-1_i32).to_be_bytes()),
            Some("its producer does not number it")
        );
        assert_eq!(
            flaws(35, &999_i64.to_be_bytes()),
            Some("its largest timestamp is none of its records'")
        );
        assert_eq!(flaws(HEADER, &[0x02]), Some("a record ends too early"));
        assert_eq!(flaws(HEADER + 4, &[0x02]), Some("the offsets of its records have gaps"));
        assert_eq!(flaw(&good, !content_crc(good.bytes())), Some("its checksum is wrong"));
    }

    #[test]
    fn a_restart_keeps_what_is_whole_and_without_a_gap() {
        let (one, two, three) = (batch(0, 1, 2), batch(2, 1, 1), batch(3, 2, 1));
        let join = |batches: &[&[u8]]| Bytes::from(batches.concat());
        let (a, b, c) = (one.bytes(), two.bytes(), three.bytes());
        let torn = changed(&two, 100, &[0; 8], false);
        let of_earlier = batch(3, 0, 1);
        let size = |batches: &[&Bytes]| batches.iter().map(|batch| batch.len() as u64).sum::<u64>();
        for (name, files, kept, left) in [
            ("all", vec![(0, join(&[a, b, c]))], 3, 0),
            ("nothing", vec![(0, Bytes::new())], 0, 0),
            ("in two files", vec![(0, join(&[a, b])), (3, join(&[c]))], 3, 0),
            (
                "a torn batch ends it",
                vec![(0, join(&[a, &torn, c]))],
                1,
                size(&[b, c]),
            ),
            (
                "in a later file, too",
                vec![(0, join(&[a, &torn])), (3, join(&[c]))],
                1,
                size(&[b, c]),
            ),
            ("a gap ends it", vec![(0, join(&[a, c]))], 1, size(&[c])),
            (
                "a file is missing",
                vec![(0, join(&[a])), (3, join(&[c]))],
                1,
                size(&[c]),
            ),
            ("a part of a header", vec![(0, join(&[a, &b[..30]]))], 1, 30),
            (
                "an epoch that falls",
                vec![(0, join(&[a, b, of_earlier.bytes()]))],
                2,
                size(&[of_earlier.bytes()]),
            ),
        ] {
            let files: Vec<FoundSegment> = files.into_iter().map(|(base, bytes)| file(base, bytes)).collect();
            let (found, cut) = longest_prefix(&files);
            assert_eq!((found.len(), cut), (kept, left), "{name}");
            let stated: Vec<Intact> = [&one, &two, &three].map(Intact::stated)[..kept].to_vec();
            assert_eq!(found, stated, "{name}");
        }

        // The part that an index covers is not read, but must continue the log.
        let first = FoundSegment {
            known_end: two.base_offset(),
            known_bytes: one.size(),
            ..file(0, b.clone())
        };
        let second = |base| FoundSegment {
            known_end: three.next_offset(),
            known_bytes: three.size(),
            ..file(base, Bytes::new())
        };
        let base = three.base_offset().0;
        assert_eq!(
            longest_prefix(&[first.clone(), second(base)]),
            (vec![Intact::stated(&two)], 0)
        );
        assert_eq!(
            longest_prefix(&[first, second(base + 1)]),
            (vec![Intact::stated(&two)], three.size())
        );
    }

    fn file(base: i64, bytes: Bytes) -> FoundSegment {
        FoundSegment {
            base_offset: Offset(base),
            known_end: Offset(base),
            known_bytes: 0,
            bytes,
        }
    }
}
