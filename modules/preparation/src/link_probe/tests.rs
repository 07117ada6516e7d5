//! Nodes on this machine's loopback addresses: a responder and who asks it over real sockets.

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

/// The real machine's sockets, and programs that a test makes up.
struct Loopback {
    real: RealHost,
    /// How many times slower than the real one its clock is.
    slowness: u32,
    /// Ends what waits.
    is_over: Arc<AtomicBool>,
}

/// Slow enough that a busy machine loses no answer.
const SLOW: u32 = 10;

impl Host for Loopback {
    fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        let interface = serde_json::json!([{"ifname": "vmbr0", "mtu": 1500, "addr_info": [
            {"local": own_address(1), "prefixlen": 8}, {"local": "::1", "prefixlen": 128}]}]);
        let stdout = match cmd.line().as_str() {
            "ip -json address" => interface.to_string(),
            "ip -json neighbour" => "[]".to_owned(),
            other => panic!("{other} is not expected"),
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
        self.real.monotonic() / self.slowness
    }
    fn is_terminating(&self) -> bool {
        self.is_over.load(Ordering::SeqCst)
    }
    fn sleep(&self, duration: Duration) {
        self.real.sleep(duration);
    }
}

fn node_with(slowness: u32, is_over: Arc<AtomicBool>) -> Node {
    Node::new(Box::new(Loopback { real: RealHost::default(), slowness, is_over }), "/nowhere".into())
}

/// For tests that expect no answer.
fn node() -> Node {
    node_with(1, Arc::default())
}

/// IPv6 has one loopback address, so test processes take turns on its port. An abstract socket has the scope of that port, and
/// ends with its process.
fn reserve_ipv6_port() -> UnixListener {
    let (node, name) = (node(), unix::SocketAddr::from_abstract_name("sddc-pve-link-probe-test").unwrap());
    let take = || {
        Ok(UnixListener::bind_addr(&name)
            .map_or_else(|error| Progress::Pending(error.to_string()), Progress::Done))
    };
    Deadline::after(&node, 10 * MINUTE).wait(&node, "the port", Duration::from_millis(50), take).unwrap()
}

/// An address of this process's own, so that tests beside each other do not meet.
fn own_address(last: u8) -> String {
    let [high, low] = (std::process::id() as u16).to_be_bytes();
    format!("127.{high}.{low}.{last}")
}

fn key() -> Key {
    Key::new("k".repeat(40).into()).unwrap()
}

fn link(address: &str) -> LinkAddress {
    LinkAddress { number: 0, address: address.to_owned(), priority: None }
}

/// Runs a responder beside a test, which gets what it notes.
fn beside_responder(address: &str, test: impl FnOnce(Listener, &mpsc::Receiver<Listener>)) {
    let bound = responder::listen(&node(), &[link(address)]).unwrap();
    let (note, noted) = mpsc::channel();
    let is_over = Arc::new(AtomicBool::new(false));
    let node = node_with(SLOW, is_over.clone());
    let serving = thread::spawn(move || {
        let deadline = Deadline::after(&node, MINUTE);
        responder::serve(&node, "pve2", key(), bound, deadline, |report| Ok(note.send(report.clone())?))
    });
    let first = noted.recv_timeout(MINUTE).unwrap();
    let port = first.links[0].port;
    test(first, &noted);
    is_over.store(true, Ordering::SeqCst);
    // It looks at the time when a datagram comes.
    UdpSocket::bind((address, 0)).unwrap().send_to(&[0], (address, port)).unwrap();
    serving.join().unwrap().unwrap();
}

fn request(own: &str, peer: Listener) -> Request {
    let ear = Ear { number: 0, address: own.to_owned(), port: 5405, is_beside: false };
    let own = Listener { node: "pve1".into(), links: vec![ear], ..Listener::default() };
    // Slow answers would cause a second train of questions.
    let limits = Limits { latency: f64::INFINITY, ..LIMITS };
    Request { own: "pve1".into(), listeners: vec![own, peer], key: key(), count: 10, limits }
}

fn row(slowness: u32, own: &str, peer: Listener) -> Row {
    let node = node_with(slowness, Arc::default());
    measure(&node, &request(own, peer), Deadline::after(&node, Duration::from_secs(20))).unwrap()
}

#[test]
fn the_responder_ends_by_itself() {
    let node = node();
    let bound = responder::listen(&node, &[link(&own_address(6))]).unwrap();
    let deadline = Deadline::after(&node, Duration::from_millis(20));
    responder::serve(&node, "pve2", key(), bound, deadline, |_| Ok(())).unwrap();
    assert!(deadline.is_over(&node));
}

