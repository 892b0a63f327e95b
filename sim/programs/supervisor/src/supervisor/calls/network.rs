//! The calls that create, name and connect sockets, or that carry addresses. None may reach outside the trial.

use std::ffi::OsStr;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::slice;

use rustix::event::PollFlags;
use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::{Errno, Result};
use rustix::net::{self, Shutdown};

use super::transfers::{self, Buffers, Target};
use crate::kernel::pointer::Ptr;
use crate::kernel::procfs;
use crate::network::{BACKLOG, Refusal, State, UnixName, dns};
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Slot;
use crate::supervisor::call::{Call, Step};
use crate::supervisor::waits::Wake;

/// The C library asks these daemons about users and hosts, and then reads files.
const OPTIONAL_DAEMONS: [&str; 5] = ["/var/run/nscd", "/run/nscd", "/run/systemd", "/var/lib/sss", "/dev/log"];
const WAY_OUT: &str = "run that service as one of the programs";
/// Under `AI_ADDRCONFIG`, musl resolves no name unless a UDP socket can connect to this address.
const IPV4_PROBE: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, u16::MAX);
/// The longest DNS message over UDP (RFC 1035).
const MAX_QUERY: usize = 512;

enum Address {
    Inet(SocketAddrV4),
    /// A path, or a zero byte and an abstract name.
    Unix(Vec<u8>),
    Other,
}

pub(in crate::supervisor) fn warn_of_refusal(supervisor: &mut Supervisor, refused: &Refusal) {
    let Refusal { program, host, port } = refused;
    let problem = if *port == 0 {
        format!("{program} looked up the host name `{host}`, which nothing in the trial has")
    } else if let Some((server, server_port)) = supervisor.network.intended_server(refused) {
        return supervisor.warn(format!(
            "{program} was refused a connection to {host}:{port}, because `{server}` never listened on port \
             {server_port}; check its output and the port"
        ));
    } else {
        refusal(program, &format!("{host}:{port}"))
    };
    supervisor.warn_of_limit(format!(
        "{problem}; add it to the `aliases` of a program or of the cluster, or {WAY_OUT}"
    ));
}

fn refusal(program: &str, destination: &str) -> String {
    format!("{program} was refused a connection to {destination}, which is outside the trial")
}

pub(super) fn socket(
    supervisor: &mut Supervisor,
    call: &mut Call,
    domain: Slot<i32>,
    kind: i32,
    protocol: Slot<i32>,
) -> Result<Step> {
    const TYPE_MASK: i32 = 0xf;
    match (domain.value, kind & TYPE_MASK) {
        // `su` and `useradd` do without auditing only if the kernel lacks it.
        (libc::AF_NETLINK, _) if protocol.value == libc::NETLINK_AUDIT && supervisor.credentials(call).is_some() => {
            Err(Errno::PROTONOSUPPORT)
        }
        (libc::AF_UNIX | libc::AF_NETLINK, _) => Ok(Step::Pass),
        (libc::AF_INET, libc::SOCK_STREAM) => {
            let fd = supervisor.make(call, protocol.replace(domain.replace(call.args, libc::AF_UNIX), 0))?;
            supervisor
                .network
                .disguise(&supervisor.descriptor(call, fd as RawFd)?)?;
            Ok(Step::Return(fd))
        }
        // Programs use these to ask about interfaces. Shut down, one sends nothing, although the call reports an error.
        (libc::AF_INET, libc::SOCK_DGRAM) => {
            let fd = supervisor.make(call, call.args)?;
            let _ = net::shutdown(supervisor.descriptor(call, fd as RawFd)?, Shutdown::Write);
            Ok(Step::Return(fd))
        }
        _ => Err(Errno::AFNOSUPPORT),
    }
}

pub(super) fn bind(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    name: Ptr<u8>,
    length: u32,
) -> Result<Step> {
    let socket = supervisor.descriptor(call, fd)?;
    match read_address(call, name, length)? {
        Address::Inet(address) if !is_local(address) => return Err(Errno::ADDRNOTAVAIL),
        Address::Inet(address) => {
            // A datagram socket receives nothing, so it need not take a port.
            if let Some(inode) = supervisor.network.tcp_inode(&socket)? {
                let host = supervisor.programs[call.caller.program.0].host;
                supervisor.network.bind(&socket, inode, host, address)?;
            }
        }
        Address::Unix(name) => {
            supervisor.make(call, call.args)?;
            let name = unix_name(supervisor, call, &name);
            supervisor.network.unix_names.extend(name);
        }
        Address::Other => return Ok(Step::Pass),
    }
    Ok(Step::Return(0))
}

