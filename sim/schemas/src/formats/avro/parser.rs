//! Parses schemas by the rules of Avro's Java parser, as Confluent's registry configures it.
//!
//! Where Java's Avro 1.11 and 1.12 disagree, this parser accepts what either accepts: 1.11 allows any namespace, and
//! 1.12 allows forward references and identical redefinitions.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::formats::source::without_comments;

pub(super) const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

type Object = Map<String, Value>;

/// Brings schemas into a normal form: JSON in which each named type is replaced with its full name.
#[derive(Default)]
pub(super) struct Parser {
    /// The named types in normal form, by full name. A record is null while its fields are being parsed.
    pub definitions: BTreeMap<String, Value>,
}

impl Parser {
    pub fn parse(&mut self, text: &str) -> Result<Value, String> {
        let json = serde_json::from_str(&without_comments(text)).map_err(|error| format!("it is not JSON: {error}"))?;
        self.schema(json, "")
    }

    fn schema(&mut self, json: Value, namespace: &str) -> Result<Value, String> {
        let mut object = match json {
            Value::String(name) => return Ok(self.reference(&name, namespace)),
            Value::Array(branches) => {
                return branches
                    .into_iter()
                    .map(|branch| self.schema(branch, namespace))
                    .collect();
            }
            Value::Object(object) => object,
            other => return Err(format!("{other} is not a type")),
        };
        // Java ignores these attributes unless they are strings.
        object.retain(|key, value| {
            value.is_string() || !["doc", "logicalType", "namespace", "default"].contains(&&**key)
        });
        let kind = string(&object, "type")?;
        match kind.as_str() {
            "record" | "error" | "enum" | "fixed" => return self.define(&kind, object, namespace),
            "array" => self.nested(&mut object, "items", namespace)?,
            "map" => self.nested(&mut object, "values", namespace)?,
            primitive if PRIMITIVES.contains(&primitive) && object.len() > 1 => {}
            name => return Ok(self.reference(name, namespace)),
        }
        Ok(object.into())
    }

    fn nested(&mut self, object: &mut Object, key: &str, namespace: &str) -> Result<(), String> {
        let schema = object.get_mut(key).ok_or_else(|| format!("`{key}` is missing"))?;
        *schema = self.schema(schema.take(), namespace)?;
        Ok(())
    }

    /// Resolves a type name. A short name refers to a type in the enclosing namespace, or else to a type without a
    /// namespace.
    fn reference(&self, name: &str, namespace: &str) -> Value {
        let qualified = full_name(name, namespace);
        let is_global = self.definitions.contains_key(name) && !self.definitions.contains_key(&qualified);
        if is_global || PRIMITIVES.contains(&name) {
            name.into()
        } else {
            qualified.into()
        }
    }

    fn define(&mut self, kind: &str, mut object: Object, enclosing: &str) -> Result<Value, String> {
        let declared = object.remove("namespace");
        let name = full_name(
            &string(&object, "name")?,
            declared.as_ref().and_then(Value::as_str).unwrap_or(enclosing),
        );
        if PRIMITIVES.contains(&name.as_str()) {
            return Err(format!("`{name}` is the name of a primitive type"));
        }
        let (namespace, short) = name.rsplit_once('.').unwrap_or(("", &name));
        check_name(short)?;
        object.remove("name");
        let earlier = self.definitions.insert(name.clone(), Value::Null);
        self.members(kind, &mut object, namespace)
            .map_err(|why| format!("{name}: {why}"))?;
        let definition = Value::from(object);
        if earlier.is_some_and(|earlier| earlier != definition) {
            return Err(format!("`{name}` has two different definitions"));
        }
        self.definitions.insert(name.clone(), definition);
        Ok(name.into())
    }

    fn members(&mut self, kind: &str, object: &mut Object, namespace: &str) -> Result<(), String> {
        for alias in normalize_aliases(object, |alias| full_name(alias, namespace))? {
            check_name(alias.rsplit('.').next().unwrap_or_default())?;
        }
        let names = match kind {
            "fixed" => return Ok(()),
            "enum" => strings(object.get("symbols"), "symbols")?,
            _ => {
                let fields = object.get_mut("fields").and_then(Value::as_array_mut);
                let mut names = Vec::new();
                for field in fields.ok_or("`fields` must be a list")? {
                    let field = field.as_object_mut().ok_or("a field must be an object")?;
                    let name = string(field, "name")?;
                    self.field(field, namespace).map_err(|why| format!("`{name}`: {why}"))?;
                    names.push(name);
                }
                names
            }
        };
        let mut seen = BTreeSet::new();
        for name in &names {
            check_name(name)?;
            if !seen.insert(name) {
                return Err(format!("`{name}` occurs twice"));
            }
        }
        match object.get("default") {
            Some(Value::String(default)) if kind == "enum" && !seen.contains(default) => {
                Err(format!("the default `{default}` is not among the symbols"))
            }
            _ => Ok(()),
        }
    }

