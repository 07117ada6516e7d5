//! Tests the responder and the prober over real sockets, with loopback addresses acting as nodes.

use std::net::{SocketAddr, UdpSocket};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self as unix, UnixListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use formats::corosync_conf::LinkAddress;
use host::{Cmd, Deadline, Host, Node, Output, Progress, RealHost, RunError, Socket};

use super::datagram::{Datagram, Key, Kind};
use super::measure::{Request, measure};
use super::*;

const LIMITS: Limits = Limits { latency: 10.0, loss: 10.0 };
const MINUTE: Duration = Duration::from_secs(60);

/// A host with real sockets and simulated commands.
struct Loopback {
    real: RealHost,
    /// The factor by which this host's clock runs slower than real time.
    slowdown: u32,
    /// Set to end any wait in progress.
    should_stop: Arc<AtomicBool>,
}

/// A slowdown large enough that replies do not time out on a busy test host.
const SLOWDOWN: u32 = 10;

impl Host for Loopback {
    fn files(&self) -> &dyn host::FileSystem {
        self.real.files()
    }
    fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        let interface = serde_json::json!([{"ifname": "vmbr0", "mtu": 1500, "addr_info": [
            {"local": loopback_address(1), "prefixlen": 8}, {"local": "::1", "prefixlen": 128}]}]);
        let stdout = match cmd.line().as_str() {
            "ip -json address" => interface.to_string(),
            "ip -json neighbour" => "[]".to_owned(),
            other => panic!("unexpected command: {other}"),
        };
        Ok(Output { code: Some(0), stdout, stderr: String::new() })
    }
    fn connect(&self, address: SocketAddr, timeout: Duration) -> std::io::Result<Duration> {
        self.real.connect(address, timeout)
    }
    fn bind(&self, address: SocketAddr) -> std::io::Result<Socket> {
        self.real.bind(address)
    }
    fn now(&self) -> std::time::SystemTime {
        self.real.now()
    }
    fn monotonic(&self) -> Duration {
        self.real.monotonic() / self.slowdown
    }
    fn is_terminating(&self) -> bool {
        self.should_stop.load(Ordering::SeqCst)
    }
    fn sleep(&self, duration: Duration) {
        self.real.sleep(duration);
    }
}

fn node_with(slowdown: u32, should_stop: Arc<AtomicBool>) -> Node {
    Node::new(Loopback { real: RealHost::with_root("/nowhere"), slowdown, should_stop })
}

/// Returns a node with a real-time clock, for tests that expect no reply.
fn node() -> Node {
    node_with(1, Arc::default())
}

/// Serialises the test processes that use the port on the only IPv6 loopback address. The lock is an abstract socket,
/// which has the same scope as that port and is released when the process exits.
fn reserve_ipv6_port() -> UnixListener {
    let (node, name) = (node(), unix::SocketAddr::from_abstract_name("sddc-pve-link-probe-test").unwrap());
    let try_lock = || {
        Ok(UnixListener::bind_addr(&name)
            .map_or_else(|error| Progress::Pending(error.to_string()), Progress::Done))
    };
    Deadline::after(&node, 10 * MINUTE)
        .wait(&node, "the IPv6 test port to become free", Duration::from_millis(50), try_lock)
        .unwrap()
}

/// Returns a loopback address derived from the process ID, so that concurrent test processes do not collide.
fn loopback_address(last_octet: u8) -> String {
    let [high, low] = (std::process::id() as u16).to_be_bytes();
    format!("127.{high}.{low}.{last_octet}")
}

fn key() -> Key {
    Key::new("k".repeat(40).into()).unwrap()
}

fn link(address: &str) -> LinkAddress {
    LinkAddress { number: 0, address: address.to_owned(), priority: None }
}

