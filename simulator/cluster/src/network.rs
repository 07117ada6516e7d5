//! The network between the nodes: TCP connections, UDP datagrams, and HTTPS requests to the API.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::mpsc;
use std::time::{Duration, UNIX_EPOCH};

use host::https::{Exchange, HttpsError, Purpose, Reply};
use host::{Host, Socket, UdpSocket};
use nix::errno::Errno;

use crate::api;
use crate::node::tree::error;
use crate::process::Process;
use crate::programs::certificates;
use crate::world::{SocketState, World};

pub const ROUND_TRIP: Duration = Duration::from_micros(200);
const EPHEMERAL_PORTS: std::ops::Range<u16> = 40_000..50_000;

impl World {
    /// A pveproxy worker that cannot load the certificate exits, and the worker that replaces it tries again.
    fn retry_certificate(&mut self, node: usize) {
        if self.nodes[node].served_certificate.is_none()
            && self.unit_state(node, "pveproxy.service") == "active"
        {
            let [pem, key] =
                ["pem", "key"].map(|suffix| self.text(node, &format!("/etc/pve/local/pve-ssl.{suffix}")));
            self.nodes[node].served_certificate =
                pem.filter(|pem| key.is_some_and(|key| certificates::matches_key(pem, &key)));
        }
    }
}

/// Opens a TCP connection, and returns the node that accepted it.
pub fn connect(process: &Process, address: SocketAddr, timeout: Duration) -> io::Result<usize> {
    let source = process.node;
    let target = process.enter()?.node_at(address.ip()).or(address.ip().is_loopback().then_some(source));
    let is_reachable = process
        .wait_for(timeout, move |world| target.is_some_and(|target| world.can_reach(source, target)))?;
    let Some(target) = target.filter(|_| is_reachable) else { return error(Errno::ETIMEDOUT) };
    let mut world = process.enter()?;
    if address.port() == 8006 {
        world.retry_certificate(target);
    }
    let machine = &world.nodes[target];
    let is_listening = match address.port() {
        22 => machine.has_booted,
        8006 => machine.served_certificate.is_some(),
        _ => false,
    };
    if is_listening { Ok(target) } else { error(Errno::ECONNREFUSED) }
}

/// Runs `work` in a new process on a node that has accepted a connection, and returns its result. A client whose
/// server has become unreachable notices that only after `patience`.
pub fn serve<T: Send + 'static>(
    client: &Process,
    server: usize,
    name: &str,
    timeout: Duration,
    patience: Duration,
    work: impl FnOnce(&Process) -> T + Send + 'static,
) -> io::Result<T> {
    let (source, deadline) = (client.node, client.monotonic().saturating_add(timeout));
    let (sender, receiver) = mpsc::channel();
    // The receiver is gone if the client has given up.
    let pid = Process::spawn(&client.simulation, server, name, move |process| _ = sender.send(work(process)));
    let is_connected = move |world: &World| world.can_reach(source, server);
    let has_ended = move |world: &World| !world.processes.contains_key(&pid);
    let remaining = || deadline.saturating_sub(client.monotonic());
    while !remaining().is_zero() {
        client.wait_for(remaining(), move |world| has_ended(world) || !is_connected(world))?;
        if !client.wait_for(patience.min(remaining()), is_connected)? {
            return error(if remaining().is_zero() { Errno::ETIMEDOUT } else { Errno::ECONNABORTED });
        } else if has_ended(&*client.enter()?) {
            return receiver.try_recv().or(error(Errno::ECONNRESET));
        }
    }
    error(Errno::ETIMEDOUT)
}

