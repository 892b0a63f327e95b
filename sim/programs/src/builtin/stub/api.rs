//! An HTTP API with fixed responses.

use std::collections::BTreeMap;
use std::io::{self, Write};

use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use sim_scenario::scenario::Stub;
use wildmatch::WildMatch;

use super::{is_id_header, record};
use crate::http::message::{Request, Response};

const JSON: &str = "application/json";

pub(super) struct Api<'a> {
    stub: &'a Stub,
    /// The name of the header that carries idempotency keys, in lower case.
    idempotency_header: Option<String>,
    /// The number of requests in the journal.
    count: u64,
    /// The number of the recorded request, by idempotency key.
    numbers: BTreeMap<String, u64>,
}

impl<'a> Api<'a> {
    /// Restores the API from `recorded`, the journal of the stub's earlier runs.
    pub fn new(stub: &'a Stub, recorded: &[u8]) -> io::Result<Api<'a>> {
        let mut api = Api {
            stub,
            idempotency_header: stub.idempotency_header.as_deref().map(str::to_ascii_lowercase),
            count: 0,
            numbers: BTreeMap::new(),
        };
        for effect in serde_json::Deserializer::from_slice(recorded).into_iter() {
            api.remember(&effect?);
        }
        Ok(api)
    }

    pub fn call(&mut self, request: &Request, journal: &mut impl Write) -> io::Result<Response> {
        let method = request.method.as_str();
        let (path, query) = request.target.split_once('?').unwrap_or((&request.target, ""));
        let path = percent_decode_str(path).decode_utf8_lossy();
        let Some(mut response) = self.fixed_response(method, &path) else {
            return Ok(refuse(
                404,
                &format!(
                    "none of the stub's `responses` matches {method} {}",
                    path.escape_debug()
                ),
            ));
        };
        // Refuse a compressed body: the checks could not find the ids in it, and would report them as missing.
        if request
            .header("content-encoding")
            .is_some_and(|coding| ["gzip", "deflate", "br", "zstd"].contains(&coding))
        {
            return Ok(refuse(
                415,
                "the stub reads no compressed bodies; turn the client's compression off",
            ));
        }
        let mut number = 0;
        if response.status < 400 && !matches!(method, "GET" | "HEAD" | "OPTIONS") {
            let is_kept = |name: &String| is_id_header(name) || self.idempotency_header.as_ref() == Some(name);
            let headers: Value = request
                .headers
                .iter()
                .filter(|(name, _)| is_kept(name))
                .cloned()
                .collect();
            let query = form(query.as_bytes());
            let effect =
                json!({ "method": method, "path": path, "query": query, "headers": headers, "body": body(request) });
            number = match self.key_of(&effect).and_then(|key| self.numbers.get(&key)) {
                Some(earlier) => *earlier,
                None => {
                    record(journal, &effect)?;
                    self.remember(&effect)
                }
            };
        }
        let values = response.headers.iter_mut().map(|(_, value)| value);
        for text in values.chain([&mut response.body]) {
            *text = text.replace("${id}", &number.to_string());
        }
        Ok(response.with("Content-Type", JSON))
    }

    fn fixed_response(&self, method: &str, path: &str) -> Option<Response> {
        if self.stub.responses.is_empty() {
            return Some(Response::new(200, "{}".to_owned()));
        }
        let fixed = self.stub.responses.iter().find(|fixed| {
            fixed
                .method
                .as_ref()
                .is_none_or(|expected| expected.eq_ignore_ascii_case(method))
                && fixed
                    .path
                    .as_ref()
                    .is_none_or(|pattern| WildMatch::new(pattern).matches(path))
        })?;
        Some(Response {
            status: fixed.status,
            headers: fixed.headers.clone(),
            body: fixed.body.clone(),
        })
    }

    /// Counts an effect and remembers its idempotency key. Returns the effect's number.
    fn remember(&mut self, effect: &Value) -> u64 {
        self.count += 1;
        if let Some(key) = self.key_of(effect) {
            self.numbers.insert(key, self.count);
        }
        self.count
    }

    fn key_of(&self, effect: &Value) -> Option<String> {
        let key = effect["headers"][self.idempotency_header.as_ref()?].as_str()?;
        (!key.is_empty()).then(|| format!("{} {} {key}", effect["method"], effect["path"]))
    }
}

/// Builds an error response. Also logs the reason, since clients seldom show it.
pub(super) fn refuse(status: u16, reason: &str) -> Response {
    eprintln!("{status}: {reason}");
    Response::new(status, json!({ "error": reason }).to_string()).with("Content-Type", JSON)
}

fn body(request: &Request) -> Value {
    let is_form = request
        .header("content-type")
        .is_some_and(|kind| kind.starts_with("application/x-www-form-urlencoded"));
    match serde_json::from_slice(&request.body) {
        // Try JSON first, since curl and urllib label every body as a form by default.
        Ok(value) => value,
        Err(_) if is_form && request.body.contains(&b'=') => form(&request.body),
        Err(_) => String::from_utf8_lossy(&request.body).into(),
    }
}

/// Parses a URL-encoded form into a JSON object. A repeated field becomes an array.
fn form(bytes: &[u8]) -> Value {
    let mut fields = json!({});
    for (name, value) in form_urlencoded::parse(bytes) {
        match &mut fields[&*name] {
            Value::Array(values) => values.push(value.into()),
            field @ Value::Null => *field = value.into(),
            field => *field = json!([field.take(), value]),
        }
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends one request to a stub that has just restarted from `journal`.
    fn call(journal: &mut Vec<u8>, line: &str, key: &str) -> String {
        let responses = json!([
            { "path": "/declined", "status": 402, "headers": [], "body": "no" },
            { "path": "/charges*", "status": 201, "headers": [], "body": "ch_${id}" },
        ]);
        let stub = json!({ "kind": "Http", "ports": [80], "idempotency_header": "Key", "responses": responses });
        let stub = serde_json::from_value(stub).unwrap();
        let (method, target) = line.split_once(' ').unwrap();
        let headers = [
            ("key", key),
            ("authorization", "secret"),
            ("content-type", "application/x-www-form-urlencoded"),
        ];
        let request = Request {
            method: method.to_owned(),
            target: target.to_owned(),
            headers: headers.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            body: b"to=a%40b&item=1&item=2".into(),
        };
        let response = Api::new(&stub, journal).unwrap().call(&request, journal).unwrap();
        format!("{} {}", response.status, response.body)
    }

    #[test]
    fn only_a_repeated_key_on_the_same_route_is_a_replay() {
        let mut journal = Vec::new();
        for (key, number) in [("a", 1), ("b", 2), ("a", 1), ("", 3), ("", 4)] {
            assert_eq!(call(&mut journal, "POST /charges", key), format!("201 ch_{number}"));
        }
        assert_eq!(call(&mut journal, "POST /charges/1/refund", "a"), "201 ch_5");
        assert_eq!(String::from_utf8(journal).unwrap().lines().count(), 5);
    }

    #[test]
    fn only_accepted_writes_are_recorded_and_without_tokens() {
        let mut journal = Vec::new();
        assert_eq!(call(&mut journal, "GET /charges", "a"), "201 ch_0");
        assert_eq!(call(&mut journal, "POST /declined", "a"), "402 no");
        assert!(call(&mut journal, "POST /other", "a").starts_with("404"));
        call(&mut journal, "PUT /charges/%237?by=a+b", "a");
        let expected = json!({
            "method": "PUT", "path": "/charges/#7", "query": { "by": "a b" }, "headers": { "key": "a" },
            "body": { "to": "a@b", "item": ["1", "2"] },
        });
        assert_eq!(serde_json::from_slice::<Value>(&journal).unwrap(), expected);
    }
}
