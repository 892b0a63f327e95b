//! `envelopes`: the keys and headers that go with a producer's values.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::template::{self, Template};
use crate::toml_file::reader::Value;
use crate::toml_file::section::{section, value};
use crate::toml_file::writer::{list, named};

section! {
    /// The key and the headers of a record.
    pub struct Envelope is ENVELOPE {
        name: "producers.envelopes",
        meaning: "the key and the headers of a record",
        rules: &[],
    }

    key: Option<Template>,
        key("key", String, Words("as `keys` draws it"), "its key, as a template like `value`");
    headers: Vec<(String, Template)> => value(template::read_named, |templates| named(templates)),
        key("headers", Strings, Value("{}"), "its headers by name, each a template like `value`");
}

/// The source of the keys and headers of a producer's records.
#[derive(Clone, PartialEq, Debug)]
pub enum Envelopes {
    /// The envelopes are in `values_file`, which has not been loaded yet.
    InFile,
    /// Explicit envelopes, used round-robin.
    Given(Vec<Envelope>),
}

impl Envelopes {
    pub(super) fn read(value: &Value<'_>) -> Option<Envelopes> {
        if value.is_list() {
            Some(Envelopes::Given(value.tables().iter().map(Envelope::read).collect()))
        } else {
            value.boolean()?.then_some(Envelopes::InFile)
        }
    }

    pub(super) fn write(&self) -> String {
        match self {
            Envelopes::InFile => true.to_string(),
            Envelopes::Given(all) => list(all.iter().map(|envelope| envelope.write().inline())),
        }
    }
}

/// A record as kcat, rpk, a REST proxy or a web console exports it.
pub(super) struct Exported {
    pub key: Option<String>,
    /// The last value of each header, keyed by its name.
    pub headers: BTreeMap<String, String>,
    pub value: String,
}

impl Exported {
    /// Parses an exported record. `None` if it has no value.
    pub fn read(json: &Json) -> Option<Exported> {
        let headers = field(json, "headers").unwrap_or(&Json::Null);
        let named = |name: &Json, value: &Json| Some((text(name)?, text(value).unwrap_or_default()));
        let headers = match headers {
            Json::Object(all) => BTreeMap::from_iter(
                all.iter()
                    .map(|(name, value)| (name.clone(), text(value).unwrap_or_default())),
            ),
            // kcat alternates names and values.
            Json::Array(all) if all.first().is_some_and(Json::is_string) => {
                BTreeMap::from_iter(all.chunks(2).filter_map(|pair| named(&pair[0], pair.get(1)?)))
            }
            Json::Array(all) => BTreeMap::from_iter(
                all.iter()
                    .filter_map(|header| named(header.get("key").or(header.get("name"))?, &header["value"])),
            ),
            _ => BTreeMap::new(),
        };
        Some(Exported {
            key: field(json, "key").and_then(text),
            headers,
            value: ["payload", "value", "content"]
                .iter()
                .find_map(|name| text(field(json, name)?))?,
        })
    }

    /// Whether `json` is an exported record, and not an event that happens to have a `payload`.
    pub fn is_likely(json: &Json) -> bool {
        let count = |names: &[&str]| names.iter().filter(|name| field(json, name).is_some()).count();
        let around = count(&["key", "headers", "topic", "partition", "offset"]);
        let has_nothing_else = json.as_object().is_some_and(|fields| fields.len() == around + 1);
        let is_wrapped = count(&["key", "headers"]) > 0 && has_nothing_else;
        Exported::read(json).is_some() && (count(&["partition", "offset"]) == 2 || is_wrapped)
    }
}

fn field<'a>(json: &'a Json, name: &str) -> Option<&'a Json> {
    let mut fields = json.as_object()?.iter();
    fields.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
}

fn text(json: &Json) -> Option<String> {
    match json {
        Json::Null => None,
        Json::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}
