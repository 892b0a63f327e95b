//! Sockets. The trial is a host with only a loopback interface, on IPv4, and without UDP.
//!
//! A TCP socket is a Unix socket in disguise, because the kernel's TCP has real timers. Its abstract name has the
//! trial's id and its port, so each trial has all ports to itself.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::event::PollFlags;
use rustix::fs::{OFlags, fcntl_getfl, fstat, stat};
use rustix::io::{Errno, Result};
use rustix::net::sockopt::socket_domain;
use rustix::net::{self, AddressFamily, Shutdown, SocketAddrAny, SocketAddrUnix};

use super::transfers::{self, Target};
use crate::kernel::procfs;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};
use crate::supervisor::waits::Wake;

const EPHEMERAL_PORTS: Range<u16> = 32_768..61_000;
const DNS_PORT: u16 = 53;
/// A full queue would make `connect` wait, so every listener gets the longest.
const BACKLOG: i32 = 4_096;
/// The C library asks these daemons about users and hosts, and then reads files.
const OPTIONAL_DAEMONS: [&str; 5] = ["/var/run/nscd", "/run/nscd", "/run/systemd", "/var/lib/sss", "/dev/log"];
const WAY_OUT: &str = "run that service as one of the programs, or run the trial in real time";

pub(in crate::supervisor) struct Network {
    /// What the abstract names of this trial begin with.
    prefix: Vec<u8>,
    /// The inodes of the sockets in disguise.
    disguised: BTreeSet<u64>,
    next_port: u16,
    /// The ports that have had a server.
    pub served: BTreeSet<u16>,
    /// The ports at which a connection was refused, and the first program that tried each.
    refused: BTreeMap<u16, String>,
    /// The Unix sockets that programs have bound.
    bound: BTreeSet<UnixName>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum UnixName {
    Abstract(Vec<u8>),
    File { device: u64, inode: u64 },
}

enum Address {
    Inet(SocketAddrV4),
    /// A path, or a zero byte and an abstract name.
    Unix(Vec<u8>),
    Other,
}

impl Network {
    pub fn new(id: &OsStr) -> Network {
        Network {
            prefix: [id.as_bytes(), b":"].concat(),
            disguised: BTreeSet::new(),
            next_port: EPHEMERAL_PORTS.start,
            served: BTreeSet::new(),
            refused: BTreeMap::new(),
            bound: BTreeSet::new(),
        }
    }

    pub fn claim(&mut self, port: u16) -> Vec<u8> {
        self.served.insert(port);
        self.name(port)
    }

    /// A warning for each port that was tried and never had a server. One that starts late is no reason for any.
    pub fn unserved(&self) -> Vec<String> {
        let unserved = self.refused.iter().filter(|(port, _)| !self.served.contains(port));
        unserved
            .map(|(port, program)| refusal(program, &format!("127.0.0.1:{port}")))
            .collect()
    }

    fn name(&self, port: u16) -> Vec<u8> {
        [&self.prefix[..], port.to_string().as_bytes()].concat()
    }

    fn address(&self, port: u16) -> Result<SocketAddrUnix> {
        SocketAddrUnix::new_abstract_name(&self.name(port))
    }

    /// The port in the address of a socket in disguise, or 0.
    fn port(&self, address: Option<SocketAddrAny>) -> u16 {
        let address = address.and_then(|address| SocketAddrUnix::try_from(address).ok());
        let digits = address
            .as_ref()
            .and_then(|address| address.abstract_name()?.strip_prefix(&self.prefix[..]));
        digits
            .and_then(|digits| str::from_utf8(digits).ok()?.parse().ok())
            .unwrap_or(0)
    }

    fn is_disguised(&self, socket: &OwnedFd) -> Result<bool> {
        Ok(self.disguised.contains(&fstat(socket)?.st_ino))
    }

