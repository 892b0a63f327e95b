//! The trial's network: hosts with TCP, and with UDP only for name lookups. Their only IPv6 address is `::1`.
//!
//! An IP socket is a Unix socket in disguise, because the kernel's TCP has real timers. A connection to a port that the
//! supervisor's caller has claimed goes straight to the caller's socket. Every other one passes the `relay`.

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

/// A full queue would make `connect` wait, so every listener gets the longest.
pub const BACKLOG: i32 = 4_096;

pub struct Network {
    /// What the abstract names of this trial's sockets begin with.
    prefix: Vec<u8>,
    pub hosts: Hosts,
    /// The addresses of the real machine. Programs can list them, and take them for their own.
    interfaces: Vec<Ipv4Addr>,
    /// The programs' TCP and UDP sockets, by inode.
    sockets: BTreeMap<u64, Socket>,
    ports: Ports,
    relay: Relay,
    /// How often each host has connected to each name and port, so that the servers behind it take turns. IPv6 counts
    /// apart, because a client may try both versions each time.
    turns: BTreeMap<(HostId, String, u16, bool), usize>,
    /// The names and ports at which nothing had ever listened, with the first program that tried each.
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

/// What the kernel would know of a TCP or UDP socket.
#[derive(Default)]
pub struct Socket {
    pub is_udp: bool,
    pub is_ipv6: bool,
    /// This and `peer` have IPv4 addresses in their plain form, even if the socket shows them mapped to IPv6.
    pub local: Option<SocketAddr>,
    pub peer: Option<SocketAddr>,
    pub state: State,
    /// Why its connection attempt has failed, until the program has been told.
    pub error: Option<Errno>,
    /// The values of the options that the Unix socket does not keep, by level and name.
    pub options: BTreeMap<(i32, i32), Vec<u8>>,
    /// `None` unless the relay has its connection.
    connection: Option<ConnectionId>,
    /// The sockets that a listener's next calls of `accept` return.
    backlog: VecDeque<Socket>,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum State {
    #[default]
    Closed,
    Listening,
    Connecting,
    /// The handshake is complete, and no call of `connect` has said so.
    Established,
    Connected,
}

impl Socket {
    /// One of its addresses as the program sees it.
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

    /// Whether it has its port for the version of IP that `ip` is of.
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
            turns: BTreeMap::new(),
            refused: BTreeMap::new(),
            lookups: Lookups::default(),
            unix_names: BTreeSet::new(),
        }
    }

    pub fn set_topology(&mut self, topology: Topology) {
        self.hosts = Hosts::new(topology);
    }

    /// Makes a new Unix socket pass for a TCP or UDP socket.
    pub fn disguise(&mut self, socket: &OwnedFd, is_udp: bool, is_ipv6: bool) -> Result<()> {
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
