//! Saves a socket's options and queued data.

use core::time::Duration;
use std::os::fd::OwnedFd;

use rustix::io::{Result, ioctl_fionread};
use rustix::net::sockopt::{self, Timeout};
use rustix::net::{RecvFlags, SendFlags, recv, send};

/// The `SOL_SOCKET` options that affect a Unix socket, or that programs read back.
pub struct SocketOptions {
    send_buffer: usize,
    receive_buffer: usize,
    send_timeout: Option<Duration>,
    receive_timeout: Option<Duration>,
    keeps_alive: bool,
    reuses_address: bool,
}

impl SocketOptions {
    pub fn save(socket: &OwnedFd) -> Result<SocketOptions> {
        Ok(SocketOptions {
            send_buffer: sockopt::socket_send_buffer_size(socket)?,
            receive_buffer: sockopt::socket_recv_buffer_size(socket)?,
            send_timeout: sockopt::socket_timeout(socket, Timeout::Send)?,
            receive_timeout: sockopt::socket_timeout(socket, Timeout::Recv)?,
            keeps_alive: sockopt::socket_keepalive(socket)?,
            reuses_address: sockopt::socket_reuseaddr(socket)?,
        })
    }

    pub fn restore(&self, socket: &OwnedFd) -> Result<()> {
        // The kernel doubles the size that it is given.
        sockopt::set_socket_send_buffer_size(socket, self.send_buffer / 2)?;
        sockopt::set_socket_recv_buffer_size(socket, self.receive_buffer / 2)?;
        sockopt::set_socket_timeout(socket, Timeout::Send, self.send_timeout)?;
        sockopt::set_socket_timeout(socket, Timeout::Recv, self.receive_timeout)?;
        sockopt::set_socket_keepalive(socket, self.keeps_alive)?;
        sockopt::set_socket_reuseaddr(socket, self.reuses_address)
    }
}

/// Reads all bytes that are queued in a stream socket or in the read end of a pipe.
pub fn drain(end: &OwnedFd) -> Result<Vec<u8>> {
    let mut bytes = vec![0; ioctl_fionread(end)? as usize];
    let mut count = 0;
    while count < bytes.len() {
        count += rustix::io::read(end, &mut bytes[count..])?;
    }
    Ok(bytes)
}

/// Finds the peer of `socket` among the `drained` sockets by sending it a byte, and returns its index.
pub fn find_peer<'a>(socket: &OwnedFd, mut drained: impl Iterator<Item = (usize, &'a OwnedFd)>) -> Option<usize> {
    send(socket, &[0], SendFlags::DONTWAIT | SendFlags::NOSIGNAL).ok()?;
    let peer = drained.find(|(_, other)| matches!(recv(other, &mut [0; 1], RecvFlags::DONTWAIT), Ok((1, _))));
    peer.map(|(index, _)| index)
}
