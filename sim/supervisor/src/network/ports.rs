//! Tracks which sockets are bound to each port of each host.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Range;
use std::os::fd::OwnedFd;

use rustix::io::{Errno, Result};
use rustix::net::{self, SocketAddrUnix};

use super::{HostId, Network, State, unix_socket};

const EPHEMERAL_PORTS: Range<u16> = 32_768..61_000;

#[derive(Default)]
pub struct Ports {
    /// The inodes of the sockets that were bound to each port. Some may have been closed since.
    bound: BTreeMap<(HostId, u16), Vec<u64>>,
    /// The ports that have ever had a listener.
    pub served: BTreeSet<(HostId, u16)>,
    /// The ports that the supervisor's caller has claimed, on every host.
    pub claimed: BTreeSet<u16>,
    /// All hosts allocate ephemeral ports from one sequence, so a port that a program announces is unambiguous on
    /// `localhost`.
    ephemeral_count: usize,
}

impl Ports {
    pub fn next_ephemeral(&mut self) -> u16 {
        let offset = self.ephemeral_count % EPHEMERAL_PORTS.len();
        self.ephemeral_count += 1;
        EPHEMERAL_PORTS.start + offset as u16
    }
}

impl Network {
    /// Reserves `port` for the supervisor's caller. Returns the abstract socket name on which the caller must listen.
    pub fn claim(&mut self, port: u16) -> Vec<u8> {
        self.ports.claimed.insert(port);
        self.abstract_name(&port.to_string())
    }

    /// Skips the next `count` ephemeral ports.
    pub fn skip_ports(&mut self, count: usize) {
        self.ports.ephemeral_count += count;
    }

    pub fn bind(&mut self, socket: &OwnedFd, inode: u64, host: HostId, mut address: SocketAddr) -> Result<()> {
        let host = self.hosts.home(host);
        if self.socket(inode).local.is_some() {
            return Err(Errno::INVAL);
        }
        if address.port() == 0 {
            let free = EPHEMERAL_PORTS.into_iter().find_map(|_| {
                let port = self.ports.next_ephemeral();
                (self.holders(host, port).is_empty() && !self.ports.claimed.contains(&port)).then_some(port)
            });
            address.set_port(free.ok_or(Errno::ADDRINUSE)?);
        }
        self.socket(inode).local = Some(address);
        // A UDP socket only receives from the name server, so it need not reserve its port.
        if self.socket(inode).is_udp {
            return Ok(());
        }
        let holders = self.holders(host, address.port());
        if self.ports.claimed.contains(&address.port()) || holders.iter().any(|holder| self.collide(inode, *holder)) {
            self.socket(inode).local = None;
            return Err(Errno::ADDRINUSE);
        }
        net::bind(socket, &self.bound_address(inode)?)?;
        self.ports.bound.entry((host, address.port())).or_default().push(inode);
        Ok(())
    }

    /// Whether two sockets conflict if bound to the same port.
    fn collide(&self, one: u64, other: u64) -> bool {
        let one = &self.sockets[&one];
        let other = &self.sockets[&other];
        let versions = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        versions.into_iter().any(|ip| one.serves(ip) && other.serves(ip)) && !(one.reuses_port() && other.reuses_port())
    }

    pub fn listen(&mut self, socket: &OwnedFd, inode: u64, host: HostId) -> Result<()> {
        if !matches!(self.socket(inode).state, State::Closed | State::Listening) {
            return Err(Errno::INVAL);
        }
        if self.socket(inode).local.is_none() {
            let any = self.socket(inode).shown(None);
            self.bind(socket, inode, host, any)?;
        }
        self.socket(inode).state = State::Listening;
        let port = self.socket(inode).local.expect("the socket is bound").port();
        self.ports.served.insert((self.hosts.home(host), port));
        Ok(())
    }

    /// The inodes of the sockets that listen on a port. With `SO_REUSEPORT` there can be several.
    pub fn listeners(&mut self, host: HostId, port: u16) -> Vec<u64> {
        let mut holders = self.holders(host, port);
        holders.retain(|inode| self.sockets[inode].state == State::Listening);
        holders
    }

    /// The listeners on a port that accept the IP version of `ip`.
    pub(super) fn listeners_for(&mut self, host: HostId, port: u16, ip: IpAddr) -> Vec<u64> {
        let mut listeners = self.listeners(host, port);
        listeners.retain(|inode| self.sockets[inode].serves(ip));
        listeners
    }

    /// The open sockets that are bound to a port. `close` is not trapped, so a socket counts as open while its abstract
    /// name is still taken.
    fn holders(&mut self, host: HostId, port: u16) -> Vec<u64> {
        let mut holders = self.ports.bound.remove(&(host, port)).unwrap_or_default();
        let take_name = |inode: u64| net::bind(unix_socket()?, &self.bound_address(inode)?);
        holders.retain(|inode| take_name(*inode).is_err());
        if !holders.is_empty() {
            self.ports.bound.insert((host, port), holders.clone());
        }
        holders
    }

    pub(super) fn bound_address(&self, inode: u64) -> Result<SocketAddrUnix> {
        self.unix_address(&format!("socket {inode}"))
    }
}
