//! `match`: the part of a record that identifies it.

use core::fmt;

use crate::toml_file::keys::Form;
use crate::toml_file::reader::Value;
use crate::toml_file::writer::text;

pub(super) const MATCH: Form = Form {
    words: "`key`, `value`, `header:NAME` or `json:FIELD.PATH`",
    pattern: r"^(key|value|header:[\s\S]+|json:[^.]+(\.[^.]+)*)$",
};

/// What an input record and its result have in common.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Match {
    /// The key.
    #[default]
    Key,
    /// The value of the header with this name.
    Header(String),
    /// The field at this path in a JSON value; the path is never empty.
    Json(Vec<String>),
    /// The whole value.
    Value,
}

impl Match {
    pub(super) fn write(&self) -> String {
        text(&self.to_string())
    }

    pub(super) fn read(value: &Value<'_>) -> Option<Match> {
        let text = value.text()?;
        match text.split_once(':') {
            None if text == "key" => Some(Match::Key),
            None if text == "value" => Some(Match::Value),
            Some(("header", name)) if !name.is_empty() => Some(Match::Header(name.to_owned())),
            Some(("json", path)) if !path.split('.').any(str::is_empty) => {
                Some(Match::Json(path.split('.').map(str::to_owned).collect()))
            }
            _ => {
                let hint = "write `\"key\"`, `\"value\"`, `\"header:order-id\"` or `\"json:order.id\"`";
                value.problem(format!("records cannot be matched by `{text}`"), hint);
                None
            }
        }
    }
}

impl fmt::Display for Match {
    /// As in a scenario file: `json:order.id`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Match::Key => f.write_str("key"),
            Match::Value => f.write_str("value"),
            Match::Header(name) => write!(f, "header:{name}"),
            Match::Json(path) => write!(f, "json:{}", path.join(".")),
        }
    }
}
