//! Rows as JSON values or arrays of them, in any layout, and as the JavaScript literals that mongosh prints.

use serde_json::Value;

use super::table::{Line, joined};
use super::{Id, field_id};

pub(super) fn rows(lines: &[Line<'_>], paths: &[Vec<String>]) -> Result<Vec<Vec<Id>>, String> {
    let text = from_javascript(&joined(lines));
    let line = |number: usize| lines[number.clamp(1, lines.len()) - 1];
    let mut values = serde_json::Deserializer::from_str(&text).into_iter::<Value>();
    let mut table = Vec::new();
    while let Some(value) = values.next() {
        let mut value = value.map_err(|error| line(error.line()).unreadable("which is not JSON"))?;
        // Unwrap ClickHouse's `FORMAT JSON`.
        if value["meta"].is_array() && value["data"].is_array() && value["rows"].is_number() {
            value = value["data"].take();
        }
        let rows = match value {
            Value::Array(rows) => rows,
            row => vec![row],
        };
        for row in rows {
            let is_bare_id = paths.len() == 1 && !row.is_object() && !row.is_array();
            let cells = paths.iter().zip(["output_match", "result"]).map(|(path, key)| {
                let id = field_id(&row, if is_bare_id { &[] } else { path });
                id.ok_or_else(|| {
                    let number = line(text[..values.byte_offset()].lines().count()).number;
                    let why = format!("which has no `{}`; name the field in `{key}`", path.join("."));
                    Line {
                        number,
                        text: &row.to_string(),
                    }
                    .unreadable(&why)
                })
            });
            table.push(cells.collect::<Result<_, _>>()?);
        }
    }
    Ok(table)
}

/// Converts JavaScript literals to JSON: quotes keys and strings, and replaces a call such as `Long('7')` with its
/// first argument. Valid JSON is unchanged, as is unknown syntax, which the JSON parser then reports.
fn from_javascript(text: &str) -> String {
    let mut json = String::new();
    let mut tokens = tokens(text).peekable();
    while let Some(token) = tokens.next() {
        match tokens.peek() {
            Some(&":") if token.starts_with(is_in_word) => json.extend(["\"", token, "\""]),
            Some(&"(") if token.starts_with(char::is_uppercase) => {
                let arguments = Vec::from_iter(
                    tokens
                        .by_ref()
                        .skip(1)
                        .take_while(|token| !matches!(*token, ")" | "\n")),
                );
                let first = arguments.first().filter(|first| !matches!(**first, "{" | "["));
                push_token(&mut json, first.unwrap_or(&"null"));
            }
            _ => push_token(&mut json, token),
        }
    }
    json
}

fn push_token(json: &mut String, token: &str) {
    let string = ['\'', '`']
        .into_iter()
        .find_map(|quote| token.strip_prefix(quote)?.strip_suffix(quote));
    match (string, token) {
        (Some(text), _) => json.extend(["\"", &text.replace("\\'", "'").replace('"', "\\\""), "\""]),
        // mongosh prints `[Object]` and `[Array]` in place of deeply nested values.
        (None, "undefined" | "NaN" | "Infinity" | "-Infinity" | "Object" | "Array") => json.push_str("null"),
        (None, _) => json.push_str(token),
    }
}

fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || "_$.-".contains(c)
}

/// Splits text into quoted strings, words and single characters.
fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    core::iter::from_fn(move || {
        let length = match text.chars().next()? {
            quote @ ('"' | '\'' | '`') => {
                let mut is_escaped = true;
                let end = text.find(|c| {
                    let is_end = c == quote && !is_escaped;
                    is_escaped = c == '\\' && !is_escaped;
                    is_end
                });
                end.map(|end| end + 1)
            }
            first if is_in_word(first) => text.find(|c| !is_in_word(c)),
            first => Some(first.len_utf8()),
        };
        let (token, rest) = text.split_at(length.unwrap_or(text.len()));
        text = rest;
        Some(token)
    })
}
