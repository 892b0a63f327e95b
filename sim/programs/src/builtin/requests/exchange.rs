//! One HTTP request on its own connection. A reused connection might be closed by the server's idle timeout just as a
//! request is sent, which would leave that request's outcome unknown.

use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};

use super::response::Response;

const MAX_RESPONSE_BYTES: u64 = 4 << 20;

pub(super) struct Exchange {
    socket: TcpStream,
    request: Vec<u8>,
    /// How many bytes of the request have been sent.
    pub sent: usize,
    received: Vec<u8>,
}

impl Exchange {
    pub fn open(address: SocketAddr, request: String, registry: &Registry, token: Token) -> io::Result<Exchange> {
        let mut socket = TcpStream::connect(address)?;
        registry.register(&mut socket, token, Interest::READABLE | Interest::WRITABLE)?;
        Ok(Exchange {
            socket,
            request: request.into_bytes(),
            sent: 0,
            received: Vec::new(),
        })
    }

    /// Performs the I/O that the socket is ready for, and returns the response once it is complete.
    pub fn advance(&mut self, method: &str) -> io::Result<Option<Response>> {
        if self.sent == 0
            && let Some(error) = self.socket.take_error()?
        {
            return Err(error);
        }
        let written = self.write();
        let capacity = MAX_RESPONSE_BYTES - self.received.len() as u64;
        let read = (&self.socket).take(capacity).read_to_end(&mut self.received);
        if self.received.len() as u64 == MAX_RESPONSE_BYTES {
            return Err(io::Error::other(format!(
                "the response exceeds {} MiB",
                MAX_RESPONSE_BYTES >> 20
            )));
        }
        // A server may respond and close before it has read the whole request, so I/O errors count only if there is no
        // response.
        if let Some(response) = Response::parse(&self.received, method, read.is_ok())? {
            return Ok(Some(response));
        }
        match written.and(read) {
            Ok(_) => Err(io::Error::other("the server closed the connection")),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn write(&mut self) -> io::Result<()> {
        while self.sent < self.request.len() {
            self.sent += self.socket.write(&self.request[self.sent..])?;
        }
        Ok(())
    }
}
