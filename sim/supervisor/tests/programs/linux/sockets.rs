//! IPv6, and name lookups over UDP.

use std::io::{self, ErrorKind, IoSlice, IoSliceMut, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::time::Duration;

use rustix::net::{self, AddressFamily, MMsgHdr, RecvFlags, SendFlags, SocketAddrAny, SocketType, sockopt};

const QUERY: &[u8] = b"\0\x07\x01\0\0\x01\0\0\0\0\0\0\x09localhost\0\0\x01\0\x01";

/// Connects, and returns the client's IP address as the server sees it.
fn greet(listener: &TcpListener, address: &str) -> String {
    let client = TcpStream::connect(address).unwrap();
    assert_eq!(client.peer_addr().unwrap().to_string(), address);
    let (mut server, peer) = listener.accept().unwrap();
    assert_eq!(server.peer_addr().unwrap(), peer);
    server.write_all(b"hello").unwrap();
    drop(server);
    assert_eq!(io::read_to_string(client).unwrap(), "hello");
    peer.ip().to_string()
}

pub fn a_dual_stack_listener_accepts_both_versions() {
    let listener = TcpListener::bind("[::]:80").unwrap();
    assert_eq!(listener.local_addr().unwrap().to_string(), "[::]:80");
    assert_eq!(sockopt::socket_domain(&listener), Ok(AddressFamily::INET6));
    assert_eq!(sockopt::ipv6_v6only(&listener), Ok(false));
    assert_eq!(greet(&listener, "127.0.0.1:80"), "::ffff:127.0.0.1");
    assert_eq!(greet(&listener, "[::ffff:127.0.0.1]:80"), "::ffff:127.0.0.1");
    assert_eq!(greet(&listener, "[::1]:80"), "::1");
    assert_eq!(
        TcpListener::bind("0.0.0.0:80").unwrap_err().kind(),
        ErrorKind::AddrInUse
    );
}

pub fn an_ipv6_only_listener_leaves_ipv4_to_another() {
    let error = |address| TcpStream::connect(address).unwrap_err().kind();
    let ipv6 = TcpListener::from(net::socket(AddressFamily::INET6, SocketType::STREAM, None).unwrap());
    sockopt::set_ipv6_v6only(&ipv6, true).unwrap();
    net::bind(&ipv6, &"[::]:80".parse::<SocketAddr>().unwrap()).unwrap();
    net::listen(&ipv6, 1).unwrap();
    assert_eq!(error("127.0.0.1:80"), ErrorKind::ConnectionRefused);

    let ipv4 = TcpListener::bind("0.0.0.0:80").unwrap();
    for _ in 0..2 {
        assert_eq!(greet(&ipv4, "127.0.0.1:80"), "127.0.0.1");
        assert_eq!(greet(&ipv4, "[::ffff:127.0.0.1]:80"), "127.0.0.1");
        assert_eq!(greet(&ipv6, "[::1]:80"), "::1");
    }
    drop(ipv6);
    assert_eq!(error("[::1]:80"), ErrorKind::ConnectionRefused);
    assert_eq!(TcpListener::bind("[::]:80").unwrap_err().kind(), ErrorKind::AddrInUse);
}

pub fn every_way_to_send_reaches_the_name_server() {
    for (local, server) in [
        ("127.0.0.1:0", "127.0.0.53:53"),
        ("127.0.0.1:0", "127.0.0.11:53"),
        ("[::]:0", "[::ffff:127.0.0.11]:53"),
    ] {
        let server: SocketAddr = server.parse().unwrap();
        let address = SocketAddrAny::from(server);
        let socket = UdpSocket::bind(local).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        let slices = [IoSlice::new(QUERY)];
        let mut control = Default::default();
        let flags = SendFlags::empty();
        socket.send_to(QUERY, server).unwrap();
        net::sendmsg_addr(&socket, &server, &slices, &mut control, flags).unwrap();
        net::sendmmsg(
            &socket,
            &mut [MMsgHdr::new_with_addr(&address, &slices, &mut control)],
            flags,
        )
        .unwrap();
        socket.connect(server).unwrap();
        assert_eq!(socket.peer_addr().unwrap(), server);
        rustix::io::write(&socket, QUERY).unwrap();
        net::send(&socket, QUERY, SendFlags::DONTWAIT).unwrap();
        net::sendmmsg(&socket, &mut [MMsgHdr::new(&slices, &mut control)], flags).unwrap();

        let mut response = [0; 512];
        for _ in 0..4 {
            let (size, sender) = socket.recv_from(&mut response).unwrap();
            assert_eq!((&response[size - 4..size], sender), (&[127, 0, 0, 1][..], server));
        }
        assert_eq!(rustix::io::read(&socket, &mut response), Ok(QUERY.len() + 16));
        let message = net::recvmsg(
            &socket,
            &mut [IoSliceMut::new(&mut response)],
            &mut Default::default(),
            RecvFlags::DONTWAIT,
        );
        assert_eq!(message.unwrap().address, Some(address));
        assert_eq!(socket.recv(&mut response).unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}

pub fn a_udp_socket_tells_the_address_of_an_interface() {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut request = [0; size_of::<libc::ifreq>()];
    request[..2].copy_from_slice(b"lo");
    for kind in [libc::SIOCGIFFLAGS, libc::SIOCGIFADDR] {
        assert_eq!(
            unsafe { libc::ioctl(socket.as_raw_fd(), kind as _, &raw mut request) },
            0
        );
    }
    assert_eq!(request[20..24], [127, 0, 0, 1]);
}
