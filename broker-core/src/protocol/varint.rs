//! Zig-zag variable-length numbers, as Kafka's records use them (`ByteUtils.java`; Protocol Buffers' `sint32`, `sint64`).
//!
//! A varint has at most 5 bytes and a varlong at most 10; a longer one is refused.

use alloc::vec::Vec;

/// Appends `value` as a varint. The bytes are those of the same number as a varlong.
pub(super) fn write_varint(out: &mut Vec<u8>, value: i32) {
    write_varlong(out, i64::from(value));
}

/// Appends `value` as a varlong.
#[inline]
pub(super) fn write_varlong(out: &mut Vec<u8>, value: i64) {
    write_unsigned(out, zigzag(value));
}

/// Appends `value` as an unsigned varint, as flexible versions encode lengths and tags.
#[inline]
pub fn write_unsigned(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Removes an unsigned varint of at most `max_bytes` from the front of `bytes`.
#[inline]
pub fn take_unsigned(bytes: &mut &[u8], max_bytes: u32) -> Option<u64> {
    let mut reader = Reader::new(bytes);
    let value = reader.unsigned(max_bytes)?;
    *bytes = reader.rest;
    Some(value)
}

/// How many bytes `value` takes, as a varint or a varlong.
#[inline]
pub(super) fn size_of(value: i64) -> usize {
    // One byte per seven bits, computed without dividing by 7.
    let highest_bit = 63 - (zigzag(value) | 1).leading_zeros() as usize;
    (highest_bit * 9 + 73) / 64
}

/// A cursor over bytes. Its methods return `None` if the input is too short or malformed.
pub(super) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    #[inline]
    pub(super) fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes }
    }

    /// How many bytes are left.
    #[inline]
    pub(super) fn left(&self) -> usize {
        self.rest.len()
    }

    #[inline]
    pub(super) fn byte(&mut self) -> Option<u8> {
        let (first, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(*first)
    }

    #[inline(always)]
    pub(super) fn varint(&mut self) -> Option<i32> {
        // As in Java, the excess bits of the fifth byte are discarded.
        let raw = self.unsigned(5)? as u32;
        Some((raw >> 1) as i32 ^ -((raw & 1) as i32))
    }

    #[inline(always)]
    pub(super) fn varlong(&mut self) -> Option<i64> {
        let raw = self.unsigned(10)?;
        Some((raw >> 1) as i64 ^ -((raw & 1) as i64))
    }

    /// The next `count` bytes.
    #[inline]
    pub(super) fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(count)?;
        self.rest = rest;
        Some(taken)
    }

    #[inline(always)]
    fn unsigned(&mut self, max_len: u32) -> Option<u64> {
        // Nearly all numbers of a record have one byte or two.
        let first = self.byte()?;
        if first < 0x80 {
            return Some(first.into());
        }
        let second = self.byte()?;
        let value = u64::from(first & 0x7f) | u64::from(second & 0x7f) << 7;
        if second < 0x80 {
            return Some(value);
        }
        let (value, reader) = Reader::new(self.rest).unsigned_rest(value, max_len)?;
        *self = reader;
        Some(value)
    }

    /// Reads the rest of a number whose first two bytes gave `value`. Takes the reader by value, so that callers can
    /// keep theirs in registers.
    #[cold]
    fn unsigned_rest(mut self, mut value: u64, max_len: u32) -> Option<(u64, Reader<'a>)> {
        for index in 2..max_len {
            let byte = self.byte()?;
            value |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                return Some((value, self));
            }
        }
        None
    }
}

#[inline]
fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn hex(text: &str) -> Vec<u8> {
        (0..text.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap())
            .collect()
    }

    /// The test vectors of kafka-python and aiokafka.
    #[test]
    fn known_numbers() {
        for (value, bytes) in [
            (0, "00"),
            (-1, "01"),
            (1, "02"),
            (63, "7e"),
            (-64, "7f"),
            (64, "8001"),
            (-65, "8101"),
            (8191, "fe7f"),
            (-8192, "ff7f"),
            (8192, "808001"),
            (-8193, "818001"),
            (1048575, "feff7f"),
            (-1048576, "ffff7f"),
            (1048576, "80808001"),
            (-1048577, "81808001"),
            (134217727, "feffff7f"),
            (-134217728, "ffffff7f"),
            (134217728, "8080808001"),
            (-134217729, "8180808001"),
            (17179869183, "feffffff7f"),
            (-17179869184, "ffffffff7f"),
            (17179869184, "808080808001"),
            (-17179869185, "818080808001"),
            (2199023255551, "feffffffff7f"),
            (-2199023255552, "ffffffffff7f"),
            (2199023255552, "80808080808001"),
            (-2199023255553, "81808080808001"),
            (281474976710655, "feffffffffff7f"),
            (-281474976710656, "ffffffffffff7f"),
            (281474976710656, "8080808080808001"),
            (-281474976710657, "8180808080808001"),
            (36028797018963967, "feffffffffffff7f"),
            (-36028797018963968, "ffffffffffffff7f"),
            (36028797018963968, "808080808080808001"),
            (-36028797018963969, "818080808080808001"),
            (4611686018427387903, "feffffffffffffff7f"),
            (-4611686018427387904, "ffffffffffffffff7f"),
            (4611686018427387904, "80808080808080808001"),
            (-4611686018427387905, "81808080808080808001"),
            (i64::MAX, "feffffffffffffffff01"),
            (i64::MIN, "ffffffffffffffffff01"),
        ] {
            let bytes = hex(bytes);
            let mut written = Vec::new();
            write_varlong(&mut written, value);
            assert_eq!(written, bytes, "{value}");
            assert_eq!(size_of(value), bytes.len(), "{value}");
            assert_eq!(Reader::new(&bytes).varlong(), Some(value));
            if let Ok(value) = i32::try_from(value) {
                assert_eq!(Reader::new(&bytes).varint(), Some(value));
            }
        }
    }

    #[test]
    fn too_long_or_cut_short_is_refused() {
        for (bytes, varint, varlong) in [
            ("", None, None),
            ("80", None, None),
            ("80808080", None, None),
            ("ffffffff0f", Some(i32::MIN), Some(-2147483648)),
            ("808080808001", None, Some(17179869184)),
            ("80808080808080808080", None, None),
            ("8080808080808080808001", None, None),
        ] {
            let bytes = hex(bytes);
            assert_eq!(Reader::new(&bytes).varint(), varint, "{bytes:02x?}");
            assert_eq!(Reader::new(&bytes).varlong(), varlong, "{bytes:02x?}");
        }
    }

    proptest! {
        #[test]
        fn numbers_read_back(value: i64, small: i32) {
            let mut bytes = Vec::new();
            write_varlong(&mut bytes, value);
            write_varint(&mut bytes, small);
            prop_assert_eq!(bytes.len(), size_of(value) + size_of(i64::from(small)));
            let mut reader = Reader::new(&bytes);
            prop_assert_eq!(reader.varlong(), Some(value));
            prop_assert_eq!(reader.varint(), Some(small));
            prop_assert_eq!(reader.left(), 0);
        }
    }
}