fn is_local(address: SocketAddrV4) -> bool {
    address.ip().is_loopback() || address.ip().is_unspecified()
}

pub(super) fn listen(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, backlog: Slot<i32>) -> Result<Step> {
    let socket = supervisor.descriptor(call, fd)?;
    if let Some(inode) = supervisor.network.tcp_inode(&socket)? {
        let host = supervisor.programs[call.caller.program.0].host;
        supervisor.network.listen(&socket, inode, host)?;
    }
    // The program makes this call itself, because clients get the caller's credentials from `SO_PEERCRED`.
    supervisor
        .make(call, backlog.replace(call.args, BACKLOG))
        .map(Step::Return)
}

pub(super) fn connect(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    name: Ptr<u8>,
    length: u32,
) -> Result<Step> {
    let socket = supervisor.descriptor(call, fd)?;
    match (
        read_address(call, name, length)?,
        supervisor.network.tcp_inode(&socket)?,
    ) {
        (Address::Inet(address), Some(inode)) => connect_tcp(supervisor, call, fd, &socket, inode, address),
        (Address::Inet(address), None) if address == IPV4_PROBE => Ok(Step::Return(0)),
        // Connecting a UDP socket sends nothing, so it is not worth a warning. The C library does it to sort addresses,
        // and servers do it to learn their own.
        (Address::Inet(address), None) if address.port() != dns::SERVER.port() => Err(Errno::NETUNREACH),
        _ => {
            check_destination(supervisor, call, name, length)?;
            transfers::bulk(supervisor, call, &[fd], true)
        }
    }
}

/// Whether the result of a `connect` depends on what else is in the trial.
pub(in crate::supervisor) fn reaches_trial(
    supervisor: &Supervisor,
    call: &Call,
    fd: RawFd,
    name: Ptr<u8>,
    length: u32,
) -> bool {
    match read_address(call, name, length) {
        Ok(Address::Inet(_)) => tcp_inode(supervisor, call, fd) != Ok(None),
        Ok(Address::Unix(name)) => !OPTIONAL_DAEMONS
            .iter()
            .any(|daemon| name.starts_with(daemon.as_bytes())),
        Ok(Address::Other) | Err(_) => false,
    }
}

/// Whether a datagram is addressed to the trial's DNS server.
pub(in crate::supervisor) fn is_lookup(call: &Call, name: Ptr<u8>, length: u32) -> bool {
    !name.is_null() && matches!(read_address(call, name, length), Ok(Address::Inet(to)) if to == dns::SERVER)
}

fn connect_tcp(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    socket: &OwnedFd,
    inode: u64,
    address: SocketAddrV4,
) -> Result<Step> {
    let is_blocking = !fcntl_getfl(socket)?.contains(OFlags::NONBLOCK);
    let network = &mut supervisor.network;
    if network.socket(inode).state == State::Closed && network.socket(inode).error.is_none() {
        let program = &supervisor.programs[call.caller.program.0];
        let begin = || network.connect(socket, inode, program.host, &program.name, address);
        transfers::without_blocking(slice::from_ref(socket), begin)?;
        if !is_blocking {
            return Err(Errno::INPROGRESS);
        }
    }
    let known = network.socket(inode);
    match known.state {
        State::Closed => Err(known.error.take().unwrap_or(Errno::CONNABORTED)),
        State::Listening | State::Connected => Err(Errno::ISCONN),
        State::Established => {
            known.state = State::Connected;
            Ok(Step::Return(0))
        }
        State::Connecting if !is_blocking => Err(Errno::ALREADY),
        State::Connecting => {
            transfers::classify(supervisor, call, fd, PollFlags::OUT)?;
            match supervisor.wake_reason(call) {
                None => Ok(Step::Wait),
                // Another thread has shut the socket down.
                Some(Wake::Ready) => Err(Errno::CONNABORTED),
                Some(Wake::TimedOut) => Err(Errno::INPROGRESS),
                Some(Wake::Interrupted) => Err(Errno::INTR),
            }
        }
    }
}

