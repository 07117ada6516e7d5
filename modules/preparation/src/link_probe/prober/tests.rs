//! Tests a prober and a responder over a simulated network that delays, drops and duplicates packets and limits their
//! size.

use super::*;
use crate::link_probe::responder::Responder;

fn key() -> Key {
    Key::new("k".repeat(32).into()).unwrap()
}

fn template() -> Datagram {
    let (from, to) = ("pve1".to_owned(), "pve2".to_owned());
    Datagram { kind: Kind::Probe, link: 0, session: 7, sequence: 0, from, to }
}

/// Maps the index and size of a packet to its round-trip time, or to `None` if the packet is lost.
type Network<'a> = dyn Fn(usize, usize) -> Option<Duration> + 'a;

/// Runs a complete measurement and returns the result and its duration.
fn measure(interface_mtu: Option<u32>, count: u32, network: &Network<'_>) -> (Path, Duration) {
    simulate(Prober::new(template(), false, interface_mtu, count, Duration::ZERO), network)
}

fn simulate(mut prober: Prober, network: &Network<'_>) -> (Path, Duration) {
    let (key, mut responder) = (key(), Responder::new("pve2", key()));
    let (mut now, mut sent, mut in_flight) = (Duration::ZERO, 0, Vec::<(Duration, Vec<u8>)>::new());
    loop {
        while let Some(probe) = prober.next_due_probe(&key, now) {
            if let Some(delay) = network(sent, probe.bytes.len() + 28) {
                let reply = responder.reply(0, &probe.bytes).unwrap();
                in_flight.push((now + delay, reply));
            }
            sent += 1;
            assert!(sent < 2000, "the prober never stops sending");
        }
        in_flight.sort();
        let arrived = in_flight.iter().take_while(|(arrives_at, _)| *arrives_at <= now).count();
        for (_, bytes) in in_flight.drain(..arrived) {
            prober.receive(&key, &bytes, now);
            // A duplicate reply must be counted only once.
            prober.receive(&key, &bytes, now);
        }
        let Some(wakeup) = prober.next_wakeup(now) else { return (prober.path(), now) };
        let next = in_flight.first().map_or(wakeup, |(arrives_at, _)| wakeup.min(*arrives_at));
        now = next.max(now + Duration::from_micros(100));
    }
}

fn retrying_prober(count: u32) -> Prober {
    Prober::new(template(), false, None, count, Duration::ZERO)
        .with_retry_limits(Limits { latency: 10.0, loss: 10.0 })
}

fn millis(count: u64) -> Option<Duration> {
    Some(Duration::from_millis(count))
}

#[test]
fn healthy_path_is_measured_in_a_single_burst() {
    let (path, elapsed) = measure(Some(1500), 20, &|_, _| millis(1));
    assert_eq!((path.sent, path.answered, path.loss), (20, 20, 0.0));
    let round_trip = path.round_trip.unwrap();
    assert_eq!(
        (round_trip.fastest, round_trip.median, round_trip.p99, round_trip.jitter),
        (1.0, 1.0, 1.0, 0.0)
    );
    assert_eq!((path.path_mtu, path.interface_mtu), (Some(1500), Some(1500)));
    assert!(elapsed < Duration::from_millis(205), "{elapsed:?}");
}

/// A host that is briefly busy must not be mistaken for a slow network, and a slow network must still be detected.
#[test]
fn slow_burst_is_repeated_until_one_reply_is_fast() {
    let (path, elapsed) = simulate(retrying_prober(20), &|index, _| millis(if index < 30 { 60 } else { 1 }));
    assert_eq!((path.sent, path.answered, path.round_trip.unwrap().fastest), (40, 40, 1.0));
    assert!(elapsed > BURST_PAUSE && elapsed < Duration::from_millis(1200), "{elapsed:?}");
    let (path, elapsed) = simulate(retrying_prober(20), &|_, _| millis(60));
    assert_eq!((path.sent, path.round_trip.unwrap().fastest), (20 + 20 * MAX_EXTRA_BURSTS, 60.0));
    assert!(elapsed < Duration::from_millis(4500), "{elapsed:?}");
    // If there is no reply at all, the burst is not repeated.
    assert_eq!(simulate(retrying_prober(20), &|_, _| None).0.sent, 20);
}

