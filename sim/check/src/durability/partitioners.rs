//! The key partitioners of Kafka's clients, for wrong-partition. They are implemented independently of the core's.

use broker_core::config::Partitioner;

/// The partition for `key` in a topic with `count` partitions.
pub(crate) fn partition(partitioner: Partitioner, key: &[u8], count: u32) -> u32 {
    let bytes = key.iter().map(|byte| u32::from(*byte));
    let hash = match partitioner {
        Partitioner::Murmur2 => murmur2(key) & 0x7fff_ffff,
        Partitioner::Crc32 => {
            let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xedb8_8320);
            !bytes.fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ byte, shift))
        }
        Partitioner::Fnv1a => bytes
            .fold(2_166_136_261, |hash: u32, byte| (hash ^ byte).wrapping_mul(16_777_619))
            .cast_signed()
            .unsigned_abs(),
    };
    hash % count
}

/// MurmurHash2 with the seed of the Java client.
fn murmur2(key: &[u8]) -> u32 {
    let times = |word: u32| word.wrapping_mul(0x5bd1_e995);
    let hash = key.chunks(4).fold(0x9747_b28c ^ key.len() as u32, |hash, chunk| {
        let word = chunk.iter().rev().fold(0, |word, byte| word << 8 | u32::from(*byte));
        match chunk.len() {
            4 => times(hash) ^ times(times(word) ^ (times(word) >> 24)),
            _ => times(hash ^ word),
        }
    });
    let hash = times(hash ^ (hash >> 13));
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_the_published_ones() {
        assert_eq!(murmur2(b"21").cast_signed(), -973_932_308);
        assert_eq!(murmur2(b"foobar").cast_signed(), -790_332_482);
        assert_eq!(partition(Partitioner::Crc32, b"123456789", u32::MAX), 0xcbf4_3926);
        assert_eq!(
            partition(Partitioner::Fnv1a, b"a", u32::MAX),
            0xe40c_292c_u32.wrapping_neg()
        );
    }
}
