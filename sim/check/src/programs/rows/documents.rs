//! Rows that are JSON documents, as Trial's own queries and stubs print them.

use serde_json::Value;
use sim_scenario::scenario::Match;

use super::{Id, field_id};

/// Parses each line as a JSON object. Any other line becomes a JSON string.
pub fn lines(output: &str) -> Vec<Value> {
    let lines = output.lines().filter(|line| !line.trim().is_empty());
    lines
        .map(|line| serde_json::from_str(line).map_or_else(|_| line.into(), Value::Object))
        .collect()
}

/// The texts that `matches` selects in a row. Empty for a null, and `None` if the row has no such part.
pub fn parts(row: &Value, matches: &Match) -> Option<Vec<Id>> {
    let content = || row.get("value").or(row.get("body")).or(only(row));
    let part = match matches.part() {
        _ if *matches == Match::Contains(None) => return Some(texts(row)),
        Match::Json(path) => field(row, path).or_else(|| field(content()?, path))?,
        Match::Header(name) => {
            let mut headers = row.get("headers").unwrap_or(row).as_object()?.iter();
            headers.find(|(header, _)| header.eq_ignore_ascii_case(name))?.1.clone()
        }
        Match::Key => row.get("key")?.clone(),
        Match::Value | Match::Contains(_) => content()?.clone(),
    };
    Some(if matches.is_search() {
        texts(&part)
    } else {
        Vec::from_iter(field_id(&part, &[]))
    })
}

/// Like [`parts`], for a row with a single field of any name.
pub fn only_field(row: &Value) -> Option<Vec<Id>> {
    Some(Vec::from_iter(field_id(only(row)?, &[])))
}

/// Every value in a document, without the names of its fields.
pub fn texts(value: &Value) -> Vec<Id> {
    match value {
        Value::Array(items) => items.iter().flat_map(texts).collect(),
        Value::Object(fields) => fields.values().flat_map(texts).collect(),
        _ => Vec::from_iter(field_id(value, &[])),
    }
}

fn only(row: &Value) -> Option<&Value> {
    row.as_object().filter(|fields| fields.len() == 1)?.values().next()
}

/// Looks up a field by path, descending into strings that hold JSON.
pub fn field(value: &Value, path: &[String]) -> Option<Value> {
    let Some((step, rest)) = path.split_first() else {
        return Some(value.clone());
    };
    match value {
        Value::String(text) => field(&serde_json::from_str(text).ok()?, path),
        Value::Array(items) => field(items.get(step.parse::<usize>().ok()?)?, rest),
        _ => field(value.get(step)?, rest),
    }
}
