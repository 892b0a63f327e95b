//! The format of a log's small files: a CRC-32C, then the content.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Serializes `content`, prefixed with its checksum.
pub(super) fn encode(content: &impl Serialize) -> Bytes {
    let content = postcard::to_vec(content).expect("it is always serialisable into memory");
    let crc = crc32c::crc32c(&content).to_be_bytes();
    [&crc[..], &content].concat().into()
}

/// Decodes a file, or returns `None` if it is missing or damaged. Callers must still validate the content, since the
/// file may come from another version.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (crc, content) = bytes.split_first_chunk()?;
    let is_intact = crc32c::crc32c(content) == u32::from_be_bytes(*crc);
    is_intact.then(|| postcard::from_bytes(content).ok()).flatten()
}
