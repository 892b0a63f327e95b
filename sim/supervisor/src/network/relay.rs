//! Passes bytes between the two ends of each TCP connection.
//!
//! Between linked hosts, the relay reports what each end does as [`Traffic`], and only passes it on when the
//! supervisor's caller requests a [`Delivery`]. Other connections are relayed immediately.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;

use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::fs::fstat;
use rustix::io::{Errno, Result, read};
use rustix::net::sockopt::{set_socket_send_buffer_size, socket_send_buffer_size};
use rustix::net::{self, SendFlags};

use super::end::{End, is_hung_up};
use super::{Attachment, BACKLOG, HostId, Network, SOCKET_FLAGS, Socket, State, dns, unix_socket};

/// The relay stops reading from an end while this many of its bytes are waiting for the other end.
const WINDOW: usize = 2 << 20;
const CHUNK: usize = 64 << 10;
/// A Unix socket is full after a few hundred writes, however small, so the relay drains it after this many.
const WRITES_PER_PUMP: u32 = 64;

/// Identifies a connection within a trial.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ConnectionId(pub u64);

/// An end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Side {
    /// The end that connected.
    Client = 0,
    /// The end that accepted.
    Server = 1,
}

/// An action of a program on a connection between linked hosts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Traffic {
    /// A `client` begins to connect to a `port` of a `server`.
    Connecting { client: HostId, server: HostId, port: u16 },
    /// The server's reply to [`Delivery::Syn`].
    SynReply { is_accepted: bool },
    /// An end has sent bytes.
    Sent(Side, Vec<u8>),
    /// An end will send nothing more.
    Finished(Side),
    /// An end has aborted the connection.
    Reset(Side),
}

/// An event that has crossed the simulated network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Delivery {
    /// The connection attempt reaches the server, possibly as a retransmission.
    Syn,
    /// The client learns that it is connected.
    SynAck,
    /// This many of the bytes sent by the given side reach the other side.
    Bytes(Side, usize),
    /// The FIN sent by the given side reaches the other side.
    Fin(Side),
    /// The attempt to connect is refused, or both ends are reset.
    Reset,
    /// The attempt to connect times out, or both ends are reset.
    Timeout,
    /// One end has died, and the other finds out: by a reset if bytes were lost, and otherwise as if the socket had
    /// been closed.
    Death,
}

pub(super) enum Server {
    Host(HostId),
    /// The name server, with the name of the program that queries it.
    Dns {
        program: String,
    },
    Missing,
}

struct Connection {
    client: HostId,
    server: Server,
    /// Indexed by [`Side`].
    ends: [End; 2],
    is_linked: bool,
    /// `Some` during the handshake: the number of filler bytes that keep the client's socket from being writable.
    filler: Option<usize>,
    writes: u32,
}

#[derive(Default)]
pub struct Relay {
    /// Created with the first connection.
    switch: Option<Switch>,
    connections: BTreeMap<ConnectionId, Connection>,
    opened: u64,
    traffic: Vec<(ConnectionId, Traffic)>,
    /// For each program socket whose connection attempt failed, by inode: the supervisor's end of it. A retry reuses
    /// that end, since a TCP socket can connect again but the underlying Unix socket cannot.
    spare: BTreeMap<u64, OwnedFd>,
    /// The inodes of the programs' sockets that are to be reset, each with its peer.
    resets: Vec<(u64, OwnedFd)>,
}

struct Switch {
    /// The listener that clients' sockets are connected to.
    listener: OwnedFd,
    epoll: OwnedFd,
}

impl Side {
    fn other(self) -> Side {
        match self {
            Side::Client => Side::Server,
            Side::Server => Side::Client,
        }
    }
}

impl Relay {
    fn watch(&self, id: ConnectionId, socket: &OwnedFd) -> Result<()> {
        let epoll = &self.switch.as_ref().expect("a client has connected").epoll;
        let flags = EventFlags::IN | EventFlags::OUT | EventFlags::ET;
        let data = EventData::new_u64(id.0);
        epoll::add(epoll, socket, data, flags).or_else(|_| epoll::modify(epoll, socket, data, flags))
    }
}

impl Network {
    // ---- the handshake

