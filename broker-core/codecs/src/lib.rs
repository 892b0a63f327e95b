//! Kafka's record batch compression (gzip, snappy, lz4 and zstd), implemented with third-party libraries.
//!
//! The host passes these to the core as [`Codecs`], because the libraries need an operating system. Compression levels
//! are Kafka's defaults. Each codec can read what any client writes.
#![forbid(unsafe_code)]

use std::io::{self, Read, Write};

use broker_core::protocol::Codecs;
use broker_core::types::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

pub const CODECS: Codecs = Codecs { compress, decompress };

/// Kafka's default of `compression.zstd.level`.
const ZSTD_LEVEL: i32 = 3;

fn compress(codec: Compression, bytes: &[u8]) -> Vec<u8> {
    let compressed = match codec {
        Compression::None => Ok(bytes.to_vec()),
        Compression::Gzip => gzip(bytes),
        Compression::Snappy => snappy(bytes),
        Compression::Lz4 => lz4(bytes),
        Compression::Zstd => zstd::stream::encode_all(bytes, ZSTD_LEVEL),
    };
    compressed.expect("memory takes everything")
}

fn decompress(codec: Compression, bytes: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    match codec {
        Compression::None => (bytes.len() <= max_bytes).then(|| bytes.to_vec()),
        Compression::Gzip => read(MultiGzDecoder::new(bytes), max_bytes),
        Compression::Snappy => unsnappy(bytes, max_bytes),
        Compression::Lz4 => read(FrameDecoder::new(bytes), max_bytes),
        Compression::Zstd => read(zstd::stream::Decoder::new(bytes).ok()?, max_bytes),
    }
}

/// Reads a decoder to the end. Returns `None` on an error, or if the output exceeds `max_bytes`.
fn read(decoder: impl Read, max_bytes: usize) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    decoder.take(max_bytes as u64 + 1).read_to_end(&mut bytes).ok()?;
    (bytes.len() <= max_bytes).then_some(bytes)
}

fn gzip(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(bytes)?;
    encoder.finish()
}

fn lz4(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let frame = FrameInfo::new()
        .block_size(BlockSize::Max64KB)
        .block_mode(BlockMode::Independent);
    let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
    encoder.write_all(bytes)?;
    Ok(encoder.finish()?)
}

/// The header of Java's snappy streams: magic bytes, the format version, and the minimum compatible version.
const XERIAL: [u8; 16] = *b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
/// The uncompressed size of one block of a snappy stream, in bytes.
const BLOCK: usize = 32 * 1024;

/// Compresses in the Java client's format: a header, then length-prefixed blocks.
fn snappy(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut out = XERIAL.to_vec();
    for block in bytes.chunks(BLOCK) {
        let block = snap::raw::Encoder::new().compress_vec(block)?;
        out.extend((block.len() as u32).to_be_bytes());
        out.extend(block);
    }
    Ok(out)
}

/// Decompresses either the Java client's format or the single unframed block that other clients write.
fn unsnappy(bytes: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    let Some(mut rest) = bytes.strip_prefix(&XERIAL[..8]) else {
        return block(bytes, max_bytes);
    };
    rest = rest.get(8..)?;
    let mut out = Vec::new();
    while let Some((length, after_length)) = rest.split_first_chunk() {
        let (compressed, others) = after_length.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        out.extend(block(compressed, max_bytes - out.len())?);
        rest = others;
    }
    rest.is_empty().then_some(out)
}

fn block(bytes: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    let length = snap::raw::decompress_len(bytes).ok()?;
    (length <= max_bytes).then(|| snap::raw::Decoder::new().decompress_vec(bytes).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [Compression; 5] = [
        Compression::None,
        Compression::Gzip,
        Compression::Snappy,
        Compression::Lz4,
        Compression::Zstd,
    ];

    #[test]
    fn what_is_compressed_reads_back() {
        for size in [0, 1, 100, BLOCK, 3 * BLOCK + 17, 1 << 20] {
            let bytes: Vec<u8> = (0..size).map(|at| (at / 7 % 251) as u8).collect();
            for codec in ALL {
                let small = compress(codec, &bytes);
                assert_eq!(decompress(codec, &small, size).as_ref(), Some(&bytes), "{codec:?}");
                if size > 0 {
                    assert_eq!(
                        decompress(codec, &small, size - 1),
                        None,
                        "{codec:?}: more than asked for"
                    );
                }
                assert!(
                    codec == Compression::None || size < BLOCK || small.len() < size / 4,
                    "{codec:?}"
                );
            }
        }
    }

    #[test]
    fn what_is_damaged_is_refused() {
        let bytes = b"one record after the other, ".repeat(100);
        for codec in &ALL[1..] {
            let small = compress(*codec, &bytes);
            for cut in [1, small.len() / 2, small.len() - 5] {
                assert_ne!(
                    decompress(*codec, &small[..cut], 1 << 20),
                    Some(bytes.clone()),
                    "{codec:?}"
                );
            }
            assert_eq!(decompress(*codec, b"no such thing", 1 << 20), None, "{codec:?}");
        }
    }
}
