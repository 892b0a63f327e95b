//! The calls that create, name and connect sockets, or that carry addresses. None may reach outside the trial.
//!
//! The list of network interfaces comes from the host. A program that connects to the address of one of them reaches
//! only its own ports, inside the trial.

use std::ffi::OsStr;
use std::net::SocketAddr;
use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::slice;

use rustix::event::PollFlags;
use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::{Errno, Result};

use super::addresses::{Address, AddressBuffer, name_length, read_address};
use super::datagrams;
use super::transfers::{self, Buffers, Target};
use crate::kernel::pointer::Ptr;
use crate::kernel::procfs;
use crate::network::{BACKLOG, Refusal, Socket, State, UnixName, dns};
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Slot;
use crate::supervisor::call::{Call, Step};
use crate::supervisor::refusals::UNREACHABLE;
use crate::supervisor::waits::Wake;

/// The C library queries these daemons about users and hosts, and falls back to files.
const OPTIONAL_DAEMONS: [&str; 5] = ["/var/run/nscd", "/run/nscd", "/run/systemd", "/var/lib/sss", "/dev/log"];
const REMEDY: &str = "run that service as one of the programs";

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
        "{problem}; add it to the `aliases` of a program or of the cluster, or {REMEDY}"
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
        // Pretend that the kernel has no auditing, which is the only case in which `su` and `useradd` skip it.
        (libc::AF_NETLINK, _) if protocol.value == libc::NETLINK_AUDIT && supervisor.credentials(call).is_some() => {
            Err(Errno::PROTONOSUPPORT)
        }
        (libc::AF_UNIX | libc::AF_NETLINK, _) => Ok(Step::Pass),
        (libc::AF_INET | libc::AF_INET6, kind @ (libc::SOCK_STREAM | libc::SOCK_DGRAM)) => {
            let fd = supervisor.make(call, protocol.replace(domain.replace(call.args, libc::AF_UNIX), 0))?;
            let socket = supervisor.descriptor(call, fd as RawFd)?;
            supervisor
                .network
                .emulate_ip(&socket, kind == libc::SOCK_DGRAM, domain.value == libc::AF_INET6)?;
            Ok(Step::Return(fd))
        }
        (family, kind) => {
            let what = if kind == libc::SOCK_RAW {
                "a raw socket".to_owned()
            } else {
                format!("a socket of family {family} and type {kind}")
            };
            supervisor.note_refused_probe(call, what, &["family not supported", "EAFNOSUPPORT"]);
            Err(Errno::AFNOSUPPORT)
        }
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
        Address::Inet(address) if !is_local(address) => {
            let phrases = ["assign requested address", "Address not available", "EADDRNOTAVAIL"];
            supervisor.note_refused_probe(call, format!("the local address {address}"), &phrases);
            return Err(Errno::ADDRNOTAVAIL);
        }
        Address::Inet(address) => {
            let inode = supervisor.network.inode(&socket)?.ok_or(Errno::INVAL)?;
            check_version(supervisor.network.socket(inode), address, Errno::INVAL)?;
            let host = supervisor.programs[call.caller.program.0].host;
            supervisor.network.bind(&socket, inode, host, address)?;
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

/// Fails unless the socket supports the IP version of `address`. `if_ipv6_only` is the error for IPv4 under
/// `IPV6_V6ONLY`.
fn check_version(socket: &Socket, address: SocketAddr, if_ipv6_only: Errno) -> Result<()> {
    match address {
        SocketAddr::V4(_) if socket.is_ipv6_only() => Err(if_ipv6_only),
        SocketAddr::V6(_) if !socket.is_ipv6 => Err(Errno::AFNOSUPPORT),
        _ => Ok(()),
    }
}

fn is_local(address: SocketAddr) -> bool {
    address.ip().is_loopback() || address.ip().is_unspecified()
}

pub(super) fn listen(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, backlog: Slot<i32>) -> Result<Step> {
    let socket = supervisor.descriptor(call, fd)?;
    if let Some(inode) = supervisor.network.tcp_inode(&socket)? {
        let host = supervisor.programs[call.caller.program.0].host;
        supervisor.network.listen(&socket, inode, host)?;
    }
    // The program must make this call itself, because `SO_PEERCRED` gives clients the credentials of the process that
    // called `listen`.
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
    let (Address::Inet(address), Some(inode)) = (read_address(call, name, length)?, supervisor.network.inode(&socket)?)
    else {
        check_destination(supervisor, call, name, length)?;
        // `AF_UNSPEC` ends a UDP socket's association.
        if let Some(inode) = supervisor.network.udp_inode(&socket)? {
            supervisor.network.socket(inode).state = State::Closed;
            return Ok(Step::Return(0));
        }
        return transfers::transfer_with_retry(supervisor, call, &[fd], true);
    };
    check_version(supervisor.network.socket(inode), address, Errno::NETUNREACH)?;
    if supervisor.network.socket(inode).is_udp {
        if address.port() == dns::PORT && !dns::is_server(address) {
            check_destination(supervisor, call, name, length)?;
        }
        datagrams::connect(supervisor, call, &socket, inode, address)
    } else if address.is_ipv6() && !is_local(address) {
        supervisor.note_refused_probe(call, format!("a connection to {address}"), UNREACHABLE);
        Err(Errno::NETUNREACH)
    } else {
        connect_tcp(supervisor, call, fd, &socket, inode, address)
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
        Ok(Address::Inet(address)) => dns::is_server(address) || tcp_inode(supervisor, call, fd) != Ok(None),
        Ok(Address::Unix(name)) => !OPTIONAL_DAEMONS
            .iter()
            .any(|daemon| name.starts_with(daemon.as_bytes())),
        Ok(Address::Other) | Err(_) => false,
    }
}

fn connect_tcp(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    socket: &OwnedFd,
    inode: u64,
    address: SocketAddr,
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

/// Refuses datagrams to other destinations than the name server, and Unix sockets outside the trial. Returns true if
/// the call has no destination at all.
fn check_destination(supervisor: &mut Supervisor, call: &mut Call, name: Ptr<u8>, length: u32) -> Result<bool> {
    if name.is_null() || length == 0 {
        return Ok(true);
    }
    let program = &supervisor.programs[call.caller.program.0].name;
    let (what, warning) = match read_address(call, name, length)? {
        Address::Inet(address) if address.port() == dns::PORT => (
            format!("a name lookup at {address}"),
            format!(
                "{program} asked the name server {address}, which is outside the trial; use that of /etc/resolv.conf"
            ),
        ),
        Address::Inet(address) => (
            format!("UDP to {address}"),
            format!(
                "{program} was refused UDP to {address}, since only the trial's name server gets datagrams; use TCP"
            ),
        ),
        Address::Unix(name)
            if unix_name(supervisor, call, &name)
                .is_some_and(|name| !supervisor.network.unix_names.contains(&name)) =>
        {
            let shown = String::from_utf8_lossy(&name).replace('\0', "@");
            if OPTIONAL_DAEMONS.iter().any(|daemon| shown.starts_with(daemon)) {
                return Err(Errno::CONNREFUSED);
            }
            (
                format!("a connection to {}", shown.escape_debug()),
                format!("{}; {REMEDY}", refusal(program, &shown)),
            )
        }
        Address::Unix(_) | Address::Other => return Ok(false),
    };
    supervisor.warn_of_limit(warning);
    // Give no phrases to match: the warning already names this refusal, and a "connection refused" in the output may be
    // about another connection.
    supervisor.note_refused_probe(call, what, &[]);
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
            // Even when interrupted, let the kernel decide, since it may find a connection.
            Some(Wake::Interrupted | Wake::Ready) => {}
        }
    }
    let Some(listener) = tcp_inode(supervisor, call, fd)? else {
        return Ok(Step::Pass);
    };
    let buffer = AddressBuffer::new(call, name, length)?;
    let Ok(accepted) = supervisor.make(call, call.args) else {
        return Ok(Step::Made);
    };
    let inode = supervisor
        .network
        .accepted(listener, &supervisor.descriptor(call, accepted as RawFd)?)?;
    let socket = supervisor.network.socket(inode);
    buffer.write(call, Some(socket.shown(socket.peer)))?;
    Ok(Step::Made)
}