    /// Gives a socket a port unless it has one, and returns its port.
    fn bind_ephemeral(&mut self, socket: &OwnedFd) -> Result<u16> {
        if let port @ 1.. = self.port(Some(net::getsockname(socket)?)) {
            return Ok(port);
        }
        for _ in EPHEMERAL_PORTS {
            let port = self.next_port;
            self.next_port = Some(port + 1)
                .filter(|next| *next < EPHEMERAL_PORTS.end)
                .unwrap_or(EPHEMERAL_PORTS.start);
            match net::bind(socket, &self.address(port)?) {
                Err(Errno::ADDRINUSE) => {}
                bound => return bound.map(|()| port),
            }
        }
        Err(Errno::ADDRNOTAVAIL)
    }
}

fn refusal(program: &str, destination: &str) -> String {
    format!("{program} was refused a connection to {destination}, which is outside the trial; {WAY_OUT}")
}

fn is_local(address: &SocketAddrV4) -> bool {
    address.ip().is_loopback() || address.ip().is_unspecified()
}

pub(super) fn socket(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    const TYPE_MASK: i32 = 0xf;
    let process = call.caller.process;
    match (call.int(0), call.int(1) & TYPE_MASK) {
        (libc::AF_UNIX | libc::AF_NETLINK, _) => Ok(Step::Pass),
        (libc::AF_INET, libc::SOCK_STREAM) => {
            let fd = supervisor.make(call, [libc::AF_UNIX as u64, call.args[1], 0, 0, 0, 0])?;
            let inode = fstat(supervisor.borrow(process, fd)?)?.st_ino;
            supervisor.network.disguised.insert(inode);
            Ok(Step::Return(fd))
        }
        // Programs use these to ask about interfaces. Shut down, one sends nothing, although the call reports an error.
        (libc::AF_INET, libc::SOCK_DGRAM) => {
            let fd = supervisor.make(call, call.args)?;
            let _ = net::shutdown(supervisor.borrow(process, fd)?, Shutdown::Both);
            Ok(Step::Return(fd))
        }
        _ => Err(Errno::AFNOSUPPORT),
    }
}

pub(super) fn bind(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let socket = supervisor.borrow(call.caller.process, call.args[0])?;
    match read_address(call, call.args[1], call.args[2])? {
        Address::Inet(address) if !is_local(&address) => Err(Errno::ADDRNOTAVAIL),
        // A datagram socket receives nothing, so it need not take a port of the host.
        Address::Inet(_) if !supervisor.network.is_disguised(&socket)? => Ok(Step::Return(0)),
        Address::Inet(address) if address.port() == 0 => {
            supervisor.network.bind_ephemeral(&socket).map(|_| Step::Return(0))
        }
        Address::Inet(address) => {
            net::bind(&socket, &supervisor.network.address(address.port())?).map(|()| Step::Return(0))
        }
        Address::Unix(name) => {
            supervisor.make(call, call.args)?;
            supervisor.network.bound.extend(unix_name(call, &name));
            Ok(Step::Return(0))
        }
        Address::Other => Ok(Step::Pass),
    }
}

pub(super) fn listen(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let socket = supervisor.borrow(call.caller.process, call.args[0])?;
    if supervisor.network.is_disguised(&socket)? {
        let port = supervisor.network.bind_ephemeral(&socket)?;
        supervisor.network.served.insert(port);
    }
    // The program makes this call itself, because clients get the caller's credentials from `SO_PEERCRED`.
    supervisor
        .make(call, call.args_with(1, BACKLOG as u64))
        .map(Step::Return)
}

pub(super) fn connect(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let socket = [supervisor.borrow(call.caller.process, call.args[0])?];
    let is_blocking = !fcntl_getfl(&socket[0])?.contains(OFlags::NONBLOCK);
    let Address::Inet(address) = read_address(call, call.args[1], call.args[2])? else {
        check_destination(supervisor, call, call.args[1], call.args[2])?;
        if supervisor.is_interrupted(call) {
            return Ok(Step::Pass);
        }
        return match transfers::without_blocking(&socket, || supervisor.make(call, call.args)) {
            Err(Errno::AGAIN) if is_blocking => transfers::retry(supervisor, call),
            _ => Ok(Step::Made),
        };
    };
    let is_tcp = supervisor.network.is_disguised(&socket[0])?;
    if !is_local(&address) || address.port() == DNS_PORT {
        return Err(refuse_outside(supervisor, call, address));
    }
    if !is_tcp {
        // The C library does this to sort addresses, so it is not worth a warning.
        return Err(Errno::NETUNREACH);
    }
    let network = &mut supervisor.network;
    network.bind_ephemeral(&socket[0])?;
    match transfers::without_blocking(&socket, || net::connect(&socket[0], &network.address(address.port())?)) {
        Ok(()) if is_blocking => Ok(Step::Return(0)),
        Ok(()) => Err(Errno::INPROGRESS),
        Err(Errno::AGAIN) => {
            transfers::wait_to_retry(supervisor, call);
            Ok(if supervisor.is_interrupted(call) {
                Err(Errno::INTR)?
            } else {
                Step::Wait
            })
        }
        Err(Errno::CONNREFUSED) => {
            let program = &supervisor.programs[call.caller.program.0].name;
            network.refused.entry(address.port()).or_insert_with(|| program.clone());
            Err(Errno::CONNREFUSED)
        }
        Err(error) => Err(error),
    }
}

fn refuse_outside(supervisor: &mut Supervisor, call: &Call, address: SocketAddrV4) -> Errno {
    let program = &supervisor.programs[call.caller.program.0].name;
    supervisor.warn(match address.port() {
        DNS_PORT => format!("{program} looked up a host name, but the trial has only `localhost`; {WAY_OUT}"),
        _ => refusal(program, &address.to_string()),
    });
    Errno::CONNREFUSED
}

/// Refuses a destination outside the trial. Returns true if the call has none at all.
fn check_destination(supervisor: &mut Supervisor, call: &Call, address: u64, length: u64) -> Result<bool> {
    if address == 0 || length as u32 == 0 {
        return Ok(true);
    }
    match read_address(call, address, length)? {
        Address::Inet(address) => Err(refuse_outside(supervisor, call, address)),
        Address::Unix(name) if unix_name(call, &name).is_some_and(|name| !supervisor.network.bound.contains(&name)) => {
            let shown = String::from_utf8_lossy(&name).replace('\0', "@");
            if !OPTIONAL_DAEMONS.iter().any(|daemon| shown.starts_with(daemon)) {
                supervisor.warn(refusal(&supervisor.programs[call.caller.program.0].name, &shown));
            }
            Err(Errno::CONNREFUSED)
        }
        Address::Unix(_) | Address::Other => Ok(false),
    }
}

pub(super) fn accept(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    if let Target::Blocking = transfers::classify(supervisor, call, PollFlags::IN)? {
        match supervisor.wake_reason(call) {
            None => return Ok(Step::Wait),
            Some(Wake::TimedOut) => return Err(Errno::AGAIN),
            // The kernel may also find a connection.
            Some(Wake::Interrupted | Wake::Ready) => {}
        }
    }
    let process = call.caller.process;
    if !supervisor
        .network
        .is_disguised(&supervisor.borrow(process, call.args[0])?)?
    {
        return Ok(Step::Pass);
    }
    // The kernel would overwrite the length of the caller's buffer.
    let room = (call.args[1] != 0)
        .then(|| call.tracee().read_u32(call.args[2]))
        .transpose()?;
    let Ok(fd) = supervisor.make(call, call.args) else {
        return Ok(Step::Made);
    };
    let socket = supervisor.borrow(process, fd)?;
    supervisor.network.disguised.insert(fstat(&socket)?.st_ino);
    if let Some(room) = room {
        write_address(call, room, supervisor.network.port(net::getpeername(&socket)?))?;
    }
    Ok(Step::Made)
}

/// `getsockname` and `getpeername`.
pub(super) fn name(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let socket = supervisor.borrow(call.caller.process, call.args[0])?;
    if !supervisor.network.is_disguised(&socket)? {
        return Ok(Step::Pass);
    }
    let address = match call.number {
        libc::SYS_getpeername => net::getpeername(&socket)?,
        _ => Some(net::getsockname(&socket)?),
    };
    write_address(
        call,
        call.tracee().read_u32(call.args[2])?,
        supervisor.network.port(address),
    )?;
    Ok(Step::Return(0))
}

/// The options of IP and TCP are accepted, have no effect, and read as 0.
pub(super) fn option(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let value = match (call.int(1), call.int(2)) {
        (libc::SOL_SOCKET, libc::SO_DOMAIN) => libc::AF_INET,
        (libc::SOL_SOCKET, libc::SO_PROTOCOL) => libc::IPPROTO_TCP,
        (libc::SOL_SOCKET, libc::SO_REUSEPORT) => 0,
        (libc::SOL_SOCKET, _) => return Ok(Step::Pass),
        _ => 0,
    };
    let socket = supervisor.borrow(call.caller.process, call.args[0])?;
    if socket_domain(&socket)? != AddressFamily::UNIX || !supervisor.network.is_disguised(&socket)? {
        return Ok(Step::Pass);
    }
    if call.number == libc::SYS_getsockopt {
        let mut bytes = value.to_le_bytes().to_vec();
        bytes.resize(call.tracee().read_u32(call.args[4])?.min(256) as usize, 0);
        call.tracee().write(call.args[3], &bytes)?;
    }
    Ok(Step::Return(0))
}

fn read_address(call: &Call, address: u64, length: u64) -> Result<Address> {
    let bytes = call.tracee().read(
        address,
        (length as u32 as usize).min(size_of::<libc::sockaddr_storage>()),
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

/// Writes an address on loopback to the second and third arguments, of which the second has `room` bytes.
fn write_address(call: &Call, room: u32, port: u16) -> Result<()> {
    let family = (libc::AF_INET as u16).to_le_bytes();
    let bytes = [&family[..], &port.to_be_bytes(), &Ipv4Addr::LOCALHOST.octets(), &[0; 8]].concat();
    call.tracee()
        .write(call.args[1], &bytes[..bytes.len().min(room as usize)])?;
    call.tracee().write(call.args[2], &(bytes.len() as u32).to_le_bytes())
}

/// `None` for a path at which there is nothing.
fn unix_name(call: &Call, name: &[u8]) -> Option<UnixName> {
    if name.first() == Some(&0) {
        return Some(UnixName::Abstract(name.to_vec()));
    }
    let path = procfs::absolute(call.tracee(), libc::AT_FDCWD, Path::new(OsStr::from_bytes(name)))?;
    let file = stat(procfs::from_outside(call.tracee(), &path)).ok()?;
    Some(UnixName::File {
        device: file.st_dev,
        inode: file.st_ino,
    })
}

/// `sendto` and `sendmsg`. Without a destination and control messages, they are plain writes.
pub(super) fn send(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let (is_plain, flags) = if call.number == libc::SYS_sendto {
        let is_plain = check_destination(supervisor, call, call.args[4], call.args[5])?;
        (is_plain, call.int(3))
    } else {
        (check_message(supervisor, call, call.args[1])?, call.int(2))
    };
    match is_plain {
        _ if flags & libc::MSG_DONTWAIT != 0 => Ok(Step::Pass),
        true => transfers::write(supervisor, call),
        false => transfers::bulk(supervisor, call),
    }
}

/// `sendmmsg`. One destination outside the trial fails the whole call.
pub(super) fn send_many(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let count = (call.args[2] as u32).min(libc::UIO_MAXIOV as u32);
    for index in 0..u64::from(count) {
        let header = call.args[1].wrapping_add(index * size_of::<libc::mmsghdr>() as u64);
        check_message(supervisor, call, header)?;
    }
    transfers::bulk(supervisor, call)
}

/// Checks the destination of the `msghdr` at `header`, and returns whether it has neither one nor control messages.
fn check_message(supervisor: &mut Supervisor, call: &Call, header: u64) -> Result<bool> {
    let [name, name_length, _, _, _, control_length] = call.tracee().read_words(header)?;
    Ok(check_destination(supervisor, call, name, name_length)? && control_length == 0)
}
