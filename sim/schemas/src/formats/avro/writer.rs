//! Encodes a JSON value. Equal values give equal bytes.

use serde_json::{Map, Value};
use uuid::Uuid;

use super::types::{Content, Field, Names, Type, TypeKind};

const MAX_DEPTH: usize = 64;
/// Defaults and decimals are padded to the size of a `fixed`, which a schema can make arbitrarily large.
const MAX_FIXED_SIZE: usize = 32 << 20;

pub(super) fn write(schema: &Type, names: &Names, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
    // Confluent's serializers write a top-level `bytes` value without its length.
    if let (
        TypeKind::Bytes {
            size: None,
            content: Content::Plain,
        },
        Value::String(text),
    ) = (&schema.type_kind, value)
    {
        out.extend(text.as_bytes());
        return Ok(());
    }
    let mut writer = Writer {
        names,
        is_in_default: false,
        out,
    };
    writer.value(schema, value, 0)
}

struct Writer<'a> {
    names: &'a Names,
    /// Whether the value is part of a field's default, in which each character of a string stands for a byte.
    is_in_default: bool,
    out: &'a mut Vec<u8>,
}

impl Writer<'_> {
    fn value(&mut self, schema: &Type, value: &Value, depth: usize) -> Result<(), String> {
        if depth >= MAX_DEPTH {
            return Err(format!("it nests more than {MAX_DEPTH} deep"));
        }
        match (&schema.type_kind, value) {
            (TypeKind::Reference, _) => self.value(&self.names[&schema.name], value, depth),
            (TypeKind::Union(branches), _) => self.union(branches, value, depth + 1),
            (TypeKind::Record(fields), Value::Object(given)) => self.record(&schema.name, fields, given, depth + 1),
            (TypeKind::Array(item), Value::Array(values)) => {
                self.block(values.iter(), |writer, value| writer.value(item, value, depth + 1))
            }
            (TypeKind::Map(item), Value::Object(entries)) => self.block(entries.iter(), |writer, (key, value)| {
                writer.with_length(key.as_bytes());
                writer.value(item, value, depth + 1)
            }),
            (type_kind, _) => self.scalar(type_kind, value).ok_or_else(|| match type_kind {
                TypeKind::String { is_uuid: true }
                | TypeKind::Bytes {
                    content: Content::Uuid, ..
                } => format!("{value} is not a UUID"),
                _ => format!("{value} is not of type {}", schema.name),
            }),
        }
    }

    fn record(&mut self, name: &str, fields: &[Field], given: &Map<String, Value>, depth: usize) -> Result<(), String> {
        for key in given.keys() {
            if fields.iter().all(|field| field.name != *key) {
                return Err(format!("{name} has no field `{key}`"));
            }
        }
        for Field { name, schema, default } in fields {
            match (given.get(name), default) {
                (Some(value), _) => self
                    .value(schema, value, depth)
                    .map_err(|why| format!("`{name}`: {why}"))?,
                (None, Some(default)) => {
                    let was_in_default = core::mem::replace(&mut self.is_in_default, true);
                    let written = self.value(schema, default, depth);
                    self.is_in_default = was_in_default;
                    written.map_err(|why| format!("the default of `{name}`: {why}"))?;
                }
                (None, None) => return Err(format!("`{name}` is missing, and has no default")),
            }
        }
        Ok(())
    }

    /// Writes the branch that `{"TYPE": value}` names, as in Avro's JSON encoding, or else the first branch that fits.
    fn union(&mut self, branches: &[Type], value: &Value, depth: usize) -> Result<(), String> {
        let tagged = value.as_object().filter(|object| object.len() == 1);
        let named = (0..branches.len()).filter_map(|index| Some((index, tagged?.get(&branches[index].name)?)));
        let start = self.out.len();
        let mut reasons = Vec::new();
        for (index, value) in named.chain((0..branches.len()).map(|index| (index, value))) {
            self.long(index as i64);
            match self.value(&branches[index], value, depth) {
                Ok(()) => return Ok(()),
                Err(_) if matches!(branches[index].type_kind, TypeKind::Null) && branches.len() > 1 => {}
                Err(why) => reasons.push(why),
            }
            self.out.truncate(start);
        }
        Err(reasons.join(", and "))
    }

    fn block<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        write: impl Fn(&mut Self, T) -> Result<(), String>,
    ) -> Result<(), String> {
        if items.len() > 0 {
            self.long(items.len() as i64);
        }
        for item in items {
            write(self, item)?;
        }
        self.long(0);
        Ok(())
    }

    /// Returns `None` if the value does not fit.
    fn scalar(&mut self, type_kind: &TypeKind, value: &Value) -> Option<()> {
        match type_kind {
            TypeKind::Null => value.as_null()?,
            TypeKind::Boolean => self.out.push(value.as_bool()?.into()),
            TypeKind::Int => self.long(i32::try_from(value.as_i64()?).ok()?.into()),
            TypeKind::Long => self.long(value.as_i64()?),
            TypeKind::Float => self.out.extend((float(value)? as f32).to_le_bytes()),
            TypeKind::Double => self.out.extend(float(value)?.to_le_bytes()),
            TypeKind::String { is_uuid: true } if !self.is_in_default => {
                self.with_length(Uuid::try_parse(value.as_str()?).ok()?.to_string().as_bytes());
            }
            TypeKind::String { .. } => self.with_length(value.as_str()?.as_bytes()),
            TypeKind::Enum(symbols) => self.long(symbols.iter().position(|symbol| value == symbol)? as i64),
            TypeKind::Bytes { size: None, content } => self.with_length(&self.bytes(None, *content, value)?),
            TypeKind::Bytes {
                size: Some(size @ ..=MAX_FIXED_SIZE),
                content,
            } => {
                let mut bytes = self.bytes(Some(*size), *content, value)?;
                if bytes.len() != *size && !self.is_in_default {
                    return None;
                }
                bytes.resize(*size, 0);
                self.out.extend(bytes);
            }
            _ => return None,
        }
        Some(())
    }

    fn bytes(&self, size: Option<usize>, content: Content, value: &Value) -> Option<Vec<u8>> {
        match (content, value) {
            (Content::Decimal { precision, scale }, Value::Number(number)) => {
                twos_complement(unscaled(&number.to_string(), precision, scale)?, size)
            }
            (_, Value::String(text)) if self.is_in_default => latin_1(text),
            (Content::Uuid, Value::String(text)) if text.len() == 16 => Some(text.as_bytes().to_vec()),
            (Content::Uuid, Value::String(text)) => Some(Uuid::try_parse(text).ok()?.as_bytes().to_vec()),
            (Content::Plain, Value::String(text)) if size.is_none() => Some(text.as_bytes().to_vec()),
            (Content::Plain, Value::Array(_)) if size.is_none() => serde_json::from_value(value.clone()).ok(),
            (Content::Plain | Content::Decimal { .. }, Value::String(text)) => latin_1(text),
            _ => None,
        }
    }

    fn with_length(&mut self, bytes: &[u8]) {
        self.long(bytes.len() as i64);
        self.out.extend(bytes);
    }

    fn long(&mut self, number: i64) {
        let mut zigzag = ((number << 1) ^ (number >> 63)) as u64;
        while zigzag >= 0x80 {
            self.out.push(zigzag as u8 | 0x80);
            zigzag >>= 7;
        }
        self.out.push(zigzag as u8);
    }
}

