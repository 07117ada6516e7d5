//! The link probe responder. It replies once to each probe that is authenticated with the key of the current
//! run, and counts the probes per sender. A reply is never longer than its probe, and all other datagrams are ignored.
//! The responder exits when its lifetime expires.

use std::io::{Error, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use formats::corosync_conf::LinkAddress;
use host::{Deadline, Node, Socket};

use super::datagram::{Datagram, Key, Kind};
use super::replay::Window;
use super::{Endpoint, Listener, ProbeCount, parse_address, ports};

/// Maximum number of sessions. Sessions are never evicted, because their probes could then be replayed. Once the limit
/// is reached, new sessions get no reply.
const MAX_SESSIONS: usize = 4096;
/// Size of the receive buffer, large enough for jumbo frames.
pub(super) const MAX_DATAGRAM_SIZE: usize = 9216;
/// Minimum interval between two reports of the probe counts.
const REPORT_INTERVAL: Duration = Duration::from_millis(50);

/// Validates probes, builds the replies and counts the probes per sender.
pub struct Responder {
    own_name: String,
    key: Key,
    sessions: Vec<Session>,
    probe_counts: Vec<ProbeCount>,
}

struct Session {
    from: String,
    link: u8,
    id: u64,
    window: Window,
}

impl Responder {
    /// Creates a responder for the node named `own_name`.
    pub fn new(own_name: &str, key: Key) -> Self {
        Self { own_name: own_name.to_owned(), key, sessions: Vec::new(), probe_counts: Vec::new() }
    }

    /// Returns the reply to a datagram received on `link`, or `None` if the datagram must be ignored.
    pub fn reply(&mut self, link: u8, bytes: &[u8]) -> Option<Vec<u8>> {
        let probe = Datagram::decode(&self.key, bytes)?;
        if probe.kind == Kind::Reply || probe.to != self.own_name || probe.link != link {
            return None;
        }
        if !self.session(&probe)?.window.accept(probe.sequence) {
            return None;
        }
        if probe.kind == Kind::Probe {
            self.count(&probe);
        }
        let reply = probe.reply().encode(&self.key, 0);
        (reply.len() <= bytes.len()).then_some(reply)
    }

    /// Returns the number of probes received per sender and link.
    pub fn probe_counts(&self) -> &[ProbeCount] {
        &self.probe_counts
    }

    fn session(&mut self, probe: &Datagram) -> Option<&mut Session> {
        let is_same_session = |existing: &Session| {
            existing.id == probe.session && existing.link == probe.link && existing.from == probe.from
        };
        let index = match self.sessions.iter().position(is_same_session) {
            Some(index) => index,
            None if self.sessions.len() >= MAX_SESSIONS => return None,
            None => {
                let (from, window) = (probe.from.clone(), Window::default());
                self.sessions.push(Session { from, link: probe.link, id: probe.session, window });
                self.sessions.len() - 1
            }
        };
        self.sessions.get_mut(index)
    }

    fn count(&mut self, probe: &Datagram) {
        let existing =
            self.probe_counts.iter_mut().find(|entry| entry.node == probe.from && entry.link == probe.link);
        match existing {
            Some(entry) => entry.count += 1,
            None => {
                self.probe_counts.push(ProbeCount { node: probe.from.clone(), link: probe.link, count: 1 })
            }
        }
    }
}

/// Binds a socket for each link, on the corosync port or, if that is in use, on the fallback port.
pub(super) fn listen(node: &Node, links: &[LinkAddress]) -> anyhow::Result<Vec<(Endpoint, Socket)>> {
    let mut bound_sockets = Vec::new();
    for link in links {
        let address = parse_address(&link.address)?;
        let bind = |port: u16| node.bind(SocketAddr::new(address, port));
        let [corosync_port, fallback] = ports(link.number);
        let (port, socket) = match bind(corosync_port) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => (fallback, bind(fallback)),
            socket => (corosync_port, socket),
        };
        let socket = socket.map_err(|error| bind_error(link, corosync_port, port, &error))?;
        let endpoint = Endpoint {
            number: link.number,
            address: link.address.clone(),
            port,
            is_fallback_port: port != corosync_port,
        };
        bound_sockets.push((endpoint, socket));
    }
    Ok(bound_sockets)
}

fn bind_error(link: &LinkAddress, corosync_port: u16, port: u16, error: &Error) -> anyhow::Error {
    let (number, address) = (link.number, &link.address);
    match error.kind() {
        ErrorKind::AddrNotAvailable => anyhow::anyhow!(
            "link {number}: {address} is not an address of this node: check \"ip address\" and correct the inventory"
        ),
        ErrorKind::AddrInUse => anyhow::anyhow!(
            "link {number}: UDP ports {corosync_port} and {port} on {address} are both in use: find the programs with \"ss \
             -ulpn\" and stop them"
        ),
        _ => anyhow::anyhow!("link {number}: cannot listen on UDP port {port} on {address}: {error}"),
    }
}