pub(super) fn local_name(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    name: Ptr<u8>,
    length: Ptr<u32>,
) -> Result<Step> {
    let Some(inode) = supervisor.network.inode(&supervisor.descriptor(call, fd)?)? else {
        return Ok(Step::Pass);
    };
    let socket = supervisor.network.socket(inode);
    AddressBuffer::new(call, name, length)?.write(call, Some(socket.shown(socket.local)))?;
    Ok(Step::Return(0))
}

pub(super) fn peer_name(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    name: Ptr<u8>,
    length: Ptr<u32>,
) -> Result<Step> {
    let Some(inode) = supervisor.network.inode(&supervisor.descriptor(call, fd)?)? else {
        return Ok(Step::Pass);
    };
    let socket = supervisor.network.socket(inode);
    if !matches!(socket.state, State::Established | State::Connected) {
        return Err(Errno::NOTCONN);
    }
    AddressBuffer::new(call, name, length)?.write(call, Some(socket.shown(socket.peer)))?;
    Ok(Step::Return(0))
}

fn tcp_inode(supervisor: &Supervisor, call: &Call, fd: RawFd) -> Result<Option<u64>> {
    supervisor.network.tcp_inode(&supervisor.descriptor(call, fd)?)
}

/// The identity of a Unix socket address. `None` for a path that does not exist.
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