pub fn https(process: &Process, exchange: &Exchange) -> Result<Reply, HttpsError> {
    let Exchange { address, timeout, .. } = *exchange;
    let unreachable = |error: io::Error| HttpsError::Unreachable { address, reason: error.to_string() };
    let target = connect(process, address, timeout).map_err(unreachable)?;
    let served = process.enter().map_err(unreachable)?.nodes[target].served_certificate.clone();
    let certificate = served.as_deref().and_then(certificates::fingerprint);
    let certificate =
        certificate.ok_or_else(|| HttpsError::Tls { address, reason: "no usable certificate".to_owned() })?;
    let (status, body) = match &exchange.purpose {
        Purpose::Request { pin, .. } if *pin != certificate => {
            return Err(HttpsError::CertificateMismatch { address, presented: certificate, pinned: *pin });
        }
        Purpose::Request { request, .. } => {
            let call = api::Call::new(request);
            let response = serve(process, target, api::WORKER_PROCESS, timeout, timeout, move |worker| {
                call.respond(worker)
            });
            let (code, reason, body) =
                response.map_err(|error| HttpsError::Protocol { address, reason: error.to_string() })?;
            (Some((code, reason)), body)
        }
        _ => (None, String::new()),
    };
    let seconds = process.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let date = time::OffsetDateTime::from_unix_timestamp(seconds as i64).ok();
    let date = date.and_then(|date| date.format(&time::format_description::well_known::Rfc2822).ok());
    Ok(Reply { certificate, status, date: date.map(|date| date.replace("+0000", "GMT")), body })
}

pub fn bind(process: &Process, mut address: SocketAddr) -> io::Result<Socket> {
    let mut world = process.enter()?;
    if world.node_at(address.ip()) != Some(process.node) {
        return error(Errno::EADDRNOTAVAIL);
    }
    if address.port() == 0 {
        let mut ports =
            EPHEMERAL_PORTS.filter(|port| !world.sockets.contains_key(&SocketAddr::new(address.ip(), *port)));
        address.set_port(ports.next().ok_or(Errno::EADDRINUSE)?);
    }
    let mut links = world.corosync(process.node).into_iter().flat_map(|corosync| &corosync.own.links);
    let is_corosync_port =
        links.any(|(number, ip)| SocketAddr::new(*ip, 5405 + u16::from(*number)) == address);
    if is_corosync_port || world.sockets.contains_key(&address) {
        return error(Errno::EADDRINUSE);
    }
    world.sockets.insert(address, SocketState { pid: process.pid, peer: None, received: VecDeque::new() });
    Ok(Box::new(BoundSocket { process: process.clone(), address }))
}

struct BoundSocket {
    process: Process,
    address: SocketAddr,
}

impl UdpSocket for BoundSocket {
    fn connect(&self, peer: SocketAddr) -> io::Result<()> {
        self.process.enter()?.sockets.get_mut(&self.address).ok_or(Errno::EBADF)?.peer = Some(peer);
        Ok(())
    }

    fn path_mtu(&self) -> Option<u32> {
        Some(1500)
    }

    fn send(&self, bytes: &[u8]) -> io::Result<()> {
        let peer = self.process.enter()?.sockets.get(&self.address).and_then(|socket| socket.peer);
        self.send_to(bytes, peer.ok_or(Errno::ENOTCONN)?)
    }

    fn send_to(&self, bytes: &[u8], destination: SocketAddr) -> io::Result<()> {
        let mut world = self.process.enter()?;
        let is_reachable =
            world.node_at(destination.ip()).is_some_and(|target| world.can_reach(self.process.node, target));
        if let Some(socket) = world.sockets.get_mut(&destination).filter(|_| is_reachable) {
            socket.received.push_back((bytes.to_vec(), self.address));
        }
        Ok(())
    }

    fn receive(&self, buffer: &mut [u8]) -> io::Result<Option<(usize, SocketAddr)>> {
        let datagram = self
            .process
            .enter()?
            .sockets
            .get_mut(&self.address)
            .and_then(|socket| socket.received.pop_front());
        Ok(datagram.map(|(bytes, sender)| {
            let length = bytes.len().min(buffer.len());
            buffer[..length].copy_from_slice(&bytes[..length]);
            (length, sender)
        }))
    }
}

impl Drop for BoundSocket {
    fn drop(&mut self) {
        let is_other = |address: &SocketAddr, socket: &mut SocketState| {
            *address != self.address || socket.pid != self.process.pid
        };
        self.process.simulation.world().sockets.retain(is_other);
    }
}