    pub(super) fn open(&mut self, socket: &OwnedFd, inode: u64, client: HostId, server: Server) -> Result<()> {
        let id = ConnectionId(self.relay.opened);
        self.relay.opened += 1;
        let peer = self
            .relay
            .spare
            .remove(&inode)
            .map_or_else(|| self.attach(socket), Ok)?;
        self.relay.watch(id, &peer)?;
        let is_linked = |host: HostId| self.hosts.get(host).attachment == Attachment::Linked;
        let linked_server = match server {
            Server::Host(host) if host != client && is_linked(host) && is_linked(client) => Some(host),
            _ => None,
        };
        let connection = Connection {
            client,
            server,
            ends: [
                End {
                    socket: Some(peer),
                    inode: Some(inode),
                    ..End::default()
                },
                End::default(),
            ],
            is_linked: linked_server.is_some(),
            filler: Some(linked_server.map_or(Ok(0), |_| fill(socket))?),
            writes: 0,
        };
        self.relay.connections.insert(id, connection);
        self.socket(inode).connection = Some(id);
        self.socket(inode).state = State::Connecting;
        if let Some(server) = linked_server {
            let port = self.socket(inode).peer.expect("it is connecting").port();
            self.relay
                .traffic
                .push((id, Traffic::Connecting { client, server, port }));
        } else {
            let result = self.reach_server(id);
            self.end_handshake(id, result.err().map(|_| Errno::CONNREFUSED));
        }
        Ok(())
    }

    /// Connects a program's socket to the supervisor, and returns the supervisor's end.
    fn attach(&mut self, socket: &OwnedFd) -> Result<OwnedFd> {
        let address = self.unix_address("relay")?;
        let switch = match &mut self.relay.switch {
            Some(switch) => switch,
            missing => {
                let listener = unix_socket()?;
                net::bind(&listener, &address)?;
                net::listen(&listener, BACKLOG)?;
                let epoll = epoll::create(CreateFlags::CLOEXEC)?;
                missing.insert(Switch { listener, epoll })
            }
        };
        net::connect(socket, &address)?;
        net::accept_with(&switch.listener, SOCKET_FLAGS)
    }

    /// Adds a connection to a listener's accept queue, unless it is already there.
    fn reach_server(&mut self, id: ConnectionId) -> Result<()> {
        let Connection {
            server,
            ends: [client_end, server_end],
            ..
        } = &self.relay.connections[&id];
        let host = match server {
            Server::Host(host) if server_end.socket.is_none() => *host,
            Server::Host(_) | Server::Dns { .. } => return Ok(()),
            Server::Missing => return Err(Errno::CONNREFUSED),
        };
        let Socket { local, peer, .. } = self.sockets[&client_end.inode.expect("the client has a socket")];
        let to = peer.expect("it is connecting");
        let listeners = self.listeners_for(host, to.port(), to.ip());
        let index = (id.0 as usize).checked_rem(listeners.len()).ok_or(Errno::CONNREFUSED)?;
        let socket = unix_socket()?;
        self.relay.watch(id, &socket)?;
        net::connect(&socket, &self.bound_address(listeners[index])?)?;
        let listener = self.socket(listeners[index]);
        listener.backlog.push_back(Socket {
            is_ipv6: listener.is_ipv6,
            local: peer,
            peer: local,
            state: State::Connected,
            options: listener.options.clone(),
            connection: Some(id),
            ..Socket::default()
        });
        self.end(id, Side::Server).socket = Some(socket);
        Ok(())
    }

    /// Registers the socket that a listener has accepted as an emulated TCP socket, and returns its inode.
    pub fn accepted(&mut self, listener: u64, socket: &OwnedFd) -> Result<u64> {
        let inode = fstat(socket)?.st_ino;
        let accepted = self.socket(listener).backlog.pop_front().unwrap_or_default();
        if let Some(connection) = accepted.connection.and_then(|id| self.relay.connections.get_mut(&id)) {
            connection.ends[Side::Server as usize].inode = Some(inode);
        }
        self.sockets.insert(inode, accepted);
        Ok(inode)
    }

    /// Ends the handshake by making the client's socket writable, which tells the client to check the result.
    fn end_handshake(&mut self, id: ConnectionId, error: Option<Errno>) {
        let filler = self.connection(id).filler.take().unwrap_or(0);
        let client = self.end(id, Side::Client);
        let inode = client.inode.expect("the client has a socket");
        if let Some(socket) = &client.socket {
            let _ = read(socket, &mut vec![0; filler][..]);
        }
        if error.is_some() {
            let peer = client.socket.take();
            self.relay.spare.retain(|_, peer| !is_hung_up(peer));
            self.relay.spare.extend(peer.map(|peer| (inode, peer)));
            self.relay.connections.remove(&id);
        }
        self.socket(inode).state = if error.is_some() {
            State::Closed
        } else {
            State::Established
        };
        self.socket(inode).error = error;
    }

