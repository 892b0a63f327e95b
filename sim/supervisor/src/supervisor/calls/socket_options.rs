//! The options of TCP and UDP sockets. Protocol-level options read back as they were set, but few have any effect.

use std::os::fd::RawFd;

use rustix::io::Result;

use super::users;
use crate::kernel::pointer::Ptr;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

/// An upper bound on the size of any IP or TCP option, in bytes.
const MAX_SIZE: u32 = 256;

/// An option's level and name.
type Name = (i32, i32);

pub(super) fn set(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    name: Name,
    value: Ptr<u8>,
    length: u32,
) -> Result<Step> {
    let Some(inode) = emulated(supervisor, call, fd, name)? else {
        return Ok(Step::Pass);
    };
    let value = value.read_many(call.tracee(), length.min(MAX_SIZE) as usize)?;
    supervisor.network.socket(inode).options.insert(name, value);
    Ok(Step::Return(0))
}

pub(super) fn get(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    name: Name,
    value: Ptr<u8>,
    length: Ptr<u32>,
) -> Result<Step> {
    if name == (libc::SOL_SOCKET, libc::SO_PEERCRED) && supervisor.credentials(call).is_some() {
        return users::peer(supervisor, call, value.cast(), length);
    }
    let Some(inode) = emulated(supervisor, call, fd, name)? else {
        return Ok(Step::Pass);
    };
    let socket = supervisor.network.socket(inode);
    let mut bytes = match name {
        (libc::SOL_SOCKET, libc::SO_DOMAIN) if socket.is_ipv6 => libc::AF_INET6.to_le_bytes().to_vec(),
        (libc::SOL_SOCKET, libc::SO_DOMAIN) => libc::AF_INET.to_le_bytes().to_vec(),
        (libc::SOL_SOCKET, libc::SO_PROTOCOL) if socket.is_udp => libc::IPPROTO_UDP.to_le_bytes().to_vec(),
        (libc::SOL_SOCKET, libc::SO_PROTOCOL) => libc::IPPROTO_TCP.to_le_bytes().to_vec(),
        (libc::SOL_SOCKET, libc::SO_ERROR) => match socket.error.take() {
            Some(error) => error.raw_os_error().to_le_bytes().to_vec(),
            None => return Ok(Step::Pass),
        },
        // Return exactly an `int`, since programs check the size of this option.
        (libc::IPPROTO_IPV6, libc::IPV6_V6ONLY) => i32::from(socket.is_ipv6_only()).to_le_bytes().to_vec(),
        // Report no IP options, because sshd and other servers refuse a connection that has any.
        (libc::IPPROTO_IP, libc::IP_OPTIONS) => Vec::new(),
        _ => socket
            .options
            .get(&name)
            .cloned()
            .unwrap_or_else(|| vec![0; MAX_SIZE as usize]),
    };
    bytes.truncate(length.read(call.tracee())? as usize);
    value.write_many(call.tracee(), &bytes)?;
    length.write(call.tracee(), &(bytes.len() as u32))?;
    Ok(Step::Return(0))
}

/// The socket's inode if the supervisor emulates this option, or `None` if the kernel handles it.
fn emulated(supervisor: &Supervisor, call: &Call, fd: RawFd, (level, name): Name) -> Result<Option<u64>> {
    let emulated = [
        libc::SO_DOMAIN,
        libc::SO_PROTOCOL,
        libc::SO_ERROR,
        libc::SO_REUSEPORT,
        libc::SO_LINGER,
    ];
    if level == libc::SOL_SOCKET && !emulated.contains(&name) {
        return Ok(None);
    }
    supervisor.network.inode(&supervisor.descriptor(call, fd)?)
}
