//! Decides which probes to send to one node on one link, and when. A burst of short probes measures latency and loss.
//! MTU probes of the full interface MTU are interleaved with it, and if only those are lost, a binary search finds the
//! path MTU. This module performs no I/O.

use std::time::Duration;

use super::datagram::{Datagram, Key, Kind};
use super::responder::MAX_DATAGRAM_SIZE;
use super::{Limits, Path, statistics};

/// Interval between the probes of a burst.
pub const INTERVAL: Duration = Duration::from_millis(10);
/// How long to wait for a reply before a probe counts as lost.
const REPLY_TIMEOUT: Duration = Duration::from_millis(500);
/// Minimum time to wait for a reply during the binary search for the path MTU.
const MIN_SEARCH_TIMEOUT: Duration = Duration::from_millis(150);
/// Maximum number of additional bursts if a measurement exceeds the limits, and the pause before each of them.
const MAX_EXTRA_BURSTS: u32 = 5;
const BURST_PAUSE: Duration = Duration::from_millis(400);
/// Number of MTU probes per size, because one or two may be lost for unrelated reasons.
const MTU_ATTEMPTS: u32 = 3;

/// Size of the IP and UDP headers, for IPv4 and IPv6.
const HEADER_SIZES: [u32; 2] = [28, 48];

/// The state machine that measures one path.
pub struct Prober {
    template: Datagram,
    header_size: u32,
    count: u32,
    probes: Vec<SentProbe>,
    mtu_search: MtuSearch,
    /// When the next probe of the burst is due.
    next_probe_at: Duration,
    /// When the last probe of the burst was sent.
    burst_end: Option<Duration>,
    /// If the measurement exceeds these limits, up to `bursts_left` further bursts of `burst_size` probes are sent.
    limits: Option<Limits>,
    bursts_left: u32,
    burst_size: u32,
}

struct SentProbe {
    sent_at: Duration,
    kind: Kind,
    /// Packet size including headers.
    length: u32,
    answered_at: Option<Duration>,
}

/// The state of the search for the path MTU.
#[derive(Default)]
struct MtuSearch {
    /// The interface MTU, which is the upper bound of the search.
    interface_mtu: Option<u32>,
    /// The largest size that is known to get through.
    largest_passing: u32,
    /// The smallest size that appears not to get through.
    smallest_failing: Option<u32>,
    /// Whether the failing size has been tested a second time. This is necessary because a low path MTU fails the
    /// check, and the host may only have been busy the first time.
    is_confirmed: bool,
    current_test: Option<SizeTest>,
}

/// The packet size that is currently being tested.
struct SizeTest {
    length: u32,
    sent: u32,
    last_sent_at: Duration,
    timeout: Duration,
}

/// A probe that is due to be sent.
pub struct DueProbe {
    /// The encoded datagram.
    pub bytes: Vec<u8>,
    /// For an MTU probe, the packet size including headers.
    pub length: Option<u32>,
}

impl Prober {
    /// Starts measuring a path. `template` specifies the link, both nodes and the session, and `interface_mtu` is the
    /// MTU of the sending interface.
    pub fn new(
        template: Datagram,
        is_ipv6: bool,
        interface_mtu: Option<u32>,
        count: u32,
        now: Duration,
    ) -> Self {
        let header_size = HEADER_SIZES[usize::from(is_ipv6)];
        let interface_mtu =
            interface_mtu.map(|interface_mtu| interface_mtu.min(MAX_DATAGRAM_SIZE as u32 + header_size));
        let mtu_search = MtuSearch { interface_mtu, ..MtuSearch::default() };
        Self {
            template,
            header_size,
            count,
            probes: Vec::new(),
            mtu_search,
            burst_end: None,
            next_probe_at: now,
            limits: None,
            bursts_left: MAX_EXTRA_BURSTS,
            burst_size: count,
        }
    }

