//! Probes all other nodes on all links concurrently, and diagnoses the paths on which no reply arrives.

use std::io::{Error, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use formats::facts::{Address, Link};
use formats::network::addresses_equal;
use host::threads::NETWORK_CONCURRENCY;
use host::{Cmd, Deadline, Node, Socket};
use serde_json::Value;
use tools::{cfgtool, network};

use super::datagram::{Datagram, Key, Kind};
use super::prober::{DueProbe, Prober};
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
    pub own_name: String,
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
    peer_name: String,
    address: IpAddr,
    silence_reason: Option<SilenceReason>,
}

/// Measures the paths from this node to all other nodes.
pub fn measure(node: &Node, request: &Request, deadline: Deadline) -> anyhow::Result<Row> {
    let own_listener = request.listeners.iter().find(|listener| listener.node == request.own_name);
    let Some(own_listener) = own_listener else {
        anyhow::bail!(
            "there is no listener for node {:?}: run state=listening on every node first",
            request.own_name
        );
    };
    let addresses = network::addresses(node, COMMAND_TIMEOUT)?;
    let (mut measurements, mut sockets) = (Vec::new(), Vec::new());
    for listener in request.listeners.iter().filter(|listener| listener.node != request.own_name) {
        for endpoint in &listener.links {
            let Some(local) = own_listener.links.iter().find(|local| local.number == endpoint.number) else {
                continue;
            };
            let address = parse_address(&endpoint.address)?;
            let mut measurement = Measurement {
                prober: None,
                endpoint: endpoint.clone(),
                peer_name: listener.node.clone(),
                address,
                silence_reason: None,
            };
            match connect(node, parse_address(&local.address)?, SocketAddr::new(address, endpoint.port)) {
                Ok(socket) => {
                    measurement.prober = Some(measurement.prober(node, request, local, &addresses));
                    sockets.push(socket);
                }
                Err(error) => {
                    measurement.silence_reason = silence_reason(&error).or(Some(SilenceReason::NoRoute))
                }
            }
            measurements.push(measurement);
        }
    }
    exchange_probes(node, &request.key, &mut measurements, &sockets, deadline);
    diagnose_silent_paths(node, &mut measurements);
    let uses_fallback_port = own_listener.links.iter().any(|endpoint| endpoint.is_fallback_port);
    let corosync = if uses_fallback_port { cfgtool::query(node, COMMAND_TIMEOUT)? } else { None };
    Ok(Row {
        node: request.own_name.clone(),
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
fn exchange_probes(
    node: &Node,
    key: &Key,
    measurements: &mut [Measurement],
    sockets: &[Socket],
    deadline: Deadline,
) {
    let mut buffer = vec![0; MAX_DATAGRAM_SIZE];
    while !deadline.is_expired(node) {
        let mut wakeup: Option<Duration> = None;
        for (measurement, socket) in
            measurements.iter_mut().filter(|measurement| measurement.prober.is_some()).zip(sockets)
        {
            let Some(prober) = &mut measurement.prober else { continue };
            while let Some(probe) = prober.next_due_probe(key, node.monotonic()) {
                measurement.silence_reason = send(socket, &probe).or(measurement.silence_reason);
            }
            loop {
                match socket.receive(&mut buffer) {
                    Ok(Some((length, _))) => prober.receive(key, &buffer[..length], node.monotonic()),
                    Ok(None) => break,
                    Err(error) => {
                        measurement.silence_reason = silence_reason(&error).or(measurement.silence_reason)
                    }
                }
            }
            let next_wakeup = prober.next_wakeup(node.monotonic());
            wakeup = wakeup.into_iter().chain(next_wakeup).min();
        }
        let Some(wakeup) = wakeup else { return };
        let wait = wakeup.saturating_sub(node.monotonic()).min(deadline.remaining(node));
        node.wait_for_datagram(sockets, wait);
    }
}

/// Sends a probe and returns the reason if it cannot be delivered. A probe that the kernel would fragment is not sent,
/// because the fragments would get through and hide the MTU problem.
fn send(socket: &Socket, probe: &DueProbe) -> Option<SilenceReason> {
    if probe.length.zip(socket.path_mtu()).is_some_and(|(length, mtu)| length > mtu) {
        return None;
    }
    // An error caused by an earlier datagram is reported on the next send, which then sends nothing and must be
    // repeated.
    match socket.send(&probe.bytes) {
        Ok(()) => None,
        Err(first_error) => match socket.send(&probe.bytes) {
            Ok(()) => silence_reason(&first_error),
            Err(error) => silence_reason(&error),
        },
    }
}

fn silence_reason(error: &Error) -> Option<SilenceReason> {
    Some(match error.kind() {
        ErrorKind::AddrNotAvailable => SilenceReason::NotLocal,
        ErrorKind::NetworkUnreachable => SilenceReason::NoRoute,
        ErrorKind::PermissionDenied => SilenceReason::FilteredLocally,
        ErrorKind::ConnectionRefused => SilenceReason::Refused,
        ErrorKind::HostUnreachable => SilenceReason::HostUnreachable,
        _ => return None,
    })
}

/// Determines why paths got no reply, by checking whether the target hosts are reachable at all.
fn diagnose_silent_paths(node: &Node, measurements: &mut [Measurement]) {
    let is_undiagnosed =
        |reason: Option<SilenceReason>| matches!(reason, None | Some(SilenceReason::HostUnreachable));
    let mut silent: Vec<&mut Measurement> = measurements
        .iter_mut()
        .filter(|measurement| measurement.is_silent() && is_undiagnosed(measurement.silence_reason))
        .collect();
    let addresses: Vec<_> =
        silent.iter().map(|measurement| SocketAddr::new(measurement.address, SSH_PORT)).collect();
    let connect_results =
        node.parallel_map(&addresses, NETWORK_CONCURRENCY, |address| node.connect(*address, CONNECT_TIMEOUT));
    for (measurement, connect_result) in silent.iter_mut().zip(connect_results) {
        // A firewall rejection is also reported as "unreachable", even though the host is up.
        let is_rejected = measurement.silence_reason == Some(SilenceReason::HostUnreachable);
        measurement.silence_reason = match connect_result {
            Ok(_) => Some(if is_rejected { SilenceReason::Refused } else { SilenceReason::Dropped }),
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => Some(SilenceReason::Dropped),
            Err(error) => silence_reason(&error).or(measurement.silence_reason),
        };
    }
    silent.retain(|measurement| measurement.silence_reason.is_none());
    if silent.is_empty() {
        return;
    }
    let missing = missing_neighbours(node);
    for measurement in silent {
        let is_missing =
            missing.iter().any(|address| addresses_equal(address, &measurement.endpoint.address));
        measurement.silence_reason =
            Some(if is_missing { SilenceReason::HostUnreachable } else { SilenceReason::Unknown });
    }
}

/// Returns the addresses on this node's networks for which neighbour resolution has not succeeded (ip-neighbour(8)).
fn missing_neighbours(node: &Node) -> Vec<String> {
    let result = node.run(&Cmd::new("ip", ["-json", "neighbour"], COMMAND_TIMEOUT));
    let text = result.map(|output| output.stdout).unwrap_or_default();
    let neighbours: Value = serde_json::from_str(&text).unwrap_or_default();
    let is_missing = |neighbour: &&Value| {
        let mut states = neighbour["state"].as_array().into_iter().flatten();
        states.any(|state| state == "FAILED" || state == "INCOMPLETE")
    };
    let missing = neighbours.as_array().into_iter().flatten().filter(is_missing);
    missing.filter_map(|neighbour| neighbour["dst"].as_str().map(str::to_owned)).collect()
}

impl Measurement {
    fn prober(&self, node: &Node, request: &Request, local: &Endpoint, addresses: &[Address]) -> Prober {
        let local_address =
            addresses.iter().find(|local_address| addresses_equal(&local_address.address, &local.address));
        let template = Datagram {
            kind: Kind::Probe,
            link: local.number,
            session: node.random().number(),
            sequence: 0,
            from: request.own_name.clone(),
            to: self.peer_name.clone(),
        };
        let mtu = local_address.and_then(|local_address| local_address.mtu);
        Prober::new(template, self.address.is_ipv6(), mtu, request.count, node.monotonic())
            .with_retry_limits(request.limits)
    }

    fn is_silent(&self) -> bool {
        self.prober.as_ref().is_none_or(|prober| prober.path().answered == 0)
    }

    fn into_path(self, limits: Limits) -> Path {
        let measured = self.prober.as_ref().map(Prober::path).unwrap_or_default();
        let reason = self.silence_reason.filter(|_| measured.answered == 0);
        let path = Path {
            link: self.endpoint.number,
            to: self.peer_name,
            address: self.endpoint.address,
            port: self.endpoint.port,
            is_fallback_port: self.endpoint.is_fallback_port,
            silence_reason: reason,
            ..measured
        };
        Path { grade: path.evaluate(limits), ..path }
    }
}
