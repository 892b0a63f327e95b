//! As much of ZooKeeper as start-up scripts wait for: an open port, and the four-letter commands that report its health.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};

use mio::Registry;
use socket2::Socket;

use super::{CONTROL, token};
use crate::gateway::listener::{Listener, register};

/// Beyond so many, the oldest is closed.
const MOST_CONNECTIONS: usize = 256;
/// More than a command is read, since closing a connection with unread bytes would reset it.
const LONGEST_READ: u64 = 1_024;

pub(crate) struct ZooKeeper {
    listener: Listener,
    /// Each with what it has sent.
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
            if self.connections.len() > MOST_CONNECTIONS {
                self.connections.pop_front();
            }
        }
        self.connections.retain_mut(|(stream, input)| {
            let read = stream.take(LONGEST_READ).read_to_end(input);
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
            // The client may have left.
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
