//! Socket addresses in a program's memory.

use core::mem::offset_of;
use std::net::{Ipv6Addr, SocketAddr};

use rustix::io::{Errno, Result};

use crate::kernel::pointer::Ptr;
use crate::supervisor::call::Call;

pub(super) enum Address {
    /// An IPv4-mapped IPv6 address is stored as plain IPv4.
    Inet(SocketAddr),
    /// A path, or a zero byte and an abstract name.
    Unix(Vec<u8>),
    Other,
}

pub(super) fn read_address(call: &Call, name: Ptr<u8>, length: u32) -> Result<Address> {
    let bytes = name.read_many(
        call.tracee(),
        (length as usize).min(size_of::<libc::sockaddr_storage>()),
    )?;
    let (family, rest) = bytes.split_first_chunk().ok_or(Errno::INVAL)?;
    Ok(match (i32::from(u16::from_le_bytes(*family)), rest) {
        (libc::AF_INET, &[high, low, a, b, c, d, ..]) => {
            Address::Inet(([a, b, c, d], u16::from_be_bytes([high, low])).into())
        }
        (libc::AF_INET6, &[high, low, _, _, _, _, ref octets @ ..]) => {
            let ip = Ipv6Addr::from(*octets.first_chunk::<16>().ok_or(Errno::INVAL)?);
            Address::Inet(SocketAddr::new(ip.to_canonical(), u16::from_be_bytes([high, low])))
        }
        (libc::AF_UNIX, [0, ..]) => Address::Unix(rest.to_vec()),
        (libc::AF_UNIX, [_, ..]) => Address::Unix(rest.iter().copied().take_while(|byte| *byte != 0).collect()),
        _ => Address::Other,
    })
}

/// The buffer in which a call returns an address. Create it before the kernel executes the call, which overwrites the
/// length.
pub(super) struct AddressBuffer {
    name: Ptr<u8>,
    length: Ptr<u32>,
    capacity: usize,
}

impl AddressBuffer {
    pub fn new(call: &Call, name: Ptr<u8>, length: Ptr<u32>) -> Result<AddressBuffer> {
        let capacity = if name.is_null() {
            0
        } else {
            length.read(call.tracee())? as usize
        };
        Ok(AddressBuffer { name, length, capacity })
    }

    /// Writes the address, truncated to the buffer's capacity.
    pub fn write(&self, call: &Call, address: Option<SocketAddr>) -> Result<()> {
        if self.name.is_null() {
            return Ok(());
        }
        let bytes = address.map(encode).unwrap_or_default();
        self.name
            .write_many(call.tracee(), &bytes[..bytes.len().min(self.capacity)])?;
        self.length.write(call.tracee(), &(bytes.len() as u32))
    }
}

pub(super) fn name_length(message: Ptr<libc::msghdr>) -> Ptr<u32> {
    message.cast::<u8>().at(offset_of!(libc::msghdr, msg_namelen)).cast()
}

fn encode(address: SocketAddr) -> Vec<u8> {
    let (family, rest) = match address {
        SocketAddr::V4(address) => (libc::AF_INET, [&address.ip().octets()[..], &[0; 8]].concat()),
        SocketAddr::V6(address) => (libc::AF_INET6, [&[0; 4][..], &address.ip().octets(), &[0; 4]].concat()),
    };
    [&(family as u16).to_le_bytes()[..], &address.port().to_be_bytes(), &rest].concat()
}
