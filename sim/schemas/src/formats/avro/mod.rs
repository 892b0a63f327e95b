//! Avro's binary encoding.
//!
//! The library keeps maps in random order, and drops fields that a schema lacks. So [`Writer`] walks the containers
//! itself, and leaves the other values to the library.

mod linker;
mod parser;

use std::sync::Arc;

use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::schema::{DecimalSchema, InnerDecimalSchema, ResolvedSchema, UuidSchema};
use apache_avro::types::Value as Datum;
use apache_avro::writer::datum::GenericDatumWriter;
use apache_avro::{Schema, util};
use serde_json::Value;

use self::linker::{PREFIX, Purpose, link, message};
use self::parser::Parser;
use crate::codec::{Codec, Encode, Imports};

/// A few bytes can claim any number of items.
const MAX_DECODED: usize = 32 << 20;
const MAX_DEPTH: usize = 64;

pub(super) struct Avro {
    parser: Parser,
    /// The imports, and then the schema itself.
    writing: Vec<Schema>,
    reading: Vec<Schema>,
    canonical: String,
}

impl Avro {
    pub fn parse(text: &str, imports: &Imports<'_>) -> Result<Avro, String> {
        util::max_allocation_bytes(MAX_DECODED);
        util::max_decode_recursion_depth(MAX_DEPTH);
        let mut parser = Parser::default();
        let texts = imports.iter().map(|(_, text)| *text).chain([text]);
        let roots = texts.map(|text| parser.parse(text)).collect::<Result<Vec<_>, _>>()?;
        Ok(Avro {
            writing: link(&roots, &parser.definitions, Purpose::Writing)?,
            reading: link(&roots, &parser.definitions, Purpose::Reading)?,
            // Avro's own canonical form drops defaults, by which the registry tells schemas apart.
            canonical: serde_json::json!([roots.last(), parser.definitions]).to_string(),
            parser,
        })
    }
}

fn resolved(schemas: &[Schema]) -> Result<ResolvedSchema<'_>, String> {
    ResolvedSchema::new_with_schemata(schemas.iter().collect()).map_err(message)
}

impl Codec for Avro {
    fn canonical(&self) -> &str {
        &self.canonical
    }

    fn check_defaults(&self) -> Result<(), String> {
        self.parser.check_defaults()
    }

    fn encoder(self: Arc<Self>, _: Option<&str>) -> Result<Encode, String> {
        let root = self.writing.len() - 1;
        Ok(Arc::new(move |value, out| match (&self.writing[root], value) {
            // Confluent's serializers write these without their length.
            (Schema::Bytes, Value::String(text)) => {
                out.extend(text.as_bytes());
                Ok(())
            }
            (schema, _) => Writer {
                names: resolved(&self.writing)?,
                is_in_default: false,
                out,
            }
            .write(schema, value, 0),
        }))
    }

    fn decode(&self, mut payload: &[u8]) -> Option<Value> {
        let reader =
            GenericDatumReader::builder(self.reading.last()?).resolved_writer_schemata(resolved(&self.reading).ok()?);
        Some(json(reader.build().ok()?.read_value(&mut payload).ok()?))
    }
}

/// A value that JSON lacks, such as NaN, becomes null, so that the other fields still match.
fn json(datum: Datum) -> Value {
    let entry = |(name, datum)| (name, json(datum));
    match datum {
        Datum::Union(_, inner) => json(*inner),
        Datum::Array(items) => items.into_iter().map(json).collect(),
        Datum::Map(entries) => entries.into_iter().map(entry).collect(),
        Datum::Record(fields) => fields.into_iter().map(entry).collect(),
        Datum::Bytes(bytes) | Datum::Fixed(_, bytes) => {
            String::from_utf8(bytes).map_or_else(|error| error.into_bytes().into(), Value::String)
        }
        other => other.try_into().unwrap_or_default(),
    }
}

struct Writer<'a> {
    names: ResolvedSchema<'a>,
    /// Whether the value is part of a field's default, in which each character of a string stands for a byte.
    is_in_default: bool,
    out: &'a mut Vec<u8>,
}

