//! UDP sockets. They can only reach the trial's name server. Programs also use them to query network interfaces.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::{OwnedFd, RawFd};

use rustix::io::{Errno, Result};
use rustix::net::{SendFlags, send};

use super::addresses::{Address, read_address};
use super::transfers::Buffers;
use crate::kernel::pointer::Ptr;
use crate::kernel::sys::{self, InterfaceRequest};
use crate::network::{MAX_QUERY, State, dns};
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};
use crate::supervisor::refusals::UNREACHABLE;

/// Under `AI_ADDRCONFIG`, musl resolves no name unless a UDP socket can connect to this address, so that is allowed.
const IPV4_PROBE: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, u16::MAX));

pub(super) fn connect(
    supervisor: &mut Supervisor,
    call: &mut Call,
    socket: &OwnedFd,
    inode: u64,
    to: SocketAddr,
) -> Result<Step> {
    if dns::is_server(to) {
        attach(supervisor, call, socket, inode, to)?;
        supervisor.network.socket(inode).state = State::Connected;
    } else if to != IPV4_PROBE {
        // A UDP `connect` sends nothing, so it does not deserve a warning. The C library uses it to sort addresses, and
        // servers to learn their own address.
        supervisor.note_refused_probe(call, format!("UDP to {to}"), UNREACHABLE);
        return Err(Errno::NETUNREACH);
    }
    Ok(Step::Return(0))
}

/// Sends a datagram if it is addressed to the name server, and returns its size.
pub(super) fn send_query(
    supervisor: &mut Supervisor,
    call: &Call,
    fd: RawFd,
    buffers: Buffers,
    name: Ptr<u8>,
    length: u32,
) -> Result<Option<usize>> {
    let Some(server) = name_server(call, name, length) else {
        return Ok(None);
    };
    let socket = supervisor.descriptor(call, fd)?;
    let Some(inode) = supervisor.network.udp_inode(&socket)? else {
        return Ok(None);
    };
    attach(supervisor, call, &socket, inode, server)?;
    // Drain the name server's queue first, so that the query fits.
    supervisor.network.respond_to_datagrams();
    send(
        &socket,
        &buffers.gather(call, MAX_QUERY)?,
        SendFlags::DONTWAIT | SendFlags::NOSIGNAL,
    )
    .map(Some)
}

fn attach(supervisor: &mut Supervisor, call: &Call, socket: &OwnedFd, inode: u64, server: SocketAddr) -> Result<()> {
    let program = &supervisor.programs[call.caller.program.0];
    let network = &mut supervisor.network;
    if network.socket(inode).local.is_none() {
        network.bind(socket, inode, program.host, (Ipv4Addr::LOCALHOST, 0).into())?;
    }
    network.attach_to_name_server(socket, inode, program.host, &program.name, server)
}

/// Whether a `sendto`, `sendmsg` or `sendmmsg` is addressed to the name server.
pub(in crate::supervisor) fn is_lookup(call: &Call) -> bool {
    let [_, message, _, _, name, length] = call.args;
    if call.number == libc::SYS_sendto {
        return name_server(call, Ptr::new(name), length as u32).is_some();
    }
    let header = Ptr::<libc::msghdr>::new(message).read(call.tracee());
    header.is_ok_and(|header| name_server(call, Ptr::new(header.msg_name as u64), header.msg_namelen).is_some())
}

fn name_server(call: &Call, name: Ptr<u8>, length: u32) -> Option<SocketAddr> {
    if name.is_null() {
        return None;
    }
    match read_address(call, name, length) {
        Ok(Address::Inet(address)) if dns::is_server(address) => Some(address),
        _ => None,
    }
}

/// The filter traps `ioctl` only for [`sys::ADDRESS_REQUESTS`].
pub(super) fn interface_address(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    request: u32,
    interface: Ptr<InterfaceRequest>,
) -> Result<Step> {
    call.is_local = true;
    if supervisor.network.inode(&supervisor.descriptor(call, fd)?)?.is_none() {
        return Ok(Step::Pass);
    }
    let mut bytes = interface.read(call.tracee())?;
    sys::interface_address(request.into(), &mut bytes)?;
    interface.write(call.tracee(), &bytes).map(|()| Step::Return(0))
}
