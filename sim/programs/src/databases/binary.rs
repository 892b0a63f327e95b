//! Converts binary values to text, so that they can be searched for ids.

use serde_json::Value;

pub(crate) fn uuid(bytes: &[u8]) -> String {
    uuid::Uuid::from_slice(bytes).expect("a UUID has 16 bytes").to_string()
}

/// Whether bytes have the length, a version and the variant of a UUID.
pub(crate) fn is_uuid(bytes: &[u8]) -> bool {
    bytes.len() == 16 && (1..=8).contains(&(bytes[6] >> 4)) && bytes[8] >> 6 == 2
}

/// Converts bytes to a string, keeping any text within them. 16 bytes that look like a UUID are formatted as one, since
/// ORMs store UUIDs that way.
pub(crate) fn text_of(bytes: &[u8]) -> Value {
    match str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) if is_uuid(bytes) => uuid(bytes).into(),
        Err(_) => String::from_utf8_lossy(bytes).into(),
    }
}
