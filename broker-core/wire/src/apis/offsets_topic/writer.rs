//! Writes the fields of Kafka's record schemas. `kafka-protocol` has neither these schemas nor public encoders.

use broker_core::protocol::varint::write_unsigned;
use std::time::Duration;

use bytes::{BufMut, Bytes};

pub(super) struct Writer {
    bytes: Vec<u8>,
    /// Whether lengths are varints and structs end with tagged fields (KIP-482).
    is_flexible: bool,
}

impl Writer {
    pub fn fixed() -> Writer {
        Writer {
            bytes: Vec::new(),
            is_flexible: false,
        }
    }

    pub fn flexible() -> Writer {
        Writer {
            bytes: Vec::new(),
            is_flexible: true,
        }
    }

    pub fn int8(mut self, value: i8) -> Writer {
        self.bytes.put_i8(value);
        self
    }

    pub fn int16(mut self, value: i16) -> Writer {
        self.bytes.put_i16(value);
        self
    }

    pub fn int32(mut self, value: i32) -> Writer {
        self.bytes.put_i32(value);
        self
    }

    pub fn int64(mut self, value: i64) -> Writer {
        self.bytes.put_i64(value);
        self
    }

    pub fn uuid(mut self, value: u128) -> Writer {
        self.bytes.put_u128(value);
        self
    }

    pub fn millis(self, value: Duration) -> Writer {
        self.int32(value.as_millis().try_into().unwrap_or(i32::MAX))
    }

    /// Truncates a string that is too long for the protocol. Kafka would never have accepted such a string.
    pub fn string(self, value: impl ToString) -> Writer {
        let mut value = value.to_string();
        value.truncate(value.floor_char_boundary(i16::MAX as usize));
        match self.is_flexible {
            true => self.bytes(value.as_bytes()),
            false => self.int16(value.len() as i16).raw(value.as_bytes()),
        }
    }

    pub fn nullable(self, value: Option<impl ToString>) -> Writer {
        match value {
            Some(value) => self.string(value),
            None if self.is_flexible => self.varint(0),
            None => self.int16(-1),
        }
    }

    pub fn bytes(self, value: &[u8]) -> Writer {
        self.length(value.len()).raw(value)
    }

    pub fn array<T>(self, items: Vec<T>, item: impl FnMut(Writer, T) -> Writer) -> Writer {
        let writer = self.length(items.len());
        items.into_iter().fold(writer, item)
    }

    /// Ends a flexible struct without tagged fields.
    pub fn untagged(self) -> Writer {
        self.varint(0)
    }

    /// Ends a flexible struct with one tagged field.
    pub fn tagged(self, tag: usize, field: &Writer) -> Writer {
        self.varint(1).varint(tag).varint(field.bytes.len()).raw(&field.bytes)
    }

    pub fn finish(self) -> Bytes {
        self.bytes.into()
    }

    fn length(self, length: usize) -> Writer {
        match self.is_flexible {
            true => self.varint(length + 1),
            false => self.int32(length as i32),
        }
    }

    fn varint(mut self, value: usize) -> Writer {
        write_unsigned(&mut self.bytes, value as u64);
        self
    }

    fn raw(mut self, bytes: &[u8]) -> Writer {
        self.bytes.extend_from_slice(bytes);
        self
    }
}
