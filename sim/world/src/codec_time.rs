//! The codecs of simulated nodes: the real ones, and how much CPU time they would have taken there.
//!
//! Their speeds are those of lzbench on one core of about 5 GHz, on the Silesia corpus: the same for all hardware, since what
//! matters is how the codecs compare with each other and with the network.

use std::cell::Cell;

use broker_core::protocol::Codecs;
use broker_core::types::Compression;

/// The real codecs, which note their time.
pub(crate) const CODECS: Codecs = Codecs {
    compress: |codec, bytes| {
        spend(bytes.len(), speeds(codec).0);
        (codecs::CODECS.compress)(codec, bytes)
    },
    decompress: |codec, bytes, most| {
        let plain = (codecs::CODECS.decompress)(codec, bytes, most)?;
        spend(plain.len(), speeds(codec).1);
        Some(plain)
    },
};

thread_local! {
    /// In nanoseconds.
    static SPENT: Cell<u64> = const { Cell::new(0) };
}

/// How many nanoseconds the codecs of this thread would have taken since this was asked for last.
#[inline]
pub(crate) fn take() -> u64 {
    SPENT.take()
}

fn spend(bytes: usize, speed: u64) {
    SPENT.set(SPENT.get() + bytes as u64 * 1_000 / speed);
}

/// Compression and decompression at Kafka's default levels, in MB of plain records a second.
fn speeds(codec: Compression) -> (u64, u64) {
    match codec {
        Compression::None => (u64::MAX, u64::MAX),
        // zlib 1.2.11 -6
        Compression::Gzip => (35, 407),
        Compression::Snappy => (560, 1_790),
        Compression::Lz4 => (737, 4_448),
        // Level 3, between 2 (356, 1067) and 5 (104, 932).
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
