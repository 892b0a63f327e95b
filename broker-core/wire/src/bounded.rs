//! Decoding whose memory does not depend on the lengths that a frame claims.
//!
//! `kafka-protocol` reserves an array's claimed length before it reads an element. So each message is first decoded from
//! a [`Probe`], which caps every number that could be such a length and allows fewer reads than the cap. An array that
//! was capped therefore runs out of reads, and a message that passes has no long array.

use std::ops::Range;

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::Decodable;
use kafka_protocol::protocol::buf::{ByteBuf, NotEnoughBytesError};

/// The most fields of one request, counting those of every element of its arrays.
pub const MAX_FIELDS: usize = 250_000;
const CAP: u32 = MAX_FIELDS as u32 + 2;

/// Decodes a message from the front of `bytes`.
pub(crate) fn decode<T: Decodable>(bytes: &mut Bytes, version: i16) -> Option<T> {
    let mut probe = Probe {
        bytes: bytes.clone(),
        reads: 0,
        capped: Capped::No,
    };
    T::decode(&mut probe, version).ok()?;
    if matches!(probe.capped, Capped::Varint { .. }) {
        return None;
    }
    T::decode(bytes, version).ok()
}

struct Probe {
    bytes: Bytes,
    reads: usize,
    capped: Capped,
}

/// Whether the last number was capped, and by how much. The length of a byte string may be: it reserves nothing.
#[derive(Clone, Copy)]
enum Capped {
    No,
    /// It may be any number.
    Int {
        excess: u32,
    },
    /// It can only be a length. `unread` has the bits of [`CAP`] that are still to be returned.
    Varint {
        excess: u32,
        unread: u32,
    },
}

const EXHAUSTED: TryGetError = TryGetError {
    requested: 1,
    available: 0,
};

impl Probe {
    /// The value and length of the varint at the front, as `kafka-protocol` would read it.
    fn peek_varint(&self) -> (u32, usize) {
        let (mut value, mut len) = (0, 0);
        for byte in self.bytes.iter().take(5) {
            value |= u32::from(byte & 0x7f) << (7 * len);
            len += 1;
            if byte & 0x80 == 0 {
                break;
            }
        }
        (value, len)
    }
}

impl Buf for Probe {
    fn remaining(&self) -> usize {
        match self.capped {
            Capped::Varint { .. } => 0,
            _ if self.reads >= MAX_FIELDS => 0,
            _ => self.bytes.len(),
        }
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes[..self.remaining()]
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        self.reads += 1;
        self.capped = Capped::No;
    }

    fn try_get_i32(&mut self) -> Result<i32, TryGetError> {
        let value = i32::from_be_bytes(*self.chunk().first_chunk().ok_or(EXHAUSTED)?);
        self.advance(4);
        if value > CAP as i32 {
            let excess = value as u32 - CAP;
            self.capped = Capped::Int { excess };
        }
        Ok(value.min(CAP as i32))
    }

    fn try_get_u8(&mut self) -> Result<u8, TryGetError> {
        if let Some(&byte) = self.chunk().first() {
            let (value, len) = self.peek_varint();
            if value <= CAP {
                self.advance(1);
                return Ok(byte);
            }
            self.advance(len);
            let (excess, unread) = (value - CAP, CAP);
            self.capped = Capped::Varint { excess, unread };
        }
        match &mut self.capped {
            Capped::Varint { unread, .. } if *unread > 0 => {
                let low = *unread as u8 & 0x7f;
                *unread >>= 7;
                Ok(low | u8::from(*unread > 0) << 7)
            }
            _ => Err(EXHAUSTED),
        }
    }
}

impl ByteBuf for Probe {
    fn peek_bytes(&mut self, range: Range<usize>) -> Bytes {
        self.bytes.slice(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        let bytes = self.bytes.slice(..size);
        self.advance(size);
        bytes
    }

    fn try_get_bytes(&mut self, size: usize) -> Result<Bytes, NotEnoughBytesError> {
        let size = match self.capped {
            Capped::No => size,
            // A compact length is one more than the size.
            Capped::Int { excess } | Capped::Varint { excess, .. } if size + 1 >= CAP as usize => {
                size + excess as usize
            }
            _ => return Err(NotEnoughBytesError),
        };
        match size <= self.bytes.len() {
            true => Ok(self.get_bytes(size)),
            false => Err(NotEnoughBytesError),
        }
    }
}
