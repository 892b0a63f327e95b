//! The trial's network as the supervisor's caller drives it.

use std::fs;
use std::os::fd::OwnedFd;

use rustix::net::{SendFlags, send};

use super::Supervisor;
use crate::network::{ConnectionId, Delivery, HostId, Topology, Traffic};

impl Supervisor {
    /// Replaces the one host that there is at first. It must come before any program is started.
    pub fn set_topology(&mut self, topology: Topology) {
        self.network.set_topology(topology);
    }

    /// The abstract name of a Unix socket that programs reach as this TCP port on loopback.
    pub fn claim_port(&mut self, port: u16) -> Vec<u8> {
        self.network.claim(port)
    }

    /// What programs on a host get from `gethostname`.
    pub fn host_name(&self, host: HostId) -> &str {
        &self.network.hosts.get(self.network.hosts.home(host)).name
    }

    /// Connects the caller to a port of a host. The socket does not block, and has no delay.
    pub fn dial(&mut self, host: HostId, port: u16) -> std::io::Result<std::os::fd::OwnedFd> {
        Ok(self.network.dial(host, port)?)
    }

    /// Whether a host accepts connections on a port.
    pub fn is_listening(&mut self, host: HostId, port: u16) -> bool {
        !self.network.listeners(host, port).is_empty()
    }

    /// What programs have done on the connections between linked hosts since the last call.
    pub fn take_traffic(&mut self) -> Vec<(ConnectionId, Traffic)> {
        self.network.take_traffic()
    }

    /// Passes on what has crossed the network.
    pub fn deliver(&mut self, connection: ConnectionId, delivery: Delivery) {
        self.network.deliver(connection, delivery);
        self.reset_sockets();
        self.touch();
    }

    /// Closes a connection towards its server, and sends the client `response` and a FIN in the server's name.
    pub fn answer(&mut self, connection: ConnectionId, response: Vec<u8>) {
        self.network.answer(connection, response);
        self.touch();
    }

    /// Relays what programs have written or closed. [`Supervisor::run`] does so whenever they wait.
    pub fn relay(&mut self) {
        self.network.answer_datagrams();
        self.network.pump_ready();
        self.reset_sockets();
    }

    /// A Unix socket gets `ECONNRESET` only if its peer closes with unread bytes, so one is sent in the program's name.
    fn reset_sockets(&mut self) {
        for (inode, peer) in self.network.take_resets() {
            if let Some(socket) = self.find_socket(inode) {
                let _ = send(socket, &[0], SendFlags::DONTWAIT | SendFlags::NOSIGNAL);
            }
            drop(peer);
        }
    }

    /// Descriptors are duplicated and inherited unseen, so the socket may be anywhere.
    fn find_socket(&self, inode: u64) -> Option<OwnedFd> {
        let target = format!("socket:[{inode}]");
        self.processes.iter().find_map(|(id, process)| {
            let mut entries = fs::read_dir(format!("/proc/{}/fd", process.leader.0)).ok()?.flatten();
            let entry =
                entries.find(|entry| fs::read_link(entry.path()).is_ok_and(|link| link.as_os_str() == &*target))?;
            self.borrow(*id, entry.file_name().to_str()?.parse().ok()?).ok()
        })
    }
}
