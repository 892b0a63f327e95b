//! Decodes messages without allocating memory based on the lengths that a frame claims.
//!
//! `kafka-protocol` allocates an array's claimed length before it reads any element. So each message is first decoded
//! from a [`Probe`], which caps every number that could be such a length. The cap exceeds the number of bytes or reads
//! that the probe allows, so decoding a capped array always fails. A message that passes the probe therefore has no
//! oversized array.
//!
//! A varint is read byte by byte, like a boolean, so the probe cannot tell where a varint starts. It treats every
//! single-byte read as a possible start and caps that varint. This rejects two things that no client writes: a varint
//! with redundant bytes, and a boolean of 0x80 or more followed by a large number.

use std::ops::Range;

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::Decodable;
use kafka_protocol::protocol::buf::{ByteBuf, NotEnoughBytesError};

/// The maximum number of fields in a request, including the fields of all array elements.
pub const MAX_FIELDS: usize = 250_000;
/// The lowest cap: the largest two-byte varint. A boolean followed by a short length can look like such a varint, and
/// must not be capped even in a tiny frame.
const MIN_CAP: usize = (1 << 14) - 1;
/// The longest string that Kafka reads, in any version.
const MAX_STRING: usize = i16::MAX as usize;

/// Decodes a message from the front of `bytes`.
pub(crate) fn decode<T: Decodable>(bytes: &mut Bytes, version: i16) -> Option<T> {
    let mut probe = Probe::new(bytes.clone());
    T::decode(&mut probe, version).ok()?;
    if matches!(probe.capped, Capped::Varint { .. }) {
        return None;
    }
    T::decode(bytes, version).ok()
}

struct Probe {
    bytes: Bytes,
    reads: usize,
    /// The cap on numbers that could be lengths. Invariant: exceeds the number of elements that can be read, even when
    /// interpreted as a compact length (element count + 1).
    cap: u32,
    capped: Capped,
    /// Whether the last read was a single byte with the varint continuation bit set.
    is_continued: bool,
}

/// Whether the last number read was capped, and by how much. A capped number may still be the valid length of a byte
/// string, which allocates nothing.
#[derive(Clone, Copy)]
enum Capped {
    No,
    /// A capped `i32`, which need not be a length.
    Int {
        excess: u32,
    },
    /// A capped varint, which can only be a length. `unread` holds the bits of the cap that have not been returned yet.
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
    fn new(bytes: Bytes) -> Probe {
        Probe {
            cap: bytes.len().clamp(MIN_CAP, MAX_FIELDS) as u32 + 2,
            bytes,
            reads: 0,
            capped: Capped::No,
            is_continued: false,
        }
    }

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
        self.is_continued = false;
    }

    fn try_get_i32(&mut self) -> Result<i32, TryGetError> {
        let value = i32::from_be_bytes(*self.chunk().first_chunk().ok_or(EXHAUSTED)?);
        self.advance(4);
        if value > self.cap as i32 {
            let excess = value as u32 - self.cap;
            self.capped = Capped::Int { excess };
        }
        Ok(value.min(self.cap as i32))
    }

    fn try_get_u8(&mut self) -> Result<u8, TryGetError> {
        if let Some(&byte) = self.chunk().first() {
            let (value, len) = self.peek_varint();
            if value <= self.cap {
                self.advance(1);
                self.is_continued = byte >= 0x80;
                return Ok(byte);
            }
            // Do not substitute the cap in the middle of a varint, where it would become the upper bits.
            if self.is_continued {
                return Err(EXHAUSTED);
            }
            self.advance(len);
            let (excess, unread) = (value - self.cap, self.cap);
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
            Capped::Int { excess } | Capped::Varint { excess, .. } if size + 1 >= self.cap as usize => {
                size + excess as usize
            }
            _ => return Err(NotEnoughBytesError),
        };
        if size > self.bytes.len() {
            return Err(NotEnoughBytesError);
        }
        let bytes = self.get_bytes(size);
        // Byte strings may exceed `MAX_STRING`, but strings may not. The probe cannot tell which is being read, so it
        // returns invalid UTF-8, which only a string fails to decode.
        Ok(if size > MAX_STRING {
            Bytes::from_static(&[0xff])
        } else {
            bytes
        })
    }
}

#[cfg(test)]
mod tests {
    use broker_core::random::Random;

    use super::*;

    /// Reads a varint as `kafka-protocol` does.
    fn varint(buf: &mut impl Buf) -> Option<u32> {
        let mut value = 0;
        for index in 0..5 {
            let byte = buf.try_get_u8().ok()?;
            value |= u32::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                break;
            }
        }
        Some(value)
    }

    /// For any sequence of reads, a decoder sees no length above the cap, and sees smaller values unchanged.
    #[test]
    fn no_sequence_of_reads_gives_a_length_above_the_cap() {
        const BYTES: [u8; 9] = [0x00, 0x01, 0x10, 0x7f, 0x80, 0x80, 0x80, 0x81, 0xff];
        let mut random = Random::new(1, "reads");
        for _ in 0..50_000 {
            let frame: Bytes = (0..10).map(|_| BYTES[random.below(9) as usize]).collect();
            let (mut probe, mut plain) = (Probe::new(frame.clone()), frame.clone());
            loop {
                let read = match random.below(4) {
                    0 => probe
                        .try_get_u8()
                        .ok()
                        .map(i64::from)
                        .zip(plain.try_get_u8().ok().map(i64::from)),
                    1 => probe
                        .try_get_i32()
                        .ok()
                        .map(i64::from)
                        .zip(plain.try_get_i32().ok().map(i64::from)),
                    _ => varint(&mut probe).map(|seen| (seen.into(), varint(&mut plain).map_or(-1, i64::from))),
                };
                let Some((seen, real)) = read else { break };
                assert!(seen <= probe.cap.into(), "{seen} in {frame:x}");
                assert!(
                    seen == real || !matches!(probe.capped, Capped::No),
                    "{seen} for {real} in {frame:x}"
                );
            }
        }
    }

    #[test]
    fn the_cap_follows_the_size_of_the_frame() {
        for (size, cap) in [(4, 16_385), (100_000, 100_002), (1_000_000, 250_002)] {
            let mut probe = Probe::new(vec![0x7f; size].into());
            assert_eq!(probe.try_get_i32(), Ok(cap));
        }
    }
}
