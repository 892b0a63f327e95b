//! Converts Kafka messages to JSON.
//!
//! `kafka-protocol` has no serde support, so this module parses the derived `Debug` output. Unlike a hand-written
//! conversion, it cannot miss a field.

use std::fmt::Debug;

use serde_json::{Map, Value};

use crate::batch;

pub(crate) fn of(message: &impl Debug) -> Value {
    Parser(&format!("{message:?}")).value("")
}

/// The items of an array, or an empty slice for any other value.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn string(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(crate) fn int(value: &Value) -> i32 {
    value.as_i64().unwrap_or(-1) as i32
}

/// A parser of `Debug` output. Holds the remaining input.
struct Parser<'a>(&'a str);

impl<'a> Parser<'a> {
    fn value(&mut self, field: &str) -> Value {
        if self.eat("[") {
            return std::iter::from_fn(|| self.has_more("]").then(|| self.value(field))).collect();
        }
        if self.eat("b\"") {
            let text = self.quoted();
            return match field {
                "records" => batch::describe(&unescape(text)),
                _ => text.into(),
            };
        }
        if self.eat("\"") {
            return self.quoted().into();
        }
        let word = self.word();
        if self.eat("{") {
            let mut fields = Map::new();
            while self.has_more("}") {
                let name = self.word();
                self.eat(":");
                fields.insert(name.to_owned(), self.value(name));
            }
            return fields.into();
        }
        if self.eat("(") {
            let inner = self.value(field);
            self.eat(")");
            return inner;
        }
        match word {
            "" => panic!("no value at {:?}", self.0),
            "None" => Value::Null,
            "00000000-0000-0000-0000-000000000000" => "".into(),
            _ => serde_json::from_str(word).unwrap_or_else(|_| word.into()),
        }
    }

    fn eat(&mut self, token: &str) -> bool {
        let rest = self.0.trim_start().strip_prefix(token);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn has_more(&mut self, end: &str) -> bool {
        self.eat(",");
        !self.eat(end)
    }

    fn word(&mut self) -> &'a str {
        let text = self.0.trim_start();
        let end = text.find(|c: char| !c.is_alphanumeric() && !['_', '-', '.'].contains(&c));
        let (word, rest) = text.split_at(end.unwrap_or(text.len()));
        self.0 = rest;
        word
    }

    /// Consumes a string literal after its opening quote, and returns the contents still escaped.
    fn quoted(&mut self) -> &'a str {
        let mut end = 0;
        while self.0.as_bytes()[end] != b'"' {
            end += if self.0.as_bytes()[end] == b'\\' { 2 } else { 1 };
        }
        let text = &self.0[..end];
        self.0 = &self.0[end + 1..];
        text
    }
}

fn unescape(mut text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    while !text.is_empty() {
        let (byte, length) = match text.as_bytes() {
            [b'\\', b'x', ..] => (u8::from_str_radix(&text[2..4], 16).expect("two hex digits"), 4),
            [b'\\', b'n', ..] => (b'\n', 2),
            [b'\\', b'r', ..] => (b'\r', 2),
            [b'\\', b't', ..] => (b'\t', 2),
            [b'\\', b'0', ..] => (0, 2),
            [b'\\', other, ..] => (*other, 2),
            other => (other[0], 1),
        };
        bytes.push(byte);
        text = &text[length..];
    }
    bytes
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use kafka_protocol::messages::JoinGroupResponse;
    use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;

    #[test]
    fn fields_of_every_type_are_read() {
        let member = JoinGroupResponseMember::default().with_metadata(Bytes::from_static(b"\0a\"]"));
        let response = JoinGroupResponse::default().with_leader("a, }".into());
        let tree = super::of(&response.with_members(vec![member]));
        assert_eq!(tree["leader"], "a, }");
        assert_eq!(tree["generation_id"], -1);
        assert_eq!(tree["skip_assignment"], false);
        assert_eq!(tree["members"][0]["metadata"], r#"\0a\"]"#);
        assert!(tree["members"][0]["group_instance_id"].is_null());
    }

    #[test]
    fn every_byte_is_unescaped() {
        let all: Bytes = (0..=255).collect();
        let text = format!("{all:?}");
        assert_eq!(super::unescape(&text[2..text.len() - 1]), all);
    }
}