fn float(value: &Value) -> Option<f64> {
    match value.as_str() {
        Some("NaN") => Some(f64::NAN),
        Some("INF" | "Infinity") => Some(f64::INFINITY),
        Some("-INF" | "-Infinity") => Some(f64::NEG_INFINITY),
        _ => value.as_f64(),
    }
}

fn latin_1(text: &str) -> Option<Vec<u8>> {
    text.chars().map(|character| u8::try_from(character).ok()).collect()
}

/// The unscaled value of a decimal, `number` × 10^`scale`. `None` if it exceeds the precision or scale.
fn unscaled(number: &str, precision: usize, scale: usize) -> Option<i128> {
    let (integer, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.trim_end_matches('0');
    let zeros = scale.checked_sub(fraction.len())?.try_into().ok()?;
    let digits: i128 = format!("{integer}{fraction}").parse().ok()?;
    let value = digits.checked_mul(10_i128.checked_pow(zeros)?)?;
    (value.unsigned_abs().to_string().len() <= precision).then_some(value)
}

fn twos_complement(value: i128, size: Option<usize>) -> Option<Vec<u8>> {
    let needed = (128 - value.leading_zeros().max(value.leading_ones())) as usize / 8 + 1;
    let size = size.unwrap_or(needed);
    if size < needed {
        return None;
    }
    Some(
        (0..size)
            .rev()
            .map(|index| (value >> (8 * index).min(127)) as u8)
            .collect(),
    )
}