/// Runs `test` while a responder is running. The test receives the responder's initial state and a channel with its
/// later reports.
fn with_responder(address: &str, test: impl FnOnce(Listener, &mpsc::Receiver<Listener>)) {
    let bound_sockets = responder::listen(&node(), &[link(address)]).unwrap();
    let (sender, reports) = mpsc::channel();
    let should_stop = Arc::new(AtomicBool::new(false));
    let node = node_with(SLOWDOWN, should_stop.clone());
    let responder_thread = thread::spawn(move || {
        let deadline = Deadline::after(&node, MINUTE);
        responder::serve(&node, "pve2", key(), bound_sockets, deadline, |report| {
            Ok(sender.send(report.clone())?)
        })
    });
    let initial_state = reports.recv_timeout(MINUTE).unwrap();
    let port = initial_state.links[0].port;
    test(initial_state, &reports);
    should_stop.store(true, Ordering::SeqCst);
    // Wake the responder with a datagram, so that it checks its deadline.
    UdpSocket::bind((address, 0)).unwrap().send_to(&[0], (address, port)).unwrap();
    responder_thread.join().unwrap().unwrap();
}

fn request(local: &str, peer: Listener) -> Request {
    let endpoint = Endpoint { number: 0, address: local.to_owned(), port: 5405, is_fallback_port: false };
    let own_listener = Listener { node: "pve1".into(), links: vec![endpoint], ..Listener::default() };
    // Slow replies would otherwise trigger a second burst of probes.
    let limits = Limits { latency: f64::INFINITY, ..LIMITS };
    Request { own_name: "pve1".into(), listeners: vec![own_listener, peer], key: key(), count: 10, limits }
}

fn measure_row(slowdown: u32, local: &str, peer: Listener) -> Row {
    let node = node_with(slowdown, Arc::default());
    measure(&node, &request(local, peer), Deadline::after(&node, Duration::from_secs(20))).unwrap()
}

#[test]
fn responder_exits_at_its_deadline() {
    let node = node();
    let bound_sockets = responder::listen(&node, &[link(&loopback_address(6))]).unwrap();
    let deadline = Deadline::after(&node, Duration::from_millis(20));
    responder::serve(&node, "pve2", key(), bound_sockets, deadline, |_| Ok(())).unwrap();
    assert!(deadline.is_expired(&node));
}

#[test]
fn path_is_measured_over_ipv4_and_ipv6() {
    let _lock = reserve_ipv6_port();
    let families = [(loopback_address(1), loopback_address(2)), ("::1".to_owned(), "::1".to_owned())];
    let is_available = |address: &str| UdpSocket::bind((address, 0)).is_ok();
    for (local, peer) in families.into_iter().filter(|(local, _)| is_available(local)) {
        with_responder(&peer, |listener, reports| {
            assert!(!listener.links[0].is_fallback_port && listener.links[0].port == 5405);
            let path = &measure_row(SLOWDOWN, &local, listener).paths[0];
            assert_eq!((path.to.as_str(), path.sent, path.answered, path.loss), ("pve2", 10, 10, 0.0));
            assert_eq!(
                (path.path_mtu, path.interface_mtu, path.silence_reason),
                (Some(1500), Some(1500), None)
            );
            let round_trip = path.round_trip.unwrap();
            assert!(
                round_trip.fastest > 0.0
                    && round_trip.fastest <= round_trip.median
                    && round_trip.median <= round_trip.p99,
                "{round_trip:?}"
            );
            let expected_counts = [ProbeCount { node: "pve1".into(), link: 0, count: 10 }];
            assert!(
                std::iter::from_fn(|| reports.recv_timeout(MINUTE).ok())
                    .any(|state| state.probe_counts == expected_counts)
            );
        });
    }
}

