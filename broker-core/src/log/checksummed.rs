//! The format of a log's small files: a CRC-32C, then the content.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// What the file has.
pub(super) fn encode(content: &impl Serialize) -> Bytes {
    let content = postcard::to_vec(content).expect("it is always serialisable into memory");
    let crc = crc32c::crc32c(&content).to_be_bytes();
    [&crc[..], &content].concat().into()
}

/// What a file says; `None` if it is missing or damaged. A right checksum does not make it possible: it may be of another
/// version.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (crc, content) = bytes.split_first_chunk()?;
    let is_whole = crc32c::crc32c(content) == u32::from_be_bytes(*crc);
    is_whole.then(|| postcard::from_bytes(content).ok()).flatten()
}