/// Replies to probes until the deadline. Calls `report` at the start and whenever the probe counts have changed.
pub(super) fn serve(
    node: &Node,
    own_name: &str,
    key: Key,
    bound_sockets: Vec<(Endpoint, Socket)>,
    deadline: Deadline,
    mut report: impl FnMut(&Listener) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (endpoints, sockets): (Vec<Endpoint>, Vec<Socket>) = bound_sockets.into_iter().unzip();
    let mut responder = Responder::new(own_name, key);
    let mut listener = Listener { node: own_name.to_owned(), links: endpoints, ..Listener::default() };
    report(&listener)?;
    let mut buffer = vec![0; MAX_DATAGRAM_SIZE];
    let mut reported_at = node.monotonic();
    while !deadline.is_expired(node) {
        for (socket, endpoint) in sockets.iter().zip(&listener.links) {
            // If an earlier reply was refused, receiving returns an error. That error only means that the prober has
            // exited.
            while let Ok(Some((length, sender))) = socket.receive(&mut buffer) {
                if let Some(reply) = responder.reply(endpoint.number, &buffer[..length]) {
                    let _ = socket.send_to(&reply, sender);
                }
            }
        }
        let has_changed = responder.probe_counts() != listener.probe_counts;
        let until_report = reported_at.saturating_add(REPORT_INTERVAL).saturating_sub(node.monotonic());
        if has_changed && until_report.is_zero() {
            listener.probe_counts = responder.probe_counts().to_vec();
            report(&listener)?;
            reported_at = node.monotonic();
            continue;
        }
        let remaining = deadline.remaining(node).min(Duration::from_secs(60));
        node.wait_for_datagram(&sockets, if has_changed { until_report.min(remaining) } else { remaining });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> Key {
        Key::new("k".repeat(32).into()).unwrap()
    }

    fn probe(sequence: u32) -> Datagram {
        let (from, to) = ("pve2".to_owned(), "pve1".to_owned());
        Datagram { kind: Kind::Probe, link: 0, session: 7, sequence, from, to }
    }

    #[test]
    fn each_probe_is_answered_once_and_counted() {
        let mut responder = Responder::new("pve1", key());
        let bytes = probe(0).encode(&key(), 200);
        let reply = responder.reply(0, &bytes).unwrap();
        assert_eq!(Datagram::decode(&key(), &reply), Some(probe(0).reply()));
        assert!(reply.len() < bytes.len());
        assert_eq!(responder.reply(0, &bytes), None);
        assert!(responder.reply(0, &probe(1).encode(&key(), 0)).is_some());
        let mtu_probe = Datagram { kind: Kind::MtuProbe, ..probe(2) };
        assert!(responder.reply(0, &mtu_probe.encode(&key(), 1400)).is_some());
        assert_eq!(responder.probe_counts(), [ProbeCount { node: "pve2".into(), link: 0, count: 2 }]);
    }

    #[test]
    fn invalid_or_misdirected_datagrams_are_neither_answered_nor_counted() {
        let mut responder = Responder::new("pve1", key());
        let other_key = Key::new("o".repeat(32).into()).unwrap();
        let cases = [
            ("forged", probe(0).encode(&other_key, 0)),
            ("for another node", Datagram { to: "pve3".into(), ..probe(0) }.encode(&key(), 0)),
            ("for another link", Datagram { link: 1, ..probe(0) }.encode(&key(), 0)),
            ("a reply", probe(0).reply().encode(&key(), 0)),
            (
                "the responder's own reply, reflected",
                Datagram { to: "pve1".into(), ..probe(0).reply() }.encode(&key(), 0),
            ),
            ("nothing", Vec::new()),
            ("truncated", probe(0).encode(&key(), 0)[..40].to_vec()),
        ];
        for (description, bytes) in cases {
            assert_eq!(responder.reply(0, &bytes), None, "{description}");
        }
        assert!(responder.probe_counts().is_empty());
        assert!(responder.reply(0, &probe(0).encode(&key(), 0)).is_some());
    }

    #[test]
    fn new_sessions_are_ignored_once_the_session_limit_is_reached() {
        let mut responder = Responder::new("pve1", key());
        let probe_in_session =
            |session: usize| Datagram { session: session as u64, ..probe(0) }.encode(&key(), 0);
        assert!((0..MAX_SESSIONS).all(|session| responder.reply(0, &probe_in_session(session)).is_some()));
        assert_eq!(responder.reply(0, &probe_in_session(MAX_SESSIONS)), None);
        assert_eq!(responder.reply(0, &probe_in_session(0)), None);
        assert!(responder.reply(0, &Datagram { session: 0, ..probe(1) }.encode(&key(), 0)).is_some());
    }
}
