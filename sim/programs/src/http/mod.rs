//! Buffered, non-blocking server connections, and the HTTP server that Trial builds on them.
//!
//! The caller polls and accepts, and this module has no thread or clock. So the same code serves inside a trial in
//! virtual time, in the reactor, and in a stub's process.

pub mod message;

use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsRawFd;

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use socket2::Socket;

/// A connection with its input and output buffers.
pub struct Peer {
    stream: Socket,
    pub(crate) input: Vec<u8>,
    pub(crate) output: Vec<u8>,
    /// If set, nothing more is read, and the connection ends once `output` is written.
    pub(crate) is_closing: bool,
}

impl Peer {
    /// Registers a non-blocking socket.
    pub fn new(stream: Socket, registry: &Registry, token: Token) -> io::Result<Peer> {
        registry.register(
            &mut SourceFd(&stream.as_raw_fd()),
            token,
            Interest::READABLE | Interest::WRITABLE,
        )?;
        Ok(Peer {
            stream,
            input: Vec::new(),
            output: Vec::new(),
            is_closing: false,
        })
    }

    /// Writes, and then reads once. Returns whether `input` has grown.
    ///
    /// A client that does not read its responses is not read from either, which bounds `output`.
    pub(crate) fn exchange(&mut self) -> bool {
        self.flush();
        if self.is_closing || !self.output.is_empty() {
            return false;
        }
        let mut buffer = [0; 32 << 10];
        match self.stream.read(&mut buffer) {
            Ok(count @ 1..) => {
                self.input.extend_from_slice(&buffer[..count]);
                return true;
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            _ => self.is_closing = true,
        }
        false
    }

    fn flush(&mut self) {
        while !self.output.is_empty() {
            match self.stream.write(&self.output) {
                Ok(count) => drop(self.output.drain(..count)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(_) => {
                    self.output.clear();
                    self.is_closing = true;
                }
            }
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.is_closing || !self.output.is_empty()
    }
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;

    /// A connected pair: the server's end and the client's.
    pub fn pair() -> (Peer, Socket) {
        let (server, client) = std::os::unix::net::UnixStream::pair().unwrap();
        server.set_nonblocking(true).unwrap();
        client.set_nonblocking(true).unwrap();
        let poll = mio::Poll::new().unwrap();
        (
            Peer::new(server.into(), poll.registry(), Token(0)).unwrap(),
            client.into(),
        )
    }

    /// Sends `text` in chunks of `size` bytes, calls `serve` after each, and returns the server's replies.
    pub fn converse(mut client: &Socket, text: &str, size: usize, mut serve: impl FnMut()) -> String {
        for chunk in text.as_bytes().chunks(size) {
            client.write_all(chunk).unwrap();
            serve();
        }
        let mut replies = Vec::new();
        assert_eq!(
            client.read_to_end(&mut replies).unwrap_err().kind(),
            ErrorKind::WouldBlock
        );
        String::from_utf8(replies).unwrap()
    }
}