/// Refuses a datagram, and a Unix socket outside the trial. Returns true if the call has no destination at all.
fn check_destination(supervisor: &mut Supervisor, call: &Call, name: Ptr<u8>, length: u32) -> Result<bool> {
    if name.is_null() || length == 0 {
        return Ok(true);
    }
    let program = &supervisor.programs[call.caller.program.0].name;
    let problem = match read_address(call, name, length)? {
        Address::Inet(address) if address.port() == dns::SERVER.port() => {
            format!("{program} looked up a host name over UDP, but the trial's names are in /etc/hosts")
        }
        Address::Inet(address) => refusal(program, &address.to_string()),
        Address::Unix(name)
            if unix_name(supervisor, call, &name)
                .is_some_and(|name| !supervisor.network.unix_names.contains(&name)) =>
        {
            let shown = String::from_utf8_lossy(&name).replace('\0', "@");
            if OPTIONAL_DAEMONS.iter().any(|daemon| shown.starts_with(daemon)) {
                return Err(Errno::CONNREFUSED);
            }
            refusal(program, &shown)
        }
        Address::Unix(_) | Address::Other => return Ok(false),
    };
    supervisor.warn_of_limit(format!("{problem}; {WAY_OUT}"));
    Err(Errno::CONNREFUSED)
}

pub(super) fn accept(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    name: Ptr<u8>,
    length: Ptr<u32>,
) -> Result<Step> {
    if let Target::Blocking = transfers::classify(supervisor, call, fd, PollFlags::IN)? {
        match supervisor.wake_reason(call) {
            None => return Ok(Step::Wait),
            Some(Wake::TimedOut) => return Err(Errno::AGAIN),
            // The kernel may also find a connection.
            Some(Wake::Interrupted | Wake::Ready) => {}
        }
    }
    let Some(listener) = tcp_inode(supervisor, call, fd)? else {
        return Ok(Step::Pass);
    };
    // The kernel would overwrite the length of the caller's buffer.
    let room = (!name.is_null()).then(|| length.read(call.tracee())).transpose()?;
    let Ok(accepted) = supervisor.make(call, call.args) else {
        return Ok(Step::Made);
    };
    let inode = supervisor
        .network
        .accepted(listener, &supervisor.descriptor(call, accepted as RawFd)?)?;
    if let Some(room) = room {
        length.write(call.tracee(), &room)?;
        write_address(call, name, length, supervisor.network.socket(inode).peer)?;
    }
    Ok(Step::Made)
}

pub(super) fn local_name(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    name: Ptr<u8>,
    length: Ptr<u32>,
) -> Result<Step> {
    let Some(inode) = tcp_inode(supervisor, call, fd)? else {
        return Ok(Step::Pass);
    };
    write_address(call, name, length, supervisor.network.socket(inode).local).map(|()| Step::Return(0))
}

pub(super) fn peer_name(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    name: Ptr<u8>,
    length: Ptr<u32>,
) -> Result<Step> {
    let Some(inode) = tcp_inode(supervisor, call, fd)? else {
        return Ok(Step::Pass);
    };
    let socket = supervisor.network.socket(inode);
    if !matches!(socket.state, State::Established | State::Connected) {
        return Err(Errno::NOTCONN);
    }
    write_address(call, name, length, socket.peer).map(|()| Step::Return(0))
}

fn tcp_inode(supervisor: &Supervisor, call: &Call, fd: RawFd) -> Result<Option<u64>> {
    supervisor.network.tcp_inode(&supervisor.descriptor(call, fd)?)
}

fn read_address(call: &Call, name: Ptr<u8>, length: u32) -> Result<Address> {
    let bytes = name.read_many(
        call.tracee(),
        (length as usize).min(size_of::<libc::sockaddr_storage>()),
    )?;
    let (family, rest) = bytes.split_first_chunk().ok_or(Errno::INVAL)?;
    Ok(match (i32::from(u16::from_le_bytes(*family)), rest) {
        (libc::AF_INET, &[high, low, a, b, c, d, ..]) => Address::Inet(SocketAddrV4::new(
            Ipv4Addr::new(a, b, c, d),
            u16::from_be_bytes([high, low]),
        )),
        (libc::AF_UNIX, [0, ..]) => Address::Unix(rest.to_vec()),
        (libc::AF_UNIX, [_, ..]) => Address::Unix(rest.iter().copied().take_while(|byte| *byte != 0).collect()),
        _ => Address::Other,
    })
}

/// Writes as much of an address as `length` says that there is room for.
fn write_address(call: &Call, name: Ptr<u8>, length: Ptr<u32>, address: Option<SocketAddrV4>) -> Result<()> {
    let address = address.unwrap_or(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0));
    let family = (libc::AF_INET as u16).to_le_bytes();
    let bytes = [
        &family[..],
        &address.port().to_be_bytes(),
        &address.ip().octets(),
        &[0; 8],
    ]
    .concat();
    let room = length.read(call.tracee())? as usize;
    name.write_many(call.tracee(), &bytes[..bytes.len().min(room)])?;
    length.write(call.tracee(), &(bytes.len() as u32))
}

