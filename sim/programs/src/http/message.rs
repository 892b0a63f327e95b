//! The server's side of an HTTP/1.1 connection, for the control endpoint, the schema registry and stubs.

use httparse::Status::{Complete, Partial};

use super::Peer;

const MAX_HEADERS: usize = 128;

/// An error status code and its message.
pub type Rejection = (u16, String);

#[derive(Default)]
pub struct Request {
    /// The method, in the case that the client used.
    pub method: String,
    /// The path and the query.
    pub target: String,
    /// The headers, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// The body, with any chunked encoding removed.
    pub body: Vec<u8>,
}

impl Request {
    /// The first value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        header(&self.headers, name)
    }
}

pub struct Response {
    pub status: u16,
    /// All headers except `Content-Length`. With `Connection: close`, the connection closes after this response.
    pub headers: Vec<(String, String)>,
    /// The body, which is omitted where HTTP allows none.
    pub body: String,
}

impl Response {
    /// A response without headers.
    pub fn new(status: u16, body: String) -> Response {
        Response {
            status,
            headers: Vec::new(),
            body,
        }
    }

    /// Adds a header, unless the response already has one of that name.
    pub fn with(mut self, name: &str, value: &str) -> Response {
        if header(&self.headers, name).is_none() {
            self.headers.push((name.to_owned(), value.to_owned()));
        }
        self
    }
}

/// A server-side HTTP connection. Whenever the socket is ready, call [`Connection::receive`] until it returns `None`,
/// and [`Connection::respond`] once for each request. Drop the connection when it is no longer open.
pub struct Connection {
    peer: Peer,
    max_request: usize,
    current: Exchange,
}

/// The state of the request that is being read or responded to.
#[derive(Default)]
struct Exchange {
    awaits_response: bool,
    has_sent_continue: bool,
    is_head: bool,
    is_last: bool,
}

impl Connection {
    /// `max_request` is the size limit of a request in bytes, including its headers.
    pub fn new(peer: Peer, max_request: usize) -> Connection {
        Connection {
            peer,
            max_request,
            current: Exchange::default(),
        }
    }

    /// The next request, once it is complete and the previous one has been responded to.
    pub fn receive(&mut self) -> Option<Result<Request, Rejection>> {
        while !self.current.awaits_response {
            if let Some(request) = self.parse().transpose() {
                self.current.awaits_response = true;
                self.current.is_last |= request.is_err();
                return Some(request);
            }
            if !self.peer.exchange() {
                break;
            }
        }
        None
    }

    /// Responds to the request that was received last.
    pub fn respond(&mut self, mut response: Response) {
        let exchange = std::mem::take(&mut self.current);
        if exchange.is_last {
            response = response.with("Connection", "close");
        }
        let Response { status, headers, body } = response;
        let reason = if status < 400 { "OK" } else { "Refused" };
        let mut text = format!("HTTP/1.1 {status} {reason}\r\n");
        for (name, value) in &headers {
            text.extend([name, ": ", value, "\r\n"]);
        }
        let has_body = !matches!(status, 204 | 304);
        if has_body {
            text += &format!("Content-Length: {}\r\n", body.len());
        }
        text += "\r\n";
        if has_body && !exchange.is_head {
            text += &body;
        }
        self.peer.output.extend(text.as_bytes());
        if exchange.is_last || has_word(&headers, "connection", "close") {
            self.peer.is_closing = true;
            self.peer.input.clear();
        }
        self.peer.flush();
    }

    /// Whether anything is left to read or to write.
    pub fn is_open(&self) -> bool {
        self.peer.is_open()
    }

    fn parse(&mut self) -> Result<Option<Request>, Rejection> {
        let input = &self.peer.input[..self.peer.input.len().min(self.max_request)];
        let too_large = || {
            (
                413,
                format!("the request is larger than {} KiB", self.max_request >> 10),
            )
        };
        let incomplete = || {
            if input.len() < self.max_request {
                Ok(None)
            } else {
                Err(too_large())
            }
        };
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut head = httparse::Request::new(&mut headers);
        let start = match head.parse(input) {
            Ok(Complete(start)) => start,
            Ok(Partial) => return incomplete(),
            Err(error) => {
                return Err((
                    400,
                    format!("{error}; this port speaks plain HTTP/1.1, not TLS, HTTP/2 or Kafka's protocol"),
                ));
            }
        };
        let headers = Vec::from_iter(head.headers.iter().map(|header| {
            let value = String::from_utf8_lossy(header.value);
            (header.name.to_ascii_lowercase(), value.trim().to_owned())
        }));
        let length = header(&headers, "content-length").map_or(Ok(0), str::parse::<usize>);
        let body = match (header(&headers, "transfer-encoding"), length) {
            (Some(coding), _) if coding.eq_ignore_ascii_case("chunked") => join_chunks(&input[start..])?,
            (None, Ok(length)) if length > self.max_request => return Err(too_large()),
            (None, Ok(length)) => input[start..].get(..length).map(|body| (body.to_vec(), length)),
            _ => return Err((411, "send a `Content-Length`, or a chunked body".to_owned())),
        };
        let Some((body, size)) = body else {
            if has_word(&headers, "expect", "100-continue") && !self.current.has_sent_continue {
                self.current.has_sent_continue = true;
                self.peer.output.extend(b"HTTP/1.1 100 Continue\r\n\r\n");
            }
            return incomplete();
        };
        self.current.is_head = head.method == Some("HEAD");
        self.current.is_last = head.version == Some(0) || has_word(&headers, "connection", "close");
        let request = Request {
            method: head.method.unwrap_or_default().to_owned(),
            target: head.path.unwrap_or_default().to_owned(),
            headers,
            body,
        };
        self.peer.input.drain(..start + size);
        Ok(Some(request))
    }
}

