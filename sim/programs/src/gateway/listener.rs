//! A port that is reserved for a whole trial, and refuses connections while its broker is down.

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
    /// Whether the port stays bound while it is closed. Linux then refuses connections, but macOS lets them time out,
    /// which would make a killed broker look like a partitioned one.
    stays_bound: bool,
}

enum State {
    /// Bound but not listening, so that the system does not give the port to another process.
    Refusing(Socket),
    Listening(Socket),
    /// Not bound, so another process may take the port.
    Released,
}

fn bind(address: &SockAddr) -> io::Result<Socket> {
    let socket = Socket::new(address.domain(), Type::STREAM, None)?;
    // Connections that were accepted on the port may linger, and would block rebinding.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Registers a connection for read and write events.
pub(crate) fn register(registry: &Registry, stream: &Socket, token: Token) -> io::Result<()> {
    registry.register(
        &mut SourceFd(&stream.as_raw_fd()),
        token,
        Interest::READABLE | Interest::WRITABLE,
    )
}

impl Listener {
    /// Binds a TCP port, or any free one for port 0. The listener initially refuses connections.
    pub fn bind(address: SocketAddr) -> io::Result<Listener> {
        let context =
            |error: io::Error| io::Error::new(error.kind(), format!("failed to listen on {address}: {error}"));
        Listener::bind_as(&address.into(), address.port()).map_err(context)
    }

    /// Binds an address of any family. If it has no port, like a Unix socket, clients reach it as `port`.
    pub fn bind_as(address: &SockAddr, port: u16) -> io::Result<Listener> {
        let socket = bind(address)?;
        let address = socket.local_addr()?;
        Ok(Listener {
            port: address.as_socket().map_or(port, |address| address.port()),
            address,
            state: State::Refusing(socket),
            stays_bound: cfg!(target_os = "linux"),
        })
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn set_open(&mut self, is_open: bool, registry: &Registry, token: Token) -> io::Result<()> {
        let listen = |socket: Socket| -> io::Result<State> {
            socket.listen(BACKLOG)?;
            registry.register(&mut SourceFd(&socket.as_raw_fd()), token, Interest::READABLE)?;
            Ok(State::Listening(socket))
        };
        self.state = match (std::mem::replace(&mut self.state, State::Released), is_open) {
            (State::Refusing(socket), true) => listen(socket)?,
            (State::Released, true) => listen(bind(&self.address)?)?,
            (State::Refusing(_), false) if !self.stays_bound => State::Released,
            (State::Listening(socket), false) => {
                registry.deregister(&mut SourceFd(&socket.as_raw_fd()))?;
                // Shut down before closing: a child being spawned may briefly hold a copy of the socket, which would
                // keep listening.
                let _ = socket.shutdown(Shutdown::Read);
                drop(socket);
                if self.stays_bound {
                    State::Refusing(bind(&self.address)?)
                } else {
                    State::Released
                }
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
        // Ignore errors: without `TCP_NODELAY`, the connection is only slower.
        let _ = stream.set_tcp_nodelay(true);
        Some(stream)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpStream};

    use super::*;

    #[test]
    fn a_released_port_refuses_and_opens_again() {
        let poll = mio::Poll::new().unwrap();
        let mut listener = Listener::bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        listener.stays_bound = false;
        for is_open in [false, true, false, true] {
            listener.set_open(is_open, poll.registry(), Token(0)).unwrap();
            assert_eq!(matches!(listener.state, State::Released), !is_open);
            let error = TcpStream::connect((Ipv4Addr::LOCALHOST, listener.port())).err();
            assert_eq!(
                error.map(|error| error.kind()),
                (!is_open).then_some(io::ErrorKind::ConnectionRefused)
            );
        }
    }
}
