//! `[[pipelines]]`: what a consume-transform-produce service promises.

use core::fmt;

use crate::toml_file::keys::Form;
use crate::toml_file::reader::Value;
use crate::toml_file::section::{section, value};
use crate::toml_file::writer::{text, texts};

const MATCH: Form = Form {
    words: "`key`, `header:NAME` or `json:FIELD.PATH`",
    pattern: r"^(key|header:[\s\S]+|json:[^.]+(\.[^.]+)*)$",
};

section! {
    /// A service that reads one topic and writes a result for each record to others.
    pub struct Pipeline is PIPELINE {
        name: "pipelines",
        meaning: "a service that reads one topic and writes a result for each record to others",
        rules: &[],
    }

    input: String,
        key("input", String, Required, "the topic that it reads");
    outputs: Vec<String> => value(read_outputs, |outputs| Some(texts(outputs))),
        key("outputs", NonEmpty(&String), Required,
            "the topics that it writes; a result in any of them counts, so a dead-letter topic belongs here");
    matches: Match => value(Match::read, |matches| Some(text(&matches.to_string()))),
        key("match", Form(&MATCH), Required,
            "what an input record and its result have in common: the `key`, a header (`header:order-id`), or a field \
             of a JSON value (`json:order.id`)");
    guarantee: Guarantee => value(Guarantee::read, |guarantee| Some(text(&guarantee.to_string()))),
        key("guarantee", Word(&["at-least-once", "at-most-once", "exactly-once"]), Value("\"at-least-once\""),
            "how many results each input record must have");
    group: Option<String>,
        key("group", String, Words("none"), "the service's consumer group, if several groups read the input");
    merges: Option<bool>,
        key("merges", Boolean, Words("false"),
            "one result may stand for all input records with the same id, as in an aggregation or a deduplication");
}

fn read_outputs(value: &Value<'_>) -> Option<Vec<String>> {
    let listed = value.list()?;
    if listed.is_empty() {
        let hint = "write at least one: `outputs = [\"invoices\"]`";
        value.problem("`outputs` names no topic", hint);
        return None;
    }
    listed.iter().map(|topic| Some(topic.text()?.to_owned())).collect()
}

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
}

impl Match {
    fn read(value: &Value<'_>) -> Option<Match> {
        let text = value.text()?;
        match text.split_once(':') {
            None if text == "key" => Some(Match::Key),
            Some(("header", name)) if !name.is_empty() => Some(Match::Header(name.to_owned())),
            Some(("json", path)) if !path.split('.').any(str::is_empty) => {
                Some(Match::Json(path.split('.').map(str::to_owned).collect()))
            }
            _ => {
                let hint = "write `\"key\"`, `\"header:order-id\"` or `\"json:order.id\"`";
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
            Match::Header(name) => write!(f, "header:{name}"),
            Match::Json(path) => write!(f, "json:{}", path.join(".")),
        }
    }
}

/// How many results each input record must have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Guarantee {
    /// One or more.
    #[default]
    AtLeastOnce,
    /// One or none.
    AtMostOnce,
    /// One.
    ExactlyOnce,
}

impl Guarantee {
    fn read(value: &Value<'_>) -> Option<Guarantee> {
        Some(match value.word()? {
            "at-least-once" => Guarantee::AtLeastOnce,
            "at-most-once" => Guarantee::AtMostOnce,
            _ => Guarantee::ExactlyOnce,
        })
    }
}

impl fmt::Display for Guarantee {
    /// As in a scenario file: `at-least-once`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Guarantee::AtLeastOnce => "at-least-once",
            Guarantee::AtMostOnce => "at-most-once",
            Guarantee::ExactlyOnce => "exactly-once",
        })
    }
}