#[test]
fn a_path_is_measured_over_both_families() {
    let _turn = reserve_ipv6_port();
    let families = [(own_address(1), own_address(2)), ("::1".to_owned(), "::1".to_owned())];
    let is_there = |address: &str| UdpSocket::bind((address, 0)).is_ok();
    for (own, peer) in families.into_iter().filter(|(own, _)| is_there(own)) {
        beside_responder(&peer, |listener, noted| {
            assert!(!listener.links[0].is_beside && listener.links[0].port == 5405);
            let path = &row(SLOW, &own, listener).paths[0];
            assert_eq!((path.to.as_str(), path.sent, path.answered, path.loss), ("pve2", 10, 10, 0.0));
            assert_eq!((path.path_mtu, path.interface_mtu, path.silence), (Some(1500), Some(1500), None));
            let trip = path.round_trip.unwrap();
            assert!(trip.fastest > 0.0 && trip.fastest <= trip.median && trip.median <= trip.p99, "{trip:?}");
            let all = [Heard { node: "pve1".into(), link: 0, count: 10 }];
            assert!(std::iter::from_fn(|| noted.recv_timeout(MINUTE).ok()).any(|note| note.heard == all));
        });
    }
}

#[test]
fn beside_a_program_that_has_the_port_another_one_is_used() {
    let address = own_address(3);
    let corosync = UdpSocket::bind((address.as_str(), 5405)).unwrap();
    corosync.set_nonblocking(true).unwrap();
    beside_responder(&address, |listener, _| {
        assert_eq!((listener.links[0].port, listener.links[0].is_beside), (5412, true));
        let path = &row(SLOW, &own_address(1), listener).paths[0];
        assert_eq!((path.answered, path.port, path.is_beside), (10, 5412, true));
    });
    assert_eq!(corosync.recv(&mut [0; 64]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    let _other = UdpSocket::bind((address.as_str(), 5412)).unwrap();
    let error = responder::listen(&node(), &[link(&address)]).map(|_| ()).unwrap_err().to_string();
    assert!(error.contains("UDP 5405 and 5412 of") && error.contains("ss -ulpn"), "{error}");
}

#[test]
fn forged_and_replayed_datagrams_get_no_answer() {
    let address = own_address(4);
    beside_responder(&address, |_, _| {
        let socket = UdpSocket::bind((own_address(1).as_str(), 0)).unwrap();
        socket.connect((address.as_str(), 5405)).unwrap();
        socket.set_read_timeout(Some(MINUTE)).unwrap();
        let ask = |sequence, key: &Key| {
            let (from, to) = ("pve1".to_owned(), "pve2".to_owned());
            Datagram { kind: Kind::Ask, link: 0, session: 1, sequence, from, to }.seal(key, 500)
        };
        let forger = Key::new("f".repeat(40).into()).unwrap();
        for bytes in [ask(0, &forger), ask(1, &key()), ask(1, &key()), ask(2, &key())] {
            socket.send(&bytes).unwrap();
        }
        // Answers come in the order of their questions.
        for sequence in [1, 2] {
            let mut answer = [0; 2000];
            let length = socket.recv(&mut answer).unwrap();
            assert!(length < 500, "an answer of {length} bytes");
            assert_eq!(Datagram::open(&key(), &answer[..length]).unwrap().sequence, sequence);
        }
    });
}

#[test]
fn nobody_who_listens_is_a_refusal_and_no_address_of_its_own_is_reported() {
    let silent = |address: &str| {
        let ear = Ear { number: 0, address: address.to_owned(), port: 5405, is_beside: false };
        Listener { node: "pve2".into(), links: vec![ear], ..Listener::default() }
    };
    let refused = &row(1, &own_address(1), silent(&own_address(5))).paths[0];
    assert_eq!(
        (refused.silence, refused.answered, refused.grade),
        (Some(Silence::Refused), 0, Grade::Silent)
    );
    let elsewhere = &row(1, "192.0.2.1", silent(&own_address(5))).paths[0];
    assert_eq!((elsewhere.silence, elsewhere.sent), (Some(Silence::NotLocal), 0));
    let error = responder::listen(&node(), &[link("192.0.2.1")]).map(|_| ()).unwrap_err().to_string();
    assert!(error.contains("192.0.2.1 is not an address of this node"), "{error}");
}

#[test]
fn grades_go_by_the_rule() {
    let graded = |fastest: f64, median: f64, loss: f64, path_mtu: u32| {
        let round_trip = Some(RoundTrip { fastest, median, p99: median, jitter: 0.1 });
        let interface_mtu = Some(1500);
        Path { round_trip, loss, path_mtu: Some(path_mtu), interface_mtu, ..Path::default() }.graded(LIMITS)
    };
    assert_eq!(graded(0.1, 0.2, 0.0, 1500), Grade::Good);
    assert_eq!(graded(0.1, 5.0, 0.0, 1500), Grade::Fair);
    assert_eq!(graded(0.1, 40.0, 0.0, 1500), Grade::Fair);
    assert_eq!(graded(0.1, 0.2, 5.0, 1500), Grade::Fair);
    assert_eq!(graded(10.0, 12.0, 0.0, 1500), Grade::Bad);
    assert_eq!(graded(0.1, 0.2, 10.0, 1500), Grade::Bad);
    assert_eq!(graded(0.1, 0.2, 0.0, 1404), Grade::Bad);
    assert_eq!(Path::default().graded(LIMITS), Grade::Silent);
}

#[test]
fn a_link_has_its_port_and_one_beside_it() {
    assert_eq!([ports(0), ports(1), ports(7)], [[5405, 5412], [5406, 5411], [5412, 5405]]);
}
