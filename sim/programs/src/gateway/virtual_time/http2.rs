//! Finds the calls on a plaintext HTTP/2 connection, such as gRPC's.
//!
//! A change of direction does not delimit calls here: calls overlap, and both ends send pings and window updates at any
//! time. A request begins with its stream's headers. Its reply begins with the first data or the end of the stream,
//! because a server may send its headers before it has done the work.

use std::collections::BTreeMap;

use loona_hpack::Decoder;
use sim_supervisor::Side;

use super::labels::{ERROR, grpc_method, http_request};

pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER: usize = 9;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 0x01;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// The size limit in bytes for a header block and for the HPACK table. Beyond it, calls get no labels.
const MAX_HEADERS: usize = 1 << 20;
/// Beyond this many calls without a reply, the oldest is forgotten.
const MAX_CALLS: usize = 10_000;

#[derive(Clone, Default)]
pub(super) struct Call {
    pub label: Option<String>,
    pub status: Option<String>,
    is_grpc: bool,
}

pub(super) struct Http2 {
    client: Reader,
    server: Reader,
    /// The calls whose replies have not begun, by stream.
    calls: BTreeMap<u32, Call>,
    last_stream: u32,
}

impl Http2 {
    pub fn new() -> Http2 {
        Http2 {
            client: Reader::new(PREFACE.len()),
            server: Reader::new(0),
            calls: BTreeMap::new(),
            last_stream: 0,
        }
    }

    /// Consumes the next `bytes` from one side. Returns the requests or replies that begin in them, each with its
    /// offset.
    pub fn read(&mut self, from: Side, bytes: &[u8]) -> Vec<(usize, Call)> {
        let mut begun = Vec::new();
        let mut rest = bytes;
        while !rest.is_empty() {
            let offset = bytes.len() - rest.len();
            let call = match from {
                Side::Client => self.client.read(&mut rest).and_then(|frame| self.request(&frame)),
                Side::Server => self.server.read(&mut rest).and_then(|frame| self.reply(&frame)),
            };
            begun.extend(call.map(|call| (offset, call)));
        }
        begun
    }

    fn request(&mut self, frame: &Frame) -> Option<Call> {
        if frame.kind != HEADERS || frame.stream <= self.last_stream {
            return None;
        }
        self.last_stream = frame.stream;
        let path = frame.header(":path");
        let is_grpc = frame.header("content-type").starts_with("application/grpc");
        let label = if is_grpc {
            grpc_method(path)
        } else {
            http_request(format!("{} {path}", frame.header(":method")).as_bytes())
        };
        let call = Call {
            label,
            status: None,
            is_grpc,
        };
        self.calls.insert(frame.stream, call.clone());
        if self.calls.len() > MAX_CALLS {
            self.calls.pop_first();
        }
        Some(call)
    }

    fn reply(&mut self, frame: &Frame) -> Option<Call> {
        let call = self.calls.get_mut(&frame.stream)?;
        if frame.kind == RST_STREAM || !matches!(frame.header("grpc-status"), "" | "0") {
            call.status = Some(ERROR.to_owned());
        } else if let Ok(code) = frame.header(":status").parse::<u16>()
            && !(call.is_grpc && code == 200)
        {
            call.status = Some(code.to_string());
        }
        if frame.kind == HEADERS && !frame.ends_stream {
            return None;
        }
        self.calls.remove(&frame.stream)
    }
}

/// A DATA or RST_STREAM frame, or a HEADERS frame together with its continuations.
struct Frame {
    kind: u8,
    stream: u32,
    ends_stream: bool,
    headers: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Frame {
    /// The value of a header, or an empty string if it is missing.
    fn header(&self, name: &str) -> &str {
        let found = self.headers.iter().find(|(known, _)| known == name.as_bytes());
        found
            .and_then(|(_, value)| str::from_utf8(value).ok())
            .unwrap_or_default()
    }
}

/// Reads the frames of one side, and buffers only their headers.
struct Reader {
    to_skip: usize,
    frame: Vec<u8>,
    block: Vec<u8>,
    block_ends_stream: bool,
    /// The HPACK decoder. `None` after an error, since its table may then differ from the sender's.
    decoder: Option<Decoder<'static>>,
}

impl Reader {
    fn new(to_skip: usize) -> Reader {
        let mut decoder = Decoder::new();
        decoder.set_max_allowed_table_size(MAX_HEADERS);
        Reader {
            to_skip,
            frame: Vec::new(),
            block: Vec::new(),
            block_ends_stream: false,
            decoder: Some(decoder),
        }
    }

