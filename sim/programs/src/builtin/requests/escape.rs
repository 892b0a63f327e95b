//! Fills in a request template, escaping each value so that it cannot change the request's structure.

use std::collections::BTreeMap;
use std::io;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use sim_scenario::scenario::request_text::{Segment, segments};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The language of the text around a value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Syntax {
    /// A path, a query or a form.
    Url,
    Header,
    Cookie,
    Json,
    Xml,
    Multipart,
    Plain,
}

impl Syntax {
    /// The syntax of a body. A body that looks like JSON counts as JSON even with a form content type, which is curl's
    /// default.
    pub fn of_body(content_type: Option<&str>, body: &str) -> Syntax {
        let content_type = content_type.map(str::to_ascii_lowercase);
        match content_type.as_deref() {
            Some(name) if name.starts_with("multipart/") => Syntax::Multipart,
            Some(name) if name.contains("json") => Syntax::Json,
            Some(name) if name.contains("xml") => Syntax::Xml,
            _ if body.trim_start().starts_with(['{', '[']) => Syntax::Json,
            Some(name) if !name.contains("x-www-form-urlencoded") => Syntax::Plain,
            _ => Syntax::Url,
        }
    }

    /// Escapes `value` for insertion after the text `before`. `None` if this syntax cannot represent it.
    fn escape(self, value: &str, before: &str) -> Option<String> {
        Some(match self {
            Syntax::Url if matches!(value, "." | "..") && before.ends_with('/') => return None,
            Syntax::Url => utf8_percent_encode(value, RESERVED).to_string(),
            Syntax::Header | Syntax::Cookie if value.contains(char::is_control) => return None,
            Syntax::Multipart if value.contains(['\r', '\n']) || value.starts_with("--") => return None,
            Syntax::Cookie => value.replace(';', "%3B"),
            Syntax::Header | Syntax::Multipart | Syntax::Plain => value.to_owned(),
            Syntax::Json if is_in_string(before) => {
                let quoted = Value::from(value).to_string();
                quoted[1..quoted.len() - 1].to_owned()
            }
            Syntax::Json if matches!(value.parse(), Ok(Value::Number(_) | Value::Bool(_))) => value.to_owned(),
            Syntax::Json => Value::from(value).to_string(),
            Syntax::Xml => {
                let entities = [
                    ("&", "&amp;"),
                    ("<", "&lt;"),
                    (">", "&gt;"),
                    ("\"", "&quot;"),
                    ("'", "&apos;"),
                ];
                entities
                    .iter()
                    .fold(value.to_owned(), |text, (from, to)| text.replace(from, to))
            }
        })
    }
}

/// Whether a prefix of a JSON text ends inside a string.
fn is_in_string(json: &str) -> bool {
    let mut is_inside = false;
    let mut bytes = json.bytes();
    while let Some(byte) = bytes.next() {
        if byte == b'\\' {
            bytes.next();
        }
        is_inside ^= byte == b'"';
    }
    is_inside
}

/// The values for the placeholders of the current request.
#[derive(Clone, Default)]
pub(super) struct Values {
    pub number: u64,
    pub time_ms: i64,
    pub random: u64,
    /// Captured values and environment variables.
    pub named: BTreeMap<String, String>,
}

impl Values {
    pub fn fill(&self, template: &str, syntax: Syntax) -> io::Result<String> {
        let mut filled = String::new();
        for segment in segments(template).map_err(io::Error::other)? {
            let text = match segment {
                Segment::Text(text) => text,
                Segment::Generated(template) => {
                    String::from_utf8_lossy(&template.render(self.number, b"", self.time_ms, self.random)).into_owned()
                }
                Segment::Captured(name) | Segment::Variable(name) => {
                    let escaped = self.named.get(&name).and_then(|value| syntax.escape(value, &filled));
                    escaped.ok_or_else(|| {
                        io::Error::other(format!(
                            "the value of `${{{name}}}` would change the request's structure; check it for a line break"
                        ))
                    })?
                }
            };
            filled.push_str(&text);
        }
        Ok(filled)
    }
}
