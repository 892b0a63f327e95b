//! One end of a relayed TCP connection: the supervisor's socket that faces the program, and the bytes queued for it.

use std::collections::VecDeque;
use std::os::fd::OwnedFd;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, Result};
use rustix::net::{SendFlags, Shutdown, send, shutdown};

#[derive(Default)]
pub struct End {
    /// `None` before the program has the connection, and after the program has reset it.
    pub socket: Option<OwnedFd>,
    /// The inode of the program's own socket, once it has accepted the connection.
    pub inode: Option<u64>,
    /// The bytes that the other end has sent and this end has not taken yet.
    pub inbox: VecDeque<u8>,
    /// How many bytes of the inbox have crossed the network.
    pub arrived: usize,
    /// Whether the other end's FIN has crossed the network.
    pub has_fin_arrived: bool,
    /// Whether the other end's FIN has been passed on to the program.
    pub is_shut_down: bool,
    /// Whether the program has sent its own FIN.
    pub has_finished: bool,
    /// Whether the supervisor has responded on the program's behalf, and discards the rest of the request.
    pub is_discarding: bool,
}

impl End {
    /// Passes the bytes that have arrived to the program. Fails if the program has closed its socket, in which case TCP
    /// sends a reset.
    pub fn flush(&mut self) -> Result<()> {
        if self.is_discarding {
            self.inbox.drain(..std::mem::take(&mut self.arrived));
            self.is_shut_down = self.has_fin_arrived;
        }
        let Some(socket) = &self.socket else { return Ok(()) };
        while self.arrived > 0 {
            let (bytes, _) = self.inbox.as_slices();
            let bytes = &bytes[..bytes.len().min(self.arrived)];
            let count = match send(socket, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Err(Errno::AGAIN) => return Ok(()),
                // The program has only shut down its reading side, which a TCP peer would not notice.
                Err(Errno::PIPE) if !is_hung_up(socket) => bytes.len(),
                result => result?,
            };
            self.inbox.drain(..count);
            self.arrived -= count;
        }
        if self.has_fin_arrived && !self.is_shut_down {
            self.is_shut_down = true;
            shutdown(socket, Shutdown::Write)?;
        }
        Ok(())
    }
}

/// Whether the socket is closed in both directions.
pub fn is_hung_up(socket: &OwnedFd) -> bool {
    poll(
        &mut [PollFd::new(socket, PollFlags::empty())],
        Some(&Timespec::default()),
    ) == Ok(1)
}
