//! Wraps the real compression codecs to measure the CPU time that they would take on a simulated node.
//!
//! The speeds come from lzbench on the Silesia corpus, on one core of about 5 GHz. They are the same for all simulated
//! hardware, since what matters is how the codecs compare with each other and with the network.

use std::cell::Cell;

use broker_core::protocol::Codecs;
use broker_core::types::Compression;

/// The real codecs, wrapped to accumulate their simulated CPU time.
pub(crate) const CODECS: Codecs = Codecs {
    compress: |codec, bytes| {
        spend(bytes.len(), speeds(codec).0);
        (codecs::CODECS.compress)(codec, bytes)
    },
    decompress: |codec, bytes, max_len| {
        let plain = (codecs::CODECS.decompress)(codec, bytes, max_len)?;
        spend(plain.len(), speeds(codec).1);
        Some(plain)
    },
};

thread_local! {
    /// The simulated codec time accumulated on this thread, in nanoseconds.
    static SPENT: Cell<u64> = const { Cell::new(0) };
}

/// Returns the simulated nanoseconds that this thread has spent in codecs since the last call.
#[inline]
pub(crate) fn take() -> u64 {
    SPENT.take()
}

fn spend(bytes: usize, speed: u64) {
    SPENT.set(SPENT.get() + bytes as u64 * 1_000 / speed);
}

/// The compression and decompression speeds at Kafka's default levels, in MB of uncompressed records per second.
fn speeds(codec: Compression) -> (u64, u64) {
    match codec {
        Compression::None => (u64::MAX, u64::MAX),
        // zlib 1.2.11 -6
        Compression::Gzip => (35, 407),
        Compression::Snappy => (560, 1_790),
        Compression::Lz4 => (737, 4_448),
        // Level 3, estimated from the figures for level 2 (356, 1067) and level 5 (104, 932).
        Compression::Zstd => (270, 1_020),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_codecs_take_is_taken_once() {
        let plain = vec![7; 1_000_000];
        for (codec, small, back) in [
            (Compression::Gzip, 28_571_428, 2_457_002),
            (Compression::Lz4, 1_356_852, 224_820),
            (Compression::None, 0, 0),
        ] {
            let compressed = (CODECS.compress)(codec, &plain);
            assert_eq!(take(), small, "{codec:?}");
            assert_eq!(
                (CODECS.decompress)(codec, &compressed, plain.len()).as_ref(),
                Some(&plain)
            );
            assert_eq!((take(), take()), (back, 0), "{codec:?}");
        }
    }
}
