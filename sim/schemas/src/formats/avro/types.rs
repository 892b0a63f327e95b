//! The types that drive the binary encoding, built from a schema in the parser's normal form.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::parser::{PRIMITIVES, items, kind, strings};

/// The named types, by full name.
pub(super) type Names = BTreeMap<String, Type>;

pub(super) struct Type {
    /// The name that identifies this type as a branch of a union.
    pub name: String,
    pub type_kind: TypeKind,
}

pub(super) enum TypeKind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    String {
        is_uuid: bool,
    },
    /// `fixed` if it has a size, and otherwise `bytes`.
    Bytes {
        size: Option<usize>,
        content: Content,
    },
    Enum(Vec<String>),
    Array(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
    Record(Vec<Field>),
    /// A reference to the named type in [`Names`].
    Reference,
}

pub(super) struct Field {
    pub name: String,
    pub schema: Type,
    pub default: Option<Value>,
}

/// The logical type of bytes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Content {
    Plain,
    Uuid,
    Decimal {
        precision: usize,
        scale: usize,
    },
    /// A duration or a big decimal. Its bytes are never treated as text.
    Binary,
}

type Definitions = BTreeMap<String, Value>;

pub(super) fn names(definitions: &Definitions) -> Result<Names, String> {
    let mut names = Names::new();
    for (name, json) in definitions {
        let mut schema = Type::new(json, definitions).map_err(|why| format!("{name}: {why}"))?;
        schema.name.clone_from(name);
        names.insert(name.clone(), schema);
    }
    Ok(names)
}

impl Type {
    pub fn new(json: &Value, definitions: &Definitions) -> Result<Type, String> {
        let name = if json.is_array() { "union" } else { kind(json) };
        let type_kind = match name {
            _ if json.is_string() && !PRIMITIVES.contains(&name) => {
                if !definitions.contains_key(name) {
                    return Err(format!("the type `{name}` is not defined"));
                }
                TypeKind::Reference
            }
            "null" => TypeKind::Null,
            "boolean" => TypeKind::Boolean,
            "int" => TypeKind::Int,
            "long" => TypeKind::Long,
            "float" => TypeKind::Float,
            "double" => TypeKind::Double,
            "string" => TypeKind::String {
                is_uuid: json["logicalType"] == "uuid",
            },
            "bytes" => bytes(json, None),
            "fixed" => bytes(
                json,
                Some(count(&json["size"]).ok_or("`size` must be a number of bytes")?),
            ),
            "enum" => TypeKind::Enum(strings(json.get("symbols"), "symbols")?),
            "array" => TypeKind::Array(Box::new(Type::new(&json["items"], definitions)?)),
            "map" => TypeKind::Map(Box::new(Type::new(&json["values"], definitions)?)),
            "union" => TypeKind::Union(branches(json, definitions)?),
            _ => TypeKind::Record(fields(json, definitions)?),
        };
        Ok(Type {
            name: name.to_owned(),
            type_kind,
        })
    }
}

fn branches(union: &Value, definitions: &Definitions) -> Result<Vec<Type>, String> {
    let mut seen = BTreeSet::new();
    let mut branches = Vec::new();
    for json in items(union) {
        if json.is_array() {
            return Err("a union cannot be a branch of another union".to_owned());
        }
        if !seen.insert(kind(json)) {
            return Err(format!("a union has the branch `{}` twice", kind(json)));
        }
        branches.push(Type::new(json, definitions)?);
    }
    Ok(branches)
}

fn fields(record: &Value, definitions: &Definitions) -> Result<Vec<Field>, String> {
    let mut fields = Vec::new();
    for json in items(&record["fields"]) {
        fields.push(Field {
            name: json["name"].as_str().unwrap_or_default().to_owned(),
            schema: Type::new(&json["type"], definitions)?,
            default: json.get("default").cloned(),
        });
    }
    Ok(fields)
}

/// An invalid logical type is ignored, as the specification requires.
fn bytes(json: &Value, size: Option<usize>) -> TypeKind {
    let content = match (json["logicalType"].as_str(), size) {
        (Some("decimal"), _) => decimal(json).unwrap_or(Content::Plain),
        (Some("uuid"), None | Some(16)) => Content::Uuid,
        (Some("duration"), Some(12)) | (Some("big-decimal"), None) => Content::Binary,
        _ => Content::Plain,
    };
    TypeKind::Bytes { size, content }
}

fn decimal(json: &Value) -> Option<Content> {
    let precision = count(&json["precision"])?;
    let scale = json.get("scale").map_or(Some(0), count)?;
    (precision > 0 && scale <= precision).then_some(Content::Decimal { precision, scale })
}

fn count(json: &Value) -> Option<usize> {
    json.as_u64()?.try_into().ok()
}
