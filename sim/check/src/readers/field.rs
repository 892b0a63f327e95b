//! Extracts an id from a field of a JSON document. Rows and records both use this, so that their ids match.

use serde_json::Value;

/// The bytes by which an input is matched with its outputs.
pub type Id = Box<[u8]>;

/// MongoDB's Extended JSON wraps a value in an object with one of these keys.
const WRAPPERS: [&str; 6] = [
    "$oid",
    "$uuid",
    "$numberInt",
    "$numberLong",
    "$numberDouble",
    "$numberDecimal",
];

/// The text of the field at `path`, unless it is absent or null.
pub fn field_id(json: &Value, path: &[String]) -> Option<Id> {
    // Kafka Connect's JsonConverter puts the value in an envelope.
    let enveloped = json.get("schema").and(json.get("payload"));
    let field = [json].into_iter().chain(enveloped).find_map(|root| {
        path.iter().try_fold(root, |value, step| {
            value.get(step).or_else(|| value.get(step.parse::<usize>().ok()?))
        })
    })?;
    match WRAPPERS.iter().find_map(|key| field.get(key)).unwrap_or(field) {
        Value::Null => None,
        Value::String(text) => Some(text.as_bytes().into()),
        other => Some(other.to_string().as_bytes().into()),
    }
}