    /// Enables further bursts if even the fastest reply is too slow or too many replies are missing. Such a result
    /// fails the check, but one of the hosts may only have been busy, or a switch may not have learnt the path yet.
    pub fn with_retry_limits(self, limits: Limits) -> Self {
        Self { limits: Some(limits), ..self }
    }

    /// Returns the next probe if one is due.
    pub fn next_due_probe(&mut self, key: &Key, now: Duration) -> Option<DueProbe> {
        if self.needs_another_burst(now) {
            self.bursts_left -= 1;
            self.count += self.burst_size;
            (self.burst_end, self.next_probe_at) = (None, now + BURST_PAUSE);
        }
        let sent = self.burst().count() as u32;
        if sent < self.count && now >= self.next_probe_at {
            // After a delay on a busy host, resume at the normal rate instead of sending all overdue probes at once.
            self.next_probe_at = now.max(self.next_probe_at + INTERVAL / 2) + INTERVAL / 2;
            if sent + 1 == self.count {
                self.burst_end = Some(now);
            }
            return Some(DueProbe { bytes: self.build_probe(key, Kind::Probe, 0, now), length: None });
        }
        let length = self.length_due(sent, now)?;
        let payload = length.saturating_sub(self.header_size) as usize;
        Some(DueProbe { bytes: self.build_probe(key, Kind::MtuProbe, payload, now), length: Some(length) })
    }

    /// Processes a received datagram. Anything other than the first reply to one of this prober's probes is ignored.
    pub fn receive(&mut self, key: &Key, bytes: &[u8], now: Duration) {
        let Some(reply) = Datagram::decode(key, bytes) else { return };
        let sequence = reply.sequence;
        let is_expected = reply == Datagram { sequence, ..self.template.reply() };
        let Some(probe) = self.probes.get_mut(sequence as usize).filter(|_| is_expected) else { return };
        if probe.answered_at.is_some() {
            return;
        }
        probe.answered_at = Some(now);
        let mtu_search = &mut self.mtu_search;
        mtu_search.largest_passing = mtu_search.largest_passing.max(probe.length);
        // A reply that arrives after its timeout still shows that the size gets through.
        mtu_search.smallest_failing = mtu_search
            .smallest_failing
            .filter(|smallest_failing| *smallest_failing > mtu_search.largest_passing);
        if mtu_search.current_test.as_ref().is_some_and(|test| test.length <= mtu_search.largest_passing) {
            mtu_search.current_test = None;
        }
    }

    /// Returns when the prober next needs to run if no reply arrives, or `None` if the measurement is finished.
    pub fn next_wakeup(&self, now: Duration) -> Option<Duration> {
        let Some(burst_end) = self.burst_end else { return Some(self.next_probe_at) };
        if let Some(test) = &self.mtu_search.current_test {
            return Some(if test.sent < MTU_ATTEMPTS { now } else { test.last_sent_at + test.timeout });
        }
        if self.next_length().is_some() {
            return Some(now);
        }
        if self.needs_another_burst(now) {
            return Some(now);
        }
        Some(burst_end + REPLY_TIMEOUT).filter(|expires_at| !self.is_complete() && now < *expires_at)
    }

    fn is_complete(&self) -> bool {
        self.burst().all(|probe| probe.answered_at.is_some())
    }

    /// Whether another burst is needed: the current burst and the MTU search are finished, and the replies were all too
    /// slow or too few.
    fn needs_another_burst(&self, now: Duration) -> bool {
        let is_burst_finished =
            self.burst_end.is_some_and(|burst_end| self.is_complete() || now >= burst_end + REPLY_TIMEOUT);
        let fastest = self.burst().filter_map(|probe| probe.answered_at?.checked_sub(probe.sent_at)).min();
        self.bursts_left > 0
            && is_burst_finished
            && self.mtu_search.current_test.is_none()
            && self.next_length().is_none()
            && fastest.zip(self.limits).is_some_and(|(fastest, limits)| {
                let loss = self.path().loss;
                fastest.as_secs_f64() * 1000.0 > limits.latency || (loss > 0.0 && loss >= limits.loss)
            })
    }

