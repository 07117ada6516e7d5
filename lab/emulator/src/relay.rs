//! `udp-relay LISTEN TARGET DELAY JITTER` forwards datagrams and returns the replies after DELAY milliseconds plus a
//! random time of up to JITTER milliseconds. The lab uses it instead of having the kernel delay packets. It has no
//! counterpart in PVE.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

/// Size of the receive buffers, which is larger than any datagram.
const BUFFER_SIZE: usize = 65_536;

/// Runs until it is killed. Returns an error if the arguments are invalid or a socket fails.
pub fn run(args: &[String]) -> Result<(), String> {
    let [listen, target, delay, jitter] = args else {
        return Err("usage: udp-relay LISTEN TARGET DELAY JITTER".to_owned());
    };
    let address = |arg: &String| arg.parse::<SocketAddr>().map_err(|error| format!("{arg}: {error}"));
    let millis =
        |arg: &String| arg.parse().map(Duration::from_millis).map_err(|error| format!("{arg}: {error}"));
    let latency = Latency { delay: millis(delay)?, jitter: millis(jitter)? };
    let (listen, target) = (address(listen)?, address(target)?);
    UdpSocket::bind(listen)
        .and_then(|listener| relay(listener, target, latency))
        .map_err(|error| error.to_string())
}

#[derive(Clone, Copy)]
struct Latency {
    delay: Duration,
    jitter: Duration,
}

fn relay(listener: UdpSocket, target: SocketAddr, latency: Latency) -> io::Result<()> {
    let listener = Arc::new(listener);
    let mut upstreams: BTreeMap<SocketAddr, UdpSocket> = BTreeMap::new();
    let mut buffer = vec![0; BUFFER_SIZE];
    loop {
        let (length, client) = listener.recv_from(&mut buffer)?;
        let upstream = match upstreams.entry(client) {
            Entry::Occupied(occupied) => occupied.into_mut(),
            Entry::Vacant(vacant) => {
                let unspecified_address = if target.is_ipv6() { [0; 16].into() } else { [0; 4].into() };
                let upstream = UdpSocket::bind(SocketAddr::new(unspecified_address, 0))?;
                upstream.connect(target)?;
                let (replies, to_client) = (upstream.try_clone()?, listener.clone());
                thread::spawn(move || forward_replies(&replies, &to_client, client, latency));
                vacant.insert(upstream)
            }
        };
        // A failed send is ignored. The client sees it as a missing reply.
        let _ = upstream.send(&buffer[..length]);
    }
}

/// Forwards replies to the client in their order of arrival, each when its delay has elapsed.
fn forward_replies(replies: &UdpSocket, listener: &UdpSocket, client: SocketAddr, latency: Latency) {
    let (sender, receiver) = std::sync::mpsc::channel::<(Instant, Vec<u8>)>();
    let sender_thread = listener.try_clone().map(|listener| {
        thread::spawn(move || {
            for (due, bytes) in receiver {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                let _ = listener.send_to(&bytes, client);
            }
        })
    });
    let (mut buffer, mut random) = (vec![0; BUFFER_SIZE], 1_u64);
    while sender_thread.is_ok() {
        let Ok(length) = replies.recv(&mut buffer) else { continue };
        // Marsaglia's xorshift is good enough, because the distribution does not matter.
        for shift in [13, -7, 17] {
            random ^= if shift > 0 { random << shift } else { random >> -shift };
        }
        let jitter_micros = latency.jitter.as_micros() as u64;
        let extra = Duration::from_micros(if jitter_micros == 0 { 0 } else { random % jitter_micros });
        let _ = sender.send((Instant::now() + latency.delay + extra, buffer[..length].to_vec()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_delayed_and_come_from_the_listening_address() {
        let target = UdpSocket::bind("127.0.0.1:0").unwrap();
        let target_address = target.local_addr().unwrap();
        let listener = UdpSocket::bind("127.0.0.1:0").unwrap();
        let listen = listener.local_addr().unwrap();
        let latency = Latency { delay: Duration::from_millis(30), jitter: Duration::from_millis(5) };
        thread::spawn(move || relay(listener, target_address, latency));
        thread::spawn(move || {
            let mut buffer = [0; 16];
            while let Ok((length, from)) = target.recv_from(&mut buffer) {
                target.send_to(&buffer[..length], from).unwrap();
            }
        });
        let client = UdpSocket::bind("127.0.0.1:0").unwrap();
        client.connect(listen).unwrap();
        client.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
        let sent_at = Instant::now();
        client.send(b"ask").unwrap();
        let (length, elapsed) = (client.recv(&mut [0; 16]).unwrap(), sent_at.elapsed());
        assert!(length == 3 && elapsed >= Duration::from_millis(30), "{elapsed:?}");
    }

    #[test]
    fn invalid_arguments_are_reported() {
        let run = |line: &str| run(&line.split(' ').map(str::to_owned).collect::<Vec<_>>()).unwrap_err();
        assert!(run("127.0.0.1:1").starts_with("usage: "));
        assert!(run("here 127.0.0.1:2 1 0").starts_with("here: "));
        assert!(run("127.0.0.1:1 127.0.0.1:2 x 0").starts_with("x: "));
    }
}
