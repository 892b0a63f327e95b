//! Encodes requests, using the values and cookies captured from earlier responses.
//!
//! Cookies go back to the host that set them, whatever their attributes. A value that cannot be escaped, such as a line
//! break in a header, makes the trial inconclusive.

use std::collections::BTreeMap;
use std::io;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use sim_scenario::scenario::Request;
use sim_scenario::scenario::request_text::Url;

use super::escape::{Syntax, Values};
use super::response::Response;
use crate::security::Redactor;

const ILLEGAL_IN_TARGET: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>');
/// Headers that are dropped from the user's sample request, because they only fit the sample's own body and connection.
const IGNORED_HEADERS: [&str; 5] = [
    "accept-encoding",
    "connection",
    "content-length",
    "expect",
    "transfer-encoding",
];
/// The minimum length of a value that is redacted. Redacting shorter ones would garble messages.
const MIN_TOKEN_LEN: usize = 8;

#[derive(Clone, Default)]
pub(super) struct Session {
    pub values: Values,
    /// Cookie values by host and name.
    cookies: BTreeMap<String, BTreeMap<String, String>>,
}

impl Session {
    pub fn keep_cookies(&mut self, host: &str, response: &Response) {
        for (name, value) in response.cookies() {
            let jar = self.cookies.entry(host.to_owned()).or_default();
            if value.is_empty() {
                jar.remove(name);
            } else {
                jar.insert(name.to_owned(), value.to_owned());
            }
        }
    }

    /// Redacts the session's values and cookies in `text`. An error response may quote a token that only this process
    /// knows.
    pub fn redact(&self, text: &str) -> String {
        let values = self.values.named.iter().chain(self.cookies.values().flatten());
        let tokens = values
            .map(|(_, value)| value.as_str())
            .filter(|value| value.len() >= MIN_TOKEN_LEN);
        Redactor::default().with(tokens).redact(text)
    }

    pub fn encode(&self, request: &Request, url: Url<'_>) -> io::Result<String> {
        let mut headers = Headers::default();
        for (name, template) in &request.headers {
            let lowercase = name.to_ascii_lowercase();
            let syntax = if lowercase == "cookie" {
                Syntax::Cookie
            } else {
                Syntax::Header
            };
            if !IGNORED_HEADERS.contains(&&*lowercase) {
                headers.0.push((name, self.values.fill(template, syntax)?));
            }
        }
        let mut body = String::new();
        if let Some(template) = &request.body {
            let syntax = Syntax::of_body(headers.get("Content-Type"), template);
            let subtype = if syntax == Syntax::Json {
                "json"
            } else {
                "x-www-form-urlencoded"
            };
            headers.get_or_insert("Content-Type", &format!("application/{subtype}"));
            body = self.values.fill(template, syntax)?;
        }
        if request.body.is_some() || !matches!(&*request.method, "GET" | "HEAD") {
            headers.get_or_insert("Content-Length", &body.len().to_string());
        }
        if let Some(jar) = self.cookies.get(url.host).filter(|jar| !jar.is_empty()) {
            let header = headers.get_or_insert("Cookie", "");
            *header = merged_cookies(header, jar);
        }
        for (name, value) in [
            ("Host", url.authority),
            ("Accept", "*/*"),
            ("User-Agent", "trial"),
            ("Connection", "close"),
        ] {
            headers.get_or_insert(name, value);
        }

        let target = self.values.fill(url.target, Syntax::Url)?;
        let target = target.split('#').next().unwrap_or_default();
        let target = utf8_percent_encode(target.strip_prefix('/').unwrap_or(target), ILLEGAL_IN_TARGET);
        let mut message = format!("{} /{target} HTTP/1.1\r\n", request.method);
        for (name, value) in headers.0 {
            // Check here, because a `${secret:NAME}` is only replaced after the scenario has been validated.
            if value.contains(['\r', '\n']) {
                return Err(io::Error::other(format!("the header {name} has a line break")));
            }
            message.extend([name, ": ", &value, "\r\n"]);
        }
        Ok(message + "\r\n" + &body)
    }
}

/// Merges `jar` into a `Cookie` header. A cookie from a response replaces the header's cookie of the same name.
fn merged_cookies(header: &str, jar: &BTreeMap<String, String>) -> String {
    let written = header.split(';').filter_map(|cookie| cookie.trim().split_once('='));
    let mut cookies = BTreeMap::from_iter(written);
    cookies.extend(jar.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    Vec::from_iter(cookies.iter().map(|(name, value)| format!("{name}={value}"))).join("; ")
}

#[derive(Default)]
struct Headers<'a>(Vec<(&'a str, String)>);

impl<'a> Headers<'a> {
    fn position(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|(known, _)| known.eq_ignore_ascii_case(name))
    }

    fn get(&self, name: &str) -> Option<&str> {
        Some(&self.0[self.position(name)?].1)
    }

    fn get_or_insert(&mut self, name: &'a str, value: &str) -> &mut String {
        let index = self.position(name).unwrap_or(self.0.len());
        if index == self.0.len() {
            self.0.push((name, value.to_owned()));
        }
        &mut self.0[index].1
    }
}