#[test]
fn transient_loss_is_distinguished_from_persistent_loss() {
    let stalled = |index, _| millis(if (10..20).contains(&index) { 700 } else { 1 });
    assert_eq!(simulate(retrying_prober(20), &stalled).0.loss, 0.0);
    let (path, _) = simulate(retrying_prober(20), &|index, _| millis(1).filter(|_| index >= 7));
    assert_eq!((path.sent, path.loss), (80, 8.8));
    let (path, _) = simulate(retrying_prober(20), &|index, _| millis(1).filter(|_| index % 5 > 0));
    assert_eq!((path.sent, path.loss), (20 + 20 * MAX_EXTRA_BURSTS, 20.0));
}

#[test]
fn path_mtu_is_determined_to_the_byte() {
    for (limit, interface_mtu) in
        [(1400, 1500), (1499, 1500), (1492, 1500), (576, 1500), (1500, 9000), (8999, 9000)]
    {
        let (path, elapsed) =
            measure(Some(interface_mtu), 20, &|_, length| millis(1).filter(|_| length <= limit));
        assert_eq!((path.path_mtu, path.answered), (Some(limit as u32), 20));
        assert!(elapsed < Duration::from_secs(4), "{limit}: {elapsed:?}");
    }
}

#[test]
fn delay_and_jitter_appear_in_the_statistics() {
    let (path, _) = measure(Some(1500), 20, &|index, _| millis(if index % 2 == 0 { 15 } else { 27 }));
    let round_trip = path.round_trip.unwrap();
    assert!(
        (15.0..16.0).contains(&round_trip.fastest) && round_trip.p99 >= 27.0 && round_trip.jitter > 8.0,
        "{round_trip:?}"
    );
    assert_eq!(path.path_mtu, Some(1500));
}

#[test]
fn unanswered_probes_time_out_and_count_as_lost() {
    let (path, elapsed) = measure(None, 20, &|index, _| millis(1).filter(|_| index % 5 != 0));
    assert_eq!((path.sent, path.answered, path.loss, path.path_mtu), (20, 16, 20.0, None));
    assert!(elapsed < Duration::from_millis(800), "{elapsed:?}");
    // The size counts as working if one of the three MTU probes gets through.
    let (path, _) =
        measure(Some(1500), 20, &|index, length| millis(1).filter(|_| length < 1500 || index > 15));
    assert_eq!(path.path_mtu, Some(1500));
}

#[test]
fn slow_host_does_not_lower_the_measured_path_mtu() {
    let (path, _) = measure(Some(1500), 20, &|_, length| millis(if length > 1000 { 400 } else { 1 }));
    assert_eq!(path.path_mtu, Some(1500));
    let initially_lossy = |index: usize, length: usize| match length {
        1500 if index < 24 => None,
        _ => millis(1),
    };
    let (path, _) = measure(Some(1500), 20, &initially_lossy);
    assert_eq!(path.path_mtu, Some(1500), "a failing size must be tested a second time");
}

#[test]
fn measurement_ends_when_no_reply_arrives() {
    let (path, elapsed) = measure(Some(1500), 20, &|_, _| None);
    assert_eq!((path.sent, path.answered, path.loss, path.path_mtu), (20, 0, 100.0, None));
    assert!(path.round_trip.is_none() && elapsed < Duration::from_secs(1), "{elapsed:?}");
}

#[test]
fn unrelated_and_forged_replies_are_ignored() {
    let (key, mut prober) = (key(), Prober::new(template(), false, None, 1, Duration::ZERO));
    prober.next_due_probe(&key, Duration::ZERO).unwrap();
    let now = Duration::from_millis(1);
    let valid_reply = template().reply();
    let unrelated = [
        Datagram { session: 8, ..valid_reply.clone() },
        Datagram { sequence: 1, ..valid_reply.clone() },
        Datagram { link: 1, ..valid_reply.clone() },
        Datagram { from: "pve3".into(), ..valid_reply.clone() },
        template(),
    ];
    for datagram in unrelated {
        prober.receive(&key, &datagram.encode(&key, 0), now);
    }
    let wrong_key = Key::new("o".repeat(32).into()).unwrap();
    prober.receive(&key, &valid_reply.encode(&wrong_key, 0), now);
    assert_eq!(prober.path().answered, 0);
    prober.receive(&key, &valid_reply.encode(&key, 0), now);
    assert_eq!(prober.path().answered, 1);
}
