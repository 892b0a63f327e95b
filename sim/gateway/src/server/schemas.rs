//! The schema registry's port: HTTP on loopback, one request per connection.
//!
//! Requests are answered here at once. The world only learns of new versions, for the checks and the recording.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use sim_schemas::rest::{Api, Refusal};
use sim_world::world::external::Arrival;
use socket2::Socket;

use super::{CONTROL, token};
use crate::control::is_loopback;
use crate::listener::{Listener, register};

const MAX_REQUEST: usize = 1 << 20;
/// Beyond so many, the oldest is closed.
const MAX_CONNECTIONS: usize = 256;
/// Long enough for a program that is paused in the middle of a request.
const TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) struct Schemas {
    pub(super) listener: Listener,
    api: Api,
    exchanges: VecDeque<Exchange>,
}

struct Exchange {
    stream: Socket,
    deadline: Instant,
    request: Vec<u8>,
    /// What is left to write, once the request is complete.
    response: Option<Vec<u8>>,
}

impl Schemas {
    pub fn new(listener: Listener, registry: sim_schemas::Registry) -> Schemas {
        Schemas {
            listener,
            api: Api::new(registry),
            exchanges: VecDeque::new(),
        }
    }

    /// Tries all connections, which are few and short. They share the token of the control endpoint.
    pub(super) fn serve(&mut self, poll: &mio::Registry, now: Instant, arrivals: &mut Vec<Arrival>) {
        while let Some(stream) = self.listener.accept() {
            if register(poll, &stream, token(CONTROL, 0)).is_ok() {
                self.exchanges.push_back(Exchange {
                    stream,
                    deadline: now + TIMEOUT,
                    request: Vec::new(),
                    response: None,
                });
            }
            if self.exchanges.len() > MAX_CONNECTIONS {
                self.exchanges.pop_front();
            }
        }
        self.exchanges
            .retain_mut(|exchange| exchange.advance(&mut self.api) && now < exchange.deadline);
        arrivals.extend(
            self.api
                .take_added()
                .into_iter()
                .map(|added| Arrival::SchemaRegistered(Box::new(added))),
        );
    }
}

impl Exchange {
    /// Reads and writes what it can, and returns whether it goes on.
    fn advance(&mut self, api: &mut Api) -> bool {
        let response = match &mut self.response {
            Some(response) => response,
            None => {
                let room = (MAX_REQUEST + 1 - self.request.len()) as u64;
                let read = (&mut self.stream).take(room).read_to_end(&mut self.request);
                let Some(answer) = answer(api, &self.request) else {
                    return read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
                };
                self.response.insert(response(answer))
            }
        };
        while !response.is_empty() {
            match self.stream.write(response) {
                Ok(count) => drop(response.drain(..count)),
                Err(error) => return error.kind() == ErrorKind::WouldBlock,
            }
        }
        false
    }
}

/// `None` while the request is incomplete. Credentials are accepted unread.
fn answer(api: &mut Api, bytes: &[u8]) -> Option<Result<Value, Refusal>> {
    let refuse = |status, why: &str| Some(Err((status, why.to_owned())));
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut request = httparse::Request::new(&mut headers);
    let start = match request.parse(bytes) {
        _ if bytes.len() > MAX_REQUEST => return refuse(413, "the request is larger than 1 MiB"),
        Ok(httparse::Status::Complete(start)) => start,
        Ok(httparse::Status::Partial) => return None,
        Err(_) => return refuse(400, "this is the schema registry, which speaks plain HTTP"),
    };
    let header = |name: &str| {
        let header = request
            .headers
            .iter()
            .find(|header| header.name.eq_ignore_ascii_case(name))?;
        Some(String::from_utf8_lossy(header.value).trim().to_ascii_lowercase())
    };
    if header("origin").or(header("sec-fetch-site")).is_some() || !header("host").is_some_and(|host| is_loopback(&host))
    {
        return refuse(
            403,
            "requests from web pages, or for another host than loopback, are refused",
        );
    }
    let length = match header("content-length").map_or(Ok(0), |length| length.parse::<usize>()) {
        Ok(length) if header("transfer-encoding").is_none() => length,
        _ => return refuse(411, "send a `Content-Length`"),
    };
    Some(api.call(request.method?, request.path?, bytes[start..].get(..length)?))
}

fn response(answer: Result<Value, Refusal>) -> Vec<u8> {
    let (status, body) = match answer {
        Ok(body) => ("200 OK".to_owned(), body.to_string()),
        Err((code, message)) => {
            let status = if code < 1_000 { code } else { code / 100 };
            (
                format!("{status} Refused"),
                json!({ "error_code": code, "message": message }).to_string(),
            )
        }
    };
    let headers = "Content-Type: application/vnd.schemaregistry.v1+json\r\nConnection: close";
    format!(
        "HTTP/1.1 {status}\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .into_bytes()
}
