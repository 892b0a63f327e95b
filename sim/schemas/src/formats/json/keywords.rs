//! Checks a JSON Schema as Confluent's registry does. The registry only checks the value type of each keyword that it
//! uses, whereas the `jsonschema` crate validates against the meta-schema.

use std::collections::BTreeSet;

use jsonschema::Draft;
use percent_encoding::percent_decode_str;
use serde_json::Value;

const TYPES: [&str; 7] = ["null", "boolean", "integer", "number", "string", "array", "object"];

/// Checks the schema, and removes the parts that the registry accepts but the `jsonschema` crate would reject.
pub(super) fn checked(schema: &Value) -> Result<Value, String> {
    let mut checked = schema.clone();
    check(&mut checked, &[schema], "#")?;
    Ok(checked)
}

/// `documents` are the enclosing schemas that a `$ref` may be relative to.
fn check(schema: &mut Value, documents: &[&Value], path: &str) -> Result<(), String> {
    let embedded = schema.get("$id").or(schema.get("id")).map(|_| schema.clone());
    let documents = &Vec::from_iter(documents.iter().copied().chain(&embedded));
    let keywords = match schema {
        Value::Object(keywords) => keywords,
        Value::Bool(_) => return Ok(()),
        _ => return Err(format!("`{path}` must be a schema, which is an object")),
    };
    let has_reference = keywords.contains_key("$ref");
    keywords.retain(|keyword, value| match keyword.as_str() {
        "$comment" | "examples" => false,
        "$schema" => value
            .as_str()
            .is_some_and(|uri| Draft::from_schema_uri(uri) != Draft::Unknown),
        "$ref" => true,
        // Up to draft 7, the registry ignores the keywords next to a `$ref`.
        _ if has_reference && expectation(keyword, value, documents).is_some() => false,
        "required" => value.as_array().is_none_or(|names| !names.is_empty()),
        _ => true,
    });
    for (keyword, value) in keywords {
        let path = format!("{path}/{keyword}");
        if let Some(expected) = expectation(keyword, value, documents) {
            return Err(format!("`{path}` must be {expected}, not {value}"));
        }
        match (keyword.as_str(), value) {
            ("required" | "type" | "enum", Value::Array(values)) => {
                let mut seen = BTreeSet::new();
                values.retain(|value| seen.insert(value.to_string()));
            }
            // The registry does not check unused definitions, so replace an invalid one with a schema that matches
            // nothing.
            ("definitions" | "$defs", Value::Object(schemas)) => {
                for (name, schema) in schemas {
                    let path = format!("{path}/{name}");
                    if let Err(why) = check(schema, documents, &path) {
                        if is_referenced(documents[0], &format!("/{keyword}/{name}")) {
                            return Err(why);
                        }
                        *schema = serde_json::json!({ "not": {} });
                    }
                }
            }
            ("properties" | "patternProperties", Value::Object(schemas)) => {
                for (name, schema) in schemas {
                    check(schema, documents, &format!("{path}/{name}"))?;
                }
            }
            ("allOf" | "anyOf" | "oneOf" | "items", Value::Array(schemas)) => {
                for (index, schema) in schemas.iter_mut().enumerate() {
                    check(schema, documents, &format!("{path}/{index}"))?;
                }
            }
            ("items" | "additionalProperties" | "not" | "if" | "then" | "else", schema) => {
                check(schema, documents, &path)?
            }
            _ => {}
        }
    }
    Ok(())
}

/// Describes the expected value of `keyword` if `value` is invalid. `None` if it is valid.
fn expectation(keyword: &str, value: &Value, documents: &[&Value]) -> Option<&'static str> {
    let is_list_of = |is_item: fn(&Value) -> bool| value.as_array().is_some_and(|items| items.iter().all(is_item));
    let is_type = |value: &Value| TYPES.iter().any(|name| value == name);
    let (is_valid, expected) = match keyword {
        "type" => (is_type(value) || is_list_of(is_type), "a type of JSON Schema"),
        "required" => (is_list_of(Value::is_string), "a list of names"),
        "title" | "description" | "pattern" => (value.is_string(), "a string"),
        "minimum" | "maximum" | "multipleOf" | "minLength" | "maxLength" | "minItems" | "maxItems" => {
            (value.is_number(), "a number")
        }
        "properties" | "patternProperties" => (value.is_object(), "an object"),
        "allOf" | "anyOf" | "oneOf" | "enum" => (value.is_array(), "a list"),
        "$ref" => {
            let pointer = value
                .as_str()?
                .strip_prefix('#')
                .filter(|pointer| pointer.starts_with('/') && pointer.len() > 1)?;
            let pointer = percent_decode_str(pointer).decode_utf8_lossy();
            (
                documents.iter().any(|document| document.pointer(&pointer).is_some()),
                "a path that exists",
            )
        }
        _ => return None,
    };
    (!is_valid).then_some(expected)
}

fn is_referenced(json: &Value, suffix: &str) -> bool {
    match json {
        Value::Array(items) => items.iter().any(|item| is_referenced(item, suffix)),
        Value::Object(entries) => {
            json["$ref"].as_str().is_some_and(|target| target.ends_with(suffix))
                || entries.values().any(|value| is_referenced(value, suffix))
        }
        _ => false,
    }
}
