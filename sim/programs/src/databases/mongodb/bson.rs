//! Converts between BSON and plain JSON, so that ids look the same as in Kafka records.
//!
//! The `bson` crate is not used, because its conversion enables `serde_json`'s `preserve_order`, which would reorder
//! all JSON that Trial writes.

use serde_json::Value;

use super::legacy_uuids;
use crate::databases::binary::{text_of, uuid};

/// The nesting limit when decoding. MongoDB's own limit is lower.
const MAX_DEPTH: usize = 256;

/// Encodes a document with these fields, in order. Numbers become 64-bit integers, except where the server requires 32
/// bits.
pub(super) fn encode(fields: Vec<(String, &Value)>) -> Vec<u8> {
    let mut body = Vec::new();
    for (name, value) in fields {
        let (kind, bytes) = match value {
            Value::String(text) => (
                0x02,
                [&(text.len() as u32 + 1).to_le_bytes(), text.as_bytes(), &[0]].concat(),
            ),
            Value::Object(fields) => (0x03, encode(fields.keys().cloned().zip(fields.values()).collect())),
            Value::Array(items) => (
                0x04,
                encode((0..items.len()).map(|index| index.to_string()).zip(items).collect()),
            ),
            Value::Bool(flag) => (0x08, vec![u8::from(*flag)]),
            Value::Null => (0x0a, Vec::new()),
            Value::Number(number) if name == "conversationId" => {
                let id = number.as_i64().unwrap_or_default() as i32;
                (0x10, id.to_le_bytes().to_vec())
            }
            Value::Number(number) => (0x12, number.as_i64().unwrap_or_default().to_le_bytes().to_vec()),
        };
        body.extend([&[kind], name.as_bytes(), &[0], &bytes].concat());
    }
    [&(body.len() as u32 + 5).to_le_bytes()[..], &body, &[0]].concat()
}

pub(super) fn decode(bytes: &[u8]) -> Option<Value> {
    Reader(bytes).value(0x03, 0)
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn length(&mut self) -> Option<usize> {
        Some(u32::from_le_bytes(self.array()?) as usize)
    }

    /// Reads a string of `length` bytes, including its final NUL.
    fn text(&mut self, length: usize) -> Option<String> {
        Some(String::from_utf8_lossy(self.take(length)?.strip_suffix(&[0])?).into_owned())
    }

    fn name(&mut self) -> Option<String> {
        self.text(self.0.iter().position(|byte| *byte == 0)? + 1)
    }

    fn string(&mut self) -> Option<String> {
        let length = self.length()?;
        self.text(length)
    }

    fn fields(&mut self, depth: usize) -> Option<Vec<(String, Value)>> {
        self.length().filter(|_| depth < MAX_DEPTH)?;
        let mut fields = Vec::new();
        while let [kind @ 1..=255] = self.array()? {
            fields.push((self.name()?, self.value(kind, depth + 1)?));
        }
        Some(fields)
    }

    fn value(&mut self, kind: u8, depth: usize) -> Option<Value> {
        Some(match kind {
            // JavaScript stores large integer ids as doubles. Going through text drops the `.0`, so that they match the
            // same ids in Kafka records.
            0x01 => f64::from_le_bytes(self.array()?)
                .to_string()
                .parse()
                .unwrap_or_default(),
            0x02 | 0x0d | 0x0e => self.string()?.into(),
            0x03 => self.fields(depth)?.into_iter().collect(),
            0x04 => self.fields(depth)?.into_iter().map(|(_, item)| item).collect(),
            0x05 => {
                let length = self.length()?;
                match self.take(length + 1)?.split_first()? {
                    (3, bytes) if length == 16 => legacy_uuids::unresolved(bytes),
                    (4, bytes) if length == 16 => uuid(bytes).into(),
                    (_, bytes) => text_of(bytes),
                }
            }
            0x06 | 0x0a | 0x7f | 0xff => Value::Null,
            0x07 => hex::encode(self.take(12)?).into(),
            0x08 => (self.array()? != [0]).into(),
            0x09 | 0x11 | 0x12 => i64::from_le_bytes(self.array()?).into(),
            0x0b => format!("/{}/{}", self.name()?, self.name()?).into(),
            0x0c => format!("{}/{}", self.string()?, hex::encode(self.take(12)?)).into(),
            0x0f => {
                let length = self.length()?;
                text_of(self.take(length.checked_sub(4)?)?)
            }
            0x10 => i32::from_le_bytes(self.array()?).into(),
            0x13 => decimal(u128::from_le_bytes(self.array()?)),
            _ => return None,
        })
    }
}

/// Decodes a Decimal128: a sign, a 14-bit biased exponent, and a 113-bit significand. Infinity and NaN become null.
fn decimal(bits: u128) -> Value {
    let sign = if bits >> 127 == 1 { "-" } else { "" };
    let digits = bits & ((1 << 113) - 1);
    match ((bits >> 113) & 0x3fff) as i32 - 6176 {
        0 => format!("{sign}{digits}").into(),
        6112.. => Value::Null,
        exponent => format!("{sign}{digits}e{exponent}").parse().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_whole_document_is_decoded() {
        let value = json!({"items": [1, "é", null], "paid": true});
        let bytes = encode(vec![("order".to_owned(), &value)]);
        assert_eq!(decode(&bytes), Some(json!({"order": value})));
        assert!((0..bytes.len()).all(|length| decode(&bytes[..length]).is_none()));
    }
}
