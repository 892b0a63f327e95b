//! The rows of `/proc/net/tcp` and `tcp6`, which `netstat` and health checks read.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use super::{Network, State};

impl Network {
    /// Formats the table. The kernel's inode numbers differ between runs, so each row shows a number derived from its
    /// position instead.
    pub fn tcp_table(&self, inodes: &BTreeSet<u64>, is_ipv6: bool) -> String {
        let mut rows = Vec::new();
        for socket in inodes.iter().filter_map(|inode| self.sockets.get(inode)) {
            let state = match socket.state {
                State::Closed => continue,
                State::Established | State::Connected => "01",
                State::Connecting => "02",
                State::Listening => "0A",
            };
            if !socket.is_udp && socket.is_ipv6 == is_ipv6 {
                rows.push(format!(
                    "{} {} {state}",
                    hex(socket.shown(socket.local)),
                    hex(socket.shown(socket.peer))
                ));
            }
        }
        rows.sort();
        let mut table = String::new();
        for (index, row) in rows.iter().enumerate() {
            table += &format!(
                "{index:4}: {row} 00000000:00000000 00:00000000 00000000     0        0 {} 1 0000000000000000 \
                 100 0 0 10 0\n",
                index + 1
            );
        }
        table
    }
}

fn hex(address: SocketAddr) -> String {
    let octets = match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let words = octets
        .as_chunks()
        .0
        .iter()
        .map(|word| format!("{:08X}", u32::from_ne_bytes(*word)));
    format!("{}:{:04X}", String::from_iter(words), address.port())
}
