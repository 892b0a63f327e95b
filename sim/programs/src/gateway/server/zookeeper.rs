//! A minimal ZooKeeper for start-up scripts to wait for: an open port, and the four-letter health commands.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};

use mio::Registry;
use socket2::Socket;

use super::{CONTROL, token};
use crate::gateway::listener::{Listener, register};

/// Beyond this many connections, the oldest is closed.
const MAX_CONNECTIONS: usize = 256;
/// Read more than the four-letter command, since closing a connection with unread bytes would reset it.
const MAX_READ: u64 = 1_024;

pub(crate) struct ZooKeeper {
    listener: Listener,
    /// The open connections, each with the bytes received so far.
    connections: VecDeque<(Socket, Vec<u8>)>,
    has_refused: bool,
}

impl ZooKeeper {
    pub fn new(listener: Listener) -> ZooKeeper {
        ZooKeeper {
            listener,
            connections: VecDeque::new(),
            has_refused: false,
        }
    }

    pub fn serve(&mut self, poll: &Registry) {
        while let Some(stream) = self.listener.accept() {
            if register(poll, &stream, token(CONTROL, 0)).is_ok() {
                self.connections.push_back((stream, Vec::new()));
            }
            if self.connections.len() > MAX_CONNECTIONS {
                self.connections.pop_front();
            }
        }
        self.connections.retain_mut(|(stream, input)| {
            let read = stream.take(MAX_READ).read_to_end(input);
            let reply = match input.first_chunk() {
                None => return read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock),
                Some(b"ruok") => "imok",
                Some(b"isro") => "rw",
                Some(b"srvr" | b"stat") => "Zookeeper version: Trial's stand-in\nMode: standalone\n",
                Some(_) => {
                    self.has_refused = true;
                    return false;
                }
            };
            // Ignore errors, since the client may have disconnected.
            let _ = stream.write_all(reply.as_bytes());
            false
        });
    }

    pub fn warning(&self) -> Option<String> {
        let text = "a program asked ZooKeeper for more than its health, and was disconnected; if it needs ZooKeeper, \
                    run one as a program, and remove `zookeeper_aliases`";
        self.has_refused.then(|| text.to_owned())
    }
}