/// Decodes a chunked body, and returns it with its size on the wire. `None` until it is complete.
fn join_chunks(bytes: &[u8]) -> Result<Option<(Vec<u8>, usize)>, Rejection> {
    let malformed = || (400, "the body has a malformed chunk".to_owned());
    let mut chunks = Vec::new();
    let mut rest = bytes;
    loop {
        let Complete((start, size)) = httparse::parse_chunk_size(rest).map_err(|_| malformed())? else {
            return Ok(None);
        };
        rest = &rest[start..];
        if size == 0 {
            break;
        }
        let size = usize::try_from(size).map_err(|_| malformed())?;
        let Some((chunk, after @ [_, _, ..])) = rest.split_at_checked(size) else {
            return Ok(None);
        };
        chunks.push(chunk);
        rest = after.strip_prefix(b"\r\n").ok_or_else(malformed)?;
    }
    let mut trailers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    Ok(
        match httparse::parse_headers(rest, &mut trailers).map_err(|_| malformed())? {
            Complete((size, _)) => Some((chunks.concat(), bytes.len() - rest.len() + size)),
            Partial => None,
        },
    )
}

pub(crate) fn header<'a>(headers: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let found = headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, value)| value.as_str())
}

fn has_word(headers: &[(String, String)], name: &str, word: &str) -> bool {
    header(headers, name).is_some_and(|value| value.split(',').any(|part| part.trim().eq_ignore_ascii_case(word)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::testing::{converse, pair};

    /// Sends `requests` to a server that echoes bodies. Returns its replies, and whether the connection stays open.
    fn echoed(requests: &str, chunk_size: usize) -> (String, bool) {
        let (peer, client) = pair();
        let mut connection = Connection::new(peer, 1024);
        let replies = converse(&client, &requests.replace('|', "\r\n"), chunk_size, || {
            while let Some(request) = connection.receive() {
                connection.respond(match request {
                    Ok(request) => Response::new(200, String::from_utf8(request.body).unwrap()),
                    Err((status, _)) => Response::new(status, String::new()),
                });
            }
        });
        (
            replies.replace("\r\n", "|").replace("HTTP/1.1 ", "<"),
            connection.is_open(),
        )
    }

    #[test]
    fn requests_share_a_connection_however_they_are_cut() {
        let requests = "POST / HTTP/1.1|Transfer-Encoding: chunked||1;x=y|a|2|bc|0|Sum: 1||\
                        HEAD / HTTP/1.1|Content-Length: 1||dPUT / HTTP/1.1|Content-Length: 1||e";
        let replies = "<200 OK|Content-Length: 3||abc<200 OK|Content-Length: 1||<200 OK|Content-Length: 1||e";
        for chunk_size in 1..=requests.len() * 2 {
            assert_eq!(echoed(requests, chunk_size), (replies.to_owned(), true));
        }
    }

    #[test]
    fn a_client_that_waits_is_told_once_to_continue() {
        let (replies, _) = echoed("PUT / HTTP/1.1|Expect: 100-continue|Content-Length: 2||ab", 1);
        assert_eq!(replies, "<100 Continue||<200 OK|Content-Length: 2||ab");
    }

    #[test]
    fn nothing_is_read_after_the_last_request_or_a_bad_one() {
        for (request, status) in [
            ("GET / HTTP/1.0||", "200 OK"),
            ("GET / HTTP/1.1|Connection: Close||", "200 OK"),
            ("\x16\x03\x01", "400 Refused"),
            ("PUT / HTTP/1.1|Transfer-Encoding: chunked||1|abc", "400 Refused"),
            ("PUT / HTTP/1.1|Content-Length: -1||", "411 Refused"),
            ("PUT / HTTP/1.1|Content-Length: 1025||", "413 Refused"),
            (&format!("GET /{}", "a".repeat(1024)), "413 Refused"),
        ] {
            let expected = format!("<{status}|Connection: close|Content-Length: 0||");
            assert_eq!(echoed(&format!("{request}GET / HTTP/1.1||"), 4096), (expected, false));
        }
    }
}
