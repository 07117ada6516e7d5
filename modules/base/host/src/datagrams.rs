//! The UDP sockets of a node. Each socket is bound to one local address and never shares its port. Binding fails if the
//! port is in use, so a running program never loses datagrams to one of these sockets.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{setsockopt, sockopt};

use super::Node;

/// Size of the receive buffer. It is large enough to hold the datagrams of a large cluster until a busy node reads
/// them.
const RECEIVE_BUFFER_SIZE: usize = 4 << 20;

/// A non-blocking UDP socket on any host.
pub type Socket = Box<dyn UdpSocket>;

/// The operations of a non-blocking UDP socket.
pub trait UdpSocket: Send + Sync {
    /// Connects the socket to one peer. It then receives datagrams only from that peer, and reports when the peer
    /// refuses one.
    fn connect(&self, peer: SocketAddr) -> io::Result<()>;
    /// Returns the path MTU to the peer, as known to the kernel. Works only for IPv4.
    fn path_mtu(&self) -> Option<u32>;
    /// Sends a datagram to the connected peer.
    fn send(&self, bytes: &[u8]) -> io::Result<()>;
    /// Sends a datagram to the given address.
    fn send_to(&self, bytes: &[u8], destination: SocketAddr) -> io::Result<()>;
    /// Receives the next pending datagram, if any, and returns its length and sender.
    fn receive(&self, buffer: &mut [u8]) -> io::Result<Option<(usize, SocketAddr)>>;
    /// Returns the file descriptor, if the socket is a real one.
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

pub(super) struct RealSocket {
    inner: std::net::UdpSocket,
}

/// Binds to a local address. Neither `SO_REUSEADDR` nor `SO_REUSEPORT` is set, because either could divert datagrams
/// from a program that already uses the port.
pub(super) fn bind(address: SocketAddr) -> io::Result<RealSocket> {
    let inner = std::net::UdpSocket::bind(address)?;
    inner.set_nonblocking(true)?;
    // Exceeding the system limit requires a capability that root may lack in a restricted environment. In that case the
    // buffer keeps its default size.
    let _ = setsockopt(&inner, sockopt::RcvBufForce, &RECEIVE_BUFFER_SIZE);
    if address.is_ipv6() {
        // Reject datagrams larger than the path MTU instead of fragmenting them. No such option is available here for
        // IPv4, so callers send nothing larger than `path_mtu`. Packets within that size are sent with DF set (ip(7),
        // IP_PMTUDISC_WANT).
        setsockopt(&inner, sockopt::Ipv6DontFrag, &true)?;
    }
    Ok(RealSocket { inner })
}

impl UdpSocket for RealSocket {
    fn connect(&self, peer: SocketAddr) -> io::Result<()> {
        self.inner.connect(peer)
    }

    fn path_mtu(&self) -> Option<u32> {
        let mtu = nix::sys::socket::getsockopt(&self.inner, sockopt::IpMtu).ok()?;
        u32::try_from(mtu).ok()
    }

    fn send(&self, bytes: &[u8]) -> io::Result<()> {
        self.inner.send(bytes).map(drop)
    }

    fn send_to(&self, bytes: &[u8], destination: SocketAddr) -> io::Result<()> {
        self.inner.send_to(bytes, destination).map(drop)
    }

    fn receive(&self, buffer: &mut [u8]) -> io::Result<Option<(usize, SocketAddr)>> {
        match self.inner.recv_from(buffer) {
            Ok(received) => Ok(Some(received)),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        Some(self.inner.as_fd())
    }
}

pub(super) fn poll_sockets(sockets: &[Socket], timeout: Duration) {
    let descriptors = sockets.iter().filter_map(|socket| socket.descriptor());
    let mut poll_fds: Vec<PollFd<'_>> = descriptors.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
    // Round up to a whole millisecond, to avoid busy-waiting for the remaining fraction.
    let millis = (timeout + Duration::from_micros(999)).as_millis().min(60_000) as u16;
    let _ = poll(&mut poll_fds, PollTimeout::from(millis));
}

impl Node {
    /// Binds a UDP socket to an address of this node.
    pub fn bind(&self, address: SocketAddr) -> io::Result<Socket> {
        self.host.bind(address)
    }

    /// Waits until one of the sockets is readable or `timeout` has elapsed. A signal may end the wait early.
    pub fn wait_for_datagram(&self, sockets: &[Socket], timeout: Duration) {
        self.host.wait_for_datagram(sockets, timeout);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_never_shared() {
        let socket = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let error = bind(socket.inner.local_addr().unwrap()).map(drop).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::AddrInUse);
        assert!(!nix::sys::socket::getsockopt(&socket.inner, sockopt::ReuseAddr).unwrap());
        assert!(!nix::sys::socket::getsockopt(&socket.inner, sockopt::ReusePort).unwrap());
    }

    #[test]
    fn waits_for_a_datagram_and_reports_a_refused_one() {
        let node = Node::real();
        let [client, server] = [(); 2].map(|()| bind("127.0.0.1:0".parse().unwrap()).unwrap());
        let (receiver, sender) = (server.inner.local_addr().unwrap(), client.inner.local_addr().unwrap());
        client.connect(receiver).unwrap();
        assert!(client.path_mtu().unwrap() > 1280);
        client.send(b"ask").unwrap();
        let sockets: [Socket; 1] = [Box::new(server)];
        node.wait_for_datagram(&sockets, Duration::from_secs(60));
        let mut buffer = [0; 16];
        assert_eq!(sockets[0].receive(&mut buffer).unwrap(), Some((3, sender)));
        assert_eq!(sockets[0].receive(&mut buffer).unwrap(), None);
        // Closing the socket would not be enough, because a process just forked by another test may still hold it.
        sockets[0].connect(receiver).unwrap();
        client.send(b"ask").unwrap();
        let sockets: [Socket; 1] = [Box::new(client)];
        node.wait_for_datagram(&sockets, Duration::from_secs(60));
        assert_eq!(sockets[0].receive(&mut buffer).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    }
}
