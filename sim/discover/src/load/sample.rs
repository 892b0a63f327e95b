//! A sample request, and its *slots*: the values in it that can be replaced. All other bytes stay as the user wrote
//! them.

use core::ops::Range;
use std::collections::BTreeSet;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::{Deserializer, Value};
use sim_check::programs::names;
use sim_scenario::scenario::{Request, Role};
use sim_scenario::secrets::detect::{self, NamedSecret};

use super::markup;
use crate::request::{BYTE_ORDER_MARK, SampleRequest};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

#[derive(Clone, PartialEq)]
pub(super) struct Sample {
    pub method: String,
    pub url: String,
    headers: Vec<(String, String)>,
    body: Option<String>,
    generated: Vec<(String, String)>,
    pub differences: BTreeSet<String>,
    /// The replaceable values, ordered by position within each part of the request.
    pub slots: Vec<Slot>,
    /// The identities of all slots.
    pub identities: BTreeSet<Identity>,
}

/// A replaceable value: a field of the body or the query, a path segment, or a header.
#[derive(Clone, PartialEq)]
pub(super) struct Slot {
    /// The field or header name. A path segment is named after the previous one: the 7 in `/carts/7` is `carts_id`.
    pub name: String,
    /// The value, with escapes decoded.
    pub value: String,
    pub syntax: Syntax,
    /// Whether the value is inside an array, or nested more deeply than in a single wrapper object.
    pub is_nested: bool,
    pub is_secret: bool,
    pub identity: Identity,
    part: Part,
    range: Range<usize>,
}

/// A key that is equal for slots that refer to the same thing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Identity {
    value: String,
    /// The slot's name, or `None` for an id so long that its value alone identifies it.
    name: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Url,
    Header(usize),
    Body,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    JsonString,
    JsonNumber,
    Form,
    Segment,
    Header,
    Text,
}

impl Sample {
    pub fn new(request: SampleRequest) -> Sample {
        let mut sample = Sample {
            method: request.method,
            url: request.url,
            headers: Vec::new(),
            body: request.body,
            generated: request.generated,
            differences: request.differences,
            slots: Vec::new(),
            identities: BTreeSet::new(),
        };
        sample.slots = body_slots(sample.body.as_deref().unwrap_or_default());
        sample.slots.extend(url_slots(&sample.url));
        for (name, value) in &request.headers {
            sample.add_header(name, value);
        }
        sample.slots = sample
            .slots
            .iter()
            .flat_map(|slot| slot.narrowed(sample.text(slot.part)))
            .collect();
        for slot in &mut sample.slots {
            slot.is_secret = slot.is_secret && sample.generated.iter().all(|(value, _)| *value != slot.value);
        }
        sample.identities = sample.slots.iter().map(|slot| slot.identity.clone()).collect();
        sample
    }

    pub fn add_default_header(&mut self, name: &str, value: &str) {
        if !self.headers.iter().any(|(known, _)| known.eq_ignore_ascii_case(name)) {
            self.add_header(name, value);
        }
    }

    fn add_header(&mut self, name: &str, value: &str) {
        // `respell_repeated_headers` gives a repeated header a name such as `aUTHORIZATION`. Uppercase it, or it would
        // be split into words as if it were camel case.
        let is_repeated = self.headers.iter().any(|(known, _)| known.eq_ignore_ascii_case(name));
        let slot_name = if is_repeated { &name.to_ascii_uppercase() } else { name };
        let scheme = if names::ends_in(slot_name, "authorization") {
            value.find(' ')
        } else {
            None
        };
        let range = scheme.map_or(0, |end| end + 1)..value.len();
        let part = Part::Header(self.headers.len());
        self.slots
            .push(Slot::new(slot_name, value, range, part, Syntax::Header));
        self.headers.push((name.to_owned(), value.to_owned()));
    }

    fn text(&self, part: Part) -> &str {
        match part {
            Part::Url => &self.url,
            Part::Header(index) => &self.headers[index].1,
            Part::Body => self.body.as_deref().unwrap_or_default(),
        }
    }

    pub fn path(&self) -> &str {
        &self.url[path_range(&self.url)]
    }