    fn field(&mut self, field: &mut Object, namespace: &str) -> Result<(), String> {
        self.nested(field, "type", namespace)?;
        normalize_aliases(field, str::to_owned)?;
        field.retain(|key, value| key != "doc" || value.is_string());
        if let Some(order) = field.remove("order") {
            match order.as_str().unwrap_or_default().to_lowercase().as_str() {
                "ascending" => {}
                order @ ("descending" | "ignore") => _ = field.insert("order".to_owned(), order.into()),
                _ => return Err("`order` must be ascending, descending or ignore".to_owned()),
            }
        }
        if let ("float" | "double", Some(Value::String(text))) = (kind(&field["type"]), field.get("default")) {
            let number: f64 = text
                .trim()
                .parse()
                .map_err(|_| format!("the default `{text}` is not a number"))?;
            if number.is_finite() {
                field["default"] = number.into();
            }
        }
        Ok(())
    }

    /// Checks that each field's default has the field's type.
    pub fn check_defaults(&self) -> Result<(), String> {
        for field in self
            .definitions
            .values()
            .flat_map(|definition| items(&definition["fields"]))
        {
            if let Some(default) = field
                .get("default")
                .filter(|default| !self.fits(&field["type"], default))
            {
                return Err(format!(
                    "the default of {}, {default}, is not of its type",
                    field["name"]
                ));
            }
        }
        Ok(())
    }

    fn fits(&self, schema: &Value, value: &Value) -> bool {
        let schema = schema
            .as_str()
            .and_then(|name| self.definitions.get(name))
            .unwrap_or(schema);
        match (kind(schema), value) {
            ("null", Value::Null)
            | ("boolean", Value::Bool(_))
            | ("float" | "double", Value::Number(_))
            | ("string" | "bytes" | "enum" | "fixed", Value::String(_)) => true,
            ("float" | "double", Value::String(text)) => text.parse::<f64>().is_ok(),
            ("int", _) => value.as_i64().is_some_and(|number| i32::try_from(number).is_ok()),
            ("long", _) => value.is_i64(),
            ("array", Value::Array(values)) => values.iter().all(|value| self.fits(&schema["items"], value)),
            ("map", Value::Object(entries)) => entries.values().all(|value| self.fits(&schema["values"], value)),
            ("record" | "error", Value::Object(given)) => items(&schema["fields"]).iter().all(|field| {
                let value = field["name"].as_str().and_then(|name| given.get(name));
                value.map_or(field.get("default").is_some(), |value| self.fits(&field["type"], value))
            }),
            _ => items(schema).iter().any(|branch| self.fits(branch, value)),
        }
    }
}

/// The `type` of a schema in normal form, or the schema itself if it is just a name. Empty for a union.
pub(super) fn kind(schema: &Value) -> &str {
    schema.get("type").unwrap_or(schema).as_str().unwrap_or_default()
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.strip_prefix('.').unwrap_or(name).to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

fn check_name(name: &str) -> Result<(), String> {
    if name.starts_with(|c: char| !c.is_numeric()) && name.chars().all(|c| c.is_alphanumeric() || c == '_') {
        Ok(())
    } else {
        Err(format!(
            "`{name}` is not a name: use letters, `_`, and digits except at the start"
        ))
    }
}

/// Normalizes and sorts the aliases in place, and returns them.
fn normalize_aliases(object: &mut Object, normalize: impl Fn(&str) -> String) -> Result<BTreeSet<String>, String> {
    let given = object.entry("aliases").or_insert(Value::Array(Vec::new()));
    let aliases = BTreeSet::from_iter(strings(Some(given), "aliases")?.iter().map(|alias| normalize(alias)));
    *given = aliases.iter().cloned().collect();
    Ok(aliases)
}

fn string(object: &Object, key: &str) -> Result<String, String> {
    let text = object.get(key).and_then(Value::as_str);
    text.map(str::to_owned)
        .ok_or_else(|| format!("`{key}` must be a string"))
}

pub(super) fn strings(list: Option<&Value>, key: &str) -> Result<Vec<String>, String> {
    let strings = list.and_then(|list| serde_json::from_value(list.clone()).ok());
    strings.ok_or_else(|| format!("`{key}` must be a list of strings"))
}
