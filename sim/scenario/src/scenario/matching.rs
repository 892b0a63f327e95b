//! `match`: the part of a record that identifies it.

use core::fmt;

use crate::toml_file::keys::Form;
use crate::toml_file::reader::Value;
use crate::toml_file::writer::text;

pub(super) const MATCH: Form = Form {
    words: "`key`, `value`, `header:NAME`, `json:FIELD.PATH`, `contains` or `contains:PART`",
    pattern: r"^(contains|(contains:)?(key|value|header:[\s\S]+|json:[^.]+(\.[^.]+)*))$",
};

/// The part of a record that links an input to its result.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Match {
    #[default]
    Key,
    /// The value of the header with this name.
    Header(String),
    /// The field at this path in a JSON value; the path is never empty.
    Json(Vec<String>),
    /// The whole value.
    Value,
    /// Searches for a known id anywhere in the given part or, with `None`, in the key, the value and the headers.
    Contains(Option<Box<Match>>),
}

impl Match {
    /// Whether ids are searched for, rather than read from a fixed location.
    pub fn is_search(&self) -> bool {
        matches!(self, Match::Contains(_))
    }

    /// The matched part without its `contains` wrapper. A bare `contains` gives [`Match::Value`].
    pub fn part(&self) -> &Match {
        match self {
            Match::Contains(part) => part.as_deref().unwrap_or(&Match::Value),
            _ => self,
        }
    }

    pub(super) fn write(&self) -> String {
        text(&self.to_string())
    }

    pub(super) fn read(value: &Value<'_>) -> Option<Match> {
        let text = value.text()?;
        let matches = match text.strip_prefix("contains:") {
            Some(part) => Match::parse_part(part).map(|part| Match::Contains(Some(Box::new(part)))),
            None if text == "contains" => Some(Match::Contains(None)),
            None => Match::parse_part(text),
        };
        if matches.is_none() {
            let hint = r#"write `"key"`, `"value"`, `"header:order-id"`, `"json:order.id"` or `"contains"`"#;
            value.problem(format!("records cannot be matched by `{text}`"), hint);
        }
        matches
    }

    fn parse_part(text: &str) -> Option<Match> {
        match text.split_once(':') {
            None if text == "key" => Some(Match::Key),
            None if text == "value" => Some(Match::Value),
            Some(("header", name)) if !name.is_empty() => Some(Match::Header(name.to_owned())),
            Some(("json", path)) if !path.split('.').any(str::is_empty) => {
                Some(Match::Json(path.split('.').map(str::to_owned).collect()))
            }
            _ => None,
        }
    }
}

impl fmt::Display for Match {
    /// As in a scenario file: `json:order.id`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Match::Key => f.write_str("key"),
            Match::Value => f.write_str("value"),
            Match::Contains(None) => f.write_str("contains"),
            Match::Contains(Some(part)) => write!(f, "contains:{part}"),
            Match::Header(name) => write!(f, "header:{name}"),
            Match::Json(path) => write!(f, "json:{}", path.join(".")),
        }
    }
}