#[test]
fn fallback_port_is_used_when_the_corosync_port_is_taken() {
    let address = loopback_address(3);
    let corosync = UdpSocket::bind((address.as_str(), 5405)).unwrap();
    corosync.set_nonblocking(true).unwrap();
    with_responder(&address, |listener, _| {
        assert_eq!((listener.links[0].port, listener.links[0].is_fallback_port), (5412, true));
        let path = &measure_row(SLOWDOWN, &loopback_address(1), listener).paths[0];
        assert_eq!((path.answered, path.port, path.is_fallback_port), (10, 5412, true));
    });
    assert_eq!(corosync.recv(&mut [0; 64]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    let _other = UdpSocket::bind((address.as_str(), 5412)).unwrap();
    let error = responder::listen(&node(), &[link(&address)]).map(|_| ()).unwrap_err().to_string();
    assert!(error.contains("UDP ports 5405 and 5412 on") && error.contains("ss -ulpn"), "{error}");
}

#[test]
fn forged_and_replayed_datagrams_get_no_reply() {
    let address = loopback_address(4);
    with_responder(&address, |_, _| {
        let socket = UdpSocket::bind((loopback_address(1).as_str(), 0)).unwrap();
        socket.connect((address.as_str(), 5405)).unwrap();
        socket.set_read_timeout(Some(MINUTE)).unwrap();
        let probe = |sequence, key: &Key| {
            let (from, to) = ("pve1".to_owned(), "pve2".to_owned());
            Datagram { kind: Kind::Probe, link: 0, session: 1, sequence, from, to }.encode(key, 500)
        };
        let wrong_key = Key::new("f".repeat(40).into()).unwrap();
        for bytes in [probe(0, &wrong_key), probe(1, &key()), probe(1, &key()), probe(2, &key())] {
            socket.send(&bytes).unwrap();
        }
        // Replies arrive in the order of their probes.
        for sequence in [1, 2] {
            let mut reply = [0; 2000];
            let length = socket.recv(&mut reply).unwrap();
            assert!(length < 500, "the reply is {length} bytes long");
            assert_eq!(Datagram::decode(&key(), &reply[..length]).unwrap().sequence, sequence);
        }
    });
}

#[test]
fn closed_port_and_missing_local_address_are_diagnosed() {
    let silent_peer = |address: &str| {
        let endpoint =
            Endpoint { number: 0, address: address.to_owned(), port: 5405, is_fallback_port: false };
        Listener { node: "pve2".into(), links: vec![endpoint], ..Listener::default() }
    };
    let refused = &measure_row(1, &loopback_address(1), silent_peer(&loopback_address(5))).paths[0];
    assert_eq!(
        (refused.silence_reason, refused.answered, refused.grade),
        (Some(SilenceReason::Refused), 0, Grade::Silent)
    );
    let not_local = &measure_row(1, "192.0.2.1", silent_peer(&loopback_address(5))).paths[0];
    assert_eq!((not_local.silence_reason, not_local.sent), (Some(SilenceReason::NotLocal), 0));
    let error = responder::listen(&node(), &[link("192.0.2.1")]).map(|_| ()).unwrap_err().to_string();
    assert!(error.contains("192.0.2.1 is not an address of this node"), "{error}");
}

#[test]
fn paths_are_graded_by_latency_loss_and_mtu() {
    let grade = |fastest: f64, median: f64, loss: f64, path_mtu: u32| {
        let round_trip = Some(RoundTrip { fastest, median, p99: median, jitter: 0.1 });
        let interface_mtu = Some(1500);
        Path { round_trip, loss, path_mtu: Some(path_mtu), interface_mtu, ..Path::default() }.evaluate(LIMITS)
    };
    assert_eq!(grade(0.1, 0.2, 0.0, 1500), Grade::Good);
    assert_eq!(grade(0.1, 5.0, 0.0, 1500), Grade::Fair);
    assert_eq!(grade(0.1, 40.0, 0.0, 1500), Grade::Fair);
    assert_eq!(grade(0.1, 0.2, 5.0, 1500), Grade::Fair);
    assert_eq!(grade(10.0, 12.0, 0.0, 1500), Grade::Bad);
    assert_eq!(grade(0.1, 0.2, 10.0, 1500), Grade::Bad);
    assert_eq!(grade(0.1, 0.2, 0.0, 1404), Grade::Bad);
    assert_eq!(Path::default().evaluate(LIMITS), Grade::Silent);
}

#[test]
fn each_link_has_a_corosync_port_and_a_fallback_port() {
    assert_eq!([ports(0), ports(1), ports(7)], [[5405, 5412], [5406, 5411], [5412, 5405]]);
}