    /// The resource name: the last word of the path that is not an id.
    pub fn resource(&self) -> &str {
        let is_word = |word: &&str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_alphabetic());
        self.path().rsplit(['/', '-', '_']).find(is_word).unwrap_or("root")
    }

    /// Builds the scenario's request. `fill` returns the template for a slot, or `None` to leave it unchanged.
    pub fn request(&self, fill: impl Fn(&Slot) -> Option<String>) -> Request {
        let template = |part: Part| {
            let original = self.text(part);
            let mut template = String::new();
            let mut end = 0;
            for slot in self.slots.iter().filter(|slot| slot.part == part) {
                if let Some(filled) = fill(slot) {
                    template += &original[end..slot.range.start].replace('$', "$$");
                    template += &filled;
                    end = slot.range.end;
                }
            }
            template += &original[end..].replace('$', "$$");
            for (sample, placeholder) in &self.generated {
                template = template.replace(sample, placeholder);
            }
            template
        };
        let mut request = Request::blank();
        request.method.clone_from(&self.method);
        request.url = template(Part::Url);
        for (index, (name, _)) in self.headers.iter().enumerate() {
            request.headers.push((name.clone(), template(Part::Header(index))));
        }
        request.body = self.body.is_some().then(|| template(Part::Body));
        request
    }
}

impl Slot {
    fn new(name: &str, part_text: &str, range: Range<usize>, part: Part, syntax: Syntax) -> Slot {
        let written = &part_text[range.clone()];
        let unescaped = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let value = match syntax {
            Syntax::JsonString => serde_json::from_str(&format!("\"{written}\"")).unwrap_or_default(),
            Syntax::Form => unescaped(&written.replace('+', " ")),
            Syntax::Segment => unescaped(written),
            Syntax::JsonNumber | Syntax::Header | Syntax::Text => written.to_owned(),
        };
        let is_distinctive = names::is_id(name) && value.len() > 3;
        Slot {
            name: name.to_owned(),
            is_secret: !secrets_in(name, &value).is_empty(),
            identity: Identity {
                value: value.clone(),
                name: (!is_distinctive).then(|| name.to_owned()),
            },
            value,
            syntax,
            is_nested: false,
            part,
            range,
        }
    }

    /// Splits out the secrets within the slot's value, such as a URL's password. Returns the slot itself if it has
    /// none, or if escapes hide them.
    fn narrowed(&self, part_text: &str) -> Vec<Slot> {
        let start = self.range.start;
        let slot = |NamedSecret { name, range }| Slot {
            is_secret: true,
            ..Slot::new(
                &name,
                part_text,
                start + range.start..start + range.end,
                self.part,
                self.syntax,
            )
        };
        let inner = Vec::from_iter(
            secrets_in(&self.name, &part_text[self.range.clone()])
                .into_iter()
                .map(slot),
        );
        let expected = secrets_in(&self.name, &self.value)
            .into_iter()
            .map(|secret| &self.value[secret.range]);
        let is_part = inner.first().is_some_and(|first| first.range != self.range);
        if is_part && expected.eq(inner.iter().map(|slot| &slot.value)) {
            inner
        } else {
            vec![self.clone()]
        }
    }

    /// Escapes `text` for this slot's syntax.
    pub fn encode(&self, text: &str) -> String {
        match self.syntax {
            Syntax::JsonString => {
                let string = Value::from(text).to_string();
                string[1..string.len() - 1].to_owned()
            }
            Syntax::Form | Syntax::Segment => utf8_percent_encode(text, RESERVED).to_string(),
            Syntax::JsonNumber | Syntax::Header | Syntax::Text => text.to_owned(),
        }
    }
}

fn secrets_in(name: &str, value: &str) -> Vec<NamedSecret> {
    if names::has_word(name, "idempotency") {
        return Vec::new();
    }
    let mut secrets = detect::find(&Role::Variable(name.to_owned()), value);
    // In GraphQL, `password: $password` refers to a variable, and is not a secret.
    secrets.retain(|secret| {
        !(value[..secret.range.start].ends_with(": ") && value[secret.range.start..].starts_with('$'))
    });
    secrets
}

