//! The key hashes of different client libraries, which send the same key to different partitions.

use super::murmur2::partition_for_key;
use crate::config::Partitioner;

impl Partitioner {
    /// The partition of a record with this key among `partitions` (at least 1).
    pub fn partition(self, key: &[u8], partitions: u32) -> u32 {
        match self {
            Partitioner::Murmur2 => partition_for_key(key, partitions),
            Partitioner::Crc32 => crc32fast::hash(key) % partitions,
            Partitioner::Fnv1a => fnv1a(key) % partitions,
        }
    }
}

/// The 32-bit FNV-1a hash as Go's clients use it: read as a signed number, then made absolute.
fn fnv1a(key: &[u8]) -> u32 {
    let hash = key.iter().fold(0x811c_9dc5, |hash: u32, byte| {
        (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)
    });
    (hash as i32).unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The vectors of librdkafka (`tests/0048-partitioner.c`, `src/rdfnv1a.c`).
    #[test]
    fn keys_go_where_the_clients_send_them() {
        const MANY: u32 = u32::MAX;
        for (key, crc32, fnv) in [
            ("", 0, 0x7ee3_623b),
            ("23456", 0xb1b4_51d7, 0x27e6_f469),
            (
                "this is another string with more length to it perhaps",
                0xb015_0df7,
                0x155e_3e5f,
            ),
            ("hejsan", 0xd077_037e, 0x17b1_e27a),
        ] {
            let key = key.as_bytes();
            assert_eq!(Partitioner::Crc32.partition(key, MANY), crc32, "{key:?}");
            assert_eq!(Partitioner::Fnv1a.partition(key, MANY), fnv, "{key:?}");
            assert_eq!(Partitioner::Crc32.partition(key, 17), crc32 % 17, "{key:?}");
        }
    }
}