    // ---- bytes

    /// Applies a delivery. Does nothing if the connection has ended.
    pub fn deliver(&mut self, id: ConnectionId, delivery: Delivery) {
        let Some(connection) = self.relay.connections.get_mut(&id) else {
            return;
        };
        let is_connecting = connection.filler.is_some();
        let is_intact = connection
            .ends
            .iter()
            .all(|end| end.socket.is_some() && end.arrived == end.inbox.len());
        match delivery {
            Delivery::Syn => {
                let is_accepted = self.reach_server(id).is_ok();
                self.relay.traffic.push((id, Traffic::SynReply { is_accepted }));
            }
            Delivery::SynAck => self.end_handshake(id, None),
            Delivery::Bytes(from, count) => self.end(id, from.other()).arrived += count,
            Delivery::Fin(from) => self.end(id, from.other()).has_fin_arrived = true,
            Delivery::Timeout if is_connecting => self.end_handshake(id, Some(Errno::TIMEDOUT)),
            _ if is_connecting => self.end_handshake(id, Some(Errno::CONNREFUSED)),
            Delivery::Death if is_intact => connection.is_linked = false,
            Delivery::Reset | Delivery::Timeout | Delivery::Death => self.reset(id),
        }
        self.pump(id);
    }

    /// Responds on the server's behalf and closes its end, unless the server has already closed the connection.
    pub fn respond(&mut self, id: ConnectionId, response: Vec<u8>) {
        let Some(connection) = self.relay.connections.get_mut(&id) else {
            return;
        };
        let [client, server] = &mut connection.ends;
        if server.has_finished || server.socket.take().is_none() {
            return;
        }
        server.has_finished = true;
        server.is_discarding = true;
        if !response.is_empty() {
            client.inbox.extend(&response);
            self.relay.traffic.push((id, Traffic::Sent(Side::Server, response)));
        }
        self.relay.traffic.push((id, Traffic::Finished(Side::Server)));
    }

    /// Relays data on the connections on which programs have read, written or closed.
    pub fn pump_ready(&mut self) {
        let Some(switch) = self
            .relay
            .switch
            .as_ref()
            .filter(|_| !self.relay.connections.is_empty())
        else {
            return;
        };
        let mut events = Vec::with_capacity(2 * self.relay.connections.len() + self.relay.spare.len());
        let _ = epoll::wait(&switch.epoll, spare_capacity(&mut events), Some(&Timespec::default()));
        let mut ready: Vec<u64> = events.into_iter().map(|event| { event.data }.u64()).collect();
        ready.sort_unstable();
        ready.dedup();
        for id in ready {
            self.pump(ConnectionId(id));
        }
    }

    /// Called before a program reads or writes the socket with this inode. Fails if its connection attempt failed.
    pub fn before_transfer(&mut self, inode: u64, is_write: bool) -> Result<()> {
        let Some(Socket {
            connection: Some(id),
            state,
            error,
            ..
        }) = self.sockets.get_mut(&inode)
        else {
            return Ok(());
        };
        if *state == State::Closed {
            return Err(error.take().unwrap_or(Errno::NOTCONN));
        }
        let id = *id;
        if let Some(connection) = self.relay.connections.get_mut(&id).filter(|_| is_write) {
            connection.writes += 1;
            if connection.writes >= WRITES_PER_PUMP {
                self.pump(id);
            }
        }
        Ok(())
    }

    fn pump(&mut self, id: ConnectionId) {
        let Some(connection) = self.relay.connections.get_mut(&id) else {
            return;
        };
        connection.writes = 0;
        if connection.filler.is_some() {
            if self
                .end(id, Side::Client)
                .socket
                .take_if(|socket| is_hung_up(socket))
                .is_some()
            {
                self.relay.traffic.push((id, Traffic::Reset(Side::Client)));
            }
            return;
        }
        let is_linked = connection.is_linked;
        // Read both ends first, so that the bytes that an end sent before closing come ahead of its reset.
        for (side, received) in [Side::Client, Side::Server].map(|side| (side, self.receive(id, side))) {
            if received.and_then(|()| self.end(id, side).flush()).is_err() {
                self.end(id, side).socket = None;
                if !is_linked {
                    return self.reset(id);
                }
                self.relay.traffic.push((id, Traffic::Reset(side)));
            }
        }
        if self.connection(id).ends.iter().all(|end| end.is_shut_down) {
            self.relay.connections.remove(&id);
        } else {
            self.respond_to_queries(id);
        }
    }

