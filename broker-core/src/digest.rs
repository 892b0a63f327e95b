//! A fast 64-bit hash that is the same on every platform, for digests of metadata images and traces.
//!
//! `core::hash` passes integers by value, and this hasher reads each at a fixed width, so a derived `Hash` gives the
//! same digest everywhere. Slices of primitive integers (`[u32]`) are the exception, because `core` passes their raw
//! memory: hash their elements one by one.

use core::hash::{Hash, Hasher};

/// Mixes in one 64-bit word at a time. Each step is a bijection of the state, so two streams that differ in exactly one
/// word never collide.
#[derive(Clone, Copy, Debug)]
pub struct DigestHasher(u64);

/// 2^64 divided by the golden ratio, odd.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
const SEED: u64 = 0x243f_6a88_85a3_08d3;

impl DigestHasher {
    #[inline]
    pub fn new() -> DigestHasher {
        DigestHasher(SEED)
    }

    #[inline]
    fn word(&mut self, word: u64) {
        let mixed = (self.0 ^ word).wrapping_mul(MULTIPLIER);
        self.0 = mixed ^ (mixed >> 32);
    }
}

impl Default for DigestHasher {
    fn default() -> Self {
        DigestHasher::new()
    }
}

impl Hasher for DigestHasher {
    /// Hashes little-endian 8-byte words. A partial last word carries its length in the highest byte. (Slices and
    /// strings add their own length or terminator, as `core::hash` requires.)
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks::<8>();
        for word in words {
            self.word(u64::from_le_bytes(*word));
        }
        if !rest.is_empty() {
            let last = rest.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
            self.word(last | (rest.len() as u64) << 56);
        }
    }

    #[inline]
    fn write_u8(&mut self, value: u8) {
        self.word(u64::from(value));
    }

    #[inline]
    fn write_u16(&mut self, value: u16) {
        self.word(u64::from(value));
    }

    #[inline]
    fn write_u32(&mut self, value: u32) {
        self.word(u64::from(value));
    }

    #[inline]
    fn write_u64(&mut self, value: u64) {
        self.word(value);
    }

    #[inline]
    fn write_u128(&mut self, value: u128) {
        self.word(value as u64);
        self.word((value >> 64) as u64);
    }

    #[inline]
    fn write_usize(&mut self, value: usize) {
        self.word(value as u64);
    }

    /// Enum discriminants are hashed through this method. They are sign-extended so that 32-bit platforms agree.
    #[inline]
    fn write_isize(&mut self, value: isize) {
        self.word(value as i64 as u64);
    }

    /// Mixes the state once more, since the last word has been through only one multiplication.
    #[inline]
    fn finish(&self) -> u64 {
        let mut hash = self.0;
        hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        hash ^ (hash >> 31)
    }
}

pub fn digest_of<T: Hash + ?Sized>(value: &T) -> u64 {
    let mut hasher = DigestHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use crate::sorted::SortedSet;
    use alloc::vec::Vec;

    use super::*;
    use crate::types::{NodeId, Offset, TopicName};

    #[test]
    fn digests_are_the_same_for_good() {
        // These numbers are part of every recorded run: a change of the hasher invalidates recorded digests.
        for (name, digest, expected) in [
            ("nothing", DigestHasher::new().finish(), 0xe9e0_033e_3bad_af36),
            ("offset", digest_of(&Offset(7)), 0x9276_596d_e0e6_9955),
            ("name", digest_of(&TopicName::from("orders")), 0xe5a4_21f7_7ab7_b191),
            ("nodes", digest_of(&[NodeId(1), NodeId(2)][..]), 0x6e65_618d_c6f1_6a45),
        ] {
            assert_eq!(digest, expected, "{name}: {digest:#018x}");
        }
    }

    #[test]
    fn widths_do_not_show() {
        let wide = {
            let mut hasher = DigestHasher::new();
            hasher.write_u64(5);
            hasher.write_u64(u64::MAX);
            hasher.finish()
        };
        let native = {
            let mut hasher = DigestHasher::new();
            hasher.write_usize(5);
            hasher.write_isize(-1);
            hasher.finish()
        };
        assert_eq!(wide, native);
    }

    #[test]
    fn every_byte_and_every_length_counts() {
        let base = [0u8; 24];
        let mut digests = SortedSet::new();
        for length in 0..=base.len() {
            assert!(digests.insert(digest_of(&base[..length])), "{length} zeros");
        }
        for position in 0..base.len() {
            for bit in 0..8 {
                let mut flipped: Vec<u8> = base.to_vec();
                flipped[position] ^= 1 << bit;
                assert!(digests.insert(digest_of(&flipped[..])), "bit {bit} of byte {position}");
            }
        }
    }
}