    /// Returns the results measured so far.
    pub fn path(&self) -> Path {
        let round_trips =
            self.burst().filter_map(|probe| Some(probe.answered_at?.saturating_sub(probe.sent_at)));
        let times: Vec<Duration> = round_trips.collect();
        let (sent, answered) = (self.burst().count() as u32, times.len() as u32);
        Path {
            link: self.template.link,
            to: self.template.to.clone(),
            sent,
            answered,
            loss: statistics::loss(sent, answered),
            round_trip: statistics::round_trip(&times),
            path_mtu: self
                .mtu_search
                .interface_mtu
                .map(|_| self.mtu_search.largest_passing)
                .filter(|largest_passing| *largest_passing > 0),
            interface_mtu: self.mtu_search.interface_mtu,
            ..Path::default()
        }
    }

    fn burst(&self) -> impl Iterator<Item = &SentProbe> {
        self.probes.iter().filter(|probe| probe.kind == Kind::Probe)
    }

    fn build_probe(&mut self, key: &Key, kind: Kind, payload: usize, now: Duration) -> Vec<u8> {
        let sequence = self.probes.len() as u32;
        let bytes = Datagram { kind, sequence, ..self.template.clone() }.encode(key, payload);
        let length = bytes.len() as u32 + self.header_size;
        self.probes.push(SentProbe { sent_at: now, kind, length, answered_at: None });
        bytes
    }

    /// Returns the size of the MTU probe that is due, if any. Full-size probes are spread over the burst, so they take
    /// no extra time.
    fn length_due(&mut self, sent_in_burst: u32, now: Duration) -> Option<u32> {
        let interface_mtu = self.mtu_search.interface_mtu?;
        if let Some(test) = &mut self.mtu_search.current_test {
            let is_due = test.length != interface_mtu
                || sent_in_burst >= (test.sent + 1) * self.count / (MTU_ATTEMPTS + 1);
            if test.sent < MTU_ATTEMPTS && is_due {
                test.sent += 1;
                test.last_sent_at = now;
                return Some(test.length);
            }
            if test.sent < MTU_ATTEMPTS || now < test.last_sent_at + test.timeout {
                return None;
            }
            self.mtu_search.smallest_failing = Some(test.length);
            self.mtu_search.current_test = None;
        }
        let length = self.next_length()?;
        let is_decisive =
            self.mtu_search.smallest_failing.is_none_or(|smallest_failing| smallest_failing == length);
        self.mtu_search.is_confirmed |= self.mtu_search.smallest_failing == Some(length);
        let slowest =
            self.probes.iter().filter_map(|probe| probe.answered_at?.checked_sub(probe.sent_at)).max();
        let search_timeout = MIN_SEARCH_TIMEOUT.max(slowest.unwrap_or_default() * 2);
        let timeout = if is_decisive { REPLY_TIMEOUT } else { search_timeout };
        self.mtu_search.current_test = Some(SizeTest { length, sent: 0, last_sent_at: now, timeout });
        self.length_due(sent_in_burst, now)
    }

    /// Returns the next packet size to test. The interface MTU comes first. If that fails, and the burst has shown that
    /// the path works at all, the range between the passing and the failing size is bisected. Finally, the smallest
    /// failing size is tested once more.
    fn next_length(&self) -> Option<u32> {
        let MtuSearch { interface_mtu, largest_passing, smallest_failing, is_confirmed, .. } =
            self.mtu_search;
        let interface_mtu = interface_mtu.filter(|interface_mtu| largest_passing < *interface_mtu)?;
        let Some(smallest_failing) = smallest_failing else { return Some(interface_mtu) };
        if self.burst_end.is_none() || largest_passing == 0 {
            return None;
        }
        if largest_passing + 1 < smallest_failing {
            Some(largest_passing + (smallest_failing - largest_passing) / 2)
        } else {
            (!is_confirmed).then_some(smallest_failing)
        }
    }
}

#[cfg(test)]
mod tests;
