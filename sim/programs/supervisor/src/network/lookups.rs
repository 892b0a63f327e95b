//! Name lookups over UDP, as musl makes them: with `sendto`, on a socket that it closes afterwards.
//!
//! A UDP socket is the kernel's, because programs ask it about interfaces. No datagram passes through it.

use std::os::fd::OwnedFd;

use rustix::fs::fstat;
use rustix::io::Result;
use rustix::net::{Shutdown, shutdown};

use super::{HostId, Network, dns};

/// Further responses are dropped, as by a full receive buffer.
const MAX_UNREAD: usize = 64;

impl Network {
    /// Queues the response to a query. The socket then stays readable until it is closed.
    pub fn look_up(&mut self, socket: &OwnedFd, from: HostId, program: &str, query: &[u8]) -> Result<()> {
        let response = dns::respond(query, |name| {
            let address = self.hosts.resolve(name);
            if address.is_none() {
                self.note_refusal(from, program, name.to_owned(), 0);
            }
            address
        });
        if let Some(response) = response {
            let unread = self.responses.entry(fstat(socket)?.st_ino).or_default();
            unread.push_back(response);
            unread.truncate(MAX_UNREAD);
            // This has its effect, although it reports that the socket is not connected.
            let _ = shutdown(socket, Shutdown::Read);
        }
        Ok(())
    }

    pub fn has_responses(&self) -> bool {
        !self.responses.is_empty()
    }

    pub fn next_response(&mut self, socket: &OwnedFd, is_peek: bool) -> Option<Vec<u8>> {
        let inode = fstat(socket).ok()?.st_ino;
        let unread = self.responses.get_mut(&inode)?;
        let response = if is_peek {
            unread.front().cloned()
        } else {
            unread.pop_front()
        };
        if unread.is_empty() {
            self.responses.remove(&inode);
        }
        response
    }
}
