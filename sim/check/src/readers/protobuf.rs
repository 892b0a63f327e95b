//! Reads Protobuf's wire format without a schema, so that fields have only numbers.

use super::field::Id;

/// How many levels of nested messages are read.
const MAX_NESTING: usize = 4;
const MAX_VARINT_BYTES: usize = 10;

const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const LENGTH_DELIMITED: u64 = 2;
const FIXED_32: u64 = 5;

/// Every field with its path, such as `2.1`, in wire order. Numbers are converted to decimal text. `None` if `message`
/// is not valid Protobuf.
pub(super) fn fields(message: &[u8]) -> Option<Vec<(String, Id)>> {
    nested_fields(message, MAX_NESTING)
}

fn nested_fields(mut bytes: &[u8], levels: usize) -> Option<Vec<(String, Id)>> {
    let decimal = |number: i64| Id::from(number.to_string().into_bytes());
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let tag = take_varint(&mut bytes)?;
        let number = tag >> 3;
        let wire_type = tag & 7;
        let value = match wire_type {
            _ if number == 0 => return None,
            VARINT => decimal(take_varint(&mut bytes)?.cast_signed()),
            FIXED_64 => decimal(i64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?)),
            FIXED_32 => decimal(u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?).into()),
            LENGTH_DELIMITED => {
                let length = usize::try_from(take_varint(&mut bytes)?).ok()?;
                Id::from(bytes.split_off(..length)?)
            }
            _ => return None,
        };
        // Only a schema tells a string from a message, so bytes that could be either are listed as both.
        if wire_type == LENGTH_DELIMITED && levels > 0 {
            let inner = nested_fields(&value, levels - 1).into_iter().flatten();
            fields.extend(inner.map(|(path, value)| (format!("{number}.{path}"), value)));
        }
        fields.push((number.to_string(), value));
    }
    Some(fields)
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().take(MAX_VARINT_BYTES).position(|byte| byte & 0x80 == 0)?;
    let groups = bytes.split_off(..=last)?.iter();
    Some(groups.rfold(0, |value, group| (value << 7) | u64::from(group & 0x7f)))
}
