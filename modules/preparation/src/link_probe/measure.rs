//! Probes all other nodes on all links concurrently, and diagnoses the paths on which no reply arrives.

use std::io::{Error, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crypto_box::aead::OsRng;
use crypto_box::aead::rand_core::RngCore;
use formats::facts::{Address, Link};
use formats::network::addresses_equal;
use host::threads::NETWORK_CONCURRENCY;
use host::{Cmd, Deadline, Node, Socket};
use serde_json::Value;
use tools::{cfgtool, network};

use super::prober::{Prober, DueProbe};
use super::datagram::{Datagram, Key, Kind};
use super::responder::MAX_DATAGRAM_SIZE;
use super::{CorosyncLink, Endpoint, Limits, Listener, Path, Row, SilenceReason, parse_address};

/// Timeout for each external command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// The SSH port. Every node runs sshd, so a host that accepts or refuses a connection on this port is up.
const SSH_PORT: u16 = 22;
/// Timeout for the test connection to the SSH port.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(700);

/// The parameters of a measurement.
pub struct Request {
    /// This node's name.
    pub own: String,
    /// The responders of all nodes, including this one.
    pub listeners: Vec<Listener>,
    /// The shared key for this run.
    pub key: Key,
    /// Number of probes to send to each node on each link.
    pub count: u32,
    /// The latency and loss thresholds.
    pub limits: Limits,
}

/// A path that is being measured. `prober` is `None` if no probe can be sent.
struct Measurement {
    prober: Option<Prober>,
    endpoint: Endpoint,
    to: String,
    address: IpAddr,
    silence: Option<SilenceReason>,
}

/// Measures the paths from this node to all other nodes.
pub fn measure(node: &Node, request: &Request, deadline: Deadline) -> anyhow::Result<Row> {
    let own = request.listeners.iter().find(|listener| listener.node == request.own);
    let Some(own) = own else {
        anyhow::bail!("there is no listener for node {:?}: run state=listening on every node first", request.own);
    };
    let addresses = network::addresses(node, COMMAND_TIMEOUT)?;
    let (mut measurements, mut sockets) = (Vec::new(), Vec::new());
    for listener in request.listeners.iter().filter(|listener| listener.node != request.own) {
        for endpoint in &listener.links {
            let Some(local) = own.links.iter().find(|local| local.number == endpoint.number) else { continue };
            let address = parse_address(&endpoint.address)?;
            let mut measurement =
                Measurement { prober: None, endpoint: endpoint.clone(), to: listener.node.clone(), address, silence: None };
            match connect(node, parse_address(&local.address)?, SocketAddr::new(address, endpoint.port)) {
                Ok(socket) => {
                    measurement.prober = Some(measurement.prober(node, request, local, &addresses));
                    sockets.push(socket);
                }
                Err(error) => measurement.silence = silence_reason(&error).or(Some(SilenceReason::NoRoute)),
            }
            measurements.push(measurement);
        }
    }
    exchange_probes(node, &request.key, &mut measurements, &sockets, deadline);
    diagnose_silent_paths(node, &mut measurements);
    let is_beside = own.links.iter().any(|endpoint| endpoint.is_beside);
    let corosync = if is_beside { cfgtool::query(node, COMMAND_TIMEOUT)? } else { None };
    Ok(Row {
        node: request.own.clone(),
        paths: measurements.into_iter().map(|measurement| measurement.into_path(request.limits)).collect(),
        corosync: corosync.map(|status| status.links.iter().map(corosync_link).collect()),
    })
}

fn corosync_link(link: &Link) -> CorosyncLink {
    let connected = link.peers.iter().filter(|peer| peer.connected).count();
    CorosyncLink { link: link.number, connected: connected as u32, nodes: link.peers.len() as u32 }
}

/// Opens a socket from an ephemeral port on this node's link address to `peer`.
fn connect(node: &Node, local: IpAddr, peer: SocketAddr) -> Result<Socket, Error> {
    let socket = node.bind(SocketAddr::new(local, 0))?;
    socket.connect(peer)?;
    Ok(socket)
}

/// Sends probes and receives replies until every path is measured or the deadline passes.
fn exchange_probes(node: &Node, key: &Key, measurements: &mut [Measurement], sockets: &[Socket], deadline: Deadline) {
    let mut buffer = vec![0; MAX_DATAGRAM_SIZE];
    while !deadline.is_expired(node) {
        let mut wake: Option<Duration> = None;
        for (measurement, socket) in measurements.iter_mut().filter(|measurement| measurement.prober.is_some()).zip(sockets) {
            let Some(prober) = &mut measurement.prober else { continue };
            while let Some(due) = prober.due(key, node.monotonic()) {
                measurement.silence = send(socket, &due).or(measurement.silence);
            }
            loop {
                match socket.receive(&mut buffer) {
                    Ok(Some((length, _))) => prober.receive(key, &buffer[..length], node.monotonic()),
                    Ok(None) => break,
                    Err(error) => measurement.silence = silence_reason(&error).or(measurement.silence),
                }
            }
            let next = prober.next_wakeup(node.monotonic());
            wake = wake.into_iter().chain(next).min();
        }
        let Some(wake) = wake else { return };
        let wait = wake.saturating_sub(node.monotonic()).min(deadline.remaining(node));
        node.wait_for_datagram(sockets, wait);
    }
}

/// Sends a probe and returns the reason if it cannot be delivered. A probe that the kernel would fragment is not sent,
/// because the fragments would get through and hide the MTU problem.
fn send(socket: &Socket, due: &DueProbe) -> Option<SilenceReason> {
    if due.length.zip(socket.path_mtu()).is_some_and(|(length, mtu)| length > mtu) {
        return None;
    }
    // An error caused by an earlier datagram is reported on the next send, which then sends nothing and must be
    // repeated.
    match socket.send(&due.bytes) {
        Ok(()) => None,
        Err(first) => match socket.send(&due.bytes) {
            Ok(()) => silence_reason(&first),
            Err(error) => silence_reason(&error),
        },
    }
}

fn silence_reason(error: &Error) -> Option<SilenceReason> {
    Some(match error.kind() {
        ErrorKind::AddrNotAvailable => SilenceReason::NotLocal,
        ErrorKind::NetworkUnreachable => SilenceReason::NoRoute,
        ErrorKind::PermissionDenied => SilenceReason::FilteredHere,
        ErrorKind::ConnectionRefused => SilenceReason::Refused,
        ErrorKind::HostUnreachable => SilenceReason::Absent,
        _ => return None,
    })
}

/// Determines why paths got no reply, by checking whether the target hosts are reachable at all.
fn diagnose_silent_paths(node: &Node, measurements: &mut [Measurement]) {
    let is_undiagnosed = |silence: Option<SilenceReason>| matches!(silence, None | Some(SilenceReason::Absent));
    let mut silent: Vec<&mut Measurement> =
        measurements.iter_mut().filter(|measurement| measurement.is_silent() && is_undiagnosed(measurement.silence)).collect();
    let addresses = Vec::from_iter(silent.iter().map(|measurement| SocketAddr::new(measurement.address, SSH_PORT)));
    let answers = node.parallel_map(&addresses, NETWORK_CONCURRENCY, |address| node.connect(*address, CONNECT_TIMEOUT));
    for (measurement, answer) in silent.iter_mut().zip(answers) {
        // A firewall rejection is also reported as "unreachable", even though the host is up.
        let is_rejected = measurement.silence == Some(SilenceReason::Absent);
        measurement.silence = match answer {
            Ok(_) => Some(if is_rejected { SilenceReason::Refused } else { SilenceReason::Dropped }),
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => Some(SilenceReason::Dropped),
            Err(error) => silence_reason(&error).or(measurement.silence),
        };
    }
    silent.retain(|measurement| measurement.silence.is_none());
    if silent.is_empty() {
        return;
    }
    let missing = missing_neighbours(node);
    for measurement in silent {
        let is_missing = missing.iter().any(|address| addresses_equal(address, &measurement.endpoint.address));
        measurement.silence = Some(if is_missing { SilenceReason::Absent } else { SilenceReason::Unknown });
    }
}

/// Returns the addresses on this node's networks for which neighbour resolution has not succeeded (ip-neighbour(8)).
fn missing_neighbours(node: &Node) -> Vec<String> {
    let result = node.run(&Cmd::new("ip", ["-json", "neighbour"], COMMAND_TIMEOUT));
    let text = result.map(|output| output.stdout).unwrap_or_default();
    let all: Value = serde_json::from_str(&text).unwrap_or_default();
    let is_missing = |neighbour: &&Value| {
        let mut states = neighbour["state"].as_array().into_iter().flatten();
        states.any(|state| state == "FAILED" || state == "INCOMPLETE")
    };
    let missing = all.as_array().into_iter().flatten().filter(is_missing);
    missing.filter_map(|neighbour| neighbour["dst"].as_str().map(str::to_owned)).collect()
}

impl Measurement {
    fn prober(&self, node: &Node, request: &Request, local: &Endpoint, addresses: &[Address]) -> Prober {
        let own = addresses.iter().find(|own| addresses_equal(&own.address, &local.address));
        let template = Datagram {
            kind: Kind::Probe,
            link: local.number,
            session: OsRng.next_u64(),
            sequence: 0,
            from: request.own.clone(),
            to: self.to.clone(),
        };
        let mtu = own.and_then(|own| own.mtu);
        Prober::new(template, self.address.is_ipv6(), mtu, request.count, node.monotonic())
            .retry_beyond(request.limits)
    }

    fn is_silent(&self) -> bool {
        self.prober.as_ref().is_none_or(|prober| prober.path().answered == 0)
    }

    fn into_path(self, limits: Limits) -> Path {
        let measured = self.prober.as_ref().map(Prober::path).unwrap_or_default();
        let silence = self.silence.filter(|_| measured.answered == 0);
        let path = Path {
            link: self.endpoint.number,
            to: self.to,
            address: self.endpoint.address,
            port: self.endpoint.port,
            is_beside: self.endpoint.is_beside,
            silence,
            ..measured
        };
        Path { grade: path.evaluate(limits), ..path }
    }
}