/// Replaces the sender address, which the underlying Unix socket would set to its peer's name. TCP reports no sender,
/// and UDP reports the name server.
pub(super) fn receive_from(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    buffers: Buffers,
    flags: i32,
    name: Ptr<u8>,
    length: Ptr<u32>,
) -> Result<Step> {
    let mut step = transfers::read(supervisor, call, fd, buffers, flags)?;
    if name.is_null() || step == Step::Wait {
        return Ok(step);
    }
    let Some(inode) = supervisor.network.inode(&supervisor.descriptor(call, fd)?)? else {
        return Ok(step);
    };
    let buffer = AddressBuffer::new(call, name, length)?;
    if step == Step::Pass {
        step = Step::Made;
        if supervisor.make(call, call.args).is_err() {
            return Ok(step);
        }
    }
    let socket = supervisor.network.socket(inode);
    buffer.write(call, socket.is_udp.then(|| socket.shown(socket.peer)))?;
    Ok(step)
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
    // A non-blocking `recvmsg` takes no time, like a non-blocking `recv`.
    call.is_local = flags & libc::MSG_DONTWAIT != 0;
    receive_from(
        supervisor,
        call,
        fd,
        Buffers::of(&header),
        flags,
        name,
        name_length(message),
    )
}

pub(super) fn receive_many(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    messages: Ptr<libc::mmsghdr>,
    count: u32,
    flags: i32,
) -> Result<Step> {
    let Some(inode) = supervisor.network.udp_inode(&supervisor.descriptor(call, fd)?)? else {
        return transfers::messages(supervisor, call, fd, flags);
    };
    let mut buffers = Vec::new();
    for (index, message) in read_messages(call, messages, count)?.iter().enumerate() {
        let name = Ptr::new(message.msg_hdr.msg_name as u64);
        buffers.push(AddressBuffer::new(call, name, name_length(messages.at(index).cast()))?);
    }
    let step = transfers::messages(supervisor, call, fd, flags)?;
    let socket = supervisor.network.socket(inode);
    for buffer in buffers {
        buffer.write(call, Some(socket.shown(socket.peer)))?;
    }
    Ok(step)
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
    if let Some(size) = datagrams::send_query(supervisor, call, fd, buffers, name, length)? {
        return Ok(Step::Return(size as u64));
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
    if let Some(size) = send_query(supervisor, call, fd, &header)? {
        return Ok(Step::Return(size as u64));
    }
    let is_plain = check_message(supervisor, call, &header)? && header.msg_controllen == 0;
    send(supervisor, call, fd, is_plain.then(|| Buffers::of(&header)), flags)
}

/// `plain` is `Some` for a call without a destination or control messages, which is handled as an ordinary write.
fn send(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, plain: Option<Buffers>, flags: i32) -> Result<Step> {
    match plain {
        _ if flags & libc::MSG_DONTWAIT != 0 => Ok(Step::Pass),
        Some(buffers) => transfers::write(supervisor, call, fd, buffers),
        None => transfers::transfer_with_retry(supervisor, call, &[fd], true),
    }
}

/// `sendmmsg`. A single destination outside the trial fails the whole call.
pub(super) fn send_many(
    supervisor: &mut Supervisor,
    call: &mut Call,
    fd: RawFd,
    messages: Ptr<libc::mmsghdr>,
    count: u32,
    flags: i32,
) -> Result<Step> {
    let mut all = read_messages(call, messages, count)?;
    let mut queries = 0;
    while let Some(message) = all.get_mut(queries)
        && let Some(size) = send_query(supervisor, call, fd, &message.msg_hdr)?
    {
        message.msg_len = size as u32;
        queries += 1;
    }
    if queries > 0 {
        messages.write_many(call.tracee(), &all[..queries])?;
        return Ok(Step::Return(queries as u64));
    }
    for message in all {
        check_message(supervisor, call, &message.msg_hdr)?;
    }
    transfers::messages(supervisor, call, fd, flags)
}

fn read_messages(call: &Call, messages: Ptr<libc::mmsghdr>, count: u32) -> Result<Vec<libc::mmsghdr>> {
    messages.read_many(call.tracee(), count.min(libc::UIO_MAXIOV as u32) as usize)
}

fn send_query(supervisor: &mut Supervisor, call: &Call, fd: RawFd, header: &libc::msghdr) -> Result<Option<usize>> {
    let name = Ptr::new(header.msg_name as u64);
    datagrams::send_query(supervisor, call, fd, Buffers::of(header), name, header.msg_namelen)
}

fn check_message(supervisor: &mut Supervisor, call: &mut Call, header: &libc::msghdr) -> Result<bool> {
    check_destination(supervisor, call, Ptr::new(header.msg_name as u64), header.msg_namelen)
}
