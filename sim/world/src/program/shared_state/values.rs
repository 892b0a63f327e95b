//! The content of generated values, which decides how well they compress.
//!
//! Like JSON documents of one schema, all values have the same fields in the same order, and only part of each field
//! varies. A batch therefore compresses well, and a single small record does not.

use broker_core::random::Random;
use bytes::{BufMut, BytesMut};

const NAMES: &str = "id type status customer_id account session region country currency amount quantity product \
    category channel device version source target trace_id span_id created_at updated_at user_agent referrer campaign \
    warehouse carrier invoice discount payment order_ref checksum";

/// The size of a field, `"name":"digits",`, in bytes.
const FIELD: usize = 32;
/// The hexadecimal digits of a field that differ between records.
const VARYING: core::ops::Range<usize> = 21..30;
/// The fraction of its size to which gzip and zstd compress a field with varying digits, and a constant field.
const VARYING_SIZE: f64 = 0.25;
const CONSTANT_SIZE: f64 = 0.04;

/// Writes text that gzip and zstd shrink by about a given ratio in a full batch.
pub(crate) struct JsonText {
    fields: Vec<[u8; FIELD]>,
    /// The share of fields that are random bytes, as if they were encrypted.
    incompressible: f64,
    /// The share of fields that are not constant.
    varying: f64,
    random: Random,
}

impl JsonText {
    /// The compression ratio of typical JSON.
    pub(crate) const RATIO: f64 = 1.0 / VARYING_SIZE;

    /// `producer` seeds a separate random stream, so that generating content does not affect the trial's other random
    /// numbers.
    pub(crate) fn new(ratio: f64, producer: u64) -> JsonText {
        let mut schema = Random::new(0, "fields");
        let field = |name: &str| {
            let mut field = [0; FIELD];
            field.chunks_mut(16).for_each(|half| write_digits(half, &mut schema));
            let start = format!("\"{name}\":\"");
            field[..start.len()].copy_from_slice(start.as_bytes());
            field[VARYING.end..].copy_from_slice(b"\",");
            field
        };
        JsonText {
            fields: NAMES.split(' ').map(field).collect(),
            incompressible: (ratio.recip() - VARYING_SIZE) / (1.0 - VARYING_SIZE),
            varying: (ratio.recip() - CONSTANT_SIZE) / (VARYING_SIZE - CONSTANT_SIZE),
            random: Random::new(producer, "values"),
        }
    }

    /// Appends `size` bytes.
    pub(super) fn write(&mut self, size: usize, to: &mut BytesMut) {
        for (mut field, at) in self.fields.iter().copied().cycle().zip((0..size).step_by(FIELD)) {
            let kind = self.random.unit();
            if kind < self.incompressible {
                for word in field.chunks_mut(8) {
                    word.copy_from_slice(&self.random.next_u64().to_le_bytes());
                }
            } else if kind < self.varying {
                write_digits(&mut field[VARYING], &mut self.random);
            }
            to.put_slice(&field[..FIELD.min(size - at)]);
        }
    }
}

/// Fills `digits`, at most 16 bytes, with random hexadecimal digits.
fn write_digits(digits: &mut [u8], random: &mut Random) {
    let bits = random.next_u64();
    for (index, digit) in digits.iter_mut().enumerate() {
        *digit = b"0123456789abcdef"[(bits >> (4 * index)) as usize & 15];
    }
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::BatchBuilder;
    use broker_core::types::Compression::{Gzip, Lz4, Snappy, Zstd};
    use broker_core::types::Timestamp;

    use super::*;

    #[test]
    fn batches_compress_by_the_ratio_and_a_small_record_does_not() {
        // The requested ratio, the codec, the record count and size, and the expected range of the actual ratio.
        for (requested, codec, records, size, expected) in [
            (JsonText::RATIO, Gzip, 150, 100, 3.0..5.0),
            (JsonText::RATIO, Zstd, 150, 100, 3.0..5.0),
            (JsonText::RATIO, Zstd, 16, 1_000, 3.0..5.0),
            (JsonText::RATIO, Zstd, 1, 1_000_000, 3.0..5.5),
            (JsonText::RATIO, Lz4, 16, 1_000, 1.8..2.8),
            (JsonText::RATIO, Snappy, 16, 1_000, 1.8..2.8),
            (JsonText::RATIO, Gzip, 1, 100, 0.6..1.0),
            (1.0, Zstd, 16, 1_000, 0.9..1.01),
            (2.0, Zstd, 64, 1_000, 1.6..2.4),
            (10.0, Zstd, 64, 1_000, 7.5..12.5),
        ] {
            let (mut text, mut batch) = (JsonText::new(requested, 1), BatchBuilder::new());
            for uid in 0..records {
                let mut value = BytesMut::from(&(5_000 + uid as u64).to_be_bytes()[..]);
                text.write(size - value.len(), &mut value);
                assert_eq!(value.len(), size);
                batch.push(Timestamp(uid as i64 / 10), None, Some(&value), &[]);
            }
            let compressed = (codecs::CODECS.compress)(codec, batch.build().bytes());
            let ratio = (records * size) as f64 / compressed.len() as f64;
            assert!(
                expected.contains(&ratio),
                "{requested}, {codec:?}, {records} of {size} bytes: {ratio}"
            );
        }
    }
}
