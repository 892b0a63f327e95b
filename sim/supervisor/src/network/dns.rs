//! Responds to DNS queries (RFC 1035). The trial's own names are in `/etc/hosts`, so queries are mostly for other
//! names.

use std::net::{Ipv4Addr, SocketAddr};

pub const PORT: u16 = 53;
/// The name server in `/etc/resolv.conf`, and Docker's name server, which proxy configurations often hard-code.
const SERVERS: [Ipv4Addr; 2] = [Ipv4Addr::new(127, 0, 0, 53), Ipv4Addr::new(127, 0, 0, 11)];
/// The text of `/etc/resolv.conf`. `use-vc` selects TCP, though not for musl. Without `ndots:0`, musl before 1.2.4
/// appends the search domain to short names, and sends a malformed query.
pub const CONFIGURATION: &str = "nameserver 127.0.0.53\nsearch .\noptions use-vc ndots:0\n";

const HEADER_SIZE: usize = 12;
const TYPE_A: [u8; 2] = [0, 1];
const NO_SUCH_NAME: u8 = 3;

pub fn is_server(address: SocketAddr) -> bool {
    address.port() == PORT && SERVERS.iter().any(|server| *server == address.ip())
}

/// Handles the first query in a TCP stream, once it is complete. Returns the number of bytes consumed and the response.
pub fn respond_over_tcp(bytes: &[u8], resolve: impl FnOnce(&str) -> Option<Ipv4Addr>) -> Option<(usize, Vec<u8>)> {
    let (size, rest) = bytes.split_first_chunk()?;
    let query = rest.get(..usize::from(u16::from_be_bytes(*size)))?;
    let response = respond(query, resolve)?;
    let size = u16::try_from(response.len()).ok()?.to_be_bytes();
    Some((2 + query.len(), [&size, &response[..]].concat()))
}

/// Builds the response to a query. `None` if the query is malformed.
pub fn respond(query: &[u8], resolve: impl FnOnce(&str) -> Option<Ipv4Addr>) -> Option<Vec<u8>> {
    let mut labels = Vec::new();
    let mut position = HEADER_SIZE;
    while let length @ 1.. = usize::from(*query.get(position)?) {
        labels.push(String::from_utf8_lossy(query.get(position + 1..position + 1 + length)?));
        position += 1 + length;
    }
    // The name's terminator is followed by the type and the class.
    let question = query.get(HEADER_SIZE..position + 5)?;
    let is_address_query = query[position + 1..].starts_with(&TYPE_A);
    let found = is_address_query.then(|| resolve(&labels.join("."))).flatten();
    let code = if is_address_query && found.is_none() {
        NO_SUCH_NAME
    } else {
        0
    };
    let header = [
        query[0],
        query[1],
        0x85,
        0x80 | code,
        0,
        1,
        0,
        found.is_some().into(),
        0,
        0,
        0,
        0,
    ];
    let mut response = [&header, question].concat();
    if let Some(ip) = found {
        // A pointer to the question's name, type A, class IN, a TTL of 60 s, and the length of the address.
        response.extend([0xc0, HEADER_SIZE as u8, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4]);
        response.extend(ip.octets());
    }
    Some(response)
}