    /// Reads what one end has sent. Fails if it has aborted the connection.
    fn receive(&mut self, id: ConnectionId, from: Side) -> Result<()> {
        let connection = self.relay.connections.get_mut(&id).expect("the connection is open");
        let ends = connection.ends.get_disjoint_mut([from as usize, from.other() as usize]);
        let [sender, receiver] = ends.expect("the sides differ");
        let Some(socket) = &sender.socket else { return Ok(()) };
        loop {
            if !connection.is_linked {
                receiver.arrived = receiver.inbox.len();
                receiver.has_fin_arrived = sender.has_finished;
            }
            // Flush to free space in the window. An error here recurs in `pump`, which handles it.
            let _ = receiver.flush();
            if sender.has_finished || receiver.inbox.len() >= WINDOW {
                return Ok(());
            }
            let mut bytes = Vec::with_capacity(CHUNK);
            let traffic = match read(socket, spare_capacity(&mut bytes)) {
                Err(Errno::AGAIN) => return Ok(()),
                Err(error) => return Err(error),
                Ok(0)
                    if sender.inode.is_some_and(|inode| self.sockets[&inode].resets_on_close())
                        && is_hung_up(socket) =>
                {
                    return Err(Errno::CONNRESET);
                }
                Ok(0) => {
                    sender.has_finished = true;
                    Traffic::Finished(from)
                }
                Ok(_) => {
                    receiver.inbox.extend(&bytes);
                    Traffic::Sent(from, bytes)
                }
            };
            if connection.is_linked {
                self.relay.traffic.push((id, traffic));
            }
        }
    }

    fn respond_to_queries(&mut self, id: ConnectionId) {
        let Some(Connection {
            server: Server::Dns { program },
            client,
            ends: [client_end, server_end],
            ..
        }) = self.relay.connections.get_mut(&id)
        else {
            return;
        };
        let mut unknown = Vec::new();
        let mut resolve = |name: &str| {
            let address = self.hosts.resolve(name);
            unknown.extend(address.is_none().then(|| name.to_owned()));
            address
        };
        while let Some((size, response)) = dns::respond_over_tcp(server_end.inbox.make_contiguous(), &mut resolve) {
            server_end.inbox.drain(..size);
            client_end.arrived += response.len();
            client_end.inbox.extend(response);
        }
        let program = program.clone();
        let client = *client;
        if client_end.flush().is_err() || client_end.has_finished {
            self.relay.connections.remove(&id);
        }
        for name in unknown {
            self.note_refusal(client, &program, name, 0);
        }
    }

    fn reset(&mut self, id: ConnectionId) {
        let ends = self
            .relay
            .connections
            .remove(&id)
            .into_iter()
            .flat_map(|connection| connection.ends);
        let open = ends
            .filter_map(|end| end.inode.zip(end.socket))
            .filter(|(_, peer)| !is_hung_up(peer));
        self.relay.resets.extend(open);
    }

    pub fn take_resets(&mut self) -> Vec<(u64, OwnedFd)> {
        std::mem::take(&mut self.relay.resets)
    }

    pub fn has_traffic(&self) -> bool {
        !self.relay.traffic.is_empty()
    }

    pub fn take_traffic(&mut self) -> Vec<(ConnectionId, Traffic)> {
        std::mem::take(&mut self.relay.traffic)
    }

    fn connection(&mut self, id: ConnectionId) -> &mut Connection {
        self.relay.connections.get_mut(&id).expect("the connection is open")
    }

    fn end(&mut self, id: ConnectionId, side: Side) -> &mut End {
        &mut self.connection(id).ends[side as usize]
    }
}

/// Makes a Unix socket unwritable by filling a quarter of its send buffer. Returns the number of bytes written.
fn fill(socket: &OwnedFd) -> Result<usize> {
    set_socket_send_buffer_size(socket, CHUNK)?;
    let filler = vec![0; socket_send_buffer_size(socket)? / 4];
    net::send(socket, &filler, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)
}
