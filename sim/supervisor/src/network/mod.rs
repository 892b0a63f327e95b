//! The trial's network. Hosts have TCP, and UDP only for name lookups. Their only IPv6 address is `::1`.
//!
//! A program's IP socket is really a Unix socket, because the kernel's TCP uses real-time timers. The supervisor's
//! caller can claim ports, and connections to those go straight to its sockets. All other connections go through the
//! `relay`.

pub mod dns;
mod end;
mod hosts;
mod lookups;
mod ports;
mod relay;
mod routes;
mod table;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsStr;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;

use rustix::fs::fstat;
use rustix::io::{Errno, Result};
use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketFlags, SocketType};

use hosts::Hosts;
pub use hosts::{Attachment, Host, HostId, Topology};
use lookups::Lookups;
pub use lookups::MAX_QUERY;
use ports::Ports;
use relay::Relay;
pub use relay::{ConnectionId, Delivery, Side, Traffic};
pub use routes::Refusal;

/// A full accept queue would make `connect` block, so every listener gets the maximum backlog.
pub const BACKLOG: i32 = 4_096;

pub struct Network {
    /// The prefix of the abstract Unix socket names of this trial.
    prefix: Vec<u8>,
    pub hosts: Hosts,
    /// The addresses of the real machine. Programs can list them, and may assume that they are their own.
    interfaces: Vec<Ipv4Addr>,
    /// The programs' TCP and UDP sockets, by inode.
    sockets: BTreeMap<u64, Socket>,
    ports: Ports,
    relay: Relay,
    /// Connection counts for round robin over the servers behind a name, keyed by (client host, name, port, is IPv6).
    /// IPv6 is counted separately, because a client may try both versions each time.
    round_robin: BTreeMap<(HostId, String, u16, bool), usize>,
    /// The (name, port) pairs on which nothing had ever listened when they were tried, each with the first host and
    /// program that tried.
    refused: BTreeMap<(String, u16), (HostId, String)>,
    lookups: Lookups,
    /// The Unix sockets that programs have bound.
    pub unix_names: BTreeSet<UnixName>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub enum UnixName {
    Abstract(Vec<u8>),
    File { device: u64, inode: u64 },
}

/// The state that the kernel would keep for a real TCP or UDP socket.
#[derive(Default)]
pub struct Socket {
    pub is_udp: bool,
    pub is_ipv6: bool,
    /// `local` and `peer` hold IPv4 addresses in plain form, even if the program sees them mapped to IPv6.
    pub local: Option<SocketAddr>,
    pub peer: Option<SocketAddr>,
    pub state: State,
    /// The error of a failed connection attempt, until it is reported to the program.
    pub error: Option<Errno>,
    /// The socket options that the Unix socket does not store, by level and name.
    pub options: BTreeMap<(i32, i32), Vec<u8>>,
    /// `Some` if the connection goes through the relay.
    connection: Option<ConnectionId>,
    /// For a listener, the sockets that the next `accept` calls return.
    backlog: VecDeque<Socket>,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum State {
    #[default]
    Closed,
    Listening,
    Connecting,
    /// The handshake is complete, but no `connect` call has reported that yet.
    Established,
    Connected,
}

impl Socket {
    /// Converts one of the socket's addresses to the form that the program sees.
    pub fn shown(&self, address: Option<SocketAddr>) -> SocketAddr {
        match address {
            Some(SocketAddr::V4(address)) if self.is_ipv6 => (address.ip().to_ipv6_mapped(), address.port()).into(),
            Some(address) => address,
            None if self.is_ipv6 => (Ipv6Addr::UNSPECIFIED, 0).into(),
            None => (Ipv4Addr::UNSPECIFIED, 0).into(),
        }
    }

    pub fn is_ipv6_only(&self) -> bool {
        self.is_ipv6 && self.is_set(libc::IPPROTO_IPV6, libc::IPV6_V6ONLY)
    }

    /// Whether the socket is bound for the IP version of `ip`.
    fn serves(&self, ip: IpAddr) -> bool {
        self.local.is_some_and(|local| {
            local.is_ipv6() == ip.is_ipv6() || local.ip() == Ipv6Addr::UNSPECIFIED && !self.is_ipv6_only()
        })
    }

    fn reuses_port(&self) -> bool {
        self.is_set(libc::SOL_SOCKET, libc::SO_REUSEPORT)
    }

    fn is_set(&self, level: i32, name: i32) -> bool {
        let value = self.options.get(&(level, name));
        value.is_some_and(|value| value.iter().any(|byte| *byte != 0))
    }

    /// Whether `SO_LINGER` is on with a timeout of 0.
    fn resets_on_close(&self) -> bool {
        let value = self.options.get(&(libc::SOL_SOCKET, libc::SO_LINGER));
        matches!(value.map(|value| value.as_chunks::<4>().0), Some([is_on, [0, 0, 0, 0]]) if *is_on != [0; 4])
    }
}

impl Network {
    pub fn new(id: &OsStr, interfaces: Vec<Ipv4Addr>) -> Network {
        Network {
            prefix: [id.as_bytes(), b":"].concat(),
            hosts: Hosts::new(Topology::default()),
            interfaces,
            sockets: BTreeMap::new(),
            ports: Ports::default(),
            relay: Relay::default(),
            round_robin: BTreeMap::new(),
            refused: BTreeMap::new(),
            lookups: Lookups::default(),
            unix_names: BTreeSet::new(),
        }
    }

    pub fn set_topology(&mut self, topology: Topology) {
        self.hosts = Hosts::new(topology);
    }

    /// Registers a new Unix socket as an emulated TCP or UDP socket.
    pub fn emulate_ip(&mut self, socket: &OwnedFd, is_udp: bool, is_ipv6: bool) -> Result<()> {
        self.sockets.insert(
            fstat(socket)?.st_ino,
            Socket {
                is_udp,
                is_ipv6,
                ..Socket::default()
            },
        );
        Ok(())
    }

    pub fn tcp_inode(&self, descriptor: &OwnedFd) -> Result<Option<u64>> {
        Ok(self.inode(descriptor)?.filter(|inode| !self.sockets[inode].is_udp))
    }

    pub fn udp_inode(&self, descriptor: &OwnedFd) -> Result<Option<u64>> {
        Ok(self.inode(descriptor)?.filter(|inode| self.sockets[inode].is_udp))
    }

    /// The inode of a descriptor, if it is a TCP or UDP socket.
    pub fn inode(&self, descriptor: &OwnedFd) -> Result<Option<u64>> {
        let stat = fstat(descriptor)?;
        let is_socket = stat.st_mode & libc::S_IFMT == libc::S_IFSOCK;
        Ok(Some(stat.st_ino).filter(|inode| is_socket && self.sockets.contains_key(inode)))
    }

    pub fn socket(&mut self, inode: u64) -> &mut Socket {
        self.sockets.get_mut(&inode).expect("the inode is an IP socket's")
    }

    fn abstract_name(&self, name: &str) -> Vec<u8> {
        [&self.prefix, name.as_bytes()].concat()
    }

    fn unix_address(&self, name: &str) -> Result<SocketAddrUnix> {
        SocketAddrUnix::new_abstract_name(&self.abstract_name(name))
    }
}

const SOCKET_FLAGS: SocketFlags = SocketFlags::NONBLOCK.union(SocketFlags::CLOEXEC);

fn unix_socket() -> Result<OwnedFd> {
    net::socket_with(AddressFamily::UNIX, SocketType::STREAM, SOCKET_FLAGS, None)
}
