//! Parses an HTTP response, and captures values from it.

use std::io;

use httparse::Status;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use sim_scenario::scenario::Capture;

use crate::http::message;

const MAX_HEADERS: usize = 128;
const EXCERPT_SIZE: usize = 4 << 10;

#[derive(Debug)]
pub(super) struct Response {
    pub status: u16,
    headers: Vec<(String, String)>,
    pub body: String,
}

impl Response {
    /// Parses a response. `None` if it is not complete yet. `is_closed` means that no more bytes will follow.
    pub fn parse(mut bytes: &[u8], method: &str, is_closed: bool) -> io::Result<Option<Response>> {
        let mut response = loop {
            let Some((head, length)) = Response::parse_head(bytes)? else {
                return Ok(None);
            };
            bytes = &bytes[length..];
            if head.status >= 200 {
                break head;
            }
        };
        let body = if method == "HEAD" || matches!(response.status, 204 | 304) {
            Some(Vec::new())
        } else if response.header("Transfer-Encoding").is_some() {
            join_chunks(bytes)?
        } else if let Some(length) = response.header("Content-Length") {
            bytes.get(..length.parse().map_err(malformed)?).map(<[u8]>::to_vec)
        } else {
            is_closed.then(|| bytes.to_vec())
        };
        let Some(body) = body else { return Ok(None) };
        response.body = String::from_utf8_lossy(&body).into_owned();
        Ok(Some(response))
    }

    fn parse_head(bytes: &[u8]) -> io::Result<Option<(Response, usize)>> {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut head = httparse::Response::new(&mut headers);
        let Status::Complete(length) = head.parse(bytes).map_err(malformed)? else {
            return Ok(None);
        };
        let headers = head.headers.iter();
        let headers = headers.map(|header| {
            (
                header.name.to_owned(),
                String::from_utf8_lossy(header.value).into_owned(),
            )
        });
        let response = Response {
            status: head.code.expect("a complete head has a status"),
            headers: headers.collect(),
            body: String::new(),
        };
        Ok(Some((response, length)))
    }

    /// The start of the body.
    pub fn excerpt(&self) -> &str {
        self.body[..self.body.floor_char_boundary(EXCERPT_SIZE)].trim()
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        message::header(&self.headers, name)
    }

    /// The (name, value) of each cookie that the response sets.
    pub fn cookies(&self) -> impl Iterator<Item = (&str, &str)> {
        let headers = self
            .headers
            .iter()
            .filter(|(name, _)| name.eq_ignore_ascii_case("Set-Cookie"));
        headers.filter_map(|(_, value)| value.split(';').next()?.trim().split_once('='))
    }

    pub fn capture(&self, capture: &Capture) -> Option<String> {
        let value = match capture {
            Capture::Body => serde_json::from_str(&self.body).unwrap_or_else(|_| self.body.trim().to_owned()),
            Capture::Json(path) => field(&self.body.parse().ok()?, path)?,
            Capture::Header(name) => self.header(name)?.to_owned(),
            Capture::Cookie(name) => self.cookies().find(|(known, _)| known == name)?.1.to_owned(),
            Capture::Location => {
                let path = self.header("Location")?.split(['?', '#']).next()?;
                let segment = path.trim_end_matches('/').rsplit('/').next()?;
                percent_decode_str(segment).decode_utf8_lossy().into_owned()
            }
        };
        (!value.is_empty()).then_some(value)
    }
}

fn field(json: &Value, path: &str) -> Option<String> {
    let found = path.split('.').try_fold(json, |value, step| match value {
        Value::Array(items) => items.get(step.parse::<usize>().ok()?),
        _ => value.get(step),
    });
    match found? {
        Value::String(text) => Some(text.clone()),
        scalar @ (Value::Number(_) | Value::Bool(_)) => Some(scalar.to_string()),
        _ => None,
    }
}

/// Decodes a chunked body. `None` until the last chunk has arrived.
fn join_chunks(mut bytes: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let mut chunks = Vec::new();
    if !bytes.ends_with(b"\r\n\r\n") {
        return Ok(None);
    }
    while let Status::Complete((start, size)) = httparse::parse_chunk_size(bytes).map_err(malformed)? {
        if size == 0 {
            return Ok(Some(chunks.concat()));
        }
        let Some((chunk, [b'\r', b'\n', rest @ ..])) = bytes[start..].split_at_checked(size as usize) else {
            break;
        };
        chunks.push(chunk);
        bytes = rest;
    }
    Ok(None)
}

fn malformed<E>(_: E) -> io::Error {
    io::Error::other("the response is not valid HTTP/1")
}
