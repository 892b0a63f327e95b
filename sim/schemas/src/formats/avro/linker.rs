//! Turns schemas in the parser's normal form into the library's, which define each name where it is first used.

use std::collections::{BTreeMap, BTreeSet};

use apache_avro::schema::{ArraySchema, EnumSchema, MapSchema, Name, RecordField, RecordSchema, UnionSchema};
use apache_avro::validator::{SchemaNameValidator, set_schema_name_validator};
use apache_avro::{AvroResult, Schema};
use serde_json::Value;

use super::parser::{PRIMITIVES, items, kind, strings};

/// The library would move a name without a namespace into the enclosing one, so all names get this prefix.
pub(super) const PREFIX: &str = "<avro>.";
/// Forward references can lead deeper than the brackets of the text.
const MAX_DEPTH: usize = 100;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Writing,
    /// Any string is read as a `uuid`, as in Java. The library would give up on the whole record.
    Reading,
}

pub(super) fn link(
    roots: &[Value],
    definitions: &BTreeMap<String, Value>,
    purpose: Purpose,
) -> Result<Vec<Schema>, String> {
    // Only the first call has an effect.
    _ = set_schema_name_validator(Box::new(AnyName));
    let mut linker = Linker {
        definitions,
        defined: BTreeSet::new(),
        purpose,
    };
    roots.iter().map(|root| linker.schema(root, 0)).collect()
}

/// The parser has checked the names already.
struct AnyName;

impl SchemaNameValidator for AnyName {
    fn validate(&self, name: &str) -> AvroResult<usize> {
        Ok(name.rfind('.').map_or(0, |dot| dot + 1))
    }
}

struct Linker<'a> {
    definitions: &'a BTreeMap<String, Value>,
    defined: BTreeSet<&'a str>,
    purpose: Purpose,
}

impl<'a> Linker<'a> {
    fn schema(&mut self, json: &'a Value, depth: usize) -> Result<Schema, String> {
        if depth > MAX_DEPTH {
            return Err(format!("its types nest more than {MAX_DEPTH} deep"));
        }
        Ok(match (json, kind(json)) {
            (Value::String(_), name) if !PRIMITIVES.contains(&name) => self.named(name, depth)?,
            (Value::Array(branches), _) => {
                let branches = branches.iter().map(|branch| self.schema(branch, depth + 1));
                Schema::Union(UnionSchema::new(branches.collect::<Result<_, _>>()?).map_err(message)?)
            }
            (_, "array") => Schema::Array(ArraySchema {
                items: Box::new(self.schema(&json["items"], depth + 1)?),
                attributes: BTreeMap::new(),
            }),
            (_, "map") => Schema::Map(MapSchema {
                types: Box::new(self.schema(&json["values"], depth + 1)?),
                attributes: BTreeMap::new(),
            }),
            (_, "string") if self.purpose == Purpose::Reading => Schema::String,
            _ => Schema::parse_str(&json.to_string()).map_err(message)?,
        })
    }

    fn named(&mut self, full_name: &'a str, depth: usize) -> Result<Schema, String> {
        let json = self.definitions.get(full_name);
        let json = json.ok_or_else(|| format!("the type `{full_name}` is not defined"))?;
        let name = Name::new(format!("{PREFIX}{full_name}")).map_err(message)?;
        if !self.defined.insert(full_name) {
            return Ok(Schema::Ref { name });
        }
        match kind(json) {
            "enum" => {
                let symbols = strings(json.get("symbols"), "symbols")?;
                Ok(Schema::Enum(EnumSchema::builder().name(name).symbols(symbols).build()))
            }
            "fixed" => {
                let mut json = json.clone();
                json["name"] = name.to_string().into();
                json["aliases"] = Value::Array(Vec::new());
                Schema::parse_str(&json.to_string()).map_err(message)
            }
            _ => {
                let mut fields = Vec::new();
                for field in items(&json["fields"]) {
                    let builder = RecordField::builder()
                        .name(field["name"].as_str().unwrap_or_default())
                        .schema(self.schema(&field["type"], depth + 1)?)
                        .maybe_default(field.get("default").cloned());
                    fields.push(builder.build());
                }
                Ok(Schema::Record(
                    RecordSchema::builder().name(name).fields(fields).build(),
                ))
            }
        }
    }
}

pub(super) fn message(error: apache_avro::Error) -> String {
    error.to_string().replace(PREFIX, "")
}
