//! Kafka's encoding of arrays, strings and tagged fields in the records of coordinators.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::{Buf, BufMut};

use crate::protocol::varint::{take_unsigned, write_unsigned};

/// The two encodings. Each discriminant is the version of the `__transaction_state` values that use it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Format {
    Plain = 0,
    /// Compact lengths and tagged fields. Used from `transaction.version` 1 on.
    Flexible = 1,
}

impl Format {
    /// Writes the length of an array, which may be null.
    pub fn put_count(self, out: &mut Vec<u8>, count: Option<usize>) {
        match self {
            Format::Plain => out.put_i32(count.map_or(-1, |count| count as i32)),
            Format::Flexible => write_unsigned(out, count.map_or(0, |count| count as u64 + 1)),
        }
    }

    /// Reads the length of an array, treating null as empty.
    pub fn count(self, bytes: &mut &[u8]) -> Option<u32> {
        match self {
            Format::Plain => Some(bytes.try_get_i32().ok()?.try_into().unwrap_or(0)),
            Format::Flexible => Some(varint(bytes)?.saturating_sub(1)),
        }
    }

    pub fn put_text(self, out: &mut Vec<u8>, text: &str) {
        match self {
            Format::Plain => out.put_i16(text.len() as i16),
            Format::Flexible => write_unsigned(out, text.len() as u64 + 1),
        }
        out.put_slice(text.as_bytes());
    }

    pub fn text(self, bytes: &mut &[u8]) -> Option<String> {
        let len = match self {
            Format::Plain => bytes.try_get_i16().ok()?.try_into().ok()?,
            Format::Flexible => varint(bytes)?.checked_sub(1)? as usize,
        };
        String::from_utf8(bytes.split_off(..len)?.into()).ok()
    }

    pub fn put_tags(self, out: &mut Vec<u8>, tags: &[(u32, &[u8])]) {
        if self == Format::Flexible {
            write_unsigned(out, tags.len() as u64);
            for (tag, value) in tags {
                write_unsigned(out, u64::from(*tag));
                write_unsigned(out, value.len() as u64);
                out.put_slice(value);
            }
        }
    }

    pub fn tags<'a>(self, bytes: &mut &'a [u8]) -> Option<Vec<(u32, &'a [u8])>> {
        let count = if self == Format::Flexible { varint(bytes)? } else { 0 };
        let tag = |_| {
            let (tag, len) = (varint(bytes)?, varint(bytes)?);
            Some((tag, bytes.split_off(..len as usize)?))
        };
        (0..count).map(tag).collect()
    }
}

fn varint(bytes: &mut &[u8]) -> Option<u32> {
    take_unsigned(bytes, 5).map(|value| value as u32)
}
