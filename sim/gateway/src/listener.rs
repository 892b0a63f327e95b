//! A port that is kept for a whole trial, and refuses connections while its broker is down.

use std::io;
use std::net::SocketAddr;

use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
use socket2::{Domain, Socket, Type};

const BACKLOG: i32 = 1_024;

pub(crate) struct Listener {
    address: SocketAddr,
    state: State,
}

enum State {
    /// Bound, so that the system does not hand the port out.
    Refusing(Socket),
    Listening(TcpListener),
    /// Only between the two.
    Released,
}

fn bind(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    // Connections that were accepted on the port may linger.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

impl Listener {
    /// Takes a port, a free one for port 0. It refuses connections at first.
    pub fn bind(address: SocketAddr) -> io::Result<Listener> {
        let context =
            |error: io::Error| io::Error::new(error.kind(), format!("failed to listen on {address}: {error}"));
        let socket = bind(address).map_err(context)?;
        Ok(Listener {
            address: socket.local_addr()?.as_socket().unwrap_or(address),
            state: State::Refusing(socket),
        })
    }

    pub fn port(&self) -> u16 {
        self.address.port()
    }

    pub fn set_open(&mut self, is_open: bool, registry: &Registry, token: Token) -> io::Result<()> {
        self.state = match (std::mem::replace(&mut self.state, State::Released), is_open) {
            (State::Refusing(socket), true) => {
                socket.listen(BACKLOG)?;
                let mut listener = TcpListener::from_std(socket.into());
                registry.register(&mut listener, token, Interest::READABLE)?;
                State::Listening(listener)
            }
            (State::Listening(mut listener), false) => {
                registry.deregister(&mut listener)?;
                // A child that is being spawned may hold a copy of the socket for a moment, which would keep it listening.
                let _ = socket2::SockRef::from(&listener).shutdown(std::net::Shutdown::Read);
                drop(listener);
                State::Refusing(bind(self.address)?)
            }
            (state, _) => state,
        };
        Ok(())
    }

    pub fn accept(&self) -> Option<TcpStream> {
        let State::Listening(listener) = &self.state else {
            return None;
        };
        let (stream, _) = listener.accept().ok()?;
        // Without it the connection only gets slower.
        let _ = stream.set_nodelay(true);
        Some(stream)
    }
}