impl<'a> Writer<'a> {
    fn write(&mut self, schema: &'a Schema, value: &Value, depth: usize) -> Result<(), String> {
        if depth >= MAX_DEPTH {
            return Err(format!("it nests more than {MAX_DEPTH} deep"));
        }
        let mismatch = || match schema {
            Schema::Uuid(_) => format!("{value} is not a UUID"),
            _ => format!("{value} is not of type {}", type_name(schema)),
        };
        match (schema, value) {
            (Schema::Ref { name }, _) => {
                let named = *self.names.get_names().get(name).ok_or_else(mismatch)?;
                self.write(named, value, depth + 1)
            }
            (Schema::Union(union), _) => self.union(union.variants(), value, depth + 1),
            (Schema::Record(record), Value::Object(given)) => {
                if let Some(name) = given
                    .keys()
                    .find(|name| record.fields.iter().all(|field| field.name != **name))
                {
                    return Err(format!("{} has no field `{name}`", type_name(schema)));
                }
                record.fields.iter().try_for_each(|field| {
                    let name = &field.name;
                    match (given.get(name), &field.default) {
                        (Some(value), _) => self
                            .write(&field.schema, value, depth + 1)
                            .map_err(|why| format!("`{name}`: {why}")),
                        (None, Some(default)) => {
                            let was_in_default = core::mem::replace(&mut self.is_in_default, true);
                            let written = self.write(&field.schema, default, depth + 1);
                            self.is_in_default = was_in_default;
                            written.map_err(|why| format!("the default of `{name}`: {why}"))
                        }
                        (None, None) => Err(format!("`{name}` is missing, and has no default")),
                    }
                })
            }
            (Schema::Array(array), Value::Array(items)) => {
                self.block(items.iter(), |writer, item| writer.write(&array.items, item, depth + 1))
            }
            (Schema::Map(map), Value::Object(entries)) => self.block(entries.iter(), |writer, (key, value)| {
                writer.datum(&Schema::String, &key.as_str().into())?;
                writer.write(&map.types, value, depth + 1)
            }),
            (Schema::Decimal(decimal), Value::Number(number)) => {
                let bytes = unscaled(decimal, &number.to_string()).ok_or_else(mismatch)?;
                if let InnerDecimalSchema::Bytes = decimal.inner {
                    self.long(bytes.len())?;
                }
                self.out.extend(bytes);
                Ok(())
            }
            (Schema::Uuid(UuidSchema::String), _) if self.is_in_default => self.write(&Schema::String, value, depth),
            (Schema::Bytes | Schema::Fixed(_) | Schema::Decimal(_), Value::String(text)) if self.is_in_default => {
                let mut bytes = text
                    .chars()
                    .map(u8::try_from)
                    .collect::<Result<Vec<_>, _>>()
                    .map_err(|_| mismatch())?;
                match schema {
                    Schema::Fixed(fixed)
                    | Schema::Decimal(DecimalSchema {
                        inner: InnerDecimalSchema::Fixed(fixed),
                        ..
                    }) => {
                        if fixed.size > MAX_DECODED {
                            return Err(mismatch());
                        }
                        bytes.resize(fixed.size, 0);
                    }
                    _ => self.long(bytes.len())?,
                }
                self.out.extend(bytes);
                Ok(())
            }
            // The library would write the enum's default, or cut the number.
            (Schema::Enum(of), Value::String(symbol)) if !of.symbols.contains(symbol) => Err(mismatch()),
            (Schema::Int, _) if value.as_i64().is_none_or(|number| i32::try_from(number).is_err()) => Err(mismatch()),
            (_, Value::Object(_)) => Err(mismatch()),
            _ => {
                let datum = Datum::try_from(value.clone()).and_then(|datum| datum.resolve(schema));
                self.datum(schema, &datum.map_err(|_| mismatch())?)
                    .map_err(|_| mismatch())
            }
        }
    }

    /// Takes the branch that `{"TYPE": value}` names, as in Avro's JSON encoding, or else the first that fits.
    fn union(&mut self, branches: &'a [Schema], value: &Value, depth: usize) -> Result<(), String> {
        let tagged = value.as_object().filter(|object| object.len() == 1);
        let named = (0..branches.len()).filter_map(|index| Some((index, tagged?.get(&type_name(&branches[index]))?)));
        let (start, mut reasons) = (self.out.len(), Vec::new());
        for (index, value) in named.chain((0..branches.len()).map(|index| (index, value))) {
            self.long(index)?;
            match self.write(&branches[index], value, depth) {
                Ok(()) => return Ok(()),
                Err(_) if matches!(branches[index], Schema::Null) && branches.len() > 1 => {}
                Err(why) => reasons.push(why),
            }
            self.out.truncate(start);
        }
        Err(reasons.join(", and "))
    }

    fn block<T>(
        &mut self,
        mut items: impl ExactSizeIterator<Item = T>,
        write: impl Fn(&mut Self, T) -> Result<(), String>,
    ) -> Result<(), String> {
        if items.len() > 0 {
            self.long(items.len())?;
        }
        items.try_for_each(|item| write(self, item))?;
        self.long(0)
    }

    fn long(&mut self, number: usize) -> Result<(), String> {
        self.datum(&Schema::Long, &Datum::Long(number as i64))
    }

    fn datum(&mut self, schema: &Schema, datum: &Datum) -> Result<(), String> {
        let written = GenericDatumWriter::builder(schema)
            .build()
            .and_then(|writer| writer.write_value_ref(self.out, datum));
        written.map(drop).map_err(|error| error.to_string())
    }
}

/// What a union calls this branch.
fn type_name(schema: &Schema) -> String {
    if let Some(name) = schema.name() {
        return name.to_string().replacen(PREFIX, "", 1);
    }
    let json = serde_json::to_value(schema).unwrap_or_default();
    json.get("type").unwrap_or(&json).as_str().unwrap_or("union").to_owned()
}

/// A number times ten to the scale, in two's complement, if it has no more digits than the type.
fn unscaled(decimal: &DecimalSchema, number: &str) -> Option<Vec<u8>> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.trim_end_matches('0');
    let zeros = decimal.scale.checked_sub(fraction.len())?.try_into().ok()?;
    let value = format!("{whole}{fraction}")
        .parse::<i128>()
        .ok()?
        .checked_mul(10_i128.checked_pow(zeros)?)?;
    let needed = (128 - value.leading_zeros().max(value.leading_ones())) as usize / 8 + 1;
    let size = match &decimal.inner {
        InnerDecimalSchema::Bytes => needed,
        InnerDecimalSchema::Fixed(fixed) => fixed.size,
    };
    let fits = value.unsigned_abs().to_string().len() <= usize::from(decimal.precision)
        && (needed..=MAX_DECODED).contains(&size);
    fits.then(|| {
        (0..size)
            .rev()
            .map(|index| (value >> (8 * index).min(127)) as u8)
            .collect()
    })
}