    /// Consumes at least one byte, and at most one frame.
    fn read(&mut self, bytes: &mut &[u8]) -> Option<Frame> {
        if self.to_skip > 0 {
            self.to_skip -= take(bytes, self.to_skip).len();
            return None;
        }
        self.fill(bytes, FRAME_HEADER)?;
        let [high, middle, low, kind, flags, stream @ ..] = *self.frame.first_chunk::<FRAME_HEADER>()?;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        let stream = u32::from_be_bytes(stream) & (u32::MAX >> 1);
        if !matches!(kind, HEADERS | CONTINUATION) {
            self.frame.clear();
            self.to_skip = length;
            return matches!(kind, DATA | RST_STREAM).then(|| Frame {
                kind,
                stream,
                ends_stream: flags & END_STREAM != 0,
                headers: Vec::new(),
            });
        }
        self.fill(bytes, FRAME_HEADER + length)?;
        let frame = std::mem::take(&mut self.frame);
        match fragment(&frame[FRAME_HEADER..], flags) {
            Some(fragment) if self.block.len() + length <= MAX_HEADERS => self.block.extend(fragment),
            _ => self.decoder = None,
        }
        if kind == HEADERS {
            self.block_ends_stream = flags & END_STREAM != 0;
        }
        (flags & END_HEADERS != 0).then(|| Frame {
            kind: HEADERS,
            stream,
            ends_stream: self.block_ends_stream,
            headers: self.decode(),
        })
    }

    /// Buffers bytes until the frame has `length` of them. `None` if more are needed.
    fn fill(&mut self, bytes: &mut &[u8], length: usize) -> Option<()> {
        self.frame.extend(take(bytes, length.saturating_sub(self.frame.len())));
        (self.frame.len() >= length).then_some(())
    }

    fn decode(&mut self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let block = std::mem::take(&mut self.block);
        let headers = self.decoder.as_mut().and_then(|decoder| decoder.decode(&block).ok());
        if headers.is_none() {
            self.decoder = None;
        }
        headers.unwrap_or_default()
    }
}

fn take<'a>(bytes: &mut &'a [u8], max_count: usize) -> &'a [u8] {
    let (taken, rest) = bytes.split_at(max_count.min(bytes.len()));
    *bytes = rest;
    taken
}

/// A frame's part of a header block, without its padding and priority.
fn fragment(mut payload: &[u8], flags: u8) -> Option<&[u8]> {
    if flags & PADDED != 0 {
        let (padding, rest) = payload.split_first()?;
        payload = &rest[..rest.len().checked_sub(usize::from(*padding))?];
    }
    payload.get(if flags & PRIORITY != 0 { 5 } else { 0 }..)
}

#[cfg(test)]
mod tests {
    use loona_hpack::Encoder;

    use super::*;

    const PING: u8 = 6;

    fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
        [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream], payload].concat()
    }

    fn block(encoder: &mut Encoder<'_>, headers: &[(&str, &str)]) -> Vec<u8> {
        encoder.encode(headers.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())))
    }

    fn calls(connection: &mut Http2, from: Side, bytes: &[u8], chunk_size: usize) -> String {
        let calls = bytes.chunks(chunk_size).flat_map(|bytes| connection.read(from, bytes));
        let texts =
            calls.map(|(_, call)| format!("{}:{}", call.label.unwrap_or_default(), call.status.unwrap_or_default()));
        Vec::from_iter(texts).join(", ")
    }

    #[test]
    fn overlapping_calls_are_one_exchange_each_however_they_are_cut() {
        let [client, server] = &mut [Encoder::new(), Encoder::new()];
        let paths = ["/v1.Pay/Charge", "/v1.Pay/Refund"];
        let [charge, refund] =
            paths.map(|path| block(client, &[(":path", path), ("content-type", "application/grpc")]));
        let plain = block(client, &[(":method", "GET"), (":path", "/users/secret")]);
        let requests = [
            PREFACE.to_vec(),
            frame(HEADERS, 0, 1, &charge[..3]),
            frame(CONTINUATION, END_HEADERS, 1, &charge[3..]),
            frame(PING, 0, 0, &[0; 8]),
            frame(
                HEADERS,
                END_HEADERS | PADDED | PRIORITY,
                3,
                &[&[1; 6], &*refund, &[0]].concat(),
            ),
            frame(DATA, END_STREAM, 1, b"secret"),
            frame(HEADERS, END_HEADERS, 5, &plain),
            frame(HEADERS, END_HEADERS, 7, &[0xff]),
        ]
        .concat();
        let mut reply = |flags, stream, header| frame(HEADERS, flags, stream, &block(server, &[header]));
        let replies = [
            reply(END_HEADERS, 1, (":status", "200")),
            reply(END_HEADERS | END_STREAM, 3, ("grpc-status", "5")),
            frame(DATA, 0, 1, b"secret"),
            reply(END_HEADERS | END_STREAM, 1, ("grpc-status", "0")),
            reply(END_HEADERS, 5, (":status", "404")),
            frame(DATA, END_STREAM, 5, b""),
        ]
        .concat();
        for chunk_size in 1..=requests.len() {
            let connection = &mut Http2::new();
            assert_eq!(
                calls(connection, Side::Client, &requests, chunk_size),
                "v1.Pay/Charge:, v1.Pay/Refund:, GET /users:, :"
            );
            assert_eq!(
                calls(connection, Side::Server, &replies, chunk_size),
                "v1.Pay/Refund:error, v1.Pay/Charge:, GET /users:404"
            );
        }
    }
}