/// `None` for a path at which there is nothing.
fn unix_name(supervisor: &Supervisor, call: &Call, name: &[u8]) -> Option<UnixName> {
    if name.first() == Some(&0) {
        return Some(UnixName::Abstract(name.to_vec()));
    }
    let path = procfs::absolute(call.tracee(), libc::AT_FDCWD, Path::new(OsStr::from_bytes(name)))?;
    let file = supervisor.status(call, libc::AT_FDCWD, &path, OFlags::empty()).ok()?;
    Some(UnixName::File {
        device: file.st_dev,
        inode: file.st_ino,
    })
}

/// TCP reports no sender, while the Unix socket would give the name of its peer.
pub(super) fn receive_from(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    buffers: Buffers,
    flags: i32,
    name: Ptr<u8>,
    length: Ptr<u32>,
) -> Result<Step> {
    if supervisor.network.has_responses() {
        let socket = supervisor.descriptor(call, fd)?;
        if let Some(response) = supervisor.network.next_response(&socket, flags & libc::MSG_PEEK != 0) {
            if !name.is_null() {
                write_address(call, name, length, Some(dns::SERVER))?;
            }
            return Ok(Step::Return(buffers.fill(call, &response)? as u64));
        }
    }
    let step = transfers::read(supervisor, call, fd, buffers, flags)?;
    if name.is_null() || step == Step::Wait || tcp_inode(supervisor, call, fd)?.is_none() {
        return Ok(step);
    }
    length.write(call.tracee(), &0)?;
    if step != Step::Pass {
        return Ok(step);
    }
    let _ = supervisor.make(call, call.args);
    length.write(call.tracee(), &0).map(|()| Step::Made)
}

pub(super) fn receive_message(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    message: Ptr<libc::msghdr>,
    flags: i32,
) -> Result<Step> {
    let header = message.read(call.tracee())?;
    let name = Ptr::new(header.msg_name as u64);
    let length = message
        .cast::<u8>()
        .at(core::mem::offset_of!(libc::msghdr, msg_namelen))
        .cast();
    receive_from(supervisor, call, fd, Buffers::of(&header), flags, name, length)
}

pub(super) fn send_to(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    buffers: Buffers,
    flags: i32,
    name: Ptr<u8>,
    length: u32,
) -> Result<Step> {
    if is_lookup(call, name, length) && tcp_inode(supervisor, call, fd)?.is_none() {
        let query = buffers.gather(call, MAX_QUERY)?;
        let socket = supervisor.descriptor(call, fd)?;
        let program = &supervisor.programs[call.caller.program.0];
        supervisor
            .network
            .look_up(&socket, program.host, &program.name, &query)?;
        return Ok(Step::Return(query.len() as u64));
    }
    let is_plain = check_destination(supervisor, call, name, length)?;
    send(supervisor, call, fd, is_plain.then_some(buffers), flags)
}

pub(super) fn send_message(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    message: Ptr<libc::msghdr>,
    flags: i32,
) -> Result<Step> {
    let header = message.read(call.tracee())?;
    let is_plain = check_message(supervisor, call, &header)? && header.msg_controllen == 0;
    send(supervisor, call, fd, is_plain.then(|| Buffers::of(&header)), flags)
}

/// A call without a destination and control messages is a `plain` write.
fn send(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, plain: Option<Buffers>, flags: i32) -> Result<Step> {
    match plain {
        _ if flags & libc::MSG_DONTWAIT != 0 => Ok(Step::Pass),
        Some(buffers) => transfers::write(supervisor, call, fd, buffers),
        None => transfers::bulk(supervisor, call, &[fd], true),
    }
}

/// One destination outside the trial fails the whole call.
pub(super) fn send_many(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    messages: Ptr<libc::mmsghdr>,
    count: u32,
    flags: i32,
) -> Result<Step> {
    for message in messages.read_many(call.tracee(), count.min(libc::UIO_MAXIOV as u32) as usize)? {
        check_message(supervisor, call, &message.msg_hdr)?;
    }
    transfers::messages(supervisor, call, fd, flags)
}

fn check_message(supervisor: &mut Supervisor, call: &Call, header: &libc::msghdr) -> Result<bool> {
    check_destination(supervisor, call, Ptr::new(header.msg_name as u64), header.msg_namelen)
}
