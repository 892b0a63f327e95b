//! The name server's UDP side. The name server is the only destination that programs can send datagrams to.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use rustix::io::Result;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketAddrAny, SocketType};

use super::{HostId, Network, SOCKET_FLAGS, dns};

/// The longest DNS message over UDP (RFC 1035).
pub const MAX_QUERY: usize = 512;

#[derive(Default)]
pub struct Lookups {
    /// The name server's socket, created for the first client.
    server: Option<OwnedFd>,
    /// The host and the program of each client, by the name of its Unix socket.
    clients: BTreeMap<SocketAddrAny, (HostId, String)>,
}

impl Network {
    /// Connects a UDP socket to the name server, whose responses then appear to come from `address`.
    pub fn attach_to_name_server(
        &mut self,
        socket: &OwnedFd,
        inode: u64,
        from: HostId,
        program: &str,
        address: SocketAddr,
    ) -> Result<()> {
        let server_name = self.unix_address("names")?;
        if self.lookups.server.is_none() {
            let server = net::socket_with(AddressFamily::UNIX, SocketType::DGRAM, SOCKET_FLAGS, None)?;
            net::bind(&server, &server_name)?;
            self.lookups.server = Some(server);
        }
        if self.socket(inode).peer.replace(address).is_none() {
            let name = self.bound_address(inode)?;
            net::bind(socket, &name)?;
            net::connect(socket, &server_name)?;
            self.lookups.clients.insert(name.into(), (from, program.to_owned()));
        }
        Ok(())
    }

    pub fn respond_to_datagrams(&mut self) {
        let Some(server) = self.lookups.server.take() else {
            return;
        };
        let mut query = [0; MAX_QUERY];
        while let Ok((size, _, sender)) = net::recvfrom(&server, &mut query, RecvFlags::empty()) {
            let Some(sender) = sender else { continue };
            let Some((from, program)) = self.lookups.clients.get(&sender).cloned() else {
                continue;
            };
            let response = dns::respond(&query[..size], |name| {
                let address = self.hosts.resolve(name);
                if address.is_none() {
                    self.note_refusal(from, &program, name.to_owned(), 0);
                }
                address
            });
            if let Some(response) = response {
                // Ignore errors, since UDP drops a datagram for a socket that is full or closed.
                let _ = net::sendto(&server, &response, SendFlags::NOSIGNAL, &sender);
            }
        }
        self.lookups.server = Some(server);
    }
}
