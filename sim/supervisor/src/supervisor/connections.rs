//! The API through which the supervisor's caller drives the trial's network.

use std::fs;
use std::os::fd::OwnedFd;

use rustix::net::{SendFlags, send};

use super::Supervisor;
use crate::network::{ConnectionId, Delivery, HostId, Topology, Traffic};

impl Supervisor {
    /// Replaces the default topology of a single host. Must be called before any program is started.
    pub fn set_topology(&mut self, topology: Topology) {
        self.network.set_topology(topology);
    }

    /// Reserves a loopback TCP port for the caller. Returns the abstract name of the Unix socket that connections to
    /// the port go to.
    pub fn claim_port(&mut self, port: u16) -> Vec<u8> {
        self.network.claim(port)
    }

    /// The name that `gethostname` returns on `host`.
    pub fn host_name(&self, host: HostId) -> &str {
        &self.network.hosts.get(self.network.hosts.home(host)).name
    }

    /// Connects the caller to a port of a host. The socket is non-blocking and has no simulated delay.
    pub fn dial(&mut self, host: HostId, port: u16) -> std::io::Result<std::os::fd::OwnedFd> {
        Ok(self.network.dial(host, port)?)
    }

    /// Whether a host accepts connections on a port.
    pub fn is_listening(&mut self, host: HostId, port: u16) -> bool {
        !self.network.listeners(host, port).is_empty()
    }

    /// Takes the traffic on connections between linked hosts since the last call.
    pub fn take_traffic(&mut self) -> Vec<(ConnectionId, Traffic)> {
        self.network.take_traffic()
    }

    /// Applies an event that has crossed the simulated network.
    pub fn deliver(&mut self, connection: ConnectionId, delivery: Delivery) {
        self.network.deliver(connection, delivery);
        self.reset_sockets();
        self.touch();
    }

    /// Closes the server's side of a connection, and sends the client `response` and a FIN on the server's behalf.
    pub fn respond(&mut self, connection: ConnectionId, response: Vec<u8>) {
        self.network.respond(connection, response);
        self.touch();
    }

    /// Relays the writes and closes of programs. [`Supervisor::run`] does this whenever they wait.
    pub fn relay(&mut self) {
        self.network.respond_to_datagrams();
        self.network.pump_ready();
        self.reset_sockets();
    }

    /// Resets the programs' sockets that the relay has marked. A Unix socket only gets `ECONNRESET` if its peer closes
    /// with unread bytes, so this first sends the peer one byte on the program's behalf.
    fn reset_sockets(&mut self) {
        for (inode, peer) in self.network.take_resets() {
            if let Some(socket) = self.find_socket(inode) {
                let _ = send(socket, &[0], SendFlags::DONTWAIT | SendFlags::NOSIGNAL);
            }
            drop(peer);
        }
    }

    /// Searches all processes for a socket, since descriptors are duplicated and inherited without a trap.
    fn find_socket(&self, inode: u64) -> Option<OwnedFd> {
        let target = format!("socket:[{inode}]");
        self.processes.iter().find_map(|(id, process)| {
            let mut entries = fs::read_dir(format!("/proc/{}/fd", process.leader.0)).ok()?.flatten();
            let entry =
                entries.find(|entry| fs::read_link(entry.path()).is_ok_and(|link| link.as_os_str() == &*target))?;
            self.copy_descriptor(*id, entry.file_name().to_str()?.parse().ok()?)
                .ok()
        })
    }
}
