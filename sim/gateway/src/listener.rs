//! A port that is kept for a whole trial, and refuses connections while its broker is down.

use std::io;
use std::net::{Shutdown, SocketAddr};
use std::os::fd::AsRawFd;

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use socket2::{SockAddr, Socket, Type};

const BACKLOG: i32 = 1_024;

pub(crate) struct Listener {
    address: SockAddr,
    port: u16,
    state: State,
}

enum State {
    /// Bound, so that the system does not hand the port out.
    Refusing(Socket),
    Listening(Socket),
    /// Only between the two.
    Released,
}

fn bind(address: &SockAddr) -> io::Result<Socket> {
    let socket = Socket::new(address.domain(), Type::STREAM, None)?;
    // Connections that were accepted on the port may linger.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Registers a connection.
pub(crate) fn register(registry: &Registry, stream: &Socket, token: Token) -> io::Result<()> {
    registry.register(
        &mut SourceFd(&stream.as_raw_fd()),
        token,
        Interest::READABLE | Interest::WRITABLE,
    )
}

impl Listener {
    /// Takes a TCP port, a free one for port 0. It refuses connections at first.
    pub fn bind(address: SocketAddr) -> io::Result<Listener> {
        let context =
            |error: io::Error| io::Error::new(error.kind(), format!("failed to listen on {address}: {error}"));
        Listener::bind_as(&address.into(), address.port()).map_err(context)
    }

    /// The same for any address. Clients reach one that has no port as `port`.
    pub fn bind_as(address: &SockAddr, port: u16) -> io::Result<Listener> {
        let socket = bind(address)?;
        let address = socket.local_addr()?;
        Ok(Listener {
            port: address.as_socket().map_or(port, |address| address.port()),
            address,
            state: State::Refusing(socket),
        })
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn set_open(&mut self, is_open: bool, registry: &Registry, token: Token) -> io::Result<()> {
        self.state = match (std::mem::replace(&mut self.state, State::Released), is_open) {
            (State::Refusing(socket), true) => {
                socket.listen(BACKLOG)?;
                registry.register(&mut SourceFd(&socket.as_raw_fd()), token, Interest::READABLE)?;
                State::Listening(socket)
            }
            (State::Listening(socket), false) => {
                registry.deregister(&mut SourceFd(&socket.as_raw_fd()))?;
                // A child that is being spawned may hold a copy of the socket for a moment, which would keep it listening.
                let _ = socket.shutdown(Shutdown::Read);
                drop(socket);
                State::Refusing(bind(&self.address)?)
            }
            (state, _) => state,
        };
        Ok(())
    }

    pub fn accept(&self) -> Option<Socket> {
        let State::Listening(socket) = &self.state else {
            return None;
        };
        let (stream, _) = socket.accept().ok()?;
        stream.set_nonblocking(true).ok()?;
        // Without it the connection only gets slower.
        let _ = stream.set_tcp_nodelay(true);
        Some(stream)
    }
}