fn path_range(url: &str) -> Range<usize> {
    let end = url.find(['?', '#']).unwrap_or(url.len());
    let start = url[..end].match_indices('/').nth(2);
    start.map_or(end, |(start, _)| start)..end
}

fn url_slots(url: &str) -> Vec<Slot> {
    let path = path_range(url);
    let mut slots = Vec::new();
    let mut start = path.start;
    let mut previous = "";
    for segment in url[path.clone()].split('/') {
        let is_version = matches!(segment.as_bytes(), [b'v', _] | [b'v', _, b'.', _]);
        if segment.contains(|letter: char| letter.is_ascii_digit()) && !is_version {
            let range = start..start + segment.len();
            slots.push(Slot::new(
                &format!("{previous}_id"),
                url,
                range,
                Part::Url,
                Syntax::Segment,
            ));
        }
        start += segment.len() + 1;
        previous = segment;
    }
    if url[path.end..].starts_with('?') {
        slots.extend(form_slots(url, path.end + 1, Part::Url));
    }
    slots
}

fn form_slots(part_text: &str, mut start: usize, part: Part) -> Vec<Slot> {
    let mut slots = Vec::new();
    for pair in part_text[start..].split('&') {
        if let Some((name, _)) = pair.split_once('=') {
            let range = start + name.len() + 1..start + pair.len();
            slots.push(Slot::new(name, part_text, range, part, Syntax::Form));
        }
        start += pair.len() + 1;
    }
    slots
}

fn body_slots(body: &str) -> Vec<Slot> {
    if serde_json::from_str::<Value>(body.trim_start_matches(BYTE_ORDER_MARK)).is_ok() {
        json_slots(body)
    } else if body.is_empty() || body.trim_end().contains(['\n', '<', '{']) {
        secret_slots(body)
    } else if body.contains('=') {
        form_slots(body, 0, Part::Body)
    } else {
        vec![Slot::new(
            "body",
            body,
            0..body.trim_end().len(),
            Part::Body,
            Syntax::Text,
        )]
    }
}

fn secret_slots(body: &str) -> Vec<Slot> {
    let slot = |name: &str, range| Slot::new(name, body, range, Part::Body, Syntax::Text);
    let mut slots = Vec::from_iter(
        markup::named_values(body)
            .into_iter()
            .map(|(name, range)| slot(&name, range)),
    );
    slots.retain(|slot| slot.is_secret);
    for NamedSecret { name, range } in secrets_in("body", body) {
        slots.push(Slot {
            is_secret: true,
            ..slot(&name, range)
        });
    }
    slots.sort_by_key(|slot| slot.range.start);
    slots.dedup_by(|slot, previous| slot.range.start < previous.range.end);
    slots
}

/// Finds the strings and numbers in valid JSON. It scans by hand, because the parser does not report positions.
fn json_slots(body: &str) -> Vec<Slot> {
    let mut slots = Vec::new();
    // The current key of each open object, and `None` for each open array.
    let mut path: Vec<Option<String>> = Vec::new();
    let mut start = 0;
    while let Some(byte) = body.as_bytes().get(start) {
        let mut end = start + 1;
        match byte {
            b'{' | b'[' => path.push(None),
            b'}' | b']' => drop(path.pop()),
            b'"' | b'-' | b'0'..=b'9' => {
                let mut tokens = Deserializer::from_str(&body[start..]).into_iter::<Value>();
                let token = tokens.next().and_then(Result::ok).expect("the body is valid JSON");
                end = start + tokens.byte_offset();
                let name = Vec::from_iter(path.iter().flatten().map(String::as_str)).join(".");
                let name = if name.is_empty() { "body" } else { &name };
                let is_nested = path.len() > 2 || path.iter().skip(1).any(Option::is_none);
                let slot = |range, syntax| Slot {
                    is_nested,
                    ..Slot::new(name, body, range, Part::Body, syntax)
                };
                match (token, path.last_mut()) {
                    (Value::String(key), Some(last)) if body[end..].trim_start().starts_with(':') => *last = Some(key),
                    (Value::String(_), _) => slots.push(slot(start + 1..end - 1, Syntax::JsonString)),
                    _ => slots.push(slot(start..end, Syntax::JsonNumber)),
                }
            }
            _ => {}
        }
        start = end;
    }
    slots
}
