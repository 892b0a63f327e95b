//! Decodes a payload into JSON.

use serde_json::{Map, Value};
use uuid::Uuid;

use super::types::{Content, Names, Type, TypeKind};

/// Limits zero-size values such as nulls, since a few bytes can declare any number of them.
const MAX_EMPTY_VALUES: usize = 1 << 20;
const MAX_DEPTH: usize = 64;

/// Ignores any bytes after the value, as deserializers do.
pub(super) fn read(schema: &Type, names: &Names, payload: &[u8]) -> Option<Value> {
    let mut reader = Reader {
        names,
        rest: payload,
        empty_values: 0,
    };
    reader.value(schema, 0)
}

struct Reader<'a> {
    names: &'a Names,
    rest: &'a [u8],
    empty_values: usize,
}

impl<'a> Reader<'a> {
    /// Decodes one value. A float that JSON cannot represent, such as NaN, becomes null, so that the other fields can
    /// still be matched.
    fn value(&mut self, schema: &Type, depth: usize) -> Option<Value> {
        if depth > MAX_DEPTH || self.empty_values > MAX_EMPTY_VALUES {
            return None;
        }
        let available = self.rest.len();
        let value = match &schema.type_kind {
            TypeKind::Reference => return self.value(self.names.get(&schema.name)?, depth),
            TypeKind::Null => Value::Null,
            TypeKind::Boolean => match self.take(1)? {
                [0] => false.into(),
                [1] => true.into(),
                _ => return None,
            },
            TypeKind::Int => i32::try_from(self.long()?).ok()?.into(),
            TypeKind::Long => self.long()?.into(),
            TypeKind::Float => f64::from(f32::from_le_bytes(self.take(4)?.try_into().ok()?)).into(),
            TypeKind::Double => f64::from_le_bytes(self.take(8)?.try_into().ok()?).into(),
            // Java accepts any string for the logical type `uuid`.
            TypeKind::String { .. } => self.string()?.into(),
            TypeKind::Bytes { size, content } => self.bytes(*size, *content)?,
            TypeKind::Enum(symbols) => symbols.get(self.count()?)?.as_str().into(),
            TypeKind::Union(branches) => {
                let branch = branches.get(self.count()?)?;
                self.value(branch, depth + 1)?
            }
            TypeKind::Array(item) => {
                let mut items = Vec::new();
                while let length @ 1.. = self.block_length()? {
                    for _ in 0..length {
                        items.push(self.value(item, depth + 1)?);
                    }
                }
                items.into()
            }
            TypeKind::Map(item) => {
                let mut entries = Map::new();
                while let length @ 1.. = self.block_length()? {
                    for _ in 0..length {
                        entries.insert(self.string()?.to_owned(), self.value(item, depth + 1)?);
                    }
                }
                entries.into()
            }
            TypeKind::Record(fields) => {
                let mut record = Map::new();
                for field in fields {
                    record.insert(field.name.clone(), self.value(&field.schema, depth + 1)?);
                }
                record.into()
            }
        };
        if self.rest.len() == available {
            self.empty_values += 1;
        }
        Some(value)
    }

    fn bytes(&mut self, size: Option<usize>, content: Content) -> Option<Value> {
        let size = size.or_else(|| self.count())?;
        let bytes = self.take(size)?;
        Some(match (content, str::from_utf8(bytes)) {
            (Content::Uuid, _) => Uuid::from_slice(bytes).ok()?.to_string().into(),
            (Content::Plain, Ok(text)) => text.into(),
            _ => bytes.into(),
        })
    }

    fn string(&mut self) -> Option<&'a str> {
        let size = self.count()?;
        str::from_utf8(self.take(size)?).ok()
    }

    fn block_length(&mut self) -> Option<u64> {
        let length = self.long()?;
        // A negative length is followed by the block's size in bytes.
        if length < 0 {
            self.long()?;
        }
        Some(length.unsigned_abs())
    }

    fn count(&mut self) -> Option<usize> {
        self.long()?.try_into().ok()
    }

    fn long(&mut self) -> Option<i64> {
        let mut zigzag = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
        }
        None
    }

    fn take(&mut self, size: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..size)
    }
}
