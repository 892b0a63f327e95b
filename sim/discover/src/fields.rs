//! Extracts the fields of records and documents that a pipeline can match on.

use std::collections::BTreeMap;

use broker_core::protocol::Record;
use serde_json::Value;
use sim_check::{id_of, protobuf_fields};
use sim_scenario::scenario::Match;

/// The leaf values of a JSON object, with their dotted paths. Nulls are skipped.
pub(super) fn leaves(value: &Value) -> Vec<(String, &Value)> {
    let mut all = Vec::new();
    for (name, field) in value.as_object().into_iter().flatten() {
        match field {
            _ if name.is_empty() || name.contains('.') => {}
            Value::Null => {}
            Value::Object(_) => all.extend(
                leaves(field)
                    .into_iter()
                    .map(|(path, leaf)| (format!("{name}.{path}"), leaf)),
            ),
            _ => all.push((name.clone(), field)),
        }
    }
    all
}

/// The fields of a JSON object in source order, each named by `prefix` followed by its path.
pub(super) fn of_json(prefix: &str, bytes: &[u8]) -> Vec<(String, Vec<u8>)> {
    let text = str::from_utf8(bytes).unwrap_or_default();
    let json = serde_json::from_str(text).unwrap_or_default();
    let mut leaves = leaves(&json);
    let mut positions = BTreeMap::new();
    for (position, string) in text.split('"').enumerate() {
        positions.entry(string).or_insert(position);
    }
    leaves.sort_by_cached_key(|(path, _)| positions.get(sim_check::programs::names::leaf(path)));
    let fields = leaves.into_iter().map(|(path, value)| {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        (format!("{prefix}{path}"), text.into_bytes())
    });
    fields.collect()
}

/// Parses a field name, such as `key` or `json:order.id`, into the part of a record or row that it refers to.
pub(super) fn part(field: &str) -> Match {
    match field.split_once(':') {
        Some(("header", name)) => Match::Header(name.to_owned()),
        Some((_, path)) => Match::Json(path.split('.').map(str::to_owned).collect()),
        None if field == "key" => Match::Key,
        None => Match::Value,
    }
}

pub(super) fn of_record(record: &Record) -> Vec<(String, Vec<u8>)> {
    let value = record.value.as_deref().unwrap_or_default();
    let mut fields = match value {
        // Skip the header of Confluent's serializers: a zero byte and a four-byte schema id.
        [0, _, _, _, _, json @ ..] | json => of_json("json:", json),
    };
    let headers = record.headers.iter().filter(|header| !header.key.is_empty());
    let headers = headers.map(|header| Match::Header(String::from_utf8_lossy(&header.key).into_owned()));
    for part in headers.chain([Match::Key, Match::Value]) {
        fields.extend(id_of(&part, record).map(|id| (part.to_string(), id.to_vec())));
    }
    // Try Protobuf only for binary values, since plain text may be a valid message by chance.
    if value.trim_ascii_end().iter().any(u8::is_ascii_control) {
        let numbered = protobuf_fields(value).into_iter();
        fields.extend(numbered.map(|(path, id)| (format!("json:{path}"), id.to_vec())));
    }
    fields
}
