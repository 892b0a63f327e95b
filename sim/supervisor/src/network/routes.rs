//! Routes connections, and records the addresses that programs failed to reach.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;

use rustix::io::{Errno, Result};
use rustix::net;

use super::hosts::{DOCKER_HOST, LOCALHOST};
use super::relay::Server;
use super::{HostId, Network, Socket, State, dns, unix_socket};

/// Refusals beyond this number are not reported.
const MAX_REFUSALS: usize = 100;

/// An address that a program tried to reach, and on which nothing in the trial ever listened.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    /// The first program that tried the address.
    pub program: String,
    /// A host name or an IP address. Loopback is `127.0.0.1`.
    pub host: String,
    /// The port, or 0 if the host name did not resolve.
    pub port: u16,
}

impl Network {
    /// Starts connecting a non-blocking socket. The socket's `state` and `error` show the progress.
    pub fn connect(&mut self, socket: &OwnedFd, inode: u64, from: HostId, program: &str, to: SocketAddr) -> Result<()> {
        let bound_port = self.socket(inode).local.map(|local| local.port());
        let local_port = bound_port.unwrap_or_else(|| self.ports.next_ephemeral());
        // Servers see every client on loopback, because the default settings of databases trust only that.
        self.socket(inode).local = Some(match to {
            SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, local_port).into(),
            SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, local_port).into(),
        });
        self.socket(inode).peer = Some(to);
        if dns::is_server(to) {
            return self.open(
                socket,
                inode,
                from,
                Server::Dns {
                    program: program.to_owned(),
                },
            );
        }
        let name = match to {
            SocketAddr::V4(to) => self.name_at(from, to),
            SocketAddr::V6(_) => LOCALHOST.to_owned(),
        };
        let redirected = self
            .hosts
            .topology()
            .redirected
            .iter()
            .position(|port| *port == to.port());
        let port = redirected.map_or(to.port(), |index| self.hosts.get(from).forwards_to[index]);
        if self.ports.claimed.contains(&port) && (name == LOCALHOST || to.ip().is_loopback()) {
            return self.connect_to_caller(socket, inode, &[port]);
        }
        let (server, server_port) = self.destination(from, &name, port);
        let round = *self
            .round_robin
            .entry((from, server.clone(), server_port, to.is_ipv6()))
            .and_modify(|round| *round += 1)
            .or_default();
        if let Some(host) = self.choose_server(from, &server, server_port, round) {
            self.socket(inode).peer = Some(SocketAddr::new(to.ip(), server_port));
            return self.open(socket, inode, from, Server::Host(host));
        }
        if let Some(claimed) = self.hosts.service_port(&server, server_port) {
            return self.connect_to_caller(socket, inode, &[claimed]);
        }
        if self.hosts.is_forwarded(&server, server_port) {
            let mut ports = self.hosts.get(from).forwards_to.clone();
            let first = round.checked_rem(ports.len()).unwrap_or(0);
            ports.rotate_left(first);
            return self.connect_to_caller(socket, inode, &ports);
        }
        let named = self
            .hosts
            .named(&name, from)
            .first()
            .copied()
            .filter(|_| name != LOCALHOST);
        self.note_refusal(from, program, name, port);
        self.open(socket, inode, from, named.map_or(Server::Missing, Server::Host))
    }

    /// Opens a connection from the supervisor's caller to a listening program.
    pub fn dial(&mut self, host: HostId, port: u16) -> Result<OwnedFd> {
        let ip = Ipv4Addr::LOCALHOST.into();
        let listener = *self.listeners_for(host, port, ip).first().ok_or(Errno::CONNREFUSED)?;
        let socket = unix_socket()?;
        net::connect(&socket, &self.bound_address(listener)?)?;
        let peer = SocketAddr::new(ip, self.ports.next_ephemeral());
        let listener = self.socket(listener);
        listener.backlog.push_back(Socket {
            is_ipv6: listener.is_ipv6,
            local: Some(SocketAddr::new(ip, port)),
            peer: Some(peer),
            state: State::Connected,
            options: listener.options.clone(),
            ..Socket::default()
        });
        Ok(socket)
    }

    /// Connects to the first of the caller's `ports` that accepts. These sockets accept or refuse immediately.
    fn connect_to_caller(&mut self, socket: &OwnedFd, inode: u64, ports: &[u16]) -> Result<()> {
        for port in ports {
            match net::connect(socket, &self.unix_address(&port.to_string())?) {
                Err(Errno::CONNREFUSED | Errno::AGAIN) => {}
                result => return result.map(|()| self.socket(inode).state = State::Established),
            }
        }
        Err(Errno::CONNREFUSED)
    }

    /// The host name for an address. An address of the real machine means `localhost` if the host has listened on that
    /// port. Tomcat connects to itself that way to wake its acceptor when it stops.
    fn name_at(&self, from: HostId, to: SocketAddrV4) -> String {
        let name = self.hosts.name_of(*to.ip());
        let is_alias = !self.hosts.named(&name, from).is_empty() || self.hosts.is_forwarded(&name, to.port());
        let is_own_port = self.ports.served.contains(&(self.hosts.home(from), to.port()));
        if is_own_port && !is_alias && self.interfaces.contains(to.ip()) {
            LOCALHOST.to_owned()
        } else {
            name
        }
    }

    /// Maps a name and port to their final destination. Only published ports and [`DOCKER_HOST`] are changed.
    fn destination(&self, from: HostId, name: &str, port: u16) -> (String, u16) {
        let is_served = |name: &str, port: u16| !self.servers(from, name, port).is_empty();
        let is_machine = match name {
            LOCALHOST => self.hosts.home(from) == from && !self.ports.served.contains(&(from, port)),
            DOCKER_HOST => !is_served(name, port) && !self.hosts.is_forwarded(name, port),
            _ => false,
        };
        if !is_machine {
            return (name.to_owned(), port);
        }
        let mut mappings = self.hosts.topology().published.iter();
        match mappings.find(|(published, (host, target))| *published == port && is_served(host, *target)) {
            Some((_, destination)) => destination.clone(),
            None => (LOCALHOST.to_owned(), port),
        }
    }

    /// The hosts with this name that have ever listened on `port`.
    fn servers(&self, from: HostId, name: &str, port: u16) -> Vec<HostId> {
        let mut hosts = self.hosts.named(name, from);
        hosts.retain(|host| self.ports.served.contains(&(*host, port)));
        hosts
    }

    /// Picks a host that is listening now, by round robin. Otherwise picks one that listened earlier and will refuse
    /// the connection.
    fn choose_server(&mut self, from: HostId, name: &str, port: u16, round: usize) -> Option<HostId> {
        let servers = self.servers(from, name, port);
        let mut listening = servers.clone();
        listening.retain(|host| !self.listeners(*host, port).is_empty());
        let Some(&first) = listening.first() else {
            return servers.first().copied();
        };
        if name == LOCALHOST {
            let home = self.hosts.home(from);
            if listening.contains(&home) {
                return Some(home);
            }
            listening.retain(|host| self.hosts.are_same_service(*host, first));
        }
        Some(listening[round % listening.len()])
    }

    pub(super) fn note_refusal(&mut self, from: HostId, program: &str, name: String, port: u16) {
        if self.refused.len() < MAX_REFUSALS {
            self.refused
                .entry((name, port))
                .or_insert_with(|| (from, program.to_owned()));
        }
    }

    /// For a refused name or published port, the program that it refers to and the port on which that program never
    /// listened.
    pub fn intended_server(&self, Refusal { host, port, .. }: &Refusal) -> Option<(String, u16)> {
        let name = if host.parse() == Ok(Ipv4Addr::LOCALHOST) {
            LOCALHOST
        } else {
            host
        };
        let (address, (from, _)) = self.refused.get_key_value(&(name.to_owned(), *port))?;
        let (server, port) = if matches!(name, LOCALHOST | DOCKER_HOST) {
            let mut mappings = self.hosts.topology().published.iter();
            mappings.find_map(|(published, server)| (published == port).then_some(server))?
        } else {
            address
        };
        let is_program = !self.hosts.named(server, *from).is_empty();
        (is_program && self.servers(*from, server, *port).is_empty()).then(|| (server.clone(), *port))
    }

    /// The refusals to report. Omits addresses whose server merely started late.
    pub fn refusals(&self) -> Vec<Refusal> {
        let unserved = self.refused.iter().filter(|((name, port), (from, _))| {
            let (server, port) = self.destination(*from, name, *port);
            self.servers(*from, &server, port).is_empty()
        });
        let refusals = unserved.map(|((name, port), (_, program))| Refusal {
            program: program.clone(),
            host: if name == LOCALHOST {
                Ipv4Addr::LOCALHOST.to_string()
            } else {
                name.clone()
            },
            port: *port,
        });
        refusals.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_of_the_machine_leads_only_to_the_ports_of_the_same_host() {
        let mut network = Network::new("test".as_ref(), Vec::new());
        network.interfaces = vec![Ipv4Addr::new(203, 0, 113, 1)];
        network.ports.served.extend([(HostId(0), 8080), (HostId(1), 5432)]);
        for (address, name) in [
            ("203.0.113.1:8080", LOCALHOST),
            ("203.0.113.1:5432", "203.0.113.1"),
            ("203.0.113.2:8080", "203.0.113.2"),
        ] {
            assert_eq!(network.name_at(HostId(0), address.parse().unwrap()), name);
        }
    }
}
